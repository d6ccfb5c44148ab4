#!/usr/bin/env python3
"""How long a fresh replica, and a joining master, takes to have what three masters hold, and what
that costs their clients. Prints a Markdown table: seconds of `locker nodes set`, leases that the
new node has then, and p99 and longest latency of a steady load before and during it.

The newcomer gets the processor time that nobody else wants (SCHED_IDLE), as if it had a machine of
its own. With --compete it is scheduled like the masters: what its first touch of memory takes, 2 MB
zeroed at a time, then is what a master that shares a core with it waits for.

Locks start at fixed times, and latencies count from then, so a pause shows in every lock that fell into it. The
masters and the load share the processors: with a --rate that is too high for them, latencies measure the queue.
How far the newcomer is meanwhile goes to stderr. Ends with 1 if it lacks leases in the end."""
import argparse
import math
import multiprocessing
import os
import pathlib
import shutil
import socket
import subprocess
import threading
import time

import arguments
import servers


# ---- a steady load ----

def encode(*words):
    return b"*%d\r\n" % len(words) + b"".join(
        b"$%d\r\n%s\r\n" % (len(w), w) for w in (str(word).encode() for word in words))


CONNECTIONS = 32


def one_of_many(number, address, rate, ended, seen):
    """Its share of the rate, at times of its own, up to the time in @ended. Overdue locks are made up for."""
    host, port = address.rsplit(":", 1)
    sock = socket.create_connection((host, int(port)), timeout=30)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    replies = sock.makefile("rb")
    due, i = time.monotonic() + number / rate, 0

    def ask(*words: object) -> bytes:
        try:
            sock.sendall(encode(*words))
            return replies.readline()
        except OSError as error:  # after a timeout each later call fails at once
            return str(error).encode()
    while due < ended[0]:
        time.sleep(max(0.0, due - time.monotonic()))
        key = f"steady{os.getpid()}.{number}.{i}"
        answer = ask("SET", key, "me", "NX", "PX", 30000)
        granted = answer == b"+OK\r\n"
        if not granted:
            servers.progress(f"  {key} by {address} refused after {time.monotonic() - due:.3f} s: "
                             f"{answer.decode().strip()}")
        seen.append((due, time.monotonic() - due, granted))
        ask("DELIFEQ", key, "me")
        due += CONNECTIONS / rate
        i += 1


def be_steady(addresses, rate, pipe):
    """Lock and release @rate times a second, over many connections to all addresses, until there is
    something in the pipe; then send [(when it was due, seconds from then to the answer, granted)]
    of the locks."""
    ended, seen = [math.inf], []
    threads = [threading.Thread(target=one_of_many, args=(
        i, addresses[i % len(addresses)], rate, ended, seen), daemon=True) for i in range(CONNECTIONS)]
    for thread in threads:
        thread.start()
    pipe.recv()
    ended[0] = time.monotonic()
    for thread in threads:
        thread.join()
    pipe.send(seen)


class Steady:
    def __init__(self, nodes, rate):
        self.pipe, theirs = multiprocessing.Pipe()
        self.process = multiprocessing.Process(
            target=be_steady, args=([n.address for n in nodes], rate, theirs), daemon=True)
        self.process.start()

    def end(self):
        self.pipe.send("end")
        seen = self.pipe.recv()
        self.process.join()
        return seen


def figures(seen, begun, ended):
    """(p99, longest, refused) of those due between, in ms."""
    inside = sorted(took for due, took, _ in seen if begun <= due < ended)
    if not inside:
        raise SystemExit("catchup: no lock in that time: give a higher --rate")
    refused = sum(not granted for due, _, granted in seen if begun <= due < ended)
    return inside[len(inside) * 99 // 100] * 1000, inside[-1] * 1000, refused


# ---- changes ----

def set_nodes(node, masters, replicas, show=False):
    """`locker nodes set`; (when it began, when it ended). Its progress goes to stderr."""
    begun = time.monotonic()
    process = subprocess.Popen(
        [servers.LOCKER, "--node", node.address, "nodes", "set", "--masters",
         ",".join(map(str, masters)), "--replicas", ",".join(map(str, replicas)) or "none",
         "--yes"],
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    said = []
    for line in process.stdout:
        said.append(line)
        if show and line.startswith(("step ", "replica ")):
            servers.progress(f"  {time.monotonic() - begun:6.2f} s  {line.rstrip()}")
    if process.wait() != 0:
        raise SystemExit("catchup: nodes set failed: " + "".join(said))
    return begun, time.monotonic()


def yield_to_others(node):
    for thread in os.listdir(f"/proc/{node.process.pid}/task"):
        os.sched_setscheduler(int(thread), os.SCHED_IDLE, os.sched_param(0))


def round_of(nodes, number, role, args, options):
    """A row of the table."""
    node = servers.join_locker(nodes[0], number, options)
    if not args.compete:
        yield_to_others(node)
    steady = Steady(nodes, args.rate)
    time.sleep(2)
    before = time.monotonic()
    time.sleep(args.before)
    masters, replicas = [1, 2, 3], []
    (masters if role == "master" else replicas).append(number)
    servers.progress(f"node {number} becomes a {role}")
    begun, ended = set_nodes(nodes[0], masters, replicas, show=True)
    seen = steady.end()
    leases = int(node.info()["leases"])
    p99, _, early = figures(seen, before, begun)
    p99_during, longest, late = figures(seen, begun, ended)
    print(f"| {role} | {ended - begun:.2f} | {leases} | {p99:.2f} | {p99_during:.2f} "
          f"| {p99_during / p99:.2f} | {longest:.1f} | {early + late} |", flush=True)
    if leases < args.leases:
        raise SystemExit(f"catchup: the new {role} has {leases} of {args.leases} leases")
    set_nodes(nodes[0], [1, 2, 3], [])
    node.check()
    node.stop()
    shutil.rmtree(pathlib.Path(servers.folder()) / f"joined{number}", ignore_errors=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--leases", type=arguments.count, default=1000000)
    parser.add_argument("--value-bytes", type=arguments.count, default=16, help="of each of these leases")
    parser.add_argument("--rounds", type=arguments.count, default=3)
    parser.add_argument("--rate", type=arguments.amount, default=100, help="locks and releases a second")
    parser.add_argument("--before", type=arguments.amount, default=10, help="seconds measured before")
    parser.add_argument("--compete", action="store_true",
                        help="the newcomer competes with the masters for the processors")
    args = parser.parse_args()
    servers.prepare()
    options = ["--max-leases", args.leases * 3 // 2, "--max-lease", 3600000]
    nodes = servers.start_lockers(3, ephemeral=False, options=options)
    result = servers.locker_bench(
        nodes, "--workload", "hold", "--keys", args.leases, "--ttl", 3600000,
        "--value-bytes", args.value_bytes, "--connections", 8, "--pipeline", 32)
    if result["granted"] != args.leases:
        raise SystemExit(f"only {result['granted']} of {args.leases} were granted: {result}")
    print(f"{args.rate:g} locks and releases a second, {os.cpu_count()} CPUs\n")
    print("| becomes | s | leases | p99 before ms | p99 during ms | ratio | longest ms | refused |")
    print("| --- | ---: | ---: | ---: | ---: | ---: | ---: | ---: |")
    number = 4
    for role in ("replica", "master"):
        for _ in range(args.rounds):
            round_of(nodes, number, role, args, options)
            number += 1
    for node in nodes:
        node.check()


if __name__ == "__main__":
    main()
