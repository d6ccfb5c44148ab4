#!/usr/bin/env python3
"""--max-lease is raised while the cluster is in use: a lease of the new length is safe with every
master from the first one on."""
import os
import subprocess
import tempfile
import time

from harness import LOCKER_CLI, PATIENT, Cluster, RespError, TestCase, as_map, eventually, main
from load import Load

OPTIONS = {"max_lease": 5000, "attempt_time": 250, **PATIENT}
RAISED = 15000


class MaxLease(TestCase):
    def cluster_of(self, n, **options):
        cluster = Cluster(n, **{**OPTIONS, **options})
        self.addCleanup(cluster.abandon)
        cluster.wait_active()
        return cluster

    def raise_to(self, node, ms):
        with node.client(timeout=60) as client:
            return client.cmd("SETNODES", "MAXLEASE", ms)

    def assertRefused(self, reply, text):
        self.assertIsInstance(reply, RespError)
        self.assertIn(text, reply.text)

    def test_under_load(self):
        cluster = self.cluster_of(3)
        load = Load(cluster, clients=24)
        self.addCleanup(load.close)
        load.begin()
        for node in cluster.nodes:
            with node.client() as client:
                self.assertRefused(client.cmd("LOCK", "long", "me", RAISED), "LIMIT")
        self.assertEqual(load.during("raised", self.raise_to, cluster[2], RAISED), b"OK")
        # OK means everywhere.
        for node in cluster.nodes:
            with node.client() as client:
                reply = client.cmd("LOCK", f"long{node.id}", "me", RAISED)
                self.assertGreater(as_map(reply)[b"valid-ms"], OPTIONS["max_lease"])
        load.more()
        # One after the other, with the old option and with the new one: both may stand in a file.
        for node, ms in zip(cluster.nodes, (OPTIONS["max_lease"], RAISED, None)):
            self.assertEqual(node.terminate(), 0)
            node.start(max_lease=ms)
            cluster.wait_active()
            with node.client() as client:
                reply = client.cmd("LOCK", f"again{node.id}", "me", RAISED)
                self.assertGreater(as_map(reply)[b"valid-ms"], OPTIONS["max_lease"])
        load.more()
        self.assertEqual(load.judged(), [])
        cluster.close()

    def test_a_majority_that_loses_its_memory_waits_for_the_longer_one(self):
        """The options still say what they said at first."""
        self.lose_memory()

    def test_a_majority_without_files_waits_for_the_longer_one(self):
        """Only the one that has its file can tell them of it."""
        self.lose_memory(2, 3)

    def lose_memory(self, *without_files):
        cluster = self.cluster_of(3)
        self.assertEqual(self.raise_to(cluster[1], RAISED), b"OK")
        with cluster[1].client() as client:
            asked = time.monotonic()
            held = as_map(client.cmd("LOCK", "held", "me", RAISED))
        for node in cluster.nodes:
            node.kill()
        for node in cluster.nodes:
            if node.id in without_files:
                os.unlink(os.path.join(node.state_dir, f"node-{node.id}.state"))
            node.spawn(op_timeout=500, new_cluster=False)
        for node in cluster.nodes:
            node.wait_ready()
        until = asked + held[b"valid-ms"] / 1000

        def taken():
            with cluster[2].client() as client:
                reply = client.cmd("LOCK", "held", "other", 500)
            return None if reply is None or isinstance(reply, RespError) else reply
        eventually(taken, "it is free at last", 60, 0.1)
        self.assertGreater(time.monotonic(), until)
        cluster.close()

    def test_what_is_refused(self):
        cluster = self.cluster_of(3)
        one, two, three = cluster.nodes
        self.assertRefused(self.raise_to(one, 4000), "max-lease is 5000 ms and can only be raised")
        self.assertRefused(self.raise_to(one, "5m"), "MAXLEASE wants a number of milliseconds")
        three.terminate()
        # It would not know. The program passes that on, and does not try again behind the operator's back.
        done = subprocess.run([LOCKER_CLI, "--node", one.address, "nodes", "set", "--max-lease", "15s", "--yes"],
                              timeout=100, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 3, done.stderr)
        self.assertIn("master 3 is not linked here", done.stderr)
        self.assertEqual(one.log().count("NOTREADY master 3 is not linked here"), 1, one.log())
        three.start(ephemeral=True, new_cluster=False)
        cluster.wait_active()
        self.assertRefused(self.raise_to(one, RAISED), "master 3 cannot follow: it runs an earlier release, "
                           "or keeps no state file")
        three.terminate()
        three.spawn(max_lease=RAISED)
        self.assertEqual(three.wait_exit(), 1)
        self.assertIn(f"SETNODES MAXLEASE {RAISED}", three.log())
        three.start()
        cluster.wait_active()
        self.assertEqual(self.raise_to(two, RAISED), b"OK")
        self.assertEqual(self.raise_to(two, RAISED), b"OK")
        # Options that are behind would make a node without its state file wait too short.
        for ms, told in ((OPTIONS["max_lease"], True), (None, True), (RAISED, False)):
            said = subprocess.run([*two.command(max_lease=ms), "--check-config"], timeout=60, capture_output=True,
                                  text=True, check=True).stdout
            self.assertEqual(f"# the state file has max-lease {RAISED}" in said, told, said)
        cluster.close()

    def test_by_a_user_who_may_not_see_the_members(self) -> None:
        """Danger: no warning is taken for no change of the members."""
        with tempfile.NamedTemporaryFile(buffering=0) as users:
            users.write(b"user default on nopass +@admin\n")
            with Cluster(1, start=False, acl_file=users.name, **OPTIONS) as cluster:
                words = ("--node", cluster[1].start().address, "nodes", "set", "--max-lease", "15s", "--yes")
                done = subprocess.run([LOCKER_CLI, *words], capture_output=True, text=True, timeout=90, check=True)
        self.assertIn("cannot tell whether the members have changed", done.stderr)

    def test_by_the_program(self):
        """`locker nodes set --max-lease`, in any unit, and never without being told to."""
        cluster = self.cluster_of(1)

        def program(*words):
            done = subprocess.run([LOCKER_CLI, "--node", cluster[1].address, *words], timeout=60,
                                  stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
            return done.returncode, done.stdout + done.stderr

        status, said = program("nodes", "set", "--max-lease", "15s")
        self.assertEqual(status, 2, said)
        self.assertIn("nothing was changed", said)
        self.assertEqual(program("lock", "long", "me", "15s")[0], 3)
        status, said = program("nodes", "set", "--max-lease=15s", "--yes")
        self.assertEqual(status, 0, said)
        self.assertEqual(program("lock", "long", "me", "15s")[0], 0)
        self.assertEqual(program("--json", "nodes", "set", "--max-lease", "15s", "--yes"),
                         (0, '{"outcome":"ok","reply":"OK"}\n'))
        for words, reason in ((("--max-lease", "long"), "wants a time"), (("--max-lease",), "wants a time"),
                              (("--max-lease", "20s", "--masters", "1"), "stands alone"),
                              (("--max-lease", "4s", "--yes"), "can only be raised"),
                              (("--max-lease", "1000h", "--yes"), "MAXLEASE wants")):
            status, said = program("nodes", "set", *words)
            self.assertIn(reason, said)
            self.assertGreater(status, 0)
        cluster.close()


if __name__ == "__main__":
    main()
