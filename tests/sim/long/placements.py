#!/usr/bin/env python3
"""Look for placed faults that show the broken rules which have no row in tests/sim/place yet.

Each search draws a script and some kinds of faults, and breaks many rules at once. A run that fails is repeated with
fewer rules, until each rule that is left is needed. If one rule is left, its row is added to the table.

Give the minutes: no script shows some of the rules, so the search goes on until Ctrl-C. Exit status 4 means that
rules are left.
"""
import concurrent.futures
import dataclasses
import pathlib
import random
import re
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Sequence

import pairs
import sittings

BUILD = "build-placements"
SIM = sittings.HERE.parent
TABLES = {"3": SIM / "place/mutants.txt", "5": SIM / "place/mutants_five.txt"}  # by the number of masters
USAGE, FAILED = 1, (2, 3, 4, 124)  # exit status of place; the last one is that of `timeout`
SEARCH_SECONDS = "2"  # tools/test repeats the search for each row
HANG_SECONDS = 120
SHARE = 0.7  # of the rules in one search. Not all, for a broken rule can hide another one


@dataclasses.dataclass(frozen=True)
class Run:
    scenario: str
    masters: str
    faults: str


def needed(rules: Sequence[str], fails: Callable[[Sequence[str]], bool]) -> list[str]:
    """Leave out rules while the run still fails. Returns none if it fails without a broken rule."""
    kept, step = list(rules), len(rules)
    while step > 0:
        shorter = (kept[:at] + kept[at + step:] for at in range(0, len(kept), step))
        fewer = next((rest for rest in shorter if fails(rest)), None)
        if fewer is None:
            step //= 2
        else:
            kept = fewer
    return kept


def rows_of(table: pathlib.Path) -> list[str]:
    return [line for line in table.read_text(encoding="utf-8").splitlines() if line and not line.startswith("#")]


def add_row(table: pathlib.Path, row: str) -> None:
    head = [line for line in table.read_text(encoding="utf-8").splitlines() if line.startswith("#")]
    new = table.with_suffix(".new")
    new.write_text("\n".join([*head, *sorted([*rows_of(table), row]), ""]), encoding="utf-8")
    new.replace(table)


def rules_without_row() -> list[str]:
    rules = re.findall(r'\[MUTANT_\w+\] = "(.+)"', (SIM / "mutants.c").read_text(encoding="utf-8"))
    return sorted(set(rules) - {row.split()[0] for table in TABLES.values() for row in rows_of(table)})


class Hunt:
    def __init__(self, program: str, rules: Sequence[str], tables: dict[str, pathlib.Path]) -> None:
        self.program, self.left, self.tables = program, list(rules), tables
        self.scenarios, self.kinds = (re.findall(r"^  (\S+)", part, re.MULTILINE)
                                      for part in self.place([], "--list").stdout.split("\nfaults:"))
        self.kinds.remove("old")  # no network does that
        self.apart: list[list[str]] = []  # rules that fail only together
        self.failed = False
        self.end = 0.0
        self.lock = threading.Lock()

    def place(self, rules: Sequence[str], *words: str) -> subprocess.CompletedProcess[str]:
        """A broken rule may loop. `timeout` also ends the children of place."""
        broken = ("--mutant", "+".join(rules)) if rules else ()
        return subprocess.run(("timeout", str(HANG_SECONDS), self.program, *broken, *words), cwd=sittings.ROOT,
                              check=False, capture_output=True, text=True, errors="replace")

    def fails(self, run: Run, rules: Sequence[str]) -> bool:
        return self.status(run, rules) in FAILED

    def status(self, run: Run, rules: Sequence[str]) -> int:
        return self.place(rules, "--scenario", run.scenario, "--masters", run.masters,
                          "--faults", run.faults).returncode

    def draw_rules(self) -> list[str]:
        with self.lock:
            rules = [rule for rule in self.left if random.random() < SHARE]
            for together in self.apart:
                if set(together) <= set(rules):
                    rules.remove(random.choice(together))
        return rules

    def draw_search(self) -> list[str]:
        name = random.choice(("drawn", "drawn-link", "drawn-rest") if random.random() < 0.2 else self.scenarios)
        variant = random.randrange(1, 10000) if name.startswith("drawn") or random.random() < 0.7 else 0
        depth = random.choice((1, 1, 1, 1, 1, 1, 2, 2, 2, 2, 2, 3))
        kinds = self.kinds if depth == 1 else random.sample(self.kinds, 3)
        return ["--scenario", name, "--variants", f"{variant}-{variant}", "--masters", random.choice("33335"),
                "--depth", str(depth), "--kinds", ",".join(kinds), "--seconds", SEARCH_SECONDS]

    def search(self, rules: Sequence[str], words: Sequence[str]) -> None:
        done = self.place(rules, "--first", *words)
        if done.returncode == USAGE:
            sys.exit(done.stderr)
        found = re.search(r"FOUND \w+: place --scenario (\S+)(?: --masters (5))? --faults '(.*)'", done.stdout)
        if found:
            self.explain(Run(found[1], found[2] or "3", found[3]), rules)

    def explain(self, run: Run, rules: Sequence[str]) -> None:
        if not self.fails(run, rules):
            return  # the search has objected to a merged run
        guilty = needed(rules, lambda some: self.fails(run, some))
        strikes = self.status(run, []) == 0  # a fault may be placed at a message that only the broken rule sends
        with self.lock:
            if not guilty:
                self.failed = True
                print(f"FAILED with no rule broken: place --scenario {run.scenario} --masters {run.masters} "
                      f"--faults '{run.faults}'", flush=True)
            elif len(guilty) > 1:
                self.apart.append(guilty)
            elif strikes and guilty[0] in self.left:
                row = f"{guilty[0]} {run.scenario} {run.faults}"
                add_row(self.tables[run.masters], row)
                self.left.remove(guilty[0])
                print(f"{run.masters} masters: {row}; {len(self.left)} left", flush=True)

    def work(self) -> None:
        while self.left and time.monotonic() < self.end:
            self.search(self.draw_rules(), self.draw_search())

    def sit(self, minutes: float, jobs: int) -> int:
        """Returns the exit status."""
        print(f"{len(self.left)} rules have no row", flush=True)
        self.end = time.monotonic() + 60 * minutes
        with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
            try:
                for job in [pool.submit(self.work) for _ in range(jobs)]:
                    job.result()
            except KeyboardInterrupt:
                pass
            finally:
                self.end = 0
        print(f"{len(self.left)} are left: {' '.join(self.left)}")
        return sittings.VIOLATION if self.failed else sittings.PARTS_LEFT if self.left else sittings.PASSED


def main() -> int:
    options = sittings.options(__doc__)
    sittings.build(BUILD, pairs.TARGET, [pairs.TRAINING])
    return Hunt(f"{BUILD}/{pairs.TARGET}", rules_without_row(), TABLES).sit(options.minutes, options.jobs)


if __name__ == "__main__":
    sys.exit(main())
