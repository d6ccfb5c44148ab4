#!/usr/bin/env python3
"""tools/build_digest.py. Danger: a slow check is left out although something that it depends on has changed."""
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

SCRIPT = pathlib.Path(__file__).resolve().parent.parent / "tools/build_digest.py"
INPUTS = ("meson.build", "include/locker.h", "src/engine/queue/owners.c", "src/engine/meson.build", "bench/budget.json")


class Digest(unittest.TestCase):
    def setUp(self) -> None:
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in (*INPUTS, "meson_options.txt", "src/README.md", "tools/README.md"):
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text("")
        self.script = shutil.copy(SCRIPT, self.root / "tools")

    def digest(self, **env: str) -> bytes:
        return subprocess.check_output([self.script, self.root / "bench/budget.json"], env={**os.environ, **env})

    def test_each_input_changes_it(self) -> None:
        seen = {self.digest(), self.digest(CFLAGS="-DOTHER"), self.digest(CC="echo")}
        for name in INPUTS:
            (self.root / name).write_text("changed")
            seen.add(self.digest())
        self.assertEqual(len(seen), 3 + len(INPUTS))

    def test_a_page_does_not(self) -> None:
        before = self.digest()
        (self.root / "src/README.md").write_text("changed")
        self.assertEqual(self.digest(), before)


if __name__ == "__main__":
    unittest.main()
