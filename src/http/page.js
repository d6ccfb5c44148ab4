"use strict";
/* Users choose keys, values and names. They come in here as JSON and reach the page as textContent only. */
const EVERY_MS = 2000, PATIENCE_MS = 6000, LOCKS_SHOWN = 20, LOCKS_FOUND = 100, STEPS_MAX = 150, SPAN_MS = 60000;
const $ = (id) => document.getElementById(id);
const seen = []; // reports of the last minute: {at, state}
let lastAnswer = 0, failure = "";
let locksOf = null; // the beginning of their names for which all locks were shown

/* What would not show, or would turn the text around it, becomes visible. */
function visible(text) {
	const shown = text.replace(/[\u0000-\u001f\u007f-\u009f\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]/g,
		(c) => "\\u" + c.charCodeAt(0).toString(16).padStart(4, "0"));
	return shown.length > 200 ? shown.slice(0, 200) + "\u2026 (" + text.length + " characters)" : shown;
}

function span(ms) {
	if (ms < 0) return "never";
	if (ms < 1) return Number(ms.toFixed(3)) + " ms";
	const short = (n) => n < 9.95 ? n.toFixed(1) : Math.round(n);
	if (ms < 999.5) return short(ms) + " ms";
	const s = ms / 1000;
	if (s < 99.5) return short(s) + " s";
	if (s < 6000) return Math.round(s / 60) + " min";
	return s < 172800 ? Math.round(s / 3600) + " h" : Math.round(s / 86400) + " days";
}

const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1);
const number = (n) => n.toLocaleString("en", {maximumFractionDigits: n < 10 ? 1 : 0});
const count = (n, one, many) => number(n) + " " + (n === 1 ? one : many);

/* Only what differs is written, so that text stays selected while the page goes on. */
function setText(node, text) {
	if (node.textContent !== text) node.textContent = text;
}

function setClass(node, name) {
	if (node.className !== name) node.className = name;
}

/* @rows: lists of cells, each a text or {text, kind}: "user" for what users wrote, "wide" for what may
 * take several lines, "bad", "warn". Without rows @none explains why. */
function show(box, heads, rows, none) {
	if (rows.length === 0) {
		if (!box.firstChild || box.firstChild.tagName !== "P") {
			const p = document.createElement("p");
			p.className = "none";
			box.replaceChildren(p);
		}
		setText(box.firstChild, none);
		return;
	}
	let table = box.querySelector("table");
	if (!table) {
		table = document.createElement("table");
		const row = table.createTHead().insertRow();
		for (const head of heads) {
			const th = document.createElement("th");
			th.scope = "col";
			th.textContent = head;
			row.append(th);
		}
		table.createTBody();
		box.replaceChildren(table);
	}
	const body = table.tBodies[0];
	while (body.rows.length > rows.length) body.deleteRow(-1);
	rows.forEach((cells, at) => {
		const row = body.rows[at] || body.insertRow();
		cells.forEach((cell, i) => {
			let td = row.cells[i];
			if (!td) {
				td = row.insertCell();
				td.dataset.label = heads[i];
				td.append(document.createElement("span"));
			}
			const text = typeof cell === "object" ? cell.text : cell;
			setText(td.firstChild, text);
			setClass(td.firstChild, cell.kind === "user" ? "user" : "");
			setClass(td, text === "" ? "empty" : cell.kind === "user" ? "wide" : cell.kind || "");
		});
	});
}

const user = (text) => ({text: visible(text), kind: "user"});

/* ---- the parts of the page ---- */

/* A screen reader says @text when it changes; @more may change all the time. */
function say(kind, text, more) {
	setText($("verdict-text"), text);
	setText($("verdict-more"), more);
	setClass($("verdict"), "verdict " + kind);
}

function showVerdict(state) {
	const down = state.nodes.nodes.filter((n) => n.state === "down" && n.role !== "nonmember");
	const late = state.nodes.nodes.filter((n) => n.late && n.role !== "nonmember");
	const took = span(state.probe.ms);
	let kind = "good";
	if (!state.ready) {
		kind = "bad";
		say(kind, sentence(state.why.replace("not ready: ", "")) + ".", "");
	} else if (!state.probe.granted) {
		kind = "bad";
		say(kind, "This node did not get a lock of its own.", "It has waited for " + took + ".");
	} else if (down.length > 0) {
		kind = "warn";
		say(kind, "Locks are granted, but " + down.map((n) => "node " + n.id).join(" and ") + (down.length > 1 ? " are" : " is") + " down.", "A lock takes " + took + ".");
	} else if (late.length > 0) {
		kind = "warn";
		say(kind, "Locks are granted, but messages of " + late.map((n) => "node " + n.id).join(" and ") + " come too late.", "A lock takes " + took + ".");
	} else {
		say(kind, "Locks are granted.", "A lock takes " + took + ".");
	}
	const name = "node " + state.stats.node + " of " + state.stats.cluster;
	setText($("name"), name);
	document.title = (kind === "good" ? "" : "(!) ") + name + " - locker";
}

/* How much a counter grew each second, lately; null: there is one report only. */
function rate(state, field) {
	const first = seen[0], last = seen[seen.length - 1];
	const s = (last.at - first.at) / 1000;
	return s > 0 ? Math.max(0, state.stats[field] - first.state.stats[field]) / s : null;
}

function showFigures(state) {
	const s = state.stats, each = (field) => {
		const r = rate(state, field);
		return r === null ? "\u2026" : number(r);
	};
	const figures = [["locks held", number(s.leases)], ["clients that wait", number(s.waiters)],
		["granted a second", each("granted")], ["refused a second", each("refused")],
		["no quorum, a second", each("no_quorum")], ["clients", number(s.connected_clients)]];
	const dl = $("figures");
	figures.forEach(([name, value], i) => {
		let div = dl.children[i];
		if (!div) {
			div = document.createElement("div");
			div.append(document.createElement("dt"), document.createElement("dd"));
			dl.append(div);
		}
		setText(div.firstChild, name);
		setText(div.lastChild, value);
	});
}

function nodeState(n, slots) {
	if (n.late && n.state !== "down") return {text: n.state + ", late", kind: "warn"};
	if (n.state === "active" || n.state === "nonmember") return n.state;
	if (n.state === "down") return {text: "down" + (n["since-ms"] >= 0 ? " for " + span(n["since-ms"]) : ""), kind: "bad"};
	const ready = n.role === "replica" ? n["slots-in-sync"] : n["slots-voting"];
	return {text: n.state + ", " + ready + " of " + slots + " slots", kind: "warn"};
}

function showNodes(state) {
	const self = state.stats.node, change = state.nodes.change;
	show($("nodes"), ["Node", "Role", "State", "Lag", "Links", "Heard", "Address", "Version"],
		state.nodes.nodes.map((n) => [n.id + (n.id === self ? " (this one)" : ""), n.role,
			nodeState(n, state.nodes.slots),
			n["lag-ms"] < 0 ? "" : {text: span(n["lag-ms"]), kind: n["lag-ms"] > 5000 ? "warn" : ""},
			n.id === self ? "" : {text: String(n.links), kind: n.links === 0 ? "bad" : ""},
			n.id === self ? "" : n["heard-ms"] < 0 ? "never" : span(n["heard-ms"]) + " ago",
			{text: n.address, kind: "wide"}, n.version]), "");
	$("change").hidden = change === null && state.nodes.begun === "";
	if (change !== null) setText($("change"), "The members are being changed, step " + change.step + " of " + change.steps + ": " + change.text);
	else if (state.nodes.begun !== "") setText($("change"), "A change to " + state.nodes.begun + " is begun and not decided. If its command has failed, it may still take effect: repeat that command.");
}

function holderCells(state, holder) {
	const copy = state.stats.state === "active";
	return holder === null ? [copy ? "nobody now" : "not known here", "", ""]
		: [user(holder.value), span(holder["held-ms"]), span(holder["remaining-ms"])];
}

function showKeys(state) {
	show($("lines"), ["Lock", "Clients that wait", "Held by", "Held for", "Ends in"],
		state.lines.map((l) => [user(l.about.key), number(l.about.waiters), ...holderCells(state, l.holder)]),
		"No client of this node waits for a lock.");
	show($("keys"), ["Lock", "Operations a second", "Held by", "Held for", "Ends in"],
		state.keys.map((k) => [user(k.about.key), number(k.about["per-second"]), ...holderCells(state, k.holder)]),
		"No key stands out: clients of this node have asked for none more than once in the last seconds.");
}

/* The end of the bucket below which @share of all are. */
function quantile(buckets, total, share) {
	let below = 0;
	for (let i = 0; i < buckets.length; i++) {
		below += buckets[i];
		if (below >= total * share) return "< " + span(2 ** (i + 1) / 1e6);
	}
	return "";
}

function showTimes(state) {
	const first = seen[0].state, lately = seen.length > 1;
	const rows = [["grant", "To grant a lock"], ["wait", "To wait for one"], ["hold", "Held, until given back"]];
	setText($("span"), lately ? "In the last " + span(seen[seen.length - 1].at - seen[0].at) + ", at this node." : "Since this node was started.");
	show($("times"), ["", "Times", "Half of them", "99 of 100"], rows.map(([field, text]) => {
		const now = state.times[field], was = lately ? first.times[field] : {count: 0, buckets: []};
		const total = now.count - was.count;
		const buckets = now.buckets.map((n, i) => n - (was.buckets[i] || 0));
		return [text, number(total), total ? quantile(buckets, total, .5) : "", total ? quantile(buckets, total, .99) : ""];
	}), "");
}

/* ---- asking ---- */

async function ask(path) {
	const gone = new AbortController(), timer = setTimeout(() => gone.abort(), PATIENCE_MS);
	try {
		const answer = await (await fetch(path, {signal: gone.signal, cache: "no-store"})).json();
		if (answer.error) throw new Error(answer.error);
		return answer;
	} finally {
		clearTimeout(timer);
	}
}

/* Or did it answer, with an error? */
const unreachable = (error) => error instanceof TypeError || error.name === "AbortError";

function remember(state) {
	const at = Date.now();
	/* Another start, other counters. */
	if (seen.length > 0 && seen[seen.length - 1].state.stats.uptime_in_seconds > state.stats.uptime_in_seconds) seen.length = 0;
	seen.push({at, state});
	while (seen.length > 2 && at - seen[1].at >= SPAN_MS) seen.shift();
	lastAnswer = at;
}

async function refresh() {
	try {
		const state = await ask("/state.json");
		failure = "";
		remember(state);
		showVerdict(state);
		showFigures(state);
		showNodes(state);
		showKeys(state);
		showTimes(state);
	} catch (error) {
		failure = unreachable(error) ? "This node cannot be reached" : sentence(error.message);
	}
	showAge();
}

function showAge() {
	const old = lastAnswer === 0 ? "" : span(Date.now() - lastAnswer);
	setClass($("main"), failure ? "old" : "");
	setText($("age"), lastAnswer === 0 ? "no figures yet" : "as of " + new Date(lastAnswer).toLocaleTimeString() + (failure ? "" : ", live"));
	if (!failure) return;
	say("bad", failure + ".", old ? "What is below is " + old + " old." : "It is asked again every two seconds.");
	if (!document.title.startsWith("(!)")) document.title = "(!) " + document.title;
}

function showLocks(locks, most, prefix, state) {
	const rows = [...locks.values()].slice(0, most), all = seen.length ? seen[seen.length - 1].state.stats.leases : 0;
	const some = {done: "", more: prefix ? count(rows.length, "lock was", "locks were") + " found so far; say more of the name to find others."
		: "The first " + rows.length + " of some " + number(all) + ". Say how the name begins.",
		looks: "Looking through some " + number(all) + " locks\u2026"};
	setText($("shown"), rows.length === 0 && state !== "looks" ? "" : some[state] || count(rows.length, "lock", "locks") + ", by this node's copy.");
	show($("locks"), ["Lock", "Held by", "Client", "Held for", "Ends in", "Waiting", "Node"],
		rows.map((l) => [user(l.key), user(l.value), user(l.client || ""), span(l["held-ms"]), span(l["remaining-ms"]),
			l.waiters ? number(l.waiters) : "", String(l.node)]),
		state === "looks" ? "None was found yet." : state === "more" ? "None was found among the first that were looked at. Say the whole name."
			: prefix ? "Nobody holds a lock whose name begins so." : "Nobody holds a lock.");
}

/* This node's copy, a part at a time, until there is enough to show. The lock of exactly that name comes first. */
async function refreshLocks() {
	const prefix = $("prefix").value, most = prefix ? LOCKS_FOUND : LOCKS_SHOWN, locks = new Map();
	let cursor = 0, steps = 0;
	try {
		do {
			const part = await ask("/locks.json?cursor=" + cursor + "&prefix=" + encodeURIComponent(prefix));
			if (prefix !== $("prefix").value) return;
			if (part.exact) locks.set(part.exact.key, {...part.exact, ...locks.get(part.exact.key)});
			for (const lock of part.locks) locks.set(lock.key, lock);
			cursor = part.cursor;
			/* Who has just typed sees at once what there is. */
			if (cursor !== 0 && locksOf !== prefix) showLocks(locks, most, prefix, "looks");
		} while (cursor !== 0 && locks.size < most && ++steps < STEPS_MAX);
	} catch (error) {
		/* While the node is away its last list stays. */
		if (unreachable(error)) return;
		$("locks").replaceChildren();
		setText($("shown"), error.message.startsWith("NOTREADY") ? "This node has no copy of the locks yet: another one can tell." : sentence(error.message));
		return;
	}
	locksOf = prefix;
	showLocks(locks, most, prefix, cursor !== 0 || locks.size > most ? "more" : "done");
}

/* One after the other: a slow node is not asked faster than it answers. */
async function repeat(work) {
	for (;;) {
		if (!document.hidden) await work();
		await new Promise((done) => setTimeout(done, EVERY_MS));
	}
}

$("prefix").addEventListener("input", refreshLocks);
document.addEventListener("visibilitychange", () => { if (!document.hidden) refresh(); });
setInterval(showAge, 1000);
repeat(refresh);
repeat(refreshLocks);
