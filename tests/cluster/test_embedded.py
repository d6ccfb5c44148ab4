#!/usr/bin/env python3
"""Programs that have a node inside, without a lockerd anywhere.

Environment, beside the harness': EXAMPLES, the folder with the examples.
"""
import os
import re
import subprocess
import tempfile
import unittest

from harness import LOCKER_CLI, SANITIZER, eventually, free_address, main

EXAMPLES = os.environ.get(
    "EXAMPLES", os.path.join(os.path.dirname(os.path.dirname(LOCKER_CLI)), "tools/examples"))
PROGRAMS, TURNS = 3, 20


class Embedded(unittest.TestCase):
    def start(self, number, masters, said, heard):
        program = subprocess.Popen(
            [os.path.join(EXAMPLES, "embedded"), str(number), masters, str(TURNS), "new-cluster"],
            stdin=subprocess.PIPE, stdout=said, stderr=heard)
        self.addCleanup(program.wait)
        self.addCleanup(program.kill)
        self.addCleanup(program.stdin.close)
        return program

    def test_three_programs_take_turns(self):
        masters = ",".join(f"{n + 1}={free_address()}" for n in range(PROGRAMS))
        # All write to one file, a line at a time: its order is that of what happened.
        with tempfile.NamedTemporaryFile("ab+") as said, tempfile.TemporaryFile("ab+") as heard:
            def lines(word):
                with open(said.name, encoding="ascii") as file:
                    return [line.split() for line in file if line.startswith(word)]

            def errors():
                heard.seek(0)
                return heard.read().decode(errors="replace")

            def all_say(word):
                def they_do():
                    self.assertEqual([p.poll() for p in programs], [None] * PROGRAMS, errors())
                    return len(lines(word)) == PROGRAMS
                eventually(they_do, f"all are {word}", timeout=180)

            programs = [self.start(n + 1, masters, said, heard) for n in range(PROGRAMS)]
            all_say("ready")
            for program in programs:
                program.stdin.write(b"\n")
                program.stdin.flush()
            all_say("done")
            for program in programs:
                program.stdin.close()
            self.assertEqual([p.wait(60) for p in programs], [0] * PROGRAMS, errors())
            self.assertIsNone(re.search(SANITIZER, errors()), errors())

            turns = lines(("taken", "released"))
            taken, released = turns[::2], turns[1::2]
            self.assertEqual(len(taken), PROGRAMS * TURNS)
            self.assertEqual({word for word, _ in taken}, {"taken"})
            self.assertEqual({word for word, _ in released}, {"released"})
            self.assertEqual([token for _, token in taken], [token for _, token in released])
            tokens = [int(token) for _, token in taken]
            self.assertEqual(tokens, sorted(set(tokens)))
            # Each saw itself in its own node's copy.
            self.assertEqual({" ".join(line[2:4]) for line in lines("held by")},
                             {f"program {n + 1}" for n in range(PROGRAMS)})

    def test_no_input_at_all(self):
        done = subprocess.run([os.path.join(EXAMPLES, "embedded"), "1", f"1={free_address()}", "1", "new-cluster"],
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, timeout=60,
                              check=False)
        self.assertEqual((done.returncode, done.stdout), (0, b"ready\n"))


if __name__ == "__main__":
    main()
