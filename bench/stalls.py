#!/usr/bin/env python3
"""Thousands of connections of one thread do the same at once. How long does another client wait meanwhile, on io_uring
and on epoll? Prints Markdown."""
import argparse
import contextlib
import importlib
import pathlib
import resource
import signal
import socket
import statistics
import time
from collections.abc import Callable, Sequence
from typing import Any

import arguments

servers: Any = importlib.import_module("servers")  # it has no types
DEFAULT_USER = "user default on nopass ~* +@all\n"
BACKENDS = ("uring", "epoll")
WRITERS = 256
SPARE_FILES = 1000


def request(*words: object) -> bytes:
    encoded = [str(word).encode() for word in words]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in encoded)


class Trial(contextlib.ExitStack):
    """A node of one thread, and the connections to it."""

    def __init__(self, backend: str, clients: int) -> None:
        super().__init__()
        self.clients = clients
        self.users = pathlib.Path(servers.folder()) / "users.acl"
        self.users.write_text(DEFAULT_USER + "user crowd on nopass ~* +@lock\n", encoding="ascii")
        self.node, = servers.start_lockers(
            options=["--io", backend, "--acl-file", self.users, "--max-clients", clients + SPARE_FILES])
        self.callback(servers.stop, [self.node])
        self.other = self.connect()

    def connect(self, first: bytes = b"") -> socket.socket:
        connection = self.enter_context(socket.create_connection(("127.0.0.1", self.node.port), timeout=300))
        connection.sendall(first)
        return connection

    def crowd(self, first: bytes) -> None:
        for _ in range(self.clients):
            self.connect(first)

    def together(self, pipelines: Sequence[bytes]) -> None:
        """Each on a connection of its own. The node finds them all at once."""
        connections = [self.connect() for _ in pipelines]
        self.longest_wait_s(1)
        self.node.process.send_signal(signal.SIGSTOP)
        try:
            for connection, pipeline in zip(connections, pipelines):
                connection.sendall(pipeline)
        finally:
            self.node.process.send_signal(signal.SIGCONT)

    def longest_wait_s(self, seconds: float) -> float:
        longest_s, end = 0.0, time.monotonic() + seconds
        while (began := time.monotonic()) < end:
            self.other.sendall(request("PING"))
            if (reply := self.other.recv(4096)) != b"+PONG\r\n":
                raise SystemExit(f"stalls: a PING was answered by {reply!r}")
            longest_s = max(longest_s, time.monotonic() - began)
        return longest_s


def closed(t: Trial) -> None:
    """the crowd's user is removed"""
    t.crowd(request("AUTH", "crowd", "any"))
    t.users.write_text(DEFAULT_USER, encoding="ascii")
    t.together([request("ACL", "LOAD")])


def resumed(t: Trial) -> None:
    """a release ends the crowd's waits, with 200 reads behind each"""
    t.connect(request("LOCK", "k", "v", 60000)).recv(4096)
    t.crowd(request("WAITRELEASE", "k", 60000) + 200 * request("READ", "k"))
    t.together([request("RELEASE", "k", "v")])


def observed(t: Trial) -> None:
    """the crowd observes a key, and 256 writers lock and release it 32 times each"""
    t.crowd(request("HELLO", 3) + request("OBSERVE", "k"))
    t.together(WRITERS * [32 * (request("LOCK", "k", "v", 9000) + request("RELEASE", "k", "v"))])


def searched(t: Trial) -> None:
    """256 clients search the crowd 64 times each, by `CLIENT KILL`"""
    t.crowd(b"")
    t.together(WRITERS * [64 * request("CLIENT", "KILL", "ID", 10**9)])


def returned(t: Trial) -> None:
    """no crowd; 256 clients begin to observe 1,008 keys each"""
    t.together([request("HELLO", 3) + b"".join(request("OBSERVE", *(f"{i:03}:{j:02}:{k:02}" for k in range(63)))
                                               for j in range(16)) for i in range(WRITERS)])


def scanned(t: Trial) -> None:
    """no crowd; 256 clients send a `SCAN` with the worst pattern for 1,000 keys"""
    t.connect(b"".join(request("LOCK", "a" * 500 + str(i), "v", 60000) for i in range(1000)))
    t.together(WRITERS * [request("SCAN", 0, "MATCH", "*" + "a" * 250 + "b", "COUNT", 1000)])


EVENTS: dict[str, Callable[[Trial], None]] = {
    event.__name__: event for event in (closed, resumed, observed, searched, returned, scanned)}


def measure(event: Callable[[Trial], None], backend: str, clients: int) -> float:
    with Trial(backend, clients) as trial:
        event(trial)
        longest_s = trial.longest_wait_s(2)
    return longest_s


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--clients", type=arguments.count, default=10000, help="in the crowd (default 10000)")
    parser.add_argument("--rounds", type=arguments.count, default=3, help="of which the median counts (default 3)")
    parser.add_argument("--only", choices=EVENTS, help="this event (default: all)")
    args = parser.parse_args()
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if not 1 <= args.clients <= files - 2 * SPARE_FILES or args.rounds < 1:
        parser.error(f"--clients is 1 to {files - 2 * SPARE_FILES} here (ulimit -Hn), and --rounds 1 or more")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    servers.prepare()
    print("| event | io_uring | epoll |\n| --- | ---: | ---: |")
    for event in [EVENTS[args.only]] if args.only else EVENTS.values():
        rounds = [[measure(event, backend, args.clients) for backend in BACKENDS] for _ in range(args.rounds)]
        uring_s, epoll_s = (statistics.median(one[i] for one in rounds) for i in range(len(BACKENDS)))
        print(f"| {event.__doc__} | {uring_s * 1000:,.0f} ms | {epoll_s * 1000:,.0f} ms |", flush=True)


if __name__ == "__main__":
    main()
