#!/usr/bin/env python3
"""Nodes that speak TLS with one another: who gets in, and the ways there and to another secret while the
cluster is in use."""
import os
import secrets
import signal
import socket
import subprocess

from certs import LONG_AGO, Certs
from harness import (LOCKER_CLI, LOCKERD, PATIENT, Cluster, RespError, TestCase, eventually, main, node_rows,
                     port_of_all_addresses)
from load import OPTIONS, Keeper, Load
from released import released
from test_upgrade import AnyCluster


def new_secret():
    done = subprocess.run([LOCKER_CLI, "secret"], capture_output=True, text=True, timeout=60, check=True)
    return done.stdout.strip()


def links_by_tls(node):
    """{id: are all links of @node to it by TLS?}, of those that are linked."""
    with node.client() as client:
        rows = node_rows(client)
    return {i: row[b"tls"] == row[b"links"] for i, row in rows.items() if row[b"links"] > 0}


class Secured(TestCase):
    def write(self, name, *lines):
        """The file of a node with its secrets; it replaces the one before at once."""
        path = os.path.join(self.cluster.dir, name)
        with open(path + ".new", "w", encoding="ascii") as file:
            file.write("".join(line + "\n" for line in lines))
        os.replace(path + ".new", path)
        return path

    def make(self, n=3, kind=Cluster, **options):
        self.cluster = kind(n, start=False, **options)
        self.addCleanup(self.cluster.abandon)
        return self.cluster

    def secure(self, secret, nodes=None, **more):
        for node in nodes or self.cluster.nodes:
            node.options.update(cluster_secret=self.write(f"secret{node.id}", secret), **more)

    def assert_said(self, node, *parts):
        for part in parts:
            eventually(lambda part=part: part in node.log(), f"node {node.id} says: {part}\n")


class WhoGetsIn(Secured):
    def test_with_the_secret(self):
        cluster = self.make(threads=2, **PATIENT)
        self.secure(new_secret())
        cluster.start()
        for node in cluster.nodes:
            others = {n.id: True for n in cluster.nodes if n is not node}
            self.assertEqual(links_by_tls(node), others)
            self.assertNotIn("warn", node.log())
        with cluster[3].client() as client:
            self.granted(client.cmd("LOCK", "k", "me", 20000))
            info = client.cmd("INFO", "peers", "locker")
        self.assertRegex(info, rb"peer1:[^\n]*,tls=2\r")
        self.assertIn(b"tls_reload_errors:0\r\n", info)
        # A node that joins needs it as well.
        more = cluster.add_node(start=False)
        self.secure(secrets.token_hex(32), [more])
        more.spawn()
        self.assert_said(more, "it does not know the secret of this node: give both the same")
        self.assert_said(cluster[1], "it has another secret than this node: give both the same")
        more.kill()
        with open(cluster[1].options["cluster_secret"], encoding="ascii") as file:
            self.secure(file.read().strip(), [more])
        more.start()
        cluster.wait_known(more, cluster[1])
        self.assertEqual(cluster.set_nodes_at_last((1, 2, 3, 4)), b"OK")
        cluster.wait_active()
        self.assertTrue(links_by_tls(more)[3])
        cluster.close()

    def kept_out(self, node, said_there, said_here):
        """The cluster goes on, @node takes no part, and both logs say what to do."""
        cluster = self.cluster
        others = [n for n in cluster.nodes if n is not node]
        for other in cluster.nodes:
            other.spawn()
        for other in cluster.nodes:
            other.wait_ready()
        cluster.wait_active(nodes=others)
        # Who has the greater id dials.
        self.assert_said(node, said_there)
        self.assert_said(others[0], said_here)
        with others[0].client() as client:
            self.granted(client.cmd("LOCK", "k", "me", 20000))
            self.assertEqual(node_rows(client)[node.id][b"state"], b"down")
        with node.client() as client:
            self.assertIsInstance(client.cmd("LOCK", "other", "me", 20000), RespError)
        cluster.close()

    def test_another_secret(self):
        self.make()
        self.secure(new_secret())
        self.secure(new_secret(), [self.cluster[3]])
        self.kept_out(self.cluster[3],
                      "no TLS with it: it does not know the secret of this node: give both the same "
                      "--cluster-secret file",
                      "no TLS with it: it has another secret than this node: give both the same "
                      "--cluster-secret file")

    def test_no_secret(self):
        self.make()
        self.secure(new_secret(), self.cluster.nodes[:2])
        self.kept_out(self.cluster[3],
                      "it requires TLS: start this node with the --cluster-secret file",
                      "speaks no TLS, which this node requires: give it the same --cluster-secret file")

    def test_no_secret_and_it_is_dialled(self):
        self.make()
        self.secure(new_secret(), self.cluster.nodes[1:])
        self.kept_out(self.cluster[1],
                      "it speaks TLS, and this node does not: start this one with the --cluster-secret",
                      "it closed the connection: give it the same --cluster-secret file")

    def test_certificates(self):
        cluster = self.make(**PATIENT)
        certs = Certs(self, *(word for i in (1, 2, 3) for word in ("--peer", f"{i}.test")))
        # Node 3 dials, and its certificate is for servers only, as that of a public CA would be.
        certs.openssl("req", "-new", "-key", "3.test.locker.key", "-subj", "/CN=x", "-out", "3.csr")
        certs.openssl("x509", "-req", "-in", "3.csr", "-CA", "ca.crt", "-CAkey", "ca.key", "-days", "9",
                      "-out", "3.test.locker.crt", "-extfile", "/dev/stdin",
                      input=b"subjectAltName=DNS:3.test.locker\nextendedKeyUsage=serverAuth\n")
        for node in cluster.nodes:
            name = certs(f"{node.id}.test.locker")
            node.options.update(peer_cert=name + ".crt", peer_key=name + ".key",
                                peer_cacert=certs("ca.crt"))
        cluster.start()
        self.assertEqual(links_by_tls(cluster[1]), {2: True, 3: True})
        with cluster[1].client() as client:
            self.assertIn(b"tls_peer_cert_expires_in_seconds:", client.cmd("INFO", "locker"))
        # Another node's certificate: it would not start.
        cluster[3].terminate()
        cluster[3].options["id"] = 2
        cluster[3].spawn()
        self.assertEqual(cluster[3].wait_exit(), 2)
        self.assertIn("it needs the DNS name 2.test.locker or *.test.locker", cluster[3].log())
        cluster.close()

    def test_a_certificate_that_has_ended(self):
        """It keeps a node from the others, not from starting; a new one is taken over."""
        cluster = self.make(**PATIENT)
        certs = Certs(self, "--peer", "test")
        certs.make_dated("old", *LONG_AGO, "DNS:3.test.locker")
        certs.openssl("x509", "-in", "old.crt", "-out", "three.crt")
        for node in cluster.nodes:
            name = certs("test.locker") if node.id != 3 else certs("three")
            node.options.update(peer_cert=name + ".crt", peer_key=certs("test.locker.key"),
                                peer_cacert=certs("ca.crt"))
        cluster[3].options.update(peer_key=certs("old.key"))
        for node in cluster.nodes:
            node.spawn()
        for node in cluster.nodes:
            node.wait_ready()
        self.assert_said(cluster[3], "three.crt ended", ": its log says why")
        self.assert_said(cluster[1], "the certificate is not good: certificate has expired")
        certs.replace("old.key", certs("test.locker.key"))
        certs.replace("three.crt", certs("test.locker.crt"))
        cluster[3].send_signal(signal.SIGHUP)
        cluster.wait_active()
        cluster.close()

    def test_strangers(self):
        """Half a handshake, garbage and plain hellos, more of them than there is room for, keep no
        node out and stop none."""
        cluster = self.make(**PATIENT)
        self.secure(new_secret())
        cluster.start()
        host, port = cluster[1].peer_address.rsplit(":", 1)
        hello = bytes.fromhex("160301020001000100fc0303") + bytes(100)
        words = (b"", hello, b"\x16", b"\x16\x03\x01\xff\xff" + bytes(600), b"GET / HTTP/1.1\r\n\r\n",
                 b"locker\r\n" + (5).to_bytes(4, "little") + b"\x01\x00\x02\x02\x00")
        strangers = []
        for i in range(200):
            stranger = socket.create_connection((host, int(port)), timeout=20)
            self.addCleanup(stranger.close)
            try:
                stranger.sendall(words[i % len(words)])
            except OSError:
                pass
            strangers.append(stranger)
        cluster[3].kill()
        cluster[3].start()
        cluster.wait_active()
        self.assertEqual(links_by_tls(cluster[3]), {1: True, 2: True})
        self.assertTrue(cluster[1].running())
        cluster.close()


class Start(Secured):
    def test_a_wrong_file_is_refused_with_its_line(self):
        cluster = self.make(1)
        self.secure("short")
        cluster[1].spawn()
        self.assertEqual(cluster[1].wait_exit(), 2)
        self.assertIn("secret1:1: this secret has 5 characters, and 32 to 512 are allowed: `locker secret` "
                      "makes one", cluster[1].log())
        done = subprocess.run([LOCKERD, "--check-config", "--cluster-secret", "/nowhere"],
                              capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual((done.returncode, done.stdout), (2, ""))
        self.assertIn("/nowhere: No such file or directory", done.stderr)

    def test_open_ports(self):
        """A port of nodes that strangers can reach is no danger where they need a secret."""
        cluster = self.make(1)
        cluster[1].options.update(peer_listen=f"0.0.0.0:{port_of_all_addresses()}")
        for secret, opened in ((None, b"peers"), (new_secret(), b"none")):
            if secret:
                self.secure(secret)
            cluster[1].start()
            with cluster[1].client() as client:
                self.assertIn(b"open:" + opened + b"\r\n", client.cmd("INFO", "locker"))
            cluster[1].terminate()  # it may answer a client before it has warned, but it does not end before
            self.assertEqual("`locker secret`, --cluster-secret" in cluster[1].log(), secret is None)


class Unasked(Secured):
    def test_a_node_notices_each_step_to_another_secret(self) -> None:
        """Danger: without a SIGHUP the old secret still lets a node in, or the new one does not."""
        cluster = self.make(2, **PATIENT)
        watcher, other = cluster.nodes
        old, new = new_secret(), new_secret()
        self.secure(old)
        cluster.start()
        for count, lines in enumerate(((old, new), (new, old), (new,)), 1):
            self.write("secret1", *lines)
            eventually(lambda: watcher.log().count("read again") == count, "the file is read again", 60, pause=0.2)
        other.kill()
        other.start()
        self.assert_said(watcher, "it has another secret than this node")
        self.write("secret2", new)
        other.send_signal(signal.SIGHUP)
        cluster.wait_active()
        cluster.close()


class UnderLoad(Secured):
    def restart(self, node, how):
        if how == "kill":
            node.kill()
        else:
            self.assertEqual(node.terminate(), 0)
        node.start()
        self.cluster.wait_active()

    def judge(self, load, keeper):
        self.assertEqual(load.judged(), [])
        for node in self.cluster.nodes:
            self.assertEqual(keeper.wrong(node), [])

    def test_from_plain_to_tls(self):
        """By `allow`, from nodes of the released version, which know no TLS."""
        cluster = self.make(kind=AnyCluster, **OPTIONS)
        for node in cluster.nodes:
            node.program = released()
        cluster.start()
        keeper = Keeper(cluster[1], 50)
        load = Load(cluster, clients=24)
        self.addCleanup(load.close)
        load.begin()
        secret = new_secret()
        for node, how in zip(cluster.nodes, ("stop", "kill", "stop")):
            self.secure(secret, [node], peer_tls="allow")
            node.program = None
            load.during(f"node {node.id} allows TLS", self.restart, node, how)
            self.assert_said(node, "--peer-tls allow: whoever reaches")
            load.more()
        for node in cluster.nodes:
            eventually(lambda node=node: list(links_by_tls(node).values()) == [True, True],
                       f"node {node.id} has TLS with all", 30)
        for node, how in zip(cluster.nodes, ("kill", "stop", "kill")):
            node.options["peer_tls"] = None
            load.during(f"node {node.id} requires TLS", self.restart, node, how)
            self.assertEqual(list(links_by_tls(node).values()), [True, True])
            load.more()
        self.judge(load, keeper)
        cluster.close()

    def test_another_secret_in_three_steps(self):
        """No link ends, and a node that starts in between gets in."""
        cluster = self.make(**OPTIONS)
        old, new = new_secret(), new_secret()
        self.secure(old)
        cluster.start()
        keeper = Keeper(cluster[1], 50)
        load = Load(cluster, clients=24)
        self.addCleanup(load.close)
        load.begin()
        ups = {node.id: node.log().count(" up (") for node in cluster.nodes}
        for lines in ((old, new), (new, old), (new,)):
            for node in cluster.nodes:
                self.write(f"secret{node.id}", *lines)
                said = node.log().count("read again")
                node.send_signal(signal.SIGHUP)
                eventually(lambda: node.log().count("read again") > said, "the file is read again", 60)
            load.more()
        self.assertEqual({node.id: node.log().count(" up (") for node in cluster.nodes}, ups)
        for node in cluster.nodes:
            self.restart(node, "kill")
        # A file that is wrong changes nothing.
        self.write("secret3", "oops")
        cluster[3].send_signal(signal.SIGHUP)
        self.assert_said(cluster[3], "secret3:1: this secret has 4 characters", "stays in force")
        with cluster[3].client() as client:
            eventually(lambda: b"tls_reload_errors:1\r\n" in client.cmd("INFO", "locker"), "it counts")
            eventually(lambda: b"tls_files_refused:1" in client.cmd("INFO", "locker"), "it lasts")
            self.write("secret3", new)
            cluster[3].send_signal(signal.SIGHUP)
            eventually(lambda: b"tls_files_refused:0" in client.cmd("INFO", "locker"), "it is mended")
        cluster[1].kill()
        cluster[1].start()
        cluster.wait_active()
        self.judge(load, keeper)
        cluster.close()


if __name__ == "__main__":
    main()
