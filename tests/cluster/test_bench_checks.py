#!/usr/bin/env python3
"""The measuring scripts of bench/ fail with nodes that are wrong on purpose."""
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

from harness import LOCKER_CLI, LOCKERD, main
from test_bench import BENCH, LOCKER_BENCH

# In place of lockerd. Each start of a node that has run, or each start at all, is that of a cluster of its own.
ALONE = """#!{python}
import os, shutil, sys
words = sys.argv[1:]
folder = words[words.index("--state-dir") + 1] if "--state-dir" in words else ""
if {always} or os.path.exists(folder) and os.listdir(folder):
    shutil.rmtree(folder, ignore_errors=True)
    at = words.index("--masters") + 1
    words[at] = words[at].split(",")[int(words[words.index("--id") + 1]) - 1]
os.execv({lockerd!r}, ["lockerd", *words])
"""
SMALL = {"restart.py": ("--leases", "300", "--rounds", "1"),
         "elections.py": ("--elections", "3", "--lease", "3", "--rest", "0.5")}


class Checks(unittest.TestCase):
    def script(self, name: str, *words: str, always_alone: bool = False) -> "subprocess.CompletedProcess[str]":
        with tempfile.TemporaryDirectory() as folder:
            build = pathlib.Path(folder)
            (build / "bench").symlink_to(os.path.dirname(os.path.abspath(LOCKER_BENCH)))
            (build / "tools").symlink_to(os.path.dirname(os.path.abspath(LOCKER_CLI)))
            lockerd = build / "src/server/lockerd"
            lockerd.parent.mkdir(parents=True)
            lockerd.write_text(ALONE.format(python=sys.executable, always=always_alone,
                                            lockerd=os.path.abspath(LOCKERD)), encoding="utf-8")
            lockerd.chmod(0o755)
            return subprocess.run([sys.executable, os.path.join(BENCH, name), *SMALL.get(name, ()), *words],
                                  env={**os.environ, "LOCKER_BUILD": folder}, capture_output=True, text=True,
                                  timeout=200, check=False)

    def test_a_node_that_comes_back_empty(self) -> None:
        """Danger: that passes for a very quick restart."""
        done = self.script("restart.py")
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn("active with 0 of 300 leases", done.stderr)

    def test_two_leaders(self) -> None:
        """Danger: they are reported as no leader."""
        done = self.script("elections.py", always_alone=True)
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn("two leaders", done.stderr)

    def test_options_that_leave_nothing_to_measure(self) -> None:
        for *words, said in (("churn.py", "0.1", "needs four rows"), ("waiters.py", "--rate", "0", "1 or more"),
                             ("elections.py", "--rest", "0", "above 0"), ("catchup.py", "--rate", "nan", "above 0")):
            done = self.script(*words)
            self.assertEqual((done.returncode, said in done.stderr), (2, True), done.stderr)


if __name__ == "__main__":
    main()
