#!/usr/bin/env python3
"""A master starts again, and its links break or come late.

The danger: it is `active` without the locks of the others, and the restart of the next master takes them from their
holders.
"""
import time

from harness import PATIENT, Node, TestCase, eventually, main, node_states
from networks import ProxiedCluster

LEASE_MS = 60000
TO_AND_FROM_3 = [(1, 3), (3, 1), (2, 3), (3, 2)]


def start_and_link(third: Node) -> None:
    with third.start().client() as client:
        eventually(lambda: all(node_states(client)[other][0] == b"active" for other in (1, 2)), "links")


class LateLinks(TestCase):
    def stop_3_and_lock(self, cluster: ProxiedCluster) -> None:
        self.assertEqual(cluster[3].terminate(), 0)
        with cluster[1].client() as holder:
            self.granted(holder.cmd("LOCK", "k", "holder", LEASE_MS))

    def assert_active_with_the_lock(self, cluster: ProxiedCluster) -> None:
        eventually(lambda: "active: this node votes" in cluster[3].log(), "master 3 is active")
        self.assertIn("and is in sync", cluster[3].log())
        cluster.wait_active()
        cluster[2].kill()
        with cluster[1].client() as holder:
            self.granted(holder.cmd("EXTEND", "k", "holder", LEASE_MS))

    def test_a_broken_link_is_no_stop_of_all_nodes(self) -> None:
        with ProxiedCluster(3, threads=2, **PATIENT) as cluster:
            cluster.start()
            self.stop_3_and_lock(cluster)
            start_and_link(cluster[3])
            cluster.reset(TO_AND_FROM_3[:2])
            self.assert_active_with_the_lock(cluster)

    def test_a_master_that_stays_away_is_not_waited_for(self) -> None:
        """The other danger: master 3 drops its saved locks, and all keys are shut for --max-lease."""
        with ProxiedCluster(3, **PATIENT) as cluster:
            cluster.start()
            with cluster[3].client() as holder:
                self.granted(holder.cmd("LOCK", "k", "holder", LEASE_MS))
            self.assertEqual(cluster[3].terminate(), 0)
            start_and_link(cluster[3])
            cluster[2].kill()
            eventually(lambda: "resync: asking" in cluster[3].log() or "active: " in cluster[3].log(), "it goes on")
            self.assertInTime("resync: asking" not in cluster[3].log(), "a death within the quarantine")
            with cluster[3].client() as holder:
                self.granted(holder.cmd("EXTEND", "k", "holder", LEASE_MS))

    def test_a_quorum_read_hears_the_far_master(self) -> None:
        """Another danger: master 1 lacks the lock and always answers first, and node 2 says NOQUORUM."""
        with ProxiedCluster(3, **PATIENT) as cluster:
            cluster.start()
            cluster.cut(TO_AND_FROM_3[:2], "drop")
            cluster.rule(TO_AND_FROM_3[2:], {"delay": [20, 20]})
            with cluster[3].client() as holder, cluster[2].client() as reader:
                self.granted(holder.cmd("LOCK", "k", "holder", LEASE_MS))
                self.assertEqual(reader.cmd("READ", "k", "QUORUM"), b"holder")

    def test_a_write_that_was_missed_is_fetched(self) -> None:
        """Another danger: master 3 shows the old value for as long as the lock is held."""
        with ProxiedCluster(3, threads=2, **PATIENT) as cluster:
            cluster.start()
            with cluster[1].client() as holder, cluster[3].client() as reader:
                self.granted(holder.cmd("LOCK", "k", "old", LEASE_MS))
                eventually(lambda: reader.cmd("READ", "k") == b"old", "the lock")
                cluster.cut(TO_AND_FROM_3, "drop")
                self.granted(holder.cmd("UPDATE", "k", "old", "new"))
                cluster.reset(TO_AND_FROM_3)
                self.assertEqual(reader.cmd("READ", "k"), b"old")
                cluster.heal()
                cluster.reset(TO_AND_FROM_3)
                eventually(lambda: reader.cmd("READ", "k") == b"new", "the new value")

    def test_links_that_come_after_the_end_of_the_saved_leases(self) -> None:
        with ProxiedCluster(3, attempt_time=250, **PATIENT) as cluster:
            cluster.start()
            with cluster[3].client() as third:
                self.granted(third.cmd("LOCK", "short", "v", 1000))
            self.stop_3_and_lock(cluster)
            cluster.cut(TO_AND_FROM_3, "hold")
            cluster[3].start()
            eventually(lambda: "resync: asking" in cluster[3].log(), "its own leases have ended")
            time.sleep(0.5)  # nobody tells it anything for more than an attempt
            cluster.heal()
            self.assert_active_with_the_lock(cluster)


if __name__ == "__main__":
    main()
