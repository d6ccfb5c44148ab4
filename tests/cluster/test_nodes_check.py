#!/usr/bin/env python3
"""`locker nodes check`: may the next master stop?

The danger: a master is `active` and lacks locks. The operator stops another one, and their holders cannot extend them.
"""
import contextlib
import json
import os
import select
import signal
import socket
import subprocess
import time
from unittest import mock

from harness import LOCKER_CLI, PATIENT, Cluster, Node, TestCase, background, eventually, free_address, main
from networks import ProxiedCluster, split
from test_tls_nodes import Secured, new_secret
from test_users import KIT, Guarded, digest

DONE, REFUSED, USAGE, NOT_NOW, UNREACHABLE = range(5)
KEYS = [f"k{i}" for i in range(50)]
TO_AND_FROM_3 = [(1, 3), (3, 1), (2, 3), (3, 2)]


def check(nodes: str, *words: str) -> tuple[int, str]:
    done = subprocess.run([LOCKER_CLI, "--node", nodes, "nodes", "check", *words], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=100, check=False)
    return done.returncode, done.stdout


def relay(listener: socket.socket, node: socket.socket, old: bytes, new: bytes, true_replies: int) -> None:
    """Pass one connection on to @node. Of its replies that have @old, all but the first few get @new instead."""
    listener.settimeout(60)
    with listener.accept()[0] as client, contextlib.suppress(ConnectionError):
        while ready := select.select([client, node], [], [], 60)[0]:
            data = ready[0].recv(1 << 20)
            if not data:
                return
            true_replies -= old in data
            (client if ready[0] is node else node).sendall(data.replace(old, new) if true_replies < 0 else data)


def refuse_slowly(listener: socket.socket) -> None:
    listener.settimeout(5)
    with listener.accept()[0] as client:  # together longer than --timeout, so that a look goes on without it
        time.sleep(0.4)
        client.sendall(b"%1\r\n+server\r\n+locker\r\n")
        time.sleep(1)
    while True:
        with listener.accept()[0] as client, contextlib.suppress(ConnectionError):
            client.recv(1 << 16)
            time.sleep(0.1)
            client.sendall(b"-WRONGPASS invalid username-password pair\r\n")


class Checking(TestCase):
    def says(self, expected: int, part: str, nodes: str, *words: str) -> None:
        status, text = check(nodes, *words)
        self.assertIn(part, text)
        self.assertEqual(status, expected)

    def agrees(self, cluster: Cluster) -> None:
        """By the reports of the masters alone: their lists of locks would make up for a wrong one."""
        self.says(DONE, "none reports missing locks", cluster.addresses(), "--wait", "1m", "--quick")

    def objects(self, cluster: Cluster, part: str) -> None:
        status, _ = eventually(lambda: part in (said := check(cluster.addresses()))[1] and said, part, pause=0.3)
        self.assertEqual(status, NOT_NOW)


class NodesCheck(Checking):
    def all_keys(self, cluster: Cluster, verb: str, lease_ms: int = 60000) -> None:
        with cluster[1].client() as holder:
            for reply in holder.pipeline([(verb, key, "holder", lease_ms) for key in KEYS]):
                self.granted(reply)

    def test_it_waits_for_the_repair_after_a_partition(self) -> None:
        with ProxiedCluster(3, threads=2, **PATIENT) as cluster:
            cluster.start()
            self.agrees(cluster)
            # A second comparison begins some seconds late.
            cluster.reset(TO_AND_FROM_3)
            eventually(lambda: cluster[3].log().count("may have lost messages") >= 4, "a first comparison")
            cluster.cut(TO_AND_FROM_3, "drop")
            self.all_keys(cluster, "LOCK")
            cluster.reset(TO_AND_FROM_3)
            self.objects(cluster, "master 1 sees master 3 as down")
            cluster.heal()
            cluster.reset(TO_AND_FROM_3)
            self.agrees(cluster)
            cluster[2].kill()
            self.all_keys(cluster, "EXTEND")
            self.says(NOT_NOW, "master 2 does not answer", cluster.addresses())

    def test_a_link_that_is_missing_or_has_just_come_back(self) -> None:
        """One link makes a peer `active`. One that comes between STATS and NODES shows only in the next STATS."""
        cases = ((b"links\r\n:2", b"links\r\n:1", 0, "master 3 has 1 of 2 links to master 1"),
                 (b"comparing\r\n:0", b"comparing\r\n:1", 1, "master 3 looks for locks"))
        with Cluster(3, threads=2) as cluster:
            for old, new, true_replies, reason in cases:
                self.agrees(cluster)
                address = free_address()
                with self.subTest(reason), socket.create_server(split(address)) as listener, \
                        cluster[3].client() as third:
                    join = background(relay, listener, third.sock, old, new, true_replies)
                    status, text = check(f"{cluster[1].address},{cluster[2].address},{address}", "--quick")
                    join()
                    self.assertEqual(status, NOT_NOW)
                    self.assertInTime(reason in text, f"heartbeats, or the reason is wrong: {text}")

    def test_long_values_beside_a_low_output_limit(self) -> None:
        with Cluster(3, threads=1, slots=1, output_limit="1M", **PATIENT) as cluster, cluster[1].client() as holder:
            for i in range(400):
                self.granted(holder.cmd("LOCK", f"k{i}", "v" * 4096, 60000))
            self.says(DONE, "has a copy to spare", cluster.addresses(), "--wait", "30s")

    def test_it_does_not_ask_for_hot_keys(self) -> None:
        """Danger: HOT costs a far operator a third of the short look, and counts as denied to a user with few keys."""
        address = free_address()
        with Cluster(3) as cluster, socket.create_server(split(address)) as listener, cluster[3].client() as third:
            self.agrees(cluster)
            join = background(relay, listener, third.sock, b"$3\r\nHOT\r\n", b"$4\r\nQUIT\r\n", 0)
            nodes = f"{cluster[1].address},{cluster[2].address},{address}"
            self.says(DONE, "may stop", nodes, "--quick", "--wait", "10s")
            join()

    def test_it_objects_to_a_master_that_could_not_come_back(self) -> None:
        with Cluster(3) as cluster:
            self.agrees(cluster)
            for field, part in ((b"+tls_files_refused\r\n:1", "master 3 cannot use a file"),
                                (b"+tls_peer_cert_expires_in_seconds\r\n:0", "--peer-cert of master 3 has ended")):
                address = free_address()
                with socket.create_server(split(address)) as listener, cluster[3].client() as third:
                    join = background(relay, listener, third.sock, b"$7\r\nwaiters\r\n:0", field, 0)
                    self.says(NOT_NOW, part, f"{cluster[1].address},{cluster[2].address},{address}", "--quick")
                    join()

    def test_an_address_that_hangs_leaves_no_old_verdict(self) -> None:
        host, port = free_address().split(":")
        with Cluster(3) as cluster, socket.create_server((host, int(port))) as silent:
            self.agrees(cluster)
            join = background(check, f"{cluster.addresses()},{host}:{port}", "--timeout", "3s")
            silent.settimeout(60)
            with silent.accept()[0]:
                asked = time.monotonic()
                time.sleep(0.3)
                cluster[2].kill()
                self.assertInTime(time.monotonic() - asked < 2, "the kill")
                self.assertEqual(join()[0], NOT_NOW)

    def test_a_master_without_room_counts_again_when_those_leases_are_over(self) -> None:
        with Cluster(3, start=False, max_lease=3000, **PATIENT) as cluster:
            cluster[3].options["max_leases"] = 10
            cluster.start()
            self.all_keys(cluster, "LOCK", 1000)
            self.objects(cluster, "master 3 may lack locks")
            self.agrees(cluster)

    def test_a_master_that_cannot_write_its_file(self) -> None:
        with Cluster(3) as cluster:
            self.agrees(cluster)
            self.says(NOT_NOW, "master 2 was not asked", cluster[1].address)
            cluster[3].break_disk()
            with cluster[1].client() as client, cluster[3].client() as third:
                client.send("SETNODES", "MAXLEASE", 7200000)
                eventually(lambda: b"lacking_ms:0" not in third.cmd("INFO"), "it is reported")
            self.assertEqual(check(cluster.addresses())[0], NOT_NOW)
            cluster[3].mend_disk()
            self.objects(cluster, "master 3 may lack locks")

    def test_it_objects_while_the_members_change(self) -> None:
        """The step waits for a master that hangs. The change is named before that master is."""
        with Cluster(3, **PATIENT) as cluster, cluster[1].client() as operator:
            cluster.add_node()
            cluster[3].pause()
            operator.send("SETNODES", "MASTERS", 1, 2, 3, 4)
            status, _ = eventually(
                lambda: "the members are changing" in (said := check(cluster[1].address))[1] and said, "it objects")
            self.assertEqual(status, NOT_NOW)

    def test_it_does_not_wait_for_two_clusters_to_become_one(self) -> None:
        with Cluster(1) as one, Cluster(1, cluster="other") as other:
            self.says(NOT_NOW, "names two clusters", f"{one.addresses()},{other.addresses()}", "--wait", "1h")

    def test_no_master_to_spare_no_node_and_wrong_words(self) -> None:
        with Cluster(2) as cluster:
            self.says(REFUSED, "it takes three", cluster.addresses(), "--wait=1h")
            self.assertEqual(json.loads(check(cluster.addresses(), "--json")[1])["outcome"], "refused")
        self.says(UNREACHABLE, "no node answers", free_address())
        self.says(USAGE, "--wait TIME", free_address(), "--wait", "soon")
        self.says(USAGE, "--wait TIME", free_address(), "--quick", "--wait")


class Secrets(Checking, Secured):
    def load(self, node: Node, *lines: str) -> None:
        self.write(f"secret{node.id}", *lines)
        said = node.log().count("read again")
        node.send_signal(signal.SIGHUP)
        eventually(lambda: node.log().count("read again") > said, "the file is read again")

    def test_it_objects_to_secrets_that_do_not_go_together(self) -> None:
        """Danger: the links are up, so all looks well. But the master that restarts is kept out."""
        cluster = self.make(**PATIENT)
        old, new = new_secret(), new_secret()
        self.secure(old)
        cluster.start()
        for lines in (new,), (new, old):
            self.load(cluster[3], *lines)
            self.objects(cluster, "master 1 and node 3 have different secrets")
        top = [LOCKER_CLI, "--node", cluster.addresses(), "top", "--once", "--interval", "200ms"]
        self.assertIn("node 3: other secrets than node 1", subprocess.check_output(top, text=True, timeout=60))
        # The steps of the manual are safe at each moment.
        for lines in (old, new), (new, old), (new,):
            for node in reversed(cluster.nodes):
                self.load(node, *lines)
                self.agrees(cluster)
        self.assertNotIn("other secrets", subprocess.check_output(top, text=True, timeout=60))
        cluster.close()


class Logins(Checking, Guarded):
    def test_it_does_not_wait_for_a_right_that_the_user_lacks(self) -> None:
        nodes = self.cluster(1).addresses()
        for login, part in ("ops:wrong", "WRONGPASS"), ("", "NOAUTH"), (f"kit:{KIT}", "NOPERM"):
            with self.subTest(part), mock.patch.dict(os.environ, LOCKER_AUTH=login):
                self.says(UNREACHABLE, part, nodes, "--wait", "1h")

    def test_a_user_who_may_only_lock_cannot_try_secrets(self) -> None:
        path = os.path.join(os.path.dirname(self.path), "secret")
        with open(path, "w", encoding="ascii") as file:
            file.write(new_secret())
        node = self.cluster(1, cluster_secret=path)[1]
        with node.client() as ops, node.client("kit", KIT) as kit:
            self.assertRegex(ops.cmd("INFO"), rb"\nsecret_ids:[0-9a-f]{8}\r")
            self.assertNotIn(b"secret_ids", kit.cmd("INFO"))

    def test_a_user_who_may_only_watch_hears_what_was_not_checked(self) -> None:
        with open(self.path, "a", encoding="utf-8") as users:
            users.write(f"user watcher on {digest(KIT)} +@watch\n")
        nodes = self.cluster(3).addresses()
        with mock.patch.dict(os.environ, LOCKER_AUTH=f"watcher:{KIT}"):
            self.says(DONE, "their locks were not compared", nodes, "--wait", "1m")

    def test_a_node_that_has_hung_is_heard_when_it_refuses(self) -> None:
        """It lets the first question wait, and is never as quick as a look that does not wait for it."""
        address = free_address()
        with socket.create_server(split(address)) as listener:
            background(refuse_slowly, listener)
            self.says(UNREACHABLE, "WRONGPASS", address, "--timeout", "500ms", "--wait", "1h")

    def test_it_waits_while_only_some_nodes_refuse_the_user(self) -> None:
        """Those that are away may come back with another file of users."""
        nodes = f"{self.cluster(1).addresses()},{free_address()}"
        began = time.monotonic()
        self.says(UNREACHABLE, "no node answers", nodes, "--wait", "1s")
        self.assertGreater(time.monotonic() - began, 1)


if __name__ == "__main__":
    main()
