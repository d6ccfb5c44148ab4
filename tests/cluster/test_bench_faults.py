#!/usr/bin/env python3
"""locker-bench against servers that stall, end or refuse: its figures must not flatter them, nor slander them."""
import json
import os
import socketserver
import subprocess
import threading
import time
import unittest
from typing import Any

from harness import main

LOCKER_BENCH = os.environ.get("LOCKER_BENCH", "build/bench/locker-bench")
HUNDRED_DUE = ("--warmup", "0", "--seconds", "0.5", "--rate", "200")


class Answers(socketserver.BaseRequestHandler):
    server: "Mock"

    def handle(self) -> None:
        stall_s = self.server.stall_s
        while (data := self.request.recv(65536)) and self.server.reply is not None:
            self.server.requests += data.count(b"*")
            time.sleep(stall_s)
            stall_s = 0
            self.request.sendall(self.server.reply * data.count(b"*"))


class Mock(socketserver.ThreadingTCPServer):
    """Gives @reply to each request, the first of a connection after @stall_s. None: it closes instead."""
    daemon_threads = True

    def __init__(self, case: unittest.TestCase, reply: bytes | None = b"+OK\r\n", stall_s: float = 0) -> None:
        super().__init__(("127.0.0.1", 0), Answers)
        self.reply, self.stall_s, self.requests = reply, stall_s, 0
        self.address = f"127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        case.addCleanup(self.server_close)
        case.addCleanup(self.shutdown)


def line(servers: list[Mock], *words: str) -> list[str]:
    return [LOCKER_BENCH, "--node", ",".join(server.address for server in servers), "--json", "--workload", "lock",
            "--connections", str(len(servers)), *words]


class Faults(unittest.TestCase):
    def bench(self, status: int, servers: list[Mock], *words: str) -> tuple[dict[str, Any], str]:
        done = subprocess.run(line(servers, *words), capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(done.returncode, status, done.stderr)
        return json.loads(done.stdout), done.stderr

    def test_a_stall_that_begins_in_the_warm_up_is_shown(self) -> None:
        """Danger: the answers to a backlog are left out, so an overloaded server seems to grant nothing."""
        result, _ = self.bench(0, [Mock(self, stall_s=1)], "--warmup", "0.2", "--seconds", "1")
        self.assertGreaterEqual(result["latency_us"]["lock"]["max"], 1e6)  # what the mock has slept

    def test_a_slow_node_keeps_its_share_of_the_rate(self) -> None:
        """Danger: its requests go to the others, and the percentiles show a sound cluster."""
        fast, slow = Mock(self), Mock(self, stall_s=1)
        result, _ = self.bench(0, [fast, slow], *HUNDRED_DUE)
        self.assertLessEqual(fast.requests, 50)
        self.assertGreaterEqual(result["unsent"], 49)
        self.assertEqual(result["latency_us"]["lock"]["count"], 100)

    def test_a_late_answer_changes_no_rate(self) -> None:
        """Danger: the wait for one answer divides the throughput."""
        result, _ = self.bench(0, [Mock(self), Mock(self, stall_s=1)], *HUNDRED_DUE)
        self.assertEqual(result["seconds"], 0.5)
        self.assertLess(result["granted_per_s"] * 0.5, result["granted"])

    def test_what_is_due_at_a_dead_node_is_counted(self) -> None:
        """Also where that node was the only one of a thread."""
        for connections in "2", "4":
            result, _ = self.bench(1, [Mock(self), Mock(self, None)], *HUNDRED_DUE, "--threads", "2",
                                   "--connections", connections)
            self.assertEqual(result["latency_us"]["lock"]["count"], 100)

    def test_a_run_of_errors_fails(self) -> None:
        """Danger: errors come fast, and a script takes status and p99 for a good result."""
        result, said = self.bench(1, [Mock(self, b'-NO"QUORUM \x1b[2J of 3\r\n')], *HUNDRED_DUE)
        self.assertEqual(result["errors"], {"NO?QUORUM": result["answers"]})
        self.assertIn("no request has succeeded: NO?QUORUM ?[2J of 3", said)

    def test_refused_locks_are_no_failure(self) -> None:
        result, _ = self.bench(0, [Mock(self, b"$-1\r\n")], *HUNDRED_DUE)
        self.assertEqual(result["refused"], result["answers"])

    def test_figures_that_cannot_be_written_fail(self) -> None:
        with open("/dev/full", "wb") as full:
            done = subprocess.run(line([Mock(self)], *HUNDRED_DUE), stdout=full, stderr=subprocess.PIPE, text=True,
                                  timeout=60, check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn("cannot write the figures", done.stderr)

    def test_taking_leases_at_a_hung_node_ends(self) -> None:
        hung = Mock(self, b"")
        with (subprocess.Popen(line([hung], "--workload", "extend"), stderr=subprocess.PIPE, text=True) as extend,
              subprocess.Popen(line([hung], "--workload", "hold"), stderr=subprocess.PIPE, text=True) as hold):
            try:
                for process in extend, hold:
                    self.assertIn(f"{hung.address}: no answer for 10 s", process.communicate(timeout=60)[1])
                    self.assertEqual(process.returncode, 1)
            finally:
                extend.kill()
                hold.kill()


if __name__ == "__main__":
    main()
