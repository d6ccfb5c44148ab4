#!/usr/bin/env python3
"""A replica and its masters go from the released version to this one, in either order, while locks change."""
import random

from harness import Client, Node, RespError, TestCase, as_map, eventually, main, node_rows
from load import Keeper
from released import released
from test_upgrade import AnyCluster

KEYS = 3000  # some twenty pages in each of two slots
LEASE_MS = 500000
CHANGES = 20  # between two looks at the replica


class Locks:
    """Changes locks at a master, and knows the value and the token of each."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self.random = random.Random(1)
        self.keys = [f"k{i}" for i in range(KEYS)]
        self.held: dict[str, tuple[bytes, int]] = {}
        with node.client() as client:
            for key in self.keys:
                self.change(client, key)

    def change(self, client: Client, key: str) -> None:
        value = self.random.randbytes(self.random.choice((8, 8, 8, 300)))
        if key not in self.held:
            self.held[key] = value, as_map(Keeper.insist(client, "LOCK", key, value, LEASE_MS))[b"token"]
            return
        before, token = self.held.pop(key)
        if self.random.random() < 0.5:
            reply = Keeper.insist(client, "RELEASE", key, before, "TOKEN", token)
        else:
            reply = Keeper.insist(client, "UPDATE", key, before, value, "TOKEN", token)
            self.held[key] = value, token
        if isinstance(reply, RespError) and reply.word != "NOTOWNER":  # that follows a write whose answer was UNKNOWN
            raise AssertionError(f"the holder of {key} hears {reply.text}")

    def change_some(self) -> None:
        with self.node.client() as client:
            for key in self.random.sample(self.keys, CHANGES):
                self.change(client, key)

    def reach_all(self, masters: list[Node]) -> bool:
        """Do all show each lock? If not, those locks change once more.

        A master of the release repairs no lock that is not renewed, such as one that came while it raised its ceiling.
        Its replica would lack that lock, and the next restart would lose it.
        """
        missed = sorted({key for master in masters for key in self.wrong_at(master)})
        with self.node.client() as client:
            for key in missed:
                self.change(client, key)
        return not missed

    def wrong_at(self, node: Node) -> list[str]:
        """The keys that @node shows otherwise, or not yet."""
        def shown(reply: object) -> object:
            if reply is None or isinstance(reply, RespError):
                return reply
            return as_map(reply)[b"value"], as_map(reply)[b"token"]
        wrong: list[str] = []
        with node.client() as client:
            for at in range(0, KEYS, 500):
                keys = self.keys[at:at + 500]
                replies = client.pipeline([("HOLDER", key) for key in keys])
                wrong += (key for key, reply in zip(keys, replies) if shown(reply) != self.held.get(key))
        return wrong


def has_copy(replica: Node) -> bool:
    with replica.client() as client:
        row = node_rows(client)[replica.id]
    return bool((row[b"role"], row[b"state"]) == (b"replica", b"active"))


class Replicas(TestCase):
    """Danger: one release misreads the other's pages or log, and readers see a held key as free, or an old holder."""

    def setUp(self) -> None:
        self.old = released()
        self.cluster = AnyCluster(3, start=False, slots=2, max_lease=600000, attempt_time=500)
        self.addCleanup(self.cluster.abandon)
        self.replica = self.cluster.add_node(start=False)
        for node in self.cluster.nodes:
            node.program = self.old
        for node in self.cluster.nodes:
            node.start()
        self.cluster.wait_active(nodes=self.cluster.founders)
        self.cluster.wait_known(self.replica, self.cluster[1])
        self.locks = Locks(self.cluster[1])
        self.assertEqual(self.cluster.set_nodes_at_last((1, 2, 3), (4,)), b"OK")
        self.assert_replica_follows()

    def assert_replica_follows(self) -> None:
        """Locks change until it has a copy, which may be at once, and again when it follows the log."""
        def copies_while_locks_change() -> bool:
            self.locks.change_some()
            return has_copy(self.replica)
        eventually(copies_while_locks_change, "the replica has a copy", 60, 0)
        self.locks.change_some()
        eventually(lambda: self.locks.reach_all(self.cluster.founders), "all masters have all locks", 60)
        eventually(lambda: not self.locks.wrong_at(self.replica), "the replica shows all values and tokens", 30, 0.2)

    def restart(self, node: Node, program: str | None) -> None:
        """@program: None for this version."""
        self.assertEqual(node.terminate(), 0)
        node.program = program
        node.start()
        self.cluster.wait_active(nodes=self.cluster.founders)
        self.assert_replica_follows()

    def test_replica_first_then_masters_then_the_replica_back(self) -> None:
        self.restart(self.replica, None)
        for master in self.cluster.founders:
            self.restart(master, None)
        self.restart(self.replica, self.old)
        self.end()

    def test_masters_first(self) -> None:
        for master in self.cluster.founders:
            self.restart(master, None)
        self.restart(self.replica, None)
        self.end()

    def end(self) -> None:
        for node in self.cluster.nodes:
            self.assertNotIn("is malformed", node.all_log())
        self.cluster.close()


if __name__ == "__main__":
    main()
