#!/usr/bin/env python3
"""Take the protocol of the first release out of the history, so that it links beside the present one.

usage: unpack.py REPOSITORY OUT_DIR

Prints the C files that it has written. Exit status 1: the history lacks that release.

The C files stay as they were released. They get the present types of events, effects and messages, which have all
fields of that release, so the simulator translates nothing. names.h, to be included first, renames their functions.
"""
import io
import pathlib
import re
import subprocess
import sys
import tarfile

RELEASED = "f9dea203118ac9a49e9e8ae183481bbba6f9709d"
PATHS = ("core", "base/mutant.h", "node/restart.c", "node/members.c", "node/members_change.c", "node/members_plan.c",
         "node/members_internal.h")
# What core/engine.h defines and engine/state/events.h has now.
SHARED_TYPES = (r"^struct (engine_(time|config|members|stats)|op_request|event|result|effects?) \{$.*?^\};$",
                r"^enum (op_kind|event_type|outcome|observed|effect_type) \{$.*?^\};$",
                r"^static inline uint64_t ceiling_above.*?^\}$",
                r"^enum \{ (EFFECTS_MAX|PROBE_PREFIX_BYTES) .*?$")
DEFINITION = re.compile(r"^(?!static)[a-z][^(;\n]*?\b([a-z]\w*)\(", re.MULTILINE)


def released_files(repository: str) -> dict[str, str]:
    done = subprocess.run(["git", "-C", repository, "archive", f"{RELEASED}:src", *PATHS], capture_output=True,
                          check=True)
    files = {}
    with tarfile.open(fileobj=io.BytesIO(done.stdout)) as archive:
        for member in archive:
            content = archive.extractfile(member)
            if content is not None and member.name.endswith((".c", ".h")):
                files[member.name] = content.read().decode()
    return files


def with_present_types(header: str) -> str:
    for pattern in SHARED_TYPES:
        header = re.sub(pattern, "", header, flags=re.MULTILINE | re.DOTALL)
    return header.replace("#pragma once", '#pragma once\n#include "engine/state/events.h"')


def write(path: pathlib.Path, text: str) -> None:
    """A file that stays the same is not compiled again."""
    if not path.exists() or path.read_text(encoding="utf-8") != text:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")


def main(repository: str, out: str) -> int:
    try:
        files = released_files(repository)
    except (OSError, subprocess.CalledProcessError):
        print(f"the history of {repository} has no commit {RELEASED}", file=sys.stderr)
        return 1
    sources = sorted(name for name in files if name.endswith(".c"))
    functions = sorted({function for name in sources for function in DEFINITION.findall(files[name])})
    files["names.h"] = "".join(f"#define {function} first_{function}\n" for function in functions)
    files["core/engine.h"] = with_present_types(files["core/engine.h"])
    # The same with the limits of a server, and not 0 with those of place.
    files["node/members_internal.h"] = files["node/members_internal.h"].replace("[NODES / 64]", "[(NODES + 63) / 64]")
    files["node/members.h"] = '#include "membership/members.h"\n'
    for name, text in files.items():
        write(pathlib.Path(out, name), text)
    print("\n".join(str(pathlib.Path(out, name)) for name in sources))
    return 0


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    sys.exit(main(*sys.argv[1:]))
