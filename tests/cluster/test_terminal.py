#!/usr/bin/env python3
"""The program `locker` on a terminal: input, Ctrl-C and Ctrl-Z."""
import contextlib
import os
import pathlib
import pty
import select
import shlex
import signal
import subprocess
import sys
import termios

from harness import LOCKER_CLI, ClusterCase, eventually, main
from test_lines import waiters_of

CTRL_C, CTRL_Z = "\x03", "\x1a"
SHELL = "bash --norc --noprofile --noediting -i"
# No shell as the command: one that is stopped in vfork() is not stopped to its parent.
ECHO = shlex.join([sys.executable, "-c",
                   "import os, signal, sys; signal.signal(2, signal.SIG_DFL); print('run' + 'ning', flush=True); "
                   "[print(os.getpid(), 'got', line, flush=True) for line in sys.stdin]"])
SLEEP = "sh -c 'echo run\"\"ning; exec sleep 50'"


def take_terminal() -> None:
    for number in (signal.SIGINT, signal.SIGTSTP, signal.SIGTTIN, signal.SIGTTOU):
        signal.signal(number, signal.SIG_DFL)
    os.close(os.open(os.ttyname(0), os.O_RDWR))


class Terminal:
    """A session of its own, with `command` as the leader."""

    def __init__(self, command: str = SHELL) -> None:
        self.fd, self.slave = pty.openpty()
        self.screen = b""
        self.leader = subprocess.Popen(
            shlex.split(command), stdin=self.slave, stdout=self.slave, stderr=self.slave, start_new_session=True,
            env={**os.environ, "PS1": "prompt> ", "HISTFILE": "", "LC_ALL": "C"}, preexec_fn=take_terminal)
        if command == SHELL:
            self.type("", "prompt> ")

    def close(self) -> None:
        for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
            with contextlib.suppress(ProcessLookupError):
                if os.getsid(pid) == self.leader.pid:
                    os.kill(pid, signal.SIGKILL)
        self.leader.wait()
        os.close(self.fd)
        os.close(self.slave)

    def shows(self, text: str) -> bool:
        if select.select([self.fd], [], [], 0)[0]:
            self.screen += os.read(self.fd, 65536)
        return text.encode() in self.screen

    def type(self, keys: str, answer: str) -> None:
        self.screen = b""
        os.write(self.fd, keys.encode())
        eventually(lambda: self.shows(answer), f"{answer!r} after {keys!r}")


class Jobs(ClusterCase):
    def terminal(self, command: str = SHELL) -> Terminal:
        terminal = Terminal(command)
        self.addCleanup(terminal.close)
        return terminal

    def locked(self, command: str, suffix: str = "") -> str:
        words = [LOCKER_CLI, "--node", self.cluster.addresses(), "run", self.key + suffix, "--ttl", "50s", "--"]
        return f"{shlex.join(words)} {command}"

    def assert_ctrl_c_ends_it(self, terminal: Terminal) -> None:
        terminal.type(CTRL_C, "prompt> ")
        terminal.type("echo status $?\n", "status 130\r\n")
        with self.cluster[1].client() as client:
            self.assertIsNone(client.cmd("READ", self.key, "QUORUM"))

    def assert_is_one_job(self, line: str) -> None:
        terminal = self.terminal()
        terminal.type(line + "\n", "running\r\n")
        terminal.type("one\n", "got one")
        reader = pathlib.Path(f"/proc/{int(terminal.screen.split()[1])}/stat")
        terminal.type(CTRL_Z, "Stopped")
        eventually(lambda: ") T " in reader.read_text(encoding="ascii"), "the command reads no more")
        terminal.type("fg\n", "sys.stdin")
        terminal.type("two\n", "got two")
        self.assert_ctrl_c_ends_it(terminal)

    def test_alone(self) -> None:
        self.assert_is_one_job(self.locked(ECHO))

    def test_in_a_script(self) -> None:
        """Danger: Ctrl-Z freezes the terminal, and Ctrl-C lets the next step run."""
        self.assert_is_one_job(shlex.join(["bash", "-c", self.locked(ECHO) + "; true"]))

    def test_in_a_pipeline(self) -> None:
        self.assert_is_one_job(self.locked(ECHO) + " | cat")

    def test_under_two_locks(self) -> None:
        """Danger: the command never gets the terminal, and the outer lock is extended for ever."""
        self.assert_is_one_job(self.locked(self.locked(ECHO, "inner")))

    def test_in_a_command_substitution(self) -> None:
        """There the shell ignores SIGTTIN. Danger: the read fails, and the shell runs a password as a command."""
        terminal = self.terminal()
        command = self.locked("sh -c 'echo run''ning >&2; exec head -n1'")
        terminal.type(f'echo "[$({command})]"\n', "running\r\n")
        terminal.type("#one\n", "[#one]")

    def test_only_a_grandchild_stops_for_input(self) -> None:
        """timeout(1) ignores SIGTTIN."""
        self.assert_is_one_job(self.locked(f"timeout --foreground 100 {ECHO}"))

    def test_the_command_answers_ctrl_z_with_sigstop(self) -> None:
        """As editors do. Danger: the terminal is frozen, and the lock is extended for ever."""
        stops = "signal.signal(signal.SIGTSTP, lambda *_: os.kill(0, signal.SIGSTOP)); print("
        self.assert_is_one_job(self.locked(ECHO.replace("print(", stops, 1)))

    def test_ctrl_c_ends_the_script_of_a_command_that_reads_nothing(self) -> None:
        terminal = self.terminal()
        terminal.type(shlex.join(["bash", "-c", self.locked(SLEEP) + "; true"]) + "\n", "running\r\n")
        self.assert_ctrl_c_ends_it(terminal)

    def test_sigint_for_the_command_alone_spares_the_script(self) -> None:
        script = self.locked("sh -c 'stty sane; kill -INT $$'") + "; echo went on $?"
        self.terminal().type(shlex.join(["bash", "-c", script]) + "\n", "went on 130")

    def test_two_commands_of_one_script_need_the_terminal(self) -> None:
        """Danger: the second one stops the whole script, and all its locks are lost."""
        first = self.locked("sh -c 'stty sane; echo; exec sleep 50'")
        second = self.locked("stty -F /dev/tty sane", "second")
        script = f"{first} | (read line; {second}; echo went on $?)"
        self.terminal().type(shlex.join(["bash", "-c", script]) + "\n", "went on 0")

    def test_what_a_command_of_the_script_left_has_the_terminal(self) -> None:
        """The same, during the --kill-grace of the first one."""
        first = self.locked("sh -c 'stty sane; trap \"\" TERM; (sleep 0.3; echo; sleep 50) &'")
        second = self.locked("stty -F /dev/tty sane", "second")
        script = f"{first} | (read line; {second}; echo went on $?)"
        self.terminal().type(shlex.join(["bash", "-c", script]) + "\n", "went on 0")

    def test_many_commands_of_one_script_need_the_terminal(self) -> None:
        """The same, where the group that has the terminal has just ended."""
        line = "seq 40 | xargs -P4 -I{} " + self.locked("stty -F /dev/tty echo", "{}")
        self.terminal().type(line + "; echo went on $?\n", "went on 0")

    def test_a_pipeline_without_its_leader_has_the_terminal(self) -> None:
        """Danger: the command waits for the terminal for ever, and its lock is extended."""
        terminal = self.terminal()
        terminal.type(f"(sleep 1; exec {self.locked(ECHO)}) & true | sleep 1000\n", "running\r\n")
        job = pathlib.Path(f"/proc/{int(terminal.screen.split(b'[1] ')[1].split()[0])}/stat")
        eventually(lambda: ") T " in job.read_text(encoding="ascii"), "the job stops")

    def test_in_the_background(self) -> None:
        terminal = self.terminal()
        terminal.type(f"set -b; {self.locked(ECHO)} &\n", "Stopped")
        terminal.type("fg\n", "sys.stdin")
        terminal.type("one\n", "got one")
        self.assert_ctrl_c_ends_it(terminal)

    def test_ctrl_z_while_it_waits(self) -> None:
        """Danger: the job that is stopped gets the lock, and all others wait for its lease."""
        terminal = self.terminal()
        line = self.locked(ECHO).replace(self.cluster.addresses(), self.cluster[1].address)
        with self.cluster[1].client() as client:
            self.granted(client.cmd("LOCK", self.key, "first", 50000))
            terminal.type(line.replace("--ttl", "--wait 2m --ttl") + "\n", "")
            eventually(lambda: waiters_of(client) == 1, "it waits")
            terminal.type(CTRL_Z, "Stopped")
            eventually(lambda: waiters_of(client) == 0, "it has left the line")
            terminal.type("fg\n", "sys.stdin")
            eventually(lambda: waiters_of(client) == 1, "it waits again")
            client.cmd("RELEASE", self.key, "first")
        terminal.type("one\n", "got one")
        self.assert_ctrl_c_ends_it(terminal)

    def test_ctrl_z_without_a_shell(self) -> None:
        """As under `ssh -t`. Danger: the job stops, and nobody can resume it."""
        terminal = self.terminal(self.locked(ECHO))
        terminal.type("one\n", "got one")
        terminal.type(CTRL_Z, "^Z")
        terminal.type("two\n", "got two")
        terminal.type("\x04", "")
        self.assertEqual(terminal.leader.wait(30), 0)

    def test_ctrl_c_at_the_password_restores_the_echo(self) -> None:
        terminal = self.terminal(shlex.join([LOCKER_CLI, "--askpass", "secret"]))
        terminal.type("", "password: ")
        self.assertFalse(termios.tcgetattr(terminal.fd)[3] & termios.ECHO)
        terminal.type(CTRL_C, "")
        self.assertEqual(terminal.leader.wait(30), -signal.SIGINT)
        self.assertTrue(termios.tcgetattr(terminal.fd)[3] & termios.ECHO)

    def test_a_password_without_a_terminal_takes_one_line(self) -> None:
        """Danger: the command of `locker run` loses its input."""
        done = subprocess.run(["sh", "-c", '"$0" --askpass secret >/dev/null; cat', LOCKER_CLI], check=True,
                              input=b"password\nrest\n", capture_output=True, start_new_session=True, timeout=30)
        self.assertEqual(done.stdout, b"rest\n")


if __name__ == "__main__":
    main()
