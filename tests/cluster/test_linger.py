#!/usr/bin/env python3
"""A lock that one master has missed outlives the stop of another one."""
import time

from harness import PATIENT, TestCase, as_map, background, eventually, main
from networks import ProxiedCluster

LEASE_MS = 60000


class Linger(TestCase):
    def test_a_lock_outlives_a_short_break_and_a_stop(self) -> None:
        """The break is shorter than an attempt, and the holder does not extend before the stop."""
        with ProxiedCluster(3, threads=2, **PATIENT) as cluster:
            cluster.start()
            with cluster[1].client() as holder, cluster[3].client() as third:
                cluster.cut([(1, 3)], "drop")
                grant = self.granted(holder.cmd("LOCK", "k", "holder", LEASE_MS))
                time.sleep(0.05)
                cluster.reset([(1, 3)])
                cluster.heal()
                eventually(lambda: as_map(third.cmd("SUMMARY"))[b"leases"] == 1, "master 3 has the lock")
                cluster[2].kill()
                extended = self.granted(holder.cmd("EXTEND", "k", "holder", LEASE_MS))
                self.assertEqual(extended[b"token"], grant[b"token"])

    def test_the_winner_of_a_race_keeps_its_lock(self) -> None:
        """A master that gets SIGTERM stays until the others have repaired what rests on it."""
        with ProxiedCluster(3, threads=2, **PATIENT) as cluster:
            cluster.start()
            with cluster[1].client() as winner, cluster[3].client() as rival:
                # Master 3 hears of the rival first, so the lock is on masters 1 and 2 alone.
                cluster.cut([(1, 3)], "hold")
                grant = self.granted(winner.cmd("LOCK", "k", "winner", LEASE_MS))
                refusal = background(rival.cmd, "LOCK", "k", "rival", LEASE_MS)
                time.sleep(0.05)
                cluster.heal()
                self.assertIsNone(refusal())
                self.assertEqual(cluster[2].terminate(), 0)
                self.assertNotIn("not everything was answered", cluster[2].log())
                extended = self.granted(winner.cmd("EXTEND", "k", "winner", LEASE_MS))
                self.assertEqual(extended[b"token"], grant[b"token"])
                self.assertEqual(rival.cmd("READ", "k"), b"winner")


if __name__ == "__main__":
    main()
