#!/usr/bin/env python3
"""What lockerd tells a service manager: the protocol of sd_notify(3), at a socket of this test."""
import os
import pathlib
import signal
import socket
import subprocess
import tempfile

from harness import LOCKERD, Cluster, TestCase, eventually, free_address, main


class Manager:
    """Listens as systemd does. Lines of NAME=value, in the order in which they came."""

    def __init__(self, folder):
        self.path = os.path.join(folder, "notify")
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(self.path)
        self.socket.setblocking(False)
        self.lines = []

    def said(self, name):
        while True:
            try:
                self.lines += self.socket.recv(4096).decode().split("\n")
            except BlockingIOError:
                break
        return [line.partition("=")[2] for line in self.lines if line.startswith(name + "=")]

    def await_word(self, name, part=""):
        eventually(lambda: any(part in value for value in self.said(name)), f"{name} with '{part}'")


class ServiceCase(TestCase):
    def setUp(self):
        super().setUp()
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = folder.name
        self.manager = Manager(self.folder)
        self.addCleanup(self.manager.socket.close)

    def manage(self, node):
        node.env = {"NOTIFY_SOCKET": self.manager.path, "WATCHDOG_USEC": "60000000"}


class Service(ServiceCase):
    def test_a_node_alone_from_start_to_end(self):
        with Cluster(1, start=False) as cluster:
            self.manage(cluster[1])
            cluster[1].start()
            self.manager.await_word("READY", "1")
            self.manager.await_word("STATUS", "votes, the only master")
            self.manager.await_word("WATCHDOG", "1")
            self.assertEqual(cluster[1].terminate(), 0)
            self.assertEqual(self.manager.said("STOPPING"), ["1"])

    def test_a_state_file_that_cannot_be_written_is_told_of(self):
        with Cluster(1, start=False) as cluster:
            self.manage(cluster[1])
            cluster[1].start()
            self.manager.await_word("READY", "1")
            os.remove(os.path.join(cluster[1].state_dir, "node-1.state"))
            with cluster[1].client() as client:
                client.send("SETNODES", "MAXLEASE", 7200000)
                self.manager.await_word("STATUS", "cannot write its state file")
            cluster[1].kill()

    def test_a_master_that_has_to_learn_is_not_ready_before_it_votes(self):
        """Dependants of the service, and whoever restarts one node after the other, go by it."""
        with Cluster(3) as cluster:
            cluster[1].kill()
            cluster[2].pause()
            cluster[3].pause()
            self.manage(cluster[1])
            cluster[1].start()
            self.manager.await_word("STATUS", "1 of 3 masters are there")
            self.manager.await_word("EXTEND_TIMEOUT_USEC")
            self.assertNotIn("active: this node votes", cluster[1].log())
            self.assertEqual(self.manager.said("READY"), [])
            cluster[2].resume()
            cluster[3].resume()
            self.manager.await_word("READY", "1")
            self.assertIn("active: this node votes", cluster[1].log())

    def test_a_node_that_waits_for_a_member_says_for_which(self):
        with Cluster(1, start=False) as cluster:
            nobody = free_address()
            node = cluster.add_node(start=False)
            self.manage(node)
            node.spawn(join=nobody)
            self.manager.await_word("STATUS", f"no configuration from {nobody}")
            self.assertEqual(self.manager.said("READY"), [])
            node.terminate()

    def test_a_node_that_was_not_named_yet_is_ready(self):
        """It serves clients, and nobody could name it if its start never ended."""
        with Cluster(1) as cluster:
            node = cluster.add_node(start=False)
            self.manage(node)
            node.start()
            self.manager.await_word("READY", "1")
            self.manager.await_word("STATUS", "locker nodes set")

    def test_a_start_that_fails_says_why(self):
        environment = {**os.environ, "NOTIFY_SOCKET": self.manager.path}
        with Cluster(1) as cluster:
            done = subprocess.run(
                [LOCKERD, "--ephemeral", "--new-cluster", "--listen", cluster[1].address,
                 "--peer-listen", free_address()], env=environment, capture_output=True,
                timeout=60, check=False)
            self.assertEqual(done.returncode, 1)
            self.assertIn(f"{cluster[1].address} is in use", self.manager.said("STATUS")[-1])


class Journal(TestCase):
    def test_warnings_and_errors_have_their_priority_only_there(self) -> None:
        for is_journal in True, False:
            with self.subTest(is_journal), Cluster(1, start=False, max_leases=1) as cluster:
                node = cluster[1]
                pathlib.Path(node.log_path).touch()
                stream = os.stat(node.log_path if is_journal else cluster.dir)
                node.env = {"JOURNAL_STREAM": f"{stream.st_dev}:{stream.st_ino}"}
                node.start()
                with node.client() as client:
                    client.pipeline([("LOCK", key, "me", 60000) for key in "ab"])
                eventually(lambda node=node: "--max-leases 1 is reached" in node.log(), "it warns")
                self.assertRegex(node.log(), rf"(?m)^{'<4>' if is_journal else ''}\d\S+ warn  node 1: --max-leases")
                self.assertRegex(node.log(), r"(?m)^\d\S+ info  node 1: active")
                with open(node.log_path, "ab") as log:
                    subprocess.run([LOCKERD, "--slots=0"], env=node.env, stderr=log, timeout=60, check=False)
                self.assertRegex(node.log(), rf"(?m)^{'<3>' if is_journal else ''}lockerd: --slots")


class Reload(ServiceCase):
    """SIGHUP, which is what ExecReload sends."""

    def start(self, cluster, text):
        self.path = os.path.join(self.folder, "locker.conf")
        self.write(text)
        self.manage(cluster[1])
        cluster[1].start(config=self.path)
        self.manager.await_word("READY", "1")

    def write(self, text):
        with open(self.path, "w", encoding="utf-8") as file:
            file.write(text)

    def test_takes_over_what_can_change_and_names_the_rest(self):
        with Cluster(1, start=False) as cluster:
            self.start(cluster, "max-clients 50\n")
            self.write("max-clients 60\nlog-level debug\n")
            cluster[1].send_signal(signal.SIGHUP)
            eventually(lambda: "log-level is debug; needs a restart: max-clients\n"
                       in cluster[1].log(), "a line that tells")
            self.manager.await_word("RELOADING", "1")
            eventually(lambda: self.manager.said("READY") == ["1", "1"], "the end of it")

    def test_a_quiet_log_names_what_needs_a_restart(self) -> None:
        with Cluster(1, start=False) as cluster:
            self.start(cluster, "max-clients 50\n")
            self.write("max-clients 60\nlog-level warn\n")
            cluster[1].send_signal(signal.SIGHUP)
            eventually(lambda: "needs a restart: max-clients" in cluster[1].log(), "a line that tells")

    def test_a_file_that_is_wrong_changes_nothing(self):
        with Cluster(1, start=False) as cluster:
            self.start(cluster, "max-clients 50\n")
            self.write("max-clients 50\nlog-level loud\n")
            cluster[1].send_signal(signal.SIGHUP)
            eventually(lambda: f"options stay as they are: {self.path}:2: log-level loud"
                       in cluster[1].log(), "a line that tells")
            with cluster[1].client() as client:
                self.assertEqual(client.cmd("PING"), b"PONG")

    def test_users_that_are_not_read_again_are_told_of(self):
        """The node has read them before, and waits for a member."""
        users = os.path.join(self.folder, "users.acl")
        with open(users, "w", encoding="ascii") as file:
            file.write("user a on nopass\n")
        with Cluster(1, start=False) as cluster:
            node = cluster.add_node(start=False)
            self.manage(node)
            node.spawn(join=free_address(), acl_file=users)
            self.manager.await_word("STATUS", "no configuration from")
            node.send_signal(signal.SIGHUP)
            eventually(lambda: f"{users} is not read again" in node.log(), "a line that tells")
            node.terminate()


if __name__ == "__main__":
    main()
