"""A search that takes hours, in parts and in as many sittings as it takes.

A record notes each part that has passed, and the sources with which it has. A later sitting goes on with the parts that
are left. When one of these sources changes, the record begins anew.
"""
import argparse
import concurrent.futures
import dataclasses
import hashlib
import os
import pathlib
import platform
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Sequence

ROOT = pathlib.Path(__file__).resolve().parents[3]
HERE = pathlib.Path(__file__).resolve().parent
PASSED, VIOLATION, NO_BUILD, PARTS_LEFT = 0, 1, 3, 4
# A part that one of these has ended is left. Any other signal is a crash.
STOPPED = (signal.SIGHUP, signal.SIGINT, signal.SIGTERM)
# What is simulated at level `engine`. Not the simulator: a judge that is mended takes back no run that has passed.
ENGINE_SOURCES = ("src/base/*.[ch]", "src/engine/**/*.[ch]", "src/membership/*.[ch]", "src/wire/msg.h",
                  "src/wire/config_msg.[ch]", "src/wire/membership.[ch]", "src/wire/sync.[ch]",
                  "src/node/restart.[ch]")
# With a profile, gcc copies a few bytes by `rep movs`, which is slow to start.
COPY_FLAG = "-mstringop-strategy=libcall" if platform.machine() == "x86_64" else ""


def digest(patterns: Sequence[str], root: pathlib.Path = ROOT) -> str:
    total = hashlib.sha256()
    for path in sorted({path for pattern in patterns for path in root.glob(pattern)}):
        total.update(hashlib.sha256(path.read_bytes()).digest())
    return total.hexdigest()[:16]


class Record:
    """A head that names the sources, then a row for each part: its name, its runs, its seconds."""

    def __init__(self, path: pathlib.Path, program: str, sources: str, name_columns: str) -> None:
        self.path = path
        self.head = f"# {program}, sources {sources}: {name_columns}, runs, seconds of processor time"
        lines = path.read_text(encoding="utf-8").splitlines() if path.exists() else []
        self.rows = lines[1:] if lines[:1] == [self.head] else []

    def has(self, name: str) -> bool:
        return any(row.rsplit(" ", 2)[0] == name for row in self.rows)

    def note(self, name: str, runs: int, seconds: float) -> None:
        self.rows.append(f"{name} {runs} {seconds:.0f}")
        new = self.path.with_suffix(".new")
        new.write_text("\n".join([self.head, *self.rows, ""]), encoding="utf-8")
        new.replace(self.path)


@dataclasses.dataclass(frozen=True)
class Part:
    record: Record
    name: str
    command: Sequence[str]  # from the top of the project
    success: str  # a pattern that the output must have; its group is the number of runs


def must(*words: str) -> str:
    done = subprocess.run(words, cwd=ROOT, check=False, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode != 0:
        print(f"{done.stdout[-4000:]}\n{' '.join(words)} failed", file=sys.stderr)
        sys.exit(VIOLATION if "/tests/sim/" in words[0] else NO_BUILD)
    return done.stdout


def build(folder: str, target: str, trainings: Sequence[Sequence[str]]) -> None:
    """Guided by a profile, which saves a fifth of the time."""
    print(f"building in {folder}", flush=True)
    must("tools/install_deps", "build", "test")
    must("rm", "-rf", folder)
    must("tools/setup_build", folder, "--buildtype=release", "-Dtests=enabled", "-Db_lto=true", "-Db_pgo=generate",
         f"-Dc_args=-O3 -march=native {COPY_FLAG}")
    must("ninja", "-C", folder, target)
    for words in trainings:
        must(f"{folder}/{target}", *words)
    must("meson", "configure", folder, "-Db_pgo=use")
    must("ninja", "-C", folder, target)


def run_timed(command: Sequence[str]) -> tuple[int, str, float]:
    """Exit status, output, seconds of processor time."""
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          errors="replace") as child:
        assert child.stdout is not None
        output = child.stdout.read()
        _, status, used = os.wait4(child.pid, 0)
        child.returncode = os.waitstatus_to_exitcode(status)
    return child.returncode, output, used.ru_utime + used.ru_stime


class Sitting:
    def __init__(self, left: int, minutes: float) -> None:
        self.left = left
        self.end = time.monotonic() + 60 * minutes
        self.failed = False
        self.lock = threading.Lock()

    def run(self, part: Part) -> None:
        if time.monotonic() >= self.end:
            return
        status, output, seconds = run_timed(part.command)
        runs = re.search(part.success, output)
        with self.lock:
            if status == 0 and runs:
                part.record.note(part.name, int(runs[1]), seconds)
                self.left -= 1
                print(f"{part.name}: passed; {self.left} left", flush=True)
            elif -status not in STOPPED:
                self.failed = True
                print(f"FAILED, exit status {status}: {' '.join(part.command)}\n{output}", flush=True)


def sit(parts: Sequence[Part], minutes: float, jobs: int) -> int:
    """Run the parts that their records lack, in this order. Returns the exit status."""
    left = [part for part in parts if not part.record.has(part.name)]
    print(f"{len(left)} of {len(parts)} parts are left", flush=True)
    sitting = Sitting(len(left), minutes)
    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        try:
            list(pool.map(sitting.run, left))
        except KeyboardInterrupt:
            sitting.end = 0
    print(f"{len(parts) - sitting.left} of {len(parts)} parts have passed")
    return VIOLATION if sitting.failed else PARTS_LEFT if sitting.left else PASSED


def options(description: str | None, levels: Sequence[str] = ()) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=description, formatter_class=argparse.RawDescriptionHelpFormatter,
        epilog="Exit status: 0 all have passed, 1 a violation, 2 usage, 3 no build, 4 parts are left.")
    parser.add_argument("minutes", nargs="?", type=float, default=float("inf"),
                        help="begin no part after that (no limit)")
    parser.add_argument("--jobs", type=int, default=len(os.sched_getaffinity(0)), help="at a time (one for each core)")
    if levels:
        parser.add_argument("--level", choices=levels, help="only its parts, while the sources of another one change")
    said = parser.parse_args()
    if said.jobs < 1 or not said.minutes >= 0:
        parser.error("--jobs is 1 or more, and the minutes are 0 or more")
    return said
