#!/usr/bin/env python3
"""Machines get new addresses: one by one while clients hold locks, and all at once."""
from harness import PATIENT, Cluster, Node, TestCase, as_map, eventually, free_address, main, node_rows

OPTIONS = {"max_lease": 600000, "attempt_time": 250, **PATIENT}


class Addresses(TestCase):
    def cluster_of(self, n):
        cluster = Cluster(n, **OPTIONS)
        self.addCleanup(cluster.abandon)
        cluster.wait_active()
        return cluster

    def change_members(self, cluster):
        """From then on --masters do not say any more who the masters are."""
        self.assertEqual(cluster.set_nodes_at_last((1, 2)), b"OK")
        self.assertEqual(cluster.set_nodes_at_last((1, 2, 3)), b"OK")

    def one_by_one(self, cluster):
        with cluster[1].client() as client:
            held = as_map(client.cmd("LOCK", "held", "me", 500000))[b"token"]
        stale = {n.id: n.peer_address for n in cluster.nodes}
        for node in cluster.nodes:
            self.assertEqual(node.terminate(), 0)
            node.peer_address = free_address()
            # It knows its own new address, and of the others what was true at the beginning.
            masters = {**stale, node.id: node.peer_address}
            node.options["masters"] = ",".join(f"{i}={a}" for i, a in masters.items())
            node.start()
            cluster.wait_active()
        # Nobody's options are true any more but for the node's own part.
        for node in cluster.nodes:
            self.assertEqual(node.terminate(), 0)
            node.start()
            cluster.wait_active()
            with node.client() as client:
                self.assertEqual(client.cmd("CHECK", "held", held), 1)

    def test_one_by_one(self):
        cluster = self.cluster_of(3)
        self.one_by_one(cluster)
        cluster.close()

    def test_one_by_one_after_a_change_of_the_members(self):
        cluster = self.cluster_of(3)
        self.change_members(cluster)
        self.one_by_one(cluster)
        self.assert_known(cluster)
        # Who comes now is told them.
        four = cluster.add_node(join=cluster[2])
        self.assertEqual(cluster.set_nodes_at_last((1, 2, 4)), b"OK")
        cluster.wait_active(nodes=[cluster[1], cluster[2], four])
        cluster.close()

    def move(self, cluster: Cluster, number: int) -> None:
        node = cluster[number]
        node.peer_address = free_address()
        node.options["masters"] = cluster.masters(node)
        node.start()
        cluster.wait_active()

    def assert_known(self, cluster: Cluster) -> None:
        def known() -> bool:
            for node in cluster.nodes:
                with node.client() as client:
                    rows = node_rows(client)
                if any(rows[n.id][b"address"].decode() != n.peer_address for n in cluster.nodes):
                    return False
            return True
        eventually(known, "all show the new addresses")

    def test_the_members_change_while_a_node_moves(self) -> None:
        """Danger: it takes its old address back with the news, and hands that to nodes that join."""
        cluster = self.cluster_of(3)
        four = cluster.add_node()
        self.assertEqual(cluster.set_nodes_at_last((1, 2, 3), replicas=(4,)), b"OK")
        cluster.wait_copied(four)
        self.assertEqual(four.terminate(), 0)
        cluster.add_node()
        self.assertEqual(cluster.set_nodes((1, 2, 3), replicas=(4, 5)), b"OK")
        four.peer_address = free_address()
        four.start()
        cluster.wait_copied(four)
        self.assert_known(cluster)
        cluster.close()

    def await_replica(self, node: Node) -> None:
        with node.client() as client:
            eventually(lambda: node_rows(client).get(4, {}).get(b"role") == b"replica", "it knows of the change")

    def test_it_restarts_before_it_has_heard_of_that_change(self) -> None:
        cluster = self.cluster_of(3)
        first = cluster[1]
        with first.client() as client:
            self.assertEqual(client.cmd("SETNODES", "MAXLEASE", 700000), b"OK")
        cluster.add_node(join=cluster[2], max_lease=None)
        self.assertEqual(first.terminate(), 0)
        with cluster[2].client() as client:  # the answer would wait for the first master
            client.send("SETNODES", "MASTERS", 1, 2, 3, "REPLICAS", 4)
            self.await_replica(cluster[2])
        first.peer_address = free_address()
        first.start().kill()
        first.start()
        self.await_replica(first)
        self.assert_known(cluster)
        cluster.close()

    def test_the_first_change_follows_a_move_of_the_last_master(self) -> None:
        """Danger: nobody dials it, so nobody learns its address, and SETNODES stays refused."""
        cluster = self.cluster_of(3)
        self.assertEqual(cluster[3].terminate(), 0)
        self.move(cluster, 3)
        eventually(lambda: cluster.set_nodes((1, 2)) == b"OK", "a change")
        cluster.close()

    def test_the_last_master_tells_of_its_move_again(self) -> None:
        """Danger: a peer starts again with its old options, and SETNODES stays refused."""
        cluster = self.cluster_of(3)
        cluster[1].options["masters"] = cluster.masters(cluster[1])
        self.assertEqual(cluster[3].terminate(), 0)
        self.move(cluster, 3)
        self.assertEqual(cluster[1].terminate(), 0)
        cluster[1].start()
        cluster.wait_active()
        eventually(lambda: cluster.set_nodes((1, 2)) == b"OK", "a change")
        cluster.close()

    def test_a_restart_before_anybody_has_heard_of_the_move(self) -> None:
        """Danger: its file has the new addresses, so it tells nobody, or at addresses that the others get later."""
        cluster = self.cluster_of(3)
        first = cluster[1]
        self.assertEqual(first.terminate(), 0)
        first.peer_address = free_address()
        first.options["masters"] = f"1={first.peer_address},2={free_address()},3={free_address()}"
        first.start()
        first.kill()
        first.start()
        cluster.wait_active()
        cluster.close()

    def test_the_first_change_follows_a_restart_with_old_options(self) -> None:
        cluster = self.cluster_of(3)
        cluster[3].options["masters"] = cluster.masters(cluster[3])
        self.assertEqual(cluster[1].terminate(), 0)
        self.move(cluster, 1)
        self.assertEqual(cluster[3].terminate(), 0)
        cluster[3].start()
        cluster.wait_active()
        eventually(lambda: cluster.set_nodes((1, 2)) == b"OK", "a change")
        cluster.close()

    def test_beside_a_master_that_cannot_write_them_down(self) -> None:
        """Danger: that master dials the old addresses, and tells nobody its epoch. The others cannot learn from it."""
        cluster = self.cluster_of(3)
        with cluster[3].client() as client:
            held = as_map(client.cmd("LOCK", "held", "me", 500000))[b"token"]
        cluster[3].break_disk()
        for node in cluster[2], cluster[1]:
            self.assertEqual(node.terminate(), 0)
            node.peer_address = free_address()
            node.options["masters"] = cluster.masters(node)
            node.start()
            cluster.wait_active()
            with node.client() as client:
                self.assertEqual(client.cmd("CHECK", "held", held), 1)
        cluster[3].mend_disk()
        cluster.close()

    def test_all_at_once(self):
        """Also one that had joined, and gets --masters in place of --join."""
        cluster = self.cluster_of(3)
        four = cluster.add_node()
        self.assertEqual(cluster.set_nodes_at_last((1, 2, 3, 4)), b"OK")
        for node in cluster.nodes:
            node.send_signal(15)
        for node in cluster.nodes:
            self.assertEqual(node.wait_exit(), 0)
            node.peer_address = free_address()
        four.options.update(masters=cluster.masters(four), join=None)
        cluster.start()
        with four.client() as client:
            self.assertGreater(as_map(client.cmd("LOCK", "k", "v", 1000))[b"votes"], 2)
        cluster.close()


if __name__ == "__main__":
    main()
