#!/usr/bin/env python3
"""The examples for shells and for Python, as somebody would run them who has just copied them."""
import os
import subprocess
import sys
import tempfile

from harness import LOCKER_CLI, ClusterCase, eventually, main, put_away

EXAMPLES = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../tools/examples")


class Examples(ClusterCase):
    def setUp(self):
        super().setUp()
        # pylint: disable=consider-using-with
        folder = tempfile.TemporaryDirectory(prefix="locker-examples.")
        self.addCleanup(folder.cleanup)
        self.folder = folder.name
        os.symlink(os.path.abspath(LOCKER_CLI), os.path.join(self.folder, "locker"))
        self.env = {**os.environ, "LOCKER_NODES": self.cluster.addresses(),
                    "PATH": self.folder + ":" + os.environ["PATH"],
                    "PYTHONPATH": ":".join([os.environ.get("PYTHONPATH", ""),
                                            "/usr/lib/python3/dist-packages"])}

    def start(self, name, *words, before=()):
        process = subprocess.Popen(
            [*before, os.path.join(EXAMPLES, name), *words], env=self.env, text=True,
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.addCleanup(put_away, process)
        return process

    def test_nightly(self):
        machines = [self.start("nightly.sh", self.folder) for _ in range(3)]
        said = []
        for process in machines:
            out, err = process.communicate(timeout=120)
            self.assertEqual((process.returncode, err), (0, ""), out)
            said.append(out.strip())
        self.assertEqual(sorted(said), ["", "", "done now"])

    def test_leader(self):
        journal = os.path.join(self.folder, "journal")

        def lines(word):
            if not os.path.exists(journal):
                return []
            with open(journal, encoding="utf-8") as text:
                return [int(line.split()[0]) for line in text if line.split()[1:2] == [word]]
        machines = [self.start("leader.sh", journal) for _ in range(2)]
        first = eventually(lambda: lines("leads:"), "one leads")
        self.assertEqual(len(first), 1)
        with self.connect(2, resp3=True) as client:
            holder = client.cmd("HOLDER", "scheduler", "QUORUM")
        self.assertEqual(holder[b"token"], first[0])
        leader = next(p for p in machines if holder[b"value"].endswith(b":%d" % p.pid))
        leader.terminate()
        self.assertEqual(leader.wait(60), 0)
        both = eventually(lambda: len(lines("leads:")) == 2 and lines("leads:"), "the other leads")
        self.assertEqual(lines("resigns"), first)
        self.assertLess(both[0], both[1])
        next(p for p in machines if p is not leader).terminate()
        eventually(lambda: lines("resigns") == both, "it tidies up too")

    def test_redis_py(self):
        process = self.start("redis_py.py", self.cluster[2].address, self.key,
                             before=[sys.executable])
        out, err = process.communicate(timeout=60)
        self.assertEqual((process.returncode, err), (0, ""))
        self.assertRegex(out, r"\Aheld by redis-py\nheld with token \d+\n\Z")


if __name__ == "__main__":
    main()
