#!/usr/bin/env python3
"""Many clients, a lock each, whose node is killed: how long until all have logged in elsewhere and
extended their leases, and what that costs the nodes. Prints Markdown; ends with 1 when leases would
have ended first. As root the nodes and the clients go before other programs.

With --tls clients resume their sessions. What a handshake costs depends on `Groups` in the machine's openssl.cnf:
P-384 takes some 30 times as long as X25519 (openssl speed ecdhp384 ecdhx25519)."""
from __future__ import annotations

import argparse
import hashlib
import importlib
import pathlib
import subprocess
import sys
from typing import Any, NamedTuple

import arguments

servers: Any = importlib.import_module("servers")  # it has no types
PASSWORD = "3u3sCsMYvXBsQmBhYAEXw5tqqP6GN5hb5IKFvxpdRbY"


class Storm(NamedTuple):
    """What became of clients that all logged in at once."""
    seconds: float  # until the last had its answer
    early: int  # connections that ended before
    resumed: int  # sessions
    client_cpu: float  # seconds


class Crowd:
    """Clients with a lock each. Each sends a command for it right behind its greeting."""

    def __init__(self, program: pathlib.Path | str, count: int, lease_ms: int, cacert: str | None = None) -> None:
        self.process = subprocess.Popen([program, str(count), str(lease_ms), *([cacert] if cacert else [])],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def run(self, addresses: list[str], verb: str) -> Storm:
        """End all connections; log in at these nodes, and say LOCK or EXTEND."""
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(f"{verb} {','.join(addresses)}\n")
        self.process.stdin.flush()
        words = self.process.stdout.readline().split()
        if not words:
            raise SystemExit("the clients gave up")
        return Storm(float(words[0]), int(words[1]), int(words[2]), float(words[3]))

    def close(self) -> None:
        self.process.communicate()


def write_users(path: pathlib.Path) -> None:
    """Those that the clients log in as."""
    digest = hashlib.sha256(PASSWORD.encode()).hexdigest()
    path.write_text("user default on nopass +@watch\n" + "".join(
        f"user user{n} on #{digest} ~key* +@lock\n" for n in range(100)), encoding="ascii")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--clients", type=arguments.count, default=10000)
    parser.add_argument("--lease", type=arguments.amount, default=10, help="seconds (default 10)")
    parser.add_argument("--tls", action="store_true", help="they come by TLS")
    args = parser.parse_args()
    servers.prepare()
    users = pathlib.Path(servers.folder()) / "users.acl"
    write_users(users)
    options = ["--acl-file", str(users), "--max-clients", str(args.clients + 100)]
    if args.tls:  # with it the nodes take one another's sessions
        secret = pathlib.Path(servers.folder()) / "cluster.key"
        secret.write_bytes(subprocess.check_output([servers.LOCKER, "secret"]))
        options += ["--cluster-secret", str(secret)]
    nodes = servers.start_lockers(3, tls=args.tls, options=options)
    servers.go_first(nodes)
    cacert = str(servers.certificates() / "ca.crt") if args.tls else None
    crowd = Crowd(servers.BUILD / "bench/login-crowd", args.clients, 60000, cacert)
    print("| | the last client after | CPU of the nodes for one | of the client | came again | sessions resumed |\n"
          "| --- | ---: | ---: | ---: | ---: | ---: |")
    took = 0.0
    for what, verb, where in (("log in and lock", "LOCK", nodes[:1]),
                              ("their node is killed: log in and extend", "EXTEND", nodes[1:])):
        if verb == "EXTEND":
            nodes[0].process.kill()
        alive = nodes if verb == "LOCK" else where
        before = sum(node.cpu_seconds() for node in alive)
        storm = crowd.run([f"127.0.0.1:{node.tls_port or node.port}" for node in where], verb)
        used = sum(node.cpu_seconds() for node in alive) - before
        took = storm.seconds
        print(f"| {args.clients:,} clients {what} | {took:.2f} s | {used / args.clients * 1e6:.0f} µs | "
              f"{storm.client_cpu / args.clients * 1e6:.0f} µs | {storm.early:,} | {storm.resumed:,} |", flush=True)
    crowd.close()
    # Who keeps a lock extends it at a third of its lease: two thirds are left when a node dies.
    if took > args.lease * 2 / 3:
        sys.exit(f"leases of {args.lease:g} s would have ended")


if __name__ == "__main__":
    main()
