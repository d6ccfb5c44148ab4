"""breed finds a broken rule, and blames none without cause. BREED names the program."""
import os
import subprocess
import unittest


def breed(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([os.environ["BREED"], *words], capture_output=True, text=True, check=False)


class Breed(unittest.TestCase):
    def test_only_the_rule_that_is_missed_is_named(self) -> None:
        done = breed("--runs", "500", "copy-old", "alone-of-many", "gate-off")  # no replica, no change of the members
        self.assertEqual(done.returncode, 2, done.stderr)
        head, script, faults, *_ = done.stdout.splitlines()
        self.assertRegex(head, "^alone-of-many, in the cluster of same-value")
        self.assertIn("ACTS{{0}}", script, "the lock at the end of each run shows it, so no act is left")
        self.assertEqual(faults, "  --faults 'none'")

    def test_search_for_a_rule_prints_no_other_lost_liveness(self) -> None:
        done = breed("--runs", "1000", "--depth", "0", "copy-old")
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertNotIn(" 0 runs lost liveness", done.stdout)

    def test_same_seed_makes_the_same_runs(self) -> None:
        first, again, other = (breed("--runs", "300", "--seed", seed) for seed in "112")
        self.assertEqual(first.returncode, 0, first.stdout)
        self.assertEqual(first.stdout, again.stdout)
        self.assertNotEqual(first.stdout, other.stdout)

    def test_only_scripts_that_reach_new_code_are_kept(self) -> None:
        few, more = (int(breed("--runs", runs).stdout.split()[2]) for runs in ("200", "600"))
        self.assertIn(more - few, range(1, 300))

    def test_known_limit_is_counted_and_printed_on_request(self) -> None:
        words = "--runs", "2000", "--depth", "0", "--single"
        quiet, told = breed(*words), breed(*words, "--liveness", "--trace")
        self.assertEqual((quiet.returncode, told.returncode), (0, 2))
        self.assertIn(" excused: " + told.stdout.split(", in the cluster")[0], quiet.stdout)
        self.assertRegex(told.stdout, r"(?s)LIVENESS LOST.* answers client")

    def test_lost_liveness_without_an_excuse_is_printed(self) -> None:
        """Round trips of 22 ms add up to more than 0.2 s. Which seed shows that changes with the engine."""
        words = "--scenario", "slow-net", "--runs", "1000", "--depth", "0", "--single", "--seed"
        self.assertTrue(any(breed(*words, str(seed)).stdout.startswith("no rule broken") for seed in range(50)))

    def test_wrong_usage_is_named(self) -> None:
        for words in ["--masters", "6"], ["--runs", "1e3"], ["--scenario", "nothing"], ["no-rule"]:
            done = breed(*words)
            self.assertEqual(done.returncode, 1)
            self.assertIn(words[-1], done.stderr)


if __name__ == "__main__":
    unittest.main()
