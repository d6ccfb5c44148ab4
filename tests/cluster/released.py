#!/usr/bin/env python3
"""Build the released lockerd from the history of this repository, once, and print its path."""
import fcntl
import os
import subprocess
import sys
import tempfile
import unittest

RELEASED = "f9dea203118ac9a49e9e8ae183481bbba6f9709d"
ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__))))
# Beside the other test programs.
BUILDS = os.environ.get("LIBRARY_PROGRAMS", tempfile.gettempdir())


def run(*command: str) -> "subprocess.CompletedProcess[str]":
    return subprocess.run(command, capture_output=True, text=True, check=False)


def build(folder: str) -> None:
    # The release was written for a compiler that clears a whole union. One that has this flag needs it.
    flag = "-fzero-init-padding-bits=all"
    if run("sh", "-c", f"${{CC:-cc}} {flag} -fsyntax-only -x c /dev/null").returncode != 0:
        flag = ""
    for command in (f"git -C '{ROOT}' archive {RELEASED} | tar x -C '{folder}'",
                    f"rm -rf '{folder}/build'",
                    f"meson setup '{folder}/build' '{folder}' --buildtype=plain -Dtests=disabled -Dc_args={flag}",
                    f"ninja -C '{folder}/build' src/server/lockerd"):
        done = run("sh", "-c", command)
        if done.returncode != 0:
            raise AssertionError(f"{command}:\n{done.stdout[-3000:]}{done.stderr[-3000:]}")


def released() -> str:
    """The path of its lockerd. Waits while another process builds it."""
    folder = os.path.join(BUILDS, f"released-{RELEASED}")
    program = os.path.join(folder, "build", "src", "server", "lockerd")
    if run("git", "-C", ROOT, "cat-file", "-e", RELEASED + "^{commit}").returncode != 0:
        raise unittest.SkipTest(f"the history has no commit {RELEASED}")
    os.makedirs(folder, exist_ok=True)
    with open(folder + ".lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.access(program, os.X_OK):
            build(folder)
    return program


if __name__ == "__main__":
    try:
        print(released())
    except unittest.SkipTest as reason:
        sys.exit(str(reason))
