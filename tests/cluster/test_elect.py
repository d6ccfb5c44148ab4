#!/usr/bin/env python3
"""`locker elect` and `locker observe`."""
import contextlib
import json
import os
import re
import select
import signal
import socket
import subprocess
from collections.abc import Callable

from harness import LOCKER_CLI, Cluster, Node, TestCase, eventually, main
from test_run import Diary, Runs


def swallow_grant(listener: socket.socket, node: Node) -> int:
    """Stands in for `node` until it grants a lock, and is gone then. The token that nobody has heard."""
    other_end: dict[socket.socket, socket.socket] = {}
    with contextlib.ExitStack() as sockets:
        sockets.enter_context(listener)
        while ready := select.select([listener, *other_end], [], [], 30)[0]:
            if ready[0] is listener:
                near = sockets.enter_context(listener.accept()[0])
                far = sockets.enter_context(node.client()).sock
                other_end.update({near: far, far: near})
                continue
            data = ready[0].recv(65536)
            if grant := re.search(rb"token\r\n:(\d+)\r\n", data):
                return int(grant[1])
            if data:
                other_end[ready[0]].sendall(data)
            else:
                del other_end[other_end.pop(ready[0])]
    raise AssertionError("no grant has come")


class Elections(Runs, TestCase):
    def setUp(self) -> None:
        self.key = self.id().split(".")[-1]
        self.cluster = Cluster(3, attempt_time=500)
        self.addCleanup(self.cluster.abandon)

    def observe(self, *words: str) -> tuple[subprocess.Popen[bytes], Callable[[], list[bytes]]]:
        process = self.spawn(*words, "observe", self.key)
        os.set_blocking(process.stdout.fileno(), False)
        seen = []

        def lines() -> list[bytes]:
            more = process.stdout.read()
            seen.append(more or b"")
            return b"".join(seen).splitlines()
        return process, lines

    def test_three_candidates(self) -> None:
        diary = Diary(self)
        observer, lines = self.observe("--json")
        plain, plain_lines = self.observe()
        eventually(lambda: len(lines()) == 1, "nobody leads")
        self.assertEqual(json.loads(lines()[0])["value"], None)
        candidates = {
            name: self.spawn("elect", self.key, "--ttl", "4s", "--id", name, "--",
                             *diary.command(120, "end"))
            for name in ("a", "b", "c")}
        for turn in (1, 2, 3):
            started = diary.wait_start(turn)
            self.assertInTime(len(started) == turn, "an extension of the leader")
            token = int(started[-1][3])

            def leader(wanted: int = token) -> str | None:
                rows = [json.loads(line) for line in lines()]
                return next((row["value"] for row in rows if row["token"] == wanted), None)
            name = eventually(leader, "the leader is observed")
            candidates.pop(name).kill()
        tokens = [int(line[3]) for line in diary.lines("start")]
        self.assertEqual(tokens, sorted(set(tokens)))
        spans = {}
        for line in diary.lines():
            span = spans.setdefault(line[2], [float(line[1]), 0])
            span[1] = float(line[1])
        spans = sorted(spans.values())
        for (_, before), (after, _) in zip(spans, spans[1:]):
            self.assertLess(before, after)
        eventually(lambda: json.loads(lines()[-1])["value"] is None, "nobody leads")
        rows = [json.loads(line) for line in lines()]
        observed = [row["token"] for row in rows if row["token"]]
        self.assertInTime(len(observed) == len(tokens), "each leader has time for its command")
        self.assertEqual(observed, tokens)
        for row in rows:
            self.assertRegex(row["time"], r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$")
        self.assertRegex(b"\n".join(plain_lines()), rb"(?m)^\S+Z  %d  [abc]$" % tokens[0])
        for process in (observer, plain):
            process.send_signal(signal.SIGINT)
            self.assertRun(self.end(process), -signal.SIGINT)

    def tokens_around_a_lost_grant(self, *words: str) -> tuple[int, int]:
        """That of the grant, and that with which the candidate leads."""
        listener = socket.create_server(("127.0.0.1", 0))
        nodes = f"127.0.0.1:{listener.getsockname()[1]},{self.cluster[2].address}"
        process = self.spawn("elect", self.key, *words, "--", "printenv", "LOCKER_TOKEN", nodes=nodes)
        lost = swallow_grant(listener, self.cluster[1])
        done = self.end(process)
        self.assertRun(done, 0)
        return lost, int(done[1])

    def test_a_lost_grant_is_taken_up(self) -> None:
        """Danger: nobody leads for a whole lease."""
        lost, led = self.tokens_around_a_lost_grant("--ttl", "30s")
        self.assertEqual(led, lost)

    def test_a_lost_grant_runs_out_if_the_id_was_given(self) -> None:
        """Danger: two candidates with one id both take the lock for their own."""
        lost, led = self.tokens_around_a_lost_grant("--ttl", "3s", "--id", "a")
        self.assertGreater(led, lost)

    def test_ends_with_its_command(self) -> None:
        self.assertRun(self.end(self.spawn("elect", self.key, "--", "sh", "-c", "exit 6")), 6)

    def test_campaigns_again_after_the_loss_of_a_majority(self) -> None:
        diary = Diary(self)
        process = self.spawn("elect", self.key, "--ttl", "2s", "--", *diary.command(120, "end"))
        diary.wait_start()
        for number in (2, 3):
            self.cluster[number].pause()
        eventually(lambda: diary.lines("signal"), "the command is told to end")
        for number in (2, 3):
            self.cluster[number].resume()
        started = diary.wait_start(2)
        self.assertLess(int(started[0][3]), int(started[1][3]))
        process.terminate()
        self.assertRun(self.end(process), 40)

    def test_observer_goes_on_at_another_node(self) -> None:
        _, lines = self.observe("--json", "--timeout", "1s")
        eventually(lambda: len(lines()) == 1, "nobody leads")
        self.cluster[1].kill()
        with self.cluster[2].client() as client:
            eventually(lambda: isinstance(client.cmd("LOCK", self.key, "x", 20000), (dict, list)),
                       "granted")
        eventually(lambda: json.loads(lines()[-1])["value"] == "x", "the change is observed")

    def test_an_observer_that_nobody_hears(self) -> None:
        words = [LOCKER_CLI, "--node", self.cluster.addresses(), "observe", self.key]
        # As with `| head -1`. Nothing happens to the key, so it does not find out by writing.
        with subprocess.Popen(words, stdout=subprocess.PIPE) as process:
            try:
                self.assertIn(b"nobody", process.stdout.readline())
                process.stdout.close()
                self.assertEqual(process.wait(60), -signal.SIGPIPE)
            finally:
                process.kill()
        theirs, ours = socket.socketpair()  # as the pipes of Node.js and ksh are
        with theirs, ours:
            process = self.spawn("observe", self.key, stdout=ours)
            self.assertIn(b"nobody", theirs.recv(4096))
        self.assertEqual(process.wait(30), -signal.SIGPIPE)
        with open("/dev/full", "wb") as full:
            done = subprocess.run(words, stdout=full, stderr=subprocess.PIPE, timeout=60,
                                  check=False)
        self.assertIn(b"writing: No space left", done.stderr)


if __name__ == "__main__":
    main()
