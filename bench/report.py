"""What bench/compare writes: a report in Markdown, and its plots."""
import collections
import os
import pathlib
import platform
import shutil
import statistics
import subprocess
import time
from collections.abc import Iterable

import builds
import duels
import rivals
import servers
import tails
from contenders import Contender

Result = collections.namedtuple("Result", "taking_part remarks peaks loads figures memory percentiles duels tails")

OPERATION = {"one": "SET key value NX PX", "three": "lock and release"}
HEADINGS = {
    "one": "One server: `SET key value NX PX 500`, 50 connections",
    "three": "Three servers: lock, then release, 64 connections",
}

# By the beginning of the contenders' names.
UNEQUAL = {
    "floor": "**No work** answers without looking: what the kernel, the loop of `lockerd` and the "
             "sockets cost. With three processes every request is confirmed twice by a majority "
             "first, in messages of 64 and 16 bytes.",
    "locker": "**locker** grants a lock by a majority of its nodes, which keep it in memory, with a "
              "fencing token. A node that has lost its memory does not vote until it is safe. "
              "`--ephemeral`: no state file.",
    ("redis", "newredis", "valkey"):
        "**Redis** and **Valkey** alone are one copy: when it is gone, so are the locks. Neither "
        "snapshots nor log; else as they are delivered, with one thread for commands and sockets.",
    "redlock": "**Redlock** has no fencing token, and a Redis that restarts empty may grant a held "
               "lock again. Every client asks all three servers and waits for all.",
    "etcd": "**etcd** agrees on the order of everything and writes it to a log, here in "
            "memory-backed storage{fsync}. A client has one session, whose end frees its locks, "
            "instead of a lease per lock. It offers more than locks.",
    "zookeeper": "**ZooKeeper** likewise, with forceSync=no.",
}


def unequal(taking_part):
    fsync = "".join(f" and with {option}" for option in rivals.etcd_without_fsync())
    return [f"- {text.format(fsync=fsync)}" for name, text in UNEQUAL.items()
            if any(c.name.startswith(name) for c in taking_part)]


def middle(rounds, field, digits):
    """Median and, of several, the range."""
    values = [getattr(r, field) for r in rounds]
    text = f"{statistics.median(values):,.{digits}f}"
    if len(values) > 1:
        text += f" ({min(values):,.{digits}f}–{max(values):,.{digits}f})"
    return text


def median(result, name, kind, value, field):
    rounds = result.figures.get((name, kind, value))
    return statistics.median(getattr(r, field) for r in rounds) if rounds else None


def remarks(rounds):
    """What went wrong, if anything did."""
    said = []
    if max(r.refused for r in rounds) > 0.001:
        said.append(f"refused {max(r.refused for r in rounds):.1%}")
    if sum(r.errors for r in rounds):
        said.append(f"errors {sum(r.errors for r in rounds)}")
    if sum(r.unsent for r in rounds):
        said.append(f"fell behind by {max(r.unsent for r in rounds)}")
    return ", ".join(said)


def table(result, group, kind, values, heading):
    lines = [f"| {heading} | servers | CPU µs/operation | operations/s | p50 µs | p99 µs "
             "| p99.9 µs | |", "| ---: | --- | ---: | ---: | ---: | ---: | ---: | --- |"]
    for value in values:
        for c in result.taking_part:
            rounds = result.figures.get((c.name, kind, value))
            if c.group != group or (c.twin_of and kind == "rate"):
                continue
            if not rounds:
                lines.append(f"| {value} | {c.title} | | | | | | not run: it did {result.peaks[c.name]:,.0f} "
                             "a second in the probe |")
                continue
            cells = [middle(rounds, "cpu_us", 2), middle(rounds, "rate", 0),
                     *(middle(rounds, field, 0) for field in ("p50", "p99", "p999"))]
            lines.append(f"| {value} | {c.title} | {' | '.join(cells)} | {remarks(rounds)} |")
    return lines


def ratios(result, group, depths):
    """locker's CPU time per operation against everybody else's."""
    ours = "locker1" if group == "one" else "locker3"
    others = [c for c in result.taking_part
              if c.group == group and c.name != ours and not c.twin_of]
    if not others or (ours, "depth", depths[0]) not in result.figures:
        return []
    lines = ["", "CPU time per operation, locker divided by:", "",
             "| in flight | " + " | ".join(c.title for c in others) + " |",
             "| ---: |" + " ---: |" * len(others)]
    for depth in depths:
        own = median(result, ours, "depth", depth, "cpu_us")
        lines.append(f"| {depth} | " + " | ".join(
            f"{own / median(result, c.name, 'depth', depth, 'cpu_us'):.3g}" for c in others) + " |")
    return lines


def twins(result, group, depths):
    """CPU time per operation of a server on epoll against the same on io_uring, round by round:
    what else the machine did then has met both."""
    known = {c.name: c for c in result.taking_part}
    lines = []
    for twin in (c for c in result.taking_part if c.group == group and c.twin_of in known):
        other = known[twin.twin_of]
        if other.title == twin.title:
            continue  # io_uring is not to be had here
        lines += ["", f"CPU time per operation, {twin.title} divided by {other.title}; median of "
                  "the rounds:", "", "| in flight | ratio |", "| ---: | ---: |"]
        for depth in depths:
            pairs = zip(result.figures.get((twin.name, "depth", depth), []),
                        result.figures.get((other.name, "depth", depth), []))
            found = [mine.cpu_us / its.cpu_us for mine, its in pairs]
            if found:
                lines.append(f"| {depth} | {statistics.median(found):.2f} "
                             f"({min(found):.2f}–{max(found):.2f}) |")
    return lines


def processor():
    with open("/proc/cpuinfo", encoding="ascii", errors="replace") as info:
        names = [line.split(":", 1)[1].strip() for line in info if line.startswith("model name")]
    return names[0] if names else platform.machine()


def origins(taking_part: Iterable[Contender]) -> list[str]:
    """Where the programs of others come from. Who takes part with one server and with three is named once."""
    return list(dict.fromkeys(f"- {c.title}: {' and '.join(map(builds.origin, c.needs))}"
                              for c in taking_part if c.needs))


def head(args, result, busy_before, stolen, seconds):
    lines = ["# locker beside others", "",
             f"- {time.strftime('%Y-%m-%d')}, {processor()}, {os.cpu_count()} processors, Linux {platform.release()}",
             f"- servers on processor {args.server_cores}, load on {args.load_cores}; medians of "
             f"{args.rounds} rounds of {args.seconds:g} s, with the range; {seconds:.0f} s in all",
             f"- processors busy before: {busy_before:.0%}; time taken by the host meanwhile: {stolen:.0%}" + (
                 " – **others are at work: do not rely on these figures**"
                 if max(busy_before, stolen) > 0.1 else ""),
             f"- built here{', guided by a profile as the packages are' if builds.is_guided(servers.BUILD) else ''}: "
             f"{builds.said('git', '-C', builds.ROOT, 'describe', '--always', '--dirty').strip()}",
             *origins(result.taking_part)]
    return lines + [f"- {remark}" for remark in result.remarks]


def write(args, result, busy_before, stolen, seconds):
    """The text of report.md."""
    lines = head(args, result, busy_before, stolen, seconds)
    for group, heading in HEADINGS.items():
        if all(c.group != group for c in result.taking_part):
            continue
        depths = sorted({value for name, kind, value in result.figures if kind == "depth"
                         and any(c.name == name and c.group == group for c in result.taking_part)})
        lines += ["", f"## {heading}", "", "As fast as answers come; latency of the lock:", "",
                  *table(result, group, "depth", depths, "in flight per connection"),
                  *ratios(result, group, depths), *duels.table(result.duels, group),
                  *twins(result, group, depths), "",
                  "As many a second as offered, at fixed times; latency of the lock from then on:",
                  "",
                  *table(result, group, "rate", result.loads[group], "offered/s"),
                  *tails.table(result.tails, group)]
    if result.memory:
        lines += ["", "## Memory", "", "By how much a server's resident memory grew for one more "
                  "lease, with a key and a value of 16 bytes each, garbage included:",
                  "", "| servers | bytes |", "| --- | ---: |"]
        lines += [f"| {c.title} ×{c.size} | {result.memory[c.name]:.0f} |"
                  for c in result.taking_part if c.name in result.memory]
    lines += ["", *(f"![{plot.stem}]({plot.name})" for plot in draw(args.into, result)),
              "", "## What is not equal", "", *unequal(result.taking_part)]
    text = "\n".join(lines) + "\n"
    (args.into / "report.md").write_text(text, encoding="utf-8")
    return text


# ---- plots ----

def bars(result, group, depths, field, label, path):
    """One cluster of bars per contender, a bar for each depth."""
    some = [c for c in result.taking_part if c.group == group]
    rows = [" ".join([f'"{c.title}"', *(f"{median(result, c.name, 'depth', d, field):.6g}"
                                        for d in depths)]) for c in some]
    return [f"set output '{path}'", "set logscale y", "set style data histograms",
            "set style fill solid 0.8 border -1", "set boxwidth 0.9", "set xtics norotate scale 0",
            "set format y '%.0s%c'" if field == "rate" else "set format y '%g'",
            f"set ylabel '{label}'", f"set title '{OPERATION[group]}'", "set key outside right",
            "$data << END", *rows, "END",
            "plot " + ", ".join(f"$data using {i + 2}:xtic(1) title '{d} in flight'"
                                for i, d in enumerate(depths))]


def curves(result, group, percentiles, rate, path):
    """Latency by percentile, from the files of the last round."""
    files = []
    for c in result.taking_part:
        found = sorted(percentiles.glob(f"{c.name}.{rate}.*.hgrm"))
        files += [(c, file) for file in found if file.name.split(".")[-2] in ("lock", "set")]
    if not files:
        return []
    return [f"set output '{path}'", "set logscale xy",
            "set xtics ('0 %%' 1, '90 %%' 10, '99 %%' 100, '99.9 %%' 1000, '99.99 %%' 10000)",
            "set ylabel 'latency µs'", "set format y '%.0f'", "set key outside right",
            f"set title '{OPERATION[group]}, {rate} a second offered'",
            "plot " + ", ".join(f"'{file}' using 4:1 with lines linewidth 2 title '{c.title}'"
                                for c, file in files)]


def draw(into, result):
    """The files that were drawn; none without gnuplot."""
    if not shutil.which("gnuplot"):
        return []
    plots = []
    for group in HEADINGS:
        depths = sorted({value for name, kind, value in result.figures if kind == "depth"
                         and any(c.name == name and c.group == group for c in result.taking_part)})
        if not depths:
            continue
        path = into / f"{group}-cpu.svg"
        plots.append((path, bars(result, group, depths, "cpu_us", "CPU µs of all servers", path)))
        path = into / f"{group}-throughput.svg"
        plots.append((path, bars(result, group, depths, "rate", "a second", path)))
        for number, rate in enumerate(result.loads[group], 1):
            path = into / f"{group}-latency-{number}.svg"
            plots.append((path, curves(result, group, result.percentiles, rate, path)))
    drawn = []
    for path, script in plots:
        text = "\n".join(["set terminal svg size 860,420 background 'white'", *script])
        if script and subprocess.run(["gnuplot"], input=text, text=True,
                                     check=False).returncode == 0:
            drawn.append(pathlib.Path(path))
    return drawn
