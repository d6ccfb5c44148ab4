"""Servers that others use for locks, three of each, and the floor: for bench/compare."""
import functools
import os
import shutil
import signal
import socket
import subprocess

import builds
from servers import BUILD, Server, folder, free_ports, start_redis

ZOOKEEPER_JAR = "/usr/share/java/zookeeper.jar"
MEMORY = "/dev/shm"


def memory_folder(name):
    """An empty one that no disk slows down, where there is such a place."""
    path = os.path.join(folder(MEMORY if os.access(MEMORY, os.W_OK) else None), name)
    shutil.rmtree(path, ignore_errors=True)
    os.mkdir(path)
    return path


def start_floor(n, core, program=BUILD / "bench/floor-server"):
    ports = free_ports(2 * n)
    peers = [f"127.0.0.1:{port}" for port in ports[n:]]
    nodes = [Server("floor-server", ports[i], [
        program, f"127.0.0.1:{ports[i]}", *([i, *peers] if n > 1 else [])],
        core) for i in range(n)]
    for node in nodes:
        node.wait_until(["PING"], lambda r: r == "+OK")
    return nodes


def start_redises(n, core, program="redis-server", tls=False):
    return [start_redis(core, program, tls) for _ in range(n)]


def start_redises_with_tls(n, core):
    return start_redises(n, core, tls=True)


def start_newest(program):
    """Starts the build that is newer than Debian's."""
    return functools.partial(start_redises, program=builds.newest(program))


def said(*command):
    """What it writes; nothing when there is no such program."""
    try:
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    except FileNotFoundError:
        return ""
    return done.stdout + done.stderr


def etcd_without_fsync():
    """The option, where this version has it."""
    option = "--unsafe-no-fsync"
    return [option] if option.lstrip("-") in said("etcd", "--help") else []


def start_etcds(n, core):
    ports = free_ports(2 * n)
    urls = [f"http://127.0.0.1:{port}" for port in ports]
    cluster = ",".join(f"node{i}={urls[n + i]}" for i in range(n))
    nodes = [Server("etcd", ports[i], [
        "etcd", "--name", f"node{i}", "--data-dir", memory_folder(f"etcd{i}"),
        "--listen-client-urls", urls[i], "--advertise-client-urls", urls[i],
        "--listen-peer-urls", urls[n + i], "--initial-advertise-peer-urls", urls[n + i],
        "--initial-cluster", cluster, "--initial-cluster-state", "new", "--log-level", "error",
        *etcd_without_fsync()], core) for i in range(n)]
    for node in nodes:
        node.end_signal = signal.SIGKILL  # it would look for another leader for seconds
        node.wait_for(lambda port=node.port: '"health":"true"' in ask(
            port, b"GET /health HTTP/1.0\r\n\r\n"))
    return nodes


def start_zookeepers(n, core):
    ports = free_ports(3 * n)
    members = "".join(f"server.{i + 1}=127.0.0.1:{ports[n + i]}:{ports[2 * n + i]}\n"
                      for i in range(n))
    nodes = []
    for i in range(n):
        path = memory_folder(f"zookeeper{i}")
        with open(f"{path}/myid", "w", encoding="ascii") as file:
            file.write(f"{i + 1}\n")
        with open(f"{path}/zoo.cfg", "w", encoding="ascii") as file:
            file.write(f"tickTime=2000\ninitLimit=10\nsyncLimit=5\ndataDir={path}\n"
                       f"clientPortAddress=127.0.0.1\nclientPort={ports[i]}\nmaxClientCnxns=0\n"
                       "admin.enableServer=false\n4lw.commands.whitelist=srvr\n" + members)
        nodes.append(Server("zookeeper", ports[i], [
            "java", "-Xmx1g", "-Dzookeeper.forceSync=no", "-cp", ZOOKEEPER_JAR,
            "org.apache.zookeeper.server.quorum.QuorumPeerMain", f"{path}/zoo.cfg"], core))
    for node in nodes:
        node.wait_for(lambda port=node.port: "Mode: " in ask(port, b"srvr"))
    return nodes


def ask(port, request):
    """What a server says until it closes the connection."""
    with socket.create_connection(("127.0.0.1", port), timeout=10) as s:
        s.sendall(request)
        with s.makefile("rb") as reply:
            return reply.read().decode("utf-8", "replace")
