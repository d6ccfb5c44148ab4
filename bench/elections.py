#!/usr/bin/env python3
"""Many elections, three candidates each, in three processes at three nodes: what they cost while
nothing happens, and how long they are without a leader when a node is killed, and then a candidate.
Prints Markdown; ends with 1 when two led at the same time, a token went back, or an election was
vacant for longer than its lease and a second."""
import argparse
import pathlib
import statistics
import sys
import time

import arguments
import servers

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "tests/cluster"))
import crowds


def wait_led(candidates, n, lease):
    """Until each election was seen to have a leader after this moment; seconds that took."""
    start = time.monotonic()
    while True:
        elections = crowds.by_election(candidates)
        if wrong := crowds.judge(elections):
            raise SystemExit("\n".join((crowds.verdict(candidates, lease) or wrong)[:10]))
        if crowds.led_after(elections, start) == n:
            return time.monotonic() - start
        if time.monotonic() > start + 10 * lease + 60:
            raise SystemExit(f"{n - crowds.led_after(elections, start)} elections have no leader")
        time.sleep(0.25)


def cost(processes, seconds, messages):
    """Rows of a table: what each takes while nothing happens."""
    def cpu():
        return [servers.Server.cpu_seconds(p) for _, p in processes]
    before, sent = cpu(), messages()
    time.sleep(seconds)
    after, sent = cpu(), messages() - sent
    for (name, process), a, b in zip(processes, before, after):
        print(f"| {name} | {(b - a) / seconds * 100:.1f} % | "
              f"{servers.Server.rss_bytes(process) / 2**20:.0f} MiB |")
    print(f"\nmessages between nodes: {sent / seconds:,.0f} a second")


def vacancy(what, candidates, since, lease, n):
    elections = crowds.by_election(candidates)
    found = crowds.vacancies(elections, since)
    if not found:
        print(f"- {what}: none of {n:,} elections changed its leader")
        return True
    print(f"- {what}: {len(found):,} of {n:,} elections changed their leader, vacant for "
          f"{statistics.median(found):.2f} s (median), {max(found):.2f} s (longest; bound "
          f"{lease + 1:g} s)")
    return max(found) <= lease + 1


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--elections", type=arguments.count, default=100000)
    parser.add_argument("--lease", type=arguments.amount, default=10, help="seconds (default 10)")
    parser.add_argument("--rest", type=arguments.amount, default=20, help="seconds of watching the cost")
    parser.add_argument("--no-observe", action="store_true",
                        help="candidates do not follow who leads")
    args = parser.parse_args()
    servers.prepare()
    nodes = servers.start_lockers(3)
    candidates = []
    try:
        start = time.monotonic()
        for place in range(3):
            candidates.append(crowds.Crowd(
                str(servers.BUILD / "bench/election-crowd"), [node.address for node in nodes],
                args.elections, place, int(args.lease * 1000), servers.folder(),
                not args.no_observe))
        for candidate in candidates:
            candidate.wait_standing()
        wait_led(candidates, args.elections, args.lease)
        print(f"{args.elections:,} elections, 3 candidates each, a lease of {args.lease:g} s: "
              f"all have a leader after {time.monotonic() - start:.1f} s\n", flush=True)
        resting = time.monotonic()
        print("| process | CPU | memory |\n| --- | ---: | ---: |")
        cost([*((f"node {i + 1}", node) for i, node in enumerate(nodes)),
              *((f"candidate {c.name}", c) for c in candidates)], args.rest,
             lambda: sum(int(node.info()["messages_out"]) for node in nodes))
        print(flush=True)
        wait_led(candidates, args.elections, args.lease)
        good = vacancy("at rest", candidates, resting, args.lease, args.elections)

        killed = time.monotonic()
        nodes[0].process.kill()
        time.sleep(args.lease + 1)
        wait_led(candidates, args.elections, args.lease)
        good &= vacancy("a node killed", candidates, killed, args.lease, args.elections)
        elections = crowds.by_election(candidates)
        gone = max(candidates, key=lambda c: crowds.led_by(elections, c))
        killed = time.monotonic()
        gone.kill()
        wait_led(candidates, args.elections, args.lease)
        good &= vacancy("a candidate killed", candidates, killed, args.lease, args.elections)
        wrong = crowds.judge(crowds.by_election(candidates))
        print(f"- two leaders at a time, or a token that went back: {len(wrong)}")
        print("\n".join(wrong[:10]))
        for candidate in candidates:
            if candidate is not gone and candidate.process.poll() is not None:
                raise SystemExit(f"candidate {candidate.name} has ended with {candidate.process.returncode}")
        for node in nodes[1:]:
            node.check()
    finally:
        for candidate in candidates:
            candidate.close()
    return 0 if good and not wrong else 1


if __name__ == "__main__":
    sys.exit(main())
