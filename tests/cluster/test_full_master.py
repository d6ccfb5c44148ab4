#!/usr/bin/env python3
"""A master whose threads share a --max-memory that is used up."""
from collections.abc import Sequence

from harness import PATIENT, Client, Cluster, RespError, TestCase, eventually, main

LEASE_MS = 600000
BATCH = 500


def in_batches(client: Client, commands: Sequence[tuple[object, ...]]) -> list[object]:
    return [reply for at in range(0, len(commands), BATCH) for reply in client.pipeline(commands[at:at + BATCH])]


def fill(client: Client) -> list[str]:
    """Lock keys until a whole batch is refused. Returns those that were granted."""
    held: list[str] = []
    for first in range(0, 1000 * BATCH, BATCH):
        keys = [f"k{first + i}" for i in range(BATCH)]
        replies = client.pipeline([("LOCK", key, "old", LEASE_MS) for key in keys])
        granted = [key for key, reply in zip(keys, replies) if isinstance(reply, list)]
        if not granted:
            return held
        held += granted
    raise AssertionError("the memory never fills")


def on_all_masters(cluster: Cluster, keys: list[str]) -> list[str]:
    for node in cluster.nodes:
        with node.client() as client:
            keys = [key for key, value in zip(keys, in_batches(client, [("READ", key) for key in keys])) if value]
    return keys


class FullMaster(TestCase):
    def assert_none_refused(self, replies: Sequence[object]) -> None:
        self.assertEqual([reply for reply in replies if isinstance(reply, RespError)][:3], [])

    def test_it_takes_its_updated_locks_back_after_a_crash(self) -> None:
        """Danger: what the updates have added to the entries leaves no room for them, and it never votes again."""
        with Cluster(3, threads=4, max_memory="2M", max_lease=LEASE_MS, attempt_time=2000, **PATIENT) as cluster:
            cluster.wait_active()
            with cluster[1].client() as client:
                held = fill(client)
                # Each master fills a little differently, and the index may be cut otherwise after the restart.
                kept = on_all_masters(cluster, held[len(held) // 10:])
                released = sorted(set(held) - set(kept))
                self.assertGreater(len(kept), 5000)
                self.assert_none_refused(in_batches(client, [("RELEASE", key, "old") for key in released]))
                self.assert_none_refused(in_batches(client, [("UPDATE", key, "old", "new") for key in kept]))
                self.assertWord(client.cmd("LOCK", "one more", "v", LEASE_MS), "LIMIT")
            cluster[3].kill()
            cluster[3].start()
            cluster.wait_active(timeout=60)
            with cluster[3].client() as client:
                eventually(lambda: in_batches(client, [("READ", key) for key in kept]) == [b"new"] * len(kept),
                           "master 3 shows every lock")

    def test_a_value_without_room_names_the_limit(self) -> None:
        """Danger: the client is sent to look who votes. Some of the keys belong to the other thread."""
        with Cluster(1, threads=2, max_memory="1M", max_lease=LEASE_MS, **PATIENT) as cluster:
            cluster.wait_active()
            with cluster[1].client() as client:
                keys = fill(client)[:40]
                replies = client.pipeline([("UPDATE", key, "old", "x" * 4096) for key in keys])
                refused = [key for key, reply in zip(keys, replies) if isinstance(reply, RespError)]
                self.assertGreater(len(refused), 30)
                for reply in replies:
                    if isinstance(reply, RespError):
                        self.assertWord(reply, "UNKNOWN")
                        self.assertIn("--max-memory", str(reply))
                self.assert_none_refused(client.pipeline([("RELEASE", key, "old") for key in refused]))


if __name__ == "__main__":
    main()
