#!/usr/bin/env python3
"""All nodes are stopped and started again: how long nobody gets a lock, why, and that nobody gets one
that is held still."""
import contextlib
import os
import re
import time

from harness import PATIENT, Cluster, RespError, TestCase, as_map, eventually, main

# Far longer than any lease here, so that a wait for it is told from a wait for the leases.
OPTIONS = {"max_lease": 600000, "attempt_time": 250, **PATIENT}


class Restarts(TestCase):
    def cluster_of(self, n, **options):
        cluster = Cluster(n, **{**OPTIONS, **options})
        self.addCleanup(cluster.abandon)
        return cluster

    def stop(self, cluster, *killed):
        for node in cluster.nodes:
            if node in killed:
                node.kill()
            else:
                node.send_signal(15)
        for node in cluster.nodes:
            if node not in killed:
                self.assertEqual(node.wait_exit(), 0)
            # Without what it has saved (test_saved_leases.py) it has to wait.
            with contextlib.suppress(FileNotFoundError):
                os.unlink(os.path.join(node.state_dir, f"node-{node.id}.leases"))

    def start(self, nodes):
        for node in nodes:
            node.spawn()
        for node in nodes:
            node.wait_ready()

    def lock(self, node, key, ttl_ms=500):
        with node.client() as client:
            return client.cmd("LOCK", key, "other", ttl_ms)

    def granted(self, node, key):
        reply = self.lock(node, key)
        return reply if isinstance(reply, (list, dict)) else None

    def test_only_the_leases_that_there_were_are_waited_for(self):
        for n in (1, 3):
            cluster = self.cluster_of(n, op_timeout=500)
            with cluster[1].client() as client:
                asked = time.monotonic()
                held = as_map(client.cmd("LOCK", "held", "me", 8000))
            self.stop(cluster)
            self.start(cluster.nodes)
            # Whoever still believes in it is right.
            refused, until = None, asked + held[b"valid-ms"] / 1000
            while time.monotonic() < until:
                sent = time.monotonic()
                reply = self.lock(cluster[1], "held", ttl_ms=500)
                if isinstance(reply, (list, dict)):
                    # It was tried until the old lease had ended: it lasts for 500 ms from the
                    # attempt that was granted, not from the request.
                    began = sent + as_map(reply)[b"valid-ms"] / 1000 - 0.5
                    self.assertGreater(began, until, "held twice")
                else:
                    self.assertIsInstance(reply, RespError)
                    self.assertEqual(reply.word, "NOQUORUM", reply.text)
                    if time.monotonic() >= until:
                        break  # the masters may have begun to vote since its last attempt
                    # Who asks is told why, since when and for how long.
                    self.assertRegex(
                        reply.text, r"this node was started \d+ s ago and does not vote yet")
                    refused = reply
                time.sleep(0.1)
            self.assertRegex(refused.text, r"for \d\.\d s at most")
            grant = eventually(lambda c=cluster: self.granted(c[1], "held"), "a lock", 60)
            self.assertGreater(as_map(grant)[b"token"], held[b"token"])
            cluster.close()

    def test_stopped_again_before_it_votes(self):
        cluster = self.cluster_of(3)
        with cluster[1].client() as client:
            asked = time.monotonic()
            held = as_map(client.cmd("LOCK", "held", "me", 20000))
        self.stop(cluster)
        for _ in range(2):
            self.start(cluster.nodes)
            for node in cluster.nodes:
                # One that the lock had not reached holds nothing, and votes at once.
                eventually(lambda n=node: re.search("resync: asking|this node votes", n.log()),
                           "it has heard the others")
            self.stop(cluster)
        self.start(cluster.nodes)
        eventually(lambda: self.granted(cluster[1], "held"), "a lock", 100)
        self.assertGreater(time.monotonic(), asked + held[b"valid-ms"] / 1000, "held twice")
        cluster.close()

    def test_after_a_kill_the_longest_lease_is_waited_for(self):
        """Nobody can say what a killed node has voted for, and here it is needed for a majority."""
        cluster = self.cluster_of(3, max_lease=9000)
        with cluster[1].client() as client:
            client.cmd("LOCK", "held", "me", 500)
        self.stop(cluster, cluster[2], cluster[3])
        began = time.monotonic()
        self.start(cluster.nodes)
        eventually(lambda: self.granted(cluster[1], "held"), "a lock", 60)
        self.assertGreater(time.monotonic() - began, 9)
        cluster.close()

    def test_who_votes_tells_of_those_who_do_not(self):
        cluster = self.cluster_of(3, op_timeout=500)
        one, two, three = cluster.nodes
        with one.client() as client:
            client.cmd("LOCK", "held", "me", 60000)
        two.kill()
        three.kill()
        self.start([two])
        eventually(lambda: re.search(
            r"NOQUORUM .*1 of 3 masters were started lately and do not vote yet, node 2 for \d+ s "
            r"now: .* for 60\d s at most",
            getattr(self.lock(one, "free"), "text", "")), "it says who does not vote")
        self.start([three])

        def released():
            with one.client() as client:
                return getattr(client.cmd("RELEASE", "free", "me"), "text", "")
        # There are no rivals.
        eventually(lambda: re.search(
            "BUSY too few masters vote; .* do not vote yet, ", released()), "it says why")
        cluster.abandon()

    def test_an_old_note_is_not_believed(self):
        """The file of an orderly stop is put back after the node has voted again."""
        cluster = self.cluster_of(3, max_lease=60000)
        node = cluster[3]
        path = os.path.join(node.state_dir, "node-3.state")
        with cluster[1].client() as client:
            client.cmd("LOCK", "short", "me", 3000)
        self.assertEqual(node.terminate(), 0)
        self.assertRegex(node.log(), r"what this node voted for ends in [23]\.\d s at most")
        with open(path, "rb") as file:
            copy = file.read()
        node.start()
        cluster.wait_active()
        node.kill()
        with open(path, "wb") as file:
            file.write(copy)
        node.start()
        cluster.wait_active()
        self.assertIn("is an old copy", node.log())
        self.assertNotIn("what it held has ended", node.log())
        cluster.close()


if __name__ == "__main__":
    main()
