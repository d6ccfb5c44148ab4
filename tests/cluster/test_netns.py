#!/usr/bin/env python3
"""Five nodes, each in a network namespace of its own, with packet filters between them: cuts and
losses that TCP itself has to live with, in campaigns and in the middle of a change of the masters.
Skipped, with the reason, where namespaces are not to be had; netns.py tells what it takes."""
import time

import campaign
import netns
import networks
from harness import Closed, RespError, as_map, background, eventually, main
from load import OPTIONS, Keeper, Load, agreed
from nemesis import between
from test_nemesis import SECONDS, Case, fresh_seed, say

WHY_NOT = None


class Namespaces(Case):
    def setUp(self):
        if WHY_NOT:
            self.skipTest(WHY_NOT)

    def test_a_fresh_seed(self):
        self.judged(campaign.Campaign(fresh_seed(), SECONDS, 5, "netns", say))


class Changes(Case):
    """A partition in the middle of a change of the masters."""

    def setUp(self):
        if WHY_NOT:
            self.skipTest(WHY_NOT)
        self.cluster = networks.make("netns", 3, 1, **OPTIONS)
        self.addCleanup(self.cluster.abandon)
        self.cluster.start()
        self.cluster.add_node()
        self.cluster.add_node()
        self.keeper = Keeper(self.cluster[1])
        # In this order the clients of the registers are at nodes 2 and 4, on both sides of each cut.
        nodes = [self.cluster[i] for i in (1, 3, 5, 2, 4)]
        self.load = Load(self.cluster, nodes, clients=8, host=netns.Namespaces.host(netns.HUB))
        self.addCleanup(self.load.close)
        self.load.begin()

    def epoch(self, node):
        with node.client() as client:
            return as_map(client.cmd("NODES"))[b"epoch"]

    def cut_during_growth(self, pairs):
        """Cut @pairs once the first step from three to five masters is done, by node 2."""
        cluster = self.cluster
        join = background(lambda: cluster.set_nodes((1, 2, 3, 4, 5), by=cluster[2]))
        eventually(lambda: self.epoch(cluster[2]) > 1, "the first step is done", pause=0)
        cluster.cut(pairs, "drop")
        reply = join(200)
        say(f"  cut off by {pairs}: {reply!r}")
        if reply != b"OK":
            self.assertIn(reply.word, ("BUSY", "NOTREADY", "NOQUORUM"), reply.text)
        return reply

    def healed(self):
        cluster = self.cluster
        cluster.heal()
        self.assertEqual(self.load.during("the same again, healed", cluster.set_nodes_at_last,
                                          (1, 2, 3, 4, 5), by=cluster[3]), b"OK")
        agreed(cluster.nodes, (1, 2, 3, 4, 5))
        cluster.wait_active(60)
        self.load.more()
        self.assertEqual(self.load.judged(), [])
        for node in cluster[2], cluster[5]:
            self.assertEqual(self.keeper.wrong(node), [])
        cluster.close()

    def test_the_node_that_makes_it_is_cut_off(self):
        self.assertIsInstance(self.cut_during_growth(between((2,), (1, 3, 4, 5))), RespError)
        self.load.more()  # the others are a majority and go on
        self.healed()

    def test_the_new_nodes_are_cut_off_from_two(self):
        self.cut_during_growth(between((1, 2), (4, 5)))
        self.healed()

    def test_halves(self):
        self.cut_during_growth(between((1, 2), (3, 4, 5)))
        self.healed()


class Vanished(Case):
    """Clients whose machine is gone, without a word, while they wait for a lock."""

    def setUp(self):
        if WHY_NOT:
            self.skipTest(WHY_NOT)

    def test_the_lock_goes_to_who_lives(self):
        cluster = networks.make("netns", 3, 1, **OPTIONS)
        self.addCleanup(cluster.abandon)
        cluster.start()
        with cluster[2].client() as holder, cluster[2].client(timeout=100) as living:
            self.assertIsInstance(holder.cmd("LOCK", "k", "holder", 60000), list)
            gone = [cluster[1].client() for _ in range(50)]
            for client in gone:
                client.send("LOCK", "k", "gone", 60000, "WAIT", 600000)
            cluster[1].wait_waiters(len(gone))
            living.send("LOCK", "k", "living", 60000, "WAIT", 600000)
            cluster[2].wait_waiters(1)
            # Node 1 hears no client any more. They would hear it: what it sends arrives.
            cluster.cut([(netns.HUB, 1)], "drop")
            time.sleep(3)
            self.assertIsInstance(holder.cmd("RELEASE", "k", "holder"), list)
            began = time.monotonic()
            self.assertIn(b"token", as_map(living.read()))
            # It may have overtaken them while the first one was only a suspect.
            self.assertIsInstance(living.cmd("RELEASE", "k", "living"), list)
            self.assertIn(b"token", as_map(living.cmd("LOCK", "k", "again", 60000, "WAIT", 600000)))
            # Each of them would have had it for a minute.
            self.assertLess(time.monotonic() - began, 40)
            for client in gone:
                client.sock.setblocking(False)
                with self.assertRaises((BlockingIOError, Closed)):
                    client.read()
                client.close()
            cluster.heal()
        with cluster[1].client() as client:
            granted = as_map(client.cmd("STATS"))[b"granted"]
        self.assertLess(granted, len(gone) / 2, "each grant to a dead waiter costs the living two round trips")
        cluster.close()


if __name__ == "__main__":
    if not netns.inside():
        WHY_NOT = netns.why_not()
        if WHY_NOT is None:
            netns.enter()
    main()
