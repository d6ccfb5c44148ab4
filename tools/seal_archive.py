#!/usr/bin/env python3
"""Rewrite an installed static library so that it shows only the names that begin with locker_.

usage: seal_archive.py ARCHIVE COMPILER...

`meson install` runs it; ARCHIVE is relative to the prefix. Otherwise a function of the user's program that is named
like an internal one (tls_read, sha256_init) fails to link, or silently takes its place. The result is machine code,
also after a build with link-time optimisation, so every compiler can link it.
SEAL_ARCHIVES=no leaves the archive as it is.
"""
import os
import pathlib
import subprocess
import sys
import tempfile

PUBLIC = "locker_*"
IN_BOTH_LIBRARIES = "locker_outcome_*"


def installed(path: str) -> pathlib.Path:
    if os.path.isabs(path):
        return pathlib.Path(os.environ.get("DESTDIR", "") + path)
    return pathlib.Path(os.environ.get("MESON_INSTALL_DESTDIR_PREFIX", ""), path)


def seal(archive: pathlib.Path, compiler: list[str]) -> None:
    def tool(name: str) -> str:
        return subprocess.check_output([*compiler, f"-print-prog-name={name}"], text=True).strip()

    with tempfile.TemporaryDirectory(dir=archive.parent) as folder:
        whole, sealed = pathlib.Path(folder, f"{archive.stem}.o"), pathlib.Path(folder, archive.name)
        # Without groups of sections: of one that both libraries have, the user's linker would drop the second.
        subprocess.run([*compiler, "-r", "-nostdlib", "-Wl,--force-group-allocation", "-o", whole,
                        "-Wl,--whole-archive", archive], check=True)
        subprocess.run([tool("objcopy"), "--wildcard", f"--keep-global-symbol={PUBLIC}",
                        f"--weaken-symbol={IN_BOTH_LIBRARIES}", whole], check=True)
        subprocess.run([tool("ar"), "rcsD", sealed, whole], check=True)
        sealed.chmod(archive.stat().st_mode)
        sealed.replace(archive)


def main() -> None:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    if os.environ.get("SEAL_ARCHIVES") == "no":
        return
    archive = installed(sys.argv[1])
    try:
        seal(archive, sys.argv[2:])
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"cannot hide the internal names of {archive}: {error}\nSEAL_ARCHIVES=no installs it with them.")


if __name__ == "__main__":
    main()
