#!/usr/bin/env python3
"""Run a command where a seccomp filter refuses system calls, as Docker's default profile does.

usage: refuse.py CALL=ERROR[,CALL=ERROR...] COMMAND...
for example: refuse.py io_uring_setup=EPERM tools/run --demo

Exit status 99: this system has no such filters.
"""
import ctypes
import errno
import os
import struct
import subprocess
import sys

CALLS = {"io_uring_setup": 425, "io_uring_enter": 426, "io_uring_register": 427,
         "epoll_pwait2": 441, "getrandom": 318}
X86_64 = 0xC000003E
LOAD, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06  # struct sock_filter.code
ALLOW, REFUSE = 0x7FFF0000, 0x00050000
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, SECCOMP_MODE_FILTER = 22, 38, 2


class Program(ctypes.Structure):
    """struct sock_fprog"""
    _fields_ = [("len", ctypes.c_ushort), ("filter", ctypes.c_void_p)]


def filter_for(refused):
    """The filter that answers each call of {name: error} with its error."""
    rows = [(LOAD, 0, 0, 4), (JUMP_IF_EQUAL, 1, 0, X86_64), (RETURN, 0, 0, ALLOW), (LOAD, 0, 0, 0)]
    for call, error in refused.items():
        rows += [(JUMP_IF_EQUAL, 0, 1, CALLS[call]),
                 (RETURN, 0, 0, REFUSE | getattr(errno, error))]
    return b"".join(struct.pack("HBBI", *row) for row in [*rows, (RETURN, 0, 0, ALLOW)])


def refuse(**refused):
    """From now on, for this process and its children: refuse(io_uring_setup="EPERM")."""
    code = filter_for(refused)
    buffer = ctypes.create_string_buffer(code)
    program = Program(len(code) // 8, ctypes.addressof(buffer))
    libc = ctypes.CDLL(None, use_errno=True)
    if (os.uname().machine != "x86_64" or libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or
            libc.prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, ctypes.byref(program), 0, 0)):
        os._exit(99)


def can_refuse():
    """Does this system have such filters?"""
    done = subprocess.run([sys.executable, __file__, "io_uring_setup=EPERM", "true"], check=False)
    return done.returncode == 0


def main():
    if len(sys.argv) < 3 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    refuse(**dict(pair.split("=") for pair in sys.argv[1].split(",")))
    os.execvp(sys.argv[2], sys.argv[2:])


if __name__ == "__main__":
    main()
