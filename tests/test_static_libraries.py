#!/usr/bin/env python3
"""A program links both installed static libraries, whatever its own functions are called.

usage: test_static_libraries.py BUILD_FOLDER COMPILER...
"""
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

PROGRAM = """
#include <locker/locker.h>
#include <locker/node.h>
#include <stdio.h>

int main(void)
{
    char address[256];
    struct locker_node_options node_options = {.config = "listen 127.0.0.1:0\\nephemeral\\nnew-cluster\\nthreads 1"};
    struct locker_client_options client_options = {.nodes = address};
    struct locker_command lock = {.verb = LOCKER_LOCK, .key = locker_text("k"), .value = locker_text("v"),
        .ttl_ms = 1000, .wait_ms = 20000};
    struct locker_node *node;
    struct locker_client *client;
    struct locker_reply reply;

    if (locker_node_new(&node_options, &node, NULL, 0) || locker_node_start(node, NULL, 0))
        return 1;
    locker_node_address(node, address, sizeof address);
    if (locker_client_new(&client_options, &client))
        return 2;
    puts(locker_outcome_word(locker_call(client, &lock, &reply)));
    return locker_client_free(client) || locker_node_free(node);
}
"""


def output(*words: str | pathlib.Path) -> str:
    return subprocess.check_output(words, text=True, timeout=300)


def internal_names(folder: pathlib.Path) -> set[str]:
    listed = output("nm", "--extern-only", "--defined-only", *folder.rglob("liblocker*.a"))
    names = {line.split()[2] for line in listed.splitlines() if len(line.split()) == 3}
    return {name for name in names if name.isidentifier() and not name.startswith(("locker_", "_"))}


class StaticLibraries(unittest.TestCase):
    def test_no_function_of_the_program_meets_one_inside(self) -> None:
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        output("meson", "install", "-C", BUILD, "--no-rebuild", "--tags", "devel", "--destdir", root)
        names = internal_names(BUILD / "src")
        self.assertIn("sha256_init", names)
        (root / "own.c").write_text("".join(f"void {name}(void) {{ __builtin_trap(); }}\n" for name in names))
        (root / "main.c").write_text(PROGRAM)
        needed = output("pkg-config", "--static", "--libs", *root.rglob("*.pc")).split()
        output(*COMPILER, "-o", root / "program", root / "main.c", root / "own.c",
               f"-I{next(root.rglob('locker.h')).parents[1]}", *root.rglob("*.a"),
               *(word for word in needed if not word.startswith("-llocker")))
        self.assertEqual(output(root / "program"), "OK\n")


if __name__ == "__main__":
    os.environ.pop("SEAL_ARCHIVES", None)
    BUILD, COMPILER = pathlib.Path(sys.argv[1]), sys.argv[2:]
    unittest.main(argv=sys.argv[:1], verbosity=2)
