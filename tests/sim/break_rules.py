#!/usr/bin/env python3
"""Copy sources and put in the switches that break one rule of the protocol each.

usage: break_rules.py PATCH SOURCE_DIR OUT_DIR FILE...

Each FILE of SOURCE_DIR goes to OUT_DIR, with _ for / in its name. PATCH is a unified diff of SOURCE_DIR. It may be off
by some lines. Where a line of a hunk has changed, it has to be mended by hand: a switch that lands beside its line
would break another rule.
"""
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile


def main(patch: str, source: str, out: str, *files: str) -> int:
    with tempfile.TemporaryDirectory() as folder:
        tree = pathlib.Path(folder)
        for name in files:
            (tree / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(pathlib.Path(source, name), tree / name)
        done = subprocess.run(["patch", "-p1", "--batch", "--fuzz=0", "--no-backup-if-mismatch", "-d", folder,
                               "-i", str(pathlib.Path(patch).resolve())],
                              capture_output=True, text=True, check=False)
        if done.returncode != 0:
            failures = [line for line in done.stdout.splitlines() if not re.match("patching|Hunk .* succeeded", line)]
            print(f"{patch}: a line of a hunk has changed; mend it by hand:", *failures, done.stderr,
                  sep="\n", file=sys.stderr)
            return 1
        for name in files:
            shutil.copyfile(tree / name, pathlib.Path(out, name.replace("/", "_")))
    return 0


if __name__ == "__main__":
    if len(sys.argv) < 5:
        sys.exit(__doc__)
    sys.exit(main(*sys.argv[1:]))
