#!/usr/bin/env python3
"""A master that gets SIGTERM stays until the others have repaired the locks that rest on it."""
import time

from harness import PATIENT, TestCase, background, main
from networks import ProxiedCluster

LEASE_MS = 60000


class Linger(TestCase):
    def test_the_winner_of_a_race_keeps_its_lock(self) -> None:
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
