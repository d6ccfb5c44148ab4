#!/usr/bin/env python3
"""Nodes that lose their state files, or get old ones, while the members change."""
import shutil

from harness import PATIENT, Cluster, TestCase, eventually, main, node_states
from load import agreed

OPTIONS = {"max_lease": 4000, "attempt_time": 500, **PATIENT}
HAS_ABSTAINED = "this master takes part in changes of the members again"


class LostMemory(TestCase):
    def cluster_of(self, n, **options):
        cluster = Cluster(n, **{**OPTIONS, **options})
        self.addCleanup(cluster.abandon)
        cluster.wait_active()
        return cluster

    def missed_its_removal(self, lost):
        """3 is removed and added again, and comes back without knowing of it: it begins to ask for
        what it may have forgotten, and then learns that it joins."""
        cluster = self.cluster_of(3, max_lease=60000)
        one, two, three = cluster.nodes
        self.assertEqual(three.terminate(), 0)
        shutil.copytree(three.state_dir, three.state_dir + ".old")
        three.start()
        cluster.wait_active()
        self.assertEqual(cluster.set_nodes_at_last((1, 2)), b"OK")
        self.assertEqual(cluster.set_nodes_at_last((1, 2, 3)), b"OK")
        three.kill()
        shutil.rmtree(three.state_dir)
        if not lost:
            shutil.copytree(three.state_dir + ".old", three.state_dir)
        one.pause()
        two.pause()
        three.spawn(new_cluster=False)
        if lost:
            eventually(lambda: "may have forgotten a change" in three.log(), "it waits for the epochs of the others")
            self.assertNotIn("resync: asking", three.log())
        else:
            eventually(lambda: "resync: asking" in three.log(), "it asks")
        one.resume()
        two.resume()
        # Long before the longest lease is over.
        eventually(lambda: "active: this node votes and is in sync" in three.log(), "it votes", 20)
        cluster.close()

    def test_a_file_is_lost_and_a_removal_missed(self):
        self.missed_its_removal(lost=True)

    def test_an_old_file_and_a_removal_missed(self):
        self.missed_its_removal(lost=False)

    def test_a_removed_master_that_nobody_dials(self):
        """The danger: it starts with its options again, and with another such node it is a second cluster."""
        cluster = self.cluster_of(3, max_lease=2000)
        one = cluster[1]
        self.assertEqual(cluster.set_nodes_at_last((2, 3)), b"OK")
        one.kill()
        shutil.rmtree(one.state_dir)
        one.spawn(new_cluster=False)
        eventually(lambda: "this node is a master no more" in one.log(), "it learns of its removal", 20)
        self.assertNotIn("active: this node votes", one.log())
        cluster.close()

    def test_a_refused_first_boot_abstains(self) -> None:
        """The danger: its new file says that it has promised nothing, and it decides an epoch again."""
        cluster = self.cluster_of(3)
        two = cluster[2]
        two.kill()
        shutil.rmtree(two.state_dir)
        two.spawn(new_cluster=True)
        self.assertEqual(two.wait_exit(), 1)
        two.start(new_cluster=False)
        eventually(lambda: HAS_ABSTAINED in two.log(), "it abstains until its empty change", 20)
        cluster.close()

    def test_a_first_boot_that_a_later_epoch_has_ended_abstains(self) -> None:
        """The same, where no node that runs remembers it."""
        cluster = self.cluster_of(3, max_lease=1000)
        one, two, three = cluster.nodes
        replica = cluster.add_node()
        self.assertEqual(cluster.set_nodes_at_last((1, 2, 3), (replica.id,)), b"OK")
        for node in one, two, three, replica:
            node.kill()
        shutil.rmtree(two.state_dir)
        three.start(new_cluster=False)
        two.start(new_cluster=True)
        eventually(lambda: "not the first boot" in two.log(), "the claim ends", 20)
        one.start(new_cluster=False)
        eventually(lambda: HAS_ABSTAINED in two.log(), "it abstains until its empty change", 20)

    def test_a_shrink_beside_a_late_first_boot(self) -> None:
        """The danger: 2 leaves before 3 has voted, and as one of two masters 3 abstains for ever."""
        cluster = Cluster(3, start=False, **OPTIONS)
        self.addCleanup(cluster.abandon)
        one, two, three = cluster.nodes
        one.start()
        two.start()
        with one.client() as client:
            eventually(lambda: all(node_states(client)[node.id][0] == b"active" for node in (one, two)), "two vote")
            three.start()
            eventually(lambda: node_states(client)[three.id][0] in (b"quarantine", b"active"), "3 is linked")
        self.assertEqual(cluster.set_nodes((1,), timeout=60), b"OK")

    def test_a_cluster_that_began_with_one_node(self):
        cluster = self.cluster_of(1)
        one, two, three = cluster[1], cluster.add_node(), cluster.add_node()
        self.assertEqual(cluster.set_nodes_at_last((1, 2, 3)), b"OK")
        one.kill()
        shutil.rmtree(one.state_dir)
        # On its own it would be a cluster of its own.
        one.spawn(new_cluster=False, masters=None)
        self.assertEqual(one.process.wait(10), 1)
        self.assertRegex(one.log(), r"nobody to ask.*--new-cluster.*--join HOST:PORT")
        one.process = None
        one.start(new_cluster=False, masters=None, join=two.peer_address)
        agreed([one, two, three], (1, 2, 3))
        cluster.wait_active()
        cluster.close()


if __name__ == "__main__":
    main()
