#!/usr/bin/env python3
"""A node that is no master grants locks while it has no link to one of the masters.

The danger: that master lacks these locks and does not know it, so `locker nodes check` lets another master stop.
"""
from harness import PATIENT, Cluster, free_address, main
from test_nodes_check import DONE, NOT_NOW, Checking


class MovedMaster(Checking):
    """Master 3 has a new address, of which nobody tells node 4."""

    def setUp(self) -> None:
        super().setUp()
        self.cluster = Cluster(3, **PATIENT)
        self.addCleanup(self.cluster.abandon)
        self.outsider = self.cluster.add_node()
        moved = self.cluster[3]
        self.assertEqual(moved.terminate(), 0)
        moved.peer_address = free_address()
        moved.start()
        self.cluster.wait_active(nodes=self.cluster.founders)

    def ask(self, node: int, verb: str) -> None:
        with self.cluster[node].client() as client:
            self.granted(client.cmd(verb, "k", "holder", 60000))

    def lock_outlives_the_next_stop(self) -> None:
        self.says(DONE, "has a copy to spare", self.cluster.addresses(), "--wait", "1m")
        self.cluster[2].kill()
        self.ask(1, "EXTEND")

    def test_the_check_names_the_link_and_a_restart_mends_it(self) -> None:
        self.ask(4, "LOCK")
        self.objects(self.cluster, "master 3 has no link to node 4")
        self.assertEqual(self.outsider.terminate(), 0)
        self.outsider.start(masters=self.cluster.masters(self.outsider), join=None)
        self.lock_outlives_the_next_stop()

    def test_the_check_finds_the_locks_of_a_node_that_is_gone(self) -> None:
        self.assertEqual(self.outsider.terminate(), 0)
        self.agrees(self.cluster)  # no comparison is under way that would find the lock
        self.outsider.start()
        self.cluster.wait_known(self.cluster[1], self.outsider)
        self.cluster.wait_known(self.cluster[2], self.outsider)
        self.ask(4, "LOCK")
        self.assertEqual(self.outsider.terminate(), 0)
        self.agrees(self.cluster)
        self.says(NOT_NOW, "master 3 lacks the lock 'k'", self.cluster.addresses(), "--wait", "1s")
        self.ask(1, "EXTEND")
        self.lock_outlives_the_next_stop()


if __name__ == "__main__":
    main()
