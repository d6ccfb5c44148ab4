#!/usr/bin/env python3
"""State files that are damaged, of somebody else, or cannot be kept: a sentence and no start, never
a start with promises that nobody can keep. And what was there stays as it was."""
import itertools
import os
import pathlib
import random
import re
import shutil
import subprocess
import time

import harness
from harness import PATIENT, Cluster, RespError, TestCase, as_map, eventually, main, node_states

QUICK = {"max_lease": 2000, "attempt_time": 250, **PATIENT}
SECOND_SLOT = 16384
SLOT = 12288
AFTER_SEQUENCE, CHECKSUM = 24, 8  # what lies between them in a slot is the state


def state_path(node, of=None):
    return os.path.join(node.state_dir, f"node-{of or node.id}.state")


def read(path):
    with open(path, "rb") as file:
        return file.read()


def write(path, data):
    with open(path, "wb") as file:
        file.write(data)


class Case(TestCase):
    OPTIONS = QUICK

    def setUp(self):
        self.cluster = Cluster(3, **self.OPTIONS)
        self.addCleanup(self.cluster.abandon)
        with self.cluster[1].client() as client:
            self.token = as_map(client.cmd("LOCK", "k", "v", 1000))[b"token"]

    def refused(self, node, *sentences, file_stays=True, **more):
        """It does not start, says why in one line, does not vote, and leaves the file alone."""
        path = state_path(node)
        before = read(path) if os.path.isfile(path) else None
        node.spawn(**more)
        status = node.wait_exit()
        log = node.log()
        self.assertEqual(status, 1, log)
        lines = [line for line in log.splitlines() if all(s in line for s in sentences)]
        self.assertEqual(len(lines), 1, (sentences, log))
        self.assertNotRegex(log, r"\bready\b")
        self.assertNotIn("this node votes", log)
        if file_stays and before is not None:
            self.assertEqual(read(path), before)

    def others_go_on(self, node):
        other = self.cluster[node.id % 3 + 1]
        with other.client() as client:
            self.assertNotEqual(node_states(client)[node.id][0], b"active")
            grant = eventually(lambda: not isinstance(
                reply := client.cmd("LOCK", "others", "v", 500, "WAIT", 2000), RespError) and reply,
                "the other two grant")
            self.assertEqual(as_map(grant)[b"votes"], 2)

    def welcome_again(self, node, **more):
        """With its means restored it starts, waits, votes, and tokens have risen."""
        node.start(**more)
        self.cluster.wait_active()
        with node.client() as client:
            grant = eventually(lambda: not isinstance(
                reply := client.cmd("LOCK", "k", "w", 500, "WAIT", 2000), RespError) and reply,
                "a grant by way of the node")
            self.assertGreater(as_map(grant)[b"token"], self.token)
        self.cluster.close()


class Damaged(Case):
    def damage(self, *spans):
        """Change a byte in each (start, length) of node 3's file; the file as it was."""
        node = self.cluster[3]
        node.kill()
        path, rng = state_path(node), random.Random(1)
        good = read(path)
        data = bytearray(good)
        for start, length in spans:
            data[start + rng.randrange(length)] ^= 0x40
        write(path, data)
        return node, good

    def test_both_copies(self):
        # The file has a second copy only when it has been written twice.
        self.cluster[3].kill()
        size = len(read(state_path(self.cluster[3])))
        self.cluster[3].start()
        spans = [(0, SLOT)] + ([(SECOND_SLOT, SLOT)] if size > SECOND_SLOT else [])
        node, good = self.damage(*spans)
        self.refused(node, state_path(node), "damaged", "without --new-cluster", "a new --id")
        self.others_go_on(node)
        write(state_path(node), good)
        self.welcome_again(node)

    def test_cut_short_and_garbage(self):
        node, good = self.damage()
        for data in (good[:100], os.urandom(len(good)), b"\0" * len(good), b"x"):
            write(state_path(node), data)
            self.refused(node, state_path(node), "damaged")
        self.others_go_on(node)
        # As the sentence says: away with it, and without --new-cluster the node waits.
        os.unlink(state_path(node))
        node.start(new_cluster=False)
        self.assertIn("quarantine", node.log())
        node.kill()
        self.welcome_again(node)

    def test_emptied(self):
        """With --new-cluster, which may stay in a unit file, it would vote at once."""
        node, good = self.damage()
        write(state_path(node), b"")
        self.refused(node, state_path(node), "is empty", "without --new-cluster", "a new --id")
        for new_cluster, status in ((True, 2), (False, 0)):
            check = subprocess.run([*node.command(new_cluster=new_cluster), "--check-config"], capture_output=True,
                                   text=True, timeout=60, check=False)
            self.assertEqual((check.returncode, "is empty" in check.stderr), (status, new_cluster))
        node.start(new_cluster=False)
        self.assertIn("what was in it is lost", node.log())
        self.assertIn("quarantine", node.log())
        node.kill()
        write(state_path(node), good)
        self.welcome_again(node)

    def test_copied_as_text(self):
        node, good = self.damage()
        write(state_path(node), good[:30] + b"\r" + good[30:])
        self.refused(node, state_path(node), "changes line ends", "without --new-cluster")
        write(state_path(node), good)
        self.welcome_again(node)

    def test_one_copy_is_enough(self):
        node = self.cluster[3]
        node.kill()
        node.start()  # each start writes
        self.cluster.wait_active()
        node.kill()
        path = state_path(node)
        good = read(path)
        self.assertGreater(len(good), SECOND_SLOT, "both copies were written")
        data = bytearray(good)
        data[20] ^= 1
        write(path, data)
        self.welcome_again(node)

    def test_either_copy_has_the_ceiling_and_the_members(self) -> None:
        """Danger: the disk damages the newer copy. Tokens go back, or a vote on the members is forgotten."""
        def copies(node: harness.Node) -> list[bytes]:
            data = read(state_path(node))
            return [data[at + AFTER_SEQUENCE:at + SLOT - CHECKSUM] for at in (0, SECOND_SLOT)]

        node = self.cluster[3]
        node.kill()
        before = copies(node)
        node.start()
        self.cluster.wait_active()
        with node.client() as client:
            client.cmd("LOCK", "other", "v", 1000, "WAIT", 2000)
        eventually(lambda: copies(node) != before, "its ballots begin at the ceiling, so it raises that")
        eventually(lambda: len(set(copies(node))) == 1, "the ceiling in both copies", 5)
        self.assertEqual(self.cluster.set_nodes((1, 2, 3), (self.cluster.add_node().id,)), b"OK")
        eventually(lambda: "configuration 2 is in force" in node.log(), "the change")
        eventually(lambda: len(set(copies(node))) == 1, "the members in both copies", 5)
        self.cluster.close()


def ceiling(node: harness.Node) -> int:
    """The lower one of both copies."""
    data = read(state_path(node))
    return min(int.from_bytes(data[at + AFTER_SEQUENCE:][:8], "little") for at in (0, SECOND_SLOT))


class Ahead(Case):
    def test_first_locks_after_a_kill_need_no_disk(self) -> None:
        """Danger: an active master refuses locks while it raises its ceiling, and the next kill takes them."""
        node = self.cluster[3]
        node.kill()
        ahead = ceiling(node) + 1_000_000  # its ballots begin at its ceiling, and all others follow
        node.start()
        self.cluster.wait_active()
        self.assertGreater(ceiling(node), ahead)
        eventually(lambda: all(ceiling(other) > ahead for other in self.cluster.nodes), "the other ceilings", 10)
        for other in self.cluster.nodes:
            other.break_disk()
        with node.client() as client:
            self.assertNotIsInstance(client.cmd("LOCK", "first", "v", 2000, "WAIT", 2000), RespError)
        for other in self.cluster.nodes:
            other.mend_disk()
        self.cluster.close()

    def test_kills_without_new_locks_add_no_minutes(self) -> None:
        """Danger: tokens run far ahead of the clock, and for that long no stop saves the leases."""
        node = self.cluster[3]
        began, first = time.time(), ceiling(node)
        for _ in range(3):
            node.kill()
            node.start()
            self.cluster.wait_active()
        self.assertLess((ceiling(node) - first) / 1e6 - (time.time() - began), 40)
        self.cluster.close()


class Foreign(Case):
    def test_of_another_cluster(self):
        node = self.cluster[3]
        node.kill()
        self.refused(node, 'belongs to cluster "test"', 'for "other"', cluster="other")
        self.others_go_on(node)
        self.welcome_again(node)

    def test_of_another_node(self):
        node, donor = self.cluster[3], self.cluster[2]
        node.kill()
        good = read(state_path(node))
        shutil.copy(state_path(donor), state_path(node))
        self.refused(node, "belongs to node 2", "for node 3", "a new --id")
        self.others_go_on(node)
        write(state_path(node), good)
        self.welcome_again(node)

    def test_written_with_other_constants(self):
        node = self.cluster[3]
        node.kill()
        for option, value in (("max_lease", 3000), ("attempt_time", 300), ("slots", 32),
                              ("drift_ppm", 2000), ("masters", f"3={node.peer_address}")):
            self.refused(node, state_path(node), "--" + option.replace("_", "-"),
                         **{option: value})
        self.welcome_again(node)

    def test_a_check_refuses_what_the_start_would(self):
        """An operator checks, and then restarts a node that runs well."""
        node = self.cluster[3]
        for more, said in (({}, None), ({"max_lease": 3000}, "--max-lease 2000"), ({"cluster": "other"}, '"test"'),
                           ({"masters": f"3={node.peer_address}"}, "other --masters")):
            done = subprocess.run([*node.command(**more), "--check-config"], capture_output=True, text=True,
                                  timeout=60, check=False)
            self.assertEqual(done.returncode, 2 if said else 0, done.stderr)
            self.assertIn(said or "", done.stderr)
        self.cluster.close()

    def test_in_use(self):
        node, twin = self.cluster[3], harness.Node(self.cluster, 3)
        twin.log_path += ".twin"
        self.refused(twin, state_path(node), "in use", file_stays=False)
        self.assertTrue(node.running())
        self.cluster.close()

    def test_of_another_user(self) -> None:
        """Danger: the advice is to go on without a file that is whole."""
        node = self.cluster[3]
        node.kill()
        as_user = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []
        check = [*as_user, *node.command(), "--check-config"]
        self.assertNotIn("cannot write", subprocess.check_output(check, text=True, timeout=60))
        for path, closed in ((state_path(node), 0o400), (node.state_dir, 0)):
            os.chmod(path, closed)
            self.assertIn(f"cannot write {path}: Permission", subprocess.check_output(check, text=True, timeout=60))
            self.refused(node, state_path(node), "chown", prefix=as_user)
            os.chmod(path, 0o700)
        self.welcome_again(node)

    def test_under_a_limit_of_file_sizes(self) -> None:
        """Danger: the operator is told of a full disk, and finds it empty."""
        node = self.cluster[3]
        node.kill()
        os.rename(state_path(node), f"{node.state_dir}/kept")
        done = subprocess.run(["prlimit", "--fsize=10", *node.command()], capture_output=True, text=True, timeout=60,
                              check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn("File too large", done.stderr)
        os.rename(f"{node.state_dir}/kept", state_path(node))
        self.welcome_again(node)

    def test_a_mark_that_cannot_be_looked_at(self) -> None:
        """Danger: an error passes for no mark, and a replaced node votes."""
        node = self.cluster[3]
        node.kill()
        mark = state_path(node) + ".replaced"
        os.symlink(mark, mark)
        self.refused(node, mark, "cannot tell whether")
        os.unlink(mark)
        self.welcome_again(node)

    def test_a_link_or_a_directory_in_its_place(self):
        node = self.cluster[3]
        node.kill()
        path = state_path(node)
        os.rename(path, path + ".kept")
        os.symlink(path + ".kept", path)
        self.refused(node, path, "is a symbolic link", file_stays=False)
        check = subprocess.run([*node.command(), "--check-config"], capture_output=True, text=True, timeout=60,
                               check=False)
        self.assertEqual((check.returncode, "is a symbolic link" in check.stderr), (2, True))
        os.unlink(path)
        os.mkdir(path)
        self.refused(node, path, file_stays=False)
        os.rmdir(path)
        os.rename(path + ".kept", path)
        self.welcome_again(node)


class Removed(TestCase):
    """Danger: the log promises that the next start waits. With --new-cluster still in the options it votes at once."""

    ADVICE = 'replaced. Take --new-cluster out of the options now. Before a restart read "The state file"'

    def setUp(self) -> None:
        cluster = Cluster(1, **PATIENT)
        self.addCleanup(cluster.abandon)
        self.node = cluster[1]
        with self.node.client() as client:
            self.granted(client.cmd("LOCK", "k", "v", 60000))
        self.take_away(state_path(self.node))

    def take_away(self, path: str) -> None:
        os.unlink(path)

    def test_the_next_write_says_what_to_do(self) -> None:
        with self.node.client() as client:
            client.send("SETNODES", "MAXLEASE", 7200000)
            eventually(lambda: self.ADVICE in self.node.log(), "the advice")

    def test_so_does_the_stop(self) -> None:
        self.node.terminate()
        self.assertIn(self.ADVICE, self.node.log())
        self.assertNotIn("the next start", self.node.log())


class Renamed(Removed):
    def take_away(self, path: str) -> None:
        os.rename(path, path + ".aside")


class CopiedBack(Removed):
    """As an editor leaves it: the name leads to a copy, which the node does not write."""

    def take_away(self, path: str) -> None:
        os.rename(path, path + "~")
        shutil.copy(path + "~", path)


class Closed(TestCase):
    def test_a_node_that_may_no_longer_look_into_its_directory_writes(self) -> None:
        """As in a program that gives up root after the start. Danger: no new locks after a minute."""
        as_user = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []
        with Cluster(1, start=False) as cluster:
            node = cluster[1]
            node.start(prefix=as_user)
            cluster.wait_active()
            os.chmod(node.state_dir, 0)
            try:
                node.terminate()
            finally:
                os.chmod(node.state_dir, 0o700)
            self.assertIn("the next start votes at once", node.log())


class PassedOver(TestCase):
    """A node alone has nobody who could tell it of the locks that another file stands for."""

    def test_a_file_of_another_id(self):
        with Cluster(1, masters=None) as cluster:
            node = cluster[1]
            node.terminate()
            node.start(id=2)
            self.assertIn(f"{state_path(node)} is of another node", node.log())

    def test_the_options_of_the_package_come_back_at_a_master(self) -> None:
        """Danger: it runs alone, and grants the locks of its cluster to the programs of its machine."""
        package = {"id": 255, "masters": None, "own_state_dir": True}
        with Cluster(3, start=False, own_state_dir=True) as cluster:
            first = cluster[1]
            first.start(**package)
            first.terminate()
            cluster.start()
            first.terminate()
            said = f"{state_path(first)} is of a cluster, and node 255 would grant the same locks alone"
            for _ in "with its own file", "without":
                check = subprocess.run([*first.command(**package), "--check-config"], capture_output=True, text=True,
                                       timeout=60, check=False)
                self.assertEqual((check.returncode, said in check.stderr), (2, True))
                first.spawn(**package)
                self.assertEqual((first.wait_exit(), said in first.log()), (1, True))
                pathlib.Path(state_path(first, 255)).unlink(missing_ok=True)
            good = read(state_path(first))
            write(state_path(first), good[:100])
            first.spawn(**package)
            self.assertEqual((first.wait_exit(), "It may be of a cluster" in first.log()), (1, True))
            write(state_path(first), good)
            first.start(masters=None)  # the state file knows them
            cluster.wait_active()

    def test_the_file_of_a_node_alone_before_a_cluster(self) -> None:
        """The package begins with such a node. The files of the other new masters are no reason to warn."""
        with Cluster(3, start=False) as cluster:
            first = cluster[1]
            first.start(id=255, masters=None)
            first.terminate()
            for node in cluster.nodes:
                node.start(state_dir=first.state_dir)
                self.assertEqual(re.findall(r"node-(\d+).state is of another node", node.log()), ["255"])

    def test_a_node_that_has_run_alone_does_not_pretend_to_join(self) -> None:
        """Danger: it stays a cluster of its own, and grants the locks of the other one a second time."""
        with Cluster(1, masters=None) as cluster:
            node = cluster[1]
            other = harness.free_address()
            mistakes = (({"join": other}, "is of a cluster of this node alone"),
                        ({"masters": f"1={node.peer_address},2={other}"}, "other --masters"))
            for longer_ms in (600000, 700000):  # each makes a later configuration
                node.terminate()
                for (options, said), more in itertools.product(mistakes, ([], ["--check-config"])):
                    done = subprocess.run([*node.command(new_cluster=False, **options), *more],
                                          capture_output=True, text=True, timeout=60, check=False)
                    self.assertNotEqual(done.returncode, 0)
                    self.assertIn(said, done.stderr)
                node.start(new_cluster=False, join=node.peer_address)
                cluster.wait_active()
                with node.client() as client:
                    self.assertEqual(client.cmd("SETNODES", "MAXLEASE", longer_ms), b"OK")

    def test_the_clone_of_a_sole_master_does_not_pretend_to_join_it(self) -> None:
        """Danger: --join names the address in its own file, and is ignored. Both grant the same locks."""
        with Cluster(1, masters=None) as cluster:
            original, replica = cluster[1], cluster.add_node()
            for replicas in (), ("REPLICAS", replica.id):
                with original.client() as client:
                    self.assertEqual(client.cmd("SETNODES", "MASTERS", 1, *replicas), b"OK")
                copy = shutil.copytree(original.state_dir, f"{original.state_dir}-{len(replicas)}")
                words = original.command(new_cluster=False, join=original.peer_address, state_dir=copy,
                                         listen=harness.free_address(), peer_listen=harness.free_address())
                for more in [], ["--check-config"]:
                    done = subprocess.run([*words, *more], capture_output=True, text=True, timeout=20, check=False)
                    self.assertNotEqual(done.returncode, 0)
                    self.assertIn(f"is of the only master, at {original.peer_address}", done.stderr)

    def test_join_may_stay_where_a_sole_master_has_recovered_by_it(self) -> None:
        with Cluster(1, masters=None, **QUICK) as cluster:
            node, other = cluster[1], cluster.add_node()
            node.kill()
            os.unlink(state_path(node))
            for _ in range(2):
                node.start(new_cluster=False, join=other.peer_address)
                node.terminate()

    def test_its_own_file_while_it_keeps_none(self):
        with Cluster(1) as cluster:
            node = cluster[1]
            node.terminate()
            words = [*node.command(), "--ephemeral"]
            with subprocess.Popen(words, stderr=subprocess.PIPE, text=True) as process:
                first = process.stderr.readline()
                process.kill()
            self.assertIn(f"{state_path(node)} is passed over", first)
            self.assertIn("remove node-1.leases", first)  # else a lock comes back with a token below later ones
            node.start()


class Lost(Case):
    OPTIONS = {**QUICK, "max_lease": 6000}  # longer than the log waits with its warning
    TAKES_PART = "takes part in changes of the members again"

    def replace_disk(self, node: harness.Node) -> None:
        node.kill()
        os.unlink(state_path(node))
        node.start(new_cluster=False)

    def test_the_log_tells_of_a_master_that_still_abstains(self) -> None:
        """It learns of an earlier empty change, which does not end its own abstention."""
        _, two, three = self.cluster.nodes
        self.replace_disk(three)
        eventually(lambda: self.TAKES_PART in three.log(), "an empty change")
        self.cluster.wait_active()
        self.cluster[1].kill()
        self.replace_disk(two)
        eventually(lambda: "still takes no part in the next change" in two.log(), "a warning")
        self.assertIn("configuration 2 is in force", two.log())
        self.assertIn("this node votes", two.log().partition("still takes no part")[0])
        self.assertNotIn(self.TAKES_PART, two.log())

    def test_a_dead_master_can_be_removed_after_disks_were_replaced(self) -> None:
        """A master without its file abstains from one change. Two that do would stop all changes."""
        one, two, three = self.cluster.nodes
        for node in (three, two):
            self.replace_disk(node)
            self.cluster.wait_active()
            eventually(lambda node=node: self.TAKES_PART in node.log(), "an empty change")
        one.kill()
        self.assertEqual(self.cluster.set_nodes((2, 3), by=two), b"OK")
        self.cluster.close()


class ClosedStandardFiles(TestCase):
    def test_the_log_does_not_go_into_the_state_file(self) -> None:
        cluster = Cluster(1, start=False)
        self.addCleanup(cluster.abandon)
        node = cluster[1]
        node.spawn(preexec=lambda: os.closerange(0, 3))
        eventually(lambda: os.path.exists(state_path(node)) and os.path.getsize(state_path(node)) > SLOT, "a state")
        self.assertEqual({os.readlink(f"/proc/{node.process.pid}/fd/{fd}") for fd in range(3)}, {"/dev/null"})
        self.assertEqual(node.terminate(), 0)
        self.assertFalse(b"node 1:" in read(state_path(node)))
        cluster.close()


class OldCopyOfASoleMaster(TestCase):
    def test_it_stops_when_a_replica_tells(self) -> None:
        """Danger: it has believed that nothing is held, is told better, and goes on granting."""
        cluster = Cluster(1, max_lease=120000)
        self.addCleanup(cluster.abandon)
        master, replica = cluster[1], cluster.add_node()
        self.assertEqual(cluster.set_nodes_at_last((1,), (replica.id,)), b"OK")
        master.terminate()
        copy = read(state_path(master))
        master.start()
        cluster.wait_active(nodes=[master])
        cluster.wait_known(replica, master)
        with master.client() as client:
            self.assertIsInstance(client.cmd("LOCK", "k", "first", 120000), list)
        master.kill()
        write(state_path(master), copy)
        master.spawn()
        self.assertEqual(master.wait_exit(), 1)
        self.assertIn("has voted by it", master.log())
        master.start()
        with master.client() as client:
            self.assertIsInstance(client.cmd("LOCK", "k", "second", 1000), RespError)
        self.assertIn("quarantine", master.log())
        cluster.close()

    def test_it_stops_when_it_hears_that_it_was_left_alone(self) -> None:
        """Danger: it believes a node that has missed the last changes, and grants beside its successor."""
        cluster = Cluster(2)
        self.addCleanup(cluster.abandon)
        former, stale = cluster[1], cluster[2]
        copy = read(state_path(former))
        self.assertEqual(cluster.set_nodes_at_last((former.id,), (stale.id,)), b"OK")
        cluster.wait_copied(stale)
        stale.kill()
        successor = cluster.add_node()
        self.assertEqual(cluster.set_nodes_at_last((successor.id,)), b"OK")
        former.kill()
        successor.kill()
        write(state_path(former), copy)
        stale.start()
        for _ in range(2):  # systemd starts it again
            former.spawn()
            self.assertEqual(former.wait_exit(), 1)
            self.assertIn("made it the only master", former.log())
        successor.start()
        os.remove(state_path(former))
        former.start(join=successor.peer_address, masters=None, new_cluster=False)
        self.assertIn(f"masters {successor.id} (quorum 1)", former.log())
        cluster.close()

    def test_without_a_file_it_follows_the_advice_and_is_warned(self) -> None:
        """Danger: a --join that was left in its options names a node that has missed the last changes."""
        cluster = Cluster(2, ephemeral=True, **QUICK)
        self.addCleanup(cluster.abandon)
        master, replica = cluster[1], cluster[2]
        self.assertEqual(cluster.set_nodes_at_last((master.id,), (replica.id,)), b"OK")
        cluster.wait_copied(replica)
        master.kill()
        master.spawn(new_cluster=False)
        self.assertEqual(master.wait_exit(), 1)
        master.start(join=replica.peer_address, masters=None, new_cluster=False)
        self.assertIn(f"{replica.peer_address} says that this node is the only master", master.log())
        cluster.wait_active(nodes=[master])
        cluster.close()


class OldCopies(Case):
    """A file that is put back after the node has run again."""
    OPTIONS = {**QUICK, "max_lease": 6000}  # it votes by itself after that, and a little
    VOTES_AT_ONCE = "it had stopped in good order"

    def old_copy(self, node):
        with self.cluster[node.id % 3 + 1].client() as client:
            client.cmd("RELEASE", "k", "v")
        for other in self.cluster.nodes:  # where others vote, it asks them first
            other.terminate()
        self.assertIn("nothing is held", node.log())
        copy = read(state_path(node))
        self.cluster.start()
        self.assertIn(self.VOTES_AT_ONCE, node.log())
        return copy

    def test_somebody_remembers(self):
        for node in (self.cluster[1], self.cluster[3]):  # who is dialled, and who dials
            copy = self.old_copy(node)
            node.kill()
            write(state_path(node), copy)
            node.start()
            self.cluster.wait_active()
            self.assertIn("is an old copy", node.log())
            self.assertNotIn(self.VOTES_AT_ONCE, node.log())
            # An empty change ends its abstention. A stop of all in the middle of that would have to wait.
            eventually(lambda: "takes part in changes of the members again" in node.log(), "the empty change")
            self.cluster.wait_active()
        self.cluster.close()

    def test_of_a_node_that_was_killed(self):
        """It may have agreed since to the next configuration, and does not know. With its vote
        another one could be decided in the same epoch."""
        one, two, three = self.cluster.nodes
        three.kill()
        copy = read(state_path(three))
        three.start()
        self.cluster.wait_active()
        self.assertNotIn("is an old copy", three.log())
        three.kill()
        write(state_path(three), copy)
        # Of the two that are left one abstains.
        two.kill()
        three.start()
        eventually(lambda: "this node votes" in three.log(), "node 3 votes")
        self.assertIn("is an old copy", three.log())
        self.assertIn("takes no part in the next change", three.log())
        reply = self.cluster.set_nodes((1, 3), by=one)
        self.assertIsInstance(reply, RespError)
        self.assertEqual(reply.word, "NOQUORUM", reply.text)
        two.start()
        self.cluster.wait_active()
        self.assertEqual(self.cluster.set_nodes_at_last((1, 3), by=one), b"OK")
        self.cluster.close()

    def test_every_start_is_the_last_one_that_the_file_knows(self):
        """However it ended: no file that is where it belongs is taken for an old copy."""
        node = self.cluster[3]
        for stop in (node.kill, node.terminate, node.kill, node.kill, node.terminate):
            stop()
            node.start()
            self.cluster.wait_active()
            self.assertNotIn("old copy", node.log())
        self.cluster.close()

    def test_who_remembers_is_silent(self):
        node = self.cluster[3]
        copy = self.old_copy(node)
        node.kill()
        write(state_path(node), copy)
        self.cluster[1].kill()
        self.cluster[2].pause()
        node.start()
        time.sleep(3)
        self.assertNotIn(self.VOTES_AT_ONCE, node.log())
        self.cluster[2].resume()
        self.cluster[1].start()
        self.cluster.wait_active()
        self.assertNotIn(self.VOTES_AT_ONCE, node.log())
        self.cluster.close()


class Disks(Case):
    """Small file systems, each in a mount namespace of the node's own."""

    def setUp(self):
        self.prefix = ["unshare", "--mount"]
        if os.geteuid() != 0:
            self.prefix += ["--user", "--map-root-user"]
        probe = subprocess.run([*self.prefix, "mount", "-t", "tmpfs", "tmpfs", "/mnt"],
                               capture_output=True, text=True, check=False)
        if probe.returncode != 0:
            self.skipTest(f"no mounts in a namespace here: {probe.stderr.strip()}")
        super().setUp()

    def mounted(self, node, options, *then):
        """Words to start @node with, on a file system with @options and a copy of its files."""
        script = " && ".join([
            'kept=$(mktemp -d) && cp -a "$1/." "$kept"',
            f'mount -t tmpfs -o {options} tmpfs "$1"', 'cp -a "$kept/." "$1" && rm -r "$kept"',
            *then, 'shift && exec "$@"'])
        return [*self.prefix, "sh", "-c", script, "sh", node.state_dir]

    def test_read_only(self):
        node = self.cluster[3]
        node.kill()
        self.refused(node, node.state_dir, "Read-only file system; mend that", "--state-dir", "--ephemeral",
                     "never go back", "a new --id",
                     prefix=self.mounted(node, "size=1M", 'mount -o remount,bind,ro "$1"'))
        self.others_go_on(node)
        self.welcome_again(node)

    def test_full_at_the_first_boot(self):
        node = self.cluster[3]
        node.kill()
        os.unlink(state_path(node))
        self.refused(node, state_path(node), "No space left on device", new_cluster=False,
                     prefix=self.mounted(node, "size=16k",
                                         'dd if=/dev/zero of="$1/filling" bs=4k 2>/dev/null; true'))
        self.others_go_on(node)
        self.welcome_again(node, new_cluster=False)

    def test_full_at_a_restart(self):
        """The file is there and has room for what is written at a start, or the start is refused:
        either is fine, granting old tokens is not."""
        node = self.cluster[3]
        node.kill()
        node.spawn(prefix=self.mounted(node, "size=16k",
                                       'dd if=/dev/zero of="$1/filling" bs=4k 2>/dev/null; true'))

        def decided():
            return not node.running() or re.search(r"\bready\b", node.log())
        eventually(decided, "it starts or ends")
        if node.running():
            with node.client() as client:
                grant = eventually(lambda: not isinstance(
                    reply := client.cmd("LOCK", "k", "w", 500, "WAIT", 2000), RespError) and reply,
                    "a grant by way of the node")
                self.assertGreater(as_map(grant)[b"token"], self.token)
            node.kill()
        else:
            self.assertIn("No space left on device", node.log())
            node.process = None
        self.welcome_again(node)


if __name__ == "__main__":
    main()
