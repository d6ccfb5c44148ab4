"""The part of bench/compare that sets locker's p99 against that of the server without work.

One stall of the machine decides the p99 of a run. So the two take turns in many runs, each with fresh servers.
"""
from __future__ import annotations

import dataclasses
import statistics
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

FLOORS = {"locker1": "floor1", "locker3": "floor3"}
PAIRS = 5  # of runs in a round


@dataclasses.dataclass
class Tail:
    ours: Any  # contenders
    floor: Any
    rate: int  # half of what ours can do
    pairs: list[list[float]] = dataclasses.field(default_factory=list)  # p99 in µs: ours, the floor's

    def __str__(self) -> str:
        return f"p99 of {self.ours.name} beside {self.floor.name} at {self.rate} a second"

    def measure(self, p99_us: Callable[[Any, int], float]) -> None:
        """One more round. The sides begin in turn."""
        for _ in range(PAIRS):
            order = -1 if len(self.pairs) % 2 else 1
            self.pairs.append([p99_us(side, self.rate) for side in [self.ours, self.floor][::order]][::order])


def plan(taking_part: Sequence[Any], peaks: Mapping[str, float]) -> Iterator[Tail]:
    for ours in taking_part:
        for floor in (c for c in taking_part if c.name == FLOORS.get(ours.name)):
            yield Tail(ours, floor, int(float(f"{peaks[ours.name] / 2:.2g}")))


def with_quartiles(values: Sequence[float]) -> str:
    low, middle, high = statistics.quantiles(values, n=4, method="inclusive")
    return f"{middle:,.0f} ({low:,.0f} to {high:,.0f})"


def table(tails: Sequence[Tail], group: str) -> list[str]:
    lines = []
    for tail in (t for t in tails if t.ours.group == group and len(t.pairs) > 1):
        ours, floor = zip(*tail.pairs)
        lines += ["", f"p99 in µs at half of what locker can do. Medians of {len(ours)} runs each, in turns; half of "
                  "the runs lie within the range:", "",
                  f"| offered/s | {tail.ours.title} | {tail.floor.title} | ratio |", "| ---: | ---: | ---: | ---: |",
                  f"| {tail.rate} | {with_quartiles(ours)} | {with_quartiles(floor)} | "
                  f"{statistics.median(ours) / statistics.median(floor):.2f} |"]
    return lines
