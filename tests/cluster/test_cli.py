#!/usr/bin/env python3
"""The command line client: what it prints and how it ends."""
import json
import os
import pty
import re
import resource
import select
import signal
import socket
import subprocess
import threading

from harness import (LOCKER_CLI, Client, Closed, Cluster, ClusterCase, RespError, TestCase, encode,
                     eventually, free_address, main)

DONE, REFUSED, USAGE, UNSURE, UNREACHABLE = range(5)


def locker(*words, nodes=None, env=None):
    """(exit status, stdout, stderr)"""
    where = ["--node", nodes] if nodes else []
    done = subprocess.run([LOCKER_CLI, *where, *map(str, words)], capture_output=True, timeout=60,
                          env={**os.environ, **(env or {})}, check=False)
    return done.returncode, done.stdout, done.stderr


def on_terminal(answer, *words):
    """(exit status, what was on the screen)"""
    ours, theirs = pty.openpty()
    process = subprocess.Popen([LOCKER_CLI, *words], stdin=theirs, stdout=theirs, stderr=theirs)
    os.close(theirs)
    os.write(ours, answer)
    screen = b""
    while select.select([ours], [], [], 120)[0]:
        try:
            more = os.read(ours, 65536)
        except OSError:  # Linux says so when the other side is closed
            break
        if not more:
            break
        screen += more
    os.close(ours)
    return process.wait(10), screen


class Commands(ClusterCase):
    def locker(self, *words):
        return locker(*words, nodes=self.cluster.addresses())

    def json(self, *words):
        status, out, _ = self.locker("--json", *words)
        self.assertEqual(out.count(b"\n"), 1)
        return status, json.loads(out)

    def test_a_session(self):
        key = self.key
        status, grant = self.json("lock", key, "me", "20s")
        self.assertEqual((status, grant["outcome"]), (DONE, "ok"))
        token = grant["reply"]["token"]
        self.assertGreater(grant["reply"]["valid-ms"], 10000)
        self.assertEqual(self.json("lock", key, "you", "20s"),
                         (REFUSED, {"outcome": "held", "reply": None}))
        self.assertEqual(self.json("lock", key, "you", "20s", "--wait", "50ms")[0], REFUSED)
        self.assertEqual(self.json("lock", key, "me", "20s", "--idempotent")[1]["reply"]["token"],
                         token)
        self.assertEqual(self.json("check", key, token)[0], DONE)
        self.assertEqual(self.json("check", key, token - 1),
                         (REFUSED, {"outcome": "refused", "reply": 0}))
        self.assertEqual(self.json("extend", key, "me", "30s", "--token", token)[0], DONE)
        self.assertEqual(self.json("update", key, "me", "me2", "--token", token)[0], DONE)
        self.assertEqual(self.json("read", key, "--quorum")[1]["reply"], "me2")
        self.assertEqual(self.json("holder", key, "--quorum")[1]["reply"]["token"], token)
        self.assertEqual(self.json("wait-for", key, "5s")[1]["reply"], "me2")
        self.assertEqual(self.json("wait-release", key, "50ms"),
                         (REFUSED, {"outcome": "timeout", "reply": None}))
        self.assertEqual(self.json("release", key, "me")[1]["outcome"], "notowner")
        self.assertEqual(self.json("release", key, "me2", "--token", token)[0], DONE)
        status, reply = self.json("release", key, "me2")
        self.assertEqual((status, reply["outcome"]), (REFUSED, "notfound"))
        self.assertEqual(self.json("read", key, "--quorum"),
                         (REFUSED, {"outcome": "none", "reply": None}))
        self.assertEqual(self.json("wait-release", key, "1s")[1]["reply"], "NOTLOCKED")

    def test_what_people_read(self):
        status, out, _ = self.locker("lock", self.key, "me", "20s")
        self.assertEqual(status, DONE)
        self.assertRegex(out, rb"(?m)^token +\d+$")
        self.assertRegex(out, rb"(?m)^valid-ms +\d+$")
        status, out, err = self.locker("lock", self.key, "you", "20s")
        self.assertEqual((status, out), (REFUSED, b""))
        self.assertIn(b"held by another", err)
        eventually(lambda: self.locker("read", self.key)[1] == b"me\n", "the copy")
        status, out, _ = self.locker("nodes")
        self.assertEqual(status, DONE)
        self.assertRegex(out, rb"(?m)^epoch \d+, quorum 2 of 3 masters, 64 slots$")
        version = locker("--version")[1].split()[1]
        for number in (1, 2, 3):
            self.assertRegex(out, rb"(?m)^ *%d +\S+:\d+ +master +active .* %s$"
                             % (number, re.escape(version)))
        for command in ("lag", "summary", "nodes", "info"):
            status, out, err = self.locker(command)
            self.assertEqual((status, err), (DONE, b""), command)
            self.assertGreater(len(out), 10)
            self.assertEqual(self.json(command)[1]["outcome"], "ok")

    def test_json_of_bytes_that_are_no_text(self):
        with self.cluster[1].client() as client:
            value = b'\xff\xc3\xa9"\\\x00\n\xed\xa0\x80'
            self.assertGranted(client.cmd("LOCK", self.key, value, 20000))
        self.assertEqual(self.json("read", self.key, "--quorum")[1]["reply"],
                         '\u00ff\u00e9"\\\x00\n\u00ed\u00a0\u0080')

    def test_a_limit_of_the_cluster_is_no_wrong_usage(self):
        status, reply = self.json("lock", self.key, "me", "2h")
        self.assertEqual((status, reply["outcome"]), (UNSURE, "limit"))

    def test_words_that_begin_with_dashes(self):
        self.assertEqual(self.json("lock", "--", self.key, "--json", "20s")[0], DONE)
        self.assertEqual(self.json("read", "--quorum", "--", self.key)[1]["reply"], "--json")

    def test_a_value_behind_an_equals_sign(self):
        where = "--node=" + self.cluster.addresses()
        token = json.loads(locker("lock", self.key, "me", "20s", "--wait=1ms", "--json", where)[1])
        self.assertEqual(locker("release", self.key, "me", where,
                                "--token=%d" % token["reply"]["token"])[0], DONE)
        self.assertEqual(locker(where, "run", "--ttl=5s", self.key, "--", "echo", "--a=b"),
                         (DONE, b"--a=b\n", b""))

    def test_a_value_that_looks_like_a_call_for_help(self) -> None:
        """Danger: the status is 0, and the lock stays."""
        self.assertEqual(self.locker("lock", self.key, "-h", "20s")[0], DONE)
        self.assertIn(b"valid-ms", self.locker("extend", self.key, "-h", "20s")[1].splitlines()[1])
        self.assertEqual(self.locker("release", self.key, "-h")[0], DONE)
        self.assertEqual(self.locker("read", self.key, "--quorum")[0], REFUSED)

    def test_a_grant_that_nobody_reads(self) -> None:
        """Danger: the program dies of SIGPIPE, and nobody knows that the key is held."""
        theirs, ours = os.pipe()
        os.close(theirs)
        done = subprocess.run([LOCKER_CLI, "--node", self.cluster.addresses(), "lock", self.key, "me", "20s"],
                              stdout=ours, stderr=subprocess.PIPE, timeout=60, check=False)
        os.close(ours)
        self.assertEqual(done.returncode, UNSURE)
        self.assertIn(b"the lock is taken", done.stderr)

    def test_first_reachable_node_serves(self):
        nodes = free_address() + "," + self.cluster[3].address
        self.assertEqual(locker("lag", nodes=nodes)[0], DONE)
        self.assertEqual(locker("lag", env={"LOCKER_NODES": nodes})[0], DONE)

    def test_one_that_hangs_does_not_hold_up_who_can_ask_another(self):
        with socket.create_server(("127.0.0.1", 0)) as silent:
            nodes = "127.0.0.1:%d,%s" % (silent.getsockname()[1], self.cluster[3].address)
            self.assertEqual(locker("--timeout", "1h", "lag", nodes=nodes)[0], DONE)
            self.assertEqual(
                locker("--timeout", "1h", "run", self.key, "--", "true", nodes=nodes)[0], DONE)


# What every node says first, and when it is asked whether it is there.
GREETING = {b"HELLO": b"%1\r\n$6\r\nserver\r\n$6\r\nlocker\r\n", b"PING": b"+PONG\r\n"}


class Impostor:
    """Says what it is told to say for NODES, and goes through SETNODES as fast as it is watched."""

    def __init__(self, reply="OK", silent=False, plan=None):
        self.reply = reply
        # A node of an older version does not show what it will do.
        self.plan = plan or RespError("ERR syntax error: SETNODES MASTERS id ... [REPLICAS id ...]")
        self.silent = silent  # from SETNODES on
        self.plans, self.wishes = [], []
        self.change = None
        self.later_lease_ms = 60000  # from SETNODES on
        self.shown = threading.Event()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = "127.0.0.1:%d" % self.listener.getsockname()[1]
        self.acceptor = threading.Thread(target=self.accept, daemon=True)
        self.acceptor.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        # First its thread, which could take the number of this descriptor for that of the next.
        self.listener.shutdown(socket.SHUT_RDWR)
        self.acceptor.join()
        self.listener.close()

    def accept(self):
        while True:
            try:
                sock, _ = self.listener.accept()
            except OSError:
                return
            threading.Thread(target=self.serve, args=(sock,), daemon=True).start()

    def serve(self, sock):
        requests = Client.__new__(Client)
        requests.sock, requests.data = sock, bytearray()
        try:
            while True:
                words = requests.read()
                if words[:2] == [b"SETNODES", b"PLAN"]:
                    self.plans.append(words[2:])
                    sock.sendall(self.encode(self.plan))
                elif words[0] == b"SETNODES":
                    self.wishes.append(words)
                    for step in () if words[1] == b"MAXLEASE" else (1, 2, 3):
                        self.change = {"step": step, "steps": 3, "text": "a \x1b[2J of step"}
                        self.shown.clear()
                        self.shown.wait(0.3 if self.silent else 30)
                    if self.silent:
                        continue
                    self.change = None
                    sock.sendall(self.encode(self.reply))
                elif words[0] in GREETING:
                    sock.sendall(GREETING[words[0]])
                elif not self.silent or self.change is None:
                    asked = self.change
                    sock.sendall(self.encode(self.nodes() if words[0] == b"NODES" else {}))
                    if asked:
                        self.shown.set()
        except (Closed, OSError):
            pass

    def nodes(self):
        def node(number, role, state, lag=-1, remaining=0):
            return {"id": number, "role": role, "state": state, "epoch": 7, "slots-voting": 64,
                    "slots-in-sync": 60 if role == "master" else 64, "lag-ms": lag,
                    "address": f"10.0.0.{number}:7501",
                    "remaining-ms": remaining, "links": 1, "heard-ms": 3, "since-ms": 93784000}
        return {"epoch": 7, "slots": 64, "quorum": 2, "masters": [1, 2, 3], "replicas": [4],
                "max-lease-ms": self.later_lease_ms if self.wishes else 60000,
                "change": self.change, "nodes": [
                    node(1, "master", "active"), node(2, "master", "resync", -1, 42000),
                    node(3, "master", "down"), node(4, "replica", "act\x1bive", 5),
                    node(5, "nonmember", "nonmember")]}

    def encode(self, value):
        if value is None:
            return b"_\r\n"
        if isinstance(value, RespError):
            return b"-%s\r\n" % value.text.encode()
        if isinstance(value, int):
            return b":%d\r\n" % value
        if isinstance(value, list):
            return b"*%d\r\n" % len(value) + b"".join(map(self.encode, value))
        if isinstance(value, dict):
            return b"%%%d\r\n" % len(value) + b"".join(
                self.encode(k) + self.encode(v) for k, v in value.items())
        return encode(value)[4:]  # the bulk alone


class Nodes(TestCase):
    """`locker nodes` before a server whose words are known."""

    def set(self, server, *words):
        return locker("nodes", "set", *words, nodes=server.address)

    def test_the_table(self):
        with Impostor() as server:
            status, out, _ = locker("nodes", nodes=server.address)
        self.assertEqual(status, DONE)
        self.assertIn(b"epoch 7, quorum 2 of 3 masters, 64 slots\n", out)
        self.assertRegex(out, rb"(?m)^ *1 +10\.0\.0\.1:7501 +master +active +7 +60/64 +- +1 d 2 h$")
        self.assertRegex(out, rb"(?m)^ *4 +\S+ +replica +act\?ive +7 +64/64 +5 ms +1 d 2 h$")
        self.assertRegex(out, rb"\n\nnode 2: resync for 42 s more at most\n\Z")

    def test_the_steps_and_how_far_they_are(self):
        plan = {"steps": [{"node": 3, "from": "master", "to": "none", "masters": 2},
                          {"node": 4, "from": "replica", "to": "master", "masters": 3},
                          {"node": 5, "from": "none", "to": "master", "masters": 4}]}
        with Impostor(plan=plan) as server:
            status, out, err = self.set(server, "--masters", "1,2,4,5", "--yes")
            self.assertEqual((status, err), (DONE, b""))
            self.assertEqual(server.wishes, [[b"SETNODES", b"MASTERS", b"1", b"2", b"4", b"5"]])
            self.assertEqual(server.plans, [[b"MASTERS", b"1", b"2", b"4", b"5"]])
        lines = out.decode().splitlines()
        self.assertEqual(lines[:6], [
            "now     quorum 2 of 3; masters 1 2 3; replica 4",
            "target  quorum 3 of 4; masters 1 2 4 5",
            "   1  remove master 3                  quorum 2 of 2",
            "   2  promote replica 4 to master      quorum 2 of 3",
            "   3  add master 5                     quorum 3 of 4",
            "warning: 4 masters tolerate no more failures than 3"])
        for step in (1, 2, 3):
            self.assertIn(f"step {step} of 3: a ?[2J of step", lines)
        self.assertIn("epoch 7, quorum 2 of 3 masters, 64 slots", lines)

    def test_a_node_that_shows_no_steps(self):
        with Impostor() as server:
            status, out, err = self.set(server, "--masters", "1,2,4", "--replicas", "3", "--yes")
            self.assertEqual((status, err, len(server.wishes)), (DONE, b"", 1))
        self.assertEqual(out.decode().splitlines()[:3], [
            "now     quorum 2 of 3; masters 1 2 3; replica 4",
            "target  quorum 2 of 3; masters 1 2 4; replica 3",
            "the nodes are changed one after another"])

    def test_a_plan_that_is_refused(self):
        with Impostor(plan=RespError("ERR node 9 is not known here")) as server:
            status, out, err = self.set(server, "--masters", "1,2,9", "--yes")
            self.assertEqual((status, server.wishes), (USAGE, []))
        self.assertIn(b"warning: node 9 is not known here", out)
        self.assertIn(b"ERR node 9 is not known here", err)

    def test_a_bar_on_a_terminal(self):
        with Impostor() as server:
            words = ("--node", server.address, "nodes", "set", "--masters", "1,2", "--replicas",
                     "none")
            status, screen = on_terminal(b"n\n", *words)
            self.assertEqual((status, server.wishes), (REFUSED, []))
            self.assertIn(b"go on? [y/N]", screen)
            status, screen = on_terminal(b"y\n", *words)
            self.assertEqual(status, DONE)
            self.assertEqual(server.wishes, [[b"SETNODES", b"MASTERS", b"1", b"2", b"REPLICAS"]])
        self.assertIn(b"\r[------", screen)
        self.assertRegex(screen, rb"\[#+-+\] step 3 of 3: a \?\[2J of step")

    def test_nobody_to_ask(self):
        with Impostor() as server:
            status, _, err = self.set(server, "--masters", "1")
            self.assertEqual((status, server.wishes), (USAGE, []))
            self.assertIn(b"--yes", err)
            # Nothing to change is nothing to ask about.
            self.assertEqual(self.set(server, "--masters", "1,2,3")[0], DONE)

    def test_the_end_of_an_attempt_that_failed(self):
        for text, wanted in (("NOTREADY node 5 is not in sync", UNSURE), ("BUSY x", UNSURE),
                             ("NOQUORUM x", UNSURE), ("ERR node 9 is not known here", USAGE)):
            with Impostor(RespError(text)) as server:
                status, _, err = self.set(server, "--masters", "1,2,9", "--yes")
                self.assertEqual(status, wanted, text)
                self.assertIn(text.encode(), err)
                self.assertEqual(b"same command again" in err, wanted == UNSURE)
                status, out, _ = locker("--json", "nodes", "set", "--masters", "1", "--yes",
                                        nodes=server.address)
                self.assertEqual(status, wanted)
                self.assertEqual(json.loads(out)["error"], text)

    def test_a_longer_lease_than_was_asked_for(self) -> None:
        """Danger: the lesser value goes into the options, and a node that has lost its file waits too short a time."""
        for words in (("--max-lease", "20m"), ("--masters", "1,2,3")):
            with Impostor() as server:
                server.later_lease_ms = 3600000
                status, out, err = self.set(server, *words, "--yes")
            self.assertEqual(status, DONE)
            self.assertIn(b"max-lease is 3600000ms now", err)
            self.assertNotIn(b"1200000", out)

    def test_a_master_that_runs_leaves_beside_one_that_is_down(self) -> None:
        with Impostor() as server:
            self.assertIn(b"master 2 runs, and leaves without a wait for master 3",
                          self.set(server, "--masters", "1,3,4")[1])
            self.assertNotIn(b"without a wait", self.set(server, "--masters", "1,4")[1])

    def test_ctrl_c_does_not_stop_the_change(self) -> None:
        """Danger: the operator believes that the masters stay."""
        with Impostor(silent=True) as server:
            words = (LOCKER_CLI, "--node", server.address, "nodes", "set", "--masters", "1,2", "--yes")
            with subprocess.Popen(("env", "--default-signal=INT", *words), stdout=subprocess.DEVNULL,
                                  stderr=subprocess.PIPE) as process:
                eventually(lambda: server.wishes, "SETNODES")
                process.send_signal(signal.SIGINT)
                self.assertIn(b"the node goes on with the change", process.communicate(timeout=60)[1])
        self.assertEqual(process.returncode, -signal.SIGINT)

    def test_a_node_that_falls_silent(self):
        with Impostor(silent=True) as server:
            status, _, err = self.set(server, "--masters", "1,2", "--yes", "--timeout", "300ms")
        self.assertEqual(status, UNSURE)
        self.assertIn(b"unknown how far", err)
        self.assertIn(b"same command again", err)


class Pages(Impostor):
    """Has locks without end, or as many pages as it is told."""

    def __init__(self, pages=None, end=None):
        self.left, self.end, self.heard = pages, end, set()
        self.page = self.encode([1, [
            {"key": f"{i:02d}", "value": "v", "token": i, "remaining-ms": 1000, "held-ms": 5,
             "node": 1, "client": "c", "waiters": 0} for i in range(100)]])
        super().__init__()

    def serve(self, sock):
        requests = Client.__new__(Client)
        requests.sock, requests.data = sock, bytearray()
        try:
            while True:
                word = requests.read()[0]
                self.heard.add(word)
                if word != b"LOCKS":
                    sock.sendall(GREETING[word])
                elif self.left != 0:
                    self.left = self.left and self.left - 1
                    sock.sendall(self.page)
                elif self.end:
                    sock.sendall(self.encode(self.end))
                else:
                    sock.close()
        except (Closed, OSError):
            pass


class Minority(Impostor):
    """A node that has lost the others, and says so; without a reply it hangs up."""

    def serve(self, sock):
        requests = Client.__new__(Client)
        requests.sock, requests.data = sock, bytearray()
        try:
            while True:
                word = requests.read()[0]
                self.wishes.append(word)
                if word not in GREETING and self.reply is None:
                    sock.close()
                sock.sendall(GREETING.get(word) or self.encode(self.reply))
        except (Closed, OSError):
            pass


class Fickle(Impostor):
    """Its first grant is too short to start a command with, and cannot be extended."""

    def answer(self, words: list[bytes]) -> object:
        if words[0] == b"LOCK":
            self.wishes.append(words)
        elif words[0] == b"EXTEND" and len(self.wishes) == 1:
            return RespError("NOTFOUND no such lock")
        return {"token": len(self.wishes), "valid-ms": 1000 if len(self.wishes) == 1 else 60000,
                "quorum": 2, "votes": 2, "commits": 2}

    def serve(self, sock: socket.socket) -> None:
        requests = Client.__new__(Client)
        requests.sock, requests.data = sock, bytearray()
        try:
            while True:
                words = requests.read()
                sock.sendall(GREETING.get(words[0]) or self.encode(self.answer(words)))
        except (Closed, OSError):
            pass


class LostBeforeItsCommand(TestCase):
    def test_a_candidate_waits_again(self) -> None:
        with Fickle() as server:
            done = locker("elect", "k", "--ttl", "60s", "--", "sh", "-c", "echo $LOCKER_TOKEN", nodes=server.address)
        self.assertEqual(done[:2], (DONE, b"2\n"))


class NextNode(ClusterCase):
    """The first node of the list cannot do it."""

    def test_nothing_was_sent(self):
        key = self.key
        refusal = RespError("NOQUORUM 1 of 3 masters reachable, 2 needed; nothing was sent")
        for words in (("lock", key, "me", "20s"), ("holder", key, "--quorum"),
                      ("extend", key, "me", "20s"), ("release", key, "me"),
                      ("lock", key, "me", "20s", "--wait", "1s"), ("check", key, 1),
                      ("break", key, "--token", 1)):
            with Minority(refusal) as first:
                status, _, err = locker(*words, nodes=f"{first.address},{self.cluster.addresses()}")
                self.assertEqual(first.wishes[0], b"HELLO")
                self.assertEqual(len(first.wishes), 2)
                wanted = REFUSED if words[0] in ("check", "break") else DONE
                self.assertEqual((status, b"NOQUORUM" in err), (wanted, False), words)

    def test_what_may_have_taken_effect(self):
        """A lock is not asked for twice: with a value that others use too both might get it."""
        for refusal in (RespError("NOQUORUM 1 of 3 masters answered"), RespError("UNKNOWN x")):
            with Minority(refusal) as first:
                nodes = f"{first.address},{self.cluster.addresses()}"
                self.assertEqual(locker("lock", self.key, "me", "20s", nodes=nodes)[0], UNSURE)
                self.assertEqual(
                    locker("lock", self.key, "me", "20s", "--idempotent", nodes=nodes)[0], DONE)
                self.assertEqual(locker("release", self.key, "me", nodes=nodes)[0], DONE)
        with Minority(RespError("UNKNOWN x")) as first:
            nodes = f"{first.address},{self.cluster.addresses()}"
            status, out, _ = locker("--json", "release", self.key, "me", nodes=nodes)
        self.assertEqual((status, json.loads(out)["outcome"]), (UNSURE, "unknown"))

    def test_a_release_without_an_answer_may_take_the_next_lock(self):
        self.assertEqual(locker("lock", self.key, "me", "20s", nodes=self.cluster.addresses())[0], DONE)
        for more, wanted in (((), (DONE, True)), ((), (UNSURE, True)), (("--token", 1), (UNSURE, False))):
            with Minority(None) as first:
                nodes = f"{first.address},{self.cluster.addresses()}"
                status, _, err = locker("release", self.key, "me", *more, nodes=nodes)
            self.assertEqual((status, b"with another value" in err), wanted)

    def test_a_grant_that_has_run_out_comes_with_a_warning(self) -> None:
        for valid_ms, warns in ((0, True), (60000, False)):
            with Minority({"token": 1, "valid-ms": valid_ms, "quorum": 2, "votes": 2, "commits": 2}) as node:
                status, _, err = locker("lock", self.key, "me", "60s", nodes=node.address)
            self.assertEqual((status, b"may be over already" in err), (DONE, warns))

    def test_what_is_left_after_a_wait(self):
        with self.cluster[1].client() as client:
            self.assertGranted(client.cmd("LOCK", self.key, "other", 2000))
            status, out, _ = locker("--json", "lock", self.key, "me", "5s", "--wait", "30s",
                                    nodes=self.cluster.addresses())
            left = client.cmd("PTTL", self.key)
            self.assertEqual(status, DONE)
            # Without the wait taken off it would be 1.9 s more than the lease.
            self.assertLessEqual(json.loads(out)["reply"]["valid-ms"], 5000)
            self.assertLessEqual(left, 5000)


class Listing(TestCase):
    """`locker list` prints while it is told."""

    def spawn(self, server, *words, **more):
        process = subprocess.Popen([LOCKER_CLI, "--node", server.address, *words, "list"],
                                   stdout=subprocess.PIPE, stderr=subprocess.PIPE, **more)
        self.addCleanup(process.stderr.close)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def test_the_first_locks_of_a_list_without_end(self):
        for words, start in (((), b"key "), (("--json",), b'{"reply":[{"key":"00",')):
            with Pages() as server:
                process = self.spawn(server, *words)
                self.assertTrue(process.stdout.read(100).startswith(start))
                process.stdout.close()
                self.assertEqual(process.wait(60), -signal.SIGPIPE)
                self.assertEqual(process.stderr.read(), b"")

    def test_a_closed_pipe_where_its_signal_is_ignored(self):
        with Pages() as server:
            process = self.spawn(server, restore_signals=False)
            process.stdout.close()
            self.assertEqual(process.wait(60), UNSURE)
            self.assertIn(b"Broken pipe", process.stderr.read())

    def test_memory_does_not_grow(self):
        with Pages() as server:
            options = os.environ.get("ASAN_OPTIONS", "") + ":quarantine_size_mb=1"
            process = self.spawn(server, env={**os.environ, "ASAN_OPTIONS": options})
            sizes = []
            for _ in range(2):
                for _ in range(20000):
                    process.stdout.readline()
                with open(f"/proc/{process.pid}/statm", encoding="ascii") as statm:
                    sizes.append(int(statm.read().split()[1]) * resource.getpagesize())
            process.stdout.close()
        self.assertLess(sizes[1] - sizes[0], 4 << 20)

    def test_an_end_before_its_time(self):
        for end, outcome, error in ((None, "unknown", "closed"),
                                    (RespError("NOTREADY no copy"), "notready", "no copy")):
            for pages in (0, 20):
                with Pages(pages, end) as server:
                    status, out, _ = locker("--json", "list", nodes=server.address)
                reply = json.loads(out)
                self.assertEqual((status, reply["outcome"]), (UNSURE, outcome))
                self.assertIn(error, reply["error"])
                self.assertEqual(len(reply.get("reply", [])), 10 * pages)
            with Pages(30, end) as server:
                status, out, err = locker("list", nodes=server.address)
            self.assertEqual((status, out.count(b"\n")), (UNSURE, 301))
            self.assertIn(error.encode(), err)


class Strange(Impostor):
    """Answers STATS and HOT with what it was given."""

    def __init__(self, stats, hot):
        self.answers = {b"STATS": stats, b"HOT": hot}
        super().__init__()

    def serve(self, sock):
        requests = Client.__new__(Client)
        requests.sock, requests.data = sock, bytearray()
        try:
            while True:
                word = requests.read()[0]
                reply = self.nodes() if word == b"NODES" else self.answers.get(word, {})
                sock.sendall(GREETING.get(word) or self.encode(reply))
        except (Closed, OSError):
            pass

    def encode(self, value):
        return b",%f\r\n" % value if isinstance(value, float) else super().encode(value)


class Top(TestCase):
    """`locker top` before servers that tell it nonsense."""

    def top(self, stats, hot):
        with Strange(stats, hot) as server:
            status, out, err = locker("--json", "top", "--once", "--interval", "100ms",
                                      nodes=server.address)
        self.assertEqual(err, b"")
        return status, json.loads(out)["reply"]

    def test_none_of_ours(self):
        for stats in ({}, {"node": 0}, {"node": 256}, {"node": "1"}, 5, RespError("ERR what")):
            status, reply = self.top(stats, {})
            self.assertEqual((status, reply["nodes"]), (UNREACHABLE, []))
            self.assertEqual(reply["silent"][0]["error"], "no answer to STATS")

    def test_numbers_that_cannot_be(self):
        far = 2 ** 63 - 1
        counters = ("total_commands_processed", "granted", "refused", "cpu_ms", "leases")
        for number in (far, -far - 1, -2):
            keys = [{"key": f"k{i}", "per-second": amount} for i, amount in enumerate(
                [float("inf"), float("nan"), -1.0, 1e300, far, 7.5])]
            status, reply = self.top({"node": 1, "state": 'a"\x1b', **dict.fromkeys(counters, number)},
                                     {"keys": [*keys, {}, 5, {"key": ""}], "lines": 5})
            self.assertEqual(status, DONE)
            self.assertEqual(reply["nodes"][0]["state"], 'a"?')
            self.assertEqual(reply["nodes"][0]["leases"], far if number == far else None)
            self.assertEqual(reply["keys"], [{"key": "k5", "ops-per-second": 7.5}])


class Failures(TestCase):
    def test_without_file_descriptors(self) -> None:
        """Danger: the operator is told of memory alone, and finds enough of it."""
        self.assertIn("file descriptors", self.complaint_with_descriptors(4, UNSURE, "holder", "k"))
        self.assertIn("file descriptors", self.complaint_with_descriptors(4, UNSURE, "observe", "k"))

    def test_without_a_descriptor_for_the_socket(self) -> None:
        """Danger: the operator looks for a lock that was never asked for, or a script misses the status 4."""
        for words in (("lock", "k", "v", "5s"), ("nodes", "set", "--masters", "1")):
            with self.subTest(words):
                self.assertRegex(self.complaint_with_descriptors(5, UNREACHABLE, *words),
                                 "cannot connect: .*Too many open files")

    def complaint_with_descriptors(self, limit: int, status: int, *words: str) -> str:
        done = subprocess.run(["prlimit", f"--nofile={limit}", LOCKER_CLI, "--node", free_address(), *words],
                              capture_output=True, text=True, timeout=60, check=False,
                              env={**os.environ, "ASAN_OPTIONS": "detect_leaks=0"})  # that check needs descriptors
        self.assertEqual(done.returncode, status, done.stderr)
        return done.stderr

    def test_no_quorum(self):
        with Cluster(3, attempt_time=500) as cluster:
            cluster[2].kill()
            cluster[3].kill()
            status, out, _ = locker("--json", "lock", "k", "v", "5s", nodes=cluster[1].address)
            self.assertEqual((status, json.loads(out)["outcome"]), (UNSURE, "noquorum"))

    def test_nobody_there(self):
        status, out, err = locker("lag", nodes=f"{free_address()},{free_address()}")
        self.assertEqual((status, out), (UNREACHABLE, b""))
        self.assertIn(b"cannot connect", err)

    def test_a_network_that_is_not_there(self):
        """The kernel refuses at once to dial a broadcast address, as any where no interface is up."""
        status, out, err = locker("lock", "k", "v", "5s", nodes="127.255.255.255:7401")
        self.assertEqual((status, out), (UNREACHABLE, b""))
        self.assertIn(b"Network is unreachable", err)

    def test_an_answer_that_cannot_be_written(self):
        def run(*words, **more):
            done = subprocess.run([LOCKER_CLI, *words], stderr=subprocess.PIPE, timeout=60,
                                  check=False, **more)
            self.assertEqual(done.returncode, UNSURE, words)
            self.assertIn(b"writing", done.stderr)
        with open("/dev/full", "wb") as full:
            for words in (["--help"], ["--version"], ["help", "lock"]):
                run(*words, stdout=full)
            with Pages(30, RespError("ERR it is heard no more")) as server:
                run("--node", server.address, "list", stdout=full)
        # The connection must not take the place of a closed stdout.
        with Pages(30) as server:
            run("--node", server.address, "list", preexec_fn=lambda: os.close(1))
            self.assertEqual(server.heard, {b"HELLO", b"LOCKS"})

    def test_silence_ends_by_timeout(self):
        with socket.socket() as silent:
            silent.bind(("127.0.0.1", 0))
            silent.listen()
            where = "127.0.0.1:%d" % silent.getsockname()[1]
            self.assertEqual(locker("--timeout", "200ms", "lag", nodes=where)[0], UNREACHABLE)

    def test_wrong_usage(self):
        for words in ([], ["nosuch"], ["lock", "k"], ["lock", "k", "v", "soon"],
                      ["lock", "k", "v", "1s", "--wait"], ["lock", "k", "v", "1s", "--quorum"],
                      ["lock", "k", "v", "1s", "more"], ["check", "k", "x"], ["--timeout"],
                      ["--timeout", "0", "lag"], ["--node", "nonsense:", "lag"],
                      ["lock", "k", "v", "99999999999999999999"], ["help", "nosuch"],
                      ["lock", "", "v", "1s"], ["lock", "k" * 513, "v", "1s"],
                      ["lock", "k", "v" * 4097, "1s"], ["lock", "k", "v", "0"],
                      ["extend", "k", "v", "25h"], ["--nosuch", "lag"], ["release", "k"],
                      ["wait-for", "k"], ["lag", "more"], ["nodes", "get"], ["nodes", "set"],
                      ["nodes", "set", "--masters"], ["nodes", "set", "--masters", "none"],
                      ["nodes", "set", "--masters", "1,1"], ["nodes", "set", "--masters", "1,x"],
                      ["nodes", "set", "--masters", "1,"], ["nodes", "set", "--masters", "256"],
                      ["nodes", "set", "--masters", "1", "--replicas", "1"],
                      ["nodes", "set", "--masters", "1", "2"],
                      ["nodes", "set", "--masters", "1", "--masters", "2"],
                      ["nodes", "set", "--masters", "1", "--replicas", "2", "--replicas", "3"],
                      ["list", "--json=true"], ["list", "--insecure=false"],
                      ["nodes", "set", "--masters", ",".join(map(str, range(1, 17)))]):
            status, _, err = locker(*words)
            self.assertEqual(status, USAGE, words)
            self.assertNotEqual(err, b"", words)

    def test_help(self):
        self.assertIn(b"COMMAND", locker("--help")[1])
        self.assertIn(b"TTL", locker("help", "lock")[1])
        self.assertEqual(locker("lock", "--help")[1], locker("help", "lock")[1])
        self.assertRegex(locker("--version")[1], rb"^locker \d+\.\d+")


if __name__ == "__main__":
    main()
