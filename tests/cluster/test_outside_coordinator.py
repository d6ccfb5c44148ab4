#!/usr/bin/env python3
"""A node that is no master grants locks while it has no link to one of the masters.

The danger: that master lacks these locks and does not know it, so `locker nodes check` lets another master stop.
"""
import os
import select
import socket
from unittest import mock

from harness import Cluster, background, eventually, free_address, main, node_rows
from networks import split
from test_nodes_check import DONE, NOT_NOW, Checking, relay
from test_users import KIT, OPS, Guarded, digest


class MovedMaster(Checking, Guarded):
    """Master 3 has a new address, of which nobody tells node 4."""

    def setUp(self) -> None:
        super().setUp()
        with open(self.path, "a", encoding="utf-8") as users:
            users.write(f"user lister on {digest(KIT)} ~* +@watch +@list\n")
        self.enterContext(mock.patch.dict(os.environ, LOCKER_AUTH=f"ops:{OPS}"))
        self.nodes = self.cluster(3)
        self.outsider = self.nodes.add_node()
        moved = self.nodes[3]
        self.assertEqual(moved.terminate(), 0)
        moved.peer_address = free_address()
        moved.start()
        self.nodes.wait_active(nodes=self.nodes.founders)

    def ask(self, node: int, verb: str) -> None:
        with self.nodes[node].client() as client:
            self.granted(client.cmd(verb, "k", "holder", 60000))

    def lock_outlives_the_next_stop(self) -> None:
        self.says(DONE, "has a copy to spare", self.nodes.addresses(), "--wait", "1m")
        self.nodes[2].kill()
        self.ask(1, "EXTEND")

    def test_the_check_names_the_link_and_a_restart_mends_it(self) -> None:
        self.ask(4, "LOCK")
        self.objects(self.nodes, "master 3 has no link to node 4")
        self.assertEqual(self.outsider.terminate(), 0)
        self.outsider.start(masters=self.nodes.masters(self.outsider), join=None)
        self.lock_outlives_the_next_stop()

    def test_the_check_finds_the_locks_of_a_node_that_is_gone(self) -> None:
        self.assertEqual(self.outsider.terminate(), 0)
        self.agrees(self.nodes)  # no comparison is under way that would find the lock
        self.outsider.start()
        self.nodes.wait_known(self.nodes[1], self.outsider)
        self.nodes.wait_known(self.nodes[2], self.outsider)
        self.ask(4, "LOCK")
        self.assertEqual(self.outsider.terminate(), 0)
        self.agrees(self.nodes)
        self.says(NOT_NOW, "master 3 lacks the lock 'k'", self.nodes.addresses(), "--wait", "1s")
        with mock.patch.dict(os.environ, LOCKER_AUTH=f"lister:{KIT}"):  # who needs HOLDER only for such a lock
            self.says(NOT_NOW, "NOPERM", self.nodes.addresses(), "--wait", "1m")
        self.ask(1, "EXTEND")
        self.lock_outlives_the_next_stop()


class HalfLinked(Checking):
    def test_the_link_of_one_thread_is_missing(self) -> None:
        """Node 4 finds master 3 behind a relay that passes on one connection. The other thread has no way there."""
        address = free_address()
        with Cluster(3, threads=2) as cluster, socket.create_server(split(address)) as listener:
            def pass_one_on() -> None:
                select.select([listener], [], [], 60)
                with socket.create_connection(split(cluster[3].peer_address)) as third:
                    relay(listener, third, b"", b"", 0)

            background(pass_one_on)
            outsider = cluster.add_node(start=False)
            outsider.start(join=None, masters=cluster.masters(outsider).replace(cluster[3].peer_address, address))
            with outsider.client() as client:
                eventually(lambda: [(row[b"links"], row[b"late"]) for row in node_rows(client).values()][:3] ==
                           [(2, 0), (2, 0), (1, 1)], "master 3 counts as late")
            self.objects(cluster, "master 3 may have missed messages of node 4")
            self.says(NOT_NOW, "locker:", cluster.addresses(), "--quick", "--wait", "2s")


if __name__ == "__main__":
    main()
