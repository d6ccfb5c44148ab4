#!/usr/bin/env python3
"""Commands that run under a lock: `locker run`.

Who ran when is judged by one clock: the commands write lines with the time of this machine
(CLOCK_MONOTONIC) into files, and the tests read the same clock.
"""
import contextlib
import os
import pathlib
import select
import shlex
import signal
import subprocess
import sys
import tempfile
import time
import unittest

import refuse
from harness import (LOCKER_CLI, Client, Cluster, ClusterCase, RespError, TestCase, as_map, eventually,
                     free_address, main, put_away)
from patience import Late

LOST, NOT_ACQUIRED, USAGE, CANNOT_RUN, NOT_FOUND = range(123, 128)

# A command that says when it was alive: a line "start TIME PID TOKEN", then "beat TIME" every few
# milliseconds. Words: FILE, how long, and what to do with SIGTERM.
WORKER = r"""
import os, signal, sys, time
path, seconds, on_term = sys.argv[1], float(sys.argv[2]), sys.argv[3]
out = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
def say(*words):
    os.write(out, (" ".join(map(str, words)) + "\n").encode())
def term(number, frame):
    say("signal", time.monotonic(), os.getpid(), number)
    if on_term == "end":
        sys.exit(40)
for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
    signal.signal(number, term)
if len(sys.argv) > 4:
    os.fork()
say("start", time.monotonic(), os.getpid(), os.environ["LOCKER_TOKEN"])
end = time.monotonic() + seconds
while time.monotonic() < end:
    say("beat", time.monotonic(), os.getpid())
    time.sleep(0.005)
say("end", time.monotonic(), os.getpid())
"""


class Diary:
    """What a worker has written."""

    def __init__(self, case):
        handle, self.path = tempfile.mkstemp(prefix="locker-run.")
        os.close(handle)
        case.addCleanup(os.unlink, self.path)

    def command(self, seconds, on_term="end", *more):
        return [sys.executable, "-c", WORKER, self.path, str(seconds), on_term, *more]

    def lines(self, kind=None):
        with open(self.path, encoding="ascii") as diary:
            found = [line.split() for line in diary.read().splitlines()]
        return [line for line in found if len(line) >= 3 and kind in (None, line[0])]

    def wait_start(self, n=1):
        try:
            return eventually(lambda: len(self.lines("start")) >= n and self.lines("start"),
                              f"{n} workers started")
        except AssertionError as error:  # a lease that was over before it could begin
            raise Late(str(error)) from error

    def last(self):
        return max(float(line[1]) for line in self.lines())

    def first(self):
        return min(float(line[1]) for line in self.lines("start"))


def exists(pid):
    try:
        with open(f"/proc/{pid}/stat", encoding="ascii", errors="replace") as stat:
            return stat.read().rsplit(")", 1)[1].split()[0] not in "ZX"
    except (FileNotFoundError, ProcessLookupError):
        return False


def children(pid):
    """Their process ids, in text."""
    found = []
    for entry in filter(str.isdigit, os.listdir("/proc")):
        try:
            with open(f"/proc/{entry}/stat", encoding="ascii", errors="replace") as stat:
                if stat.read().rsplit(")", 1)[1].split()[1] == str(pid):
                    found.append(entry)
        except (FileNotFoundError, ProcessLookupError):
            pass
    return found


def default_signals():
    """Whoever runs the tests in the background may have some ignored, and the program keeps that."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT):
        signal.signal(number, signal.SIG_DFL)


class Runs:
    """Mixed into test cases: starts the program, and leaves nothing running."""

    def spawn(self, *words, nodes=None, **more):
        more.setdefault("stdin", subprocess.DEVNULL)
        more.setdefault("stdout", subprocess.PIPE)
        more.setdefault("stderr", subprocess.PIPE)
        more.setdefault("preexec_fn", default_signals)
        more.setdefault("start_new_session", True)  # without the terminal of whoever runs the tests
        process = subprocess.Popen(
            [LOCKER_CLI, "--node", nodes or self.cluster.addresses(), *map(str, words)], **more)
        self.addCleanup(put_away, process)
        return process

    def end(self, process, timeout=60):
        """(exit status, stdout, stderr)"""
        out, err = process.communicate(timeout=timeout)
        return process.returncode, out, err

    def full_pipe(self) -> tuple[int, int]:
        theirs, ours = os.pipe()
        self.addCleanup(os.close, theirs)
        os.set_blocking(ours, False)
        with contextlib.suppress(BlockingIOError):
            while True:
                os.write(ours, b"x" * 4096)
        os.set_blocking(ours, True)
        return theirs, ours

    def run_under(self, *words, **more):
        return self.end(self.spawn("run", *words, **more))

    def assertRun(self, done, status):
        self.assertInTime(done[0] != LOST or status == LOST, f"an extension: {done}")
        self.assertEqual(done[0], status, done)

    def assertKept(self, client, diary):
        """Nobody else is granted the lock. If a machine that stood still has lost it, the command
        was gone by then."""
        reply = client.cmd("LOCK", self.key, "thief", 1000)
        granted = time.monotonic()
        if reply is not None and not isinstance(reply, RespError):
            time.sleep(0.5)
            self.assertLess(diary.last(), granted, "two holders")
            self.assertInTime(False, "an extension")


class Statuses(Runs, ClusterCase):
    def test_the_status_of_the_command(self):
        for status in (0, 1, 7, 42, 255):
            done = self.run_under(self.key, "--", "sh", "-c", f"exit {status}")
            self.assertRun(done, status)
            self.assertEqual(done[2], b"")
        self.assertRun(self.run_under(self.key, "--", "sh", "-c", "kill -9 $$"), 137)
        self.assertRun(self.run_under(self.key, "--", "sh", "-c", "kill -TERM $$"), 143)
        self.assertRun(self.run_under(self.key, "--", "sh", "-c", "kill -INT $$"), 130)

    def test_command_that_cannot_be_run(self):
        done = self.run_under(self.key, "--", "/nosuch/command")
        self.assertRun(done, NOT_FOUND)
        self.assertIn(b"not found", done[2])
        self.assertRun(self.run_under(self.key, "--", "no-such-command"), NOT_FOUND)
        done = self.run_under(self.key, "--", "/etc/passwd")
        self.assertRun(done, CANNOT_RUN)
        self.assertIn(b"/etc/passwd", done[2])
        with self.cluster[1].client() as client:
            self.assertIsNone(client.cmd("READ", self.key, "QUORUM"))

    def test_environment_and_streams(self):
        script = 'read line; echo "$line|$LOCKER_KEY|$LOCKER_VALUE|$LOCKER_TOKEN|$1"; echo e >&2'
        process = self.spawn("run", self.key, "--value", "it is me", "--", "sh", "-c", script, "x",
                             "two words", stdin=subprocess.PIPE,
                             env={**os.environ, "LOCKER_TOKEN": "old"})
        out, err = process.communicate(b"input\n", timeout=60)
        self.assertEqual((process.returncode, err), (0, b"e\n"))
        self.assertRegex(out.decode(), rf"^input\|{self.key}\|it is me\|\d+\|two words\n$")

    def test_value_and_token_are_those_of_the_holder(self):
        script = 'echo "$LOCKER_VALUE $LOCKER_TOKEN"; read line'
        process = self.spawn("run", self.key, "--", "sh", "-c", script, stdin=subprocess.PIPE)
        value, token = process.stdout.readline().split()
        with self.cluster[2].client(resp3=True) as client:
            holder = client.cmd("HOLDER", self.key, "QUORUM")
            self.assertEqual((holder[b"value"], holder[b"token"]), (value, int(token)))
        self.assertIn(str(process.pid).encode(), value)
        process.communicate(b"\n", timeout=60)
        self.assertEqual(process.returncode, 0)

    def test_released_at_the_end(self):
        for script in ("exit 3", "kill -9 $$"):
            self.run_under(self.key, "--ttl", "50s", "--", "sh", "-c", script)
            with self.cluster[1].client() as client:
                self.assertIsNone(client.cmd("READ", self.key, "QUORUM"))

    def test_held_by_another(self):
        with self.cluster[1].client() as client:
            self.assertGranted(client.cmd("LOCK", self.key, "other", 20000))
        done = self.run_under(self.key, "--", "echo", "no")
        self.assertRun(done, NOT_ACQUIRED)
        self.assertEqual(done[1], b"")
        self.assertIn(b"held by another", done[2])
        began = time.monotonic()
        self.assertRun(self.run_under(self.key, "--wait", "700ms", "--", "echo"), NOT_ACQUIRED)
        self.assertGreater(time.monotonic() - began, 0.6)

    def test_nobody_there(self):
        done = self.run_under(self.key, "--", "true", nodes=free_address())
        self.assertRun(done, NOT_ACQUIRED)

    def test_beyond_the_longest_lease_of_the_cluster(self):
        done = self.run_under(self.key, "--ttl", "2h", "--", "true")
        self.assertRun(done, NOT_ACQUIRED)
        self.assertIn(b"LIMIT", done[2])

    def test_wrong_usage(self):
        k = self.key
        for words in (["run"], ["run", k], ["run", k, "--"], ["run", "--", "true"],
                      ["run", k, "true"], ["run", k, "df", "-h"], ["run", "", "--", "true"],
                      ["run", "k" * 513, "--", "true"], ["run", k, "--ttl", "--", "true"],
                      ["run", k, "--ttl", "soon", "--", "true"],
                      ["--timeout", "soon", "run", k, "--", "true"],
                      ["run", k, "--ttl", "0", "--", "true"],
                      ["run", k, "--ttl", "99ms", "--", "true"],
                      ["run", k, "--ttl", "25h", "--", "true"],
                      ["run", k, "--wait", "x", "--", "true"],
                      ["run", k, "--ttl", "2s", "--kill-grace", "1001ms", "--", "true"],
                      ["run", k, "--value", "v" * 4097, "--", "true"],
                      ["run", k, "--nosuch", "--", "true"], ["run", k, "--id", "x", "--", "true"],
                      ["run", k, "more", "--", "true"], ["--json", "run", k, "--", "true"],
                      ["--node", "nonsense:", "run", k, "--", "true"], ["run", k, "--timeout"],
                      ["elect", k], ["elect", k, "--wait", "1s", "--", "true"],
                      ["elect", k, "--value", "x", "--", "true"]):
            done = self.end(self.spawn(*words))
            self.assertRun(done, USAGE)
            self.assertNotEqual(done[2], b"", words)
        for words in (["observe"], ["observe", k, "more"], ["observe", "--nosuch", k],
                      ["--node", "nonsense:", "observe", k]):
            self.assertRun(self.end(self.spawn(*words)), 2)

    def test_help(self):
        for command in ("run", "elect", "observe"):
            status, out, _ = self.end(self.spawn(command, "--help"))
            self.assertEqual(status, 0)
            self.assertIn(b"usage: locker " + command.encode(), out)
        # After the --, words are the command's.
        self.assertEqual(self.run_under(self.key, "--", "echo", "--help", "--json")[1],
                         b"--help --json\n")


class AtLeast(Runs, ClusterCase):
    """`run --at-least`: the lock outlives a short job."""

    def free_after(self, began):
        """Seconds until another gets the lock."""
        with self.cluster[2].client() as client:
            eventually(lambda: isinstance(client.cmd("LOCK", self.key, "next", 1000), (dict, list)),
                       "it ends")
            ended = time.monotonic()
            client.cmd("RELEASE", self.key, "next")
        return ended - began

    def test_a_short_job(self):
        for script, status in (("exit 0", 0), ("exit 3", 3), ("kill -9 $$", 137)):
            began = time.monotonic()
            done = self.run_under(self.key, "--at-least", "2s", "--ttl", "1s", "--", "sh", "-c",
                                  script)
            self.assertRun(done, status)
            self.assertEqual(done[2], b"")
            self.assertGreaterEqual(self.free_after(began), 2)

    def test_a_short_job_under_a_long_lease(self):
        """Others wait for the least time, and not for the lease."""
        began = time.monotonic()
        done = self.run_under(self.key, "--at-least", "2s", "--ttl", "50s", "--", "true")
        self.assertRun(done, 0)
        after = self.free_after(began)
        self.assertGreaterEqual(after, 2)
        self.assertLess(after, 40)

    def test_started_on_three_machines_whose_clocks_differ(self):
        words = (self.key, "--at-least", "20s", "--", "echo", "done")
        done = [self.run_under(*words) for _ in range(3)]
        self.assertEqual([d[0] for d in done], [0, NOT_ACQUIRED, NOT_ACQUIRED])
        self.assertEqual([d[1] for d in done], [b"done\n", b"", b""])

    def test_a_long_job(self):
        """Longer than that, and than the lease: the lock is given back at once."""
        done = self.run_under(self.key, "--at-least", "1s", "--ttl", "40s", "--", "sleep", "2")
        self.assertRun(done, 0)
        with self.cluster[1].client() as client:
            self.assertIsNone(client.cmd("READ", self.key, "QUORUM"))

    def test_no_job(self):
        """What could not be started may be done elsewhere."""
        self.assertRun(self.run_under(self.key, "--at-least", "50s", "--", "/nosuch"), NOT_FOUND)
        with self.cluster[1].client() as client:
            self.assertIsNone(client.cmd("READ", self.key, "QUORUM"))

    def test_killed(self):
        """Not even who cannot release the lock any more lets others have it before."""
        process = self.spawn("run", self.key, "--at-least", "3s", "--ttl", "1s", "--", "sh", "-c",
                             "echo; exec sleep 60")
        began = time.monotonic()
        process.stdout.readline()
        process.kill()
        process.wait()
        self.assertGreaterEqual(self.free_after(began), 2.5)

    def test_longer_than_any_lease(self):
        done = self.run_under(self.key, "--at-least", "2h", "--", "echo", "no")
        self.assertRun(done, NOT_ACQUIRED)
        self.assertEqual(done[1], b"")
        self.assertIn(b"LIMIT", done[2])
        for words in (("--at-least", "25h"), ("--at-least", "soon"), ("--at-least",)):
            self.assertRun(self.run_under(self.key, *words, "--", "true"), USAGE)


class Contention(Runs, ClusterCase):
    def test_two_never_overlap(self):
        diaries = [Diary(self) for _ in range(3)]
        processes = [
            self.spawn("run", self.key, "--wait", "60s", "--", *diary.command(0.5))
            for diary in diaries]
        for process in processes:
            self.assertRun(self.end(process), 0)
        spans = sorted((diary.first(), diary.last()) for diary in diaries)
        for (_, before), (after, _) in zip(spans, spans[1:]):
            self.assertLess(before, after)
        tokens = [int(d.lines("start")[0][3]) for d in sorted(diaries, key=Diary.first)]
        self.assertEqual(tokens, sorted(set(tokens)))

    def test_the_same_value_is_not_the_same_holder(self):
        first = Diary(self)
        process = self.spawn("run", self.key, "--value", "v", "--", *first.command(30))
        first.wait_start()
        self.assertRun(self.run_under(self.key, "--value", "v", "--", "true"), NOT_ACQUIRED)
        process.terminate()
        self.assertRun(self.end(process), 40)

    def test_longer_than_the_lease(self):
        diary = Diary(self)
        process = self.spawn("run", self.key, "--ttl", "3s", "--", *diary.command(5))
        diary.wait_start()
        began = time.monotonic()
        with self.cluster[1].client() as client:
            while process.poll() is None and time.monotonic() - began < 4:
                self.assertKept(client, diary)
                time.sleep(0.1)
        self.assertRun(self.end(process), 0)
        self.assertEqual(len(diary.lines("end")), 1)

    def test_broken_by_somebody_else(self):
        diary = Diary(self)
        process = self.spawn("run", self.key, "--ttl", "6s", "--value", "v", "--",
                             *diary.command(30, "stay"))
        diary.wait_start()
        with self.cluster[1].client() as client:
            self.assertGranted(client.cmd("RELEASE", self.key, "v"))
        done = self.end(process)
        self.assertRun(done, LOST)
        self.assertInTime(b"lost" in done[2], f"a node said that it is lost: {done[2]}")
        self.assertEqual(diary.lines("end"), [])

    def test_nobody_reads_what_it_says(self):
        """Its stderr is full when the lock is lost: the command is stopped all the same."""
        diary = Diary(self)
        theirs, ours = self.full_pipe()
        process = self.spawn("run", self.key, "--ttl", "6s", "--value", "v", "--",
                             *diary.command(60, "stay"), stderr=ours)
        os.close(ours)
        worker = diary.wait_start()[0][2]
        with self.cluster[1].client() as client:
            self.assertGranted(client.cmd("RELEASE", self.key, "v"))
        eventually(lambda: not exists(worker), "the command is gone")
        os.read(theirs, 1 << 20)
        process.wait(60)
        self.assertEqual(process.returncode, LOST)

    def test_a_full_stderr_keeps_no_lock(self) -> None:
        """Danger: the program waits in a write, while its client extends the lock for no command."""
        theirs, ours = self.full_pipe()
        with self.cluster[1].client(timeout=60) as client:
            self.assertGranted(client.cmd("LOCK", self.key, "first", 50000))
            process = self.spawn("run", self.key, "--wait", "60s", "--", "/nosuch", stderr=ours)
            os.close(ours)
            eventually(lambda: as_map(client.cmd("SUMMARY"))[b"waiters"], "it waits")
            client.cmd("RELEASE", self.key, "first")
            self.assertGranted(client.cmd("LOCK", self.key, "third", 1000, "WAIT", 20000))
        with open(theirs, "rb", closefd=False) as said:
            self.assertTrue(said.read().endswith(b"locker: /nosuch: command not found\n"))
        self.assertEqual(process.wait(60), NOT_FOUND)

    def test_a_full_stderr_holds_up_no_candidate(self) -> None:
        """Danger: it waits in a write between two terms, where no signal ends it."""
        _, ours = self.full_pipe()
        process = self.spawn("elect", self.key, "--ttl", "3s", "--", "sh", "-c", "echo $LOCKER_TOKEN; exec sleep 50",
                             stderr=ours)
        os.close(ours)
        with self.cluster[1].client() as client:
            client.cmd("BREAK", self.key, "TOKEN", int(process.stdout.readline()))
        self.assertTrue(select.select([process.stdout], [], [], 30)[0], "no second term")

        def ends() -> bool:
            process.terminate()  # the first one ends the command
            return process.poll() is not None
        eventually(ends, "a signal ends it")

    def test_stderr_is_closed(self):
        """The signal for that is no reason to end before the command, nor to hide why."""
        theirs, ours = os.pipe()
        os.close(theirs)
        diary = Diary(self)
        process = self.spawn("run", self.key, "--ttl", "3s", "--value", "v", "--",
                             *diary.command(60, "stay"), stderr=ours)
        os.close(ours)
        diary.wait_start()
        with self.cluster[1].client() as client:
            self.assertGranted(client.cmd("RELEASE", self.key, "v"))
        self.assertEqual(process.wait(60), LOST)

    def test_a_waiter_that_is_interrupted_leaves(self):
        with self.cluster[1].client() as client:
            self.assertGranted(client.cmd("LOCK", self.key, "other", 20000))
            process = self.spawn("run", self.key, "--wait", "60s", "--", "true")
            time.sleep(0.5)
            process.send_signal(signal.SIGINT)
            self.assertRun(self.end(process), -signal.SIGINT)
            self.assertGranted(client.cmd("RELEASE", self.key, "other"))
            time.sleep(0.3)
            self.assertIsNone(client.cmd("READ", self.key, "QUORUM"))


class Signals(Runs, ClusterCase):
    def test_forwarded(self):
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            diary = Diary(self)
            process = self.spawn("run", f"{self.key}{number}", "--", *diary.command(30))
            diary.wait_start()
            process.send_signal(number)
            self.assertRun(self.end(process), 40)
            self.assertEqual([int(line[3]) for line in diary.lines("signal")], [number])

    def test_a_command_that_ignores_them_goes_on(self):
        diary = Diary(self)
        process = self.spawn("run", self.key, "--", *diary.command(2, "stay"))
        diary.wait_start()
        process.terminate()
        self.assertRun(self.end(process), 0)
        self.assertEqual(len(diary.lines("end")), 1)

    def test_what_is_left_of_the_group_is_stopped(self):
        diary = Diary(self)
        words = " ".join(f"'{word}'" for word in diary.command(60, "end")[3:])
        script = f'"$0" -c "$1" {words} & while ! [ -s {diary.path} ]; do sleep 0.1; done; exit 9'
        process = self.spawn("run", self.key, "--", "sh", "-c", script, sys.executable, WORKER)
        self.assertRun(self.end(process), 9)
        self.assertInTime(len(diary.lines("signal")) == 1, "what is left hears SIGTERM")
        self.assertFalse(exists(diary.lines("start")[0][2]))

    def test_parent_killed(self):
        diary = Diary(self)
        process = self.spawn("run", self.key, "--", *diary.command(60, "stay", "fork"))
        started = diary.wait_start(2)
        process.kill()
        process.wait()
        for line in started:
            eventually(lambda pid=line[2]: not exists(pid), "the whole group is gone")
        self.assertEqual(len(diary.lines("end")), 0)

    def test_parent_killed_after_its_guard(self):
        diary = Diary(self)
        process = self.spawn("run", self.key, "--", *diary.command(60, "stay"))
        worker = diary.wait_start()[0][2]
        guards = [pid for pid in children(process.pid) if pid != worker]
        self.assertEqual(len(guards), 1)
        os.kill(int(guards[0]), signal.SIGKILL)
        process.kill()
        process.wait()
        eventually(lambda: not exists(worker), "the command is gone")

    @unittest.skipUnless(refuse.can_refuse(), "no seccomp filters here")
    def test_it_gives_up_if_it_cannot_ask(self) -> None:
        """Danger: it hangs without a word."""
        process = self.spawn("run", self.key, "--", "true", preexec_fn=lambda: refuse.refuse(getrandom="ENOSYS"))
        self.assertRun(self.end(process, timeout=30), NOT_ACQUIRED)
        process = self.spawn("elect", self.key, "--", "true", preexec_fn=lambda: refuse.refuse(getrandom="ENOSYS"))
        self.assertTrue(select.select([process.stderr], [], [], 30)[0])
        self.assertIn(b"still waiting", process.stderr.readline())

    def guard_of(self, process, diary):
        """Its process id, when there is one that lives."""
        workers = [line[2] for line in diary.lines("start")]
        found = [pid for pid in children(process.pid) if pid not in workers and exists(pid)]
        return found[0] if len(found) == 1 else None

    def test_a_guard_that_is_killed_is_replaced(self):
        diary = Diary(self)
        process = self.spawn("run", self.key, "--ttl", "3s", "--", *diary.command(8, "stay"))
        diary.wait_start()
        first = eventually(lambda: self.guard_of(process, diary), "a guard")
        os.kill(int(first), signal.SIGKILL)
        eventually(lambda: self.guard_of(process, diary) not in (None, first), "another one")
        self.assertRun(self.end(process), 0)
        self.assertEqual(len(diary.lines("end")), 1)

    def test_whoever_kills_it_by_name_does_not_find_its_guard(self):
        diary = Diary(self)
        process = self.spawn("run", self.key, "--", *diary.command(60, "stay", "fork"))
        diary.wait_start(2)
        guard = eventually(lambda: self.guard_of(process, diary), "a guard")

        def named():
            with open(f"/proc/{guard}/comm", encoding="ascii") as comm, \
                    open(f"/proc/{guard}/cmdline", encoding="ascii") as line:
                return comm.read().strip(), os.path.basename(line.read().split("\0")[0])
        eventually(lambda: named()[0] == "lock-guard", "it has its name")
        self.assertNotIn("locker", named()[1])

    def test_what_left_the_group_is_no_burden(self):
        """Daemons whose parents are gone become children of the program: they are waited for."""
        script = "for i in 1 2 3; do (setsid true &); done; echo x; read line"
        process = self.spawn("run", self.key, "--", "sh", "-c", script, stdin=subprocess.PIPE)
        process.stdout.readline()
        eventually(lambda: len(children(process.pid)) == 2, "the command and a guard are left")
        process.stdin.write(b"\n")
        self.assertRun(self.end(process), 0)

    def test_one_of_the_group_whose_parent_has_left_it(self):
        diary = Diary(self)
        work = shlex.join(diary.command(60, "stay"))
        leave = f"import os, subprocess, time; subprocess.Popen({shlex.split(work)!r}); " \
            "os.setsid(); time.sleep(60)"
        script = f"{shlex.quote(sys.executable)} -c {shlex.quote(leave)} & " \
            f"while ! [ -s {diary.path} ]; do sleep 0.1; done"
        process = self.spawn("run", self.key, "--kill-grace", "500ms", "--", "sh", "-c", script,
                             stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        worker = diary.wait_start()[0][2]
        self.assertRun(self.end(process), 0)
        self.assertFalse(exists(worker))
        with open(f"/proc/{worker}/stat", encoding="ascii") as stat:
            parent = int(stat.read().rsplit(")", 1)[1].split()[1])
        os.kill(parent, signal.SIGKILL)

    def test_parent_stopped_for_longer_than_the_lease(self):
        diary = Diary(self)
        process = self.spawn("run", self.key, "--ttl", "3s", "--",
                             *diary.command(60, "stay", "fork"))
        started = diary.wait_start(2)
        process.send_signal(signal.SIGSTOP)
        self.addCleanup(process.send_signal, signal.SIGCONT)
        with self.cluster[1].client(timeout=60) as client:
            self.assertGranted(client.cmd("LOCK", self.key, "next", 5000, "WAIT", 30000))
            granted = time.monotonic()
        self.assertLess(diary.last(), granted)
        for line in started:
            self.assertFalse(exists(line[2]))
        process.send_signal(signal.SIGCONT)
        self.assertRun(self.end(process), LOST)

    def test_parent_stopped_before_the_guard_hears_of_an_extension(self):
        """The guard kills the command while the lease still lasts. That is no status of the command's."""
        diary = Diary(self)
        process = self.spawn("run", self.key, "--ttl", "6s", "--kill-grace", "100ms", "--",
                             *diary.command(60, "stay"))
        worker = diary.wait_start()[0][2]
        time.sleep(2.3)
        process.send_signal(signal.SIGSTOP)
        self.addCleanup(process.send_signal, signal.SIGCONT)
        eventually(lambda: not exists(worker), "the guard has killed it")
        process.send_signal(signal.SIGCONT)
        self.assertRun(self.end(process), LOST)

    def test_a_stopped_command_is_resumed(self) -> None:
        """Danger: the command stays stopped, and the lock is extended for ever."""
        for number, status in ((signal.SIGCONT, 0), (signal.SIGTERM, 143)):
            process = self.spawn("run", self.key, "--", "sh", "-c", "echo $$; kill -STOP $$")
            stat = pathlib.Path(f"/proc/{int(process.stdout.readline())}/stat")
            eventually(lambda: ") T " in stat.read_text(encoding="ascii"), "the command is stopped")
            process.send_signal(number)
            self.assertRun(self.end(process, timeout=20), status)


class Failures(Runs, TestCase):
    """Each on a cluster of its own, whose nodes are stopped and killed."""

    def setUp(self):
        self.key = self.id().split(".")[-1]

    def cluster_of(self, n, **options):
        self.cluster = Cluster(n, attempt_time=500, **options)
        self.addCleanup(self.cluster.abandon)

    def test_a_release_that_fails_is_told(self) -> None:
        """Danger: the next job is refused for a lease, and no log says why."""
        self.cluster_of(1)
        process = self.spawn("run", self.key, "--ttl", "50s", "--", "sh", "-c", "echo; read line; exit 7",
                             stdin=subprocess.PIPE)
        process.stdout.readline()
        self.cluster[1].kill()
        done = self.end(process)
        self.assertRun(done, 7)
        self.assertIn(b"may stay held until its lease ends", done[2])

    def check_gone_before_the_next(self, process, diary):
        """All nodes stand still. The command has to be gone before another can be granted."""
        done = self.end(process)
        self.assertRun(done, LOST)
        self.assertInTime(b"cannot be extended" in done[2], f"the reason is known: {done[2]}")
        self.assertNotIn(b"not held", done[2], "an unanswered EXTEND is taken for a lost lock")
        self.assertEqual(diary.lines("end"), [])
        for node in self.cluster.nodes:
            node.resume()
        with self.cluster[1].client(timeout=60) as client:
            eventually(lambda: isinstance(client.cmd("LOCK", self.key, "next", 5000), (dict, list)),
                       "the next one is granted")
            granted = time.monotonic()
        self.assertLess(diary.last(), granted)

    def test_nodes_stopped(self):
        self.cluster_of(3)
        diary = Diary(self)
        process = self.spawn("run", self.key, "--ttl", "5s", "--", *diary.command(60))
        diary.wait_start()
        for node in self.cluster.nodes:
            node.pause()
        paused = time.monotonic()
        self.check_gone_before_the_next(process, diary)
        self.assertInTime(len(diary.lines("signal")) == 1, "the command hears SIGTERM")
        # A lease is up to 5 s from the last request, which was sent before they stood.
        self.assertInTime(diary.last() < paused + 5, "the command is gone")

    def test_a_command_that_ignores_sigterm_and_its_children(self):
        self.cluster_of(3)
        diary = Diary(self)
        process = self.spawn("run", self.key, "--ttl", "5s", "--kill-grace", "500ms", "--",
                             *diary.command(60, "stay", "fork"))
        started = diary.wait_start(2)
        for node in self.cluster.nodes:
            node.pause()
        paused = time.monotonic()
        self.check_gone_before_the_next(process, diary)
        self.assertInTime(len(diary.lines("signal")) == 2, "both hear SIGTERM")
        self.assertInTime(diary.last() < paused + 5, "the command is gone")
        for line in started:
            self.assertFalse(exists(line[2]))

    def test_nodes_killed(self):
        self.cluster_of(3)
        diary = Diary(self)
        process = self.spawn("run", self.key, "--ttl", "5s", "--", *diary.command(60, "stay"))
        diary.wait_start()
        for node in self.cluster.nodes:
            node.kill()
        killed = time.monotonic()
        done = self.end(process)
        self.assertRun(done, LOST)
        self.assertInTime(diary.last() < killed + 5, "the command is gone")

    def test_one_holder_at_a_time_through_loss_and_take_over(self):
        """Another waits for the lock meanwhile, at the node that is left out."""
        self.cluster_of(3)
        first, second = Diary(self), Diary(self)
        process = self.spawn("run", self.key, "--ttl", "3s", "--", *first.command(60, "stay"),
                             nodes=self.cluster[1].address)
        first.wait_start()
        other = self.spawn("run", self.key, "--ttl", "3s", "--wait", "60s", "--",
                           *second.command(0.1), nodes=self.cluster[3].address)
        time.sleep(0.5)
        self.cluster[1].pause()
        self.assertRun(self.end(process), LOST)
        self.assertRun(self.end(other), 0)
        self.assertLess(first.last(), second.first())
        self.cluster[1].resume()

    def test_the_connected_node_is_lost(self):
        for what in ("kill", "pause"):
            self.cluster_of(3)
            diary = Diary(self)
            process = self.spawn("run", self.key, "--ttl", "3s", "--", *diary.command(7))
            diary.wait_start()
            getattr(self.cluster[1], what)()
            with self.cluster[2].client() as client:
                began = time.monotonic()
                while time.monotonic() - began < 6:
                    self.assertKept(client, diary)
                    time.sleep(0.2)
            self.assertRun(self.end(process), 0)
            self.cluster.abandon()

    def test_a_waiter_goes_on_at_another_node(self):
        for what in ("kill", "pause"):
            self.cluster_of(3)
            with self.cluster[3].client() as client:
                client.cmd("LOCK", self.key, "other", 30000)
                process = self.spawn("--timeout", "1s", "run", self.key, "--wait", "60s", "--",
                                     "true")
                time.sleep(0.5)
                getattr(self.cluster[1], what)()
                time.sleep(0.5)
                eventually(lambda c=client: not isinstance(
                    c.cmd("RELEASE", self.key, "other"), RespError), "released")
            self.assertRun(self.end(process), 0)
            self.cluster.abandon()

    def test_a_full_node_on_the_same_machine(self) -> None:
        """The dangers: it takes a place that is kept for operators, and gives up its wait or loses its lock there."""
        self.cluster_of(1, max_clients=2, threads=1)
        with contextlib.ExitStack() as stack:
            def take_place() -> Client | None:
                client = stack.enter_context(self.cluster[1].client())
                return None if isinstance(client.cmd("PING"), RespError) else client
            others = [eventually(take_place, "a place") for _ in range(2)]
            process = self.spawn("run", self.key, "--wait", "60s", "--ttl", "1500ms", "--", "sleep", "2")
            self.assertRegex(process.stderr.readline(), b"still waiting.*max number of clients")
            others[0].close()
            self.assertRun(self.end(process), 0)

    def test_a_full_table_is_waited_for(self) -> None:
        with Cluster(1, max_leases=16) as self.cluster, self.cluster[1].client() as client:
            for i in range(40):
                client.cmd("LOCK", f"other{i}", "v", 50000)
            process = self.spawn("elect", "k", "--", "true")
            self.assertIn(b"still waiting: LIMIT", process.stderr.readline())
            for i in range(40):
                client.cmd("RELEASE", f"other{i}", "v")
            self.assertRun(self.end(process), 0)

    def test_a_waiter_is_killed_while_its_node_stands_still(self) -> None:
        """Danger: the node takes the close for that of `nc -N`, and grants the lock to nobody."""
        with Cluster(2) as self.cluster, self.cluster[1].client(timeout=30) as client:
            self.cluster[2].pause()
            process = self.spawn("run", "k", "--ttl", "50s", "--wait", "60s", "--", "true")
            time.sleep(0.3)
            self.cluster[1].pause()
            process.kill()
            process.wait()
            self.cluster[2].resume()
            time.sleep(0.05)
            self.cluster[1].resume()
            time.sleep(0.2)
            self.assertIsInstance(client.cmd("LOCK", "k", "living", 1000, "WAIT", 10000), list)

    def test_why_a_minority_grants_nothing(self):
        self.cluster_of(3)
        self.cluster[2].kill()
        self.cluster[3].kill()
        done = self.run_under(self.key, "--", "true")
        self.assertRun(done, NOT_ACQUIRED)
        self.assertIn(b"NOQUORUM", done[2])

    def test_a_first_node_that_hangs(self):
        self.cluster_of(3)
        self.cluster[1].pause()
        done = self.run_under(self.key, "--", "true")
        self.assertRun(done, 0)


if __name__ == "__main__":
    main()
