"""The part of bench/compare in which two servers take short turns: ratios of their CPU time."""
from __future__ import annotations

import contextlib
import dataclasses
import functools
import importlib
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import alternate

contenders: Any = importlib.import_module("contenders")  # has no types
OPPONENTS = {"locker1": ("floor1", "newredis1", "valkey1"), "locker3": ("floor3",)}
SEPARATE = {"locker3": "three separate lockers", "floor3": "three separate servers without work"}
SECONDS_MAX = 2.0  # of a side in a round: forty turns
THREADS_DEPTH = 16


@dataclasses.dataclass
class Duel:
    group: str
    ours: alternate.Side
    theirs: alternate.Side
    load: alternate.Load
    rounds: list[list[float]] = dataclasses.field(default_factory=list)  # CPU µs for an answer: ours, theirs

    def __str__(self) -> str:
        return f"{self.ours.name} beside {self.theirs.name}, {self.load.pipeline} in flight"

    def measure(self) -> None:
        """One more round. The sides begin in turn."""
        order = -1 if len(self.rounds) % 2 else 1
        self.rounds.append(alternate.measure([self.ours, self.theirs][::order], self.load)[::order])


def separate(start: Callable[[], Any], count: int) -> Any:
    """Servers that exchange nothing: what more threads or nodes cost on this machine by themselves."""
    started = []
    with contextlib.ExitStack() as on_failure:
        for _ in range(count):
            one = start()
            on_failure.callback(alternate.servers.stop, one)
            started += one
        on_failure.pop_all()
    return started


def plan(taking_part: Sequence[Any], seconds: float, server_cores: str, load_cores: str) -> Iterator[Duel]:
    def side(c: Any) -> alternate.Side:
        return alternate.Side(c.title, functools.partial(c.start, c.size, server_cores))

    def without_messages(c: Any) -> alternate.Side:
        one = functools.partial(c.start, 1, server_cores)
        return alternate.Side(SEPARATE[c.name], functools.partial(separate, one, c.size))

    def load(c: Any, depth: int, cores: str) -> alternate.Load:
        return alternate.Load(c.workload, contenders.CONNECTIONS[c.group], depth, min(seconds, SECONDS_MAX), cores)

    for ours in taking_part:
        for theirs in (c for c in taking_part if c.name in OPPONENTS.get(ours.name, ())):
            for depth in contenders.DEPTHS[ours.group]:
                yield Duel(ours.group, side(ours), side(theirs), load(ours, depth, load_cores))
                for c in (c for c in (ours, theirs) if c.name in SEPARATE):
                    yield Duel(ours.group, without_messages(c), side(theirs), load(ours, depth, load_cores))
        if ours.name == "locker1":
            shared = f"{server_cores},{load_cores}"  # two threads on one core would pass no cache lines
            two, one = (alternate.Side(name, functools.partial(ours.start, 1, shared, threads=threads))
                        for name, threads in (("locker with two threads", 2), ("locker with one thread", 1)))
            apart = alternate.Side("two separate lockers of one thread", functools.partial(separate, one.start, 2))
            for more in two, apart:
                yield Duel(ours.group, more, one, load(ours, THREADS_DEPTH, shared))


def table(duels: Sequence[Duel], group: str) -> list[str]:
    rows = [f"| {d.ours.name} | {d.theirs.name} | {d.load.pipeline} | {d.load.cores} | "
            f"{alternate.with_range([ours / theirs for ours, theirs in d.rounds])} |"
            for d in duels if d.group == group and d.rounds]
    if not rows:
        return []
    return ["", f"Two at a time, in turns of {1000 * alternate.TURN_SECONDS:.0f} ms, so that a change in the machine's "
            "speed meets both:", "",
            "| CPU time of | divided by that of | in flight | processors of the load | ratio |",
            "| --- | --- | ---: | ---: | ---: |", *rows]
