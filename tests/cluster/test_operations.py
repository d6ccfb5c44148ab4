"""What an operator does to a node, and what its machine does: stop, full disk, a wrong id."""
import os
import socket
import subprocess
import tempfile

import harness
from harness import Closed, Cluster, Node, RespError, TestCase, as_map, encode, eventually


class Drain(TestCase):
    def test_waiting_lock_is_answered_at_once(self):
        with Cluster(3, threads=2) as cluster:
            holder = cluster[2].client()
            self.assertIsNotNone(holder.cmd("LOCK", "k", "v", 30000))
            waiters = [cluster[1].client() for _ in range(8)]
            for number, waiter in enumerate(waiters):
                waiter.send("LOCK", "k", f"w{number}", 30000, "WAIT", 20000)

            def all_wait():
                with cluster[1].client() as client:
                    return b"waiters:8\r\n" in client.cmd("INFO", "locker")
            eventually(all_wait, "8 waiters")
            self.assertEqual(cluster[1].terminate(), 0)
            for waiter in waiters:
                reply = waiter.read()
                self.assertIsInstance(reply, RespError)
                self.assertEqual(reply.word, "NOTREADY")
                self.assertTrue(waiter.at_end())
            # Not a refusal for lack of time: the node had nothing left to wait for.
            self.assertNotIn("not everything was answered", cluster[1].all_log())
            with cluster[2].client() as client:
                self.assertEqual(client.cmd("READ", "k", "QUORUM"), b"v")

    def test_slow_reader_does_not_spoil_the_exit(self):
        with Cluster(1, threads=2) as cluster:
            with cluster[1].client() as client:
                client.cmd("LOCK", "k", "v" * 4000, 30000)
            slow = socket.socket()
            self.addCleanup(slow.close)
            slow.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            host, port = cluster[1].address.rsplit(":", 1)
            slow.connect((host, int(port)))
            slow.settimeout(0.5)
            with self.assertRaises((socket.timeout, TimeoutError)):
                while True:
                    slow.sendall(encode("GET", "k") * 2000)
            self.assertEqual(cluster[1].terminate(), 0)
            self.assertNotIn("did not end in time", cluster[1].all_log())


class Identity(TestCase):
    def test_second_node_of_an_id_stays_out(self):
        with Cluster(3) as cluster:
            twin = Node(cluster, 2)
            twin.log_path += ".twin"
            twin.state_dir += ".twin"
            twin.start(new_cluster=False)
            try:
                said = "another node 2 is linked"
                eventually(lambda: said in cluster[1].log(), "node 1 refuses the twin")
                eventually(lambda: said in twin.log(), "the twin is told")
                self.assertTrue(cluster[2].running())
                with cluster[1].client() as client:
                    self.assertEqual(harness.node_states(client)[2], (b"active", 1))
                # A successor gets in.
                cluster[2].kill()
                eventually(lambda: "peer 1: link 0 of 1 up" in twin.log(), "the twin gets in")
            finally:
                twin.terminate()

    def test_replaced_master_that_goes_on_stays_out(self) -> None:
        """Danger: it lacks the votes of its successor, and helps to grant a lock twice."""
        self.assert_replaced_master_stays_out(first_boot=False)

    def test_replaced_master_of_a_first_boot_stays_out(self) -> None:
        self.assert_replaced_master_stays_out(first_boot=True)

    def test_replaced_master_without_a_mark_notes_no_stop(self) -> None:
        """Danger: its next start votes at once, and grants what its successor has granted."""
        with Cluster(3) as cluster:
            old = cluster[2]
            os.mkdir(os.path.join(old.state_dir, "node-2.state.replaced"))  # no file can be made there
            self.replace(cluster, old)
            eventually(lambda: "End it, and do not let it restart" in old.log(), "it is told")
            self.assertEqual(old.terminate(), 0)
            self.assertNotIn("the next start", old.log())

    def replace(self, cluster: Cluster, old: Node) -> None:
        """Another process runs under the id of @old, which stands still meanwhile."""
        successor = Node(cluster, old.id)
        old.pause()
        os.rename(old.state_dir, old.state_dir + ".aside")
        old.state_dir += ".aside"
        link_up = f"peer {old.id}: link 0 of 1 up"
        links = cluster[1].log().count(link_up)
        successor.log_path += ".successor"
        successor.state_dir += ".successor"
        successor.start(new_cluster=False, peer_advertise=old.peer_address)
        try:
            eventually(lambda: cluster[1].log().count(link_up) > links, "it gets in", 20)
        finally:
            successor.kill()
            old.resume()

    def assert_replaced_master_stays_out(self, first_boot: bool) -> None:
        with Cluster(3) as cluster:
            old = cluster[2]
            if not first_boot:
                old.terminate()
                old.start()
                cluster.wait_active()
            self.replace(cluster, old)
            self.assertEqual(old.wait_exit(), 1)
            self.assertIn("stopping: another process has run as node 2", old.log())
            old.spawn()  # as a service manager does
            self.assertEqual(old.wait_exit(), 1)
            mark = os.path.join(old.state_dir, "node-2.state.replaced")
            self.assertIn(f"then remove {mark}", old.log())
            check = subprocess.run([*old.command(), "--check-config"], capture_output=True, text=True, timeout=60,
                                   check=False)
            self.assertEqual(check.returncode, 2)
            self.assertIn(f"then remove {mark}", check.stderr)
            os.unlink(mark)
            old.start()
            cluster.wait_active()

    def test_http_is_cut_off_with_a_line(self):
        with Cluster(1) as cluster:
            with cluster[1].client() as client:
                client.send_raw(b"POST / HTTP/1.1\r\nHost: x\r\n\r\nSET k v NX PX 9999\r\n")
                with self.assertRaises(Closed):
                    client.read()
            with cluster[1].client() as client:
                self.assertIsNone(client.cmd("GET", "k"))
            self.assertEqual(cluster[1].log().count("speaks HTTP"), 1)


AHEAD_MS = 3600 * 1000


def state_file_errors(node: harness.Node) -> int:
    with node.client() as client:
        return int(harness.as_map(client.cmd("STATS"))[b"state_file_errors"])


class Ceiling(TestCase):
    def test_a_disk_that_fails_stops_no_node(self):
        """Ballots above the durable ceiling are refused, and granted once it is written."""
        with Cluster(3, start=False) as cluster:
            low = [cluster[1], cluster[2]]
            for node in low:
                node.start()
            cluster.wait_active(nodes=low)
            client = cluster[1].client()
            harness.eventually(lambda: harness.as_map(client.cmd("LOCK", "old", "v", 60000)),
                               "a lock before")
            for node in low:
                self.assertEqual(state_file_errors(node), 0)
                node.break_disk()
            # A node whose wall clock is an hour ahead takes the ballots of all with it.
            os.environ["LOCKER_TEST_WALL_OFFSET_MS"] = str(AHEAD_MS)
            try:
                cluster[3].start()
            finally:
                del os.environ["LOCKER_TEST_WALL_OFFSET_MS"]
            cluster.wait_active()
            refused = eventually(
                lambda: isinstance(reply := client.cmd("LOCK", "new", "v", 1), RespError) and reply,
                "a lock is refused")
            self.assertIn(refused.word, ("NOTREADY", "NOQUORUM"))
            self.assertEqual(client.cmd("PING"), b"PONG")
            held = harness.as_map(client.cmd("EXTEND", "old", "v", 60000))
            self.assertGreater(held[b"valid-ms"], 0)
            for node in low:
                self.assertTrue(node.running())
                eventually(lambda node=node: state_file_errors(node) > 0, "the failure is counted")
                node.mend_disk()
            eventually(lambda: isinstance(client.cmd("LOCK", "new", "v", 1000), (dict, list)),
                       "a lock is granted again")
            for node in low:
                eventually(lambda: "is written again" in node.log(), "the log says so")


class Configuration(TestCase):
    def refused(self, text):
        with tempfile.NamedTemporaryFile(suffix=".conf") as file:
            file.write(text)
            file.flush()
            done = subprocess.run([harness.LOCKERD, "--config", file.name], timeout=30,
                                  stderr=subprocess.PIPE, check=False)
        self.assertEqual(done.returncode, 2)
        return done.stderr

    def test_errors_show_no_raw_bytes(self):
        said = self.refused(b"slots 1\nlis\x1b[2J\xff x\n")
        self.assertIn(rb":2: unknown option lis\x1b[2J\xff", said)
        self.assertNotIn(b"\x1b", said)

    def test_a_nul_byte_is_not_the_end_of_a_line(self):
        self.assertIn(b":1: there is a NUL byte", self.refused(b"slots 1\0 nonsense\n"))


class Record(TestCase):
    """--log-locks: who held a lock is known afterwards."""

    def test_taken_and_given_back(self):
        with Cluster(3, log_locks="nightly,cron/") as cluster:
            with cluster[2].client() as client:
                token = as_map(client.cmd("LOCK", "nightly", "web 1", 5000))[b"token"]
                self.assertIsNone(client.cmd("LOCK", "nightly", "web2", 5000))
                client.cmd("RELEASE", "nightly", "web 1")
                client.cmd("SET", "cron/a", "web3", "NX", "PX", 5000)
                client.cmd("SET", "other", "web4", "NX", "PX", 5000)
            lines = [line for line in cluster[2].log().splitlines() if " lock " in line]
            self.assertEqual(len(lines), 3, lines)
            self.assertRegex(lines[0], rf"lock nightly: taken by web\\x201, client 127\S+, token {token}$")
            self.assertRegex(lines[1], rf"lock nightly: given back by web\\x201, client 127\S+, token {token}$")
            self.assertIn("lock cron/a: taken by web3, ", lines[2])


if __name__ == "__main__":
    harness.main()
