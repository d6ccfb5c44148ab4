#!/usr/bin/env python3
"""Many locks and elections of liblocker, on real nodes that are some milliseconds apart, meet one fault. A majority is
well all the time, so no holder may lose its lock, no key may stay shut, and no observer may go back or stay behind.
A seed draws the cluster, the holders and the fault.

The holders share connections: one slow answer holds up the others. Neither the simulator nor a test with one lock
shows that. Environment, beside the harness': LIBRARY_PROGRAMS, the folder with the program `holders`."""
import argparse
import collections
import concurrent.futures
import ctypes
import dataclasses
import json
import os
import random
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from harness import LOCKERD, Node, RespError, eventually
from networks import ProxiedCluster
from patience import Watch
from test_looking import walk

PROGRAMS = os.environ.get("LIBRARY_PROGRAMS", os.path.join(os.path.dirname(LOCKERD), "../../tests/cluster"))
LOCK_HABITS = ("keeps", "extends", "updates", "releases", "frees")
ELECTION_HABITS = ("publishes", "leads", "resigns", "withdraws")  # and of observers
HABITS = LOCK_HABITS + ELECTION_HABITS
RACING_HABITS = ("leads", "resigns", "withdraws")  # three rivals
SLOW_MS = 300
PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT = 17, 0x4206, 0x4207
FAILOVER_SECONDS = 3  # as in holders/trial.h


@dataclasses.dataclass
class Trial:
    fault: str
    seed: int = 1
    nodes: int = 3
    victim: int = 1  # the holders begin at node 1, their rivals at nodes 2 and 3
    seconds: float = 3  # of the fault
    delay_ms: int = 10  # between nodes, each way
    threads: int = 1
    shard_ports: bool = False
    keys: int = 200
    ttl_ms: int = 3000
    habits: tuple[str, ...] = LOCK_HABITS


class OneDoorCluster(ProxiedCluster):
    """All nodes know a node by one address, which a change of masters demands. So all links need the same rule."""

    def peer_address(self, reader: Node, node: Node) -> str:
        return str(self.routes[node.id % len(self.nodes) + 1, node.id])


def ptrace(request: int, thread: int) -> None:
    if ctypes.CDLL(None, use_errno=True).ptrace(request, thread, None, None) != 0:
        raise OSError(ctypes.get_errno(), "cannot stop one thread of a node: allow ptrace of child processes")


class Scene:
    """The faults. Each method returns when its fault is over."""

    def __init__(self, cluster: ProxiedCluster, trial: Trial) -> None:
        self.cluster = cluster
        self.trial = trial
        self.victim = cluster[trial.victim]
        self.links = [pair for pair in cluster.routes if trial.victim in pair]
        self.mend_links()

    def mend_links(self) -> None:
        self.cluster.rule(list(self.cluster.routes), {"delay": [self.trial.delay_ms] * 2})

    def find_bare_keys(self) -> set[str]:
        """The keys whose lock has no majority without the victim, just after the fault has begun."""
        if self.trial.fault not in ("hang", "thread", "kill", "cut", "mute", "deaf", "link", "flap"):
            return set()
        time.sleep(0.1)
        copies: collections.Counter[tuple[bytes, int]] = collections.Counter()
        for node in self.cluster.nodes:
            if node is not self.victim:
                with node.client() as client:
                    copies.update({(lock[b"key"], lock[b"token"]) for lock in walk(client, "COUNT", 256)[0]})
        return {key.decode() for (key, _), count in copies.items() if count <= self.trial.nodes // 2}

    def disturb(self, links: list[tuple[int, int]], **rule: Any) -> None:
        self.cluster.rule(links, rule)
        time.sleep(self.trial.seconds)
        self.mend_links()

    def flap(self) -> None:
        """One link is back for moments: too short for the repairs that begin in them."""
        dice, end = random.Random(self.trial.seed), time.monotonic() + 3 * self.trial.seconds
        while time.monotonic() < end:
            self.cluster.rule([self.links[0], self.links[0][::-1]], {"cut": "hold"})
            time.sleep(self.trial.seconds / 3 * dice.uniform(0.5, 1.5))
            self.mend_links()
            time.sleep(dice.uniform(0.05, 0.5))

    def reset_again_and_again(self) -> None:
        """Links last for about a round trip: requests arrive, and their answers are lost."""
        end = time.monotonic() + 2 * self.trial.seconds
        while time.monotonic() < end:
            self.cluster.reset(self.links)
            time.sleep(0.05)

    def hang(self) -> None:
        self.victim.pause()
        time.sleep(self.trial.seconds)
        self.victim.resume()

    def hang_one_thread(self) -> None:
        """The other thread still answers, on the same connections."""
        name = f"shard-{random.Random(self.trial.seed).randrange(self.trial.threads)}\n"
        tasks = Path(f"/proc/{self.victim.process.pid}/task").iterdir()
        thread = next(int(task.name) for task in tasks if (task / "comm").read_text() == name)
        ptrace(PTRACE_SEIZE, thread)
        ptrace(PTRACE_INTERRUPT, thread)
        os.waitpid(thread, 0)
        try:
            time.sleep(self.trial.seconds)
        finally:
            ptrace(PTRACE_DETACH, thread)

    def kill(self) -> None:
        self.victim.kill()
        time.sleep(self.trial.seconds)
        self.victim.start()

    def restart_in_turn(self) -> None:
        for node in self.cluster.nodes:
            node.terminate()
            node.start()
            self.cluster.wait_active()

    def leave_and_join(self) -> None:
        others = [node for node in self.cluster.nodes if node is not self.victim]
        for masters, replicas in ((others, [self.victim]), (self.cluster.nodes, [])):
            reply = self.cluster.set_nodes_at_last(masters, replicas, by=others[0])
            assert not isinstance(reply, RespError), reply
            time.sleep(self.trial.seconds / 2)


FAULTS: dict[str, Callable[[Scene], None]] = {
    "hang": Scene.hang,
    "thread": Scene.hang_one_thread,
    "kill": Scene.kill,
    "restarts": Scene.restart_in_turn,
    "masters": Scene.leave_and_join,
    "reset": lambda s: s.cluster.reset(s.links),
    "resets": Scene.reset_again_and_again,
    "cut": lambda s: s.disturb(s.links, cut="hold"),
    "mute": lambda s: s.disturb([pair for pair in s.links if pair[0] == s.victim.id], cut="hold"),
    "deaf": lambda s: s.disturb([pair for pair in s.links if pair[1] == s.victim.id], cut="hold"),
    "link": lambda s: s.disturb([s.links[0], s.links[0][::-1]], cut="hold"),
    "flap": Scene.flap,
    "slow": lambda s: s.disturb(s.links, delay=[SLOW_MS] * 2),
}


def draw(seed: int, nodes: int) -> Trial:
    dice = random.Random(seed)
    fault = list(FAULTS)[seed % len(FAULTS)]
    threads = 2 if fault == "thread" else dice.choice((1, 2))
    return Trial(fault=fault, seed=seed, nodes=nodes, victim=dice.choice((1, 1, 2, 3)),
                 seconds=round(dice.uniform(0.3, 7), 1), delay_ms=dice.choice((1, 5, 10, 20)), threads=threads,
                 shard_ports=threads > 1 and dice.random() < 0.5, keys=dice.choice((20, 100, 300)),
                 ttl_ms=dice.choice((2000, 3000, 5000)),
                 habits=tuple(dice.sample(HABITS, dice.randint(2, len(HABITS)))))


def is_excused(trial: Trial, violation: str, bare_keys: set[str]) -> bool:
    """Three rivals meet two limits of protocol.md 4. A lock that was won in a race may need the victim's vote. And the
    attempts of a node that hears nothing shut their keys. Between resets a node does both at any time."""
    kind, key, what = violation.split(" ", 2)
    if kind != "late:" or not key.startswith(RACING_HABITS):
        return False
    if trial.fault == "resets":
        return what.startswith(("stays shut", "was lost"))
    if what.startswith("stays shut"):
        return key in bare_keys or trial.fault == "deaf"
    return key in bare_keys and what.startswith("was lost")


def run(trial: Trial, strike: Callable[[Scene], None]) -> tuple[int, list[str]]:
    """The number of grants, and the violations. Each begins with "unsafe", "late" or "excused"."""
    network = OneDoorCluster if trial.fault == "masters" else ProxiedCluster
    with (network(trial.nodes, threads=trial.threads, shard_ports=trial.shard_ports) as cluster,
          tempfile.NamedTemporaryFile() as out):
        cluster.start()
        scene = Scene(cluster, trial)
        addresses = [node.address for node in cluster.nodes]
        holders = subprocess.Popen(
            [os.path.join(PROGRAMS, "holders"), *(",".join(addresses[i:] + addresses[:i]) for i in range(3)),
             str(trial.keys), str(trial.ttl_ms), str(trial.seed), *trial.habits], stdin=subprocess.PIPE, stdout=out)
        try:
            eventually(lambda: "ready" in Path(out.name).read_text(), "each key was granted")
            time.sleep(random.Random(trial.seed).random())
            with concurrent.futures.ThreadPoolExecutor(1) as beside:
                search = beside.submit(scene.find_bare_keys)
                strike(scene)
            bare_keys = search.result()
            time.sleep(trial.ttl_ms / 1000 + FAILOVER_SECONDS)
            holders.communicate(timeout=60)
        finally:
            holders.kill()
            holders.wait()
        assert holders.returncode == 0, f"holders ended with {holders.returncode}"
        *lines, last = Path(out.name).read_text().splitlines()
    return int(last.removeprefix("grants ")), ["excused " * is_excused(trial, line, bare_keys) + line
                                               for line in lines if line != "ready"]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--json", action="store_true", help="say all as tools/torture reads it")
    parser.add_argument("--seed", type=int, default=1, help="of the first trial")
    parser.add_argument("--seconds", type=float, default=0, help="begin further trials for so long")
    parser.add_argument("--nodes", type=int, default=3)
    args = parser.parse_args()
    watch, end = Watch(), time.monotonic() + args.seconds
    faults: collections.Counter[str] = collections.Counter()
    wrong: list[str] = []
    grants = excused = 0
    while not faults or time.monotonic() < end:
        trial, begun = draw(args.seed + faults.total(), args.nodes), time.monotonic()
        if args.json:
            print(json.dumps({"progress": {"grants": grants, "faults": faults.total(), "now": trial.fault}}),
                  flush=True)
        granted, violations = run(trial, FAULTS[trial.fault])
        stood_still = watch.longest_since(begun) > trial.ttl_ms / 1000 / 10
        if stood_still:
            violations = [line for line in violations if not line.startswith("late")]
        faults["beside a machine that stood still" if stood_still else trial.fault] += 1
        grants += granted
        excused += sum(line.startswith("excused") for line in violations)
        violations.sort(reverse=True)  # the worst first
        said = f"{trial}: {granted} grants, {len(violations)} violations" + "".join(f"; {v}" for v in violations[:3])
        if not all(line.startswith("excused") for line in violations):
            wrong.append(said)
        if not args.json:
            print(said + " (times were not judged: this machine stood still)" * stood_still, flush=True)
    if args.json:
        print(json.dumps({"report": {"seed": args.seed, "nodes": args.nodes, "grants": grants, "faults": faults,
                                     "records": {"excused by protocol.md 4": excused}, "wrong": wrong}}))
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
