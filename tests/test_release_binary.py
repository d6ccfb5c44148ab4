#!/usr/bin/env python3
"""Is in the release binary what the source says, though no result depends on it? See --help."""
import argparse
import collections
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parent.parent
RECORD = ROOT / "tests" / "release_binary.txt"

HELP = """\
Optimisation at link time removes calls that it takes for useless: those that only ask for cache
lines, for example. All tests pass without them, and the server is a fifth slower. So this looks into
lockerd, built as tools/run builds it, for the instructions themselves. Inlined functions are named by
the debug information.

That build takes a minute or two, and gives the same each time. So --record builds in a new folder, and
if the check passes it notes a digest of the sources and of the versions of tools and libraries.
--changed leaves the check out while that digest holds.

Exit status: 0 all is there, 1 something is missing, 77 the check was left out.
"""

# The function that needs it, and the innermost functions that have to be reached from there.
NEEDED = {
    "src/engine/recovery/expiry.c:leases_tick": ["map_prefetch", "tombs_prefetch"],
    "src/frontend/client.c:look_ahead": ["map_prefetch", "tombs_prefetch", "engine_prefetch_leases"],
    "src/frontend/op_mail.c:op_mail_ahead": ["map_prefetch", "tombs_prefetch", "engine_prefetch_leases"],
    "src/transport/peers_in.c:look_ahead": ["map_prefetch", "tombs_prefetch", "engine_prefetch_leases",
                                            "engine_prefetch_round"],
    "src/mail/mailbox.c:mailbox_take": ["prefetch_records"],
    "src/engine/engine.c:on_op": ["op_prefetch_answers"],
    "src/engine/engine.c:engine_prefetch_round": ["op_prefetch_answers"],
    "src/frontend/command_call.c:next_call": ["prefetch_to_write"],
    "src/frontend/reply_ring.c:pending_push": ["prefetch_to_write"],
    "src/frontend/reply_ring.c:reply_close": ["prefetch_to_write"],
    # Passwords are wiped.
    "src/frontend/login.c:login_wipe": ["explicit_bzero"],
}
SOUGHT = re.compile(r"^ *([0-9a-f]+):\t(?:(prefetch\w*)|"
                    r"call\w* +[0-9a-f]+ <([^>+]*(?:prefetch|explicit_bzero)[^>+]*)>)")


def make(build):
    """Build lockerd with optimisation, and with names for what is inlined. -Ddebug=true would be another program."""
    subprocess.run([ROOT / "tools/setup_build", build, "--buildtype=release", "-Db_lto=true", "-Dtests=disabled",
                    "-Dc_args=-g1", "-Dc_link_args=-g1"], check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["ninja", "-C", build, "--quiet", "src/server/lockerd"], check=True, stdout=sys.stderr)
    return build / "src/server/lockerd"


def inlined_at(binary, addresses):
    """For each address the functions it is in, as file:function, the innermost first."""
    # That of binutils does not find what Clang has inlined.
    tool = shutil.which("llvm-addr2line-22") if b"clang version" in binary.read_bytes() else None
    text = subprocess.run([tool or "addr2line", "-a", "-f", "-i", "-e", binary], input="\n".join(addresses),
                          capture_output=True, text=True, check=True).stdout
    found = []
    for block in re.split(r"^0x[0-9a-f]+\n", text, flags=re.M)[1:]:
        lines = block.splitlines()
        found.append([f"{where[where.rfind('src/'):].split(':')[0]}:{plain(name)}"
                      for name, where in zip(lines[::2], lines[1::2])])
    return found


def plain(symbol):
    """Without what the compiler adds to the names of its copies, and the linker to those of others."""
    return re.split(r"[.@]", symbol)[0]


def read(binary):
    """What each function has inlined (file:function), and what it calls (function)."""
    code = subprocess.run(["objdump", "-d", "--no-show-raw-insn", binary],
                          capture_output=True, text=True, check=True).stdout
    hits = [hit for hit in map(SOUGHT.match, code.splitlines()) if hit]
    reaches = collections.defaultdict(set)
    for hit, chain in zip(hits, inlined_at(binary, [hit[1] for hit in hits])):
        for i, place in enumerate(chain):
            reaches[place].update(chain[:i + 1] if hit[2] else [plain(hit[3])])
    return reaches


def reached(reaches, place):
    """The names of all functions that are reached from there."""
    found, left = set(), [place]
    while left:
        new = reaches.get(left.pop(), set()) - found
        found |= new
        left += [other for other in reaches if other in new or other.split(":")[1] in new]
    return {name.split(":")[-1] for name in found}


def main():
    parser = argparse.ArgumentParser(description=HELP, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", nargs="?", type=pathlib.Path, default=ROOT / "build-count",
                        help="build folder, made when missing (default build-count)")
    parser.add_argument("--changed", action="store_true", help="only if it has not passed with these sources and tools")
    parser.add_argument("--record", action="store_true", help=f"note in tests/{RECORD.name} that it has passed")
    options = parser.parse_args()
    inputs = subprocess.check_output([ROOT / "tools/build_digest.py", __file__], text=True)
    is_recorded = RECORD.exists() and RECORD.read_text(encoding="ascii") == inputs
    if options.changed and is_recorded:
        print("test_release_binary: left out, for it has passed with these very sources and tools")
        sys.exit(77)
    with tempfile.TemporaryDirectory() as new:  # an old folder may have another compiler
        reaches = read(make(pathlib.Path(new) if options.record else options.build))
    missing = [f"{place} does not reach {name}()" for place, names in NEEDED.items()
               for name in names if name not in reached(reaches, place)]
    print("\n".join(missing) or f"test_release_binary: {sum(map(len, NEEDED.values()))} found")
    if missing:
        sys.exit(1)
    if options.record:
        RECORD.write_text(inputs, encoding="ascii")
    elif not is_recorded:
        print("test_release_binary: --record makes the next run of tools/test quicker")


if __name__ == "__main__":
    main()
