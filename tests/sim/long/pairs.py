#!/usr/bin/env python3
"""Run every pair of faults in every scenario, on all cores, in as many sittings as it takes.

pairs.txt beside this file notes each part that has passed, and the sources with which it has. A later call goes on
with the parts that are left. When one of these sources changes, all begins anew.

Exit status: 0 all have passed, 1 a violation, 2 usage, 3 no build, 4 parts are left.
"""
import argparse
import concurrent.futures
import dataclasses
import hashlib
import os
import pathlib
import re
import subprocess
import sys
import threading
import time

ROOT = pathlib.Path(__file__).resolve().parents[3]
RECORD = pathlib.Path(__file__).with_name("pairs.txt")
BUILD = "build-pairs"
PLACE = ROOT / BUILD / "tests/sim/place"
SOURCES = ("src/base/*.[ch]", "src/engine/**/*.[ch]", "src/membership/*.[ch]", "src/wire/msg.h",
           "src/wire/config_msg.[ch]", "src/wire/membership.[ch]", "src/wire/sync.[ch]",
           "src/node/restart.[ch]", "tests/sim/*.[ch]", "tests/sim/mutants.patch", "tests/sim/place/*.[ch]",
           "tests/sim/place/small_limits.py")
TRAINING = "queue,restart,replace,grow"
PART_POINTS_SQUARED = 40000  # a few minutes


@dataclasses.dataclass(frozen=True)
class Part:
    scenario: str
    masters: int
    part: str

    def words(self) -> list[str]:
        return ["--scenario", self.scenario, "--masters", str(self.masters), "--depth", "2", "--part", self.part]


def digest() -> str:
    total = hashlib.sha256()
    for path in sorted(path for pattern in SOURCES for path in ROOT.glob(pattern)):
        total.update(hashlib.sha256(path.read_bytes()).digest())
    return total.hexdigest()[:16]


def must(*words: str) -> str:
    done = subprocess.run(words, cwd=ROOT, check=False, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode != 0:
        print(f"{done.stdout[-4000:]}\npairs: {' '.join(words)} failed", file=sys.stderr)
        sys.exit(1 if "FOUND" in done.stdout else 3)
    return done.stdout


def build() -> None:
    """Guided by a profile, which saves a fifth of the time."""
    print(f"building in {BUILD}", flush=True)
    must("tools/install_deps", "build", "test")
    must("rm", "-rf", BUILD)
    must("meson", "setup", BUILD, "--buildtype=release", "-Dtests=enabled", "-Db_lto=true", "-Db_pgo=generate",
         "-Dc_args=-O3 -march=native")
    must("ninja", "-C", BUILD, "tests/sim/place")
    must(str(PLACE), "--masters", "5", "--scenario", TRAINING, "--depth", "2", "--seconds", "3")
    must("meson", "configure", BUILD, "-Db_pgo=use")
    must("ninja", "-C", BUILD, "tests/sim/place")


def all_parts() -> list[Part]:
    """Three masters before five, short scenarios before long ones."""
    parts = []
    for masters in (3, 5):
        listed = must(str(PLACE), "--depth", "0", "--masters", str(masters))
        for points, name in sorted((int(line.split()[1]), line.split()[0]) for line in listed.splitlines()):
            n = 1 + points * points // PART_POINTS_SQUARED
            parts += [Part(name, masters, f"{k}/{n}") for k in range(1, n + 1)]
    return parts


def passed_before(sources: str) -> set[Part]:
    """Begins a new record if the one that is there is of other sources."""
    head = f"# pairs.py, sources {sources}: scenario, masters, part, runs, seconds of processor time"
    lines = RECORD.read_text(encoding="utf-8").splitlines() if RECORD.exists() else []
    if lines[:1] != [head]:
        RECORD.write_text(head + "\n", encoding="utf-8")
        return set()
    return {Part(words[0], int(words[1]), words[2]) for words in map(str.split, lines[1:]) if len(words) == 5}


class Sitting:
    def __init__(self, left: int, minutes: float) -> None:
        self.left = left
        self.end = time.monotonic() + 60 * minutes
        self.failed = False
        self.lock = threading.Lock()

    def run(self, part: Part) -> None:
        if time.monotonic() > self.end:
            return
        done = subprocess.run([str(PLACE), *part.words()], check=False, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True)
        counts = re.search(r"(\d+) runs .* ([\d.]+) s  0 violations$", done.stdout)
        with self.lock:
            if done.returncode == 0 and counts:
                with RECORD.open("a", encoding="utf-8") as record:
                    print(part.scenario, part.masters, part.part, counts[1], f"{float(counts[2]):.0f}", file=record)
                self.left -= 1
                print(f"{part.scenario}, {part.masters} masters, part {part.part}: passed; {self.left} left",
                      flush=True)
            elif done.returncode > 0:  # else a signal has ended it, and it is left
                self.failed = True
                print(f"FAILED: {BUILD}/tests/sim/place {' '.join(part.words())}\n{done.stdout}", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("minutes", nargs="?", type=float, default=float("inf"),
                        help="begin no part after that (no limit)")
    parser.add_argument("--jobs", type=int, default=len(os.sched_getaffinity(0)), help="at a time (one for each core)")
    options = parser.parse_args()
    if options.jobs < 1 or not options.minutes >= 0:
        parser.error("--jobs is 1 or more, and the minutes are 0 or more")
    sources = digest()
    build()
    parts = all_parts()
    passed = passed_before(sources)
    left = [part for part in parts if part not in passed]
    print(f"{len(left)} of {len(parts)} parts are left", flush=True)
    sitting = Sitting(len(left), options.minutes)
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        try:
            list(pool.map(sitting.run, left))
        except KeyboardInterrupt:
            sitting.end = 0
    print(f"{len(parts) - sitting.left} of {len(parts)} parts have passed")
    return 1 if sitting.failed else 4 if sitting.left else 0


if __name__ == "__main__":
    sys.exit(main())
