"""locker-bench against one node: every workload runs, counts right, and ends as it says."""
import contextlib
import hashlib
import importlib
import json
import os
import select
import signal
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

from harness import Cluster, eventually, main

LOCKER_BENCH = os.environ.get("LOCKER_BENCH", "build/bench/locker-bench")
BUILD = os.path.dirname(os.path.dirname(os.path.abspath(LOCKER_BENCH)))
BENCH = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../bench")
SHORT = ("--warmup", 0, "--seconds", 0.1, "--connections", 4)


class Bench(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1)

    @classmethod
    def tearDownClass(cls):
        cls.cluster.close()

    def line(self, *words):
        return [LOCKER_BENCH, "--node", self.cluster[1].address, "--json", *map(str, words)]

    def bench(self, *words):
        done = subprocess.run(self.line(*words), capture_output=True, text=True, timeout=60,
                              check=False)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        result = json.loads(done.stdout)
        self.assertEqual(result["errors"], {})
        return result

    def held(self):
        with self.cluster[1].client() as client:
            return client.cmd("DBSIZE")

    def test_cycles_leave_nothing(self):
        before = self.held()
        result = self.bench(*SHORT, "--pipeline", 8, "--threads", 2)
        self.assertGreater(result["granted"], 0)
        self.assertEqual(result["released"], result["granted"])
        self.assertEqual(result["answers"], 2 * result["granted"] + result["refused"])
        self.assertEqual(self.held(), before)

    def test_the_time_of_the_server_is_measured(self) -> None:
        """The other runs with --cpu-of take turns, and so have no leak check."""
        result = self.bench(*SHORT, "--seconds", 0.5, "--cpu-of", self.cluster[1].process.pid)
        self.assertGreater(result["server_cpu_us"], 0)

    def test_holds_every_key_once(self):
        before = self.held()
        result = self.bench("--workload", "hold", "--keys", 1000, "--pipeline", 16, "--threads", 2)
        self.assertEqual((result["granted"], result["refused"]), (1000, 0))
        self.assertEqual(self.held(), before + 1000)

    def test_others(self):
        for number, (workload, answer) in enumerate((
                ("lock", "lock"), ("set", "set"), ("extend", "extend"), ("read", "read"),
                ("quorum-read", "quorum-read"), ("mixed", "read"), ("elect", "wait"))):
            with self.subTest(workload):
                # Keys of a length of their own do not meet those of the other tests.
                result = self.bench(*SHORT, "--workload", workload, "--keys", 200, "--zipf", 0.9,
                                    "--key-bytes", 20 + number)
                self.assertGreater(result["latency_us"][answer]["count"], 0)

    def test_who_waits_is_served(self):
        result = self.bench(*SHORT, "--workload", "wait", "--keys", 1, "--key-bytes", 30)
        self.assertEqual(result["released"], result["granted"])
        self.assertGreater(result["latency_us"]["handover"]["count"], 0)

    def test_open_loop_begins_what_is_due(self):
        with tempfile.TemporaryDirectory() as folder:
            result = self.bench(*SHORT, "--rate", 500, "--pipeline", 50,
                                "--percentiles", f"{folder}/x")
            with open(f"{folder}/x.lock.hgrm", encoding="ascii") as file:
                self.assertIn("Total count    =           50]", file.read())
        self.assertEqual(result["latency_us"]["lock"]["count"], 50)

    def test_interrupted_it_tells_what_it_has(self):
        before = self.held()
        process = subprocess.Popen(
            self.line("--workload", "lock", "--warmup", 0, "--seconds", 1000),
            stdout=subprocess.PIPE, text=True)
        self.addCleanup(process.kill)
        eventually(lambda: self.held() > before + 100, "it has taken locks")
        process.send_signal(signal.SIGINT)
        out, _ = process.communicate(timeout=60)
        self.assertEqual(process.returncode, 0)
        result = json.loads(out)
        self.assertGreater(result["granted"], 0)
        self.assertLess(result["seconds"], 100)

    def test_server_that_ends_is_told_of(self):
        with Cluster(1) as cluster:
            node = cluster[1]
            process = subprocess.Popen(
                [LOCKER_BENCH, "--node", node.address, "--json", "--workload", "lock", "--warmup",
                 "0", "--seconds", "1000", "--connections", "4"], stdout=subprocess.PIPE, text=True)
            self.addCleanup(process.kill)
            with node.client() as client:
                eventually(lambda: client.cmd("DBSIZE") > 100, "it has taken locks")
            node.kill()
            out, _ = process.communicate(timeout=60)
        self.assertEqual(process.returncode, 1)
        result = json.loads(out)
        self.assertEqual(result["lost_connections"], 4)
        # The request that each one had under way is in the percentiles, and is no answer.
        self.assertEqual(result["errors"], {"no-answer": 4})
        self.assertEqual(sum(op["count"] for op in result["latency_us"].values()), result["answers"] + 4)

    def test_direct(self):
        """What comes to a thread is for keys of its own."""
        def shards(client):
            return [(shard[b"total_commands_processed"], shard[b"granted"] + shard[b"released"])
                    for shard in client.cmd("STATS")[b"shards"]]

        with Cluster(1, threads=2, shard_ports=True) as cluster:
            line = [LOCKER_BENCH, "--node", cluster[1].address, "--json", "--direct", "--prefix", "load:",
                    *map(str, SHORT)]
            with cluster[1].client(resp3=True) as client:
                before = shards(client)
                # Five: one thread has more of them than the other.
                done = subprocess.run([*line, "--connections", "5"], capture_output=True, text=True,
                                      timeout=60, check=False)
                after = shards(client)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        result = json.loads(done.stdout)
        self.assertEqual((result["errors"], result["refused"]), ({}, 0))
        for (commands, done_here), (commands_then, done_then) in zip(before, after):
            self.assertGreater(done_then, done_here)
            # SHARDINFO and STATS serve no key.
            self.assertLess(abs(commands_then - commands - (done_then - done_here)), 5)

    def test_misuse_is_explained(self):
        for words, status, said in (
                (["--workload", "waltz"], 2, "--workload does not take 'waltz'"),
                (["--workload", "wait", "--pipeline", 2], 2, "--pipeline is 1"),
                (["--workload", "read", "--ttl", 10], 2, "give a longer --ttl"),
                (["--key-bytes", 8], 2, "--keys '1000000000': more than"),
                (["--key-bytes", 510, "--prefix", "abc"], 2, "longer than a key may be"),
                (["--prefix", "a\x01"], 2, "--prefix does not take"),
                (["--key", 100], 2, "--cert and --key go together"),
                (["--direct", "--keys", 10], 2, "each thread needs keys"),
                (["--direct"], 1, "start it with --shard-ports"),
                (["--node", "127.0.0.1:1"], 1, "127.0.0.1:1: Connection refused")):
            done = subprocess.run(self.line(*words), capture_output=True, text=True, timeout=60,
                                  check=False)
            self.assertEqual(done.returncode, status)
            self.assertIn(said, done.stderr)


class Login(unittest.TestCase):
    def test_it_logs_in(self):
        """By LOCKER_AUTH, as the program `locker` does."""
        with tempfile.NamedTemporaryFile("w", suffix=".acl") as users:
            digest = hashlib.sha256(b"a:b").hexdigest()
            users.write(f"user default on nopass +@watch\nuser load on #{digest} ~* +@all\n")
            users.flush()
            cluster = Cluster(1, acl_file=users.name)
            self.addCleanup(cluster.abandon)
            line = [LOCKER_BENCH, "--node", cluster[1].address, "--json", "--warmup", "0", "--seconds", "0.1"]
            for auth, status in (("load:a:b", 0), ("load:wrong", 1)):
                done = subprocess.run(line, capture_output=True, text=True, timeout=60, check=False,
                                      env={**os.environ, "LOCKER_AUTH": auth})
                self.assertEqual(done.returncode, status, done.stderr)
            self.assertIn("WRONGPASS", done.stderr)
            cluster.close()

    def test_a_user_with_some_keys_asks_each_thread(self) -> None:
        with tempfile.NamedTemporaryFile("w", suffix=".acl") as users:
            digest = hashlib.sha256(b"pw").hexdigest()
            users.write(f"user default on nopass +@watch\nuser load on #{digest} ~load:* +@all\n")
            users.flush()
            with Cluster(1, acl_file=users.name, threads=2, shard_ports=True) as cluster:
                def bench(auth: str, *words: str) -> "subprocess.CompletedProcess[str]":
                    return subprocess.run([LOCKER_BENCH, "--node", cluster[1].address, "--json", "--direct",
                                           *map(str, SHORT), *words], env={**os.environ, "LOCKER_AUTH": auth},
                                          capture_output=True, text=True, timeout=60, check=False)

                self.assertIn("does not tell of its threads: WRONGPASS", bench("load:wrong").stderr)
                self.assertIn("no request has succeeded: NOPERM", bench("load:pw").stderr)
                done = bench("load:pw", "--prefix", "load:")
                self.assertEqual((done.returncode, json.loads(done.stdout)["errors"]), (0, {}), done.stderr)


def end_group(process: "subprocess.Popen[bytes]") -> None:
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.communicate()


@unittest.skipUnless({0, 1} <= os.sched_getaffinity(0), "needs processors 0 and 1")
class Turns(unittest.TestCase):
    def turns(self, *words: str) -> "subprocess.CompletedProcess[str]":
        script = os.path.join(BENCH, "turns.py")
        return subprocess.run([sys.executable, script, "--rounds", "1", "--seconds", "1", "--connections", "2", *words],
                              env={**os.environ, "LOCKER_BUILD": BUILD}, capture_output=True, text=True, timeout=120,
                              check=False)

    def test_each_build_is_divided_by_the_first(self) -> None:
        done = self.turns("--workload", "cycle", "--pipeline", "1", "this", "this")
        self.assertEqual(done.returncode, 0, done.stderr)
        first, second = ([float(cell.split()[0]) for cell in row.split("|")[2:4]]
                         for row in done.stdout.splitlines()[2:])
        self.assertEqual(first[1], 1)
        self.assertAlmostEqual(second[1], second[0] / first[0], delta=0.002)

    def test_a_floor_is_started_by_its_path(self) -> None:
        built = os.path.join(os.path.dirname(os.path.abspath(LOCKER_BENCH)), "floor-server")
        with tempfile.TemporaryDirectory() as folder:
            floor = os.path.join(folder, "floor-server")
            with open(floor, "w", encoding="utf-8") as script:
                script.write(f'#!/bin/sh\n: > "$0.started"\nexec "{built}" "$@"\n')
            os.chmod(floor, 0o700)
            done = self.turns("--workload", "cycle", "--pipeline", "1", floor)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertTrue(os.path.exists(f"{floor}.started"))
            self.assertIn("holds no leases", self.turns("--workload", "extend", floor).stderr)

    def start_turns(self, setup: str, *words: str) -> "subprocess.Popen[bytes]":
        """turns.py with one side, after the Python statement @setup."""
        process = subprocess.Popen(
            [sys.executable, "-c", f"import runpy, alternate; {setup}; runpy.run_module('turns', run_name='__main__')",
             "--connections", "1", "--pipeline", "1", *words, "this"],
            env={**os.environ, "LOCKER_BUILD": BUILD, "PYTHONPATH": BENCH}, stdout=subprocess.PIPE,
            start_new_session=True)
        self.addCleanup(end_group, process)
        return process

    def test_a_load_ends_among_the_signals_of_its_turns(self) -> None:
        """Danger: a SIGCONT takes back the stop that LeakSanitizer waits for, and the load spins for ever."""
        process = self.start_turns("alternate.TURN_SECONDS = 0", "--rounds", "6", "--seconds", "0.1")
        self.assertEqual(process.wait(60), 0)

    def test_no_load_outlives_its_killed_script(self) -> None:
        """Danger: it waits for its turn for ever."""
        process = self.start_turns(
            "alternate.take_turns = lambda loads: (print(loads[0].pid, flush=True), loads[0].wait())",
            "--seconds", "60")
        pid = int(process.stdout.readline())
        load = os.pidfd_open(pid)
        self.addCleanup(os.close, load)
        eventually(lambda: os.path.samefile(f"/proc/{pid}/exe", LOCKER_BENCH), "the load runs")
        os.kill(pid, signal.SIGSTOP)
        process.kill()
        self.assertTrue(select.select([load], [], [], 30)[0], "the load is still there")

    def test_compare_divides_ours_by_theirs_whichever_begins(self) -> None:
        with mock.patch.object(sys, "path", [BENCH, *sys.path]):
            duels = importlib.import_module("duels")
        taking_part = [c for c in duels.contenders.CONTENDERS if c.name in ("locker1", "floor1", "floor3")]
        planned = list(duels.plan(taking_part, 1, "0", "1"))
        cpu_us = {"locker": 3, "no work": 2, "locker with two threads": 5, "locker with one thread": 4}
        with mock.patch.object(duels.alternate, "measure", lambda sides, _: [cpu_us[side.name] for side in sides]):
            for duel in planned[1:-1] * 2:  # the others have failed in each round
                duel.measure()
        self.assertEqual(duels.table(planned, "one")[5:], [
            "| locker | no work | 16 | 1 | 1.500 (1.500 to 1.500) |",
            "| locker | no work | 64 | 1 | 1.500 (1.500 to 1.500) |",
            "| locker with two threads | locker with one thread | 16 | 0,1 | 1.250 (1.250 to 1.250) |"])
        self.assertEqual(duels.table(planned, "three"), [])

    def test_separate_servers_form_no_cluster(self) -> None:
        with mock.patch.object(sys, "path", [BENCH, *sys.path]):
            duels = importlib.import_module("duels")
        taking_part = [mock.Mock(group="three", size=3, start=lambda size, _, n=name: [(n, size)]) for name in "lf"]
        taking_part[0].name, taking_part[1].name = "locker3", "floor3"
        planned = [duel for duel in duels.plan(taking_part, 1, "0", "1") if duel.load.pipeline == 1]
        self.assertEqual([duel.ours.start() for duel in planned], [[("l", 3)], [("l", 1)] * 3, [("f", 1)] * 3])
        self.assertEqual([duel.theirs.start() for duel in planned], [[("f", 3)]] * 3)

    def test_one_stall_does_not_decide_the_ratio_of_the_p99(self) -> None:
        with mock.patch.object(sys, "path", [BENCH, *sys.path]):
            contenders, tails = map(importlib.import_module, ("contenders", "tails"))
        taking_part = [c for c in contenders.CONTENDERS if c.name in ("locker1", "locker3", "floor3")]
        tail, = tails.plan(taking_part, {"locker3": 30900})
        p99_us = {"locker3": iter([330, 9000, 300, 310, 290]), "floor3": iter([200, 210, 190, 8000, 180])}
        begun = []
        tail.measure(lambda side, _: begun.append(side.name) or next(p99_us[side.name]))
        self.assertEqual(begun[:4], ["locker3", "floor3", "floor3", "locker3"])
        self.assertEqual(tails.table([tail], "three")[-1], "| 15000 | 310 (300 to 330) | 200 (190 to 210) | 1.55 |")
        self.assertEqual(tails.table([tail], "one"), [])

    def test_the_report_names_each_origin_once(self) -> None:
        with mock.patch.object(sys, "path", [BENCH, *sys.path]):
            contenders, report = map(importlib.import_module, ("contenders", "report"))
        taking_part = [c for c in contenders.CONTENDERS if c.name in ("locker1", "tls1", "redistls1", "tls3")]
        with mock.patch.object(report.builds, "origin", lambda _: "a package"):
            self.assertEqual(report.origins(taking_part),
                             ["- locker by TLS: a package", "- Redis by TLS: a package and a package"])

    def test_a_missing_build_is_named(self) -> None:
        done = self.turns("this", "no/lockerd")
        self.assertEqual(done.returncode, 2)
        self.assertIn("'no/lockerd' is no program", done.stderr)


if __name__ == "__main__":
    main()
