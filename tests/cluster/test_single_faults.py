#!/usr/bin/env python3
"""One trial of single_faults.py, and a control for its judges. `tools/torture --only holders` makes many trials."""
import shutil
import time

from harness import TestCase, main
from single_faults import Scene, Trial, run


class ManyLocks(TestCase):
    def test_a_master_hangs_that_no_client_uses(self) -> None:
        """Danger: a contended key becomes slow, and the locks behind it on the connection are lost."""
        trial = Trial("hang", victim=3, seconds=3, delay_ms=5)
        grants, violations = run(trial, Scene.hang)
        self.assertEqual([line for line in violations if not line.startswith("late")], [])
        self.assertInTime(not violations, violations[:5])
        self.assertGreater(grants, trial.keys)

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
