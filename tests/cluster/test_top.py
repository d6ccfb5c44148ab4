#!/usr/bin/env python3
"""`locker top`: what it shows of a cluster, to people and to machines, and how it leaves a terminal."""
import contextlib
import fcntl
import json
import os
import pty
import re
import select
import signal
import socket
import struct
import subprocess
import termios
import time

from harness import LOCKER_CLI, Cluster, ClusterCase, TestCase, background, eventually, free_address, main
from networks import split

DONE, _, USAGE, _, UNREACHABLE = range(5)


def top(*words, nodes):
    """(exit status, stdout, stderr)"""
    done = subprocess.run([LOCKER_CLI, "--node", nodes, "top", *words], capture_output=True,
                          timeout=100, check=False)
    return done.returncode, done.stdout, done.stderr


def default_signals():
    """Whoever runs the tests in the background may have some ignored, and the program keeps that."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT, signal.SIGTSTP):
        signal.signal(number, signal.SIG_DFL)


class Terminal:
    """The program on a terminal of its own."""

    def __init__(self, case: TestCase, rows: int, *words: str, by: tuple[str, ...] = ()) -> None:
        self.ours, theirs = pty.openpty()
        self.resize(rows)
        self.before = termios.tcgetattr(theirs)
        self.theirs = theirs

        def prepare():
            default_signals()
            os.close(os.open(os.ttyname(0), os.O_RDWR))  # becomes the controlling one
        self.process = subprocess.Popen(
            [*by, LOCKER_CLI, *words], stdin=theirs, stdout=theirs, stderr=theirs,
            start_new_session=True, preexec_fn=prepare, env={**os.environ, "TERM": "xterm"})
        self.screen = b""
        case.addCleanup(self.clear)

    def clear(self):
        if self.process.poll() is None:
            self.process.kill()
        self.process.wait()
        os.close(self.ours)
        os.close(self.theirs)

    def resize(self, rows: int, columns: int = 100) -> None:
        fcntl.ioctl(self.ours, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))

    def read(self):
        while select.select([self.ours], [], [], 0)[0]:
            self.screen += os.read(self.ours, 65536)
        return self.screen

    def pictures(self):
        """All that were drawn whole."""
        return [p.split(b"\x1b[J")[0] for p in self.read().split(b"\x1b[H")[1:] if b"\x1b[J" in p]

    def sees(self, pattern):
        return eventually(lambda: self.pictures() and re.search(pattern, self.pictures()[-1]),
                          f"{pattern} on the screen")

    def settings(self):
        return termios.tcgetattr(self.theirs)


class Top(ClusterCase):
    options = {"threads": 2}

    def json(self, *words, nodes=None):
        status, out, err = top("--json", *words, nodes=nodes or self.cluster.addresses())
        self.assertEqual((status, err, out.count(b"\n")), (DONE, b"", 1))
        return json.loads(out)["reply"]

    def test_for_machines(self):
        holder = self.connect(1)
        self.assertGranted(holder.cmd("LOCK", self.key, "v", 50000))
        for number in (1, 2, 2):
            self.connect(number).send("LOCK", self.key, "w", 1000, "WAIT", 50000)

        def looked():
            holder.pipeline([("READ", self.key + "-hot")] * 500)
            reply = self.json("--once", "--interval", "500ms")
            return {"key": self.key, "waiters": 3} in reply["lines"] and reply
        reply = eventually(looked, "three stand in line")
        self.assertEqual([n["id"] for n in reply["nodes"]], [1, 2, 3])
        for node in reply["nodes"]:
            self.assertEqual((node["role"], node["state"]), ("master", "active"))
            self.assertEqual(node["address"], self.cluster[node["id"]].address)
            self.assertGreaterEqual(node["leases"], 1)
            for name in ("ops-per-second", "grants-per-second", "refusals-per-second",
                         "cpu-percent"):
                self.assertGreaterEqual(node[name], 0)
        self.assertEqual(reply["keys"][0]["key"], self.key + "-hot")
        self.assertEqual(reply["silent"], [])

    def test_its_own_questions_are_not_counted(self):
        nodes = eventually(
            lambda: [n for n in self.json("--once")["nodes"] if n["ops-per-second"] == 0],
            "a quiet second")
        self.assertEqual(nodes[0]["refusals-per-second"], 0)

    def test_for_people(self):
        key = b"\x1b[2J\xff" + self.key.encode()
        self.connect(1).pipeline([("READ", key)] * 1000)
        status, out, err = top("--once", nodes=self.cluster.addresses())
        self.assertEqual((status, err), (DONE, b""))
        self.assertRegex(out, rb"\A\S+Z  cluster test, epoch \d+, quorum 2 of 3 masters\n\n")
        for node in self.cluster.nodes:
            self.assertRegex(out, rb"(?m)^ *%d +%s +master +active +[\d.]+ +[\d.]+%% +[\d.]+ "
                             % (node.id, re.escape(node.address.encode())))
        self.assertIn(b"  \\x1b[2J\\xff" + self.key.encode() + b"\n", out)
        self.assertNotIn(b"\x1b", out)

    def test_nodes_that_were_not_named(self):
        reply = self.json("--once", "--interval", "200ms", nodes=self.cluster[2].address)
        self.assertEqual([(n["id"], n["state"]) for n in reply["nodes"]],
                         [(1, "active"), (2, "active"), (3, "active")])
        self.assertEqual([n["address"] for n in reply["nodes"]],
                         [None, self.cluster[2].address, None])
        self.assertEqual([n["leases"] is None for n in reply["nodes"]], [True, False, True])

    def test_two_ways_to_one_node(self):
        a = self.connect(1)
        self.assertGranted(a.cmd("LOCK", self.key, "v", 50000))
        self.connect(1).send("LOCK", self.key, "w", 1000, "WAIT", 50000)
        address = self.cluster[1].address
        eventually(lambda: {"key": self.key, "waiters": 1} in self.json(
            "--once", "--interval", "100ms", nodes=f"{address},{address}")["lines"], "one waits")

    def test_on_and_on_until_nobody_reads(self):
        process = subprocess.Popen(
            [LOCKER_CLI, "--node", self.cluster.addresses(), "--json", "top", "--interval", "100ms"],
            stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.addCleanup(process.kill)
        times = [json.loads(process.stdout.readline())["reply"]["time"] for _ in range(3)]
        self.assertEqual(times, sorted(set(times)))
        process.stdout.close()
        self.assertEqual(process.wait(60), -signal.SIGPIPE)
        self.assertEqual(process.stderr.read(), b"")
        process.stderr.close()

    def test_a_terminal_is_given_back(self):
        for end, status in ((b"q", 0), (b"\x03", 0), (signal.SIGTERM, -signal.SIGTERM)):
            terminal = Terminal(self, 40, "--node", self.cluster.addresses(), "top")
            terminal.sees(rb"(?m)^ *3 +\S+ +master +active +\d")
            self.assertNotEqual(terminal.settings(), terminal.before)
            if isinstance(end, bytes):
                os.write(terminal.ours, end)
            else:
                terminal.process.send_signal(end)
            self.assertEqual(terminal.process.wait(60), status)
            self.assertEqual(terminal.settings(), terminal.before)
            screen = terminal.read()
            for on, off in ((b"\x1b[?1049h", b"\x1b[?1049l"), (b"\x1b[?25l", b"\x1b[?25h"),
                            (b"\x1b[?7l", b"\x1b[?7h")):
                self.assertLess(screen.rindex(on), screen.rindex(off))

    def test_another_size(self):
        for i in range(12):
            self.assertGranted(self.connect(1).cmd("LOCK", f"{self.key}-{i}", "v", 50000))
        terminal = Terminal(self, 40, "--node", self.cluster.addresses(), "top", "--interval", "1h")
        terminal.sees(rb"hot keys")
        terminal.resize(5)
        eventually(lambda: terminal.pictures()[-1].count(b"\n") == 4, "it fits")
        terminal.resize(30)
        eventually(lambda: terminal.pictures()[-1].count(b"\n") > 4, "it fits")

    def test_a_narrow_terminal_cuts_no_number(self) -> None:
        """Danger: 1234 leases are shown as 123."""
        terminal = Terminal(self, 40, "--node", self.cluster.addresses(), "top", "--interval", "1h")
        terminal.sees(rb"waiters +clients")
        terminal.resize(40, 64)

        def widest() -> int:
            lines = re.split(rb"\x1b\[K\r+\n", terminal.pictures()[-1])
            return max(map(len, lines[2:6]))
        eventually(lambda: widest() < 64, "the table fits")
        terminal.sees(rb"state +ops/s")

    def test_it_can_be_ended_in_the_background(self) -> None:
        """There `timeout` runs it. Danger: each SIGCONT only leads to the next stop."""
        script = 'timeout -k 20 1 "$@"; exit $?'
        terminal = Terminal(self, 40, "--node", self.cluster.addresses(), "top", by=("sh", "-c", script, "sh"))
        self.assertEqual(terminal.process.wait(60), 124)
        self.assertEqual(terminal.settings(), terminal.before)

    def test_stopped_and_continued(self):
        terminal = Terminal(self, 40, "--node", self.cluster.addresses(), "top")
        terminal.sees(rb"active")
        pid = terminal.process.pid
        terminal.process.send_signal(signal.SIGTSTP)
        self.assertTrue(os.WIFSTOPPED(os.waitpid(pid, os.WUNTRACED)[1]))
        self.assertEqual(terminal.settings(), terminal.before)
        terminal.read()
        terminal.screen = b""
        terminal.process.send_signal(signal.SIGCONT)
        terminal.sees(rb"active")
        os.write(terminal.ours, b"q")
        self.assertEqual(terminal.process.wait(60), 0)


def relay_slowly(listener: socket.socket, node: socket.socket) -> None:
    listener.settimeout(60)
    with listener.accept()[0] as client, contextlib.suppress(ConnectionError):
        while (ready := select.select([client, node], [], [], 60)[0]) and (data := ready[0].recv(1 << 20)):
            if ready[0] is client:
                time.sleep(0.45)  # three commands take longer than a picture waits
            (client if ready[0] is node else node).sendall(data)


class Failures(TestCase):
    def test_a_slow_node_is_shown(self) -> None:
        """Danger: "no node answers", just when the nodes are overloaded."""
        with (Cluster(1) as cluster, socket.create_server(("127.0.0.1", 0)) as listener,
              socket.create_connection(split(cluster[1].address)) as node):
            background(relay_slowly, listener, node)
            terminal = Terminal(self, 24, "--node", f"127.0.0.1:{listener.getsockname()[1]}", "top")
            terminal.sees(rb"master +active")
            cluster[1].pause()
            terminal.sees(rb"127\.0\.0\.1:\d+: no ")
            cluster[1].resume()
            terminal.process.kill()

    def test_a_node_that_is_stopped_and_one_that_is_killed(self):
        with Cluster(3, attempt_time=500) as cluster:
            process = subprocess.Popen(
                [LOCKER_CLI, "--node", cluster.addresses(), "--timeout", "4s", "--json", "top",
                 "--interval", "200ms"], stdout=subprocess.PIPE)
            self.addCleanup(process.stdout.close)
            self.addCleanup(process.wait)
            self.addCleanup(process.kill)

            def states():
                reply = json.loads(process.stdout.readline())["reply"]
                return {n["id"]: n["state"] for n in reply["nodes"]}, len(reply["silent"])
            eventually(lambda: states() == ({1: "active", 2: "active", 3: "active"}, 0), "all")
            cluster[3].pause()
            eventually(lambda: states() == ({1: "active", 2: "active", 3: "down"}, 1), "3 is down")
            # It is waited for no more, or these rounds would take 80 s.
            began = time.monotonic()
            for _ in range(20):
                states()
            self.assertInTime(time.monotonic() - began < 70, "rounds without the node that stands")
            cluster[3].resume()
            eventually(lambda: states() == ({1: "active", 2: "active", 3: "active"}, 0), "all")
            cluster[1].kill()
            eventually(lambda: states() == ({1: "down", 2: "active", 3: "active"}, 1), "1 is down")

    def test_nobody_there(self):
        nodes = f"{free_address()},{free_address()}"
        status, out, _ = top("--once", "--interval", "100ms", nodes=nodes)
        self.assertEqual(status, UNREACHABLE)
        self.assertIn(b"no node answers", out)
        self.assertEqual(out.count(b"Connection refused"), 2)
        status, out, _ = top("--json", "--once", "--interval", "100ms", nodes=nodes)
        self.assertEqual((status, json.loads(out)["outcome"]), (UNREACHABLE, "unreachable"))

    def test_wrong_usage(self):
        for words in (["now"], ["--interval"], ["--interval", "soon"], ["--interval", "99ms"],
                      ["--interval", "2h"], ["--wait", "1s"]):
            status, out, err = top(*words, nodes="127.0.0.1:1")
            self.assertEqual((status, out), (USAGE, b""), words)
            self.assertNotEqual(err, b"")
        self.assertEqual(top("--once", nodes="nonsense:")[0], USAGE)
        many = ",".join(f"127.0.0.1:{port}" for port in range(1, 34))
        self.assertEqual(top("--once", nodes=many)[0], USAGE)


if __name__ == "__main__":
    main()
