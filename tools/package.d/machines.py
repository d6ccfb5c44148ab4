"""Debian in folders: made by debootstrap, run by systemd-nspawn, each with a systemd of its own. Needs root."""
import os
import pathlib
import platform
import shutil
import subprocess
import sys
import time
from typing import Callable

# The packages need the libraries of the release that has built them.
SUITE = platform.freedesktop_os_release().get("VERSION_CODENAME", "bookworm")
# A machine has them, an image of a container has not: adduser comes with the packages that need it.
PROGRAMS = "systemd,systemd-sysv,dbus"
PATIENCE_S = 120.0
COMMAND_S = 1200.0  # an installation on a busy machine


def run(*words: str, status: int | None = 0, text: str = "") -> str:
    """What it prints. It has to end with @status; None: with any."""
    done = subprocess.run(words, input=text, capture_output=True, text=True, errors="replace", check=False,
                          timeout=COMMAND_S)
    if status is not None and done.returncode != status:
        sys.exit(f"check: {' '.join(words)}\nended with {done.returncode}, not {status}:\n"
                 f"{done.stdout[-4000:]}{done.stderr[-4000:]}")
    return done.stdout + done.stderr


def eventually(condition: Callable[[], bool], what: str) -> None:
    end = time.monotonic() + PATIENCE_S
    while not condition():
        if time.monotonic() > end:
            sys.exit(f"check: still not so: {what}")
        time.sleep(0.1)


def debootstrap(folder: pathlib.Path) -> None:
    """A fresh Debian from where this machine gets its own. Made once."""
    if folder.exists():
        return
    draft = folder.with_suffix(".draft")
    if draft.exists():
        shutil.rmtree(draft)
    run("debootstrap", "--variant=minbase", f"--include={PROGRAMS}", SUITE, str(draft))
    run("chroot", str(draft), "apt-get", "clean")
    draft.rename(folder)


class Machine:
    """A folder that runs. What happens in it is gone with it: its changes are kept in memory."""

    def __init__(self, folder: pathlib.Path, name: str, *options: str) -> None:
        self.log = folder.parent / f"{name}.log"
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(
                ["systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--console=pipe",
                 f"--directory={folder}", f"--machine={name}", *options],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                # Where the machine around has the old tree of control groups, the one inside needs it, too.
                env={**os.environ, "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY":
                     str(int(os.path.exists("/sys/fs/cgroup/cgroup.controllers")))})
        self.leader = 0
        eventually(self._has_leader, "the machine starts")

    @classmethod
    def boot(cls, folder: pathlib.Path, name: str, *options: str) -> "Machine":
        machine = cls(folder, name, "--boot", "--volatile=overlay", *options)
        eventually(lambda: machine.run("systemctl", "is-system-running", status=None).strip()
                   in ("running", "degraded"), f"{name} is up")
        return machine

    def _has_leader(self) -> bool:
        self._still_runs()
        path = pathlib.Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children")
        # The first child is a helper that has the leader for a child, or the leader.
        for pid in path.read_text(encoding="ascii").split():
            if os.readlink(f"/proc/{pid}/ns/pid") != os.readlink("/proc/self/ns/pid"):
                self.leader = int(pid)
        return self.leader != 0

    def _still_runs(self) -> None:
        if self.process.poll() is not None:
            sys.exit(f"check: a machine has ended:\n{self.log.read_text(errors='replace')[-2000:]}")

    def run(self, *words: str, status: int | None = 0, text: str = "") -> str:
        self._still_runs()
        return run("nsenter", f"--target={self.leader}", "--mount", "--uts", "--ipc", "--net", "--pid",
                   "env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive",
                   "LC_ALL=C.UTF-8", *words, status=status, text=text)

    def end(self) -> None:
        self.process.terminate()
        try:
            self.process.wait(PATIENCE_S)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
