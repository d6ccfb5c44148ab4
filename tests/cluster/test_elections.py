#!/usr/bin/env python3
"""Thousands of elections at once, each with three candidates in three processes at three nodes: one
node is killed, then one candidate. bench/elections.py does the same with 100,000 and measures it.

Environment, beside the harness': ELECTION_CROWD, the program.
"""
import os
import time
import unittest
import unittest.mock

import crowds
from crowds import Term
from harness import LOCKER_CLI, Cluster, eventually, main, sanitized

BUILD = os.path.dirname(os.path.dirname(LOCKER_CLI))
CROWD = os.environ.get("ELECTION_CROWD", os.path.join(BUILD, "bench/election-crowd"))
ELECTIONS = 2000
TTL_MS = 4000 if sanitized() else 2000


class Judge(unittest.TestCase):
    """It sees what it is there for."""

    def judged(self, *terms):
        return crowds.judge({7: sorted(terms, key=lambda t: t.start)})

    def test_nothing_wrong(self):
        self.assertEqual([], self.judged(Term(7, 3, 1.0, 2.0, "a"), Term(7, 4, 2.5, 3.0, "b"),
                                         Term(7, 9, 3.1, 3.1, "a")))

    def test_two_leaders(self):
        wrong = self.judged(Term(7, 3, 1.0, 2.0, "a"), Term(7, 4, 1.9, 3.0, "b"))
        self.assertEqual(1, len(wrong))
        self.assertIn("two leaders", wrong[0])

    def test_a_token_that_goes_back(self):
        for token in (3, 2):
            wrong = self.judged(Term(7, 3, 1.0, 2.0, "a"), Term(7, token, 2.1, 3.0, "b"))
            self.assertEqual(1, len(wrong))
            self.assertIn("the token went back", wrong[0])

    def test_two_who_were_just_elected(self) -> None:
        """Danger: the report blames the tokens, for the terms have no length yet."""
        crowd = unittest.mock.Mock()
        back = [Term(1, 9, 0.1, 0.2, "a"), Term(1, 8, 0.3, 0.4, "b")]
        crowd.terms.side_effect = [[*back, Term(7, 4, 1.0, end, "a"), Term(7, 3, 1.1, 1.1, "b")] for end in (1.0, 1.2)]
        self.assertEqual(["two leaders", "the token went back"],
                         [line.partition(":")[0] for line in crowds.verdict([crowd], 60)])

    def test_the_watch_ends_where_only_a_token_went_back(self) -> None:
        crowd = unittest.mock.Mock()
        crowd.terms.return_value = [Term(7, 4, 1.0, 2.0, "a"), Term(7, 3, 2.1, 3.0, "b")]
        self.assertEqual(["the token went back"], [line.partition(":")[0] for line in crowds.verdict([crowd], 0.1)])


class Elections(unittest.TestCase):
    def wait_led(self, all_crowds, what):
        """Until each election has a leader who was elected before this or after it."""
        now = time.monotonic()
        eventually(lambda: crowds.led_after(crowds.by_election(all_crowds), now) == ELECTIONS,
                   f"all have a leader {what}", timeout=120, pause=0.3)

    def test_a_node_and_a_candidate_are_killed(self):
        with Cluster(3) as cluster:
            candidates = [crowds.Crowd(CROWD, [node.address for node in cluster.nodes], ELECTIONS,
                                       place, TTL_MS, cluster.dir) for place in range(3)]
            for candidate in candidates:
                self.addCleanup(candidate.close)
            for candidate in candidates:
                candidate.wait_standing()
            self.wait_led(candidates, "at first")
            cluster[1].kill()
            self.wait_led(candidates, "without a node")
            before = crowds.by_election(candidates)
            gone = max(candidates, key=lambda c: crowds.led_by(before, c))
            gone.kill()
            self.wait_led(candidates, "without a candidate")
            elections = crowds.by_election(candidates)
            self.assertEqual([], crowds.judge(elections)[:5])
            self.assertEqual(0, crowds.led_by(elections, gone))
            candidates.remove(gone)
            for candidate in candidates:
                said, status = candidate.end()
                self.assertEqual(0, status)
                self.assertGreater(int(said.split()[0]), ELECTIONS)


if __name__ == "__main__":
    main()
