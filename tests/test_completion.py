#!/usr/bin/env python3
"""tools/completion/locker in an interactive bash. usage: test_completion.py SOURCE_ROOT"""
import os
import pathlib
import pty
import re
import select
import shlex
import subprocess
import sys
import tempfile
import unittest

SCRIPT = pathlib.Path(sys.argv.pop(1), "tools/completion/locker").resolve()
FILES = ("certs/ca.crt", "my dir/pass file", "y;touch planted")


def completed(typed: str) -> list[str]:
    """The words that `locker` gets after @typed and Enter."""
    with tempfile.TemporaryDirectory() as folder:
        for name in FILES:
            pathlib.Path(folder, name).parent.mkdir(exist_ok=True)
            pathlib.Path(folder, name).touch()
        start = pathlib.Path(folder, ".start")
        start.write_text(f'. {shlex.quote(str(SCRIPT))}\nlocker() {{ printf "<%s>" "$@"; exit; }}\nPS1="ready "\n',
                         encoding="utf-8")
        ours, theirs = pty.openpty()
        environment = {"PATH": os.environ["PATH"], "HOME": folder, "TERM": "dumb", "INPUTRC": os.devnull}
        with subprocess.Popen(["bash", "--rcfile", str(start), "-i"], cwd=folder, env=environment, stdin=theirs,
                              stdout=subprocess.PIPE, stderr=theirs, start_new_session=True, text=True) as bash:
            try:
                shown = b""
                while b"ready " not in shown and select.select([ours], [], [], 30)[0]:
                    shown += os.read(ours, 4096)
                os.write(ours, f"locker {typed}\n".encode())
                return re.findall(r"<(.*?)>", bash.communicate(timeout=30)[0])
            finally:
                bash.kill()
                os.close(ours)
                os.close(theirs)


class Completion(unittest.TestCase):
    def test_the_name_of_a_file_stays_one_word(self) -> None:
        """Danger: a file with a semicolon in its name becomes a command."""
        self.assertEqual(completed("--cacert y\t"), ["--cacert", "y;touch planted"])
        self.assertEqual(completed("acl check y\t"), ["acl", "check", "y;touch planted"])
        self.assertEqual(completed("run k -- cat my\t\t"), ["run", "k", "--", "cat", "my dir/pass file"])

    def test_it_goes_on_into_a_folder(self) -> None:
        self.assertEqual(completed("--cacert cer\t\t"), ["--cacert", "certs/ca.crt"])
        self.assertEqual(completed("--cacert=cer\t\t"), ["--cacert=certs/ca.crt"])

    def test_commands_and_their_options(self) -> None:
        self.assertEqual(completed("--node=a:1 lo\tk --wa\t"), ["--node=a:1", "lock", "k", "--wait"])
        self.assertEqual(completed("--node a:1,b:2 nodes s\t--y\t"), ["--node", "a:1,b:2", "nodes", "set", "--yes"])
        self.assertEqual(completed("nodes check --y\t"), ["nodes", "check", "--y"])

    def test_nothing_is_put_in_the_place_of_a_key(self) -> None:
        self.assertEqual(completed("lock \tk"), ["lock", "k"])


if __name__ == "__main__":
    unittest.main()
