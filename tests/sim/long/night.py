#!/usr/bin/env python3
"""Run the random simulator on all cores: 570,000 seeds in 19 ways, a night of one core.

night-engine.txt and night-shard.txt beside this file note each part that has passed. A later call goes on with the
parts that are left. When the sources of a level change, its record begins anew. Remove both files when a judge has
become stricter.
"""
import sys

import sittings

BUILD, TARGET = "build-night", "tests/sim/sim"
ROUNDS = 15
RUNS = 2000  # of a part: some minutes, up to twenty at the level of shards
SOURCES = {
    "engine": sittings.ENGINE_SOURCES,
    "shard": (*sittings.ENGINE_SOURCES, "src/acl/*.[ch]", "src/env/*.h", "src/frontend/*.[ch]", "src/mail/*.[ch]",
              "src/shard/**/*.[ch]", "src/transport/links.h", "src/transport/peers*.[ch]", "src/wire/*.[ch]"),
}
WAYS = (
    ("engine", "--nodes 3"), ("shard", "--nodes 3"), ("engine", "--nodes 5"), ("shard", "--nodes 5"),
    ("engine", "--nodes 4"), ("engine", "--churn yes"), ("engine", "--drill members"),
    ("engine", "--drill forgetful"), ("engine", "--drill routes"), ("shard", "--drill routes"),
    ("engine", "--shorten"), ("engine", "--redlock"), ("engine", "--observers --regrants"),
    ("engine", "--mixed"), ("engine", "--mixed --drill routes"), ("engine", "--mixed --drill members"),
    ("shard", "--nodes 1 --twice"), ("engine", "--nodes 2"), ("engine", "--sizes --full"),
)
TRAININGS = [("--level", level, "--runs", "20") for level in SOURCES]


def all_parts(records: dict[str, sittings.Record]) -> list[sittings.Part]:
    """Each way once before any way twice. No two parts share a seed."""
    parts = []
    for i, (level, way) in enumerate(WAYS * ROUNDS):
        name = f"--seed {1 + i * RUNS} {way}"
        command = (f"{BUILD}/{TARGET}", "--level", level, "--runs", str(RUNS), *name.split())
        parts.append(sittings.Part(records[level], name, command, r"(\d+) runs from seed"))
    return parts


def main() -> int:
    options = sittings.options(__doc__, list(SOURCES))
    records = {level: sittings.Record(sittings.HERE / f"night-{level}.txt", "night.py", sittings.digest(sources),
                                      "options of sim")
               for level, sources in SOURCES.items()}
    sittings.build(BUILD, TARGET, TRAININGS)
    parts = [part for part in all_parts(records) if options.level is None or part.record is records[options.level]]
    return sittings.sit(parts, options.minutes, options.jobs)


if __name__ == "__main__":
    sys.exit(main())
