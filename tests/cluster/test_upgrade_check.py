#!/usr/bin/env python3
"""`locker nodes check` beside masters of the first release, which do not report the locks that they lack.

The danger: a lock rests on a bare majority, the operator upgrades one of those masters, and the holder cannot extend.
"""
import contextlib
import socket
import subprocess
from typing import Iterator

from harness import LOCKER_CLI, PATIENT, Cluster, background, free_address, main
from networks import split
from released import released
from test_nodes_check import DONE, NOT_NOW, Checking, check, relay
from test_upgrade import AnyCluster

LEASE_MS = 600000
FILLERS = [f"filler{i}" for i in range(1500)]  # several pages


class Census(Checking):
    def filled(self, masters: int, full: tuple[int, ...]) -> AnyCluster:
        """Masters of the first release. Those of @full have no room for another lock."""
        cluster = AnyCluster(masters, start=False, max_lease=LEASE_MS, **PATIENT)
        self.addCleanup(cluster.abandon)
        for node in cluster.nodes:
            node.program = released()
            node.options.update({"threads": 1, "max_leases": len(FILLERS)} if node.id in full else {"threads": 2})
        cluster.start()
        self.agrees(cluster)
        self.ask(cluster, *[("LOCK", key, "holder", LEASE_MS) for key in FILLERS])
        return cluster

    def ask(self, cluster: AnyCluster, *commands: tuple) -> None:
        with cluster[1].client() as client:
            for reply in client.pipeline(commands):
                self.assertIsInstance(reply, list)

    def agrees(self, cluster: Cluster) -> None:
        """Beside these masters even --quick lists the locks."""
        self.says(DONE, "has a copy to spare", cluster.addresses(), "--wait", "1m", "--quick")

    @contextlib.contextmanager
    def altered(self, cluster: AnyCluster, old: bytes, new: bytes) -> Iterator[str]:
        """Addresses for one check, with @new in place of @old to and from master 3."""
        address = free_address()
        with socket.create_server(split(address)) as listener, cluster[3].client() as a, cluster[3].client() as b:
            for connection in a, b:
                background(relay, listener, connection.sock, old, new, 0)
            yield f"{cluster[1].address},{cluster[2].address},{address}"

    def test_it_waits_until_the_lock_is_repaired(self) -> None:
        cluster = self.filled(3, full=(3,))
        self.agrees(cluster)
        self.ask(cluster, ("LOCK", "late\033", "holder", LEASE_MS))
        self.objects(cluster, r"master 3 lacks the lock 'late\x1b'")
        join = background(self.agrees, cluster)
        self.ask(cluster, ("RELEASE", FILLERS[0], "holder"))
        self.ask(cluster, ("EXTEND", "late\033", "holder", LEASE_MS))
        join(100)
        self.assertEqual(cluster[2].terminate(), 0)
        self.ask(cluster, ("EXTEND", "late\033", "holder", LEASE_MS))

    def test_it_waits_for_no_lock_that_came_after_it_began(self) -> None:
        """Where locks keep changing hands, it would never end."""
        cluster = self.filled(3, full=(3,))
        self.agrees(cluster)
        self.ask(cluster, ("LOCK", "busy", "holder", LEASE_MS))
        self.objects(cluster, "lacks the lock 'busy'")
        command = [LOCKER_CLI, "--node", cluster.addresses(), "nodes", "check", "--wait", "1m"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as waiting:
            self.assertInTime("lacks the lock 'busy'" in waiting.stdout.readline(), "heartbeats")
            self.ask(cluster, ("LOCK", "later", "holder", LEASE_MS), ("RELEASE", "busy", "holder"),
                     ("LOCK", "busy", "next", LEASE_MS))
            self.assertEqual(waiting.wait(100), DONE)
        self.objects(cluster, "up to 1 more")

    def test_four_of_five_copies_are_enough(self) -> None:
        cluster = self.filled(5, full=(5,))
        self.ask(cluster, ("LOCK", "late", "holder", LEASE_MS))
        self.agrees(cluster)

    def test_three_of_five_are_not(self) -> None:
        cluster = self.filled(5, full=(4, 5))
        self.agrees(cluster)
        self.ask(cluster, ("LOCK", "late", "holder", LEASE_MS))
        self.objects(cluster, "master 4 lacks the lock 'late'")

    def test_a_master_that_does_not_list_its_locks_is_an_obstacle(self) -> None:
        cluster = self.filled(3, full=())
        for old, new, reason in ((b"*2\r\n:", b"-NOPERM not for you\r\n:", "master 3: NOPERM not for you"),
                                 (b"$3\r\nkey\r\n", b"$3\r\nyek\r\n", "without a valid key")):
            self.agrees(cluster)
            with self.subTest(reason), self.altered(cluster, old, new) as nodes:
                status, text = check(nodes)
                self.assertEqual(status, NOT_NOW)
                self.assertInTime(reason in text, f"heartbeats, or the reason is wrong: {text}")


if __name__ == "__main__":
    main()
