#!/usr/bin/env python3
"""Redis clients and lock libraries of other languages, unmodified, and all of them for one key.

Environment, beside the harness': LIBRARY_PROGRAMS, the folder with lock_shell and hiredis_shell;
NPM_CLIENTS, the folder that tests/cluster/npm/install fills. What is not there is skipped.
"""
import hashlib
import json
import os
import random
import re
import subprocess
import time
import uuid

from harness import (LOCKER_CLI, PATIENT, Cluster, ClusterCase, TestCase, background, eventually,
                     main)
from shells import Shell, redis

HERE = os.path.dirname(os.path.abspath(__file__))
PROGRAMS = os.environ.get(
    "LIBRARY_PROGRAMS", os.path.join(os.path.dirname(os.path.dirname(LOCKER_CLI)), "tests/cluster"))
HIREDIS = os.path.join(PROGRAMS, "hiredis_shell")
NPM = os.environ.get("NPM_CLIENTS", os.path.join(HERE, "../../build-npm"))


def missing(library):
    """Why this client of another language cannot be had here, or None."""
    if library == "hiredis":
        return None if os.path.exists(HIREDIS) else "built without hiredis"
    if not os.path.exists(os.path.join(NPM, "installed")):
        return "tests/cluster/npm/install has not been run, or got nothing"
    if library.endswith("-6"):
        version = subprocess.run(["node", "--version"], capture_output=True, text=True, check=True)
        if int(version.stdout[1:].split(".")[0]) < 20:
            return f"{library} wants node 20"
    return None


def other_shell(case, library, address, *more):
    """A program with one lock of @library: take KEY TTL, extend TTL, release."""
    where = address.rsplit(":", 1)
    if library == "hiredis":
        return Shell(case, [HIREDIS, *where])
    # Node would read a machine's extra certificates at each start.
    return Shell(case, ["node", os.path.join(HERE, "npm/shell.js"), library, *where, *more],
                 env={**os.environ, "NODE_PATH": os.path.join(NPM, "node_modules"), "NODE_EXTRA_CA_CERTS": ""})


class Libraries(ClusterCase):
    def life(self, library):
        why = missing(library)
        if why:
            self.skipTest(why)
        mine = other_shell(self, library, self.cluster[1].address)
        theirs = other_shell(self, library, self.cluster[2].address)
        raw = self.connect(3)

        self.assertEqual(mine.ask(f"take {self.key} 20000"), "OK")
        self.assertEqual(theirs.ask(f"take {self.key} 20000"), "HELD")
        self.assertEqual(mine.ask("extend 50000"), "OK")
        self.assertGreater(self.remaining(raw), 25000)
        self.assertEqual(mine.ask("release"), "OK")
        self.assertIsNone(raw.cmd("READ", self.key, "QUORUM"))

        self.assertEqual(theirs.ask(f"take {self.key} 20000"), "OK")
        value = raw.cmd("READ", self.key, "QUORUM")
        self.assertEqual(mine.ask("release"), "LOST")
        self.assertEqual(raw.cmd("READ", self.key, "QUORUM"), value)
        raw.cmd("RELEASE", self.key, value)
        self.assertGranted(raw.cmd("LOCK", self.key, "somebody else", 20000))
        self.assertEqual(theirs.ask("extend 20000"), "LOST")
        self.assertEqual(theirs.ask("release"), "LOST")
        self.assertEqual(raw.cmd("READ", self.key, "QUORUM"), b"somebody else")
        raw.cmd("RELEASE", self.key, "somebody else")

        self.assertEqual(mine.ask(f"take {self.key} 50000"), "OK")
        self.cut_connections(self.cluster[1])
        answer = mine.ask("extend 50000")
        if answer.startswith("ERROR"):  # a command that was on its way is its user's to repeat
            answer = mine.ask("extend 50000")
        self.assertEqual(answer, "OK")
        self.assertEqual(mine.ask("release"), "OK")
        self.assertEqual(mine.end(), 0)
        self.assertEqual(theirs.end(), 0)

    def cut_connections(self, node):
        with node.client() as killer:
            clients = re.findall(rb"\bid=(\d+)", killer.cmd("CLIENT", "LIST"))
            cut = [killer.cmd("CLIENT", "KILL", "ID", client) for client in clients]
        self.assertGreater(sum(cut), 0)

    def assertListed(self, texts):
        """Without ever having seen them: node 3 is sent no script by any test of this class."""
        digests = [hashlib.sha1(text.encode()).hexdigest() for text in texts]
        self.assertEqual(self.connect(3).cmd("SCRIPT", "EXISTS", *digests), [1] * len(digests))

    def test_digests_are_those_of_the_texts(self):
        lock = redis.lock.Lock
        self.assertListed([
            lock.LUA_RELEASE_SCRIPT, lock.LUA_EXTEND_SCRIPT, lock.LUA_REACQUIRE_SCRIPT])
        for library in ("redlock", "redlock-5"):
            why = missing(library)
            if why:
                self.skipTest(why)
            scripts = json.loads(other_shell(self, library, self.cluster[1].address).ask("scripts"))
            self.assertEqual(len(scripts), 3)
            self.assertListed(scripts)

    def remaining(self, client):
        holder = client.cmd("HOLDER", self.key, "QUORUM")
        return dict(zip(holder[::2], holder[1::2]))[b"remaining-ms"]

    def test_hiredis(self):
        self.life("hiredis")

    def test_ioredis(self):
        self.life("ioredis")

    def test_ioredis_6(self):
        self.life("ioredis-6")

    def test_redis(self):
        self.life("redis")

    def test_redis_6(self):
        self.life("redis-6")

    def test_redlock(self):
        self.life("redlock")

    def test_redlock_5(self):
        self.life("redlock-5")

    def test_who_takes_us_for_a_cluster_or_a_sentinel_hears_no(self):
        """And gives up, instead of asking again and again."""
        for library in ("ioredis", "redis"):
            why = missing(library)
            if why:
                self.skipTest(why)
            for mode in ("cluster", "sentinel"):
                with self.subTest(library=library, mode=mode):
                    shell = other_shell(self, library, self.cluster[1].address, mode)
                    self.assertRegex(shell.ask(f"take {self.key} 20000"),
                                     "(?i)error.* (un)?(available|reachable)")


class EveryNode(ClusterCase):
    """redlock is given all nodes, as if each were a Redis of its own."""
    options = {"redlock_idempotent": "*", "op_timeout": 2000}

    def life(self, library):
        why = missing(library)
        if why:
            self.skipTest(why)
        nodes = [node.address for node in self.cluster.nodes]
        mine = other_shell(self, library, nodes[0], ",".join(nodes[1:]))
        theirs = other_shell(self, library, nodes[1], f"{nodes[2]},{nodes[0]}")
        for _ in range(5):
            # Requests that cross one another may cost a majority: then it is tried again.
            eventually(lambda: mine.ask(f"take {self.key} 20000") == "OK", "a majority")
            self.assertEqual(theirs.ask(f"take {self.key} 20000"), "HELD")
            self.assertEqual(mine.ask("extend 20000"), "OK")
            self.assertEqual(mine.ask("release"), "OK")
            self.assertEqual(mine.ask("release"), "OK")
            eventually(lambda: theirs.ask(f"take {self.key} 20000") == "OK", "a majority")
            self.assertEqual(theirs.ask("release"), "OK")

    def test_redlock(self):
        self.life("redlock")

    def test_redlock_5(self):
        self.life("redlock-5")


# ---- all of them for one key ----

class RedisPy:
    def __init__(self, nodes):
        host, port = nodes[0].rsplit(":", 1)
        self.client = redis.Redis(host=host, port=int(port), socket_timeout=20)
        self.lock = None

    def ask(self, words):
        verb, *more = words.split()
        try:
            if verb == "release":
                self.lock.release()
                return "OK"
            self.lock = self.client.lock(more[0], timeout=int(more[1]) / 1000)
            return "OK" if self.lock.acquire(blocking=False) else "HELD"
        except redis.exceptions.LockError:
            return "LOST"
        except redis.exceptions.RedisError as error:
            return f"ERROR {error}"


class Commands:
    """A program that is started for each command."""

    def __init__(self, nodes):
        self.nodes = nodes
        self.key = self.value = None

    def ask(self, words):
        verb, *more = words.split()
        if verb == "release":
            return self.run(*self.release_words())
        self.key, self.value = more[0], str(uuid.uuid4())
        return self.run(*self.take_words(more[1]))

    def run(self, *command):
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        return self.answer(done)


class RedisCli(Commands):
    def command(self, *words):
        host, port = self.nodes[0].rsplit(":", 1)
        return "redis-cli", "-e", "-h", host, "-p", port, *words

    def take_words(self, ttl):
        return self.command("SET", self.key, self.value, "NX", "PX", ttl)

    def release_words(self):
        return self.command("DELEX", self.key, "IFEQ", self.value)

    @staticmethod
    def answer(done):
        if done.returncode != 0:
            return f"ERROR {done.stdout}{done.stderr}"
        return {"OK": "OK", "1": "OK", "": "HELD", "0": "LOST"}[done.stdout.strip()]


class LockerCli(Commands):
    def command(self, *words):
        return LOCKER_CLI, "--node", ",".join(self.nodes), *words

    def take_words(self, ttl):
        return self.command("lock", self.key, self.value, ttl)

    def release_words(self):
        return self.command("release", self.key, self.value)

    @staticmethod
    def answer(done):
        return {0: "OK", 1: "HELD"}.get(done.returncode, f"ERROR {done.stderr}")


class LibLocker(Shell):
    def __init__(self, case, nodes, key, ttl_ms):
        super().__init__(
            case, [os.path.join(PROGRAMS, "lock_shell"), ",".join(nodes), key, str(ttl_ms)])

    def ask(self, words):
        answer = super().ask("take 0" if words.startswith("take") else words)
        if answer in ("NOTOWNER", "NOTFOUND"):
            return "LOST"
        return answer if answer in ("OK", "HELD", "LOST") else f"ERROR {answer}"


class AllTogether(TestCase):
    """By one clock, that of this process. It believes in a lock from when it has heard of the grant
    until the lease ends, counted from the request, or the release is asked for."""
    ttl_ms = 2000
    turns = 6

    def contender(self, kind, nodes):
        if kind == "liblocker":
            return LibLocker(self, nodes, "the-key", self.ttl_ms)
        ours = {"redis-py": RedisPy, "redis-cli": RedisCli, "locker": LockerCli}.get(kind)
        return ours(nodes) if ours else other_shell(self, kind, nodes[0])

    def contend(self, kind, nodes, held, odd):
        """Until it has had its turns. Who cannot use its node goes to the next one."""
        client = self.contender(kind, nodes)
        while sum(start > self.counts_from for start, _, _ in held) < self.turns:
            sent = time.monotonic()
            answer = client.ask(f"take the-key {self.ttl_ms}")
            start = time.monotonic()
            if answer == "OK":
                time.sleep(random.random() * 0.004)
                end = min(time.monotonic(), sent + self.ttl_ms / 1000)
                answer = client.ask("release")
                if start < end:
                    held.append((start, end, kind))
            else:
                time.sleep(random.random() * 0.02)
            if answer.startswith("ERROR"):
                odd.append(f"{kind}: {answer}")
                nodes = nodes[1:] + nodes[:1]
                client = self.contender(kind, nodes)

    def judge(self, held):
        held = sorted(held)
        for (_, end, first), (start, _, second) in zip(held, held[1:]):
            self.assertGreaterEqual(start, end, f"{first} until {end:.6f}, {second}")

    def run_all(self, disturb=None):
        others = ("hiredis", "ioredis", "redis", "redlock", "redlock-5")
        kinds = ["redis-py", "redis-cli", "locker", "liblocker"]
        kinds += [kind for kind in others if not missing(kind)]
        cluster = Cluster(3, **PATIENT)
        self.addCleanup(cluster.abandon)
        nodes = [n.address for n in cluster.nodes]
        held, odd = {kind: [] for kind in kinds}, []
        self.counts_from = float("inf") if disturb else 0
        joins = [background(self.contend, kind, nodes[i % 3:] + nodes[:i % 3], held[kind], odd)
                 for i, kind in enumerate(kinds)]
        if disturb:
            eventually(lambda: all(held.values()), "each had a turn", timeout=60)
            disturb(cluster)
            self.counts_from = time.monotonic()
        for join in joins:
            join(120)
        print(f"{', '.join(kinds)}: {odd}", flush=True)
        self.judge([row for rows in held.values() for row in rows])
        cluster.close()
        return odd

    def test_judge_finds_an_overlap(self):
        self.judge([(2.0, 3.0, "a"), (1.0, 2.0, "b")])
        with self.assertRaises(AssertionError):
            self.judge([(1.9, 3.0, "a"), (1.0, 2.0, "b")])

    def test_never_two_of_them(self):
        for text in self.run_all():
            self.assertRegex(text, r"ERROR.*\b(BUSY|UNKNOWN|NOQUORUM)\b")

    def test_never_two_of_them_with_a_node_killed(self):
        # redis-py is always there, begins at this one, and goes on to no other by itself.
        odd = self.run_all(lambda cluster: cluster[1].kill())
        self.assertTrue(odd, "nobody noticed that its node was killed")


if __name__ == "__main__":
    main()
