"""Faults strike where their plan says, and last as long. PLACE names the program."""
import os
import re
import subprocess
import unittest


def place(scenario: str, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([os.environ["PLACE"], "--scenario", scenario, *words], capture_output=True, text=True,
                          timeout=300, check=False)


class Faults(unittest.TestCase):
    def test_the_end_of_a_short_fault_does_not_end_a_long_one(self) -> None:
        """The script takes the power of node 1 for 500 ms."""
        for fault in "node 1 CONFIRM #1:hears-not", "node 1 CONFIRM #1:unlinked", "CONFIRM 2->1 #1:deaf":
            trace = place("unpowered", "--faults", fault, "--trace").stdout
            heard_us = [float(us) for us in re.findall(r"([\d.]+) us  \d -> 1 ", trace)]
            self.assertGreater(max(b - a for a, b in zip(heard_us, heard_us[1:])), 500_000, fault)

    def test_a_restart_mends_no_link(self) -> None:
        faults = "node 2 CONFIG-PREPARE #1:unlinked, node 1 CONFIG-PROMISE #1:crash"
        trace = place("remove", "--faults", faults, "--trace").stdout
        struck, heard = re.search(r"(?s)([\d.]+) us  \*\*\*.*?([\d.]+) us  2 -> 1 ", trace).groups()
        self.assertGreater(float(heard) - float(struck), 112_000)

    def test_nodes_die_between_the_steps_of_a_change(self) -> None:
        done = place("remove", "--faults", "node 2 config-stored #1:crash, node 1 CONFIG-ACCEPTED #1:crash", "--trace")
        self.assertEqual((done.returncode, done.stdout.count("***")), (0, 2))

    def test_a_link_that_is_made_anew_starts_a_comparison(self) -> None:
        """As in a server. A message that is lost on a link that stays starts none, nor does the first release."""
        for older, fault, compares in ("", "reset", True), ("", "lost", False), ("@3", "reset", False):
            trace = place(f"lock-release{older}", "--faults", f"CONFIRM 1->3 #1:{fault}", "--trace").stdout
            self.assertEqual(bool(re.search(r"(?s)\*\*\*.*3 -> \d SYNC", trace)), compares, older + fault)

    def test_the_question_at_rest_sees_each_flaw(self) -> None:
        """No search places these faults there: a master cannot know what it has missed."""
        for flaw, scenario, *words in (
                ("lacks the lock", "rest-renewed", "EXTEND 2->3 #1:lost"),
                ("lacks the last renewal", "drawn-rest~82", "EXTEND 1->3 #1:lost"),
                ("has an old value", "rest-written", "ACCEPT 2->3 #2:lost"),
                ("keeps a lock that is over", "drawn-rest~4", "node 3 CONFIRM #1:pause"),
                ("has only a promise", "rest-renewed", "TRYLOCK 1->2 #1:later, CONFIRM 1->3 #1:reset",
                 "--mutant", "query-never")):
            self.assertRegex(place(scenario, "--faults", *words).stdout, rf"rest: master \d {flaw}")

    def test_no_two_scenarios_have_one_name(self) -> None:
        """The second one could not be asked for, and the search through all pairs would leave it out."""
        listed = subprocess.check_output([os.environ["PLACE"], "--list"], text=True, timeout=300)
        names = re.findall(r"(?m)^  (\S+)", listed.split("\nfaults:")[0])
        self.assertIn("lock-release", names)
        self.assertEqual([name for name in names if names.count(name) > 1], [])

    def test_a_search_makes_the_same_runs_each_time(self) -> None:
        said = [place("in-line", "--depth", "2", "--part", "8/8").stdout for _ in range(3)]
        self.assertEqual(len({re.findall(r"(\d+) runs", text)[0] for text in said}), 1)

    def test_a_search_after_a_fault_that_never_strikes_does_not_pass(self) -> None:
        self.assertEqual(place("remove", "--after", "node 2 lock #99:crash", "--depth", "2").returncode, 4)


if __name__ == "__main__":
    unittest.main()
