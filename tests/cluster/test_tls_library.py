#!/usr/bin/env python3
"""The library and the program locker speak TLS with real nodes: commands, locks that are kept over the
death of a node, leaders, and what is said where it cannot be.

Environment, beside the harness': LIBRARY_PROGRAMS, as in test_library.py, LOCKER_BENCH and LOGIN_CROWD.
"""
import contextlib
import json
import os
import pathlib
import resource
import socket
import ssl
import struct
import subprocess
import sys
import tempfile
import threading
import time

from certs import FAR_AHEAD, Certs
from harness import (LOCKER_CLI, PATIENT, Cluster, Node, TestCase, as_map, eventually, free_address,
                     main, put_away)
from test_bench import LOCKER_BENCH
from test_library import PROGRAMS
from shells import Shell

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.append(os.path.join(HERE, "../../bench"))
import logins  # noqa: E402

LOGIN_CROWD = os.environ.get("LOGIN_CROWD", os.path.join(os.path.dirname(LOCKER_BENCH), "login-crowd"))
CERTS = os.path.join(HERE, "../../tools/certs")


def openssl(*words, **more):
    subprocess.run(["openssl", *words], check=True, capture_output=True, **more)


class TlsNode(Node):
    """Beside its plain port, which the harness asks, it has one for TLS."""

    def __init__(self, cluster, number, join=None):
        super().__init__(cluster, number, join)
        self.tls_address = free_address()

    def command(self, **more):
        return super().command(tls_listen=self.tls_address, **more)


class TlsCluster(Cluster):
    node_class = TlsNode

    def tls_addresses(self):
        return ",".join(node.tls_address for node in self.nodes)


class Tls(TestCase):
    def setUp(self):
        super().setUp()
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = folder.name
        host = free_address().split(":", maxsplit=1)[0]
        subprocess.run([CERTS, self.folder, "--node", host], check=True, capture_output=True)
        self.cacert = self.path("ca.crt")
        self.key = self.id().split(".")[-1] + "again" * self.attempt

    def path(self, name):
        return os.path.join(self.folder, name)

    def cluster(self, n=1, **options):
        cluster = TlsCluster(n, **{"tls_cert": self.path("node.crt"), "tls_key": self.path("node.key"),
                                   **PATIENT, **options})
        self.addCleanup(cluster.abandon)
        return cluster

    def node_context(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.path("node.crt"), self.path("node.key"))
        return context

    def environment(self, **env):
        ours = ("LOCKER_AUTH", "LOCKER_CACERT", "LOCKER_NODES")
        return {**{name: value for name, value in os.environ.items() if name not in ours}, **env}

    def locker(self, nodes, *words, **env):
        return subprocess.run([LOCKER_CLI, "--node", nodes, *words], capture_output=True, text=True,
                              timeout=120, check=False, env=self.environment(**env))

    def spawn(self, nodes, *words):
        process = subprocess.Popen(
            [LOCKER_CLI, "--node", nodes, "--cacert", self.cacert, *words], text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
            env=self.environment())
        self.addCleanup(put_away, process)
        return process


class Program(Tls):
    def test_commands(self):
        cluster = self.cluster()
        nodes = cluster.tls_addresses()
        done = self.locker(nodes, "--cacert", self.cacert, "lock", self.key, "me", "20s")
        self.assertEqual(done.returncode, 0, done.stderr)
        done = self.locker(nodes, "read", self.key, LOCKER_CACERT=self.cacert)
        self.assertEqual((done.stdout, done.returncode), ("me\n", 0), done.stderr)
        done = self.locker(nodes, "--insecure", "read", self.key, LOCKER_CACERT="/nowhere")
        self.assertEqual((done.stdout, done.returncode), ("me\n", 0), done.stderr)
        done = self.locker(nodes, "run", "other", "--", LOCKER_CLI, "--node", nodes, "read", self.key,
                           LOCKER_CACERT=self.cacert)
        self.assertEqual((done.stdout, done.returncode), ("me\n", 0), done.stderr)
        cluster.close()

    def test_what_is_wrong_is_said(self):
        cluster = self.cluster()
        node = cluster[1]
        subprocess.run([CERTS, self.path("other")], check=True, capture_output=True)
        for address, words, why in (
                (node.address, ["--cacert", self.cacert], "speaks no TLS at this port"),
                (node.tls_address, [], "this port speaks TLS"),
                (node.tls_address, ["--cacert", self.path("other/ca.crt")],
                 "no CA that is trusted here signed it: see cacert"),
                (node.tls_address, ["--tls"], "no CA that is trusted here signed it: see cacert"),
                (node.tls_address, ["--cacert", self.cacert, "--sni", "lock9.example.net"],
                 "it does not name lock9.example.net but localhost"),
                (node.tls_address, ["--cacert", self.path("none")], "none: No such file")):
            with self.subTest(why):
                done = self.locker(address, *words, "read", self.key)
                self.assertEqual((done.returncode, done.stdout), (4, ""), done.stderr)
                self.assertIn(why, done.stderr)
        for words, why in ((["--cert", "a"], "--cert and --key go together"),
                           (["--insecure", "--cacert", "a"], "leave one of them out"),
                           (["--sni"], "--sni needs a value")):
            done = self.locker(node.tls_address, "read", self.key, *words)
            self.assertEqual(done.returncode, 2, done.stderr)
            self.assertIn(why, done.stderr)
        cluster.close()

    def test_a_certificate_logs_in(self):
        subprocess.run([CERTS, self.folder, "--client", "ci.example.net"], check=True,
                       capture_output=True)
        users = self.path("users.acl")
        with open(users, "w", encoding="ascii") as file:
            file.write("user default on nopass +@watch\nuser ci on cert=ci.example.net ~ci:* +@lock\n")
        cluster = self.cluster(acl_file=users, tls_clients="ask", tls_cacert=self.cacert)
        nodes = cluster.tls_addresses()
        words = ["--cacert", self.cacert, "lock", "ci:a", "me", "20s"]
        done = self.locker(nodes, *words, "--cert", self.path("ci.example.net.crt"), "--key",
                           self.path("ci.example.net.key"))
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn("NOPERM", self.locker(nodes, *words).stderr)
        cluster.close()

    def test_a_name_that_has_a_number(self):
        """`nodes set` comes a second time, by number; the certificate has the name alone."""
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            port = probe.getsockname()[1]
        openssl("req", "-new", "-key", "node.key", "-subj", "/CN=x", "-out", "x.csr", cwd=self.folder)
        with open(self.path("x.ext"), "w", encoding="ascii") as file:
            file.write("subjectAltName=DNS:localhost\n")
        openssl("x509", "-req", "-in", "x.csr", "-CA", "ca.crt", "-CAkey", "ca.key", "-days", "9",
                "-out", "x.crt", "-extfile", "x.ext", cwd=self.folder)
        cluster = TlsCluster(1, start=False, tls_cert=self.path("x.crt"), **PATIENT,
                             tls_key=self.path("node.key"))
        self.addCleanup(cluster.abandon)
        cluster[1].tls_address = f"127.0.0.1:{port}"
        cluster.start()
        done = self.locker(f"localhost:{port}", "--cacert", self.cacert, "nodes", "set", "--masters",
                           "1", "--yes")
        self.assertEqual(done.returncode, 0, done.stderr + done.stdout)
        cluster.close()


class Bench(Tls):
    def test_load_by_tls(self):
        first, _ = (int(free_address().split(":")[1]) for _ in range(2))
        cluster = self.cluster(1, threads=2, tls_shard_ports=first)
        line = [LOCKER_BENCH, "--node", cluster[1].tls_address, "--json", "--warmup", "0",
                "--seconds", "0.1", "--connections", "4"]
        for more in ([], ["--pipeline", "16"], ["--direct"]):
            done = subprocess.run([*line, "--cacert", self.cacert, *more], capture_output=True,
                                  text=True, timeout=60, check=False)
            self.assertEqual((done.returncode, done.stderr), (0, ""))
            self.assertEqual(json.loads(done.stdout)["errors"], {})
        done = subprocess.run([*line, "--tls"], capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn("no CA that is trusted here signed it", done.stderr)
        cluster.close()

    def test_load_with_a_certificate(self) -> None:
        """The CA comes from the environment. Danger: the password beside it goes in clear."""
        folder = os.path.dirname(self.cacert)
        subprocess.run([CERTS, folder, "--client", "load"], check=True, capture_output=True)
        cluster = self.cluster(1, tls_clients="require", tls_cacert=self.cacert)
        line = [LOCKER_BENCH, "--node", cluster[1].tls_address, "--warmup", "0", "--seconds", "0.1"]
        for words, status in ([], 1), (["--cert", f"{folder}/load.crt", "--key", f"{folder}/load.key"], 0):
            done = subprocess.run([*line, *words], env={**os.environ, "LOCKER_CACERT": self.cacert},
                                  capture_output=True, text=True, timeout=60, check=False)
            self.assertEqual(done.returncode, status, done.stderr)
        cluster.close()


class Storm(Tls):
    def test_all_get_through_when_all_come_at_once(self):
        """The node lets in as many as it can serve; it once gave the place of whoever was about to be
        through to the next one, and nobody got through."""
        users = pathlib.Path(self.path("users.acl"))
        logins.write_users(users)
        cluster = self.cluster(acl_file=users, max_clients=1000)
        crowd = logins.Crowd(LOGIN_CROWD, 400, 60000, self.cacert)
        self.addCleanup(put_away, crowd.process)
        storm = crowd.run([cluster[1].tls_address], "LOCK")
        self.assertInTime(storm.early < 400, "handshakes of 400 clients")
        with cluster[1].client() as client:
            self.assertEqual(client.cmd("DBSIZE"), 400)
        crowd.close()
        cluster.close()

    def test_the_kernel_keeps_more_than_one_queue_of_them(self):
        """Whoever found it full was heard seconds later, or reset. What a client says is acknowledged only
        where there is a place."""
        with open("/proc/sys/net/core/somaxconn", encoding="ascii") as file:
            crowd = min(int(file.read()), 4096) + 100
        _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        if hard < crowd + 100:
            self.skipTest(f"{hard} files are too few")
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
        cluster = self.cluster()
        host, port = cluster[1].tls_address.split(":")
        cluster[1].pause()
        clients = [socket.create_connection((host, int(port))) for _ in range(crowd)]
        for client in clients:
            client.sendall(b"\x16")

        def unheard():
            """tcpi_unacked of struct tcp_info."""
            return sum(struct.unpack_from("I", c.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 104), 24)[0] > 0
                       for c in clients)
        eventually(lambda: unheard() == 0, "a place for each client")
        for client in clients:
            client.close()
        cluster[1].resume()
        cluster.close()

    def nice_after_a_handshake(self, node: TlsNode) -> dict[str, int]:
        host, port = node.tls_address.split(":")
        context = ssl.create_default_context(cafile=self.cacert)
        with context.wrap_socket(socket.create_connection((host, int(port)), 60), server_hostname=host) as client:
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            client.sendall(b"PING\r\n")
            self.assertEqual(client.recv(7), b"+PONG\r\n")
        nice = {}
        for task in pathlib.Path(f"/proc/{node.process.pid}/task").iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # a thread has ended
                name, _, fields = (task / "stat").read_text().partition("(")[2].rpartition(")")
                nice[name] = int(fields.split()[16])
        return nice

    def test_only_a_crowd_of_handshakes_gives_way(self) -> None:
        """The dangers: on a busy machine a holder is not back before its lease ends; or strangers hold up all locks."""
        cluster = self.cluster(2)
        node = cluster[1]
        few = self.nice_after_a_handshake(node)
        self.assertEqual((few["door"], few.get("door-crowd")), (few["shard-0"], None))
        eventually(lambda: "door-crowd" in self.nice_after_a_handshake(node), "a crowd", timeout=120, pause=0)
        self.assertGreater(self.nice_after_a_handshake(node)["door-crowd"], few["shard-0"])
        cluster[2].kill()
        eventually(lambda: "door-crowd" not in self.nice_after_a_handshake(node), "its clients are expected", pause=0)
        cluster.close()

    def test_holders_of_saved_leases_are_expected(self) -> None:
        cluster = self.cluster()
        with cluster[1].client() as client:
            self.granted(client.cmd("LOCK", self.key, "me", 20000))
        cluster[1].terminate()
        end = time.monotonic() + 5  # of the 15 s
        cluster[1].start()
        while (threads := self.nice_after_a_handshake(cluster[1])) and time.monotonic() < end:
            self.assertNotIn("door-crowd", threads)
        cluster.close()

    def test_nobody_is_shaken_hands_with_who_has_given_up(self):
        """They wait in the kernel's queue, and the node would have time for nobody else."""
        cluster = self.cluster()
        node = cluster[1]
        host, port = node.tls_address.split(":")
        said = ssl.MemoryBIO()
        hello = ssl.create_default_context(cafile=self.cacert).wrap_bio(
            ssl.MemoryBIO(), said, server_hostname=host)
        self.assertRaises(ssl.SSLWantReadError, hello.do_handshake)
        words = said.read()
        node.pause()
        for _ in range(50):
            with socket.create_connection((host, int(port))) as client:
                client.sendall(words)
        node.resume()
        self.assertEqual(self.locker(node.tls_address, "--cacert", self.cacert, "summary").returncode, 0)
        with node.client() as client:
            info = client.cmd("INFO", "locker").decode()
        self.assertIn("tls_handshakes:1\r\n", info)
        self.assertIn("tls_handshakes_failed:0\r\n", info)
        cluster.close()


class Kept(Tls):
    """Locks stay over the death of the node that their holder was connected to."""

    def assertExtended(self, client, token, seconds):
        """Nobody else gets it for longer than a lease."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            self.assertEqual(as_map(client.cmd("HOLDER", self.key, "QUORUM"))[b"token"], token)
            time.sleep(0.1)

    def test_run(self):
        cluster = self.cluster(3, attempt_time=500)
        run = self.spawn(cluster.tls_addresses(), "run", self.key, "--ttl", "4s", "--", "sh", "-c",
                         "read end")
        with cluster[2].client() as client:
            token = as_map(eventually(lambda: client.cmd("HOLDER", self.key), "it is taken"))[b"token"]
            cluster[1].kill()
            self.assertExtended(client, token, 6)
        _, errors = run.communicate("\n", timeout=60)
        self.assertEqual((errors, run.returncode), ("", 0))
        cluster.close()

    def test_a_renewed_certificate_that_has_not_begun_is_not_shown(self) -> None:
        certs = Certs(self, "--client", "ci")
        certs.make_dated("early", *FAR_AHEAD)
        cluster = self.cluster(3, attempt_time=500, tls_clients="require", tls_cacert=certs("ca.crt"))
        run = self.spawn(cluster.tls_addresses(), "--cert", certs("ci.crt"), "--key", certs("ci.key"),
                         "run", self.key, "--ttl", "20s", "--", "sh", "-c", "echo held; read end")
        self.assertEqual(run.stdout.readline(), "held\n")
        for kind in ("crt", "key"):
            certs.replace(f"ci.{kind}", certs(f"early.{kind}"))
        cluster[1].kill()
        _, errors = run.communicate("\n", timeout=60)
        self.assertEqual((errors, run.returncode), ("", 0))
        with cluster[2].client() as client:
            self.assertIsNone(client.cmd("READ", self.key, "QUORUM"))
        cluster.close()

    def test_elect(self):
        cluster = self.cluster(3, attempt_time=500)
        nodes = cluster.tls_addresses()
        leaders = [self.spawn(nodes, "elect", self.key, "--ttl", "4s", "--id", name, "--", "sh", "-c",
                              "echo leads; read end") for name in "ab"]
        with cluster[2].client() as client:
            token = as_map(eventually(lambda: client.cmd("HOLDER", self.key), "one leads"))[b"token"]
            name = client.cmd("READ", self.key).decode()[0]
            leader = leaders.pop("ab".index(name))
            self.assertEqual(leader.stdout.readline(), "leads\n")  # node 2 may know it before the leader does
            cluster[1].kill()
            self.assertExtended(client, token, 6)
            leader.kill()
            self.assertEqual(leaders[0].stdout.readline(), "leads\n")
            self.assertGreater(as_map(client.cmd("HOLDER", self.key, "QUORUM"))[b"token"], token)
        cluster.close()

    def test_the_threads_of_a_node(self):
        """Each has a port for TLS, which the library finds; its certificate is that of the node."""
        ports = {int(free_address().split(":")[1]) for _ in range(4)}
        cluster = self.cluster(1, threads=4, tls_shard_ports=min(ports))
        shells = [Shell(self, [os.path.join(PROGRAMS, "lock_shell"), cluster.tls_addresses(),
                               f"{self.key}{n}", "900", "extend"],
                        env=self.environment(LOCKER_CACERT=self.cacert)) for n in range(8)]
        for shell in shells:
            self.assertEqual(shell.ask("take 0"), "OK")

        def reached():
            """Ports of threads with a connection."""
            with open("/proc/net/tcp", encoding="ascii") as file:
                rows = [line.split() for line in file.readlines()[1:]]
            return ports & {int(row[1].split(":")[1], 16) for row in rows if row[3] == "01"}
        eventually(lambda: len(reached()) > 1, "extensions come to the threads")
        for shell in shells:
            self.assertEqual((shell.ask("valid"), shell.ask("release")), ("yes", "OK"))
            self.assertEqual(shell.end(), 0)
        cluster.close()


class Relay:
    """TLS in front of a plain port: something like stunnel, that tells who resumed a session."""

    def __init__(self, context, target):
        self.context, self.target = context, target
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = "127.0.0.1:%d" % self.listener.getsockname()[1]
        self.resumed, self.sockets = [], []
        self.shakes_hands = True
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                raw, _ = self.listener.accept()
            except OSError:
                return
            threading.Thread(target=self.serve, args=(raw,), daemon=True).start()

    def serve(self, raw):
        if not self.shakes_hands:
            self.sockets.append(raw)
            return
        try:
            client = self.context.wrap_socket(raw, server_side=True)
        except (OSError, ssl.SSLError):
            return
        self.resumed.append(client.session_reused)
        host, port = self.target.rsplit(":", 1)
        node = socket.create_connection((host, int(port)))
        self.sockets += [client, node]
        threading.Thread(target=self.copy, args=(node, client), daemon=True).start()
        self.copy(client, node)

    @staticmethod
    def copy(source, sink):
        try:
            while data := source.recv(65536):
                sink.sendall(data)
        except (OSError, ssl.SSLError):
            pass
        for end in (source, sink):
            try:
                end.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
        for end in self.sockets:
            try:
                end.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass


class NoNewConnections(Tls):
    """Danger: the first extension waits for a handshake behind a crowd, and the lock is lost beside an idle
    connection."""

    def assert_kept(self, take: str, seconds: float = 3.2) -> None:
        with Cluster(1, **PATIENT) as cluster:
            relay = Relay(self.node_context(), cluster[1].address)
            self.addCleanup(relay.close)
            shell = Shell(self, [os.path.join(PROGRAMS, "lock_shell"), relay.address, self.key, "3000", "extend"],
                          env=self.environment(LOCKER_CACERT=self.cacert))
            self.assertEqual(shell.ask(take), "OK")
            relay.shakes_hands = False
            time.sleep(seconds)
            self.assertEqual((shell.ask("valid"), shell.ask("release")), ("yes", "OK"))
            self.assertEqual(shell.end(), 0)

    def test_a_lock_is_kept(self) -> None:
        self.assert_kept("take 0")

    def test_a_lock_that_was_waited_for_is_kept(self) -> None:
        self.assert_kept("take 10000")

    def test_a_lock_is_released_before_its_first_extension(self) -> None:
        self.assert_kept("take 0", seconds=0)


class Resumed(Tls):
    def test_nodes_with_one_secret_take_one_another_s_tickets(self):
        secret = self.path("cluster.key")
        with open(secret, "wb") as file:
            file.write(subprocess.check_output([LOCKER_CLI, "secret"]))
        cluster = self.cluster(2, cluster_secret=secret)
        context, session = ssl.create_default_context(cafile=self.cacert), None
        for node, resumed in ((cluster[1], False), (cluster[2], True)):
            host, port = node.tls_address.split(":")
            with context.wrap_socket(socket.create_connection((host, int(port))), session=session,
                                     server_hostname=host) as client:
                client.sendall(b"PING\r\n")
                self.assertEqual(client.recv(64), b"+PONG\r\n")
                self.assertEqual(client.session_reused, resumed)
                session = client.session
        cluster.close()

    def test_a_session_goes_on_at_the_next_node(self):
        """Its ticket is good there too, and so is the certificate that it began with."""
        with Cluster(1, **PATIENT) as cluster:
            context = self.node_context()
            relays = [Relay(context, cluster[1].address) for _ in range(2)]
            shell = Shell(self, [os.path.join(PROGRAMS, "lock_shell"),
                                 ",".join(relay.address for relay in relays), self.key, "20000"],
                          env=self.environment(LOCKER_CACERT=self.cacert))
            self.assertEqual((shell.ask("take 0"), shell.ask("release")), ("OK", "OK"))
            self.assertFalse(relays[0].resumed[0])
            relays[0].close()
            self.assertEqual((shell.ask("take 0"), shell.ask("release")), ("OK", "OK"))
            self.assertTrue(all(relays[1].resumed), relays[1].resumed)
            self.assertEqual(shell.end(), 0)
            relays[1].close()


if __name__ == "__main__":
    main()
