"""Servers for the comparisons: started on free ports in a folder of their own, measured through
/proc, and ended whatever happens."""
import atexit
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import types

import builds

ROOT = pathlib.Path(__file__).resolve().parent.parent
BUILD = pathlib.Path(os.environ.get("LOCKER_BUILD", ROOT / "build-profiled"))
COUNTING = ROOT / "build-counting"
LOCKERD = BUILD / "src/server/lockerd"
LOCKER = BUILD / "tools/locker"
LOCKER_BENCH = BUILD / "bench/locker-bench"
ENDS_WITH_US = ("setpriv", "--pdeathsig", "KILL")  # in front of a command

_running = []
_dirs = {}


class Failed(SystemExit):
    """Ends the script, unless it can go on without what failed."""


def _build(reconfigure: bool) -> None:
    """Builds what users get: the packages are guided by a profile, too (tools/package.d).
    @reconfigure: libraries may have come that were not there before."""
    def meson(*words: str | pathlib.Path) -> None:
        subprocess.run(["meson", *words], check=True, stdout=subprocess.DEVNULL)

    for path, option in ((COUNTING, "-Db_pgo=generate"), (BUILD, "-Db_lto=true")):
        is_old = (path / "build.ninja").exists()
        subprocess.run([ROOT / "tools/setup_build", path, "--buildtype=release", "-Dtests=disabled", option],
                       check=True, stdout=subprocess.DEVNULL)
        if is_old and reconfigure:
            meson("setup", "--reconfigure", path, ROOT)
    train = subprocess.run([ROOT / "tools/package.d/train", COUNTING, BUILD], capture_output=True, text=True,
                           check=False)
    if train.returncode != 0:
        progress(train.stderr.strip().rpartition("\n")[2])
    guided = train.returncode == 0
    if guided != builds.is_guided(BUILD):
        meson("configure", BUILD, f"-Db_pgo={'use' if guided else 'off'}")
    subprocess.run(["ninja", "-C", BUILD, "--quiet"], check=True, stdout=sys.stderr)


def _tell_exception(kind: type[BaseException], error: BaseException, trace: types.TracebackType | None) -> None:
    if kind is KeyboardInterrupt:
        print(f"\n{pathlib.Path(sys.argv[0]).name}: stopped", file=sys.stderr)
    else:
        sys.__excepthook__(kind, error, trace)


def prepare(*groups):
    """Install packages, and build as packages are built unless LOCKER_BUILD names a build. What cannot
    be had of @groups is missed by those who need it."""
    sys.excepthook = _tell_exception
    for name in "LOCKER_AUTH", "LOCKER_CACERT":  # they are meant for the user's own cluster
        os.environ.pop(name, None)
    install = ROOT / "tools/install_deps"
    subprocess.run([install, "build"], check=True)
    if groups:
        subprocess.run([install, *groups], check=False)
    if "LOCKER_BUILD" not in os.environ:
        _build(reconfigure=bool(groups))
    for signal_number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(signal_number, lambda *_: sys.exit(1))


def _clean():
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    stop(list(_running))
    for path in _dirs.values():
        shutil.rmtree(path, ignore_errors=True)


def folder(inside=None):
    """One for this run, removed at its end; @inside: of a certain place."""
    if not _dirs:
        atexit.register(_clean)
    if inside not in _dirs:
        _dirs[inside] = tempfile.mkdtemp(prefix="locker-bench.", dir=inside)
    return _dirs[inside]


def stop(some):
    """All at once, and wait for them."""
    for server in some:
        server.process.send_signal(server.end_signal)
    for server in some:
        server.stop()


def free_ports(n):
    """All at once, so that they differ."""
    sockets = [socket.socket() for _ in range(n)]
    try:
        for s in sockets:
            s.bind(("127.0.0.1", 0))
        return [s.getsockname()[1] for s in sockets]
    finally:
        for s in sockets:
            s.close()


def on_core(core, command):
    """The command, confined to a core (None: wherever)."""
    command = [str(word) for word in command]
    return command if core is None else ["taskset", "-c", str(core), *command]


def _set_niceness(process, niceness):
    try:
        with open(f"/proc/{process}/autogroup", "w", encoding="ascii") as group:
            group.write(str(niceness))
    except OSError:
        pass  # another kernel, or not root


def go_first(nodes):
    """The nodes and this session go before other programs of the machine, as far as we may."""
    for process in [node.process.pid for node in nodes] + [os.getpid()]:
        _set_niceness(process, -19)
    atexit.register(_set_niceness, os.getpid(), 0)


def certificates():
    """The folder with a CA, and a certificate of it for this machine's servers."""
    path = pathlib.Path(folder()) / "certs"
    subprocess.run([ROOT / "tools/certs", path], check=True, capture_output=True)
    return path


def reach(nodes):
    """Where a load generator finds them, and how."""
    if any(node.tls_port is None for node in nodes):
        return ["--node", ",".join(node.address for node in nodes)]
    return ["--node", ",".join(f"127.0.0.1:{node.tls_port}" for node in nodes),
            "--cacert", str(certificates() / "ca.crt")]


class Server:
    end_signal = signal.SIGTERM
    tls_port = None  # where the load goes instead, by TLS

    def __init__(self, name, port, command, core):
        self.name, self.port = name, port
        self.log_path = os.path.join(folder(), f"{name}.{port}.log")
        self.line = on_core(core, command)
        self.start_again()
        _running.append(self)

    def start_again(self):
        with open(self.log_path, "ab") as log:
            # Ctrl-C is for us; whatever ends us ends them.
            self.process = subprocess.Popen(
                [*ENDS_WITH_US, *self.line], stdin=subprocess.DEVNULL,
                stdout=log, stderr=log, start_new_session=True)

    @property
    def address(self):
        return f"127.0.0.1:{self.port}"

    def stop(self):
        if self in _running:
            _running.remove(self)
        if self.process.poll() is None:
            self.process.terminate()
            try:
                self.process.wait(10)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()

    def cpu_seconds(self):
        """User and system time of all its threads (exited ones too)."""
        with open(f"/proc/{self.process.pid}/stat", encoding="ascii") as stat:
            fields = stat.read().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def rss_bytes(self):
        with open(f"/proc/{self.process.pid}/statm", encoding="ascii") as statm:
            return int(statm.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")

    def check(self):
        if self.process.poll() is not None:
            with open(self.log_path, encoding="utf-8", errors="replace") as log:
                raise Failed(f"{self.name} ended with {self.process.returncode}:\n"
                                 + "".join(log.readlines()[-15:]))

    def command(self, *words, text=False):
        """One command, one line of its reply (enough for integers and errors); @text: the text
        that follows."""
        with socket.create_connection(("127.0.0.1", self.port), timeout=10) as s:
            s.sendall(b"*%d\r\n" % len(words) + b"".join(
                b"$%d\r\n%s\r\n" % (len(w.encode()), w.encode()) for w in words))
            reply = s.makefile("rb")
            line = reply.readline().decode().strip()
            return reply.read(int(line[1:])).decode() if text and line[:1] == "$" else line

    def info(self, section="locker"):
        """{field: value} of INFO."""
        lines = self.command("INFO", section, text=True).splitlines()
        return dict(line.split(":", 1) for line in lines if ":" in line)

    def backend(self):
        """What it says that it waits by: io_uring, epoll."""
        return self.info("server")["multiplexing_api"]

    def redis_version(self):
        """Valkey 9.1.0 also names the Redis that it began as."""
        info = self.info("server")
        return info.get("valkey_version", info["redis_version"])

    def wait_until(self, words, good):
        """Until the reply to a command is @good."""
        self.wait_for(lambda: good(self.command(*words)))

    def wait_for(self, ready, seconds=60):
        deadline, reason = time.monotonic() + seconds, "not ready"
        while True:
            self.check()
            try:
                if ready():
                    return
            except OSError as error:
                reason = str(error)
            if time.monotonic() > deadline:
                raise Failed(f"{self.name} on port {self.port}: {reason} after {seconds} s")
            time.sleep(0.05)


def start_redis(core=None, program="redis-server", tls=False):
    """@program: of Redis, or of Valkey, which takes the same options."""
    port, tls_port = free_ports(2)
    secure = []
    if tls:
        certs = certificates()
        secure = ["--tls-port", tls_port, "--tls-cert-file", certs / "node.crt", "--tls-key-file",
                  certs / "node.key", "--tls-ca-cert-file", certs / "ca.crt", "--tls-auth-clients", "no"]
    server = Server(os.path.basename(program), port, [
        program, "--bind", "127.0.0.1", "--port", port, "--save", "", "--appendonly", "no",
        "--dir", folder(), *secure], core)
    server.tls_port = tls_port if tls else None
    server.wait_until(["PING"], lambda r: r == "+PONG")
    return server


def start_lockers(n=1, core=None, options=(), ephemeral=True, tls=False, program=LOCKERD):
    """@n nodes, one thread each; @core: all of them there."""
    ports = free_ports(3 * n)
    if tls:
        options = [*options, "--tls-cert", certificates() / "node.crt", "--tls-key",
                   certificates() / "node.key"]
    masters = ",".join(f"{i + 1}=127.0.0.1:{ports[n + i]}" for i in range(n))
    nodes = []
    for i in range(n):
        nodes.append(Server("lockerd", ports[i], [
            program, "--id", i + 1, "--listen", f"127.0.0.1:{ports[i]}",
            "--peer-listen", f"127.0.0.1:{ports[n + i]}", "--cluster", "bench",
            "--masters", masters, "--threads", 1, "--pin", "off", "--new-cluster",
            *(["--ephemeral"] if ephemeral else ["--state-dir", os.path.join(folder(), str(i))]),
            *(["--tls-listen", f"127.0.0.1:{ports[2 * n + i]}"] if tls else []),
            *options], core))
        nodes[-1].tls_port = ports[2 * n + i] if tls else None
        nodes[-1].peer_address = f"127.0.0.1:{ports[n + i]}"
    for node in nodes:
        node.wait_until(["LAG"], lambda r: r.startswith(("*", "%")))
    return nodes


def join_locker(member, number, options=()):
    """One more node, one thread, that waits to be named by SETNODES."""
    port, peer_port = free_ports(2)
    node = Server("lockerd", port, [
        LOCKERD, "--id", number, "--listen", f"127.0.0.1:{port}",
        "--peer-listen", f"127.0.0.1:{peer_port}", "--cluster", "bench",
        "--join", member.peer_address, "--threads", 1, "--pin", "off",
        "--state-dir", os.path.join(folder(), f"joined{number}"), *options], None)
    node.wait_until(["LAG"], lambda r: r.startswith(("*", "%")))
    return node


def locker_bench(nodes, *words, core=None):
    """Its JSON."""
    done = subprocess.run(
        on_core(core, [LOCKER_BENCH, "--json", "--quiet", *reach(nodes), *words]),
        capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise SystemExit(f"locker-bench ended with {done.returncode}: {done.stderr}{done.stdout}")
    result = json.loads(done.stdout)
    if result["errors"]:
        print(f"errors: {result['errors']}", file=sys.stderr)
    return result


def progress(text):
    print(text, file=sys.stderr, flush=True)
