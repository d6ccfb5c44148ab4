#!/usr/bin/env python3
"""Waiting in line at three nodes: one waits for each of 100,000 keys, held by a client of another
node; then 10,000 wait for one key. Prints, as Markdown, what the waiters cost while they wait and
how long after a release the next one has the lock."""
import argparse
import subprocess
import time

import arguments
import servers

PATIENCE_S = 600


def waiting(nodes):
    return sum(int(node.info()["waiters"]) for node in nodes)


def measure(nodes, what, n, rate):
    addresses = [node.address for node in nodes]
    start = time.monotonic()
    with subprocess.Popen(
            [servers.BUILD / "bench/lock-waiters", what, ",".join(addresses),
             ",".join(addresses[1:] + addresses[:1]), str(n), str(rate)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        if process.stdout.readline() != "held\n":
            raise SystemExit(f"lock-waiters ended with {process.wait()}")
        while waiting(nodes) < n:
            if process.poll() is not None or time.monotonic() > start + PATIENCE_S:
                process.kill()
                raise SystemExit(f"waiters: only {waiting(nodes)} of {n} stand in line")
            time.sleep(0.1)
        stood = time.monotonic() - start
        before = [node.cpu_seconds() for node in nodes]
        time.sleep(5)
        cpu = sum(node.cpu_seconds() for node in nodes) - sum(before)
        start = time.monotonic()
        try:
            said, _ = process.communicate("go\n", timeout=PATIENCE_S)
        except subprocess.TimeoutExpired:
            process.kill()
            raise SystemExit(f"waiters: not all are served after {PATIENCE_S} s") from None
        if process.returncode != 0:
            raise SystemExit(f"lock-waiters ended with {process.returncode}")
        median, p99, longest, _ = map(float, said.split())
        print(f"| {n:,} for {'one key' if what == 'key' else 'a key each'} | {stood:.1f} s | "
              f"{cpu / 5 * 100:.1f} % | {time.monotonic() - start:.1f} s | {median / 1e3:.2f} ms | "
              f"{p99 / 1e3:.2f} ms | {longest / 1e3:.2f} ms |", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=arguments.count, default=100000)
    parser.add_argument("--waiters", type=arguments.count, default=10000, help="for the one key")
    parser.add_argument("--rate", type=arguments.count, default=5000, help="releases a second of the keys")
    args = parser.parse_args()
    servers.prepare()
    nodes = servers.start_lockers(3)
    print("| waiters | all stand after | CPU of the nodes, with the holders' extensions | "
          "all served in | release to grant, median | p99 | longest |\n"
          "| --- | ---: | ---: | ---: | ---: | ---: | ---: |")
    measure(nodes, "keys", args.keys, args.rate)
    measure(nodes, "key", args.waiters, args.rate)
    for node in nodes:
        node.check()


if __name__ == "__main__":
    main()
