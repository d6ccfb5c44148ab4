"""A row names a rule only if that rule alone makes the run fail. PLACE names the program."""
import contextlib
import io
import os
import pathlib
import tempfile
import unittest
from unittest import mock

import placements

RULES = ["copy-old", "gate-off", "turn-any", "news-wait"]  # a plain queue needs only the third
RUN = placements.Run("queue", "3", "none")


class Placements(unittest.TestCase):
    def setUp(self) -> None:
        self.table = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "mutants.txt"
        self.table.write_text("# head\n", encoding="utf-8")
        self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        self.hunt = placements.Hunt(os.environ["PLACE"], RULES, {"3": self.table})

    def test_rule_that_is_missed_gets_the_row(self) -> None:
        self.hunt.search(RULES, ["--scenario", "queue"])
        self.assertEqual(self.table.read_text(encoding="utf-8"), "# head\nturn-any queue none\n")
        self.assertEqual(self.hunt.left, ["copy-old", "gate-off", "news-wait"])

    def test_rules_that_fail_only_together_are_kept_apart(self) -> None:
        both = {RULES[0], RULES[3]}
        with mock.patch.object(self.hunt, "status", lambda _, rules: 2 if both <= set(rules) else 0):
            self.hunt.explain(RUN, RULES)
        self.assertEqual(placements.rows_of(self.table), [])
        with mock.patch.object(placements, "SHARE", 1):
            self.assertEqual(len(both & set(self.hunt.draw_rules())), 1)

    def test_fault_of_the_engine_is_not_blamed_on_a_rule(self) -> None:
        with mock.patch.object(self.hunt, "status", return_value=2):
            self.hunt.explain(RUN, RULES)
        self.assertEqual(placements.rows_of(self.table), [])
        self.assertEqual(self.hunt.sit(0, 1), placements.sittings.VIOLATION)


if __name__ == "__main__":
    unittest.main()
