#!/usr/bin/env python3
"""From the released version to this one and back, node by node, while the cluster is in use. The
released one is built from the history of this repository; where that is not there this is skipped."""
import re
import shutil
import signal
import subprocess
import time

import harness
from harness import PATIENT, Cluster, Node, RespError, TestCase, as_map, eventually, main
from load import OPTIONS, Keeper, Load
from released import released


class AnyNode(Node):
    program = None

    def command(self, **more):
        return [self.program or harness.LOCKERD, *super().command(**more)[1:]]


class AnyCluster(Cluster):
    node_class = AnyNode


class Upgrade(TestCase):
    @classmethod
    def setUpClass(cls):
        cls.old = released()

    def change(self, cluster, node, program, stop):
        """@node runs @program from now on."""
        if stop == "kill":
            node.kill()
        else:
            self.assertEqual(node.terminate(), 0)
        node.program = program
        node.start()
        cluster.wait_active()
        self.assertNotRegex(node.log(), "old copy|damaged|refused")

    def raise_max_lease(self, node):
        with node.client(timeout=60) as client:
            return client.cmd("SETNODES", "MAXLEASE", 2 * OPTIONS["max_lease"])

    def test_node_by_node_and_back(self):
        cluster = AnyCluster(3, start=False, **OPTIONS)
        self.addCleanup(cluster.abandon)
        for node in cluster.nodes:
            node.program = self.old
        cluster.start()
        one, two, three = cluster.nodes
        keeper = Keeper(one, 50)
        # A start of the released one may leave the state file as it was, so that the others know a
        # later life of the node than its file does.
        self.change(cluster, one, self.old, "kill")
        self.change(cluster, one, None, "kill")
        self.change(cluster, one, self.old, "stop")
        load = Load(cluster, clients=24)
        self.addCleanup(load.close)
        load.begin()
        self.change(cluster, one, None, "stop")
        load.more()
        check = [harness.LOCKER_CLI, "--node", cluster.addresses(), "nodes", "check", "--wait", "1m"]
        self.assertIn(b"an earlier release cannot report", subprocess.check_output(check, timeout=100))
        # What the others would not understand is not begun.
        reply = self.raise_max_lease(one)
        self.assertIsInstance(reply, RespError)
        self.assertRegex(reply.text, r"master [23] cannot follow: it runs an earlier release")
        # Members change as long as both are there.
        self.assertEqual(cluster.set_nodes_at_last((1, 2), by=one), b"OK")
        self.assertEqual(cluster.set_nodes_at_last((1, 2, 3), by=two), b"OK")
        self.change(cluster, two, None, "kill")
        self.change(cluster, one, self.old, "stop")  # and back
        load.more()
        self.change(cluster, one, None, "kill")
        self.change(cluster, three, None, "stop")
        load.more()
        self.assertEqual(self.raise_max_lease(three), b"OK")
        self.assertEqual(load.judged(), [])
        for node in cluster.nodes:
            self.assertEqual(keeper.wrong(node), [])
            self.assertFalse(re.search(r"is malformed", node.all_log()))
        cluster.close()

    def test_a_lease_that_the_released_one_extends_is_waited_for(self):
        """It leaves the note of an orderly stop in the state file until it has to write there."""
        cluster = AnyCluster(3, max_lease=12000, **PATIENT)
        self.addCleanup(cluster.abandon)
        one = cluster.nodes[0]
        with one.client() as client:
            client.cmd("LOCK", "held", "me", 12000)
        # After a kill the last ballot in the file is ahead of the clock: there is no need to write.
        for node in cluster.nodes:
            self.change(cluster, node, None, "kill")
        time.sleep(4)
        with one.client() as client:
            as_map(client.cmd("EXTEND", "held", "me", 12000))
        for node in cluster.nodes:
            self.change(cluster, node, self.old, "stop")
        with one.client() as client:
            asked = time.monotonic()
            held = as_map(client.cmd("EXTEND", "held", "me", 12000))
        for node in cluster.nodes:
            node.send_signal(signal.SIGTERM)
        for node in cluster.nodes:
            self.assertEqual(node.wait_exit(), 0)
            node.program = None
        for node in cluster.nodes:
            node.spawn()
        for node in cluster.nodes:
            node.wait_ready()

        def granted():
            with one.client() as client:
                return not isinstance(client.cmd("LOCK", "held", "other", 500), RespError)
        eventually(granted, "a lock", 60)
        self.assertGreater(time.monotonic(), asked + held[b"valid-ms"] / 1000, "held twice")
        cluster.close()

    def test_a_sole_master_of_the_release_starts_with_join_and_is_warned(self) -> None:
        """Its file does not tell whether it came by --join. Danger: the upgrade fails, or the mistake goes unseen."""
        with AnyCluster(1, masters=None) as cluster:
            node = cluster[1]
            node.terminate()
            shutil.rmtree(node.state_dir)
            node.program = self.old
            node.start()
            for _ in range(2):  # the second start reads what this version has written
                node.terminate()
                node.program = None
                node.start(new_cluster=False, join=harness.free_address())
                self.assertRegex(node.log(), "warn.*--join ignored: .* a cluster of its own")


if __name__ == "__main__":
    main()
