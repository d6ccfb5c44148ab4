"""A record says that a part has passed only if it has, and with the present sources."""
import contextlib
import io
import pathlib
import sys
import tempfile
import unittest

import pairs
import sittings

PASSES = "print('7 runs')"


class Sittings(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.path = self.folder / "record.txt"
        self.output = io.StringIO()

    def sit(self, programs: dict[str, str], sources: str = "a", minutes: float = 1) -> int:
        record = sittings.Record(self.path, "test", sources, "name")
        parts = [sittings.Part(record, name, (sys.executable, "-c", program), r"(\d+) runs")
                 for name, program in programs.items()]
        with contextlib.redirect_stdout(self.output):
            return sittings.sit(parts, minutes, 1)

    def noted(self) -> list[str]:
        """Each row without its seconds."""
        rows = self.path.read_text(encoding="utf-8").splitlines()[1:] if self.path.exists() else []
        return [row.rsplit(" ", 1)[0] for row in rows]

    def test_later_sitting_runs_only_what_is_left(self) -> None:
        self.assertEqual(self.sit({"part 1/2": PASSES}), sittings.PASSED)
        self.assertEqual(self.sit({"part 1/2": "exit(2)", "part 1": PASSES}), sittings.PASSED)
        self.assertEqual(self.noted(), ["part 1/2 7", "part 1 7"])

    def test_other_sources_begin_anew(self) -> None:
        self.sit({"one": PASSES, "two": PASSES})
        self.assertEqual(self.sit({"one": PASSES, "two": "exit(2)"}, sources="b"), sittings.VIOLATION)
        self.assertEqual(self.noted(), ["one 7"])

    def test_violation_crash_and_silence_are_failures(self) -> None:
        for program in (f"{PASSES}; exit(2)", "import os; os.kill(os.getpid(), 9)", "pass"):
            with self.subTest(program):
                self.assertEqual(self.sit({"one": program}), sittings.VIOLATION)
                self.assertEqual(self.noted(), [])
                self.assertIn(program, self.output.getvalue())

    def test_part_that_is_stopped_is_left(self) -> None:
        self.assertEqual(self.sit({"one": "import os; os.kill(os.getpid(), 15)"}), sittings.PARTS_LEFT)
        self.assertEqual(self.noted(), [])

    def test_no_part_begins_after_the_time(self) -> None:
        self.assertEqual(self.sit({"one": PASSES}, minutes=0), sittings.PARTS_LEFT)
        self.assertEqual(self.noted(), [])

    def test_digest_follows_each_source_and_no_page(self) -> None:
        digests = []
        for name, text in (("a.c", "1"), ("a.c", "2"), ("b.h", ""), ("README.md", "")):
            (self.folder / name).write_text(text, encoding="utf-8")
            digests.append(sittings.digest(["*.[ch]"], self.folder))
        self.assertEqual(len(set(digests)), 3)
        self.assertEqual(digests[2], digests[3])

    def test_each_scenario_has_a_turn_before_any_has_two(self) -> None:
        self.assertEqual(pairs.shares({"long": 300, "middle": 200, "short": 10}),
                         [("short", "1/1"), ("middle", "1/2"), ("long", "1/3"),
                          ("middle", "2/2"), ("long", "2/3"), ("long", "3/3")])

    def test_a_change_of_one_script_leaves_the_parts_of_the_others(self) -> None:
        text = pairs.SCRIPTS.read_text(encoding="utf-8")
        before = pairs.script_digests(text)

        def changed(old: str, new: str) -> set[str]:
            return {name for name, _ in before.items() ^ pairs.script_digests(text.replace(old, new, 1)).items()}
        self.assertEqual(changed("{40, B, RELEASE, 2}", "{41, B, RELEASE, 2}"), {"lock-release"})
        self.assertEqual(changed("notation.h", "another.h"), set(before))


if __name__ == "__main__":
    unittest.main()
