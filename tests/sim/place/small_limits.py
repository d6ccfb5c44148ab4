#!/usr/bin/env python3
"""Copy the headers of the sources with limits that suit two keys and eight nodes.

usage: small_limits.py SOURCE_DIR OUT_DIR STAMP

`place` puts its whole world back before each run. With the limits of a server most of that would be empty tables. No
scenario reaches one of the limits below, so a run is the same with either. STAMP is an empty header, written last.
"""
import pathlib
import re
import sys

LIMITS = {
    "base/limits.h": {"KEY_MAX_BYTES": 16, "VALUE_MAX_BYTES": 64, "MASTERS_MAX": 8, "REPLICAS_MAX": 2, "NODE_ID_MAX": 9,
                      "SLOTS_MAX": 8},
    "engine/memory/map.h": {"MAP_SEGMENT_GROUPS": 2},
    "engine/state/recovery.h": {"PROBES_MAX": 4, "SLOT_JOBS": 4},
    "engine/state/releases.h": {"RELEASES_NOTED": 16},
    "engine/state/replica.h": {"LOG_RECORDS": 64, "COPY_ENTRIES": 8},
    "engine/state/state.h": {"ABORTED_MAX": 1024, "LIMBO_MAX": 160, "PART_ALIGN": 64, "TOLD_MAX": 4},
    "wire/membership.h": {"MEMBER_ADDR_MAX_BYTES": 23},
    "wire/sync.h": {"SYNC_BODY_MAX_BYTES": 512},
}


def main(source: str, out: str, stamp: str) -> int:
    for name, limits in LIMITS.items():
        text = pathlib.Path(source, name).read_text(encoding="utf-8")
        for limit, value in limits.items():
            text, found = re.subn(rf"\b{limit} = \d+\b", f"{limit} = {value}", text)
            if found != 1:
                print(f"{sys.argv[0]}: {name} does not set {limit} once; mend the table LIMITS", file=sys.stderr)
                return 1
        copy = pathlib.Path(out, name)
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_text(text, encoding="utf-8")
    pathlib.Path(stamp).write_text("", encoding="utf-8")
    return 0


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    sys.exit(main(*sys.argv[1:]))
