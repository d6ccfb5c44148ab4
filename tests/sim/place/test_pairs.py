#!/usr/bin/env python3
"""The pairs of faults that pay: lost messages and crashes, in short scripts and where a pair shows a broken rule.

The long scripts would take most of the time. long/pairs.py runs all pairs.
"""
import os
import pathlib
import re
import subprocess
import sys

PLACE = (os.environ["PLACE"], "--fixed-masters")
SHORT_POINTS = 50


def short_scripts() -> set[str]:
    rows = subprocess.run([*PLACE, "--depth", "0"], stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()
    return {name for name, points, *_ in map(str.split, rows) if int(points) <= SHORT_POINTS}


def scripts_with_a_find() -> set[str]:
    rows = pathlib.Path(__file__).with_name("mutants.txt").read_text(encoding="utf-8").splitlines()
    names = {row.split()[1] for row in rows if "," in row and not row.startswith("#")}
    return {re.split("[@~]", name)[0] for name in names}  # as written: no mixed cluster, no variant


if __name__ == "__main__":
    scripts = ",".join(sorted(short_scripts() | scripts_with_a_find()))
    sys.exit(subprocess.call([*PLACE, "--depth", "2", "--kinds", "lost,crash", "--scenario", scripts]))
