#!/usr/bin/env python3
"""The client library, as small programs in C use it.

Environment, beside the harness': LIBRARY_PROGRAMS, the folder with lock_shell and many_locks;
EXAMPLES, the folder with the examples.
"""
import os
import signal
import subprocess
import time

from harness import (LOCKER_CLI, Cluster, ClusterCase, TestCase, as_map, background, eventually,
                     main, sanitized)
from networks import ProxiedCluster
from shells import Shell

BUILD = os.path.dirname(os.path.dirname(LOCKER_CLI))
PROGRAMS = os.environ.get("LIBRARY_PROGRAMS", os.path.join(BUILD, "tests/cluster"))
EXAMPLES = os.environ.get("EXAMPLES", os.path.join(BUILD, "tools/examples"))
SLOW = 2 if sanitized() else 1
DIRECT = {"threads": 2, "shard_ports": True}  # the library goes to the thread that serves a key


class LockShell(Shell):
    """A process with one lock."""

    def __init__(self, case, nodes, key, ttl_ms, *more):
        super().__init__(
            case, [os.path.join(PROGRAMS, "lock_shell"), nodes, key, str(ttl_ms), *more])

    def events(self):
        at_risk, gone, why = self.ask("events").split()
        return int(at_risk), int(gone), why


class Locks(ClusterCase):
    options = DIRECT

    def shell(self, ttl_ms, *more, key=None):
        return LockShell(self, self.cluster.addresses(), key or self.key, ttl_ms, *more)

    def holder(self):
        with self.cluster[2].client(resp3=True) as client:
            return client.cmd("HOLDER", self.key, "QUORUM")

    def test_one_takes_it_and_the_other_is_told(self):
        first, second = self.shell(30000), self.shell(30000)
        self.assertEqual(first.ask("take 0"), "OK")
        self.assertEqual(second.ask("take 0"), "HELD")
        self.assertEqual((first.ask("valid"), second.ask("valid")), ("yes", "no"))
        self.assertEqual(as_map(self.holder())[b"client"], b"shell")
        self.assertEqual(first.ask("release"), "OK")
        self.assertEqual(first.ask("valid"), "no")
        self.assertEqual(second.ask("take 0"), "OK")
        self.assertGreater(int(second.ask("token")), int(first.ask("token")))
        self.assertEqual(first.ask("release"), "LOST")
        self.assertEqual((first.end(), second.end()), (0, 0))

    def test_who_waits_gets_it(self):
        first, second = self.shell(30000), self.shell(30000)
        self.assertEqual(first.ask("take 0"), "OK")
        second.say("take 20000")
        with self.cluster[1].client(resp3=True) as client:
            eventually(lambda: as_map(client.cmd("SUMMARY"))[b"waiters"] == 1, "one waits")
        self.assertEqual(first.ask("release"), "OK")
        self.assertEqual(second.hear(), "OK")
        self.assertEqual(second.end(), 0)

    def test_freed_means_released(self):
        shell = self.shell(30000, "extend")
        self.assertEqual(shell.ask("take 0"), "OK")
        self.assertEqual(shell.end(), 0)
        eventually(lambda: self.holder() is None, "the lock is free", timeout=10)

    def test_a_stopped_client_learns_that_it_lost(self):
        """Every time, also where its answers and its times wait for it side by side."""
        for more in ([], ["extend"]):
            shell = self.shell(500, *more)
            self.assertEqual(shell.ask("take 5000"), "OK")
            shell.process.send_signal(signal.SIGSTOP)
            with self.cluster[1].client() as client:
                grant = self.assertGranted(client.cmd("LOCK", self.key, "next", 3000, "WAIT", 9000))
            shell.process.send_signal(signal.SIGCONT)
            self.assertNotEqual(shell.ask("valid"), "yes")
            eventually(lambda s=shell: s.events()[1] == 1, "it is told")
            self.assertEqual(shell.ask("valid"), "no, told")
            self.assertGreater(grant[b"token"], int(shell.ask("token")))
            time.sleep(1)
            self.assertEqual(shell.ask("valid"), "no, told")
            self.assertEqual(shell.ask("release"), "LOST")
            with self.cluster[1].client() as client:
                client.cmd("RELEASE", self.key, "next")
            self.assertEqual(shell.ask("take 5000"), "OK")
            self.assertInTime(shell.ask("valid") == "yes", "it is taken again")
            self.assertEqual(shell.end(), 0)

    def test_it_is_told_that_somebody_took_the_lock(self):
        shell = self.shell(6000, "extend")
        self.assertEqual(shell.ask("take 0"), "OK")
        value = as_map(self.holder())[b"value"]
        with self.cluster[1].client() as client:
            self.assertGranted(client.cmd("RELEASE", self.key, value))
        eventually(lambda: shell.events()[1] == 1, "it is told")
        self.assertEqual(shell.events(), (0, 1, "NOTFOUND"))
        self.assertEqual(shell.ask("valid"), "no, told")

    def test_many_locks_by_one_thread(self):
        """For some leases; then all are free at once."""
        ttl_ms = 2000 * SLOW
        for more in ([], ["own-loop"]):
            done = subprocess.run(
                [os.path.join(PROGRAMS, "many_locks"), self.cluster.addresses(),
                 self.key + "".join(more), "1000", str(ttl_ms), str(4 * ttl_ms), *more],
                capture_output=True, text=True, timeout=120, check=False)
            self.assertEqual((done.returncode, done.stderr), (0, ""))
            *numbers, cpu_ms = map(int, done.stdout.split())
            self.assertInTime(numbers[1] == 0, f"{numbers[1]} of 1000 locks were lost")
            self.assertEqual(numbers, [1000, 0, 1000, 1 if more else 2])
            self.assertLess(cpu_ms, 4 * ttl_ms / 5)
            freed = time.monotonic()
            with self.cluster[1].client(resp3=True) as client:
                eventually(lambda c=client: as_map(c.cmd("SUMMARY"))[b"leases"] == 0,
                           "all are free")
            self.assertInTime(time.monotonic() - freed < 1 + ttl_ms / 2000, "all are free")

    def test_examples(self):
        def mutex(ttl, work):
            return subprocess.Popen(
                [os.path.join(EXAMPLES, "mutex"), self.cluster.addresses(), self.key, str(ttl),
                 str(work)], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        both = [mutex(10000, 500), mutex(10000, 500)]
        for process in both:
            out, err = process.communicate(timeout=60)
            self.assertEqual((process.returncode, err), (0, ""), out)
            self.assertRegex(out, r"\Ataken: token \d+\nreleased: OK\n\Z")
        for words in (["mutex", "localhost:", "k", "1000", "1"],
                      ["elect", "localhost:", "k", "me", "1000"]):
            done = subprocess.run([os.path.join(EXAMPLES, words[0]), *words[1:]], timeout=60,
                                  stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, check=False)
            self.assertIn(b"bad NODES", done.stderr)


class Threads(TestCase):
    def shares(self, node):
        with node.client(resp3=True) as client:
            return [(shard[b"granted"], shard[b"total_commands_processed"])
                    for shard in client.cmd("STATS")[b"shards"]]

    def test_the_thread_that_serves_the_key_is_asked(self):
        """Each grant is counted where the key is, each command where its connection is."""
        turns, few = 40, 20
        with Cluster(1, **DIRECT) as cluster:
            owners = set()
            for i in range(6):
                shell = LockShell(self, cluster.addresses(), f"key-{i}", 30000)
                before = self.shares(cluster[1])
                for _ in range(turns):
                    self.assertEqual((shell.ask("take 0"), shell.ask("release")), ("OK", "OK"))
                grown = [(b[0] - a[0], b[1] - a[1])
                         for a, b in zip(before, self.shares(cluster[1]))]
                owner = grown.index(max(grown))
                self.assertEqual((grown[owner][0], grown[1 - owner][0]), (turns, 0))
                self.assertInTime(grown[owner][1] > 2 * turns - few and grown[1 - owner][1] < few,
                                  f"the way to a thread: {grown}")
                self.assertEqual(shell.end(), 0)
                owners.add(owner)
            self.assertEqual(owners, {0, 1})


class Candidate:
    """The example elect."""

    def __init__(self, case, nodes, key, name, ttl_ms=1000 * SLOW):
        self.process = subprocess.Popen(
            [os.path.join(EXAMPLES, "elect"), nodes, key, name, str(ttl_ms)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.lines = []
        self.reader = background(self.read)
        case.addCleanup(self.kill)

    def read(self):
        for line in self.process.stdout:
            self.lines.append(line.strip())

    def kill(self):
        self.process.kill()
        self.process.wait()
        self.reader()
        for stream in (self.process.stdin, self.process.stdout, self.process.stderr):
            stream.close()

    def says(self, start, after=0, timeout=30):
        """Wait until it said it; how many lines it had said then."""
        def said():
            return next((i + 1 for i, line in enumerate(self.lines)
                         if i >= after and line.startswith(start)), 0)
        return eventually(said, f"'{start}' among {self.lines}", timeout)

    def term(self):
        return max(int(line.split()[-1]) for line in self.lines if line.startswith("elected"))


class Elections(ClusterCase):
    options = DIRECT

    def candidate(self, name):
        return Candidate(self, self.cluster.addresses(), self.key, name)

    def test_one_after_another(self):
        first = self.candidate("ann")
        first.says("elected")
        first.says("leader: ann")
        second = self.candidate("bob")
        second.says("leader: ann")
        self.assertEqual([s for s in second.lines if s.startswith("elected")], [])
        first.process.stdin.write("resign\n")
        first.process.stdin.flush()
        second.says("elected")
        first.says("leader: bob")
        self.assertGreater(second.term(), first.term())
        second.kill()
        third = self.candidate("eve")
        third.says("elected")
        self.assertGreater(third.term(), second.term())
        third.process.stdin.close()
        self.assertEqual(third.process.wait(10), 0)
        first.says("leader: nobody")

    def test_a_leader_that_was_stopped_is_deposed_and_stands_again(self):
        first = self.candidate("ann")
        first.says("elected")
        second = self.candidate("bob")
        second.says("leader: ann")
        first.process.send_signal(signal.SIGSTOP)
        second.says("elected")
        seen = len(first.lines)
        first.process.send_signal(signal.SIGCONT)
        first.says("deposed", seen)
        first.says("leader: bob", seen)
        second.kill()
        first.says("elected", seen)
        self.assertGreater(first.term(), second.term())


class Failures(ClusterCase):
    """Every test has a cluster of its own, to break."""

    @classmethod
    def setUpClass(cls):
        pass

    @classmethod
    def tearDownClass(cls):
        pass

    def assert_kept(self, cluster, break_node):
        """The lock of a client whose node breaks goes on by another one."""
        shell = LockShell(self, cluster.addresses(), self.key, 3000 * SLOW, "extend")
        self.assertEqual(shell.ask("take 0"), "OK")
        token = shell.ask("token")
        used = shell.ask("node")
        break_node(next(n for n in cluster.nodes if n.address == used))
        end = time.monotonic() + 2 * 3 * SLOW
        while time.monotonic() < end:
            self.assertEqual(shell.ask("valid"), "yes")
            time.sleep(0.02)
        self.assertEqual(shell.ask("token"), token)
        self.assertNotEqual(shell.ask("node"), used)
        self.assertEqual(shell.events()[1], 0)
        self.assertEqual(shell.ask("release"), "OK")
        self.assertEqual(shell.end(), 0)

    def test_a_node_that_goes_on_grants_nothing_to_a_waiter_that_has_left(self) -> None:
        """It reads the LOCK and the end of its connection together. Danger: the key is shut for a lease."""
        with Cluster(3) as cluster:
            shell = LockShell(self, cluster.addresses(), self.key, 60000)
            self.assertEqual((shell.ask("take 20000"), shell.ask("release")), ("OK", "OK"))
            cluster[1].pause()
            self.assertEqual((shell.ask("take 20000"), shell.ask("release")), ("OK", "OK"))
            cluster[1].resume()
            with cluster[1].client() as resumed, cluster[2].client() as client:
                eventually(lambda: resumed.cmd("READ", "other", "QUORUM") is None, "it has a quorum")
                self.assertGranted(client.cmd("LOCK", self.key, "next", 1000, "WAIT", 8000))
            self.assertEqual(shell.end(), 0)

    def test_the_node_in_use_is_killed(self):
        with Cluster(3, **DIRECT) as cluster:
            self.assert_kept(cluster, lambda node: node.kill())

    def test_the_node_in_use_stands_still(self):
        with Cluster(3, **DIRECT) as cluster:
            self.assert_kept(cluster, lambda node: node.pause())

    def test_the_node_in_use_is_cut_off_from_the_others(self):
        with ProxiedCluster(3, **DIRECT) as cluster:
            cluster.start()

            def cut(node):
                cluster.cut([p for p in cluster.routes if node.id in p], "drop")
            self.assert_kept(cluster, cut)
            cluster.heal()

    def assert_waits_on(self, cluster, break_node):
        """Who stands in line at a node that breaks goes on by another one."""
        def waiters(nodes):
            total = 0
            for node in nodes:
                with node.client() as client:
                    total += as_map(client.cmd("SUMMARY"))[b"waiters"]
            return total
        shell = LockShell(self, cluster.addresses(), self.key, 30000)
        used = shell.ask("node")
        others = [node for node in cluster.nodes if node.address != used]
        with others[0].client() as client:
            self.assertGranted(client.cmd("LOCK", self.key, "first", 60000))
            shell.process.stdin.write("take 100000\n")
            shell.process.stdin.flush()
            eventually(lambda: waiters(cluster.nodes) == 1, "it waits")
            break_node(next(n for n in cluster.nodes if n.address == used))
            eventually(lambda: waiters(others) == 1, "it waits at another node")
            self.assertGranted(client.cmd("RELEASE", self.key, "first"))
        self.assertEqual(shell.process.stdout.readline().strip(), "OK")
        self.assertNotEqual(shell.ask("node"), used)
        self.assertEqual(shell.end(), 0)

    def test_who_waits_at_a_node_that_is_killed(self):
        with Cluster(3, **DIRECT) as cluster:
            self.assert_waits_on(cluster, lambda node: node.kill())

    def test_who_waits_at_a_node_that_stands_still(self):
        with Cluster(3, **DIRECT) as cluster:
            self.assert_waits_on(cluster, lambda node: node.pause())

    def test_without_a_majority_it_is_at_risk_then_gone(self):
        with Cluster(3, **DIRECT) as cluster:
            shell = LockShell(self, cluster.addresses(), self.key, 3000, "extend")
            self.assertEqual(shell.ask("take 0"), "OK")
            cluster[2].kill()
            cluster[3].kill()
            eventually(lambda: shell.events()[0] == 1, "it is at risk")
            self.assertInTime(shell.ask("valid") == "yes", "it is at risk while it is valid")
            eventually(lambda: shell.events()[1] == 1, "it is gone")
            self.assertEqual(shell.ask("valid"), "no, told")
            self.assertEqual(shell.events()[:2], (1, 1))
            self.assertInTime(shell.events()[2] in ("NOQUORUM", "UNKNOWN"), "a node said why")
            self.assertEqual(shell.ask("take 0"), "NOQUORUM")


if __name__ == "__main__":
    main()
