"""CPU time of servers that run at once, while their loads take short turns.

The speed of a shared machine changes within seconds. Turns let each change meet all servers alike.
"""
from __future__ import annotations

import contextlib
import dataclasses
import importlib
import json
import os
import signal
import statistics
import subprocess
import time
from collections.abc import Callable, Sequence
from typing import Any

contenders: Any = importlib.import_module("contenders")  # these have no types
servers: Any = importlib.import_module("servers")
TURN_SECONDS = 0.05


@dataclasses.dataclass(frozen=True)
class Side:
    name: str
    start: Callable[[], Any]  # returns the servers


@dataclasses.dataclass(frozen=True)
class Load:
    workload: str
    connections: int
    pipeline: int
    seconds: float  # of each side
    cores: str
    keys: int | None = None


def start_load(load: Load, nodes: Any, stretch: int) -> subprocess.Popen[bytes]:
    """Times are stretched, so that a server holds as many leases as alone, and ends them in its own turn."""
    ttl_ms = contenders.SET_TTL_MS * stretch if load.workload == "set" else contenders.TTL_MS
    # LeakSanitizer stops a program at its end. A SIGCONT of take_turns() would undo that, and both would wait for ever.
    env = {**os.environ, "LSAN_OPTIONS": "detect_leaks=0"}
    return subprocess.Popen(servers.on_core(load.cores, [
        *servers.ENDS_WITH_US,
        servers.LOCKER_BENCH, "--json", "--quiet", "--workload", load.workload, *servers.reach(nodes),
        "--cpu-of", ",".join(str(node.process.pid) for node in nodes), "--ttl", ttl_ms,
        "--seconds", load.seconds * stretch, "--warmup", min(1, load.seconds) * stretch,
        "--connections", load.connections, "--pipeline", load.pipeline,
        *([] if load.keys is None else ["--keys", load.keys])]), stdout=subprocess.PIPE, env=env)


def take_turns(generators: list[subprocess.Popen[bytes]]) -> None:
    """Until all have ended."""
    begun, turn = time.monotonic(), 0
    while any(generator.poll() is None for generator in generators):
        for i, generator in enumerate(generators):
            generator.send_signal(signal.SIGCONT if i == turn % len(generators) else signal.SIGSTOP)
        turn += 1
        time.sleep(max(0, begun + turn * TURN_SECONDS - time.monotonic()))


def cpu_us(name: str, generator: subprocess.Popen[bytes]) -> float:
    output = generator.communicate()[0]
    if generator.returncode != 0:
        raise servers.Failed(f"the load of {name} ended with {generator.returncode}")
    result = json.loads(output)
    if result["errors"] or not result["answers"]:
        raise servers.Failed(f"{name} gave {result['answers']} answers, with these errors: {result['errors']}")
    return float(result["server_cpu_us"])


def measure(sides: Sequence[Side], load: Load) -> list[float]:
    """One round with fresh servers: the CPU time of each side for an answer."""
    with contextlib.ExitStack() as running:
        clusters, generators = [], []
        for side in sides:
            clusters.append(side.start())
            running.callback(servers.stop, clusters[-1])
        for nodes in clusters:
            generators.append(running.enter_context(start_load(load, nodes, len(sides))))
            running.callback(generators[-1].kill)  # no other signal ends a stopped one
        take_turns(generators)
        figures = [cpu_us(side.name, generator) for side, generator in zip(sides, generators)]
    return figures


def with_range(values: Sequence[float]) -> str:
    return f"{statistics.median(values):.3f} ({min(values):.3f} to {max(values):.3f})"
