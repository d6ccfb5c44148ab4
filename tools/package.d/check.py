#!/usr/bin/env python3
"""Install packages of locker on a fresh Debian in which nothing was compiled, and use them as people do.

usage: tools/package.d/check.py FOLDER [PART...]       FOLDER: where tools/package has put them

Parts, all of them by default:
  machine     install, lock, reload, upgrade, remove and purge, under a systemd; come from a unit of one's own
  machines    three machines become a cluster as the manual tells, and are upgraded one by one under a lock;
              a fourth joins; one loses its options
  container   the steps of tools/Containerfile; then a normal user, a root that is read-only, no io_uring

Needs root and systemd-nspawn. The folders that it makes beside the packages are used again.
"""
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys

from machines import Machine, debootstrap, eventually, run

TOOLS = pathlib.Path(__file__).resolve().parent.parent
CONFIG = "/etc/locker/locker.conf"
SECRET = "/etc/locker/cluster.key"
NEXT = "packages/next"
BRIDGE = "locker"
OWN_UNIT = """[Service]
ExecStart=/usr/local/bin/lockerd --config /etc/locker.conf
DynamicUser=yes
StateDirectory=locker
[Install]
WantedBy=multi-user.target
"""


def say(text: str) -> None:
    print(f"  {text}", flush=True)


def hold(condition: bool, what: str) -> None:
    if not condition:
        sys.exit(f"check: not so: {what}")
    say(what)


# ---- before: with a network ----

def make_next(package: pathlib.Path, into: pathlib.Path) -> None:
    """The same package as a later version."""
    tree = into / "tree"
    run("dpkg-deb", "--raw-extract", str(package), str(tree))
    control = tree / "DEBIAN/control"
    control.write_text(re.sub(r"(?m)^(Version: .*)$", r"\1.1", control.read_text()))
    run("dpkg-deb", "--build", "--root-owner-group", str(tree), str(into))
    shutil.rmtree(tree)


def prepare(folder: pathlib.Path) -> pathlib.Path:
    """A Debian with the packages in /packages, and what they need in apt's cache."""
    root = folder / "debian"
    debootstrap(root)
    packages = root / "packages"
    shutil.rmtree(packages, ignore_errors=True)
    (packages / "next").mkdir(parents=True)
    for each in folder.glob("*.deb"):
        if "dbgsym" not in each.name:
            shutil.copy(each, packages)
    make_next(next(packages.glob("locker_*.deb")), packages / "next")
    run("chroot", str(root), "apt-get", "update", "-qq")
    run("chroot", str(root), "sh", "-c", "apt-get install -qq --download-only -o APT::Keep-Downloaded-Packages=1 "
        "--no-install-recommends /packages/*.deb")
    return root


# ---- one machine ----

def install(machine: Machine, what: str, status: int = 0) -> str:
    return machine.run("sh", "-c", f"apt-get install -y --no-install-recommends {what}", status=status)


def shows(machine: Machine, name: str) -> str:
    return machine.run("systemctl", "show", "--value", f"--property={name}", "locker").strip()


def check_reload(machine: Machine) -> None:
    machine.run("sh", "-c", f"echo 'log-level loud' >>{CONFIG}")
    machine.run("systemctl", "reload", "locker", status=1)
    said = machine.run("journalctl", "--unit=locker", "--no-pager", "--priority=err")
    hold(re.search(rf"{CONFIG}:\d+: log-level loud", said) is not None and shows(machine, "ActiveState") == "active",
         "a reload with a wrong file fails, names the line as an error, and the node goes on")
    machine.run("sed", "-i", "s/^log-level loud/log-level debug/", CONFIG)
    machine.run("systemctl", "reload", "locker")
    eventually(lambda: "log-level is debug" in machine.run("journalctl", "--unit=locker", "--no-pager"),
               "the new level holds")
    say("a reload takes over the level of the log")


def check_leader(machine: Machine) -> None:
    machine.run("sh", "-c", "cat >/etc/systemd/system/leader.service",
                text=(TOOLS / "examples/leader.service").read_text(encoding="utf-8"))
    machine.run("systemctl", "start", "leader")
    eventually(lambda: machine.run("pidof", "sleep", status=None) != "", "the example unit leads")
    machine.run("systemctl", "stop", "leader")
    machine.run("locker", "lock", "scheduler", "next", "1s")
    hold(machine.run("systemctl", "is-failed", "leader", status=1) == "inactive\n",
         "the example unit gives its lock back at a stop, and has not failed")


def check_upgrade(machine: Machine) -> None:
    token = json.loads(machine.run("locker", "--json", "lock", "upgrade", "alice", "1s"))["reply"]["token"]
    before = shows(machine, "MainPID")
    install(machine, f"/{NEXT}/locker_*.deb")
    hold(shows(machine, "MainPID") != before and shows(machine, "ActiveState") == "active",
         "an upgrade starts the node again, and returns when it votes")
    hold("log-level debug" in machine.run("cat", CONFIG), "what was written into the configuration is still there")
    again = json.loads(machine.run("locker", "--json", "lock", "upgrade", "bob", "1s", "--wait", "30s"))
    hold(again["reply"]["token"] > token, "tokens go on from those of before")


def check_upgrade_leaves_alone(machine: Machine) -> None:
    again = f"--reinstall /{NEXT}/locker_*.deb"
    before = shows(machine, "MainPID")
    machine.run("sh", "-c", f"echo 'max-clients many' >>{CONFIG}")
    said = install(machine, again)
    hold("max-clients many" in said and shows(machine, "MainPID") == before,
         "an upgrade names a wrong option, and leaves the node running")
    machine.run("sed", "-i", "s/^max-clients many/listen 192.0.2.1:7401/", CONFIG)  # no address of this machine
    hold("the node has not started" in install(machine, again, status=100), "an upgrade fails if the node stays down")
    machine.run("systemctl", "stop", "locker")
    machine.run("sed", "-i", "/^listen 192/d", CONFIG)
    machine.run("dpkg", "--configure", "-a")
    said = install(machine, again)
    hold("stays stopped" in said and shows(machine, "MainPID") == "0", "an upgrade starts no stopped node")
    machine.run("systemctl", "start", "locker")


def check_watchdog(machine: Machine) -> None:
    folder = "/run/systemd/system/locker.service.d"
    machine.run("mkdir", "-p", folder)
    machine.run("sh", "-c", f"printf '[Service]\\nWatchdogSec=10\\n' >{folder}/soon.conf")
    machine.run("systemctl", "daemon-reload")
    machine.run("systemctl", "restart", "locker")
    machine.run("systemctl", "kill", "--signal=STOP", "locker")
    eventually(lambda: shows(machine, "NRestarts") == "1", "systemd notices a node that hangs")
    say("a node that hangs is started again")


def install_and_purge(machine: Machine) -> str:
    """Answers yes. With a terminal of its own, or debconf asks nobody."""
    install(machine, "/packages/locker_*.deb")
    return machine.run("script", "--quiet", "--return", "--command",
                       "env DEBIAN_FRONTEND=teletype dpkg --purge locker", "/dev/null", text="yes\n")


def check_removal(machine: Machine) -> None:
    machine.run("apt-get", "remove", "-y", "locker")
    state = "/var/lib/locker/node-255.state"
    hold(machine.run("pidof", "lockerd", status=None) == "", "after a removal nothing of it runs")
    machine.run("test", "-e", state)
    machine.run("apt-get", "purge", "-y", "locker")
    machine.run("test", "-e", state)
    hold("No such" in machine.run("ls", CONFIG, SECRET, status=2),
         "a purge takes the configuration, and leaves the state where nobody can be asked")
    hold("Remove what this node has written down" in install_and_purge(machine), "a purge asks")
    hold("No such" in machine.run("ls", "/var/lib/locker", status=2), "a purge takes the state where the answer is yes")
    machine.run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", "/var/lib/locker")
    install_and_purge(machine)
    hold(machine.run("ls", "/var/lib/locker") == "", "a purge empties a disk that is mounted there")


def check_own_unit(machine: Machine) -> None:
    """The unit of the first release's manual, and the way from it that today's manual tells."""
    unit = "/etc/systemd/system/locker.service"
    machine.run("sh", "-c", "dpkg-deb --extract /packages/locker_*.deb /tmp/x && cp /tmp/x/usr/bin/* /usr/local/bin")
    needs = machine.run("sh", "-c", "dpkg-deb --field /packages/locker_*.deb Depends").strip()
    machine.run("apt-get", "satisfy", "-y", "--no-install-recommends", needs)
    machine.run("sh", "-c", f"cat >{unit}", text=OWN_UNIT)
    machine.run("sh", "-c", "cat >/etc/locker.conf", text="id 1\nstate-dir /var/lib/locker\nnew-cluster\n")
    machine.run("systemctl", "enable", "--now", "locker")
    eventually(lambda: "token" in machine.run("/usr/local/bin/locker", "lock", "deploy", "alice", "1m", status=None),
               "the node of that unit grants a lock")
    machine.run("systemctl", "disable", "--now", "locker")
    said = install(machine, "/packages/locker_*.deb")
    hold("From a unit of your own" in said and shows(machine, "MainPID") == "0", "the package names an older unit")
    machine.run("cp", "/etc/locker.conf", CONFIG)
    machine.run("rm", unit, "/usr/local/bin/lockerd", "/usr/local/bin/locker")
    machine.run("systemctl", "daemon-reload")
    machine.run("systemctl", "enable", "--now", "locker")
    machine.run("locker", "extend", "deploy", "alice", "1m")
    say("a lock outlives the move to the package")


def check_machine(root: pathlib.Path) -> None:
    machine = Machine.boot(root, "alone", "--private-network")
    try:
        hold(machine.run("which", "cc", "gcc", "meson", "make", status=None) == "", "nothing here can compile")
        install(machine, "/packages/*.deb")
        hold(shows(machine, "ActiveState") == "active", "the service runs after the installation")
        say(f"its status: {shows(machine, 'StatusText')}")
        machine.run("locker", "lock", "deploy", "alice", "1s")
        machine.run("locker", "lock", "deploy", "bob", "1s", status=1)
        say("it grants a lock once")
        hold("lowered" not in machine.run("journalctl", "--unit=locker", "--no-pager"),
             "it has files for as many clients as its options say")
        before = shows(machine, "Before").split()
        hold("multi-user.target" not in before and "shutdown.target" in before,
             "a boot does not wait for the node, and a shutdown does")
        check_leader(machine)
        check_reload(machine)
        check_upgrade(machine)
        check_upgrade_leaves_alone(machine)
        check_watchdog(machine)
        check_removal(machine)
    finally:
        machine.end()
    machine = Machine.boot(root, "older", "--private-network")
    try:
        check_own_unit(machine)
    finally:
        machine.end()


# ---- three machines ----

def boot_on_bridge(root: pathlib.Path, number: int) -> Machine:
    machine = Machine.boot(root, f"locker{number}", f"--network-bridge={BRIDGE}")
    for words in (f"addr add 10.0.0.{number}/24 dev host0", "link set host0 up"):
        run("nsenter", f"--target={machine.leader}", "--net", "ip", *words.split())
    return machine


def check_joiner(machine: Machine, secret: str) -> None:
    """As the manual has it, while alice holds the lock."""
    machine.run("systemctl", "mask", "locker")
    install(machine, "/packages/locker_*.deb")
    hold(shows(machine, "ActiveState") == "inactive", "a masked service grants no locks of its own")
    machine.run("sh", "-c", f"cat >{SECRET}", text=secret)
    machine.run("sh", "-c", f"cat >{CONFIG}",
                text=f"id 4\ncluster locker\ncluster-secret {SECRET}\npeer-listen 10.0.0.4:7501\njoin 10.0.0.1:7501\n")
    machine.run("systemctl", "unmask", "locker")
    machine.run("systemctl", "enable", "--now", "locker")
    hold("alice" in machine.run("locker", "holder", "deploy", "--quorum"), "a fourth machine joins")
    machine.run("systemctl", "disable", "--now", "locker")
    install(machine, f"/{NEXT}/locker_*.deb")
    hold(shows(machine, "UnitFileState") == "disabled", "an upgrade enables no node that was retired")


def check_lost_options(machine: Machine) -> None:
    """Of master 1."""
    machine.run("apt-get", "purge", "-y", "locker")
    said = install(machine, "/packages/locker_*.deb")
    hold("put back the options of node 1" in said, "the package does not make a master a node alone")
    machine.run("systemctl", "start", "locker", status=1)


def check_waiting(machine: Machine) -> None:
    """Of a joining node without a state file, whose member is down."""
    machine.run("sh", "-c", "rm /var/lib/locker/*")
    machine.run("systemctl", "start", "--no-block", "locker")
    said = install(machine, f"--reinstall /{NEXT}/locker_*.deb")
    hold("goes on waiting" in said and shows(machine, "ActiveState") == "activating",
         "an upgrade ends although the node waits without end")


def check_machines(root: pathlib.Path) -> None:
    run("ip", "link", "add", BRIDGE, "type", "bridge")
    run("ip", "link", "set", BRIDGE, "up")
    machines = []
    try:
        for i in (1, 2, 3):
            machines.append(boot_on_bridge(root, i))
            install(machines[-1], "/packages/locker_*.deb")
        # As the manual has it. The addresses are those that the file has for an example.
        secret = machines[0].run("cat", SECRET)
        hold(secret not in (machine.run("cat", SECRET) for machine in machines[1:]),
             "each installation has a secret of its own")
        for i, machine in enumerate(machines, 1):
            machine.run("sh", "-c", f"cat >{SECRET}", text=secret)
            machine.run("sed", "-i", "-e", "s/^#masters/masters/", "-e", "s/^#cluster-secret/cluster-secret/",
                        "-e", "s/^#listen/listen/", "-e", f"s/^id .*/id {i}/", CONFIG)
        starts = [subprocess.Popen(["nsenter", f"--target={m.leader}", "--mount", "--pid", "--net",
                                    "systemctl", "restart", "locker"]) for m in machines]
        hold([start.wait() for start in starts] == [0, 0, 0], "three machines start with the same file but for the id")
        hold(len(re.findall("active", machines[1].run("locker", "nodes"))) == 3, "all three are there and vote")
        hold(machines[2].run("locker", "nodes").count("yes") == 2, "nodes speak TLS with one another")
        machines[0].run("locker", "lock", "deploy", "alice", "1m")
        for machine in machines:
            install(machine, f"/{NEXT}/locker_*.deb")
            machine.run("locker", "extend", "deploy", "alice", "1m")
            machine.run("locker", "lock", "deploy", "bob", "1s", status=1)
        hold("alice" in machines[2].run("locker", "holder", "deploy", "--quorum"),
             "a lock outlives an upgrade of all three, one after the other")
        machines.append(boot_on_bridge(root, 4))
        check_joiner(machines[-1], secret)
        check_lost_options(machines[0])
        check_waiting(machines[-1])
    finally:
        for machine in machines:
            machine.end()
        run("ip", "link", "delete", BRIDGE)


# ---- a container ----

def steps() -> list[tuple[str, str]]:
    """(word, rest) of each line of the last stage of the Containerfile."""
    text = (TOOLS / "Containerfile").read_text(encoding="utf-8")
    lines = [line for line in text.replace("\\\n", " ").splitlines() if line and not line.startswith("#")]
    last = max(i for i, line in enumerate(lines) if line.startswith("FROM "))
    return [(word, rest) for word, _, rest in (line.partition(" ") for line in lines[last + 1:])]


def build_image(folder: pathlib.Path, root: pathlib.Path) -> tuple[pathlib.Path, dict[str, str]]:
    """Do what an engine does, in a copy of the Debian: its folder, and what it says of a start."""
    image = folder / "image"
    shutil.rmtree(image, ignore_errors=True)
    run("cp", "--archive", str(root), str(image))
    shutil.rmtree(image / "packages")
    settings = {}
    for word, rest in steps():
        if word == "COPY":
            source, target = rest.removeprefix("--from=build ").split()
            for each in folder.glob(pathlib.PurePath(source).name):
                shutil.copy(each, image / target.lstrip("/"))
        elif word == "RUN":
            run("chroot", str(image), "env", "DEBIAN_FRONTEND=noninteractive", "sh", "-c", rest)
        else:
            settings[word] = rest
    return image, settings


def check_container(folder: pathlib.Path, image: pathlib.Path, settings: dict[str, str]) -> None:
    user, _, group = settings["USER"].partition(":")
    state = folder / "volume"
    shutil.rmtree(state, ignore_errors=True)
    run("cp", "--archive", str(image / settings["VOLUME"].lstrip("/")), str(state))
    command = json.loads(settings["ENTRYPOINT"]) + json.loads(settings["CMD"])
    machine = Machine(
        image, "container", "--read-only", "--as-pid2", "--private-network", f"--bind={state}:{settings['VOLUME']}",
        "--no-new-privileges=yes", "--system-call-filter=~io_uring_setup io_uring_enter io_uring_register",
        "setpriv", f"--reuid={user}", f"--regid={group}", "--clear-groups", "--bounding-set=-all", *command)
    try:
        eventually(lambda: "token" in machine.run("locker", "lock", "deploy", "alice", "1s", status=None),
                   "a node in a container grants a lock")
        say("a node grants a lock where io_uring is refused")
        hold("Read-only" in machine.run("touch", "/etc/x", status=1), "its root is read-only")
        owner = machine.run("sh", "-c", "stat --format=%u /proc/$(pidof lockerd)").strip()
        hold(owner == user, "it is a normal user")
    finally:
        machine.end()


def main() -> int:
    parts = sys.argv[2:] or ["machine", "machines", "container"]
    if len(sys.argv) < 2 or sys.argv[1].startswith("-") or not {"machine", "machines", "container"}.issuperset(parts):
        print(__doc__, file=sys.stderr)
        return 2
    folder = pathlib.Path(sys.argv[1]).resolve()
    if "LOCKER_CHECK_IMAGE" not in os.environ:
        if os.geteuid() != 0:
            sys.exit("check: needs root")
        packages = [str(each) for each in folder.glob("*.deb") if "dbgsym" not in each.name]
        run("lintian", "--allow-root", "--fail-on=error,warning", *packages)
        root = prepare(folder)
        image = build_image(folder, root) if "container" in parts else None
        # From here on without the network of this machine: what runs cannot reach it, nor be reached. And whatever way
        # this ends, the kernel clears everything away.
        os.environ["LOCKER_CHECK_IMAGE"] = json.dumps(image and [str(image[0]), image[1]])
        os.execvp("unshare", ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
                              sys.executable, __file__, str(folder), *parts])
    image = json.loads(os.environ["LOCKER_CHECK_IMAGE"])
    for part in parts:
        print(f"{part}:", flush=True)
        if part == "machine":
            check_machine(folder / "debian")
        elif part == "machines":
            check_machines(folder / "debian")
        elif image:
            check_container(folder, pathlib.Path(image[0]), image[1])
    print("check: all as it should be")
    return 0


if __name__ == "__main__":
    sys.exit(main())
