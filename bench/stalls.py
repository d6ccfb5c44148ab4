#!/usr/bin/env python3
"""A node of one thread closes thousands of connections at once, because their user is removed. How long does another
client wait meanwhile, on io_uring and on epoll? Prints Markdown."""
import argparse
import contextlib
import importlib
import pathlib
import resource
import socket
import statistics
import time
from typing import Any

servers: Any = importlib.import_module("servers")  # it has no types
DEFAULT_USER = "user default on nopass ~* +@all\n"
BACKENDS = ("uring", "epoll")
SPARE_FILES = 1000


def ask(connection: socket.socket, line: bytes) -> None:
    connection.sendall(line + b"\r\n")
    if not (reply := connection.recv(4096)).startswith(b"+"):
        raise SystemExit(f"closings: {line!r} was answered by {reply!r}")


def longest_wait_s(backend: str, clients: int) -> float:
    users = pathlib.Path(servers.folder()) / "users.acl"
    users.write_text(DEFAULT_USER + "user crowd on nopass ~* +@lock\n", encoding="ascii")
    node, = servers.start_lockers(options=["--io", backend, "--acl-file", users, "--max-clients", clients + 10])
    with contextlib.ExitStack() as opened:
        def connect() -> socket.socket:
            return opened.enter_context(socket.create_connection(("127.0.0.1", node.port), timeout=120))
        for _ in range(clients):
            ask(connect(), b"AUTH crowd any")
        other = connect()
        users.write_text(DEFAULT_USER, encoding="ascii")
        longest_s, line, end = 0.0, b"ACL LOAD", time.monotonic() + 2
        while (began := time.monotonic()) < end:
            ask(other, line)
            longest_s, line = max(longest_s, time.monotonic() - began), b"PING"
    servers.stop([node])
    return longest_s


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--clients", type=int, default=10000, help="and a tenth of them (default 10000)")
    parser.add_argument("--rounds", type=int, default=3, help="of which the median counts (default 3)")
    args = parser.parse_args()
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if not 10 <= args.clients <= files - SPARE_FILES or args.rounds < 1:
        parser.error(f"--clients is 10 to {files - SPARE_FILES} here (ulimit -Hn), and --rounds 1 or more")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    servers.prepare()
    print("| connections | longest wait on io_uring | on epoll | ratio |\n| ---: | ---: | ---: | ---: |")
    for clients in (args.clients // 10, args.clients):
        rounds = [[longest_wait_s(backend, clients) for backend in BACKENDS] for _ in range(args.rounds)]
        uring_s, epoll_s = map(statistics.median, zip(*rounds))
        print(f"| {clients:,} | {uring_s * 1000:.0f} ms | {epoll_s * 1000:.0f} ms | {uring_s / epoll_s:.2f} |",
              flush=True)


if __name__ == "__main__":
    main()
