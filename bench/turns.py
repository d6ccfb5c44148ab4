#!/usr/bin/env python3
"""Is one build of lockerd faster than another? Prints the CPU time of each for an answer, in Markdown.

The speed of a shared machine changes within seconds, and hides a difference of some percent. So all
servers run at once here, and their loads take turns of 50 ms. Name a build twice to see what noise is left.

  bench/turns.py floor this                              # the server without work, and this source
  bench/turns.py --nodes 3 --workload cycle OLD this     # OLD: the path of another lockerd

The servers share processor 0, the loads processor 1. Turns say nothing about latency: see bench/compare."""
from __future__ import annotations

import argparse
import contextlib
import importlib
import json
import os
import signal
import statistics
import subprocess
import sys
import time
from typing import Any

contenders: Any = importlib.import_module("contenders")  # these have no types
rivals: Any = importlib.import_module("rivals")
servers: Any = importlib.import_module("servers")
TURN_SECONDS = 0.05
BUILDS_MAX = 8  # a stopped load must not seem to hang


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("builds", nargs="+", metavar="BUILD", help="'this', 'floor', or the path of a lockerd")
    parser.add_argument("--nodes", type=int, choices=(1, 3), default=1, help="of each build (%(default)s)")
    parser.add_argument("--workload", choices=("set", "cycle", "extend", "read"), default="set",
                        help="of locker-bench (%(default)s)")
    parser.add_argument("--keys", type=int, help="as many as locker-bench takes for the workload")
    parser.add_argument("--connections", type=int, default=50, help="(%(default)s)")
    parser.add_argument("--pipeline", type=int, default=16, help="in flight on each connection (%(default)s)")
    parser.add_argument("--seconds", type=float, default=3, help="of each build in a round (%(default)s)")
    parser.add_argument("--rounds", type=int, default=3, help="each with fresh servers (%(default)s)")
    args = parser.parse_args()
    if args.rounds < 1 or not 0 < args.seconds <= 60 or len(args.builds) > BUILDS_MAX:
        parser.error(f"it takes 1 round or more, up to 60 seconds, and up to {BUILDS_MAX} builds")
    if "floor" in args.builds and args.workload not in ("set", "cycle"):
        parser.error("'floor' holds no leases: take --workload set or cycle")
    for build in args.builds:
        if build not in ("this", "floor") and not (os.path.isfile(build) and os.access(build, os.X_OK)):
            parser.error(f"'{build}' is no program; a build is 'this', 'floor', or the path of a lockerd")
    if not {0, 1} <= os.sched_getaffinity(0):
        parser.error("needs processors 0 and 1: one for the servers, one for the loads")
    return args


def start_servers(build: str, nodes: int) -> Any:
    if build == "floor":
        return rivals.start_floor(nodes, 0)
    return contenders.start_lockers(nodes, 0, program=servers.LOCKERD if build == "this" else os.path.abspath(build))


def start_load(args: argparse.Namespace, nodes: Any) -> subprocess.Popen[bytes]:
    """Times are stretched, so that a server holds as many leases as alone, and ends them in its own turn."""
    stretch = len(args.builds)
    ttl_ms = contenders.SET_TTL_MS * stretch if args.workload == "set" else contenders.TTL_MS
    return subprocess.Popen(servers.on_core(1, [
        servers.LOCKER_BENCH, "--json", "--quiet", "--workload", args.workload, *servers.reach(nodes),
        "--cpu-of", ",".join(str(node.process.pid) for node in nodes), "--ttl", ttl_ms,
        "--seconds", args.seconds * stretch, "--warmup", min(1, args.seconds) * stretch,
        "--connections", args.connections, "--pipeline", args.pipeline,
        *([] if args.keys is None else ["--keys", args.keys])]), stdout=subprocess.PIPE)


def take_turns(loads: list[subprocess.Popen[bytes]]) -> None:
    """Until all loads have ended."""
    begun, turn = time.monotonic(), 0
    while any(load.poll() is None for load in loads):
        for i, load in enumerate(loads):
            load.send_signal(signal.SIGCONT if i == turn % len(loads) else signal.SIGSTOP)
        turn += 1
        time.sleep(max(0, begun + turn * TURN_SECONDS - time.monotonic()))


def cpu_us(build: str, load: subprocess.Popen[bytes]) -> float:
    output = load.communicate()[0]
    if load.returncode != 0:
        sys.exit(f"turns: the load of {build} ended with {load.returncode}")
    result = json.loads(output)
    if result["errors"] or not result["answers"]:
        sys.exit(f"turns: {build} gave {result['answers']} answers, with these errors: {result['errors']}")
    return float(result["server_cpu_us"])


def measure(args: argparse.Namespace) -> list[float]:
    """One round: the CPU time of each build for an answer."""
    with contextlib.ExitStack() as running:
        clusters, loads = [], []
        for build in args.builds:
            clusters.append(start_servers(build, args.nodes))
            running.callback(servers.stop, clusters[-1])
        for nodes in clusters:
            loads.append(running.enter_context(start_load(args, nodes)))
            running.callback(loads[-1].kill)  # no other signal ends a stopped one
        take_turns(loads)
        figures = [cpu_us(build, load) for build, load in zip(args.builds, loads)]
    return figures


def with_range(values: list[float]) -> str:
    return f"{statistics.median(values):.3f} ({min(values):.3f} to {max(values):.3f})"


def main() -> None:
    args = parse()
    servers.prepare()
    rounds = []
    for number in range(args.rounds):
        servers.progress(f"round {number + 1} of {args.rounds}")
        rounds.append(measure(args))
    print("| build | CPU µs/answer | divided by the first |\n| --- | ---: | ---: |")
    for i, build in enumerate(args.builds):
        print(f"| {build} | {with_range([us[i] for us in rounds])} | {with_range([us[i] / us[0] for us in rounds])} |")


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit("\nturns: stopped")
