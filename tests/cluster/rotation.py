#!/usr/bin/env python3
"""Certificates, CAs, secrets and users of a cluster change again and again while many clients that came by TLS take
locks and let go. No connection ends that keeps its rights, and one that loses them does; judge.py looks at who held
what. The last node has no clients: it is killed now and then, and has to get in again with the newest secret.

usage: rotation.py [--json] [--seed N] [--seconds N] [--nodes N] [--clients N] [--changes N]
The changes of each kind end early when the time is over. Exit status: 0; 1 something was wrong.
"""
from __future__ import annotations

import argparse
import collections
import contextlib
import hashlib
import json
import os
import pathlib
import random
import resource
import signal
import subprocess
import sys
import threading
import time
from typing import Any

import judge
from certs import Certs
from harness import LOCKER_CLI, Closed, RespError, as_map, eventually
from test_tls_clients import OWN_HOST, TlsClient, TlsCluster, context

THREADS = 8
KEYS = 300
HELD_MAX = 20  # by a thread
LEASE_MS = 3000
PAUSE = 0.005  # seconds, between two requests of a thread: the changes need time as well
CLIENT = "ci.example.net"
FOR_NOW = ("BUSY", "NOTREADY", "NOQUORUM", "UNKNOWN")


def secret() -> str:
    return subprocess.check_output([LOCKER_CLI, "secret"], text=True).strip()


def write(path: str, text: str) -> None:
    """At once, as a careful program does it."""
    pathlib.Path(path + ".new").write_text(text, encoding="ascii")
    os.replace(path + ".new", path)


class Load:
    """A thread with its share of the clients."""

    def __init__(self, clients: list[Any], number: int, seed: int) -> None:
        self.clients, self.number, self.rng = clients, number, random.Random(f"{seed}/{number}")
        self.records: dict[str, list[tuple[Any, ...]]] = collections.defaultdict(list)
        self.wrong: list[str] = []
        self.grants = 0
        self.holds: collections.deque[tuple[Any, ...]] = collections.deque()
        self.over = threading.Event()
        self.thread = threading.Thread(target=self.run)

    def run(self) -> None:
        while self.clients and not self.over.wait(PAUSE):
            client = self.rng.choice(self.clients)
            try:
                self.take(client)
                if len(self.holds) > HELD_MAX:
                    client, *hold = self.holds.popleft()
                    self.let_go(client, *hold)
            except (Closed, OSError) as error:
                self.wrong.append(f"a connection that keeps its rights ended: {error!r}")
                self.clients = [other for other in self.clients if other is not client]

    def ask(self, client: Any, *words: Any) -> tuple[Any, float, float]:
        sent = time.monotonic()
        reply = client.cmd(*words)
        if isinstance(reply, RespError) and reply.word not in (*FOR_NOW, "NOTFOUND", "NOTOWNER"):
            self.wrong.append(f"{words[0]} was answered {reply!r}")
        return reply, sent, time.monotonic()

    def take(self, client: Any) -> None:
        key, value = f"lock{self.rng.randrange(KEYS)}", f"{self.number}.{self.grants}"
        reply, sent, read = self.ask(client, "LOCK", key, value, LEASE_MS)
        if reply is None or isinstance(reply, RespError):
            return
        self.grants += 1
        grant = as_map(reply)
        self.holds.append((client, key, value, grant[b"token"], sent, read, sent + grant[b"valid-ms"] / 1000))

    def let_go(self, client: Any, key: str, value: str, token: int, sent: float, read: float, end: float) -> None:
        self.records["held"].append((key, value, token, sent, read, min(end, time.monotonic()), f"thread{self.number}"))
        reply, asked, told = self.ask(client, "RELEASE", key, value, "TOKEN", token)
        if isinstance(reply, RespError) and reply.word in ("NOTFOUND", "NOTOWNER"):
            self.records["lost"].append((key, token, f"RELEASE {reply.word}", asked, told, end))


class Rotation:
    def __init__(self, stack: Any, args: argparse.Namespace) -> None:
        self.stack, self.done = stack, collections.Counter[str]()
        self.certs = Certs(stack, "--node", OWN_HOST, "--client", CLIENT)
        self.certs.replace("believed.crt", self.certs("ca.crt"))
        self.secret, self.guest = secret(), "first"
        write(self.certs("secret"), self.secret + "\n")
        self.write_users()
        self.cluster = TlsCluster(
            self.certs, args.nodes, threads=2, max_clients=args.clients + 200, acl_file=self.certs("users"),
            cluster_secret=self.certs("secret"), tls_clients="ask", tls_cacert=self.certs("believed.crt"))
        stack.callback(self.cluster.abandon)
        self.visitor = self.log_in("guest", self.guest)

    def write_users(self) -> None:
        """The password of a guest is another one each time, and `load` gets one more."""
        def digest(word: str) -> str:
            return "#" + hashlib.sha256(word.encode()).hexdigest()
        write(self.certs("users"), "user default on nopass ~* +@all\n"
              f"user load on {digest('load')} {digest(self.guest + 'more')} ~lock* +@lock\n"
              f"user guest on {digest(self.guest)} ~guest* +@lock\nuser ci on cert={CLIENT} ~ci* +@lock\n")

    def log_in(self, user: str, password: str, number: int = 0) -> Any:
        served = self.cluster.nodes[:-1] or self.cluster.nodes
        client = TlsClient(served[number % len(served)].tls_address, context(self.certs("ca.crt")), timeout=60)
        assert client.cmd("AUTH", user, password) == b"OK"
        return client

    def reload(self, what: str = "") -> None:
        """All nodes; until they have said @what."""
        said = {node.id: node.log().count(what) for node in self.cluster.nodes}
        for node in self.cluster.nodes:
            node.send_signal(signal.SIGHUP)
        for node in self.cluster.nodes:
            eventually(lambda node=node: not what or node.log().count(what) > said[node.id],
                       f"node {node.id} says {what!r}", 60)

    def show(self, other: Certs) -> None:
        """The certificate of @other, until each node has it."""
        for name in ("node.key", "node.crt", "ca.crt", "ca.key", f"{CLIENT}.key", f"{CLIENT}.crt"):
            self.certs.replace(name, other(name))
        self.reload()
        serial = self.certs.openssl("x509", "-in", "node.crt", "-noout", "-serial").decode().strip().partition("=")[2]

        def shown(node: Any) -> bool:
            try:
                with node.by_tls() as client:
                    return client.sock.getpeercert()["serialNumber"] == serial
            except OSError:
                return False  # of another CA still
        for node in self.cluster.nodes:
            eventually(lambda node=node: shown(node), f"node {node.id} shows {serial}", 60)

    def change_certificate(self) -> None:
        other = Certs(self.stack)
        for name in ("ca.crt", "ca.key", f"{CLIENT}.key", f"{CLIENT}.crt"):
            other.replace(name, self.certs(name))
        for name in ("node.crt", "node.key"):
            os.unlink(other(name))
        other.make("--node", OWN_HOST)
        self.show(other)

    def change_ca(self) -> None:
        other = Certs(self.stack, "--node", OWN_HOST, "--client", CLIENT)
        both = [pathlib.Path(certs("ca.crt")).read_text(encoding="ascii") for certs in (self.certs, other)]
        write(self.certs("believed.crt"), "".join(both))
        self.show(other)
        write(self.certs("believed.crt"), both[1])
        self.reload()
        with self.cluster[1].by_tls(cert=CLIENT) as client:
            assert client.cmd("ACL", "WHOAMI") == b"ci", "a certificate of the new CA logs nobody in"

    def change_secret(self) -> None:
        new = secret()
        for lines in ((self.secret, new), (new, self.secret), (new,)):
            write(self.certs("secret"), "\n".join(lines) + "\n")
            self.reload("read again")
        self.secret = new
        if self.done["secret"] % 10 == 9 and len(self.cluster.nodes) > 1:
            self.cluster.nodes[-1].kill()
            self.cluster.nodes[-1].start()
            self.cluster.wait_active()

    def change_users(self) -> None:
        self.guest = f"guest{self.done['users']}"
        self.write_users()
        self.reload()

        def closed() -> bool:
            try:
                return not self.visitor.cmd("PING")
            except (Closed, OSError):
                return True
        eventually(closed, "who has lost his password is closed", 60)
        self.visitor.close()
        self.visitor = self.log_in("guest", self.guest)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--json", action="store_true", help="say all as tools/torture reads it")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--seconds", type=float, default=1200)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--clients", type=int, default=1000)
    parser.add_argument("--changes", type=int, default=100, help="of each kind")
    args = parser.parse_args()
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    start = time.monotonic()
    with contextlib.ExitStack() as stack:
        stack.addCleanup = stack.callback  # type: ignore[attr-defined]  # as Certs knows it
        rotation = Rotation(stack, args)
        clients = [rotation.log_in("load", "load", number) for number in range(args.clients)]
        loads = [Load(clients[number::THREADS], number, args.seed) for number in range(THREADS)]
        wrong: list[str] = []
        for load in loads:
            load.thread.start()
        kinds = {"certificate": rotation.change_certificate, "CA": rotation.change_ca,
                 "secret": rotation.change_secret, "users": rotation.change_users}
        try:
            while rotation.done["users"] < args.changes and time.monotonic() - start < args.seconds:
                for kind, change in kinds.items():
                    change()
                    rotation.done[kind] += 1
                if args.json:
                    print(json.dumps({"progress": {"grants": sum(load.grants for load in loads),
                                                   "faults": rotation.done.total(), "now": "rotation"}}), flush=True)
        except AssertionError as error:
            wrong.append(str(error))
        for load in loads:
            load.over.set()
        for load in loads:
            load.thread.join()
        records: dict[str, list[tuple[Any, ...]]] = collections.defaultdict(list)
        for load in loads:
            wrong += load.wrong
            for kind, rows in load.records.items():
                records[kind] += rows
        wrong += judge.everything(records)
        alive = sum(client.cmd("PING") == b"PONG" for load in loads for client in load.clients)
        if alive != args.clients:
            wrong.append(f"{alive} of {args.clients} clients are left")
    report = {"seed": args.seed, "nodes": args.nodes, "grants": sum(load.grants for load in loads), "wrong": wrong,
              "clients": alive, "changes": dict(rotation.done), "seconds": round(time.monotonic() - start)}
    print(json.dumps({"report": report}) if args.json else json.dumps(report, indent=1))
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
