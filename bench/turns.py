#!/usr/bin/env python3
"""Is one build of lockerd faster than another? Prints the CPU time of each for an answer, in Markdown.

The speed of a shared machine changes within seconds, and hides a difference of some percent. So all
servers run at once here, and their loads take turns of 50 ms. Name a build twice to see what noise is left.

  bench/turns.py floor this                              # the server without work, and this source
  bench/turns.py --nodes 3 --workload cycle OLD this     # OLD: the path of another lockerd or floor-server

The servers share processor 0, the loads processor 1. Turns say nothing about latency: see bench/compare."""
from __future__ import annotations

import argparse
import functools
import importlib
import os
import sys
from typing import Any

import alternate

contenders: Any = importlib.import_module("contenders")  # these have no types
rivals: Any = importlib.import_module("rivals")
servers: Any = importlib.import_module("servers")
BUILDS_MAX = 8  # a stopped load must not seem to hang
BUILD_FORMS = "'this', 'floor', or the path of a lockerd or floor-server"


def is_floor(build: str) -> bool:
    return build == "floor" or os.path.basename(build) == "floor-server"


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("builds", nargs="+", metavar="BUILD", help=BUILD_FORMS)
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
    if any(map(is_floor, args.builds)) and args.workload not in ("set", "cycle"):
        parser.error("'floor' holds no leases: take --workload set or cycle")
    for build in args.builds:
        if build not in ("this", "floor") and not (os.path.isfile(build) and os.access(build, os.X_OK)):
            parser.error(f"'{build}' is no program; a build is {BUILD_FORMS}")
    if not {0, 1} <= os.sched_getaffinity(0):
        parser.error("needs processors 0 and 1: one for the servers, one for the loads")
    return args


def start_servers(build: str, nodes: int) -> Any:
    if build == "floor":
        return rivals.start_floor(nodes, 0)
    if is_floor(build):
        return rivals.start_floor(nodes, 0, os.path.abspath(build))
    return contenders.start_lockers(nodes, 0, program=servers.LOCKERD if build == "this" else os.path.abspath(build))


def main() -> None:
    args = parse()
    servers.prepare()
    sides = [alternate.Side(build, functools.partial(start_servers, build, args.nodes)) for build in args.builds]
    load = alternate.Load(args.workload, args.connections, args.pipeline, args.seconds, "1", args.keys)
    rounds = []
    for number in range(args.rounds):
        servers.progress(f"round {number + 1} of {args.rounds}")
        rounds.append(alternate.measure(sides, load))
    print("| build | CPU µs/answer | divided by the first |\n| --- | ---: | ---: |")
    for i, build in enumerate(args.builds):
        print(f"| {build} | {alternate.with_range([us[i] for us in rounds])} | "
              f"{alternate.with_range([us[i] / us[0] for us in rounds])} |")


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit("\nturns: stopped")
