#!/usr/bin/env python3
"""Users of real nodes: other people's clients with passwords, another file under way, the log.

Environment, beside the harness': LIBRARY_PROGRAMS and NPM_CLIENTS, as in test_other_clients.py.
"""
import contextlib
import hashlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile

from harness import (LOCKER_CLI, LOCKERD, PATIENT, Client, Cluster, Node, RespError, TestCase, eventually,
                     main, put_away)
from shells import Shell, redis
from test_other_clients import HERE, HIREDIS, NPM, missing

OPS, KIT, NEW = "ops-secret", "kit-secret-_x", "another-secret"


def digest(password):
    return "#" + hashlib.sha256(password.encode()).hexdigest()


OF_OPS = f"user ops on {digest(OPS)} ~* +@all\n"
OF_KIT = f"user kit on {digest(KIT)} ~deploy:* +@lock\n"


class GuardedNode(Node):
    """Whoever of the harness asks it is the user ops."""

    def client(self, user="ops", password=OPS, resp3=False, **more):
        client = Client(self.address, **more)
        reply = client.cmd("HELLO", 3 if resp3 else 2, "AUTH", user, password)
        if isinstance(reply, RespError):
            client.close()
            raise reply
        return client


class GuardedCluster(Cluster):
    node_class = GuardedNode

    def write(self, text):
        """Another file, in its place at once, as a careful program does it."""
        path = self.options["acl_file"]
        with open(path + ".new", "w", encoding="utf-8") as file:
            file.write(text)
        os.replace(path + ".new", path)


class Guarded(TestCase):
    def setUp(self):
        super().setUp()
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.path = os.path.join(folder.name, "users.acl")
        with open(self.path, "w", encoding="utf-8") as file:
            file.write("# users of a test\n" + OF_OPS + OF_KIT)

    def cluster(self, n=1, **options):
        cluster = GuardedCluster(n, **PATIENT, acl_file=self.path, **options)
        self.addCleanup(cluster.abandon)
        return cluster

    def locker(self, node, *words, **env):
        variables = {name: value for name, value in os.environ.items() if name != "LOCKER_AUTH"}
        return subprocess.run([LOCKER_CLI, "--node", node.address, *words], capture_output=True,
                              text=True, timeout=60, check=False, env={**variables, **env})


class OtherClients(Guarded):
    """By a URL, and by options, with the user kit."""

    def assert_locks(self, node, key):
        with node.client() as ops:
            self.assertIsNotNone(ops.cmd("READ", key))
            holder = dict(zip(*[iter(ops.cmd("HOLDER", key))] * 2))
            self.assertTrue(holder[b"client"].startswith(b"kit/"), holder)

    def test_redis_py(self):
        cluster = self.cluster()
        host, port = cluster[1].address.split(":")
        made = {
            "url": redis.Redis.from_url(f"redis://kit:{KIT}@{host}:{port}/0"),
            "options": redis.Redis(host=host, port=int(port), username="kit", password=KIT),
        }
        for how, client in made.items():
            self.assertTrue(client.set(f"deploy:{how}", "v", nx=True, px=20000))
            self.assert_locks(cluster[1], f"deploy:{how}")
            with self.assertRaises(redis.exceptions.NoPermissionError):
                client.set("other", "v", nx=True, px=20000)
            lock = client.lock(f"deploy:lock-{how}", timeout=20)
            self.assertTrue(lock.acquire(blocking=False))
            lock.release()
            client.close()
        for login in ({}, {"username": "kit", "password": "wrong"}):
            with self.assertRaisesRegex(redis.exceptions.RedisError, "invalid username-password|Authentication"):
                redis.Redis(host=host, port=int(port), **login).ping()
        cluster.close()

    def test_redis_cli(self):
        if shutil.which("redis-cli") is None:
            self.skipTest("no redis-cli")
        cluster = self.cluster()
        host, port = cluster[1].address.split(":")
        for how, words in {"url": ["-u", f"redis://kit:{KIT}@{host}:{port}"],
                           "options": ["-h", host, "-p", port, "--user", "kit", "--pass", KIT],
                           }.items():
            done = subprocess.run(
                ["redis-cli", *words, "--no-auth-warning", "SET", f"deploy:{how}", "v", "NX", "PX",
                 "20000"], capture_output=True, text=True, timeout=60, check=False)
            self.assertEqual(done.stdout.strip(), "OK", done.stderr)
            self.assert_locks(cluster[1], f"deploy:{how}")
        cluster.close()

    def life(self, shell, node, key):
        self.assertEqual(shell.ask(f"take {key} 20000"), "OK")
        self.assert_locks(node, key)
        self.assertEqual(shell.ask("extend 30000"), "OK")
        self.assertEqual(shell.ask("release"), "OK")
        self.assertRegex(shell.ask("take other 20000"), "NOPERM")

    def test_hiredis(self):
        why = missing("hiredis")
        if why:
            self.skipTest(why)
        cluster = self.cluster()
        host, port = cluster[1].address.split(":")
        self.life(Shell(self, [HIREDIS, host, port, "kit", KIT]), cluster[1], "deploy:hiredis")
        cluster.close()

    def test_node(self):
        libraries = ("ioredis", "ioredis-6", "redis", "redis-6")
        there = [library for library in libraries if missing(library) is None]
        if not there:
            self.skipTest(missing(libraries[0]))
        cluster = self.cluster()
        host, port = cluster[1].address.split(":")
        for library in there:
            for how in ("url", "options"):
                with self.subTest(library, how=how):
                    shell = Shell(self, ["node", os.path.join(HERE, "npm/shell.js"), library, host,
                                         port],
                                  env={**os.environ, "NODE_PATH": os.path.join(NPM, "node_modules"),
                                       "LOGIN": f"kit:{KIT}", "LOGIN_BY": how})
                    self.life(shell, cluster[1], f"deploy:{library}-{how}")
        cluster.close()


class Program(Guarded):
    """The program locker."""

    def test_ways_to_log_in(self):
        node = self.cluster()[1]
        secret = self.path + ".secret"
        with open(secret, "w", encoding="ascii") as file:
            file.write(KIT + "\r\nmore\n")
        lock = ("lock", "deploy:a", "me", "20s", "--idempotent")
        self.assertEqual(self.locker(node, *lock, LOCKER_AUTH=f"kit:{KIT}").returncode, 0)
        self.assertEqual(self.locker(node, "--user", "kit", *lock, LOCKER_AUTH=KIT).returncode, 0)
        self.assertEqual(self.locker(
            node, "--user", "kit", "--passfile", secret, *lock).returncode, 0)
        nobody = self.locker(node, *lock)
        self.assertEqual((nobody.returncode, nobody.stdout), (4, ""))
        self.assertRegex(nobody.stderr, "NOAUTH .*give a user and a password\n")
        wrong = self.locker(node, *lock, LOCKER_AUTH="kit:wrong")
        self.assertEqual(wrong.returncode, 4)
        self.assertIn("WRONGPASS", wrong.stderr)
        self.assertIn("seen by all users", self.locker(node, "--pass", KIT, *lock).stderr)

    def test_a_password_that_was_made(self):
        cluster = self.cluster()
        password, stands_for_it = self.locker(cluster[1], "password").stdout.split()
        self.assertRegex(password, r"^[\w-]{43}$")
        self.assertEqual(stands_for_it, digest(password))
        cluster.write(OF_OPS + f"user made on {stands_for_it} ~* +@all\n")
        with cluster[1].client() as ops:
            self.assertEqual(ops.cmd("ACL", "LOAD"), b"OK")
        done = self.locker(cluster[1], "summary", LOCKER_AUTH=f"made:{password}")
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_a_user_that_was_made_can_log_in(self):
        cluster = self.cluster()
        done = self.locker(cluster[1], "password", "made")
        cluster.write(OF_OPS + done.stdout)
        with cluster[1].client() as ops:
            self.assertEqual(ops.cmd("ACL", "LOAD"), b"OK")
        password = done.stderr.split()[-1]
        done = self.locker(cluster[1], "summary", LOCKER_AUTH=f"made:{password}")
        self.assertEqual(done.returncode, 0, done.stderr)
        for wrong in ("two words", "a\nuser b on nopass", 32 * "x", "--asked"):
            done = self.locker(cluster[1], "password", wrong)
            self.assertEqual((done.returncode, done.stdout), (2, ""), done.stderr)

    def test_the_command_of_run_gets_no_password(self):
        node = self.cluster()[1]
        done = self.locker(node, "run", "deploy:run", "--", "env", LOCKER_AUTH=f"kit:{KIT}")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn("LOCKER_TOKEN=", done.stdout)
        self.assertNotIn("LOCKER_AUTH", done.stdout)
        self.assertNotIn(KIT, done.stdout)

    def test_run_names_an_empty_password(self) -> None:
        """As of an unset variable in ops:$PASSWORD."""
        node = self.cluster()[1]
        for verb in ("run", "elect"):
            done = self.locker(node, verb, "deploy:run", "--", "true", LOCKER_AUTH="kit:")
            self.assertEqual(done.returncode, 125, done.stderr)
            self.assertIn("the password or the name of --sni is empty", done.stderr)

    def test_a_password_from_a_pipe_lasts_for_all_terms(self):
        """As in `--passfile <(vault ...)`, which can be read once."""
        node = self.cluster()[1]
        reads, writes = os.pipe()
        os.write(writes, f"\ufeff{KIT}\r\n".encode())
        os.close(writes)
        candidate = subprocess.Popen(
            [LOCKER_CLI, "--node", node.address, "--user", "kit", "--passfile", f"/dev/fd/{reads}", "elect",
             "deploy:chief", "--ttl", "2s", "--", "sh", "-c", "echo $LOCKER_TOKEN; exec sleep 600"],
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, pass_fds=[reads])
        os.close(reads)
        self.addCleanup(put_away, candidate)
        first = int(candidate.stdout.readline())
        with node.client() as ops:
            ops.cmd("BREAK", "deploy:chief", "TOKEN", first)
        self.assertGreater(int(candidate.stdout.readline() or 0), first)
        candidate.terminate()
        candidate.communicate(timeout=60)

    def test_a_candidate_outlasts_a_new_password_file(self) -> None:
        """Danger: it exits for good because the file is empty for a moment. At the start that is a mistake."""
        node = self.cluster()[1]
        secret = pathlib.Path(self.path + ".secret")
        words = ("--timeout", "1s", "--user", "kit", "--passfile", str(secret), "elect", "deploy:chief", "--ttl", "3s",
                 "--", "sh", "-c", "echo $LOCKER_TOKEN; exec sleep 600")
        secret.write_text("wrong", encoding="ascii")
        self.assertEqual(self.locker(node, *words).returncode, 124)
        secret.write_text(KIT, encoding="ascii")
        candidate = subprocess.Popen([LOCKER_CLI, "--node", node.address, *words], stdout=subprocess.PIPE,
                                     stderr=subprocess.PIPE)
        self.addCleanup(put_away, candidate)
        first = int(candidate.stdout.readline())
        secret.write_text("", encoding="ascii")
        with node.client() as ops:
            ops.cmd("BREAK", "deploy:chief", "TOKEN", first)
        self.assertIn(b"still waiting", next(line for line in candidate.stderr if b"password" in line))
        secret.write_text(KIT, encoding="ascii")
        self.assertGreater(int(candidate.stdout.readline() or 0), first)
        candidate.terminate()
        candidate.communicate(timeout=60)

    def test_check_tells_who_would_go(self):
        cluster = self.cluster()
        other = self.path + ".other"
        with open(other, "w", encoding="ascii") as file:
            file.write(OF_OPS)
        with cluster[1].client("kit", KIT), cluster[1].client("kit", KIT):
            done = self.locker(cluster[1], "acl", "check", other, LOCKER_AUTH=f"ops:{OPS}")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertRegex(done.stdout, r": 2 of \d+ connections would be closed: 2 of kit\n")
        with open(other, "w", encoding="ascii") as file:
            file.write(OF_OPS + "\nuser x on ~*\n")
        wrong = self.locker(cluster[1], "acl", "check", other)
        self.assertEqual(wrong.returncode, 2)
        self.assertIn(f"{other}:3: user x is on and has no password", wrong.stderr)

    def test_check_says_whom_it_has_not_seen(self):
        """Danger: "0 would be closed" of a list that the node has cut short."""
        node = self.cluster(threads=1, output_limit="64K")[1]
        with contextlib.ExitStack() as crowd:
            for _ in range(200):
                crowd.enter_context(node.client("kit", KIT))
            done = self.locker(node, "acl", "check", self.path, LOCKER_AUTH=f"ops:{OPS}")
        self.assertEqual(done.returncode, 3, done.stderr)
        listed = int(re.search(r": 0 of (\d+) connections", done.stdout)[1])
        self.assertIn(int(re.search(r": (\d+) more connections were not checked", done.stderr)[1]) + listed,
                      range(201, 205))

    def test_top_marks_nodes_that_differ(self):
        cluster = self.cluster(2)
        nodes = ("--node", cluster.addresses(), "top", "--once", "--interval", "200ms")
        same = self.locker(cluster[1], *nodes, LOCKER_AUTH=f"ops:{OPS}")
        self.assertNotIn("other users", same.stdout)
        cluster.write(OF_OPS)
        with cluster[2].client() as ops:
            self.assertEqual(ops.cmd("ACL", "LOAD"), b"OK")
        other = self.locker(cluster[1], *nodes, LOCKER_AUTH=f"ops:{OPS}")
        self.assertIn("node 2: other users than node 1", other.stdout)


class AnotherFile(Guarded):
    def test_all_of_it_or_nothing(self):
        cluster = self.cluster(threads=2)
        with cluster[1].client() as ops, cluster[1].client("kit", KIT) as kit:
            before = ops.cmd("ACL", "LIST")
            for text, why in ((OF_OPS + "user kit on\n", ":2: user kit is on and has no password"),
                              ("", "no user is on"), (OF_OPS * 2, ":2: user ops is in line 1")):
                cluster.write(text)
                reply = ops.cmd("ACL", "LOAD")
                self.assertIsInstance(reply, RespError)
                self.assertIn(why, reply.text)
                self.assertEqual(ops.cmd("ACL", "LIST"), before)
                self.assertEqual(kit.cmd("PING"), b"PONG")
            os.unlink(self.path)
            self.assertIn("No such file", ops.cmd("ACL", "LOAD").text)
            self.assertIn("the users stay as they were", cluster[1].log())
        cluster.close()

    def test_sighup_closes_who_lost_the_right_and_no_lease(self):
        cluster = self.cluster(threads=2)
        node = cluster[1]
        stays = [node.client() for _ in range(8)]
        goes = [node.client("kit", KIT) for _ in range(8)]
        for client in stays + goes:
            self.addCleanup(client.close)
        token = goes[0].cmd("LOCK", "deploy:x", "kit", 60000)[1]
        goes[1].send("LOCK", "deploy:x", "other", 1000, "WAIT", 60000)
        node.wait_waiters(1)
        cluster.write(OF_OPS)
        node.send_signal(signal.SIGHUP)
        eventually(lambda: "8 connections closed" in node.log(), f"they are closed: {node.log()}")
        self.assertEqual(goes[1].read().word, "NOTREADY")
        self.assertTrue(all(client.at_end() for client in goes))
        self.assertEqual([client.cmd("PING") for client in stays], [b"PONG"] * 8)
        self.assertEqual(stays[0].cmd("HOLDER", "deploy:x")[3], token)
        with self.assertRaises(RespError):
            node.client("kit", KIT)
        cluster.close()

    def test_a_hundred_files_under_load(self):
        """Nobody who keeps the right is closed, whatever runs at that moment."""
        cluster = self.cluster(threads=2)
        clients = [cluster[1].client("kit", KIT) for _ in range(20)]
        self.addCleanup(lambda: [client.close() for client in clients])
        with cluster[1].client() as ops:
            for turn in range(100):
                cluster.write(OF_OPS + OF_KIT + f"user of-turn-{turn} on nopass\n")
                for number, client in enumerate(clients):
                    for words in (("LOCK", f"deploy:{number}", turn, 20000),
                                  ("RELEASE", f"deploy:{number}", turn)):
                        client.send(*words)
                self.assertEqual(ops.cmd("ACL", "LOAD"), b"OK")
                for client in clients:
                    for _ in range(2):
                        self.assertIsInstance(client.read(), list)
        self.assertNotRegex(cluster[1].log(), r"[1-9]\d* connections? closed")
        cluster.close()

    def test_a_password_is_replaced_under_a_lock_that_is_kept(self):
        """The old one and the new one are valid for a while; `run` reads the file at each connect."""
        cluster = self.cluster()
        secret = self.path + ".secret"
        with open(secret, "w", encoding="ascii") as file:
            file.write(KIT)
        run = subprocess.Popen(
            [LOCKER_CLI, "--node", cluster[1].address, "--user", "kit", "--passfile", secret, "run",
             "deploy:kept", "--ttl", "20s", "--", "sh", "-c", "read end"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.addCleanup(put_away, run)
        with cluster[1].client() as ops:
            token = eventually(lambda: ops.cmd("HOLDER", "deploy:kept"), "it is taken")[3]
            for users in (f"user kit on {digest(KIT)} {digest(NEW)} ~deploy:* +@lock\n",
                          f"user kit on {digest(NEW)} ~deploy:* +@lock\n"):
                cluster.write(OF_OPS + users)
                self.assertEqual(ops.cmd("ACL", "LOAD"), b"OK")
                with open(secret, "w", encoding="ascii") as file:
                    file.write(NEW)
            eventually(lambda: re.search(rb"cmd=extend user=kit .* password=1\b",
                                         ops.cmd("CLIENT", "LIST")),
                       "it has come back with the new password, and extends")
            self.assertEqual(ops.cmd("HOLDER", "deploy:kept")[3], token)
        self.assertEqual((run.communicate(b"\n")[1], run.returncode), (b"", 0))
        cluster.close()

    def test_turning_it_on_under_load(self):
        """From `default` who may do all, by names, to nobody without one."""
        with open(self.path, "w", encoding="utf-8") as file:
            file.write("user default on nopass ~* +@all\n" + OF_OPS + OF_KIT)
        cluster = self.cluster()
        with Client(cluster[1].address) as old, cluster[1].client() as ops:
            self.assertIsNotNone(old.cmd("LOCK", "deploy:x", "v", 20000))
            self.assertIn(b"user=default", ops.cmd("CLIENT", "LIST"))
            cluster.write("user default off\n" + OF_OPS + OF_KIT)
            self.assertEqual(ops.cmd("ACL", "LOAD"), b"OK")
            self.assertTrue(old.at_end())
            self.assertIsNotNone(ops.cmd("READ", "deploy:x"))
        cluster.close()

    def test_sighup_while_the_node_starts(self) -> None:
        """Danger: a user that was removed meanwhile stays, at this node alone."""
        cluster = self.cluster()
        node = cluster.add_node(start=False)
        cluster[1].pause()
        node.spawn()
        eventually(lambda: "who the members are" in node.log(), "it has read the users")
        cluster.write(OF_OPS)
        node.send_signal(signal.SIGHUP)
        eventually(lambda: "is starting" in node.log(), "it has the signal")
        cluster[1].resume()
        node.wait_ready()
        with Client(node.address) as client:
            eventually(lambda: "connections closed" in node.log(), "it reads them again")
            self.assertEqual(client.cmd("AUTH", "kit", KIT).word, "WRONGPASS")

    def test_pipes_are_not_read_again(self) -> None:
        """Danger: the node waits for a writer. It then makes no links, or takes no signals."""
        options = self.path + ".conf"
        with open(options, "w", encoding="ascii") as file:
            file.write("log-level info\n")
        node = self.cluster(config=options)[1]
        for path in self.path, options:
            os.unlink(path)
            os.mkfifo(path)
        node.send_signal(signal.SIGHUP)
        eventually(lambda: node.log().count("is no regular file") == 2, "both are refused")
        with node.client("kit", KIT) as client:
            self.assertEqual(client.cmd("PING"), b"PONG")


class Log(Guarded):
    def test_who_did_what_and_no_secret(self):
        cluster = self.cluster(2, log_level="debug")
        node = cluster[1]
        typed = "typed-in-the-wrong-place"
        with Client(node.address) as client:
            for words in (("AUTH", "kit", typed), ("AUTH", typed, "x"), ("AUTH", typed),
                          ("HELLO", 3, "AUTH", "kit", typed)):
                self.assertEqual(client.cmd(*words).word, "WRONGPASS")
        with node.client("kit", KIT) as kit, node.client() as ops:
            kit.cmd("CLIENT", "SETNAME", "machine")
            token = kit.cmd("LOCK", "deploy:x", "v", 20000)[1]
            with cluster[2].client() as elsewhere:
                self.assertEqual(elsewhere.cmd("HOLDER", "deploy:x", "QUORUM")[11], b"kit/machine")
            ops.cmd("BREAK", "deploy:x", "TOKEN", token)
            ops.cmd("SETNODES", "MASTERS", 1, 2)
            ops.cmd("ACL", "SETUSER", "kit", ">" + typed)
            info = ops.cmd("INFO", "locker")
        self.assertIn(b"acl_access_denied_auth:4\r\n", info)
        log = node.log()
        self.assertRegex(log, r"user ops, client [\d.]+:\d+, breaks lock deploy:x")
        self.assertRegex(log, r"user ops, client [\d.]+:\d+: asks for SETNODES")
        self.assertEqual(log.count("login refused"), 1, log)
        for secret in (typed, OPS, KIT, digest(OPS)[1:], digest(KIT)[1:]):
            self.assertNotIn(secret, log)
        cluster.close()


class Start(Guarded):
    def test_a_wrong_file_is_refused_with_its_line(self):
        with open(self.path, "a", encoding="utf-8") as file:
            file.write("user x on >secret\n")
        cluster = GuardedCluster(1, start=False, acl_file=self.path)
        self.addCleanup(cluster.abandon)
        cluster[1].spawn()
        self.assertEqual(cluster[1].wait_exit(), 2, "systemd does not start it again for ever")
        self.assertIn(f"{self.path}:4: this file holds no passwords", cluster[1].log())
        self.assertNotIn("secret", cluster[1].log())

    def test_a_check_of_the_options_reads_it(self):
        """So `systemctl reload` fails where it is wrong."""
        check = [LOCKERD, "--check-config", "--acl-file", self.path]
        done = subprocess.run(check, capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        with open(self.path, "a", encoding="utf-8") as file:
            file.write("user x on\n")
        done = subprocess.run(check, capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual((done.returncode, done.stdout), (2, ""))
        self.assertIn(f"{self.path}:4: user x is on and has no password", done.stderr)

    def test_without_users_all_is_as_before(self):
        with Cluster(1) as cluster, Client(cluster[1].address) as client:
            self.assertIsNotNone(client.cmd("LOCK", "k", "v", 1000))
            self.assertEqual(client.cmd("AUTH", "default", "x"), b"OK")
            self.assertIn(b"open:none\r\n", client.cmd("INFO", "locker"))
            self.assertNotIn("warn", cluster[1].log())
        status = subprocess.run(
            [LOCKER_CLI, "--node", "127.0.0.1:1", "--json", "acl", "check", self.path],
            capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(status.returncode, 2, status)
        status = subprocess.run([LOCKER_CLI, "--json", "acl", "check", self.path],
                                capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(json.loads(status.stdout)["reply"]["users"], 2)


if __name__ == "__main__":
    main()
