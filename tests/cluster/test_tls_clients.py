#!/usr/bin/env python3
"""Clients that come by TLS: other people's, bad ones, many of them, while certificates change.

Environment, beside the harness': NPM_CLIENTS, as in test_other_clients.py.
"""
import contextlib
import itertools
import os
import pathlib
import re
import shutil
import signal
import socket
import ssl
import struct
import subprocess
import threading
import time

from certs import FAR_AHEAD, LONG_AGO, Certs
from harness import (LOCKERD, PATIENT, Client, Closed, Cluster, Node, RespError, TestCase, as_map,
                     encode, eventually, free_address, main)
from shells import Shell, redis
from test_other_clients import HERE, NPM, missing

NO_TLS = b"-ERR this port speaks TLS: rediss://, redis-cli --tls\r\n"
PLACES = 256
OWN_HOST = free_address().split(":")[0]


def context(cacert, cert=None):
    made = ssl.create_default_context(cafile=cacert)
    if cert:
        made.load_cert_chain(cert + ".crt", cert + ".key")
    return made


class TlsClient(Client):
    def __init__(self, address, tls, session=None, **more):
        super().__init__(address, **more)
        self.sock = tls.wrap_socket(self.sock, server_hostname=address.rsplit(":", 1)[0], session=session)

    def _fill(self):
        try:
            super()._fill()
        except ssl.SSLError as error:
            raise Closed(str(error)) from error


class TlsNode(Node):
    """Listens for TLS as well, with the certificates of the cluster."""

    def __init__(self, *words, **more):
        super().__init__(*words, **more)
        self.tls_address = free_address()

    def command(self, **more):
        certs = self.cluster.certs
        return super().command(**{"tls_listen": self.tls_address, "tls_cert": certs("node.crt"),
                                  "tls_key": certs("node.key"), **self.cluster.options, **more})

    def by_tls(self, cert=None, **more):
        certs = self.cluster.certs
        return TlsClient(self.tls_address, context(certs("ca.crt"), cert and certs(cert)), **more)

    def info(self, name):
        with self.client() as client:
            found = re.search(rb"\b%s:(-?\d+)" % name.encode(), client.cmd("INFO", "locker"))
        return found and int(found[1])


class TlsCluster(Cluster):
    node_class = TlsNode

    def __init__(self, certs, n=1, **options):
        self.certs = certs
        super().__init__(n, **{**PATIENT, **options})


class TlsCase(TestCase):
    certs_words = ()

    def setUp(self):
        super().setUp()
        self.certs = Certs(self, "--node", OWN_HOST, *self.certs_words, shared=True)

    def cluster(self, n=1, **options):
        cluster = TlsCluster(self.certs, n, **options)
        self.addCleanup(cluster.abandon)
        return cluster


class Resets(TlsCase):
    def test_behind_the_handshake(self) -> None:
        """Danger: only the send of the session ticket sees the reset, and a client that is gone gets the lock."""
        with self.cluster() as cluster, cluster[1].client() as living:
            self.granted(living.cmd("LOCK", "held", "gone", 60000))
            received, to_send = ssl.MemoryBIO(), ssl.MemoryBIO()
            tls = context(self.certs("ca.crt")).wrap_bio(received, to_send, server_hostname=OWN_HOST)
            with Client(cluster[1].tls_address).sock as sock:
                while tls.version() is None:
                    try:
                        tls.do_handshake()
                    except ssl.SSLWantReadError:
                        sock.sendall(to_send.read())
                        self.assertTrue(received.write(sock.recv(65536)))
                tls.write(encode("LOCK", "k", "gone", 60000, "WAIT", 60000) + encode("RELEASE", "held", "gone"))
                cluster[1].pause()
                sock.sendall(to_send.read())
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            cluster[1].resume()
            eventually(lambda: living.cmd("READ", "held") is None, "its RELEASE is served")
            self.assertIsNone(living.cmd("READ", "k"))


class OtherClients(TlsCase):
    def test_redis_cli(self):
        if shutil.which("redis-cli") is None:
            self.skipTest("no redis-cli")
        cluster = self.cluster(threads=2)
        host, port = cluster[1].tls_address.split(":")
        for words in (["-h", host, "-p", port, "--tls", "--cacert", self.certs("ca.crt")],
                      ["-u", f"rediss://{host}:{port}", "--insecure"]):
            done = subprocess.run(["redis-cli", *words, "SET", words[0], "v", "NX", "PX", "20000"],
                                  capture_output=True, text=True, timeout=60, check=False)
            self.assertEqual(done.stdout.strip(), "OK", done.stderr)
        cluster.close()

    def test_hiredis(self):
        """By redis-cli, which is built on hiredis and the part of it that speaks TLS. No package has that part as a
        library, neither of Debian 12 nor of conda-forge."""
        cluster = self.cluster(threads=2)
        host, port = cluster[1].tls_address.split(":")
        release = ('"if redis.call(\\"get\\",KEYS[1]) == ARGV[1] then return redis.call(\\"del\\",KEYS[1]) '
                   'else return 0 end"')
        done = subprocess.run(
            ["redis-cli", "-h", host, "-p", port, "--tls", "--cacert", self.certs("ca.crt")],
            input="SET hiredis a NX PX 20000\nSET hiredis b NX PX 20000\nGET hiredis\n"
                  f"EVAL {release} 1 hiredis b\nEVAL {release} 1 hiredis a\nGET hiredis\n",
            capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(done.stdout.splitlines(), ["OK", "", "a", "0", "1", ""], done.stderr)
        cluster.close()

    def test_openssl(self):
        """By each protocol that is served, and by none that is not."""
        cluster = self.cluster()
        for version, served in (("-tls1_3", True), ("-tls1_2", True), ("-tls1_1", False)):
            # Debian's openssl offers TLS 1.1 at its lowest level only.
            done = subprocess.run(
                ["openssl", "s_client", "-connect", cluster[1].tls_address, version, "-quiet",
                 "-verify_return_error", "-CAfile", self.certs("ca.crt"), "-cipher", "DEFAULT:@SECLEVEL=0"],
                input=b"PING\r\nQUIT\r\n", capture_output=True, timeout=60, check=False)
            self.assertEqual(done.stdout == b"+PONG\r\n+OK\r\n", served, done)
        cluster.close()

    def test_redis_py(self):
        cluster = self.cluster()
        host, port = cluster[1].tls_address.split(":")
        for client in (redis.Redis(host=host, port=int(port), ssl=True, ssl_ca_certs=self.certs("ca.crt")),
                       redis.Redis.from_url(f"rediss://{host}:{port}/0?ssl_ca_certs={self.certs('ca.crt')}")):
            lock = client.lock("redis-py", timeout=20)
            self.assertTrue(lock.acquire(blocking=False))
            lock.extend(20)
            lock.release()
            client.close()
        cluster.close()

    def test_node(self):
        libraries = [library for library in ("ioredis", "redis") if missing(library) is None]
        if not libraries:
            self.skipTest(missing("ioredis"))
        cluster = self.cluster()
        for library in libraries:
            with self.subTest(library):
                shell = Shell(self, ["node", os.path.join(HERE, "npm/shell.js"), library,
                                     *cluster[1].tls_address.split(":")],
                              env={**os.environ, "NODE_PATH": os.path.join(NPM, "node_modules"),
                                   "TLS_CA": self.certs("ca.crt")})
                for words in (f"take {library} 20000", "extend 30000", "release"):
                    self.assertEqual(shell.ask(words), "OK")
        cluster.close()


class Ports(TlsCase):
    def test_each_thread_has_one(self):
        """SHARDINFO tells each client the ports of its own kind."""
        cluster = self.cluster(2, threads=3, start=False)
        for node in cluster.nodes:
            node.options["tls_shard_ports"] = free_address().split(":")[1]
            for _ in range(2):
                free_address()
        cluster.start()
        for node in cluster.nodes:
            with node.by_tls() as client, node.client() as plain:
                told = as_map(client.cmd("SHARDINFO"))
                self.assertEqual(told[b"address"], node.tls_address.encode())
                self.assertEqual(as_map(plain.cmd("SHARDINFO"))[b"direct"], [])
            self.assertEqual(len(told[b"direct"]), 3)
            for number, address in enumerate(told[b"direct"]):
                with TlsClient(address.decode(), context(self.certs("ca.crt"))) as direct:
                    self.assertEqual(as_map(direct.cmd("SHARDINFO"))[b"shard"], number)
                    self.granted(direct.cmd("LOCK", f"{node.id}-{number}", "v", 20000))
        cluster.close()

    def test_those_of_one_port_are_shared_out(self):
        cluster = self.cluster(threads=4)
        clients = [cluster[1].by_tls() for _ in range(8)]
        shards = [as_map(client.cmd("SHARDINFO"))[b"shard"] for client in clients]
        self.assertEqual(sorted(shards), sorted([0, 1, 2, 3] * 2))
        for client in clients:
            client.close()
        cluster.close()

    def test_no_port_in_clear(self):
        cluster = self.cluster(start=False, listen="none")
        cluster[1].start()
        with cluster[1].by_tls() as client:
            self.granted(client.cmd("LOCK", "k", "v", 20000))
            port = cluster[1].tls_address.split(":")[1]
            self.assertIn(f"tcp_port:{port}\r\n".encode(), client.cmd("INFO", "server"))
        with self.assertRaises(ConnectionRefusedError):
            cluster[1].client()
        cluster.close()

    def test_who_speaks_the_other_language_is_told(self):
        cluster = self.cluster()
        for said in (b"PING\r\n", b"*1\r\n$4\r\nPING\r\n" * 3000, b"\x16", b"\x16\x04\x01\x00\x10",
                     b"\x16\x03\x01\xff\xff"):
            with Client(cluster[1].tls_address) as client:
                client.send_raw(said)
                if said != b"\x16":
                    self.assertEqual(client.read().text, NO_TLS[1:-2].decode())
                    self.assertTrue(client.at_end())
        with self.assertRaises((ssl.SSLError, OSError)):
            TlsClient(cluster[1].address, context(self.certs("ca.crt")))
        with cluster[1].by_tls() as client:
            self.assertEqual(client.cmd("PING"), b"PONG")
        cluster.close()


class Streams(TlsCase):
    def test_much_at_once(self):
        """More than a record, a turn and a buffer hold, both ways."""
        cluster = self.cluster(threads=2)
        with cluster[1].by_tls() as client:
            value = b"v" * 4000
            for turn in range(3):
                commands = [("SET", f"{turn}-{i}", value, "NX", "PX", 50000) for i in range(500)]
                self.assertEqual(client.pipeline(commands), [b"OK"] * 500)
                self.assertEqual(client.pipeline([("GET", f"{turn}-{i}") for i in range(500)]), [value] * 500)
        cluster.close()

    def test_the_end_of_the_node(self):
        """What runs is answered, whoever waits is told, and half a handshake holds up nothing."""
        cluster = self.cluster()
        half = socket.create_connection(cluster[1].tls_address.split(":"))
        half.sendall(b"\x16\x03\x01")
        with cluster[1].by_tls() as holder, cluster[1].by_tls() as waiter:
            self.granted(holder.cmd("LOCK", "k", "v", 20000))
            waiter.send("LOCK", "k", "w", 20000, "WAIT", 20000)
            cluster[1].wait_waiters(1)
            began = time.monotonic()
            cluster[1].send_signal(signal.SIGTERM)
            self.assertWord(waiter.read(), "NOTREADY")
            self.assertTrue(holder.at_end())
            self.assertEqual(cluster[1].wait_exit(), 0)
            self.assertLess(time.monotonic() - began, 5)
        half.close()
        cluster.close()

    def test_more_clients_than_may_be(self):
        cluster = self.cluster(max_clients=3)
        clients = [cluster[1].by_tls() for _ in range(3)]
        self.assertEqual([client.cmd("PING") for client in clients], [b"PONG"] * 3)
        # In a reserved place, since it is on the same machine.
        with cluster[1].by_tls() as more:
            self.assertEqual(more.cmd("LOCK", "k", "v", 1000).text, "ERR max number of clients reached")
        for client in clients:
            client.close()
        cluster.close()


class ClientCertificates(TlsCase):
    certs_words = ("--client", "ci.example.net", "--client", "gone.example.net", "--client", "other.example.net")

    def users(self, text):
        with open(self.certs("users.acl"), "w", encoding="ascii") as file:
            file.write(text)
        return self.certs("users.acl")

    def refused(self, node, cert):
        """By TLS 1.3 the client is told after its own end of the handshake."""
        try:
            with node.by_tls(cert) as client:
                client.cmd("PING")
        except (ssl.SSLError, OSError, Closed):
            return True
        return False

    def test_they_log_in(self):
        path = self.users("user ci on cert=ci.example.net ~ci:* +@lock\nuser ops on nopass ~* +@all\n")
        cluster = self.cluster(acl_file=path, start=False, tls_clients="ask", tls_cacert=self.certs("ca.crt"))
        cluster[1].start()
        with cluster[1].by_tls("ci.example.net") as client:
            self.assertEqual(client.cmd("ACL", "WHOAMI"), b"ci")
            self.granted(client.cmd("LOCK", "ci:1", "v", 20000))
            self.assertWord(client.cmd("LOCK", "deploy", "v", 20000), "NOPERM")
            self.assertIn(b" user=ci ", client.cmd("CLIENT", "INFO"))
        for cert in (None, "other.example.net"):
            with cluster[1].by_tls(cert) as client:
                self.assertWord(client.cmd("READ", "ci:1"), "NOAUTH")
                self.assertWord(client.cmd("AUTH", "ci", ""), "WRONGPASS")
                self.assertEqual(client.cmd("AUTH", "ops", "any"), b"OK")

        # Another file: who keeps the right stays, whoever loses it goes.
        with cluster[1].by_tls("ci.example.net") as ci, cluster[1].by_tls() as ops:
            ops.cmd("AUTH", "ops", "any")
            self.users("user ci on cert=ci.example.net ~* +@all\nuser ops on nopass ~* +@all\n")
            self.assertEqual(ops.cmd("ACL", "LOAD"), b"OK")
            self.assertEqual(ci.cmd("PING"), b"PONG")
            self.users("user ci on cert=other.example.net ~* +@all\nuser ops on nopass ~* +@all\n")
            self.assertEqual(ops.cmd("ACL", "LOAD"), b"OK")
            self.assertTrue(ci.at_end())
            self.assertEqual(ops.cmd("PING"), b"PONG")
        cluster.close()

    def test_bad_ones_are_refused(self):
        stranger = Certs(self, "--client", "ci.example.net")
        for kind in ("crt", "key"):
            self.certs.replace(f"stranger.{kind}", stranger(f"ci.example.net.{kind}"))
        self.certs.make_dated("late", *LONG_AGO, "DNS:ci.example.net")
        self.certs.make_dated("early", *FAR_AHEAD, "DNS:ci.example.net")
        self.certs.make("--revoke", "gone.example.net")
        cluster = self.cluster(tls_clients="require", tls_cacert=self.certs("ca.crt"), tls_crl=self.certs("ca.crl"))
        node = cluster[1]
        for cert in ("stranger", "late", "early", "gone.example.net", None):
            with self.subTest(cert):
                self.assertTrue(self.refused(node, cert))
        self.assertFalse(self.refused(node, "ci.example.net"))
        eventually(lambda: node.info("tls_handshakes_failed") >= 5, "they are counted")
        self.assertIn("no TLS connection: the certificate is not good", node.log())

        # One that is revoked now comes no more.
        self.certs.make("--revoke", "other.example.net")
        self.assertFalse(self.refused(node, "other.example.net"))
        node.send_signal(signal.SIGHUP)
        eventually(lambda: self.refused(node, "other.example.net"), "it is revoked")
        cluster.close()

    def test_a_ca_can_be_revoked_too(self):
        """Of a department, say, which has lost its key: nobody comes by what it has signed."""
        sub = self.certs.intermediate(self, "sub", "--client", "kit", "--client", "gone", "--revoke", "gone")
        for kind in ("crt", "key"):
            self.certs.replace(f"kit.{kind}", sub(f"kit.{kind}"))
        self.certs.make("--revoke", "gone.example.net")
        cluster = self.cluster(tls_clients="require",
                               tls_cacert=self.certs.join("both.crt", self.certs("ca.crt"), sub("ca.crt")),
                               tls_crl=self.certs.join("both.crl", self.certs("ca.crl"), sub("ca.crl")))
        self.assertFalse(self.refused(cluster[1], "kit"))
        self.assertFalse(self.refused(cluster[1], "ci.example.net"))
        self.certs.make("--revoke", "sub")
        self.certs.join("both.crl", self.certs("ca.crl"), sub("ca.crl"))
        cluster[1].send_signal(signal.SIGHUP)
        eventually(lambda: self.refused(cluster[1], "kit"), "its CA is revoked")
        self.assertFalse(self.refused(cluster[1], "ci.example.net"))
        cluster.close()

    def test_two_cas_of_the_tool_with_their_lists(self):
        """While the CA is changed. Both have the same name, and the new one has revoked nothing yet."""
        self.certs.make("--revoke", "gone.example.net")
        new = Certs(self, "--client", "kit")
        for kind in ("crt", "key"):
            self.certs.replace(f"kit.{kind}", new(f"kit.{kind}"))
        cluster = self.cluster(tls_clients="require",
                               tls_cacert=self.certs.join("both.crt", self.certs("ca.crt"), new("ca.crt")),
                               tls_crl=self.certs.join("both.crl", self.certs("ca.crl"), new("ca.crl")))
        self.assertFalse(self.refused(cluster[1], "kit"))
        self.assertFalse(self.refused(cluster[1], "ci.example.net"))
        self.assertTrue(self.refused(cluster[1], "gone.example.net"))
        self.assertNotIn("has no list", cluster[1].log())
        self.certs.join("both.crl", self.certs("ca.crl"))
        eventually(lambda: "has no list for 1 of the CAs" in cluster[1].log(), "the log tells of the missing list")
        self.assertTrue(self.refused(cluster[1], "kit"))
        self.assertFalse(self.refused(cluster[1], "ci.example.net"))
        cluster.close()

    def test_a_name_is_revoked_with_its_earlier_certificates_and_its_key(self):
        for kind in ("crt", "key"):
            self.certs.replace(f"earlier.{kind}", self.certs(f"ci.example.net.{kind}"))
        for words in ((), ("--revoke", "ci.example.net")):
            os.remove(self.certs("ci.example.net.crt"))
            self.certs.make("--client", "ci.example.net", *words)
        os.remove(self.certs("ci.example.net.crt"))
        self.certs.make("--client", "ci.example.net")
        cluster = self.cluster(tls_clients="require", tls_cacert=self.certs("ca.crt"), tls_crl=self.certs("ca.crl"))
        self.assertTrue(self.refused(cluster[1], "earlier"))
        self.assertFalse(self.refused(cluster[1], "ci.example.net"))
        self.assertNotEqual(*(pathlib.Path(self.certs(f"{name}.key")).read_bytes()
                              for name in ("earlier", "ci.example.net")))
        cluster.close()

    def test_a_list_from_a_fast_clock_counts_at_once(self) -> None:
        self.certs.make("--revoke", "gone.example.net")
        self.certs.age_list(FAR_AHEAD)
        cluster = self.cluster(tls_clients="require", tls_cacert=self.certs("ca.crt"), tls_crl=self.certs("ca.crl"))
        self.assertTrue(self.refused(cluster[1], "gone.example.net"))
        self.assertFalse(self.refused(cluster[1], "ci.example.net"))
        cluster.close()

    def test_an_old_list_still_counts(self):
        self.certs.make("--revoke", "gone.example.net")
        self.certs.age_list()
        cluster = self.cluster(tls_clients="ask", tls_cacert=self.certs("ca.crt"), tls_crl=self.certs("ca.crl"))
        self.assertTrue(self.refused(cluster[1], "gone.example.net"))
        self.assertFalse(self.refused(cluster[1], "ci.example.net"))
        self.assertIn("it still counts, but who was revoked since then is let in", cluster[1].log())
        cluster.close()


class Strangers(TlsCase):
    """Strangers who begin a handshake and do not go on."""

    def half_open(self, node, source, said=b"\x16\x03\x01\x02\x00\x01\x00"):
        host, port = node.tls_address.split(":")
        half = socket.create_connection((host, int(port)), timeout=20, source_address=(source, 0))
        self.addCleanup(half.close)
        half.sendall(said)
        return half

    def closed(self, half):
        half.setblocking(False)
        try:
            return half.recv(1) == b""
        except BlockingIOError:
            return False
        except OSError:
            return True


class Crowds(Strangers):
    def test_the_silent_give_way(self):
        """There are places for so many, and who says nothing there keeps out nobody."""
        cluster = self.cluster()
        node = cluster[1]
        crowd = [self.half_open(node, "127.0.0.9") for _ in range(PLACES + 100)]
        with node.by_tls(timeout=4) as client:  # after 5 s they are closed anyway
            self.assertEqual(client.cmd("PING"), b"PONG")
        # The port has several queues, served in turn, so it need not have waited for all of the crowd.
        eventually(lambda: node.info("tls_handshakes_dropped") > 100, "the others give way as well")
        eventually(lambda: all(map(self.closed, crowd)), "they had their time")
        cluster.close()

    def test_who_says_little_at_a_time_gives_way_too(self):
        cluster = self.cluster()
        crowd = [self.half_open(cluster[1], "127.0.0.9") for _ in range(PLACES)]
        over = threading.Event()

        def drip():
            while not over.wait(0.05):
                for half in crowd:
                    with contextlib.suppress(OSError):
                        half.send(b"\0")
        thread = threading.Thread(target=drip)
        thread.start()
        try:
            time.sleep(0.5)
            with cluster[1].by_tls(timeout=3) as client:  # as patient as liblocker
                self.assertEqual(client.cmd("PING"), b"PONG")
        finally:
            over.set()
            thread.join()
        cluster.close()

    def test_as_many_at_once_as_there_are(self):
        """Who has something to say is not closed for others, however many there are."""
        cluster = self.cluster(threads=2)
        node, tls, done = cluster[1], context(self.certs("ca.crt")), []

        def come():
            for _ in range(2):
                with TlsClient(node.tls_address, tls) as client:
                    done.append(client.cmd("PING"))
        threads = [threading.Thread(target=come) for _ in range(PLACES // 2)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(done, [b"PONG"] * 2 * len(threads))
        self.assertEqual(node.info("tls_handshakes_dropped"), 0)
        cluster.close()

    def test_nobody_has_more_than_five_seconds(self):
        cluster = self.cluster()
        began = time.monotonic()
        halves = [self.half_open(cluster[1], "127.0.0.9"), self.half_open(cluster[1], "127.0.0.9", b"")]
        eventually(lambda: all(map(self.closed, halves)), "they are closed")
        self.assertGreater(time.monotonic() - began, 4.5)
        cluster.close()

    def test_who_has_given_up_has_no_place(self):
        cluster = self.cluster()
        for said in (b"\x16", b"\x16\x03\x01\x02\x00\x01\x00"):
            half = self.half_open(cluster[1], "127.0.0.9", said)
            half.shutdown(socket.SHUT_WR)
            half.settimeout(3)
            self.assertEqual(half.recv(1), b"")
        cluster.close()


class Floods(Strangers):
    """They come as fast as they can. On a busy machine a node gives them less time, and the flood lasts longer."""

    def test_each_port_has_its_turn(self):
        """More come to the one than can be served, and the other goes on."""
        cluster = self.cluster(start=False)
        node, over = cluster[1], threading.Event()
        node.options["tls_shard_ports"] = free_address().split(":")[1]
        cluster.start()
        begun = ssl.MemoryBIO()
        with contextlib.suppress(ssl.SSLWantReadError):
            context(self.certs("ca.crt")).wrap_bio(ssl.MemoryBIO(), begun, server_hostname="x").do_handshake()
        hello = begun.read()

        def crowd():
            while not over.is_set():
                halves = [self.half_open(node, "127.0.0.9", hello) for _ in range(100)]
                for half in halves:
                    half.close()
        threads = [threading.Thread(target=crowd) for _ in range(4)]
        for thread in threads:
            thread.start()
        try:
            time.sleep(1)
            address = f"{OWN_HOST}:{node.options['tls_shard_ports']}"
            with TlsClient(address, context(self.certs("ca.crt")), timeout=5) as client:
                self.assertEqual(client.cmd("PING"), b"PONG")
        finally:
            over.set()
            for thread in threads:
                thread.join()
        cluster.close()

    def test_others_work_meanwhile(self):
        cluster = self.cluster(threads=2)
        node = cluster[1]
        full, over = threading.Event(), threading.Event()

        def crowd():
            halves = []
            for turn in itertools.count():
                if over.is_set():
                    break
                halves.append(self.half_open(node, f"127.0.0.{10 + turn % 20}"))
                if len(halves) > PLACES:
                    halves.pop(0).close()
                    full.set()
        threads = [threading.Thread(target=crowd) for _ in range(2)]
        for thread in threads:
            thread.start()
        try:
            with node.by_tls() as old:
                self.assertTrue(full.wait(60), "more strangers than places have come")
                for turn in range(10):
                    with node.by_tls() as new:
                        self.granted(new.cmd("LOCK", f"k{turn}", "v", 20000))
                    self.assertEqual(old.cmd("PING"), b"PONG")
        finally:
            over.set()
            for thread in threads:
                thread.join()
        cluster.close()


class Changes(TlsCase):
    def serial(self, node):
        with node.by_tls() as client:
            return client.sock.getpeercert()["serialNumber"]

    def new_certificate(self):
        other = Certs(self, "--node", OWN_HOST)
        for name in ("ca.crt", "ca.key"):
            other.replace(name, self.certs(name))
        for name in ("node.crt", "node.key"):
            os.unlink(other(name))
        other.make("--node", OWN_HOST)
        return other

    def test_under_load_nobody_is_closed(self):
        cluster = self.cluster(2, threads=2)
        node = cluster[1]
        clients = [node.by_tls() for _ in range(30)]
        over = threading.Event()
        wrong = []

        def work(client, number):
            try:
                while not over.is_set():
                    for words in (("LOCK", f"k{number}", "v", 20000), ("RELEASE", f"k{number}", "v")):
                        reply = client.cmd(*words)
                        if isinstance(reply, RespError):
                            wrong.append(reply)
                            return
            except (Closed, OSError) as error:
                wrong.append(error)
        threads = [threading.Thread(target=work, args=(client, i)) for i, client in enumerate(clients)]
        for thread in threads:
            thread.start()
        try:
            seen = {self.serial(node)}
            for _ in range(10):
                other = self.new_certificate()
                for name in ("node.key", "node.crt"):
                    self.certs.replace(name, other(name))
                node.send_signal(signal.SIGHUP)
                seen.add(eventually(lambda: {self.serial(node)} - seen, "the new one is shown").pop())
        finally:
            over.set()
            for thread in threads:
                thread.join()
        self.assertEqual(wrong, [])
        self.assertEqual(len(seen), 11)
        self.assertEqual(node.info("tls_reload_errors"), 0)
        self.assertEqual([client.cmd("PING") for client in clients], [b"PONG"] * 30)
        for client in clients:
            client.close()
        cluster.close()

    def test_a_new_one_is_found_by_itself(self):
        """As Kubernetes puts it there: the link to the folder changes."""
        other = self.new_certificate()
        os.symlink(self.certs.folder, self.certs("now"))
        cluster = self.cluster(tls_cert=self.certs("now/node.crt"), tls_key=self.certs("now/node.key"))
        first = self.serial(cluster[1])
        os.symlink(other.folder, self.certs("next"))
        os.replace(self.certs("next"), self.certs("now"))
        eventually(lambda: self.serial(cluster[1]) != first, "the new one is shown")
        cluster.close()

    def test_a_chain_is_not_taken_before_all_of_it_has_begun(self) -> None:
        cluster = self.cluster()
        self.certs.make_dated("early", *FAR_AHEAD)
        with open(self.certs("node.crt"), "ab") as chain:
            chain.write(pathlib.Path(self.certs("early.crt")).read_bytes())
        cluster[1].send_signal(signal.SIGHUP)
        eventually(lambda: "is not good now" in cluster[1].log(), "the chain is refused")
        cluster.close()

    def test_what_is_wrong_changes_nothing(self):
        cluster = self.cluster()
        node = cluster[1]
        first = self.serial(node)
        self.certs.make_dated("late", *LONG_AGO)
        for n, (name, source, why) in enumerate((
                ("node.key", Certs(self)("node.key"), "no key for the certificate"),
                ("node.crt", "/dev/null", "no certificate can be read"),
                ("node.crt", self.certs("late.crt"), "no key for the certificate"),
                ("node.key", self.certs("late.key"), "is not good now"))):
            self.certs.replace(name, source)
            node.send_signal(signal.SIGHUP)
            eventually(lambda n=n: node.info("tls_reload_errors") == n + 1, f"{name} is refused")
            self.assertIn(why, node.log())
            self.assertEqual(self.serial(node), first)
        eventually(lambda: node.info("tls_files_refused") == 1, "the gauge says so")
        cluster.close()


class Tickets(TlsCase):
    certs_words = ("--client", "ci.example.net")

    def goes_on(self, node):
        """Does a client that comes back go on with its session?"""
        tls = context(self.certs("ca.crt"), self.certs("ci.example.net"))
        with TlsClient(node.tls_address, tls) as first:
            first.cmd("PING")
            session = first.sock.session
        with TlsClient(node.tls_address, tls, session=session) as again:
            self.assertEqual(again.cmd("PING"), b"PONG")
            return again.sock.session_reused

    def test_a_client_comes_back(self):
        cluster = self.cluster(2)
        self.assertTrue(self.goes_on(cluster[1]))
        cluster.close()

    def test_not_where_certificates_are_asked_for(self):
        """One that is revoked meanwhile would still be let in."""
        cluster = self.cluster(tls_clients="ask", tls_cacert=self.certs("ca.crt"))
        self.assertFalse(self.goes_on(cluster[1]))
        cluster.close()


class Start(TlsCase):
    def check(self, *words):
        done = subprocess.run([LOCKERD, "--check-config", *words], capture_output=True, text=True,
                              timeout=60, check=False)
        return done.returncode, done.stderr

    def test_a_check_reads_the_files(self):
        right = ["--tls-listen", "7441", "--tls-cert", self.certs("node.crt"), "--tls-key", self.certs("node.key")]
        self.assertEqual(self.check(*right), (0, ""))
        status, why = self.check(*right[:-1], self.certs("ca.key"))
        self.assertEqual(status, 2)
        self.assertIn("ca.key", why)
        status, why = self.check("--tls-listen", "7441")
        self.assertEqual(status, 2)
        self.assertIn("--tls-cert FILE --tls-key FILE", why)

    def test_a_key_of_another_kind_is_refused(self):
        """OpenSSL keeps an RSA key beside an EC certificate, and says that all is well."""
        self.certs.openssl("genpkey", "-algorithm", "RSA", "-out", "rsa.key")
        self.certs.make("--peer", "locker")
        for words in (["--tls-listen", "7441", "--tls-cert", self.certs("node.crt"), "--tls-key"],
                      ["--peer-cacert", self.certs("ca.crt"), "--peer-cert", self.certs("locker.locker.crt"),
                       "--peer-key"]):
            status, why = self.check(*words, self.certs("rsa.key"))
            self.assertEqual(status, 2, why)
            self.assertIn("no key for the certificate can be read from " + self.certs("rsa.key"), why)

    def test_a_slow_key_is_warned_of(self):
        self.certs.openssl("req", "-x509", "-newkey", "rsa:3072", "-nodes", "-keyout", "rsa.key", "-subj", "/CN=x",
                           "-out", "rsa.crt", "-days", "100")
        cluster = self.cluster(tls_cert=self.certs("rsa.crt"), tls_key=self.certs("rsa.key"))
        self.assertIn("rsa.key is an RSA key of 3072 bits", cluster[1].log())
        cluster.close()

    def test_a_certificate_that_has_ended_keeps_no_node_from_starting(self):
        self.certs.make_dated("late", *LONG_AGO)
        cluster = self.cluster(tls_cert=self.certs("late.crt"), tls_key=self.certs("late.key"))
        node = cluster[1]
        eventually(lambda: "late.crt ended" in node.log(), "the log says so")
        self.assertEqual(node.info("tls_server_cert_expires_in_seconds"), 0)
        with self.assertRaises(ssl.SSLCertVerificationError):
            node.by_tls()
        # It runs, so it takes over a better one.
        for kind in ("crt", "key"):
            self.certs.replace(f"late.{kind}", self.certs(f"node.{kind}"))
        node.send_signal(signal.SIGHUP)
        eventually(lambda: node.info("tls_server_cert_expires_in_seconds") > 0, "the new one is in force")
        with node.by_tls() as client:
            self.assertEqual(client.cmd("PING"), b"PONG")
        cluster.close()


if __name__ == "__main__":
    main()
