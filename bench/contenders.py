"""Who takes part in bench/compare, and one measurement of any of them."""
import collections
import contextlib
import json
import os
import shutil
import subprocess

import builds
import rivals
import servers

PROGRAMS = servers.BUILD / "bench"
TTL_MS = 600000  # no lease ends by itself while it is measured, ...
# ... but for those of SET, which nobody releases: a server soon works in memory that it had before.
# What fresh memory costs is a matter of the machine, and over once a server has been up for a while.
SET_TTL_MS = 500
CONNECTIONS = {"one": 50, "three": 64}
DEPTHS = {"one": [1, 16, 64], "three": [1, 16]}


class Contender:
    """@group: "one" for a single server and SET NX PX, "three" for three and lock plus release.
    @start: n, core -> servers. @program, @workload: the load. @hold: the workload that fills it.
    @needs: programs and files it is made of. @warm: seconds until it runs as fast as it will.
    @twin_of: the one that differs in nothing but how it waits for the network, or in TLS. It is
    only measured as fast as answers come."""

    def __init__(self, name, title, group, start, program, workload, *, hold=None, needs=(),
                 warm=0.5, twin_of=None):
        self.name, self.title, self.group, self.start = name, title, group, start
        self.program, self.workload, self.hold = program, workload, hold
        self.needs, self.warm, self.twin_of = needs, warm, twin_of
        self.size = 1 if group == "one" else 3
        # Every answer of SET stands for one operation; lock and release are two.
        self.answers = 1 if group == "one" else 2

    def missing(self):
        """What is not there, or None."""
        for need in (*self.needs, str(PROGRAMS / self.program)):
            if not (os.path.exists(need) if "/" in need else shutil.which(need)):
                return need
        return None

    @contextlib.contextmanager
    def running(self, core):
        nodes = self.start(self.size, core)
        try:
            yield nodes
            for node in nodes:
                node.check()
        finally:
            servers.stop(nodes)


def start_lockers(n, core, io=None, tls=False, program=servers.LOCKERD, threads=1):
    backend = ["--io", io] if io else []  # the first release lacks this option
    return servers.start_lockers(n, core=core, tls=tls, program=program, options=[
        "--max-leases", 16000000, "--max-lease", TTL_MS, "--threads", threads, *backend])


def start_lockers_on_epoll(n, core):
    return start_lockers(n, core, io="epoll")


def start_lockers_with_tls(n, core):
    return start_lockers(n, core, tls=True)


CONTENDERS = [
    Contender("floor1", "no work", "one", rivals.start_floor, "locker-bench", "set"),
    Contender("locker1", "locker", "one", start_lockers, "locker-bench", "set", hold="hold-set"),
    Contender("epoll1", "locker", "one", start_lockers_on_epoll, "locker-bench", "set",
              twin_of="locker1"),
    Contender("tls1", "locker by TLS", "one", start_lockers_with_tls, "locker-bench", "set",
              needs=["openssl"], twin_of="locker1"),
    Contender("redis1", "Redis", "one", rivals.start_redises, "locker-bench", "set",
              hold="hold-set", needs=["redis-server"]),
    Contender("redistls1", "Redis by TLS", "one", rivals.start_redises_with_tls, "locker-bench",
              "set", needs=["openssl", "redis-server"], twin_of="redis1"),
    *(Contender(name, title, "one", rivals.start_newest(program), "locker-bench", "set",
                hold="hold-set", needs=[builds.newest(program)])
      for name, title, program in (("newredis1", "Redis", "redis-server"),
                                   ("valkey1", "Valkey", "valkey-server"))),
    Contender("floor3", "no work, two rounds", "three", rivals.start_floor, "locker-bench",
              "cycle"),
    Contender("locker3", "locker", "three", start_lockers, "locker-bench", "cycle", hold="hold"),
    Contender("epoll3", "locker", "three", start_lockers_on_epoll, "locker-bench", "cycle",
              twin_of="locker3"),
    Contender("tls3", "locker by TLS", "three", start_lockers_with_tls, "locker-bench", "cycle",
              needs=["openssl"], twin_of="locker3"),
    Contender("redlock3", "Redlock on Redis", "three", rivals.start_redises, "redlock-bench",
              "redlock", needs=["redis-server"]),
    Contender("etcd3", "etcd", "three", rivals.start_etcds, "rival-bench", "etcd",
              hold="etcd-hold", needs=["etcd"], warm=2),
    Contender("zookeeper3", "ZooKeeper", "three", rivals.start_zookeepers, "rival-bench",
              "zookeeper", hold="zookeeper-hold", needs=["java", rivals.ZOOKEEPER_JAR], warm=10),
]

# What one run of a load generator told.
Figures = collections.namedtuple("Figures", "rate cpu_us p50 p99 p999 refused errors unsent")


def generate(contender, nodes, core, workload, *words):
    """Run the load generator to its end; its JSON."""
    done = subprocess.run(servers.on_core(core, [
        PROGRAMS / contender.program, "--json", "--quiet", "--workload", workload,
        *servers.reach(nodes), "--ttl", TTL_MS,
        "--cpu-of", ",".join(str(n.process.pid) for n in nodes), *words]),
        capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise servers.Failed(f"{contender.program} ended with {done.returncode}: "
                             f"{done.stderr}{done.stdout}")
    return json.loads(done.stdout)


def lease_ms(contender: Contender) -> int:
    return SET_TTL_MS if contender.group == "one" else TTL_MS


def measure(contender, nodes, core, seconds, *words):
    result = generate(contender, nodes, core, contender.workload, "--seconds", seconds,
                      "--warmup", 1, "--ttl", lease_ms(contender), *words)
    latency = result["latency_us"].get("lock") or result["latency_us"]["set"]
    return Figures(result["granted_per_s"], result["server_cpu_us"] * contender.answers,
                   latency["p50"], latency["p99"], latency["p99.9"],
                   result["refused"] / max(1, result["refused"] + result["granted"]),
                   sum(result["errors"].values()), result["unsent"])


def warm_up(contender, nodes, core):
    """Returns how many operations a second it does unpipelined, in the last second of it."""
    return generate(contender, nodes, core, contender.workload, "--warmup", contender.warm,
                    "--seconds", 1, "--ttl", lease_ms(contender))["granted_per_s"]


def bytes_per_lease(contender, nodes, core, leases):
    """Resident memory of one server for one more lease."""
    before = sum(n.rss_bytes() for n in nodes)
    result = generate(contender, nodes, core, contender.hold, "--keys", leases,
                      "--connections", 8, "--pipeline", 32)
    if result["granted"] != leases:
        raise servers.Failed(f"only {result['granted']} of {leases} were granted")
    return (sum(n.rss_bytes() for n in nodes) - before) / leases / len(nodes)
