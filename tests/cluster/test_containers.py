#!/usr/bin/env python3
"""A node under the limits of a container. A mount namespace shows it a control group that the test has written."""
import os
import pathlib
import subprocess

from harness import Cluster, Node, TestCase, as_map, main

UNSHARE = ["unshare", "--mount", *([] if os.geteuid() == 0 else ["--user", "--map-root-user"])]


class Limits(TestCase):
    def setUp(self) -> None:
        probe = subprocess.run([*UNSHARE, "mount", "--bind", "/mnt", "/sys/fs/cgroup"], capture_output=True, text=True,
                               check=False)
        if probe.returncode != 0:
            self.skipTest(f"no mounts in a namespace here: {probe.stderr.strip()}")
        groups = pathlib.Path("/proc/self/cgroup").read_text(encoding="utf-8")
        if "\n0::" not in f"\n{groups}" or "0::/.." in groups:
            self.skipTest("this process is in no control group of version 2")

    def start(self, cluster: Cluster, files: dict[str, str], **options: object) -> Node:
        group = pathlib.Path(cluster.dir, "group")
        group.mkdir()
        for name, text in files.items():
            (group / name).write_text(text, encoding="ascii")
        node: Node = cluster[1]
        node.prefix = [*UNSHARE, "sh", "-c", 'mount --bind "$0" /sys/fs/cgroup && exec "$@"', str(group)]
        node.start(**options)
        return node

    def test_a_quota_bounds_the_threads_and_none_is_pinned(self) -> None:
        """Danger: a small container on a large machine gets a thread for each core, and is killed for their memory."""
        allowed = os.sched_getaffinity(0)
        if len(allowed) < 2:
            self.skipTest("needs two processors")
        for quota, threads in ("50000", 1), ("max", min(len(allowed), 2)):
            with self.subTest(quota), Cluster(1, start=False, slots=2) as cluster:
                node = self.start(cluster, {"cpu.max": f"{quota} 100000\n"}, threads=None, pin=None)
                with node.client() as client:
                    self.assertEqual(as_map(client.cmd("STATS"))[b"threads"], threads)
                tasks = os.listdir(f"/proc/{node.process.pid}/task")
                pinned = [task for task in tasks if os.sched_getaffinity(int(task)) != allowed]
                self.assertEqual(bool(pinned), quota == "max")

    def test_it_warns_if_a_full_table_does_not_fit_into_its_memory(self) -> None:
        """Danger: one client takes many locks, and the kernel kills all masters at once."""
        for max_memory, advice in (None, "set --max-memory"), ("128M", "lower --max-memory"), ("64M", None):
            with self.subTest(max_memory), Cluster(1, start=False) as cluster:
                log = self.start(cluster, {"memory.max": f"{256 << 20}\n"}, max_memory=max_memory).log()
                self.assertEqual("memory limit of this process is 256 MiB" in log, advice is not None)
                self.assertIn(advice or "", log)


if __name__ == "__main__":
    main()
