#!/usr/bin/env python3
"""What operators start from: the unit and the configuration of the package, and the Kubernetes manifest.

Three nodes run as those files have it, each in a network namespace of its own: a machine, or a pod. What needs a
program that is not here is skipped: systemd-analyze; schemas (tests/cluster/npm/install kubernetes)."""
import json
import os
import re
import shutil
import subprocess
import tempfile
import urllib.error
import urllib.request

import netns
from certs import LONG_AGO, Certs
from harness import LOCKER_CLI, LOCKERD, Client, TestCase, eventually, main, nodes_in_use, put_away

HERE = os.path.dirname(os.path.abspath(__file__))
TOP = os.path.join(HERE, "../..")
TOOLS = os.path.join(TOP, "tools")
SCHEMAS = os.path.join(TOP, "build-kubernetes")
WHY_NOT = None


def run(*words, **more):
    return subprocess.run(words, capture_output=True, text=True, timeout=60, check=False, **more)


def text_of(*path):
    with open(os.path.join(TOOLS, *path), encoding="utf-8") as file:
        return file.read()


class Folder(TestCase):
    def setUp(self):
        super().setUp()
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = folder.name

    def write(self, name, text):
        path = os.path.join(self.folder, name)
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)
        return path

    def write_secrets(self):
        """All that a cluster needs to be safe, in a folder of its own."""
        folder = os.path.join(self.folder, "secret")
        done = run(os.path.join(TOOLS, "certs"), folder)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.write("secret/cluster.key", 43 * "s")
        self.write("secret/users.acl", "user default on nopass ~* +@all\n")
        return folder


class Unit(Folder):
    def setUp(self):
        super().setUp()
        if shutil.which("systemd-analyze") is None:
            self.skipTest("no systemd-analyze")
        text = text_of("systemd", "locker.service").replace("/usr/bin/lockerd", LOCKERD)
        self.path = self.write("locker.service", text)

    def test_systemd_understands_it(self):
        done = run("systemd-analyze", "verify", "--man=no", self.path)
        self.assertEqual((done.returncode, done.stderr), (0, ""))

    def test_it_stays_locked_up(self):
        """From 0, sees nothing of the machine, to 10. Times ten here."""
        done = run("systemd-analyze", "security", "--offline=yes", "--threshold=20", self.path)
        self.assertEqual(done.returncode, 0, done.stdout)


def for_three(text, addresses, secrets):
    """The packaged configuration as its comment tells to edit it: the same for all, but for the id."""
    masters = ",".join(f"{i}={address}:7501" for i, address in enumerate(addresses, 1))
    text = re.sub(r"(?m)^#masters .*$", f"masters {masters}", text)
    text = re.sub(r"(?m)^#(listen|cluster-secret) ", r"\1 ", text)
    return text.replace("/etc/locker/", f"{secrets}/")


class Configuration(Folder):
    def check(self, text):
        path = self.write("locker.conf", text)
        done = run(LOCKERD, "--check-config", path)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        return done.stdout

    def test_as_it_comes_it_is_for_this_machine_alone(self):
        said = self.check(text_of("systemd", "locker.conf"))
        self.assertRegex(said, r"(?m)^listen 127\.0\.0\.1:7401 ")
        self.assertRegex(said, r"(?m)^# masters ")

    def test_every_line_that_waits_behind_a_hash_is_right(self):
        text = re.sub(r"(?m)^#(?=[a-z-]+ [^ ]+$)", "", text_of("systemd", "locker.conf"))
        text = text.replace("/etc/locker/", self.write_secrets() + "/")
        said = self.check(re.sub(r"(?m)^id 255$", "id 2", text))
        for name in ("masters", "cluster-secret", "listen", "max-lease", "max-clients", "acl-file", "http",
                     "tls-listen", "log-level"):
            self.assertRegex(said, rf"(?m)^{name} .*locker.conf:\d+$")


class Secrets(Folder):
    def test_a_name_is_one_name(self):
        """It would be the certificate of somebody else, too, or the key of the nodes would be a client's."""
        pki = os.path.join(self.folder, "pki")
        for name in ("ci,DNS:ops", "ci+CN=ops", "../ci", "ci ops", "node", "ca", ""):
            with self.subTest(name):
                done = run(os.path.join(TOOLS, "certs"), pki, "--client", name)
                self.assertEqual(done.returncode, 2, done.stderr)
                self.assertFalse(os.path.exists(pki))

    def test_a_slip_of_the_pen_makes_no_ca(self) -> None:
        pki = os.path.join(self.folder, "pki")
        for words, said in ((["--node", "10.0.0.1", pki + "2"], "two folders"),
                            (["--node", "10.0.0.1:7441"], "no port"), (["--revoke", "ci"], "nothing is revoked")):
            done = run(os.path.join(TOOLS, "certs"), pki, *words)
            self.assertEqual(done.returncode, 2, done.stderr)
            self.assertIn(said, done.stderr)
            self.assertEqual(os.listdir(self.folder), [])

    def test_a_signature_that_fails_says_so(self) -> None:
        """Danger: an empty file stays, and the next call takes it for the certificate."""
        pki = os.path.join(self.folder, "pki")
        self.assertEqual(run(os.path.join(TOOLS, "certs"), pki, "--node", "::1").returncode, 0)
        os.remove(os.path.join(pki, "ca.key"))
        done = run(os.path.join(TOOLS, "certs"), pki, "--client", "ci")
        self.assertEqual(done.returncode, 1, done.stderr)
        self.assertIn("ci.crt is NOT made", done.stderr)
        self.assertNotIn("ci.crt", os.listdir(pki))

    def test_a_ca_that_ends_first_is_named(self) -> None:
        """Danger: a renewal helps nothing, and the nodes say that a year is left."""
        certs = Certs(self, "--days", "1")
        done = run(os.path.join(TOOLS, "certs"), certs.folder, "--client", "ci")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn("ci.crt is good only until its CA ends", done.stderr)
        self.assertEqual(run(os.path.join(TOOLS, "certs"), certs.folder, "--client", "ops", "--days", "9").stderr, "")
        certs.make_dated("old", *LONG_AGO)
        certs.replace("ca.crt", certs("old.crt"))
        done = run(os.path.join(TOOLS, "certs"), certs.folder, "--client", "late")
        self.assertEqual(done.returncode, 1, done.stderr)
        self.assertIn("ca.crt has ended", done.stderr)

    def test_a_revocation_that_fails_says_so(self):
        pki = os.path.join(self.folder, "pki")
        for _ in range(2):
            done = run(os.path.join(TOOLS, "certs"), pki, "--client", "ci", "--client", "ops", "--revoke", "ci")
            self.assertEqual(done.returncode, 0, done.stderr)
        os.remove(os.path.join(pki, "ca.key"))
        done = run(os.path.join(TOOLS, "certs"), pki, "--revoke", "ops")
        self.assertEqual(done.returncode, 1, done.stderr)
        self.assertIn("ops is NOT revoked", done.stderr)

    def test_what_is_appended_begins_a_line(self):
        """Stores of secrets write files without an end of the last line."""
        for words in (["secret"], ["password", "ops"]):
            for before in ("", "first", "first\n"):
                path = self.write("file", before)
                with open(path, "a", encoding="utf-8") as file:
                    subprocess.run([LOCKER_CLI, *words], stdout=file, stderr=subprocess.PIPE, timeout=60, check=True)
                with open(path, encoding="utf-8") as file:
                    self.assertEqual(file.read().splitlines()[:-1], before.splitlines())

    def install(self, program):
        """The part of the package's script that makes the secret, with this program for `locker`."""
        key = os.path.join(self.folder, "cluster.key")
        part = re.search(r"(?ms)^\tkey=.*?^\tfi$", text_of("package.d", "debian", "locker.postinst"))[0]
        part = part.replace("/etc/locker/cluster.key", key).replace("chgrp locker", ":")
        done = run("sh", "-ec", f"locker() {{ {program}; }}\n{part}")
        return done.returncode, os.path.exists(key) and os.stat(key)

    def test_the_package_makes_one_secret(self):
        self.assertEqual(self.install("false"), (1, False))
        code, made = self.install("echo $1-of-the-cluster")
        self.assertEqual((code, made.st_size, made.st_mode & 0o777), (0, len("secret-of-the-cluster\n"), 0o640))
        self.assertEqual(self.install("echo another"), (0, made))


class MachinesCase(Folder):
    """Programs in three network namespaces."""
    hosts = None

    def setUp(self):
        super().setUp()
        if WHY_NOT:
            self.skipTest(WHY_NOT)
        if MachinesCase.hosts is None:
            MachinesCase.hosts = netns.Namespaces(3)
        self.addresses = [netns.Namespaces.host(i) for i in (1, 2, 3)]

    def start(self, i, *words):
        state_dir = os.path.join(self.folder, f"state{i}")
        os.makedirs(state_dir, exist_ok=True)
        with open(os.path.join(self.folder, f"log{i}"), "ab") as log:
            process = subprocess.Popen(
                [*netns.Namespaces.prefix(i), LOCKERD, *words, "--state-dir", state_dir],
                stdout=log, stderr=log, stdin=subprocess.DEVNULL)
        self.addCleanup(put_away, process)

    def serve(self, ids):
        """They are one cluster of all three, and grant a lock once."""
        def all_vote_at(address):
            try:
                with Client(f"{address}:7401") as client:
                    return list(nodes_in_use(client)) == ids
            except OSError:
                return False
        eventually(lambda: all(map(all_vote_at, self.addresses)), f"nodes {ids} vote, as each of them sees it")
        with Client(f"{self.addresses[0]}:7401") as one, Client(f"{self.addresses[2]}:7401") as other:
            self.assertIsInstance(one.cmd("LOCK", "deploy", "alice", 10000), list)
            self.assertIsNone(other.cmd("LOCK", "deploy", "bob", 10000))


class Machines(MachinesCase):
    def test_the_same_file_on_three_machines_but_for_the_id(self):
        text = for_three(text_of("systemd", "locker.conf"), self.addresses, self.write_secrets())
        for i in (1, 2, 3):
            path = self.write(f"{i}.conf", re.sub(r"(?m)^id 255$", f"id {i}", text))
            self.start(i, "--config", path)
        self.serve([1, 2, 3])


class Kubernetes(MachinesCase):
    def setUp(self):
        super().setUp()
        if not os.path.exists(os.path.join(SCHEMAS, "installed")):
            self.skipTest("no schemas: tests/cluster/npm/install kubernetes")
        self.objects = self.manifest(os.path.join(TOOLS, "kubernetes.yaml"))

    def manifest(self, path, status=0):
        """Its objects, by kind; or what is wrong with it."""
        done = run("node", os.path.join(HERE, "kubernetes/manifest.js"), path,
                   env={**os.environ, "NODE_PATH": os.path.join(SCHEMAS, "node_modules")})
        self.assertEqual(done.returncode, status, done.stderr)
        if status != 0:
            return done.stderr
        objects = {}
        for each in json.loads(done.stdout):
            objects.setdefault(each["kind"], []).append(each)
        return objects

    def test_a_field_that_is_misspelt_is_found(self):
        path = self.write("bad.yaml", text_of("kubernetes.yaml").replace("readinessProbe", "readyProbe"))
        self.assertIn("readyProbe: no such field", self.manifest(path, status=1))

    def test_its_parts_go_together(self):
        """What no schema knows: names that one object uses of another one."""
        pods = self.objects["StatefulSet"][0]["spec"]
        labels = pods["template"]["metadata"]["labels"]
        ports = {port["name"]: port["containerPort"]
                 for port in pods["template"]["spec"]["containers"][0]["ports"]}
        headless = [s for s in self.objects["Service"] if s["spec"].get("clusterIP") == "None"]
        self.assertEqual([s["metadata"]["name"] for s in headless], [pods["serviceName"]])
        for service in self.objects["Service"]:
            self.assertEqual(service["spec"]["selector"], labels)
            for port in service["spec"]["ports"]:
                self.assertIn(port["targetPort"], ports)
        for each in (*self.objects["PodDisruptionBudget"], self.objects["StatefulSet"][0]):
            self.assertEqual(each["spec"]["selector"]["matchLabels"], labels)
        self.assertIn("EXPOSE " + " ".join(map(str, sorted(ports.values()))), text_of("Containerfile"))
        self.assertRegex(text_of("systemd", "locker.conf"), rf"(?m)^#http 127\.0\.0\.1:{ports['http']}$")

    def pods(self):
        """Start them as a cluster does: the names of their service, a Secret, and $(NAME) in arguments."""
        spec = self.objects["StatefulSet"][0]["spec"]
        service, name = spec["serviceName"], self.objects["StatefulSet"][0]["metadata"]["name"]
        lines = [f"{address} {name}-{i}.{service}\n" for i, address in enumerate(self.addresses)]
        netns.run("mount", "--bind", self.write("hosts", "".join(lines)), "/etc/hosts")
        self.addCleanup(netns.run, "umount", "/etc/hosts")
        container = spec["template"]["spec"]["containers"][0]
        self.assertEqual([each["name"] for each in container["env"]], ["NUMBER"])
        mounts = {mount["name"]: mount["mountPath"] for mount in container["volumeMounts"]}
        secrets = self.write_secrets()
        for i in range(spec["replicas"]):
            self.start(i + 1, *(word.replace("$(NUMBER)", str(i)).replace(mounts["secret"], secrets)
                                for word in container["args"]))
        return container

    def test_three_pods_are_a_cluster(self):
        self.pods()
        self.serve([10, 11, 12])

    def test_with_users_and_tls(self):
        """The lines that wait behind a hash."""
        text = re.sub(r"(?m)^( +)# (- --)", r"\1\2", text_of("kubernetes.yaml"))
        self.objects = self.manifest(self.write("all.yaml", text))
        self.assertTrue(any("--tls-key" in word for word in self.pods()["args"]))
        self.serve([10, 11, 12])

    def test_its_memory_limit_holds_a_full_table(self) -> None:
        """Danger: one client has all nodes killed. lockerd(8) gives the sum, under --max-memory."""
        text = re.sub(r"(?m)^( +)# (- --max-memory|limits:)", r"\1\2", text_of("kubernetes.yaml"))
        pods = self.manifest(self.write("limited.yaml", text))["StatefulSet"][0]["spec"]
        container = pods["template"]["spec"]["containers"][0]
        options = dict(word.split("=", 1) for word in container["args"] if "=" in word)
        needed_mib = 30 * int(options["--threads"]) + 3 * int(options["--max-memory"].removesuffix("M"))
        self.assertLess(needed_mib, 1024 * int(container["resources"]["limits"]["memory"].removesuffix("Gi")))

    def test_probes(self):
        if not os.path.isdir(os.path.join(TOP, "src/http")):
            self.skipTest("this lockerd has no HTTP port yet")
        container = self.pods()
        ports = {port["name"]: port["containerPort"] for port in container["ports"]}
        for probe in ("livenessProbe", "readinessProbe"):
            get = container[probe]["httpGet"]
            for address in self.addresses:
                url = f"http://{address}:{ports[get['port']]}{get['path']}"

                def answers(url=url):
                    try:
                        with urllib.request.urlopen(url, timeout=10) as reply:
                            return reply.status == 200
                    except (OSError, urllib.error.HTTPError):
                        return False
                eventually(answers, f"{url} answers")


if __name__ == "__main__":
    if not netns.inside():
        WHY_NOT = netns.why_not()
        if WHY_NOT is None:
            netns.enter()
    main()
