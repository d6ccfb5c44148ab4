#!/usr/bin/env python3
"""Clients and nodes that end while something is under way: what was received is done and answered."""
import os
import signal
import socket
import struct
import time

from harness import (
    PATIENT, Client, Closed, Cluster, RespError, TestCase, as_map, background, encode, eventually,
    main)

CLIENTS = 40
PIPELINE = 300
IDLE_S = 1.1  # after so long without a request a node that stops closes the connection at once
LAST_WORDS_S = 0.15  # for so long a node that stops hears a client that has fallen silent


def lock_and_release(address, name, left):
    """Until the node is gone or refuses; what was not answered is noted, and whether it was sent late."""
    key = pending = None
    late = False
    with Client(address) as client:
        try:
            for turn in range(1 << 30):
                key, pending, late = f"{name}:{turn}", "LOCK", False
                asked = time.monotonic()
                if not isinstance(client.cmd("LOCK", key, "me", 60000), list):
                    return
                pending = "RELEASE"
                client.send("RELEASE", key, "me")
                late = time.monotonic() - asked >= LAST_WORDS_S
                if not isinstance(client.read(), list):
                    return
        except Closed:
            left.append((pending, key, late))


class Endings(TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(threads=2, **PATIENT)
        cls.node = cls.cluster[1]

    @classmethod
    def tearDownClass(cls):
        cls.cluster.close()

    def free(self, client, *keys):
        return all(client.cmd("READ", key, "QUORUM") is None for key in keys)

    def test_closed_after_the_last_request(self):
        """As `printf … | nc`: nobody reads the answers."""
        with self.node.client() as ask:
            for turn in range(10):
                keys = [f"closed:{turn}:{i}" for i in range(20)]
                with self.node.client() as client:
                    client.pipeline([("LOCK", key, "me", 60000) for key in keys])
                    lines = "".join(f"RELEASE {key} me\r\n" for key in keys[:10]).encode()
                    client.send_raw(lines + b"".join(
                        encode("RELEASE", key, "me") for key in keys[10:]))
                eventually(lambda free=keys: self.free(ask, *free), "all locks are released")

    def test_half_closed_client_reads_all_answers(self):
        """As `printf … | nc -N`."""
        for turn in range(20):
            with self.node.client() as client:
                keys = [f"half:{turn}:{i}" for i in range(PIPELINE)]
                client.send_raw(b"".join(encode("LOCK", key, "me", 60000) for key in keys) +
                                f"RELEASE {keys[0]} me\r\nPING\r\n".encode())
                client.sock.shutdown(socket.SHUT_WR)
                for _ in range(PIPELINE + 1):
                    self.assertIn(b"token", as_map(client.read()))
                self.assertEqual(client.read(), b"PONG")
                self.assertTrue(client.at_end())

    def test_a_late_reader_gets_the_answers_before_its_end(self) -> None:
        """Danger: the node closes after the last command, and cuts off what has not left a second later."""
        text, count = b"x" * 4000, 400
        with self.node.client() as half_closed, self.node.client() as quitting, self.node.client() as killed:
            victim = killed.cmd("CLIENT", "ID")
            for client in half_closed, quitting, killed:
                client.send_raw(encode("ECHO", text) * count)
            half_closed.sock.shutdown(socket.SHUT_WR)
            killed.sock.shutdown(socket.SHUT_WR)
            quitting.send("QUIT")
            time.sleep(1.5)
            for client, last in (half_closed, []), (quitting, [b"OK"]):
                for answer in [text] * count + last:
                    self.assertEqual(client.read(), answer)
                self.assertTrue(client.at_end())
            with self.node.client() as admin:
                admin.cmd("CLIENT", "KILL", "ID", victim)
                eventually(lambda: b"id=%d " % victim not in admin.cmd("CLIENT", "LIST"), "it is closed", timeout=10)

    def test_half_closed_clients_that_do_not_read_hold_up_no_reader(self) -> None:
        """Danger: each takes a worker thread of io_uring. The last one is served when the first ones are cut off."""
        text, count = b"x" * 4000, 400
        clients = [self.enterContext(self.node.client()) for _ in range(8)]
        threads = f"/proc/{self.node.process.pid}/task"
        before = set(os.listdir(threads))
        for client in clients:
            client.send_raw(encode("ECHO", text) * count)
            client.sock.shutdown(socket.SHUT_WR)
            time.sleep(0.05)
        self.assertLessEqual(set(os.listdir(threads)), before)
        for client in reversed(clients):
            for _ in range(count):
                self.assertEqual(client.read(), text)

    def test_half_closed_client_does_not_wait(self):
        with self.node.client() as holder, self.node.client() as client:
            self.assertIsInstance(holder.cmd("LOCK", "busy", "holder", 60000), list)
            client.send("LOCK", "busy", "me", 60000, "WAIT", 3600000)
            client.send("LOCK", "idle", "me", 60000, "WAIT", 3600000)
            client.sock.shutdown(socket.SHUT_WR)
            self.assertEqual(client.read().word, "NOTREADY")
            self.assertIn(b"token", as_map(client.read()))
            self.assertTrue(client.at_end())

    def test_a_client_that_gave_up_gets_no_later_lock(self) -> None:
        """Danger: the close ends the first wait, and so starts the second for nobody."""
        with self.node.client() as client:
            client.send("WAITFOR", "given-up", 60000)
            client.send("LOCK", "given-up", "me", 60000, "WAIT", 60000)
            with self.node.client() as ask:
                eventually(lambda: as_map(ask.cmd("SUMMARY"))[b"waiters"], "it waits")
            time.sleep(0.3)
            client.sock.shutdown(socket.SHUT_WR)
            self.assertEqual([getattr(client.read(), "word", None) for _ in range(2)], ["NOTREADY"] * 2)

    def test_half_closed_client_gets_its_plan(self) -> None:
        with self.node.client() as client:
            self.node.pause()
            client.send("SETNODES", "PLAN", "MASTERS", 1, 2)
            client.sock.shutdown(socket.SHUT_WR)
            self.node.resume()
            self.assertEqual(len(as_map(client.read())[b"steps"]), 1)

    def test_killed_client_reads_all_answers(self):
        with self.node.client() as holder, self.node.client() as client, \
                self.node.client() as killer:
            self.assertIsInstance(holder.cmd("LOCK", "kill", "holder", 60000), list)
            number = client.cmd("CLIENT", "ID")
            client.send("LOCK", "kill", "me", 60000, "WAIT", 3600000)
            client.send("PING")
            self.node.wait_waiters(1)
            self.assertEqual(killer.cmd("CLIENT", "KILL", "ID", number), 1)
            self.assertEqual(client.read().word, "NOTREADY")
            self.assertEqual(client.read(), b"PONG")
            self.assertTrue(client.at_end())

    def test_error_arrives_however_much_is_sent(self):
        """The connection is closed behind the error, and the client still writes."""
        for size in 10 ** 4, 10 ** 6, 3 * 10 ** 7:
            with self.node.client() as client:
                client.send("PING")
                client.send_raw(f"*2\r\n$3\r\nGET\r\n${size}\r\n".encode())
                client.send_raw(b"x" * size + b"\r\n")
                self.assertEqual(client.read(), b"PONG")
                self.assertIsInstance(client.read(), RespError)


class Resets(TestCase):
    """A node that stood still reads a reset together with the cause of a grant. Danger: the key is shut for a lease."""

    def reset(self, client: Client) -> None:
        client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        client.close()

    def assert_free(self, client: Client) -> None:
        time.sleep(0.2)
        self.assertIsInstance(client.cmd("LOCK", "k", "living", 1000, "WAIT", 10000), list)

    def test_with_the_request(self) -> None:
        for io in "auto", "epoll":
            with Cluster(1, io=io) as cluster, cluster[1].client(timeout=30) as living:
                waiter = cluster[1].client()
                waiter.cmd("PING")
                time.sleep(0.1)  # the loop is asleep
                cluster[1].pause()
                waiter.send("LOCK", "k", "gone", 60000, "WAIT", 60000)
                self.reset(waiter)
                cluster[1].resume()
                self.assert_free(living)

    def test_with_the_end_of_the_lease(self) -> None:
        for io in "auto", "epoll":
            with Cluster(1, io=io) as cluster, cluster[1].client(timeout=30) as living:
                waiter = cluster[1].client()
                began = time.monotonic()
                living.cmd("LOCK", "k", "first", 1000)
                waiter.send("LOCK", "k", "gone", 60000, "WAIT", 60000)
                time.sleep(0.1)
                cluster[1].pause()
                self.assertInTime(time.monotonic() - began < 0.9, "the pause")
                self.reset(waiter)
                time.sleep(1.1)
                cluster[1].resume()
                self.assert_free(living)

    def test_with_the_release_of_a_client_that_resets_too(self) -> None:
        with Cluster(1) as cluster, cluster[1].client(timeout=30) as living:
            holder, waiter = cluster[1].client(), cluster[1].client()
            holder.cmd("LOCK", "k", "first", 60000)
            waiter.send("LOCK", "k", "gone", 60000, "WAIT", 60000)
            time.sleep(0.1)
            cluster[1].pause()
            holder.send("RELEASE", "k", "first")
            self.reset(holder)
            self.reset(waiter)
            cluster[1].resume()
            self.assert_free(living)

    def test_with_the_votes(self) -> None:
        for io, last_words in ("auto", b""), ("auto", encode("PING")), ("epoll", encode("PING")):
            with Cluster(2, io=io) as cluster, cluster[1].client(timeout=30) as living:
                waiter = cluster[1].client()
                cluster[2].pause()
                waiter.send("LOCK", "k", "gone", 60000, "WAIT", 60000)
                time.sleep(0.05)
                cluster[1].pause()
                waiter.send_raw(last_words)
                self.reset(waiter)
                cluster[2].resume()
                time.sleep(0.05)
                cluster[1].resume()
                self.assert_free(living)


class Stops(TestCase):
    def test_stop_leaves_no_lock_behind(self):
        with Cluster(threads=2, **PATIENT) as cluster:
            for turn in range(3):
                left = []
                joins = [background(lock_and_release, cluster[1].address, f"{turn}:{i}", left)
                         for i in range(CLIENTS)]
                time.sleep(0.5)
                self.assertEqual(cluster[1].terminate(), 0)
                for join in joins:
                    join()
                with cluster[2].client() as ask:
                    held = [(pending, key, late) for pending, key, late in left
                            if ask.cmd("READ", key, "QUORUM") is not None]
                self.assertEqual([(pending, key) for pending, key, late in held if not late], [])
                self.assertInTime(not held, f"the releases of {held}")
                cluster[1].start()
                cluster.wait_active()

    def test_stop_answers_who_waits(self):
        with Cluster(**PATIENT) as cluster:
            with cluster[2].client() as holder, cluster[1].client() as client:
                self.assertIsInstance(holder.cmd("LOCK", "k", "holder", 60000), list)
                client.send("LOCK", "k", "me", 60000, "WAIT", 3600000)
                cluster[1].wait_waiters(1)
                cluster[1].send_signal(signal.SIGTERM)
                self.assertEqual(client.read().word, "NOTREADY")
                self.assertTrue(client.at_end())
                self.assertEqual(cluster[1].wait_exit(), 0)

    def test_stop_runs_what_has_waited_behind_a_wait(self) -> None:
        with Cluster(1, **PATIENT) as cluster, cluster[1].client() as holder, cluster[1].client() as client:
            self.assertIsInstance(holder.cmd("LOCK", "k", "holder", 60000), list)
            self.assertIsInstance(client.cmd("LOCK", "own", "me", 60000), list)
            client.send_raw(encode("LOCK", "k", "me", 60000, "WAIT", 3600000) + encode("RELEASE", "k", "me") +
                            encode("RELEASE", "own", "me"))
            cluster[1].wait_waiters(1)
            time.sleep(IDLE_S)
            cluster[1].send_signal(signal.SIGTERM)
            self.assertEqual([client.read().word, client.read().word], ["NOTREADY", "NOTOWNER"])
            self.assertIn(b"token", as_map(client.read()))
            self.assertEqual(cluster[1].wait_exit(), 0)


if __name__ == "__main__":
    main()
