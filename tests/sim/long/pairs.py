#!/usr/bin/env python3
"""Run every pair of faults in every scenario, on all cores.

pairs.txt beside this file notes each part that has passed. A later call goes on with the parts that are left. When the
engine, the simulated world or tests/sim/place changes, all begins anew; after a change of one script only its parts do.
Remove the file when another judge has become stricter.
"""
import hashlib
import re
import sys

import sittings

BUILD, TARGET = "build-pairs", "tests/sim/place"
PLACE = f"{BUILD}/{TARGET}"
# These decide the points of a scenario, and so where its parts begin.
WORLD = [f"tests/sim/{name}.c" for name in ("change", "client", "disk", "net", "node", "saved", "world")]
SCRIPTS = sittings.HERE.parent / "place/scenarios.c"
DRIVER = [str(path.relative_to(sittings.ROOT)) for path in SCRIPTS.parent.glob("*.[ch]") if path != SCRIPTS]
SOURCES = (*sittings.ENGINE_SOURCES, *WORLD, *DRIVER, "tests/sim/place/small_limits.py")
TRAINING = ("--masters", "5", "--scenario", "queue,restart,replace,grow", "--depth", "2", "--seconds", "3")
PART_POINTS_SQUARED = 40000  # a few minutes


def script_digests(text: str) -> dict[str, str]:
    """By name. What stands before the first script belongs to each one."""
    head, *pieces = re.split(r'(?m)^\t\{"([\w-]+)",', text)
    return {name: hashlib.sha256((head + body).encode()).hexdigest()[:8]
            for name, body in zip(pieces[::2], pieces[1::2])}


def shares(points: dict[str, int]) -> list[tuple[str, str]]:
    """Scenario and part. Each scenario once before any twice, so that a short sitting reaches the long ones."""
    counts = {name: 1 + n * n // PART_POINTS_SQUARED for name, n in points.items()}
    order = sorted((k, points[name], name) for name, count in counts.items() for k in range(1, count + 1))
    return [(name, f"{k}/{counts[name]}") for k, _, name in order]


def all_parts(record: sittings.Record) -> list[sittings.Part]:
    """Three masters before five."""
    parts = []
    digests = {name: digest for path in (SCRIPTS, *SCRIPTS.parent.glob("moments/*.c"))
               for name, digest in script_digests(path.read_text(encoding="utf-8")).items()}
    for masters in ("3", "5"):
        listed = sittings.must(PLACE, "--depth", "0", "--masters", masters)
        for name, part in shares({line.split()[0]: int(line.split()[1]) for line in listed.splitlines()}):
            command = (PLACE, "--scenario", name, "--masters", masters, "--depth", "2", "--part", part)
            parts.append(sittings.Part(record, f"{name} {digests[name]} {masters} {part}", command,
                                       r"(\d+) runs .* s  0 violations$"))
    return parts


def main() -> int:
    options = sittings.options(__doc__)
    record = sittings.Record(sittings.HERE / "pairs.txt", "pairs.py", sittings.digest(SOURCES),
                             "scenario, its digest, masters, part")
    sittings.build(BUILD, TARGET, [TRAINING])
    return sittings.sit(all_parts(record), options.minutes, options.jobs)


if __name__ == "__main__":
    sys.exit(main())
