#!/usr/bin/env python3
"""How long `locker nodes set` waits for replicas, before a server whose reports are known."""
from collections.abc import Callable
from typing import Any

from harness import TestCase, background, main
from test_cli import DONE, Impostor, locker

SLOTS = 64
PATIENCE = 50  # questions without progress, after which the program ends


class Copies(Impostor):
    """Has replicas 4 and 5. A function tells their slots, from the number of questions since the change."""

    def __init__(self, slots: Callable[[int], tuple[int, int]]) -> None:
        self.slots = slots
        self.questions = 0
        super().__init__()

    def nodes(self) -> dict[str, Any]:
        reply: dict[str, Any] = super().nodes()
        self.questions += bool(self.wishes) and self.change is None
        for row, slots in zip(reply["nodes"][3:], self.slots(self.questions)):
            row.update({"role": "replica", "state": "resync" if slots < SLOTS else "active", "slots-in-sync": slots})
        return {**reply, "replicas": [4, 5]}


def set_nodes(slots: Callable[[int], tuple[int, int]]) -> tuple[int, str, str]:
    with Copies(slots) as server:
        status, out, err = locker("nodes", "set", "--masters", "1,2,3", "--yes", nodes=server.address)
    return status, out.decode(), err.decode()


def warning(replica: int, slots: int) -> str:
    return (f"locker: warning: replica {replica} has copied {slots} of {SLOTS} slots, "
            "and has finished no further one in 10 s. It goes on: see locker nodes\n")


class Waits(TestCase):
    """Most runs take the program's patience of 10 s, so all begin at once."""

    runs: dict[str, Callable[[float], tuple[int, str, str]]]

    @classmethod
    def setUpClass(cls) -> None:
        cls.runs = {name: background(set_nodes, slots) for name, slots in {
            "quick": lambda n: (min(16 * n, SLOTS), SLOTS),
            "stuck": lambda n: (3, 0),
            "anew": lambda n: (n % 2, SLOTS),
            "second": lambda n: (3, SLOTS if n > PATIENCE + 10 else n // 10),
        }.items()}

    def ending(self, name: str) -> tuple[str, str]:
        status, out, err = self.runs[name](120)
        self.assertEqual(status, DONE)
        return out, err

    def test_a_copy_that_ends_gives_no_warning(self) -> None:
        out, err = self.ending("quick")
        self.assertRegex(out, r"replica 4 has copied \d+ of 64 slots\n")
        self.assertRegex(out, r"(?m)^ *4 +\S+ +replica +active +7 +64/64 ")
        self.assertEqual(err, "")

    def test_each_replica_without_a_copy_is_named(self) -> None:
        """Danger: the operator sends readers to a replica that says NOTREADY."""
        self.assertEqual(self.ending("stuck")[1], warning(4, 3) + warning(5, 0))

    def test_a_copy_that_keeps_beginning_anew_is_no_progress(self) -> None:
        """Danger: the program never ends."""
        self.assertIn(self.ending("anew")[1], (warning(4, 0), warning(4, 1)))

    def test_a_stuck_replica_ends_no_wait_for_another(self) -> None:
        out, err = self.ending("second")
        self.assertRegex(out, r"(?m)^ *5 +\S+ +replica +active +7 +64/64 ")
        self.assertEqual(err, warning(4, 3))


if __name__ == "__main__":
    main()
