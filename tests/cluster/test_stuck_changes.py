#!/usr/bin/env python3
"""A change of the members cannot end, and the operator takes the way out that src/server/README.md names."""
import shutil
import subprocess

from harness import LOCKER_CLI, Cluster, Node, TestCase, eventually, main, node_states
from load import OPTIONS, Keeper, agreed


def locker(nodes: list[Node], *words: str) -> "subprocess.CompletedProcess[str]":
    return subprocess.run([LOCKER_CLI, "--node", ",".join(node.address for node in nodes), *words],
                          stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120, check=False)


class WaysOut(TestCase):
    def test_a_half_made_removal_needs_a_master_whose_machine_is_lost(self) -> None:
        """Danger: two of three masters run, and yet the third can never be replaced."""
        with Cluster(3, **OPTIONS) as cluster:
            one, two, three = cluster.nodes
            four = cluster.add_node()
            keeper = Keeper(one)
            two.break_disk()
            self.assertWord(cluster.set_nodes((1, 2)), "NOQUORUM")
            two.kill()
            shutil.rmtree(two.state_dir)
            self.assertIn("begun earlier: remove master 3", str(cluster.set_nodes((1, 3, 4))))

            two.start(new_cluster=False)
            self.assertEqual(cluster.set_nodes_at_last((1, 3, 4), tries=3), b"OK")
            agreed([one, three, four], (1, 3, 4))
            self.assertEqual(keeper.wrong(four), [])

    def test_a_master_with_a_full_disk_sends_the_operator_to_another(self) -> None:
        """Danger: it blames the other masters, and advises a repetition that never works."""
        with Cluster(3, **OPTIONS) as cluster:
            cluster[1].break_disk()
            self.assertEqual(cluster.set_nodes_at_last((2, 3), by=cluster[2]), b"OK")
            with cluster[1].client() as client:
                eventually(lambda: b"state_file_errors:0" not in client.cmd("INFO"), "it has noticed")
            self.assertIn("cannot write its state file: ask another master", str(cluster.set_nodes((2, 3))))

    def test_a_longer_lease_finishes_a_half_made_removal(self) -> None:
        """Danger: a master is gone without a word, and the next restart takes the majority."""
        with Cluster(3, **OPTIONS) as cluster:
            def raise_to(lease: str) -> str:
                words = ("--node", cluster[1].address, "nodes", "set", "--max-lease", lease, "--yes")
                return subprocess.run([LOCKER_CLI, *words], capture_output=True, text=True, timeout=90,
                                      check=True).stderr

            self.assertEqual(raise_to("20m"), "")
            cluster[2].pause()
            self.assertWord(cluster.set_nodes((1, 2)), "NOQUORUM")
            cluster[2].resume()
            self.assertIn("the members have changed, too", raise_to("30m"))
            agreed(cluster.nodes[:2], (1, 2))

    def test_a_half_made_removal_is_shown(self) -> None:
        """Danger: the check lets a master stop, the removal takes effect, and the majority is gone."""
        with Cluster(3, **OPTIONS) as cluster:
            cluster[2].pause()
            self.assertWord(cluster.set_nodes((1, 2)), "NOQUORUM")
            cluster[2].kill()  # with what it has not read
            cluster[2].start()
            warning = "a change to masters 1,2, replicas none is begun"
            self.assertIn(warning, locker(cluster.nodes[:1], "nodes").stdout)
            self.assertIn(f"node 1: {warning}", locker(cluster.nodes, "top", "--once", "--interval", "1s").stdout)
            check = locker(cluster.nodes, "nodes", "check", "--wait", "60s")
            self.assertEqual((check.returncode, check.stderr.count(warning)), (0, 1), check.stderr)
            self.assertEqual(cluster.set_nodes_at_last((1, 2)), b"OK")
            self.assertNotIn("begun", locker(cluster.nodes[:1], "nodes").stdout)

    def test_one_of_the_masters_that_leave_never_gets_in_sync(self) -> None:
        """Danger: a master without room for the locks keeps the cluster from shrinking."""
        with Cluster(3, **OPTIONS) as cluster:
            one, two, three = cluster.nodes
            keeper = Keeper(one)
            three.kill()
            three.start(max_leases=1)
            with one.client() as client:
                eventually(lambda: node_states(client)[3][0] == b"resync", "master 3 asks for the locks")
            self.assertIn("NOTREADY master 3 ", str(cluster.set_nodes((1,))))

            self.assertEqual(cluster.set_nodes((1, 2)), b"OK")
            self.assertEqual(cluster.set_nodes((1,)), b"OK")
            agreed([one, two], (1,))
            self.assertEqual(keeper.wrong(one), [])


if __name__ == "__main__":
    main()
