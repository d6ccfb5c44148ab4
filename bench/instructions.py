#!/usr/bin/env python3
"""Instructions per operation, by callgrind: a count, not a time. See --help."""
import argparse
import concurrent.futures
import glob
import json
import os
import platform
import re
import subprocess
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(HERE)
BUDGET = os.path.join(HERE, "instructions.json")
PASSED = os.path.join(HERE, "instructions.txt")
MAY_EXCEED = 0.03

HELP = """\
Counts the instructions of fixed pieces of work with callgrind and prints a Markdown table:
  engine_bench   LOCK, EXTEND and RELEASE of one key by engines that talk in messages
  shard_bench    SET NX PX and RELEASE of one key by shards that speak RESP and frames
for one master and for three, all of them together, and for one of two threads; no sockets.
Without a release a SET counts together with the end of its lease.

The number is the same for the same program, whatever else the machine does. Another compiler
makes another program, so the budget in bench/instructions.json holds for the one named there.

The build takes a minute or two. So --note builds in a new folder, and if all counts are within the
budget it notes a digest of the sources, the budget and the tools. --changed leaves the check out
while that digest holds.
"""

# Program, masters, and two lengths: the shorter run is subtracted, so that the start does not count.
WORK: dict[str, tuple[str, int | str, int, int, int]] = {
    "engine, 1 master": ("engine_bench", 1, 1000, 3000, 1),
    "engine, 3 masters": ("engine_bench", 3, 1000, 2000, 1),
    "shard, 1 master": ("shard_bench", 1, 256, 512, 16),
    "shard, 3 masters": ("shard_bench", 3, 256, 512, 16),
    "shard, 1 master of 2 threads": ("shard_bench", "1x2", 256, 512, 16),
    "shard, 1 master, no release": ("shard_bench", "ending", 256, 512, 16),
}


def instructions(build: str, program: str, masters: int | str, length: int) -> int:
    """Instructions of one run."""
    # libc chooses its copies of memcpy and the like by processor: everywhere the plainest.
    plain = "glibc.cpu.hwcaps=-AVX2,-AVX,-AVX512F,-AVX512VL,-AVX_Fast_Unaligned_Load,-ERMS,-FSRM"
    run = subprocess.run(
        ["valgrind", "--tool=callgrind", "--callgrind-out-file=/dev/null",
         os.path.join(build, "bench", program), str(masters), str(length)],
        capture_output=True, text=True, check=False, env={**os.environ, "GLIBC_TUNABLES": plain})
    found = re.search(r"Collected : (\d+)", run.stderr)
    if run.returncode != 0 or found is None:
        sys.exit(f"instructions: callgrind failed:\n{run.stderr}")
    return int(found.group(1))


def count(build: str) -> dict[str, int]:
    """Instructions per operation of all WORK."""
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        runs = {name: [pool.submit(instructions, build, program, masters, length)
                       for length in (short, long)]
                for name, (program, masters, short, long, _) in WORK.items()}
        return {name: round((runs[name][1].result() - runs[name][0].result())
                            / (long - short) / times)
                for name, (_, _, short, long, times) in WORK.items()}


def count_clusters(build: str) -> None:
    """Prints what SET and RELEASE cost all nodes together, by the number of masters."""
    print("| masters | instructions |\n| --- | ---: |")
    for masters in ("3", "5", "7", "15", "3+1"):
        short, long = (instructions(build, "shard_bench", masters, length) for length in (256, 512))
        print(f"| {masters} | {round((long - short) / 256 / 16)} |")


def make(build: str) -> None:
    """Build the programs as tools/run builds lockerd."""
    # -g1: tests/test_release_binary.py looks into the same build, for names. No instruction differs by it.
    options = ["--buildtype=release", "-Db_lto=true", "-Dc_args=-g1", "-Dc_link_args=-g1", "-Dtests=disabled"]
    subprocess.run([os.path.join(ROOT, "tools/setup_build"), "--keep-options", build, *options],
                   check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["ninja", "-C", build, "--quiet", "bench/engine_bench", "bench/shard_bench"],
                   check=True, stdout=sys.stderr)


def compiler() -> str:
    """What the numbers depend on: gcc 16.2 for x86_64."""
    name = subprocess.run([os.path.join(ROOT, "tools/compiler")], capture_output=True, text=True, check=True).stdout
    version = subprocess.run([*name.split(), "-dumpfullversion"], capture_output=True, text=True, check=False)
    if version.returncode != 0:  # no GCC
        return f"{name.strip()} for {platform.machine()}"
    return f"gcc {version.stdout.strip().rpartition('.')[0]} for {platform.machine()}"


def inputs() -> str:
    """A digest of all that the check depends on."""
    files = [__file__, BUDGET, os.path.join(HERE, "meson.build"), os.path.join(ROOT, "tools/setup_build"),
             *sorted(glob.glob(os.path.join(glob.escape(HERE), "*.[ch]")))]
    return subprocess.check_output([os.path.join(ROOT, "tools/build_digest.py"), *files], text=True)


def has_passed(digest: str) -> bool:
    if not os.path.exists(PASSED):
        return False
    with open(PASSED, encoding="ascii") as file:
        return file.read() == digest


def main() -> None:
    parser = argparse.ArgumentParser(description=HELP,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--check", action="store_true",
                        help="exit with 1 when a count exceeds its budget by more than "
                             f"{MAY_EXCEED * 100:.0f} %%, with 77 where the budget does not hold")
    parser.add_argument("--changed", action="store_true",
                        help="--check, but exit with 77 if it has passed with these sources and tools")
    parser.add_argument("--note", action="store_true",
                        help="--check, and note in bench/instructions.txt that it has passed")
    parser.add_argument("--record", action="store_true", help="make these counts the budget")
    parser.add_argument("--clusters", action="store_true",
                        help="count a SET and its RELEASE with 3 to 15 masters instead; 3+1: the "
                             "client asks a node that is no master")
    parser.add_argument("build", nargs="?", default=os.path.join(ROOT, "build-release"),
                        help="build folder, made when missing (default build-release)")
    options = parser.parse_args()
    options.check |= options.changed or options.note
    with open(BUDGET, encoding="ascii") as file:
        budget = json.load(file)
    subprocess.run([os.path.join(ROOT, "tools/install_deps"), "build", "count"], check=True)
    if options.check and budget["compiler"] != compiler():
        print(f"the budget is for {budget['compiler']}, this is {compiler()}")
        sys.exit(77)
    digest = inputs()
    if options.changed and has_passed(digest):
        print("instructions: left out, for it has passed with these very sources and tools")
        sys.exit(77)
    with tempfile.TemporaryDirectory() as new:  # an old folder may have other options
        build = new if options.note else options.build
        make(build)
        if options.clusters:
            count_clusters(build)
            return
        counts = count(build)
    over = [name for name in WORK
            if counts[name] > budget["instructions"][name] * (1 + MAY_EXCEED)]
    print("| | instructions | budget |\n| --- | ---: | ---: |")
    for name in WORK:
        print(f"| {name} | {counts[name]} | {budget['instructions'][name]} |")
    if options.record:
        with open(BUDGET, "w", encoding="ascii") as file:
            json.dump({"compiler": compiler(), "instructions": counts}, file, indent=2)
            file.write("\n")
    elif options.check and over:
        sys.exit(f"more than {MAY_EXCEED:.0%} over budget: {'; '.join(over)}. Worth it? Then "
                 "bench/instructions.py --record")
    elif options.note:
        with open(PASSED, "w", encoding="ascii") as file:
            file.write(digest)


if __name__ == "__main__":
    main()
