#!/usr/bin/env python3
"""A master's write of its state file does not return. Environment, beside the harness': LIBRARY_PROGRAMS."""
import os
import resource
import signal
import time
import unittest
from collections.abc import Callable, Mapping
from pathlib import Path

from certs import Certs
from harness import LOCKERD, PATIENT, Client, Closed, Cluster, Node, RespError, eventually, free_address, main
from single_faults import PROGRAMS
from test_http import has_http, scrape
from test_nodes_check import Checking
from test_operations import AHEAD_MS, state_file_errors
from test_state_files import QUICK, SECOND_SLOT, ceiling, read, state_path, write
from test_tls_clients import TlsClient, context

AT_PROMISED, AT_ACCEPTED = 40, 48  # in a slot of the state file
HAS_TLS = b"libssl.so" in Path(LOCKERD).read_bytes()


def has_ballot(node: Node, at: int) -> bool:
    data = read(state_path(node))
    return any(any(data[slot + at:][:8]) for slot in (0, SECOND_SLOT))


class Disks(Checking):
    def hanging_flag(self, node: Node, variable: str = "HUNG_DISK") -> Path:
        """From its next start on, `node` hangs while this file exists: see hung_disk.c."""
        flag = Path(node.log_path + ".hung")
        self.addCleanup(flag.unlink, missing_ok=True)
        node.env = {"LD_PRELOAD": os.path.join(PROGRAMS, "hung_disk.so"), variable: str(flag)}
        return flag


class Hanging(Disks):
    ahead_ms = AHEAD_MS

    def setUp(self) -> None:
        """Master 3 comes with a clock that is ahead, so master 1 has to raise its ceiling."""
        super().setUp()
        self.cluster = self.enterContext(Cluster(3, start=False))
        self.victim, two, three = self.cluster.nodes
        self.flag = self.hanging_flag(self.victim)
        self.cluster.wait_active(nodes=[self.victim.start(), two.start()])
        self.client = self.enterContext(self.victim.client())
        eventually(lambda: not isinstance(self.client.cmd("LOCK", "old", "v", 60000), RespError), "a lock before")
        self.flag.touch()
        three.env = {"LOCKER_TEST_WALL_OFFSET_MS": str(self.ahead_ms)}
        with three.start().client() as ahead:
            eventually(lambda: ahead.cmd("LOCK", "ahead", "v", 1) and self.flag.read_text(), "the write hangs")
        self.cluster.wait_active()


class SlowDisk(Hanging):
    ahead_ms = 31000

    def test_a_slow_write_that_no_vote_waits_for_is_no_failure(self) -> None:
        """Danger: a master with a slow disk never passes `nodes check`."""
        time.sleep(max(0, self.flag.stat().st_mtime + 6 - time.time()))
        self.assertInTime(state_file_errors(self.victim) == 0, "it counts as one")


class HungDisk(Hanging):
    def test_a_restarted_peer_gets_its_link(self) -> None:
        """Danger: the thread that waits for the disk is also the one that lets peers and clients by TLS in."""
        self.cluster[2].kill()
        self.cluster[2].start()
        self.cluster.wait_active()
        self.cluster[3].kill()
        self.granted(self.client.cmd("EXTEND", "old", "v", 60000))

    def test_the_operator_is_told(self) -> None:
        """Danger: the master lacks all new locks without a word, and the operator stops another one."""
        eventually(lambda: state_file_errors(self.victim) > 0, "the hang is counted")
        eventually(lambda: "the disk does not answer" in self.victim.log(), "the log says so")
        self.objects(self.cluster, "master 1 may lack locks")
        self.flag.unlink()
        eventually(lambda: "is written again" in self.victim.log(), "the log tells of the end")

    def test_no_vote_goes_before_its_ceiling(self) -> None:
        """Danger: the ceiling counts when its write begins, and tokens go back after a loss of power."""
        self.cluster[2].kill()
        with self.cluster[3].client() as ahead:
            self.assertIsInstance(ahead.cmd("LOCK", "new", "v", 1000), RespError)
            self.flag.unlink()
            eventually(lambda: not isinstance(ahead.cmd("LOCK", "new", "v", 1000), RespError), "a new lock")

    def test_a_change_of_the_members_is_written_after_the_ceiling(self) -> None:
        """Danger: the second half of the late write puts the members of before into the file again."""
        self.assertEqual(self.cluster.set_nodes_at_last((2, 3), by=self.cluster[2]), b"OK")
        self.flag.unlink()
        eventually(lambda: "a master no more" in self.victim.log(), "it has written the change")
        for node in self.cluster.nodes:
            node.kill()
        self.assertIn("not one of the masters", self.victim.start().log())

    def test_a_stop_waits_for_the_write(self) -> None:
        """Danger: two threads write the file, or the node is freed under the writer."""
        self.victim.send_signal(signal.SIGTERM)
        eventually(lambda: "the stop waits for a write" in self.victim.log(), "it says why it stays")
        self.flag.unlink()
        self.assertEqual(self.victim.wait_exit(), 0)


class HungChange(Disks):
    def setUp(self) -> None:
        """Master 3 is away, so its removal at master 2 needs the promise of master 1."""
        super().setUp()
        self.cluster = self.enterContext(Cluster(3, start=False))
        self.victim, self.proposer, self.away = self.cluster.nodes
        self.flag = self.hanging_flag(self.victim)
        self.cluster.start()
        with self.victim.client() as client:
            self.granted(client.cmd("LOCK", "old", "v", 60000))
        self.away.kill()
        self.flag.touch()
        self.operator = self.enterContext(self.proposer.client())
        self.operator.send("SETNODES", "MASTERS", 1, 2)
        eventually(self.flag.read_text, "the write of the promise hangs")

    def test_no_promise_goes_before_its_write(self) -> None:
        """Danger: the master forgets its promise in a loss of power, and an epoch is decided twice."""
        self.assertWord(self.operator.read(), "NOQUORUM")
        self.assertTrue(has_ballot(self.proposer, AT_PROMISED))
        self.assertFalse(has_ballot(self.proposer, AT_ACCEPTED), "the proposer has counted the promise")
        self.flag.unlink()
        self.assertEqual(self.cluster.set_nodes_at_last((1, 2), by=self.proposer), b"OK")

    def test_peers_link_and_the_operator_is_told(self) -> None:
        """Danger: the thread that waits for the disk is also the one that lets peers in, and that watches the disk."""
        self.proposer.kill()
        self.cluster.wait_known(self.victim, by=self.away.start())
        eventually(lambda: "the disk does not answer" in self.victim.log(), "the log says so")
        self.flag.unlink()

    def test_a_promise_that_outlasts_the_drain_costs_no_leases(self) -> None:
        """Danger: the stop has waited for the write, and takes the promise for one that is not on disk."""
        self.proposer.kill()
        self.victim.send_signal(signal.SIGTERM)
        eventually(lambda: "the stop waits for a write" in self.victim.log(), "the drain is over")
        self.flag.unlink()
        self.assertEqual(self.victim.wait_exit(), 0)
        self.assertIn("and is saved", self.victim.log())


class SlowEpoch(Disks):
    def test_a_stop_acts_by_the_epoch_that_is_being_written(self) -> None:
        """Danger: the master saves no leases, and after a stop of all nodes the next start waits for --max-lease."""
        cluster = self.enterContext(Cluster(3, start=False))
        victim = cluster[1]
        flag = self.hanging_flag(victim)
        cluster.start()
        replica = cluster.add_node()
        client = self.enterContext(victim.client())
        self.granted(client.cmd("LOCK", "old", "v", 60000))
        flag.touch()
        with cluster[2].client() as operator:
            operator.send("SETNODES", "MASTERS", 1, 2, 3, "REPLICAS", replica.id)
            eventually(lambda: all("configuration 2 is in force" in node.log() for node in cluster.nodes[1:]),
                       "the others have decided")
        time.sleep(0.2)  # for their news
        for node in cluster.nodes[1:]:
            node.kill()
        victim.send_signal(signal.SIGTERM)
        self.assertTrue(client.at_end())
        time.sleep(0.1)
        flag.unlink()
        self.assertEqual(victim.wait_exit(), 0)
        self.assertInTime("configuration 2 is in force" in victim.log(), "it has acted by the epoch")
        self.assertInTime("and is saved" in victim.log(), "the leases are saved")


class HungStart(Disks):
    def test_a_master_votes_only_when_its_ceiling_is_written(self) -> None:
        """Danger: it votes before the write has ended; or it waits for the disk without a word."""
        cluster = self.enterContext(Cluster(3))
        victim, *others = cluster.nodes
        for node in cluster.nodes:
            node.terminate()
        flag = self.hanging_flag(victim)
        victim.start()
        flag.touch()
        cluster.wait_active(nodes=[node.start() for node in others])
        eventually(lambda: "the disk does not answer" in victim.log(), "the log says so")
        self.assertNotIn("this node votes", victim.log())
        flag.unlink()
        cluster.wait_active()

    def test_a_stop_during_that_write_saves_the_leases_again(self) -> None:
        """Danger: the start has removed the file of the leases, and the stop writes none."""
        cluster = self.enterContext(Cluster(2))
        victim, other = cluster.nodes
        with victim.client() as client:
            self.granted(client.cmd("LOCK", "old", "v", 60000))
        for node in cluster.nodes:
            node.terminate()
        flag = self.hanging_flag(victim)
        victim.start()
        flag.touch()
        other.start()
        eventually(flag.read_text, "the write of the ceiling hangs")
        victim.send_signal(signal.SIGTERM)
        time.sleep(0.5)
        flag.unlink()
        self.assertEqual(victim.wait_exit(), 0)
        self.assertInTime("and is saved" in victim.log(), "the leases are saved")


class HungResync(Disks):
    def setUp(self) -> None:
        """Master 3 was killed. It is in sync again, and the write of its new ceiling hangs."""
        super().setUp()
        self.cluster = self.enterContext(Cluster(3, attempt_time=250, **PATIENT))
        self.victim = self.cluster[3]
        self.victim.kill()
        self.old_ceiling = ceiling(self.victim)
        self.flag = self.hanging_flag(self.victim, "HUNG_WRITER")
        self.flag.touch()
        self.victim.start()
        eventually(self.flag.read_text, "the write of the ceiling hangs")
        eventually(lambda: "in sync, and waits for a write of" in self.victim.log(), "the log says what it waits for")

    def test_a_killed_master_is_active_only_when_it_can_take_locks(self) -> None:
        """Danger: the operator stops the next master while this one still refuses new locks."""
        time.sleep(0.5)
        log = self.victim.log()
        self.assertInTime("the disk does not answer" not in log, "the write counts as failed")
        self.assertNotIn("this node votes", log)
        self.flag.unlink()
        self.cluster.wait_active()
        self.assertGreater(ceiling(self.victim), self.old_ceiling)

    def test_it_does_not_wait_for_later_ceilings(self) -> None:
        """Danger: ballots rise as fast as a slow disk follows them, and a rolling restart stalls."""
        with self.victim.client() as client:
            client.cmd("LOCK", "asks for a higher ceiling", "v", 1)
        for _ in range(2):  # a write has a sync for each slot of the file
            self.flag.write_text("")
            eventually(self.flag.read_text, "the next sync hangs")
        self.cluster.wait_active()
        self.assertInTime("the disk does not answer" not in self.victim.log(), "the next write counts as failed")
        self.flag.unlink()

    def test_it_does_not_wait_for_a_write_that_has_failed(self) -> None:
        """Danger: with a full disk it is never ready, although holders could extend there."""
        self.victim.break_disk()
        self.flag.unlink()
        self.cluster.wait_active()
        self.assertGreater(state_file_errors(self.victim), 0)
        self.victim.mend_disk()


class OldCopy(Disks):
    def abstains_after(self, stop: Callable[[Node], object], status: int) -> None:
        """Master 3 hears of its old copy during a write, and `stop` ends it with that exit status."""
        cluster = self.enterContext(Cluster(3, **QUICK))
        one, two, three = cluster.nodes
        three.kill()
        copy = read(state_path(three))
        three.start()
        cluster.wait_active()
        three.kill()
        two.kill()
        one.pause()
        write(state_path(three), copy)
        flag = self.hanging_flag(three)
        three.start()
        eventually(lambda: "this node votes" in three.log(), "node 3 votes")
        flag.touch()
        two.env = {"LOCKER_TEST_WALL_OFFSET_MS": str(AHEAD_MS)}
        with two.start().client() as ahead:
            eventually(lambda: ahead.cmd("LOCK", "ahead", "v", 1) and flag.read_text(), "the write hangs")
        two.kill()
        one.resume()
        eventually(lambda: "takes no part in the next change" in three.log(), "node 3 is told")
        stop(three)
        eventually(lambda: "the stop waits for a write" in three.log(), "the stop waits")
        flag.unlink()
        self.assertEqual(three.wait_exit(), status)
        cluster.wait_active(nodes=[one, three.start()])
        self.assertWord(cluster.set_nodes((1, 3), by=one), "NOQUORUM")

    def test_a_stop_writes_the_abstention_that_has_waited(self) -> None:
        """Danger: a master with an old copy of its file votes on the members after a restart."""
        self.abstains_after(lambda node: node.send_signal(signal.SIGTERM), 0)

    def test_an_error_that_ends_the_node_writes_it_too(self) -> None:
        self.abstains_after(lambda node: resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (64, 64)), 1)


@unittest.skipUnless(HAS_TLS, "built without OpenSSL")
class HungCertificates(Disks):
    def hang_after_a_lock(self, options: Callable[[Certs], Mapping[str, str | None]]) -> None:
        self.cluster = self.enterContext(Cluster(1, start=False, max_lease=120000))
        self.node = self.cluster[1]
        self.certs = Certs(self, "--node", self.node.address.split(":")[0], "--peer", "test", shared=True)
        self.node.options.update(options(self.certs), http=free_address() if has_http() else None)
        self.flag = self.hanging_flag(self.node, "HUNG_CERTS")
        self.cluster.wait_active(nodes=[self.node.start()])
        with self.node.client() as client:
            self.assertIsInstance(client.cmd("LOCK", "k", "v", 100000), list)
        self.hang()

    def hang(self) -> None:
        self.flag.touch()
        self.node.send_signal(signal.SIGHUP)
        eventually(self.flag.read_text, "the file hangs")

    def is_told(self) -> None:
        """Danger: nothing is revoked or renewed, and nobody learns of it."""
        eventually(lambda: "does its mount hang?" in self.node.log(), "the log says so")
        if has_http():
            self.assertGreaterEqual(scrape(self.node)["locker_reload_hung_seconds", ""], 5)

    def saves_at_a_stop(self) -> None:
        """Danger: it never begins to stop, is killed, and the next start waits for --max-lease."""
        self.node.send_signal(signal.SIGTERM)
        eventually(lambda: "and is saved" in self.node.log(), "the leases are saved", timeout=10)

    def has_the_lock_after_a_kill(self) -> None:
        self.node.kill()
        self.flag.unlink()
        self.cluster.wait_active(nodes=[self.node.start()])
        with self.node.client() as client:
            self.assertEqual(client.cmd("READ", "k", "QUORUM"), b"v")

    def test_of_the_port_for_clients(self) -> None:
        """Danger: the door hangs. If all nodes share the mount, no client gets in by TLS."""
        port = free_address()
        self.hang_after_a_lock(lambda certs: {"tls_listen": port, "tls_cert": certs("node.crt"),
                                              "tls_key": certs("node.key")})
        with TlsClient(port, context(self.certs("ca.crt")), timeout=10) as client:
            self.assertEqual(client.cmd("READ", "k"), b"v")
        self.is_told()
        self.saves_at_a_stop()
        self.assertRaises(ConnectionError, Client, port)
        self.has_the_lock_after_a_kill()

    def test_of_the_links(self) -> None:
        """Danger: the control thread hangs. If all nodes share the mount, none grants a lock a minute later."""
        self.hang_after_a_lock(lambda certs: {"peer_cert": certs("test.locker.crt"), "peer_cacert": certs("ca.crt"),
                                              "peer_key": certs("test.locker.key"), "cluster_secret": None})
        self.is_told()
        self.saves_at_a_stop()
        self.flag.unlink()
        self.assertEqual(self.node.wait_exit(), 0)

    def test_of_the_users(self) -> None:
        """Danger: ACL LOAD is never answered, and nobody learns that a revoked user stays."""
        def write_users(_: Certs) -> dict[str, str]:
            path = Path(self.node.log_path + ".acl")
            path.write_text("user default on nopass ~* +@all\n")
            return {"acl_file": str(path)}

        self.hang_after_a_lock(write_users)
        with self.node.client() as client:
            self.assertIn("does its mount hang?", str(client.cmd("ACL", "LOAD")))
            self.is_told()
            Path(self.node.options["acl_file"]).write_text("user default on nopass ~* +@all\nuser new off\n")
            self.flag.unlink()
            eventually(lambda: client.cmd("ACL", "LOAD") == b"OK", "the mount answers again")
            self.assertIn("user new", str(client.cmd("ACL", "LIST")))
        if has_http():
            self.assertEqual(scrape(self.node)["locker_reload_hung_seconds", ""], 0)
        self.hang()
        self.saves_at_a_stop()
        self.has_the_lock_after_a_kill()


class HungOptions(Disks):
    def setUp(self) -> None:
        super().setUp()
        self.node = self.enterContext(Cluster(1, start=False))[1]
        self.options, self.users = Path(self.node.log_path + ".conf"), Path(self.node.log_path + ".users")
        self.options.write_text("max-clients 50\n")
        self.users.write_text("user default on nopass ~* +@all\n")
        self.flag = self.hanging_flag(self.node, "HUNG_CERTS")
        self.node.start(config=str(self.options), acl_file=str(self.users))
        self.flag.touch()
        self.node.send_signal(signal.SIGHUP)
        eventually(self.flag.read_text, "the file hangs")

    def test_sigterm_ends_the_node(self) -> None:
        """Danger: it takes no further signal, is killed, and the next start waits for --max-lease."""
        self.node.send_signal(signal.SIGTERM)
        self.assertEqual(self.node.wait_exit(timeout=10), 0)

    def test_users_are_read_meanwhile_and_options_afterwards(self) -> None:
        """Danger: a revoked user stays because another file hangs."""
        self.users.write_text("user default on nopass ~* +@all\nuser new off\n")
        self.node.send_signal(signal.SIGHUP)
        eventually(lambda: "2 users of" in self.node.log(), "the users are in force", timeout=10)
        self.assertIn("does its mount hang?", self.node.log())
        self.options.write_text("max-clients 60\n")
        self.flag.unlink()

        def reloads() -> bool:
            self.node.send_signal(signal.SIGHUP)
            return "needs a restart: max-clients" in self.node.log()

        eventually(reloads, "the options are read")


class MustStop(Disks):
    def setUp(self) -> None:
        """The only master is down, and has an old copy of its file. The replica that knows that stands still."""
        super().setUp()
        self.cluster = Cluster(1, max_lease=120000)
        self.addCleanup(self.cluster.abandon)
        master = self.master = self.cluster[1]
        self.replica = self.cluster.add_node()
        self.assertEqual(self.cluster.set_nodes_at_last((1,), (self.replica.id,)), b"OK")
        master.terminate()
        copy = read(state_path(master))
        self.cluster.wait_active(nodes=[master.start()])
        self.cluster.wait_known(self.replica, master)
        self.replica.pause()
        master.kill()
        write(state_path(master), copy)
        self.ports = [master.address]
        if HAS_TLS:
            self.ports.append(free_address())
            certs = Certs(self, "--node", self.ports[1].split(":")[0], shared=True)
            master.options.update(tls_listen=self.ports[1], tls_cert=certs("node.crt"), tls_key=certs("node.key"))

    def votes(self) -> Client:
        client = self.enterContext(self.master.start().client())
        eventually(lambda: isinstance(client.cmd("LOCK", "k", "v", 1000), list), "it votes by the old copy")
        return client

    def refuses_until_its_end(self, flag: Path) -> None:
        """Danger: the kernel accepts clients that nobody answers, and they do not try another node."""
        for port in self.ports:
            with self.assertRaises(ConnectionError):
                eventually(lambda: Client(port).close(), f"{port} refuses", timeout=10, pause=0.1)
        flag.unlink()
        self.assertEqual(self.master.wait_exit(), 1)
        self.assertNotIn("unasked", self.master.log())
        self.cluster.close()

    def test_it_does_not_vote_while_its_disk_hangs(self) -> None:
        """Danger: it knows that it has forgotten locks, and grants their keys until the disk answers."""
        flag = self.hanging_flag(self.master)
        client = self.votes()
        flag.touch()
        self.replica.resume()
        eventually(lambda: "has voted by it" in self.master.log() and flag.read_text(), "the last write hangs")
        with self.assertRaises((Closed, ConnectionError)):
            eventually(lambda: client.cmd("PING") is None, "the shard has closed the connection")
        self.refuses_until_its_end(flag)

    @unittest.skipUnless(HAS_TLS, "built without OpenSSL")
    def test_its_abstention_does_not_wait_for_certificates(self) -> None:
        """Danger: it is killed while their mount hangs, and votes on the members after the next start."""
        flag = self.hanging_flag(self.master, "HUNG_CERTS")
        self.votes()
        flag.touch()
        self.master.send_signal(signal.SIGHUP)
        eventually(flag.read_text, "the certificate hangs")
        self.assertFalse(has_ballot(self.master, AT_PROMISED))
        self.replica.resume()
        eventually(lambda: has_ballot(self.master, AT_PROMISED), "the abstention is written")
        self.refuses_until_its_end(flag)


if __name__ == "__main__":
    main()
