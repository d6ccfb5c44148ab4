#!/usr/bin/env python3
"""Break each rule of mutants.txt, and see that its unit test fails.

usage: run.py FOLDER

FOLDER has the programs broken_NAME, as the build makes them. Exit status: 0 each test failed, 1 one did not.
"""
import os
import pathlib
import subprocess
import sys

TABLE = pathlib.Path(__file__).with_name("mutants.txt")


def fails(program: pathlib.Path, test: str, rule: str) -> bool:
    """By an assertion or by a CHECK. A test that fails leaves its memory behind, so leaks are not looked for."""
    env = {**os.environ, "LOCKER_TEST_BREAK": rule, "LOCKER_TEST_ONLY": test, "ASAN_OPTIONS": "detect_leaks=0"}
    done = subprocess.run([program], env=env, check=False, capture_output=True, text=True)
    aborted = "check failed" in done.stderr and done.stdout.endswith(f"[ RUN      ] {test}\n")
    return aborted or f"[  FAILED  ] {test}" in (done.stdout + done.stderr).splitlines()


def main(folder: str) -> int:
    rows = [line.split() for line in TABLE.read_text(encoding="utf-8").splitlines() if not line.startswith("#")]
    missed = 0
    for rule, name, test in rows:
        found = fails(pathlib.Path(folder).resolve() / f"broken_{name}", test, rule)
        print(f"{rule:20} {test}: {'fails, as it has to' if found else 'DOES NOT FAIL'}", flush=True)
        missed += not found
    return 1 if missed or not rows else 0


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    sys.exit(main(sys.argv[1]))
