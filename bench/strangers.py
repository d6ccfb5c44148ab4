#!/usr/bin/env python3
"""What strangers at the ports of a node cost the clients that have logged in. Each kind of stranger has its turns:
first nobody disturbs, then they do, several times, and medians are compared. Prints Markdown.

The node has one core, the load and the strangers share another one; as root the node and the load run before all other
programs. Clients begin operations at fixed times, so that their latencies count also while the node is busy with
others."""
from __future__ import annotations

import argparse
import collections
import hashlib
import importlib
import multiprocessing
import os
import pathlib
import resource
import selectors
import signal
import socket
import ssl
import statistics
import sys
import time
from collections.abc import Callable
from typing import Any, NamedTuple

import arguments

servers: Any = importlib.import_module("servers")  # it has no types
PASSWORD = "3u3sCsMYvXBsQmBhYAEXw5tqqP6GN5hb5IKFvxpdRbY"
TICK = 0.01  # seconds


class Kind(NamedTuple):
    """@many connections that stay until the node ends them; those that are gone come again, @rate a second. Each
    says @words, @piece bytes at a time, each @pause seconds."""
    name: str
    port: int
    many: int
    rate: int
    words: bytes
    piece: int = 1 << 20
    pause: float = 0


def hello(cacert: str) -> bytes:
    """The first words of a TLS client."""
    said = ssl.MemoryBIO()
    client = ssl.create_default_context(cafile=cacert).wrap_bio(ssl.MemoryBIO(), said, server_hostname="127.0.0.1")
    try:
        client.do_handshake()
    except ssl.SSLWantReadError:
        pass
    return said.read()


def encode(*words: bytes) -> bytes:
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


class Strangers:
    """In a process of their own."""

    def __init__(self, kind: Kind) -> None:
        self.kind = kind
        self.selector = selectors.DefaultSelector()
        self.speaking: collections.deque[tuple[float, socket.socket, int]] = collections.deque()
        self.begun: Any = multiprocessing.Value("i", 0)
        self.stop = multiprocessing.Event()
        self.process = multiprocessing.Process(target=self.run, daemon=True)
        self.process.start()

    def begin(self) -> None:
        client = socket.socket()
        client.setblocking(False)
        # They are many machines.
        client.bind((f"127.1.{self.begun.value % 250}.1", 0))
        client.connect_ex(("127.0.0.1", self.kind.port))
        self.selector.register(client, selectors.EVENT_READ)
        self.speaking.append((0, client, 0))
        self.begun.value += 1

    def speak(self) -> None:
        """Those whose turn it is; all of them pause equally long, so they stay in order."""
        now = time.monotonic()
        while self.speaking and self.speaking[0][0] <= now:
            _, client, at = self.speaking.popleft()
            try:
                client.send(self.kind.words[at:at + self.kind.piece])
            except OSError:
                continue  # it is heard of
            if at + self.kind.piece < len(self.kind.words):
                self.speaking.append((now + self.kind.pause, client, at + self.kind.piece))

    def hear(self) -> None:
        for key, _ in self.selector.select(TICK):
            client = key.fileobj
            assert isinstance(client, socket.socket)
            try:
                ended = not client.recv(65536)
            except BlockingIOError:
                continue
            except OSError:
                ended = True
            if ended:
                self.selector.unregister(client)
                client.close()

    def run(self) -> None:
        os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
        start = time.monotonic()
        while not self.stop.is_set():
            due = min(self.kind.many - len(self.selector.get_map()),
                      int((time.monotonic() - start) * self.kind.rate) - self.begun.value)
            for _ in range(min(due, 100)):
                self.begin()
            self.speak()
            self.hear()

    def end(self) -> None:
        self.stop.set()
        self.process.join()


def keep_others_out(node: Any) -> None:
    """Other programs of this machine, as far as we may. The thread that shakes hands stays behind those that serve
    locks, where it puts itself."""
    try:
        for task in pathlib.Path(f"/proc/{node.process.pid}/task").iterdir():
            if not (task / "comm").read_text(encoding="ascii").startswith("door"):
                os.sched_setscheduler(int(task.name), os.SCHED_RR, os.sched_param(1))
        os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(1))
    except PermissionError:
        print("not root: other programs of this machine change the figures", file=sys.stderr)


class Turn(NamedTuple):
    p99_us: float
    wait_us: float  # how long the thread that serves locks waits for its processor when it is woken


def waits(node: Any) -> tuple[int, int]:
    """Nanoseconds, and how often it ran."""
    for task in pathlib.Path(f"/proc/{node.process.pid}/task").iterdir():
        if (task / "comm").read_text(encoding="ascii") == "shard-0\n":
            _, waited, times = (task / "schedstat").read_text(encoding="ascii").split()
            return int(waited), int(times)
    raise SystemExit("the node has no thread shard-0")


def measure(node: Any, args: argparse.Namespace) -> Turn:
    before = waits(node)
    result = servers.locker_bench([node], "--rate", args.rate, "--connections", 50, "--warmup", 0.3, "--seconds",
                                  args.seconds, "--ttl", 1000, core=1)
    after = waits(node)
    return Turn(result["latency_us"]["lock"]["p99"], (after[0] - before[0]) / (after[1] - before[1]) / 1e3)


def compare(kind: Kind, node: Any, args: argparse.Namespace) -> str:
    quiet, disturbed, begun = [], [], 0
    for _ in range(args.rounds):
        quiet.append(measure(node, args))
        strangers = Strangers(kind)
        while strangers.begun.value < kind.many:
            time.sleep(0.1)
        time.sleep(0.5)
        first, start = strangers.begun.value, time.monotonic()
        disturbed.append(measure(node, args))
        begun += round((strangers.begun.value - first) / (time.monotonic() - start))
        strangers.end()
        time.sleep(0.5)

    def middle(turns: list[Turn], what: Callable[[Turn], float]) -> float:
        return statistics.median(what(turn) for turn in turns)
    ratio = statistics.median(d.p99_us / q.p99_us for q, d in zip(quiet, disturbed))
    return (f"| {kind.name} | {begun / args.rounds:.0f} | {middle(quiet, lambda t: t.p99_us):.0f} µs | "
            f"{middle(disturbed, lambda t: t.p99_us):.0f} µs | {ratio:.2f} | "
            f"{middle(quiet, lambda t: t.wait_us):.1f} µs | {middle(disturbed, lambda t: t.wait_us):.1f} µs |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=arguments.count, default=7)
    parser.add_argument("--seconds", type=arguments.amount, default=2, help="of each turn (default 2)")
    parser.add_argument("--rate", type=arguments.count, default=2000, help="locks and releases a second (default 2000)")
    parser.add_argument("--half-open", type=arguments.count, default=5000, help="handshakes (default 5000)")
    parser.add_argument("--only", type=int, choices=range(1, 5), help="the number of a row")
    args = parser.parse_args()
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    servers.prepare()
    users = pathlib.Path(servers.folder()) / "users.acl"
    users.write_text("user default on nopass +@watch\n", encoding="ascii")
    node, = servers.start_lockers(1, core=0, tls=True, options=["--acl-file", str(users), "--max-clients", 8000])
    tls_port, node.tls_port = node.tls_port, None  # the load comes without
    digest = hashlib.sha256(PASSWORD.encode()).hexdigest()
    users.write_text(f"user default off\nuser load on #{digest} ~* +@all\n", encoding="ascii")
    node.process.send_signal(signal.SIGHUP)
    node.wait_until(["PING"], lambda reply: reply.startswith("-NOAUTH"))
    os.environ["LOCKER_AUTH"] = f"load:{PASSWORD}"
    os.sched_setaffinity(0, {1})
    keep_others_out(node)
    wrong = encode(b"AUTH", b"load", b"x" * 43)
    kinds = [
        Kind(f"{args.half_open:,} half-open handshakes", tls_port, args.half_open, args.half_open,
             hello(str(servers.certificates() / "ca.crt"))),
        Kind("1,000 slow logins", node.port, 1000, 1000, wrong, piece=1, pause=1),
        Kind("oversized first packets", node.port, 100, 500, b"*3\r\n$4\r\nAUTH\r\n$8000\r\n" + b"x" * 7000),
        Kind("wrong passwords", node.port, 100, 500, wrong * 5),
    ]
    print("| strangers | connections a second | p99 without them | with them | median of the ratios | "
          "wait for the processor without them | with them |\n| --- | ---: | ---: | ---: | ---: | ---: | ---: |",
          flush=True)
    for number, kind in enumerate(kinds):
        if args.only in (None, number + 1):
            print(compare(kind, node, args), flush=True)


if __name__ == "__main__":
    main()
