#!/usr/bin/env python3
"""How nodes wait for the network: io_uring, epoll, and what is said where io_uring is refused."""
import functools
import os
import re
import resource
import shutil
import subprocess
import sys
import unittest

import refuse
from harness import LOCKERD, Client, Cluster, RespError, TestCase, as_map, background, encode, main

REFUSE = os.path.join(os.path.dirname(os.path.realpath(__file__)), "refuse.py")
FALLBACK = r"warn .*epoll in place of io_uring, so .*: "


def backend_of(node):
    with node.client() as client:
        info = client.cmd("INFO", "server").decode()
    return re.search(r"multiplexing_api:(\w+)", info)[1]


class Choice(TestCase):
    def cluster(self, n=1, **options):
        cluster = Cluster(n, start=False, **options)
        self.addCleanup(cluster.abandon)
        return cluster

    def take_and_release(self, cluster):
        cluster.wait_active()
        for node in cluster.nodes:
            with node.client() as client:
                self.assertGreater(as_map(client.cmd("LOCK", "k", "v", 5000))[b"token"], 0)
                self.assertNotIsInstance(client.cmd("RELEASE", "k", "v"), RespError)

    def test_info_names_it(self):
        known = []
        for io in ("auto", "uring", "epoll"):
            if io == "uring" and known != ["io_uring"]:
                continue  # not to be had here
            cluster = self.cluster(io=io)
            cluster.start()
            known.append(backend_of(cluster[1]))
            self.assertIn(f"waits by {known[-1]}", cluster[1].log())
            cluster.close()
        self.assertIn(known, (["io_uring", "io_uring", "epoll"], ["epoll", "epoll"]))

    @unittest.skipUnless(refuse.can_refuse(), "no seccomp filters here")
    def test_refused_io_uring_is_replaced(self):
        for refused, reason in (("io_uring_setup=EPERM", "seccomp profile"),
                                ("io_uring_setup=ENOSYS", "no io_uring here"),
                                ("io_uring_enter=EPERM", "io_uring_enter or io_uring_register"),
                                ("io_uring_setup=EPERM,epoll_pwait2=EPERM", "seccomp profile")):
            cluster = self.cluster(3, io="auto", threads=2)
            for node in cluster.nodes:
                node.prefix = (sys.executable, REFUSE, refused)
            cluster.start()
            self.take_and_release(cluster)
            for node in cluster.nodes:
                self.assertEqual(backend_of(node), "epoll")
                self.assertEqual(len(re.findall(FALLBACK + ".*" + reason, node.log())), 1,
                                 node.log())
            cluster.close()

    @unittest.skipUnless(refuse.can_refuse(), "no seccomp filters here")
    def test_forced_io_uring_that_is_refused(self):
        for error in ("EPERM", "ENOSYS"):
            node = self.cluster(io="uring")[1]
            done = subprocess.run(
                [sys.executable, REFUSE, f"io_uring_setup={error}", *node.command(ephemeral=True)],
                capture_output=True, text=True, timeout=60, check=False)
            self.assertEqual(done.returncode, 1, done.stderr)
            self.assertRegex(done.stderr, r"425 to 427.*--io auto")
            self.assertEqual(done.stderr.count("\n"), 1, done.stderr)

    def test_too_little_locked_memory(self):
        if os.geteuid() != 0 or not shutil.which("setpriv"):
            self.skipTest("needs root and setpriv to become somebody without privileges")
        # Where that user may not even read the program, this says nothing.
        prefix = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups")
        if subprocess.run([*prefix, LOCKERD, "--version"], capture_output=True,
                          check=False).returncode != 0:
            self.skipTest("an unprivileged user cannot run the program where it lies")
        # None at all, and enough for the node's try and for some of its threads.
        for threads, limit in ((1, 0), (8, 2 << 20)):
            node = self.cluster(io="auto", ephemeral=True, threads=threads)[1]
            node.spawn(prefix=prefix, preexec=functools.partial(
                resource.setrlimit, resource.RLIMIT_MEMLOCK, (limit, limit)))
            node.wait_ready()
            if "epoll in place" not in node.log():
                self.skipTest("this kernel does not count rings against RLIMIT_MEMLOCK")
            self.assertRegex(node.log(), FALLBACK + ".*RLIMIT_MEMLOCK")
            self.take_and_release(node.cluster)
            node.cluster.close()


class Backlog(TestCase):
    def test_long_pipelines_wait_in_their_sockets(self) -> None:
        """Danger: io_uring receives far ahead of the node, which closes healthy clients at 64 MiB."""
        request = encode("GET", "k" * 10)
        count = (1 << 20) // len(request)

        def read(client: Client) -> int:
            with client.sock.makefile("rb") as replies:
                return replies.read(5 * count).count(b"$-1\r\n")
        with Cluster(1) as cluster:
            clients = [self.enterContext(cluster[1].client(timeout=240)) for _ in range(150)]
            readers = [background(read, client) for client in clients]
            for client in clients:
                background(client.send_raw, request * count)
            self.assertEqual([reader(240) for reader in readers], [count] * len(clients))


if __name__ == "__main__":
    main()
