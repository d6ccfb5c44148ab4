// Hold a Kubernetes manifest against the published schemas, and print it as JSON, an array of its objects.
// usage: NODE_PATH=FOLDER node manifest.js FILE          exit status 1 and a line for each fault
// The schemas let unknown fields pass, as a cluster does that drops them: a field that no schema has looked at is one.
const fs = require("fs");
const path = require("path");
const yaml = require("js-yaml");

// The package exports its schemas to `import` alone, which ignores NODE_PATH. require() loads them by their path.
const schemas = path.resolve(process.env.NODE_PATH, "kubernetes-models", "_schemas");

function schemaOf({ apiVersion, kind }) {
    const [group, version] = apiVersion.includes("/") ? apiVersion.split("/") : ["core", apiVersion];
    const upper = (word) => word[0].toUpperCase() + word.slice(1);
    return require(path.join(schemas, `IoK8sApi${upper(group)}${upper(version)}${kind}.js`)).validate;
}

function watched(value, place, unseen) {
    if (value === null || typeof value !== "object") return value;
    const copy = Array.isArray(value) ? [] : {};
    for (const [key, inner] of Object.entries(value)) {
        const where = `${place}/${key}`;
        copy[key] = watched(inner, where, unseen);
        if (!Array.isArray(value)) unseen.add(where);
    }
    return new Proxy(copy, {
        get(target, key) {
            unseen.delete(`${place}/${String(key)}`);
            return target[key];
        },
    });
}

const objects = yaml.loadAll(fs.readFileSync(process.argv[2], "utf8")).filter((object) => object);
const faults = [];
for (const object of objects) {
    const name = `${object.kind}/${object.metadata.name}`;
    const unseen = new Set();
    const validate = schemaOf(object);
    if (!validate(watched(object, "", unseen)))
        for (const { instancePath, message, params } of validate.errors)
            faults.push(`${name}${instancePath}: ${message || JSON.stringify(params)}`);
    for (const where of unseen) faults.push(`${name}${where}: no such field`);
}
if (faults.length > 0) {
    console.error(faults.join("\n"));
    process.exit(1);
}
console.log(JSON.stringify(objects));
