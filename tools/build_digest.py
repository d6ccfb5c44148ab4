#!/usr/bin/env python3
"""Print a digest of all that decides the server's machine code, and of each FILE.

That is its sources, the build files, the tools with their flags, and the libraries. A slow check that gives the same
each time notes this digest when it has passed, and is left out while it holds.
"""
import argparse
import hashlib
import os
import pathlib
import subprocess

ROOT = pathlib.Path(__file__).resolve().parent.parent
VERSIONS = """${CC:-cc} --version; ${CC:-cc} -dumpmachine; ld --version; meson --version; getconf GNU_LIBC_VERSION
for name in liburing libxxhash openssl libmicrohttpd; do echo "$name $(pkg-config --modversion $name)"; done"""


def digest(more: list[pathlib.Path]) -> str:
    files = [ROOT / "meson.build", ROOT / "meson_options.txt", *more,
             *(file for folder in ("include", "src") for file in sorted((ROOT / folder).rglob("*"))
               if (file.suffix in (".c", ".h") or file.name == "meson.build")
               and file.parent.name not in ("cli", "client"))]
    tools = subprocess.run(VERSIONS, shell=True, capture_output=True, check=False).stdout
    flags = [os.environ.get(name, "").encode() for name in ("CFLAGS", "CPPFLAGS", "LDFLAGS")]
    parts = [tools, *flags, *(file.read_bytes() for file in files)]
    return hashlib.sha256(b"".join(hashlib.sha256(part).digest() for part in parts)).hexdigest()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("files", nargs="*", type=pathlib.Path, metavar="FILE")
    print(digest(parser.parse_args().files))
