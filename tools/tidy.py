#!/usr/bin/env python3
"""Run clang-tidy over C files, on all cores. tools/lint calls this.

The analyzer takes seconds for a function with many paths, and finds the same each time. So the record has a digest for
each slow file that has passed: of the file, all its headers, its options, the checks and the version of clang-tidy.
While that digest holds, the analyzer leaves the file out. All other checks run on each file.

Exit status: 0 nothing found, 1 something, 2 usage.
"""
import argparse
import concurrent.futures
import dataclasses
import hashlib
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import time

SLOW_SECONDS = 0.7  # a quicker file is not worth a row
PART_FILES = 12  # what one core takes at a time
HEAD = "# tools/lint --record: these files have passed the analyzer (tools/tidy.py)"
# The analyzer allocates all the time: huge pages and a larger cache save a tenth.
ENV = {**os.environ, "GLIBC_TUNABLES": "glibc.malloc.hugetlb=1:glibc.malloc.tcache_count=4096"}
TIDY = "clang-tidy-22"
NOISE = re.compile(r"(?m)^(\d+ warnings? (generated|treated)|\[\d+/\d+\] .*Processing file).*\n")

Command = dict[str, str]  # of compile_commands.json


@dataclasses.dataclass(frozen=True)
class Result:
    passed: bool
    row: str | None  # for the record: the file has passed, and is slow


def distinct_commands(build: pathlib.Path) -> list[Command]:
    """A file that several programs compile with the same macros is read once."""
    once = {(c["file"], *sorted(word for word in c["command"].split() if word.startswith(("-D", "-U")))): c
            for c in json.loads((build / "compile_commands.json").read_text(encoding="utf-8"))}
    # Each check would read <emmintrin.h> with each file of the engine. So both ways of map_match() are read, too.
    for command in once.values():
        if not command["file"].endswith("/engine/memory/map.c"):
            command["command"] += " -U__SSE2__"
    return list(once.values())


def output(words: list[str], folder: str = ".") -> str:
    return subprocess.run(words, cwd=folder, check=True, capture_output=True, text=True).stdout


def inputs_of(command: Command) -> list[bytes]:
    """Its options, its file and each header. None names the place of this copy."""
    words = shlex.split(re.sub(r" -MD| -(MQ|MF|o) \S+| -c(?= )", "", command["command"]))
    paths = shlex.split(output([*words, "-M", "-w"], command["directory"]).replace("\\\n", " "))[1:]
    return [" ".join(words).replace(os.getcwd(), "").encode(),
            *(pathlib.Path(command["directory"], path).read_bytes() for path in paths)]


class Tidy:
    def __init__(self, build: pathlib.Path, rows: dict[str, str]) -> None:
        self.rows = rows
        self.version = re.findall(r"version \S+", output([TIDY, "--version"]))[0]
        commands = distinct_commands(build)
        self.database = build / "once"
        self.database.mkdir(exist_ok=True)
        (self.database / "compile_commands.json").write_text(json.dumps(commands), encoding="utf-8")
        self.commands: dict[str, list[Command]] = {}
        for command in commands:
            file = os.path.relpath(os.path.join(command["directory"], command["file"]))
            self.commands.setdefault(file, []).append(command)

    def row_of(self, file: str) -> str | None:
        """None: the file does not compile, and clang-tidy will say why."""
        checks = [folder / ".clang-tidy" for folder in pathlib.Path(file).parents]
        parts = [self.version.encode(), *(path.read_bytes() for path in checks if path.exists())]
        try:
            parts += [part for command in self.commands[file] for part in inputs_of(command)]
        except subprocess.CalledProcessError:
            return None
        digest = hashlib.sha256(b"".join(hashlib.sha256(part).digest() for part in parts))
        return f"{digest.hexdigest()[:16]} {file}"

    def passes(self, *words: str) -> bool:
        done = subprocess.run([TIDY, "--quiet", "-p", str(self.database), *words], env=ENV,
                              check=False, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace")
        print(NOISE.sub("", done.stdout), end="", flush=True)
        return done.returncode == 0

    def analyze(self, file: str, row: str | None) -> Result:
        begin = time.monotonic()
        passed = self.passes(file)
        slow = file in self.rows or time.monotonic() - begin > SLOW_SECONDS
        return Result(passed, row if passed and slow else None)

    def check(self, files: list[str], recording: bool) -> dict[str, Result]:
        """The files of the record share one process, for its start takes a fourth of their time."""
        rows = {file: self.row_of(file) if recording or file in self.rows else None for file in files}
        known = [file for file, row in rows.items() if row is not None and row == self.rows.get(file)]
        passed = not known or self.passes("--checks=-clang-analyzer-*", *known)
        return {file: Result(passed, None) if file in known else self.analyze(file, row) for file, row in rows.items()}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--record", action="store_true", dest="recording", help="note the slow files that pass")
    parser.add_argument("build", type=pathlib.Path, help="a folder with compile_commands.json")
    parser.add_argument("record", type=pathlib.Path, help="without it the analyzer reads all files")
    parser.add_argument("files", nargs="+", type=os.path.relpath)
    options = parser.parse_args()
    lines = options.record.read_text(encoding="utf-8").splitlines()[1:] if options.record.exists() else []
    rows = {line.partition(" ")[2]: line for line in lines}
    tidy = Tidy(options.build, rows)
    files = [file for file in options.files if file in tidy.commands]
    for file in sorted(set(options.files) - set(files)):  # redlock-bench, for one, needs hiredis
        print(f"lint: {file} is no part of the build, left out", file=sys.stderr)
    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        parts = pool.map(lambda at: tidy.check(files[at:at + PART_FILES], options.recording),
                         range(0, len(files), PART_FILES))
        results = {file: result for part in parts for file, result in part.items()}
    new = {file: result.row for file, result in results.items() if result.row}
    if options.recording:
        kept = [row for file, row in sorted({**rows, **new}.items()) if file in tidy.commands]
        options.record.write_text("\n".join([HEAD, *kept, ""]), encoding="utf-8")
    elif new:
        print(f"lint: slow files that have changed: {len(new)}; tools/lint --record makes the next run quick")
    return 0 if all(result.passed for result in results.values()) else 1


if __name__ == "__main__":
    sys.exit(main())
