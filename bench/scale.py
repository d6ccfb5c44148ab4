#!/usr/bin/env python3
"""One node with very many leases. See --help."""
import argparse
import socket
import time

import arguments
import servers

BATCH = 500
HOUR_MS = 3600000
HELP = """\
Starts one node for each question and prints a Markdown table:
  ends     all leases end within a second or so: latency of lock and release meanwhile, and before
  extend   each is extended every 10 s, 500 at a time: share of a core
  idle     nobody does anything: share of a core
  many     processor time of operations, and memory, with so many held and with 10,000
  threads  processor time of a lock and its release with one thread, with two, and with two where
           clients ask the one that serves the key (locker-bench --direct)
Processor time is the server's. It has core 0 for itself, and the load core 1 (with `threads` both
have all cores): latencies are worth little while others use the machine.
"""


def start(leases):
    node, = servers.start_lockers(1, core=0, options=[
        "--max-leases", leases + leases // 4 + 100000, "--max-lease", HOUR_MS])
    return node


def load(node, workload, *words):
    """Put a load on @node. What locker-bench tells of it."""
    return servers.locker_bench([node], "--workload", workload, "--cpu-of", node.process.pid,
                                *words, core=1)


def fill(node, leases, ttl_ms=HOUR_MS):
    load(node, "hold-set", "--keys", leases, "--ttl", ttl_ms, "--pipeline", 64)


def latency(node, seconds):
    """Of locks and releases at a steady rate, one at a time per connection."""
    told = load(node, "cycle", "--rate", 5000, "--warmup", 0.2, "--seconds", seconds)
    lock = told["latency_us"]["lock"]
    return f"{lock['p99.9'] / 1000:.2f} ms, longest {lock['max'] / 1000:.2f}"


def ends(leases):
    node, ttl_s = start(leases), 5 + leases / 200000
    fill(node, leases, 1)  # the memory is there
    yield "a lock, p99.9, quiet", latency(node, 3)
    began = time.monotonic()
    fill(node, leases, int(1000 * ttl_s))
    took = time.monotonic() - began
    if took > ttl_s - 1:
        raise SystemExit("too slow a machine: leases ended before all were taken")
    time.sleep(began + ttl_s - 0.3 - time.monotonic())
    yield f"the same while {leases} leases end within {took:.1f} s", latency(node, took + 0.3)
    node.stop()


def extend(leases):
    node = start(leases)
    client = socket.create_connection(("127.0.0.1", node.port), timeout=60)
    held = [b"held:%011d" % i for i in range(leases)]
    for take in True, False:
        began, before = time.monotonic(), node.cpu_seconds()
        for first in range(0, leases, BATCH):
            keys = held[first:first + BATCH]
            if take:
                ask(client, [(b"SET", k, b"x", b"NX", b"PX", b"60000") for k in keys], b"+OK\r\n")
            else:
                ask(client, [(b"EXTEND", k, b"x", b"60000") for k in keys], b"token\r\n")
                time.sleep(max(0, began + 10 * first / leases - time.monotonic()))
    used = node.cpu_seconds() - before
    yield f"{leases} leases, each extended every 10 s", f"{used / 10:.3f} of a core"
    node.stop()


def ask(client, requests, mark):
    """All at once; @mark is in each good reply, and in no other."""
    client.sendall(b"".join(
        b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(w), w) for w in words)
        for words in requests))
    got = b""
    while got.count(mark) < len(requests):
        more = client.recv(1 << 20)
        if not more or b"-ERR" in more or b"-LIMIT" in more:
            raise SystemExit(f"an answer that was not expected: {(got + more)[-200:]!r}")
        got += more


def idle(leases):
    node = start(leases)
    fill(node, leases)
    time.sleep(5)
    before = node.cpu_seconds()
    time.sleep(20)
    yield f"{leases} leases, idle", f"{(node.cpu_seconds() - before) / 20:.2%} of a core"
    node.stop()


def many(leases):
    for held in (10000, leases):
        node = start(held)
        empty = node.rss_bytes()
        fill(node, held)
        if held == leases:
            yield (f"memory with {held} held",
                   f"{(node.rss_bytes() - empty) / held - 32:.0f} bytes a lease over key and value")
        words = "--pipeline", 16, "--seconds", 5, "--ttl", HOUR_MS
        cycle = 2 * load(node, "cycle", *words)["server_cpu_us"]
        yield f"a LOCK and a RELEASE, {held} held", f"{cycle:.2f} us"
        node.stop()
        node = start(held)
        extended = load(node, "extend", "--keys", held, *words)["server_cpu_us"]
        yield f"an EXTEND of one of {held}", f"{extended:.2f} us"
        node.stop()


def port_pair():
    """The first of two free ones in a row."""
    while True:
        port, = servers.free_ports(1)
        with socket.socket() as second:
            try:
                second.bind(("127.0.0.1", port + 1))
                return port
            except OSError:
                pass


def threads(_):
    for what, count, words in (("one thread", 1, ()), ("two", 2, ()),
                               ("two, --direct", 2, ("--direct",))):
        node, = servers.start_lockers(options=["--threads", count, "--shard-ports", port_pair()])
        for depth in (1, 16):
            told = servers.locker_bench(
                [node], "--workload", "cycle", "--connections", 50, "--pipeline", depth,
                "--seconds", 5, "--cpu-of", node.process.pid, *words)
            yield (f"a LOCK and a RELEASE, {what}, {depth} in flight",
                   f"{2 * told['server_cpu_us']:.2f} us")
        node.stop()


def main():
    questions = {"ends": ends, "extend": extend, "idle": idle, "many": many, "threads": threads}
    parser = argparse.ArgumentParser(description=HELP,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--leases", type=arguments.count, default=1000000)
    parser.add_argument("--many", type=arguments.count, default=10000000, help="leases of that question; 3 GB")
    parser.add_argument("question", nargs="*", choices=[*questions, []], default=[])
    options = parser.parse_args()
    servers.prepare()
    print("| | |\n| --- | --- |")
    for name in options.question or questions:
        for what, figure in questions[name](options.many if name == "many" else options.leases):
            print(f"| {what} | {figure} |", flush=True)


if __name__ == "__main__":
    main()
