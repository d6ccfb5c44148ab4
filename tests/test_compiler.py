#!/usr/bin/env python3
"""The scripts pick a compiler that the project supports, with its own tools, or say that there is none."""
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

COMPILER = pathlib.Path(__file__).resolve().parent.parent / "tools" / "compiler"


class Choice(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in ("bash", "printenv"):
            (self.folder / name).symlink_to(shutil.which(name))

    def install(self, name: str, gnuc: int) -> None:
        """A compiler that preprocesses __GNUC__ to this number."""
        (self.folder / name).write_text(f"#!/bin/sh\nread -r line\necho {gnuc}\n", encoding="ascii")
        (self.folder / name).chmod(0o755)

    def ask(self, *command: str, **variables: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([COMPILER, *command], env={"PATH": str(self.folder), **variables},
                              capture_output=True, text=True, check=False)

    def test_gcc_16_comes_before_clang(self) -> None:
        self.install("cc", 16)
        self.install("clang-22", 4)
        self.assertEqual(self.ask().stdout, "cc\n")

    def test_an_old_default_is_passed_over(self) -> None:
        self.install("cc", 12)
        self.install("gcc-16", 16)
        self.assertEqual(self.ask("printenv", "CC", "AR").stdout.split(), ["gcc-16", "gcc-ar-16"])

    def test_clang_gets_an_archiver_that_reads_its_objects(self) -> None:
        self.install("cc", 12)
        self.install("clang-22", 4)
        self.assertEqual(self.ask("printenv", "CC", "AR").stdout.split(), ["clang-22", "llvm-ar-22"])

    def test_the_choice_of_the_user_stands(self) -> None:
        self.install("cc", 16)
        self.assertEqual(self.ask("printenv", "CC", "AR", CC="clang-23", AR="own").stdout.split(), ["clang-23", "own"])

    def test_without_a_compiler_the_error_names_the_remedy(self) -> None:
        self.install("cc", 12)
        done = self.ask("printenv", "CC")
        self.assertEqual((done.returncode, done.stdout), (1, ""))
        self.assertIn("tools/install_deps build", done.stderr)


@unittest.skipUnless(shutil.which("clang-22") and shutil.which("llvm-ar-22"), "needs clang-22 and llvm-22")
class BuildFolder(unittest.TestCase):
    def setUp(self) -> None:
        self.build = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_the_archiver_stays_when_meson_regenerates_the_folder(self) -> None:
        subprocess.run([COMPILER.with_name("setup_build"), self.build, "-Dtests=disabled"], check=True,
                       env={**os.environ, "CC": "clang-22"}, stdout=subprocess.DEVNULL)
        subprocess.run(["ninja", "-C", self.build, "reconfigure"], check=True, stdout=subprocess.DEVNULL)
        self.assertTrue("llvm-ar-22 " in (self.build / "build.ninja").read_text(encoding="utf-8"))


if __name__ == "__main__":
    unittest.main(verbosity=2)
