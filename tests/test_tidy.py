#!/usr/bin/env python3
"""The record of tools/tidy.py spares the analyzer only what it has passed before."""
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

TIDY = pathlib.Path(__file__).resolve().parent.parent / "tools/tidy.py"
SOURCE = '#include "a.h"\nint f(void)\n{\nint by = BY;\nreturn 1 / by;\n}\n'
HEADER = "#ifndef BY\n#define BY {}\n#endif\n"
CHECKS = "Checks: '-*,cert-err33-c,{}'\nWarningsAsErrors: '*'\n"


@unittest.skipUnless(shutil.which("clang-tidy-22"), "needs clang-tidy-22")
class Record(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name).resolve()
        self.write("a.c", SOURCE)
        self.write("a.h", HEADER.format(1))
        self.write(".clang-tidy", CHECKS.format("clang-analyzer-core.*"))
        self.write("record", "#\nold a.c\n")  # a file that has a row counts as slow
        self.compile_with("")
        self.assertEqual(self.tidy("--record").returncode, 0)

    def write(self, name: str, text: str) -> None:
        (self.folder / name).write_text(text, encoding="ascii")

    def compile_with(self, option: str) -> None:
        self.write("compile_commands.json", json.dumps(
            [{"directory": str(self.folder), "file": "a.c",
              "command": f"clang-22 {option} -MD -MF a.d -o a.o -c a.c"}]))

    def tidy(self, *words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([sys.executable, TIDY, *words, ".", "record", "a.c"], cwd=self.folder,
                              capture_output=True, text=True, check=False)

    def assert_found(self, *words: str) -> None:
        done = self.tidy(*words)
        self.assertIn("Division by zero", done.stdout)
        self.assertEqual(done.returncode, 1)

    def test_only_a_change_outdates_the_record(self) -> None:
        self.assertEqual(self.tidy().stdout, "")
        self.write("a.h", HEADER.format(2))
        self.assertIn("have changed: 1", self.tidy().stdout)

    def test_changed_file_is_analyzed(self) -> None:
        self.write("a.c", SOURCE.replace("BY", "0"))
        self.assert_found()

    def test_changed_header_fails_and_is_not_recorded(self) -> None:
        self.write("a.h", HEADER.format(0))
        self.assert_found("--record")
        self.assert_found()

    def test_changed_macro_is_analyzed(self) -> None:
        self.compile_with("-DBY=0")
        self.assert_found()

    def test_other_checks_read_a_file_of_the_record(self) -> None:
        """The record is made by a clang-tidy that finds nothing."""
        self.write("a.c", "#include <stdio.h>\nvoid f(void)\n{\nfclose(stdout);\n}\n")
        self.write("clang-tidy-22", f'#!/bin/sh\nexec {shutil.which("clang-tidy-22")} --version\n')
        (self.folder / "clang-tidy-22").chmod(0o755)
        with mock.patch.dict(os.environ, PATH=f"{self.folder}:{os.environ['PATH']}"):
            self.assertIn("version", self.tidy("--record").stdout)
        done = self.tidy()
        self.assertIn("cert-err33-c", done.stdout)
        self.assertEqual(done.returncode, 1)

    def test_new_check_runs(self) -> None:
        self.write("a.h", HEADER.format(0))
        self.write(".clang-tidy", CHECKS.format(""))
        self.assertEqual(self.tidy("--record").returncode, 0)
        self.write(".clang-tidy", CHECKS.format("clang-analyzer-core.*"))
        self.assert_found()


if __name__ == "__main__":
    unittest.main()
