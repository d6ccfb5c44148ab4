#!/usr/bin/env python3
"""Machines whose addresses come late, or whose names mean several addresses, or another one to
themselves than to others. Each node is in a network namespace of its own, with an own /etc/hosts."""
import os
import subprocess
import tempfile

import netns
from harness import LOCKERD, Client, TestCase, eventually, main

WHY_NOT = None


class Machines(TestCase):
    """Three of them; their nodes end with the test."""

    def setUp(self):
        super().setUp()
        if WHY_NOT:
            self.skipTest(WHY_NOT)
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.dir = folder.name
        self.logs = {}

    def start(self, i, hosts, *words):
        """lockerd on machine @i, whose names are @hosts."""
        path = os.path.join(self.dir, f"hosts{i}")
        with open(path, "w", encoding="ascii") as file:
            file.write(hosts)
        self.logs[i] = os.path.join(self.dir, f"log{i}")
        with open(self.logs[i], "wb") as log:
            process = subprocess.Popen(
                [*netns.Namespaces.prefix(i), "sh", "-c",
                 'mount --bind "$0" /etc/hosts && exec "$@"', path, LOCKERD, "--id", str(i),
                 "--threads", "1", "--pin", "off", "--ephemeral", "--new-cluster", *words],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def log(self, i):
        with open(self.logs[i], encoding="utf-8", errors="replace") as log:
            return log.read()

    def said(self, i, word):
        eventually(lambda: word in self.log(i), f"node {i} says {word!r}: {self.log(i)}")

    def address(self, i):
        return f"{netns.Namespaces.host(i)}:7401"

    def assert_quorum(self, i):
        """Node @i reaches both others, and a lock is granted."""
        self.said(i, " ready")
        with Client(self.address(i)) as client:
            eventually(lambda: client.cmd("INFO", "peers").count(b"state=active") == 2,
                       f"both others are linked: {self.log(i)}")
            eventually(lambda: isinstance(client.cmd("LOCK", "k", "v", 1000), list), "a lock")


class Names(Machines):
    def test_an_address_that_comes_late(self):
        self.start(1, "127.0.0.1 localhost\n", "--listen", "10.78.0.1:7401",
                   "--peer-listen", "late:7501")
        self.said(1, "10.78.0.1:7401 is not an address of this machine: waiting")
        netns.run("ip", "-n", "node1", "addr", "add", "10.78.0.1/32", "dev", "lo")
        self.addCleanup(netns.run, "ip", "-n", "node1", "addr", "del", "10.78.0.1/32", "dev", "lo")
        self.said(1, 'cannot resolve "late:7501"')
        with open(os.path.join(self.dir, "hosts1"), "a", encoding="ascii") as hosts:
            hosts.write("10.78.0.1 late\n")
        self.said(1, " ready")

    def test_waiting_for_an_address_ends_when_told(self):
        process = self.start(1, "", "--listen", "10.78.0.9:7401")
        self.said(1, "waiting")
        process.terminate()
        self.assertEqual(process.wait(30), 0)

    def test_a_machine_that_is_127_0_1_1_to_itself(self):
        masters = ",".join(f"{i}=host{i}:7501" for i in (1, 2, 3))
        for i in (1, 2, 3):
            self.start(i, "".join(f"{'127.0.1.1' if k == i else netns.Namespaces.host(k)} host{k}\n"
                                  for k in (1, 2, 3)),
                       "--listen", "0.0.0.0:7401", "--masters", masters)
        self.said(1, "host1:7501 is 127.0.1.1:7501 on this machine")
        self.assert_quorum(1)

    def test_peers_with_an_address_that_nobody_serves(self):
        masters = ",".join(f"{i}=host{i}:7501" for i in (1, 2, 3))
        # The one that refuses comes first: its scope is smaller.
        hosts = "".join(f"127.0.0.9 host{k}\n{netns.Namespaces.host(k)} host{k}\n"
                        for k in (1, 2, 3))
        for i in (1, 2, 3):
            self.start(i, hosts, "--listen", "0.0.0.0:7401", "--peer-listen",
                       f"{netns.Namespaces.host(i)}:7501",
                       "--masters", masters)
        self.assert_quorum(1)

    def test_clients_find_every_address_of_a_name(self):
        self.start(1, "127.0.0.1 both\n127.0.0.2 both\n", "--listen", "both:7401")
        self.said(1, " ready")
        for host in ("127.0.0.1", "127.0.0.2"):
            done = subprocess.run(
                [*netns.Namespaces.prefix(1), "bash", "-c",
                 f"exec 3<>/dev/tcp/{host}/7401; echo PING >&3; head -c 5 <&3"],
                capture_output=True, timeout=30, check=False)
            self.assertEqual(done.stdout, b"+PONG", (host, done.stderr))


class Strangers(Machines):
    """A port that other machines can reach, where nobody is asked who he is."""

    def start_at(self, i, *words):
        host = netns.Namespaces.host(i)
        process = self.start(i, "", "--listen", f"{host}:7401", "--peer-listen", f"{host}:7501", *words)
        self.said(i, " ready")
        self.said(i, "io_uring")
        return process

    def test_it_starts_and_says_so(self):
        self.start_at(1)
        self.said(1, "10.77.0.1:7401 can be reached from other machines and asks nobody who he is: name "
                     "users (--acl-file), or say --open clients")
        self.said(1, "10.77.0.1:7501 can be reached from other machines and takes anybody for a node")
        with Client(self.address(1)) as client:
            self.assertIn(b"open:clients,peers\r\n", client.cmd("INFO", "locker"))
            self.assertEqual(client.cmd("NODES")[14:16], [b"open", b"clients,peers"])

    def test_a_page_that_strangers_can_read(self):
        """Users do not protect it."""
        users = os.path.join(self.dir, "users.acl")
        with open(users, "w", encoding="ascii") as file:
            file.write("user a on nopass ~* +@all\n")
        host = netns.Namespaces.host(1)
        words = ("--acl-file", users, "--http", f"{host}:7701")
        if "libmicrohttpd" in subprocess.run([LOCKERD, "--check-config", *words], capture_output=True, text=True,
                                             timeout=60, check=False).stderr:
            self.skipTest("built without libmicrohttpd")
        self.start_at(1, *words, "--open", "clients,peers")
        self.said(1, f"--http {host}:7701 can be reached from other machines and shows anybody the names of locks")
        with Client(self.address(1)) as client:
            self.assertEqual(client.cmd("AUTH", "a", "x"), b"OK")
            self.assertIn(b"open:http\r\n", client.cmd("INFO", "locker"))

    def test_it_was_meant(self):
        process = self.start_at(2, "--open", "clients,peers")
        with Client(self.address(2)) as client:
            self.assertIn(b"open:none\r\n", client.cmd("INFO", "locker"))
        process.terminate()  # it may answer a client before it has warned, but it does not end before
        process.wait(30)
        self.assertNotIn("can be reached", self.log(2))

    def test_passwords_in_clear(self):
        users = os.path.join(self.dir, "users.acl")
        with open(users, "w", encoding="ascii") as file:
            file.write("user a on nopass ~* +@all\n")
        self.start_at(3, "--acl-file", users, "--open", "peers")
        self.said(3, "passwords cross the network in clear")
        with Client(self.address(3)) as client:
            self.assertEqual(client.cmd("AUTH", "a", "x"), b"OK")
            self.assertIn(b"open:none\r\n", client.cmd("INFO", "locker"))
        self.assertNotIn("asks nobody", self.log(3))


if __name__ == "__main__":
    if not netns.inside():
        WHY_NOT = netns.why_not()
        if WHY_NOT is None:
            netns.enter()
    else:
        netns.Namespaces(3)
    main()
