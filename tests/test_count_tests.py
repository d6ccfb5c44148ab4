#!/usr/bin/env python3
"""tools/count_tests.py makes the last lines of tools/test from meson's log."""
import json
import pathlib
import subprocess
import sys
import tempfile
import unittest

COUNT = pathlib.Path(__file__).resolve().parent.parent / "tools/count_tests.py"
CMOCKA = "[  FAILED  ] test_b\n[  PASSED  ] 2 test(s).\n[  FAILED  ] 1 test(s), listed below:\n[  FAILED  ] test_b\n"
UNITTEST = ("ERROR: test_c (__main__.A.test_c)\nFAIL: test_d (__main__.A.test_d)\nRan 5 tests in 1.0s\n\n"
            "FAILED (failures=1, errors=1, skipped=1)\n")


def counted(*programs: tuple[str, str, str]) -> list[str]:
    """Each program is its name, meson's result and its output."""
    with tempfile.NamedTemporaryFile("w", encoding="utf-8") as log:
        log.writelines(json.dumps({"name": name, "result": result, "stdout": text}) + "\n"
                       for name, result, text in programs)
        log.flush()
        return subprocess.check_output([sys.executable, COUNT, log.name], text=True, timeout=60).splitlines()


class Count(unittest.TestCase):
    def test_a_green_run_is_one_line(self) -> None:
        self.assertEqual(counted(("a", "OK", "[  PASSED  ] 3 test(s).\n"), ("b", "OK", ""), ("c", "SKIP", "")),
                         ["4 0 1"])

    def test_each_failure_has_its_name(self) -> None:
        """Danger: a rare failure is one number at the end of a long log, and nobody knows which test it was."""
        self.assertEqual(counted(("a", "FAIL", CMOCKA), ("b", "FAIL", UNITTEST), ("c", "TIMEOUT", "")),
                         ["4 4 1", "a (FAIL) test_b", "b (FAIL) test_c test_d", "c (TIMEOUT)"])

    def test_a_failed_case_counts_whatever_the_exit_status(self) -> None:
        self.assertEqual(counted(("a", "OK", CMOCKA)), ["2 1 0", "a (exit status 0) test_b"])

    def test_a_line_stays_short(self) -> None:
        text = "".join(f"FAIL: test_{i} (A)\n" for i in range(100))
        self.assertEqual(counted(("a", "FAIL", text))[1], "a (FAIL) test_0 test_1 test_2 test_3 test_4 and 95 more")


if __name__ == "__main__":
    unittest.main()
