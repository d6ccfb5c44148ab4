#!/usr/bin/env python3
"""Each request of `locker` and `lockerd` for memory or for a thread fails in turn: see scarce.c.

Environment, beside the harness': LIBRARY_PROGRAMS.
"""
import os
import re
import socket
import subprocess
from collections.abc import Callable, Iterator
from typing import NamedTuple

from harness import (PATIENT, SANITIZER, Closed, Cluster, ClusterCase, Node, RespError, TestCase, as_map, eventually,
                     main)
from single_faults import PROGRAMS
from test_cli import DONE, UNREACHABLE, UNSURE, USAGE

REQUESTS_MAX = 300
NOT_ACQUIRED = 124
MARK = re.compile(r"scarce: (memory|thread)\n")
CAUSE = "memory|thread"


class Run(NamedTuple):
    lacked: str  # "memory", "thread", or empty after the last request
    status: int
    out: str
    err: str


def what_lacked(err: str) -> str:
    mark = MARK.search(err)
    return mark[1] if mark else ""


class Commands(ClusterCase):
    nodes = 1

    def run_short(self, at: int | str, words: list[str]) -> Run:
        """`observe` is ended after its first line."""
        line = [os.path.join(PROGRAMS, "scarce_locker"), "--node", self.cluster.addresses(), *words]
        with subprocess.Popen(line, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
                              env={**os.environ, "SCARCE_AT": str(at)}) as process:
            assert process.stdout
            first = process.stdout.readline() if "observe" in words else ""
            if first:
                process.terminate()
            out, err = process.communicate(timeout=60)
        self.assertNotRegex(err, SANITIZER)
        return Run(what_lacked(err), DONE if first else process.returncode, first + out, MARK.sub("", err))

    def sweep(self, words: Callable[[int], list[str]]) -> list[Run]:
        """A run for each request. One that fails names the cause, and the last one lacks nothing."""
        runs = []
        for at in range(1, REQUESTS_MAX):
            run = self.run_short(at, words(at))
            if not run.lacked:
                self.assertEqual(run.status, DONE, run)
                self.assertTrue(any(before.status != DONE for before in runs))
                return runs
            if run.status != DONE:
                self.assertIn(run.status, (USAGE, UNSURE, UNREACHABLE, NOT_ACQUIRED), run)
                self.assertRegex(run.err + run.out, CAUSE)
            runs.append(run)
        self.fail("the requests do not end")

    def test_lock(self) -> None:
        """Danger: a script believes in a lock that it lacks, or in none where it holds one."""
        client = self.connect()
        for at, run in enumerate(self.sweep(lambda at: ["lock", f"lock{at}", "v", "1m"]), 1):
            if run.status != UNSURE:
                self.assertEqual(client.cmd("READ", f"lock{at}"), b"v" if run.status == DONE else None, run)

    def test_run(self) -> None:
        """Danger: the status 0 of a command that never ran."""
        for run in self.sweep(lambda at: ["run", f"run{at}", "--", "echo", "ran"]):
            self.assertEqual(run.out, "ran\n" if run.status == DONE else "", run)

    def test_observe(self) -> None:
        """Danger: the user is told that the name is too long."""
        for run in self.sweep(lambda _: ["observe", "nothing"]):
            self.assertRegex(run.out, "nobody" if run.status == DONE else "^$")

    def test_a_table_is_there_or_the_status_is_not_0(self) -> None:
        self.assertGranted(self.connect().cmd("LOCK", "listed", "v", 60000))
        self.assert_shown("listed", "list", "listed")
        self.assert_shown("master +active", "nodes")
        self.assert_shown("(?s)address +role.*hot keys.*longest lines", "top", "--once", "--interval", "100ms")

    def assert_shown(self, pattern: str, *words: str) -> None:
        for run in self.sweep(lambda _: list(words)):
            if run.status == DONE:
                self.assertRegex(run.out, pattern)

    def test_no_thread_to_look_up_a_name(self) -> None:
        """Danger: the operator looks for a lock that was never asked for."""
        with socket.create_server(("127.0.0.1", 0)) as silent:
            run = self.run_short("threads", ["--node", f"localhost:{silent.getsockname()[1]}", "lock", "k", "v", "1s"])
        self.assertEqual(run.status, UNREACHABLE)
        self.assertRegex(run.err, "cannot connect: .*no thread to look the name up")


class Restarts(TestCase):
    KEYS = ("a", "b", "c")

    def has_learned(self, node: Node) -> bool:
        """A client that finds no memory is closed, or refused."""
        try:
            with node.client() as client:
                replies = client.pipeline([("NODES",), *(("READ", key) for key in self.KEYS)])
        except (Closed, ConnectionError):
            self.assertTrue(node.running(), node.log())
            return False
        if any(isinstance(reply, RespError) for reply in replies):
            return False
        self.assertEqual(replies[1:], [b"v"] * len(self.KEYS), node.log())
        rows = map(as_map, as_map(replies[0])[b"nodes"])
        return any((row[b"id"], row[b"state"]) == (node.id, b"active") for row in rows)

    def lives(self, node: Node) -> Iterator[tuple[int, str]]:
        """The status and the log of each."""
        node.program = os.path.join(PROGRAMS, "scarce_lockerd")
        for at in range(1, REQUESTS_MAX):
            node.env = {"SCARCE_AT": str(at)}
            node.spawn(io="auto")
            eventually(lambda: not node.running() or " ready" in node.log(), "it starts or ends")
            if node.running():
                eventually(lambda: self.has_learned(node), "it votes", pause=0.1)
                self.assertEqual(node.terminate(), 0, node.log())
                yield 0, node.log()
            else:
                yield node.wait_exit(), node.log()
            if not what_lacked(node.log()):
                return
        self.fail("the requests do not end")

    def test_a_master_names_the_cause_or_learns_all_locks(self) -> None:
        """Danger: it votes without a lock that found no memory, or sends the operator for a kernel or a disk."""
        with Cluster(3, attempt_time=200, max_lease=600000, **PATIENT) as cluster:
            with cluster[1].client() as client:
                for key in self.KEYS:
                    self.granted(client.cmd("LOCK", key, "v", 600000))
            self.assertEqual(cluster[3].terminate(), 0)
            served = 0
            for status, log in self.lives(cluster[3]):
                self.assertIn(status, (0, 1, 2), log)
                self.assertNotRegex(log, r"allocate memory.*(Linux 6|disk)")
                if status != 0:
                    self.assertRegex(log.splitlines()[-1], CAUSE)
                served += status == 0
            self.assertGreater(served, 10)

    def test_too_few_descriptors_are_not_blamed_on_the_kernel(self) -> None:
        cluster = Cluster(1, start=False, io="auto")
        self.addCleanup(cluster.abandon)
        node = cluster[1]
        node.env = {"ASAN_OPTIONS": "detect_leaks=0"}  # that check needs descriptors
        for limit in range(4, 10):
            node.spawn(prefix=("prlimit", f"--nofile={limit}"))
            self.assertNotEqual(node.wait_exit(), 0)
            self.assertNotRegex(node.log(), "open files.*Linux 6")


if __name__ == "__main__":
    main()
