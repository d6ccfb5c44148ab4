#!/usr/bin/env python3
"""The program lockerd as those treat it who keep it alive: its options, limits and signals."""
import fcntl
import os
import re
import signal
import subprocess
import tempfile

from harness import LOCKER_CLI, LOCKERD, Cluster, RespError, TestCase, as_map, eventually, main


def check(*words):
    """(exit status, stdout, stderr) of --check-config with @words behind it."""
    done = subprocess.run([LOCKERD, "--check-config", *map(str, words)], capture_output=True,
                          text=True, timeout=60, check=False)
    return done.returncode, done.stdout, done.stderr


class CheckConfig(TestCase):
    def setUp(self):
        super().setUp()
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.path = os.path.join(folder.name, "locker.conf")

    def write(self, text):
        with open(self.path, "w", encoding="utf-8") as file:
            file.write(text)

    def test_says_what_would_be_used_and_from_where(self):
        self.write("id: 3\nmax-lease = 1.5 min\nthreads 1\n")
        status, out, err = check(self.path, "--slots", 8)
        self.assertEqual((status, err), (0, ""))
        self.assertRegex(out, rf"(?m)^id 3 +# {self.path}:1$")
        self.assertRegex(out, rf"(?m)^max-lease 90s +# {self.path}:2$")
        self.assertRegex(out, r"(?m)^slots 8 +# command line$")
        self.assertRegex(out, r"(?m)^cluster locker +# default$")
        self.write(out)
        self.assertEqual(check(self.path)[0], 0, "it reads what it has printed")

    def test_names_the_line_that_is_wrong(self):
        self.write("id 3\nmax-lease soon\n")
        status, out, err = check(self.path)
        self.assertEqual((status, out), (2, ""))
        self.assertRegex(err, rf"{self.path}:2: max-lease soon: .*like 500ms")

    def test_names_the_line_that_does_not_go_with_the_rest(self):
        for text, place in (("threads 1\nmasters 1=127.0.0.1:7501\n", "2: --masters needs --id"),
                            ("op-timeout 1s\n", "1: --op-timeout 1000 ms is below"),
                            ("\nattempt-time 2s\nop-timeout 3s\n", "3: --op-timeout 3000 ms"),
                            ("slots 4\nshard-ports 65000\nlisten none\n", "2: --shard-ports")):
            self.write(text)
            status, out, err = check(self.path)
            self.assertEqual((status, out), (2, ""))
            self.assertIn(f"{self.path}:{place}", err)
        self.write("slots 4\n")
        self.assertIn(f"{self.path}:1: --threads 5", check(self.path, "--threads", 5)[2])

    def test_tells_of_a_node_that_is_none_of_the_masters(self):
        """The same file on three machines, and `id` was forgotten on one."""
        self.write("id 255\nmasters 1=10.0.0.1:7501,2=10.0.0.2:7501,3=10.0.0.3:7501\n")
        self.assertIn("id 255 is none of masters", check(self.path)[1])
        self.assertNotIn("none of masters", check(self.path, "--id", 2)[1])


def field(client, name):
    return int(re.search(rb"(?m)^%s:(\d+)" % name.encode(), client.cmd("INFO"))[1])


class Limits(TestCase):
    def test_max_leases_is_what_it_says(self):
        for threads in (1, 3):
            with Cluster(1, max_leases=1000, threads=threads) as cluster, \
                    cluster[1].client() as client:
                replies = client.pipeline([("LOCK", f"k{i}", "v", 30000) for i in range(1500)])
                self.assertEqual({r.word for r in replies if isinstance(r, RespError)}, {"LIMIT"})
                # What another thread has ahead is there when that has looked at it.
                granted = sum(isinstance(r, list) for r in replies)
                for i in range(2000, 2100):
                    granted += isinstance(client.cmd("LOCK", f"k{i}", "v", 30000), list)
                self.assertEqual(granted, 1000, f"{threads} threads")
                self.assertEqual(field(client, "max_leases"), 1000)
                self.assertGreater(field(client, "limit_leases"), 0)
                eventually(lambda: "--max-leases 1000 is reached" in cluster[1].log(), "a line")
                self.assertIsInstance(client.cmd("LOCK", "more", "v", 30000), RespError)
                self.assertEqual(cluster[1].log().count("--max-leases"), 1, "one line a minute")

    def test_largest_drift_that_the_option_takes(self) -> None:
        with Cluster(1, drift_ppm=100000) as cluster, cluster[1].client() as client:
            self.assertLess(as_map(client.cmd("LOCK", "k", "v", 10000))[b"valid-ms"], 9000)

    def test_max_memory(self):
        for threads in (1, 3):
            with Cluster(1, max_memory="8M", threads=threads) as cluster, \
                    cluster[1].client() as client:
                held = 0
                reply = []
                while isinstance(reply, list):
                    reply = client.cmd("LOCK", f"k{held}", "v" * 4000, 30000)
                    held += isinstance(reply, list)
                self.assertEqual(reply.word, "LIMIT")
                self.assertGreater(held, 1000)
                self.assertLess(held, (8 << 20) // 4000)
                self.assertLessEqual(field(client, "lease_memory"), 8 << 20)
                self.assertEqual(field(client, "maxmemory"), 8 << 20)
                self.assertIsInstance(client.cmd("RELEASE", "k0", "v" * 4000), list)
                eventually(lambda: "--max-memory 8388608 is reached" in cluster[1].log(), "a line")

    def test_an_operator_can_look_at_a_node_that_is_full(self):
        with Cluster(1, max_clients=4, threads=1) as cluster:
            clients = []

            def full():
                # The connection that watched the start may still be counted.
                client = cluster[1].client()
                clients.append(client)
                return isinstance(client.cmd("PING"), RespError)
            eventually(full, "four clients are served")
            idle = [cluster[1].client() for _ in range(10)]
            for _ in range(3):
                with cluster[1].client(resp3=True) as operator:
                    self.assertGreater(field(operator, "limit_clients"), 0)
                    self.assertEqual(as_map(operator.cmd("NODES"))[b"masters"], [1])
                    refused = operator.cmd("LOCK", "k", "v", 1000)
                    self.assertEqual(refused, RespError("ERR max number of clients reached"))
                    self.assertTrue(operator.at_end())
            eventually(lambda: "--max-clients 4 is reached" in cluster[1].log(), "a line")
            # The words that a client library greets with are refused at once: it tries another node.
            with cluster[1].client() as library:
                self.assertIsInstance(library.cmd("HELLO", 3, "SETNAME", "x"), RespError)
            for client in clients + idle:
                client.close()

            def served():
                with cluster[1].client() as client:
                    return client.cmd("PING") == b"PONG"
            eventually(served, "there are places again")


class Signals(TestCase):
    def test_log_rotation(self):
        with Cluster(1) as cluster:
            node = cluster[1]
            old = node.log_path + ".1"
            os.rename(node.log_path, old)
            node.log_start = 0
            node.send_signal(signal.SIGHUP)
            eventually(lambda: "SIGHUP: " + node.log_path in node.all_log(), "a new file")
            opened = {os.readlink(f"/proc/{node.process.pid}/fd/{fd}") for fd in (1, 2)}
            self.assertEqual(opened, {node.log_path}, "nothing keeps the old file")
            with node.client() as client:
                self.assertIsInstance(client.cmd("LOCK", "k", "v", 1000), list)

    def full_pipe(self) -> int:
        unread, log = os.pipe()
        self.addCleanup(os.close, unread)
        self.addCleanup(os.close, log)
        os.write(log, b"x" * fcntl.fcntl(log, fcntl.F_GETPIPE_SZ))
        return log

    def test_a_node_that_cannot_start_ends_although_its_log_pipe_is_full(self) -> None:
        done = subprocess.run([LOCKERD, "--state-dir", os.devnull], stderr=self.full_pipe(), timeout=30, check=False)
        self.assertEqual(done.returncode, 1)

    def test_a_node_whose_log_pipe_is_full_from_the_start_can_be_stopped(self) -> None:
        log = self.full_pipe()
        with Cluster(1, start=False) as cluster:
            cluster[1].spawn(preexec=lambda: os.dup2(log, 2))
            ask = [LOCKER_CLI, "--node", cluster[1].address, "nodes"]
            eventually(lambda: subprocess.run(ask, capture_output=True, check=False).returncode == 0, "it serves")
            self.assertEqual(cluster[1].terminate(), 0)

    def test_level_of_messages(self):
        with Cluster(1) as cluster:
            node = cluster[1]
            for number, word in ((signal.SIGUSR1, "debug messages are on"),
                                 (signal.SIGUSR2, "up to level info")):
                node.send_signal(number)
                eventually(lambda word=word: word in node.log(), word)
            node.send_signal(signal.SIGPIPE)
            with node.client() as client:
                self.assertEqual(client.cmd("PING"), b"PONG")

    def terminal(self, cluster, hangup=signal.SIG_DFL):
        """A node whose stderr is a terminal; whoever runs the tests may ignore hang-ups."""
        ours, theirs = os.openpty()
        self.addCleanup(os.close, ours)
        node = cluster[1]
        node.process = subprocess.Popen(node.command(), stdin=theirs, stdout=theirs, stderr=theirs,
                                        preexec_fn=lambda: signal.signal(signal.SIGHUP, hangup))
        os.close(theirs)
        text = b""
        while b" ready" not in text:
            text += os.read(ours, 4096)
        return node

    def test_a_terminal_that_closes_ends_it_in_good_order(self):
        with Cluster(1, start=False) as cluster:
            os.makedirs(cluster[1].state_dir)
            self.assertEqual(self.terminal(cluster).terminate(signal.SIGHUP), 0)

    def test_a_terminal_hangs_up_twice(self):
        """The shell passes the signal on, and the kernel sends another when the shell is gone."""
        with Cluster(1, start=False) as cluster:
            os.makedirs(cluster[1].state_dir)
            node = self.terminal(cluster)
            while node.process.poll() is None:
                node.process.send_signal(signal.SIGHUP)
            self.assertEqual(node.wait_exit(), 0)

    def test_nohup_outlives_the_terminal(self):
        with Cluster(1, start=False) as cluster:
            os.makedirs(cluster[1].state_dir)
            node = self.terminal(cluster, signal.SIG_IGN)
            node.send_signal(signal.SIGHUP)
            with node.client() as client:
                self.assertEqual(client.cmd("PING"), b"PONG")
            self.assertEqual(node.terminate(), 0)


if __name__ == "__main__":
    main()
