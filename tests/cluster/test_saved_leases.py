#!/usr/bin/env python3
"""Nodes that are all stopped in good order have back what they held: nobody waits, and no holder
loses its lock."""
import os
import re
import resource
import signal
import time

from harness import PATIENT, Cluster, Node, RespError, TestCase, as_map, eventually, main

# Far longer than any test: whoever waits for it is told from whoever does not.
OPTIONS = {"max_lease": 600000, "attempt_time": 250, **PATIENT}
FILL_MS = 300000
REFUSED_MAX = 200  # each thread has its keys, and so many refusals say that all are full
HELD_MS = 300000
KEYS = [f"key-{i}" for i in range(40)]
COST_OF_UNSAVED = "If all nodes are stopped now, the next start waits for --max-lease"


def leases_path(node):
    return os.path.join(node.state_dir, f"node-{node.id}.leases")


class SavedLeases(TestCase):
    def cluster_of(self, n, **options):
        cluster = Cluster(n, **{**OPTIONS, **options})
        self.addCleanup(cluster.abandon)
        return cluster

    def hold(self, node):
        """Locks of one client: {key: token}."""
        with node.client() as client:
            return {key: as_map(client.cmd("LOCK", key, "me", HELD_MS))[b"token"] for key in KEYS}

    def stop(self, cluster):
        for node in cluster.nodes:
            node.send_signal(15)
        for node in cluster.nodes:
            self.assertEqual(node.wait_exit(), 0)

    def assert_goes_on(self, node, tokens):
        """Its holder has them still, nobody else gets them, and all other keys are free."""
        with node.client() as client:
            free = as_map(client.cmd("LOCK", "free", "other", HELD_MS))
            self.assertGreater(free[b"token"], max(tokens.values()))
            for key, token in tokens.items():
                held = as_map(client.cmd("HOLDER", key))
                self.assertEqual((held[b"value"], held[b"token"]), (b"me", token))
                self.assertIsNone(client.cmd("LOCK", key, "other", 1000))
                extended = as_map(client.cmd("EXTEND", key, "me", HELD_MS, "TOKEN", token))
                self.assertEqual(extended[b"token"], token)
            for key, token in tokens.items():
                self.assertNotIsInstance(client.cmd("RELEASE", key, "me"), RespError)
                again = as_map(client.cmd("LOCK", key, "other", 1000))
                self.assertGreater(again[b"token"], token)
                self.assertNotIsInstance(client.cmd("RELEASE", key, "other"), RespError)
            self.assertNotIsInstance(client.cmd("RELEASE", "free", "other"), RespError)

    def refused_for_a_wait(self, node):
        """The text, when it says that the node does not vote yet."""
        with node.client() as client:
            reply = client.cmd("LOCK", "free", "other", 1000)
        self.assertIsInstance(reply, RespError)
        return "does not vote yet" in reply.text and reply.text

    def test_of_a_node_alone(self):
        cluster = self.cluster_of(1)
        node = cluster[1]
        for threads in (1, 3, 2):
            tokens = self.hold(node)
            self.assertEqual(node.terminate(), 0)
            self.assertIn("the next start has the 40 leases back", node.log())
            self.assertEqual(os.stat(leases_path(node)).st_mode & 0o777, 0o640)
            node.start(threads=threads)
            cluster.wait_active()
            self.assert_goes_on(node, tokens)
            self.assertIn("has back what it held", node.log())
            self.assertFalse(os.path.exists(leases_path(node)))
        cluster.close()

    def test_not_after_a_kill(self):
        cluster = self.cluster_of(1, op_timeout=500)
        node = cluster[1]
        self.hold(node)
        node.terminate()
        node.start()
        node.kill()
        self.assertFalse(os.path.exists(leases_path(node)))
        node.start()
        self.assertRegex(node.log(), r"quarantine: votes in 60\d s")
        self.assertRegex(self.refused_for_a_wait(node), r"what it granted before has ended, for 60")
        cluster.close()

    def test_damaged_or_of_another_life(self):
        """They cost the wait for the leases, and nothing else."""
        cluster = self.cluster_of(1, op_timeout=500)
        node = cluster[1]
        self.hold(node)
        node.terminate()
        with open(leases_path(node), "rb") as file:
            good = file.read()
        with open(leases_path(node), "wb") as file:
            file.write(good[:100] + bytes([good[100] ^ 1]) + good[101:])
        node.start()
        self.assertIn("node-1.leases cannot be used: it is damaged", node.log())
        self.assertRegex(node.log(), r"quarantine: votes in 30\d s")
        self.assertRegex(self.refused_for_a_wait(node), r"what it granted before has ended, for 30")
        self.assertFalse(os.path.exists(leases_path(node)))
        node.terminate()
        with open(leases_path(node), "wb") as file:
            file.write(good)
        node.start()
        self.assertNotIn("has back what it held", node.log())
        self.assertIn("does not tell of the stop that saved it", node.log())
        self.assertTrue(self.refused_for_a_wait(node))
        cluster.close()

    def test_a_first_boot_beside_them_warns(self) -> None:
        cluster = self.cluster_of(1)
        node = cluster[1]
        self.hold(node)
        node.terminate()
        os.unlink(os.path.join(node.state_dir, "node-1.state"))
        node.start(new_cluster=True)
        self.assertIn("node-1.leases shows that this node has run before", node.log())
        cluster.close()

    def test_no_room_for_them(self):
        """All or nothing: what one thread lacks may be held still."""
        cluster = self.cluster_of(1, op_timeout=500)
        node = cluster[1]
        self.hold(node)
        node.terminate()
        node.start(max_leases=30, threads=2)
        self.assertIn("raise --max-leases", node.log())
        self.assertRegex(self.refused_for_a_wait(node), r"what it granted before has ended, for 30")
        with node.client() as client:
            self.assertEqual(as_map(client.cmd("SUMMARY"))[b"leases"], 0)
        cluster.close()

    def test_no_room_on_the_disk(self):
        """The note in the state file stands."""
        cluster = self.cluster_of(1, start=False, op_timeout=500)
        node = cluster[1]

        def small_files():
            signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
            resource.setrlimit(resource.RLIMIT_FSIZE, (32768, 32768))
        node.start(preexec=small_files)
        cluster.wait_active()
        with node.client() as client:
            for i in range(20):
                client.cmd("LOCK", f"large-{i}", "v" * 4000, HELD_MS)
        self.assertEqual(node.terminate(), 0)
        self.assertRegex(node.log(), "cannot save the leases .*node-1.leases: File too large")
        self.assertIn("the next start waits for that long", node.log())
        self.assertEqual(os.listdir(node.state_dir), ["node-1.state"])
        node.start()
        self.assertRegex(node.log(), r"quarantine: votes in 30\d s")
        cluster.close()

    def test_nothing_is_kept_without_a_state_file(self):
        cluster = self.cluster_of(1, ephemeral=True)
        self.hold(cluster[1])
        cluster[1].terminate()
        self.assertNotIn("saved", cluster[1].log())
        self.assertEqual(os.listdir(cluster[1].state_dir), [])
        cluster.close()

    def test_of_three_that_come_back_one_after_the_other(self):
        cluster = self.cluster_of(3, op_timeout=500)
        one, two, three = cluster.nodes
        tokens = self.hold(one)
        self.stop(cluster)
        one.start()
        eventually(lambda: re.search(r"votes when the masters that are not back yet have come: "
                                     r"2, 3; at the latest in 60\d s", one.log()), "it says why")
        self.assertRegex(self.refused_for_a_wait(one),
                         r"waits for the masters that are not back yet \(2, 3\), for 60\d")
        time.sleep(2)
        two.start()
        eventually(lambda: "not back yet (3)" in self.refused_for_a_wait(one), "it has met node 2")
        time.sleep(2)
        three.start()
        cluster.wait_active()
        self.assert_goes_on(two, tokens)
        for node in cluster.nodes:
            self.assertIn("this node votes (it had stopped in good order, and has back what it "
                          "held)", node.log())
        cluster.close()

    def token(self, node: Node, key: str) -> int:
        with node.client() as client:
            return int(as_map(client.cmd("LOCK", key, "me", HELD_MS, "WAIT", 20000))[b"token"])

    def test_after_the_restart_of_a_replica(self) -> None:
        """Danger: it begins at its ceiling, all ballots follow it, and no master saves its locks."""
        cluster = self.cluster_of(3)
        replica = cluster.add_node()
        self.assertEqual(cluster.set_nodes((1, 2, 3), (replica.id,)), b"OK")
        self.assertEqual(replica.terminate(), 0)
        replica.start()
        cluster.wait_copied(replica)
        self.hold(replica)
        self.stop(cluster)
        logs = [node.log() for node in cluster.nodes]
        self.assertNotIn("leases are not saved", "".join(logs))
        self.assertGreaterEqual(sum("leases back" in log for log in logs), 2)  # one may have missed them

    def test_restarts_move_ballots_no_further_ahead(self) -> None:
        """Danger: after one kill each restart adds a minute in which no master saves its locks."""
        cluster = self.cluster_of(3)
        self.hold(cluster[1])
        cluster[1].kill()
        cluster[1].start()
        cluster.wait_active()
        began, first = time.time(), self.token(cluster[1], "first")
        self.token(cluster[2], "at-two")
        self.assertEqual(cluster[2].terminate(), 0)
        log = cluster[2].log()
        cluster[2].start()
        cluster.wait_active()
        gain_s = (self.token(cluster[2], "second") - first) / 1e6 - (time.time() - began)
        self.assertLess(gain_s, 1)
        # On a machine that needs half a minute for this the ballots are not ahead any more.
        self.assertRegex(log, r"leases are not saved: tokens are \d+ s ahead of the clock\. "
                              f"{COST_OF_UNSAVED}|leases back")
        cluster.close()

    def test_a_master_whose_disk_fails_in_a_change_says_what_its_stop_costs(self) -> None:
        """Danger: the next start waits, and ballots jump, and no line of the log has told why."""
        cluster = self.cluster_of(3)
        self.hold(cluster[3])
        replica = cluster.add_node()
        os.unlink(os.path.join(cluster[3].state_dir, "node-3.state"))  # break_disk() would stop the log, too
        with cluster[1].client() as client:
            client.send("SETNODES", "MASTERS", 1, 2, 3, "REPLICAS", replica.id)
            eventually(lambda: "cannot write" in cluster[3].log(), "node 3 cannot write the change")
            self.assertEqual(cluster[3].terminate(), 0)
        self.assertIn(f"leases are not saved: a change of the members is under way. {COST_OF_UNSAVED}",
                      cluster[3].log())
        self.assertIn("cannot note the last token", cluster[3].log())
        cluster.close()

    def test_threads_that_held_nothing_go_on_after_a_change(self) -> None:
        """Danger: they wait for --max-lease for reports of the masters before, and a stop meanwhile saves nothing."""
        cluster = self.cluster_of(3, threads=2)
        one, two, _ = cluster.nodes
        self.assertEqual(cluster.set_nodes_at_last((1, 2)), b"OK")
        with one.client() as client:
            self.granted(client.cmd("LOCK", "kept", "me", HELD_MS))
        self.stop(cluster)
        os.remove(leases_path(two))
        one.start()
        two.start()
        cluster.wait_active(20, [one, two])
        self.hold(one)
        with two.client() as client:
            self.granted(client.cmd("EXTEND", "kept", "me", HELD_MS))
        cluster.close()

    def test_a_master_that_held_nothing_goes_on_beside_a_killed_one_after_a_change(self) -> None:
        """Danger: each waits for the other's report, for --max-lease."""
        cluster = self.cluster_of(3)
        one, two, three = cluster.nodes
        self.assertEqual(cluster.set_nodes_at_last((1, 2)), b"OK")
        self.assertEqual(three.terminate(), 0)
        for late in False, True:
            cluster.wait_active(20, [one, two])
            one.kill()
            self.assertEqual(two.terminate(), 0)
            self.assertIn("nothing is held", two.log())
            two.start()
            if late:
                eventually(lambda: "resync: asking" in two.log(), "master 2 asks")
            one.start()
        cluster.wait_active(20, [one, two])
        self.hold(two)
        cluster.close()


class TheFile(TestCase):
    """Nearly full nodes, and what else may be at its place."""

    def node_with(self, **options):
        cluster = Cluster(1, **{**OPTIONS, "op_timeout": 500, **options})
        self.addCleanup(cluster.abandon)
        return cluster[1]

    def fill(self, node, value):
        """Locks until there is no room for more: {key: token}."""
        tokens, refused, tried = {}, 0, 0
        with node.client() as client:
            while refused < REFUSED_MAX:
                keys = [f"key-{tried + i}" for i in range(50)]
                tried += len(keys)
                for key, reply in zip(keys, client.pipeline(
                        [("LOCK", key, value, FILL_MS) for key in keys])):
                    if isinstance(reply, RespError):
                        refused += 1
                    else:
                        tokens[key] = as_map(reply)[b"token"]
        return tokens

    def assert_full_one_has_them_back(self, value, **limits):
        """The same options, the same leases: there was room for them."""
        node = self.node_with(**limits)
        tokens = self.fill(node, value)
        self.assertEqual(node.terminate(), 0)
        self.assertIn(f"the next start has the {len(tokens)} leases back", node.log())
        node.start()
        self.assertNotIn("no room for all leases", node.log())
        node.cluster.wait_active()

    def test_full_of_leases(self):
        self.assert_full_one_has_them_back("me", threads=4, max_leases=2000)

    def test_full_of_bytes(self):
        self.assert_full_one_has_them_back("v" * 4000, threads=4, max_memory="16M")

    def lock_one(self, node):
        with node.client() as client:
            self.assertNotIsInstance(client.cmd("LOCK", "key", "me", FILL_MS), RespError)

    def test_start_beside_a_pipe(self):
        """What is no file costs the wait for the leases, not the start."""
        node = self.node_with()
        self.lock_one(node)
        node.terminate()
        path = os.path.join(node.state_dir, "node-1.leases")
        os.unlink(path)
        os.mkfifo(path)
        node.start(timeout=8)

    def test_stop_beside_a_pipe(self):
        node = self.node_with()
        self.lock_one(node)
        os.mkfifo(os.path.join(node.state_dir, "node-1.leases.new"))
        self.assertEqual(node.terminate(timeout=8), 0)

    def test_no_more_may_read_them_than_the_state_file(self):
        """So says src/server/README.md."""
        node = self.node_with()
        self.lock_one(node)
        state = os.path.join(node.state_dir, "node-1.state")
        os.chmod(state, 0o600)
        node.terminate()
        leases = os.path.join(node.state_dir, "node-1.leases")
        self.assertEqual(oct(os.stat(leases).st_mode & 0o777), oct(os.stat(state).st_mode & 0o777))

    def test_they_belong_to_the_owner_of_the_state_file(self) -> None:
        """Danger: root has run the node by hand, and the service cannot read its locks."""
        node = self.node_with()
        self.lock_one(node)
        state = os.path.join(node.state_dir, "node-1.state")
        try:
            os.chown(state, 740, 741)
        except OSError as error:
            self.skipTest(f"needs root: {error}")
        node.terminate()
        leases = os.stat(leases_path(node))
        self.assertEqual((leases.st_uid, leases.st_gid), (740, 741))


if __name__ == "__main__":
    main()
