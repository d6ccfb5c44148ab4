#!/usr/bin/env python3
"""Two trials of single_faults.py, and controls for its judges. `tools/torture --only holders` makes many trials."""
import shutil
import time

from harness import TestCase, eventually, main
from single_faults import ELECTION_HABITS, FAULTS, Scene, Trial, is_excused, run


class ManyLocks(TestCase):
    def test_a_master_hangs_that_no_client_uses(self) -> None:
        """Danger: a contended key becomes slow, and the locks behind it on the connection are lost."""
        trial = Trial("hang", victim=3, seconds=3, delay_ms=5)
        grants, violations = run(trial, Scene.hang)
        self.assertEqual([line for line in violations if not line.startswith("late")], [])
        self.assertInTime(not violations, violations[:5])
        self.assertGreater(grants, trial.keys)

    def test_elections_and_observers_beside_a_broken_link(self) -> None:
        """Danger: an observer goes back to a value that was written over, or misses the last leader for good."""
        trial = Trial("link", seconds=2, delay_ms=5, keys=20, habits=ELECTION_HABITS)
        grants, lines = run(trial, FAULTS[trial.fault])
        violations = [line for line in lines if not line.startswith("excused")]
        self.assertEqual([line for line in violations if not line.startswith("late")], [])
        self.assertInTime(not violations, violations[:5])
        self.assertGreater(grants, trial.keys)

    def test_only_the_known_limits_of_races_are_excused(self) -> None:
        for fault, line, expected in (("hang", "late: leads-1 was lost", True),
                                      ("hang", "unsafe: leads-1 has two holders", False),
                                      ("hang", "late: leads-1 is out of date for an observer", False),
                                      ("hang", "late: keeps-2 was lost", False),
                                      ("hang", "late: leads-3 stays shut", False),
                                      ("deaf", "late: leads-3 stays shut", True),
                                      ("deaf", "late: leads-3 was lost", False),
                                      ("resets", "late: leads-3 was lost", True),
                                      ("resets", "late: releases-4 stays shut", False)):
            self.assertEqual(is_excused(Trial(fault), line, {"leads-1", "keeps-2"}), expected, (fault, line))

    def test_the_judges_see_what_a_lost_majority_costs(self) -> None:
        def kill_two(scene: Scene) -> None:
            for node in scene.cluster.nodes[1:]:
                node.kill()
            time.sleep(1.5)

        _, violations = run(Trial("kill two", keys=2, ttl_ms=500, habits=("keeps", "releases")), kill_two)
        self.assertIn("keeps-0 was lost", str(violations))
        self.assertIn("releases-1 stays shut", str(violations))

    def test_the_judges_see_a_second_holder(self) -> None:
        def break_locks(scene: Scene) -> None:
            with scene.victim.client(resp3=True) as client:
                for number in range(scene.trial.keys):
                    if holder := client.cmd("HOLDER", f"releases-{number}"):
                        client.cmd("BREAK", f"releases-{number}", "TOKEN", holder[b"token"])

        _, violations = run(Trial("break", keys=20, ttl_ms=1000, habits=("releases",)), break_locks)
        self.assertIn("has two holders", str(violations))

    def test_the_judges_see_elections_and_watchers_fail(self) -> None:
        def spoil(scene: Scene) -> None:
            with scene.victim.client(resp3=True) as client:
                eventually(lambda: client.cmd("SET", "publishes-0", -1, "IFEQ", client.cmd("GET", "publishes-0") or "",
                                              "PX", 1000) == b"OK", "an older value")
                for number in range(1, scene.trial.keys, 2):
                    if holder := client.cmd("HOLDER", f"leads-{number}"):
                        client.cmd("BREAK", f"leads-{number}", "TOKEN", holder[b"token"])
            time.sleep(0.5)
            for node in scene.cluster.nodes:
                node.kill()
            time.sleep(1.5)

        _, violations = run(Trial("spoil", keys=12, ttl_ms=1000, habits=("publishes", "leads")), spoil)
        for words in (r"leads-\d+ has two holders", r"leads-\d+ was lost", r"leads-\d+ stays shut",
                      r"unsafe: \S+ went back for an observer", r"unsafe: \S+ went back for a follower",
                      "out of date for an observer", "out of date for a follower"):
            self.assertRegex(str(violations), words)

    def test_the_judges_excuse_an_undone_update_only_for_a_moment(self) -> None:
        def undo_late(scene: Scene) -> None:
            with scene.victim.client() as client:
                def take_over() -> bytes | None:
                    value = client.cmd("READ", "publishes-0", "QUORUM")
                    if not isinstance(value, bytes) or b"/" not in value:
                        return None
                    taken = client.cmd("SET", "publishes-0", value + b"!", "IFEQ", value, "PX", 20000) == b"OK"
                    return value + b"!" if taken else None

                value = eventually(take_over, "an update that its holder writes over no more")
                time.sleep(2)
                self.assertIsInstance(client.cmd("UPDATE", "publishes-0", value, value.split(b"/")[1]), list)

        _, violations = run(Trial("undo", keys=1, ttl_ms=1000, habits=("publishes",)), undo_late)
        self.assertInTime("late: publishes-0 went back for an observer" in str(violations), violations)

    def test_the_judges_see_a_token_go_back(self) -> None:
        def forget_all(scene: Scene) -> None:
            for node in scene.cluster.nodes:
                node.kill()
                shutil.rmtree(node.state_dir)
                node.env = {"LOCKER_TEST_WALL_OFFSET_MS": "-3600000"}
            scene.cluster.start()

        _, violations = run(Trial("forget", keys=2, ttl_ms=500, habits=("releases",)), forget_all)
        self.assertIn("has a token that did not grow", str(violations))


if __name__ == "__main__":
    main()
