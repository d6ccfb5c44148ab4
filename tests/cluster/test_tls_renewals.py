#!/usr/bin/env python3
"""Files for TLS that are renewed badly, or come through pipes: holders and waiters keep what they have."""
import os
import pathlib
import re
import signal
import subprocess

from certs import FAR_AHEAD, LONG_AGO, Certs
from harness import LOCKER_CLI, LOCKERD, eventually, main, put_away
from shells import Shell
from test_library import PROGRAMS
from test_tls_clients import OWN_HOST, TlsCase


class Renewals(TlsCase):
    certs_words = ("--client", "ci")

    def start(self, **options: str) -> None:
        self.node = self.cluster(threads=1, **options)[1]

    def start_asking(self, **options: str) -> None:
        self.start(tls_clients="require", tls_cacert=self.certs.join("clients.crt", self.certs("ca.crt")), **options)

    def reload(self) -> str:
        """What the node logs about it."""
        known = len(self.node.log())
        self.node.send_signal(signal.SIGHUP)
        eventually(lambda: re.search("crt read again|stays in force", self.node.log()[known:]), "it is read")
        return self.node.log()[known:]

    def spawn(self, *words: str, **files: str) -> subprocess.Popen[str]:
        files = {"cacert": "ca.crt", "cert": "ci.crt", "key": "ci.key", **files}
        options = [word for option, name in files.items() for word in (f"--{option}", self.certs(name))]
        process = subprocess.Popen([LOCKER_CLI, "--node", self.node.tls_address, *options, *words], text=True,
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.addCleanup(put_away, process)
        return process

    def complaint(self, *words: str, **files: str) -> str:
        """Of a new client; empty if it is served."""
        process = self.spawn(*words, "nodes", **files)
        errors = process.communicate(timeout=30)[1]
        self.assertEqual(process.returncode == 0, errors == "", errors)
        return errors

    def hold(self, **files: str) -> subprocess.Popen[str]:
        run = self.spawn("run", "job", "--ttl", "20s", "--", "sh", "-c", "echo held; read end", **files)
        self.assertEqual(run.stdout.readline(), "held\n")
        return run

    def hold_by_library(self, cacert: str = "ca.crt", key: str = "ci.key") -> Shell:
        """The program locker hands the library no pipe, but a copy."""
        variables = {"LOCKER_CACERT": self.certs(cacert), "TLS_CERT": self.certs("ci.crt"), "TLS_KEY": self.certs(key)}
        shell = Shell(self, [os.path.join(PROGRAMS, "lock_shell"), self.node.tls_address, "other", "20000"],
                      env={**os.environ, **variables})
        self.assertEqual(shell.ask("take 0"), "OK")
        return shell

    def assertReconnects(self, run: subprocess.Popen[str]) -> None:
        with self.node.client() as admin:
            own = admin.cmd("CLIENT", "ID")
            for number in set(map(int, re.findall(rb"(?m)^id=(\d+)", admin.cmd("CLIENT", "LIST")))) - {own}:
                admin.cmd("CLIENT", "KILL", "ID", number)
            self.assertEqual((run.communicate("\n", timeout=30)[1], run.returncode), ("", 0))
            self.assertIsNone(admin.cmd("READ", "job"))

    def pipe(self, name: str) -> str:
        """Gives the content of that file once."""
        path = self.certs(name + ".pipe")
        while os.path.exists(path):
            path += "+"
        os.mkfifo(path)
        self.addCleanup(put_away, subprocess.Popen(["cp", self.certs(name), path]))
        return path

    def install(self, name: str, signer: Certs, *chain: Certs) -> None:
        self.certs.join(f"{name}.crt", signer(f"{name}.crt"), *(ca("ca.crt") for ca in chain))
        self.certs.join(f"{name}.key", signer(f"{name}.key"))

    def test_a_node_keeps_its_chain_until_the_next_is_whole(self) -> None:
        first, second = (self.certs.intermediate(self, name, "--node", OWN_HOST) for name in ("first", "second"))
        self.install("node", first, first)
        self.start()
        for broken in (first,), (second, first):
            self.install("node", *broken)
            self.assertIn("take the full chain", self.reload())
            self.assertEqual(self.complaint(), "")
        self.install("node", second, second)
        self.assertIn("read again", self.reload())
        self.assertEqual(self.complaint(), "")

    def test_the_upper_of_two_intermediates_stays_too(self) -> None:
        upper = self.certs.intermediate(self, "upper", days=10)
        lower = upper.intermediate(self, "lower", "--node", OWN_HOST)
        self.install("node", lower, lower, upper)
        self.start()
        self.install("node", lower, lower)
        self.assertIn("take the full chain", self.reload())
        self.assertEqual(self.complaint(), "")

    def test_a_ca_that_would_end_the_chain_early_may_leave_it(self) -> None:
        crossed = self.certs.intermediate(self, "crossed", days=2)
        lower = crossed.intermediate(self, "lower", "--node", OWN_HOST)
        self.install("node", lower, lower, crossed)
        self.start()
        self.install("node", lower, lower)
        self.assertRegex(self.reload(), r"(?s)^(?!.*full chain).*read again")

    def test_a_certificate_that_stays_keeps_the_chain_that_it_had_from_cacert(self) -> None:
        sub = self.certs.intermediate(self, "sub", "--node", OWN_HOST)
        self.install("node", sub)
        self.start(tls_clients="ask", tls_cacert=self.certs.join("clients.crt", self.certs("ca.crt"), sub("ca.crt")))
        self.certs.join("clients.crt", self.certs("ca.crt"))
        for wrong in "ci.key", "ca.key":
            self.certs.replace("node.key", self.certs(wrong))
            self.assertIn("no key for the certificate", self.reload())
            self.assertEqual(self.complaint(), "")

    def test_a_ca_that_has_ended_is_named(self) -> None:
        """Danger: the operator renews a certificate of the node that is good."""
        self.start()
        self.certs.make_dated("old", *LONG_AGO)
        pathlib.Path(self.certs("ca.ext")).write_text("basicConstraints=critical,CA:TRUE\n")
        self.certs.openssl("ca", "-batch", "-config", "dated.cnf", "-ss_cert", "ca.crt", "-selfsign", "-notext",
                           "-extfile", "ca.ext",
                           "-startdate", LONG_AGO[0], "-enddate", LONG_AGO[1], "-out", "ended.crt")
        self.assertIn("that of its CA has expired", self.complaint(cacert="ended.crt"))

    def test_a_root_may_leave_the_chain(self) -> None:
        leaf = self.certs.join("leaf.crt", self.certs("node.crt"))
        self.install("node", self.certs, self.certs)
        self.start()
        self.certs.join("node.crt", leaf)
        self.assertRegex(self.reload(), r"(?s)^(?!.*full chain).*read again")

    def test_a_holder_shows_its_new_certificate_with_the_old_chain(self) -> None:
        sub = self.certs.intermediate(self, "sub", "--client", "ci", "--client", "next")
        self.install("ci", sub, sub)
        users = pathlib.Path(self.certs("users.acl"))
        text = "user default on nopass ~* +@admin +@read +@watch\nuser ci on cert=%s ~* +@all\n"
        users.write_text(text % "ci")
        self.start_asking(acl_file=str(users))
        run = self.hold()
        for kind in "crt", "key":
            self.certs.replace(f"ci.{kind}", sub(f"next.{kind}"))
        users.write_text(text % "next")
        self.reload()
        self.assertReconnects(run)

    def test_a_revocation_does_not_wait_for_the_certificate_of_the_node(self) -> None:
        self.certs.make("--client", "gone", "--client", "kept", "--revoke", "gone")
        self.start_asking(tls_crl=self.certs("ca.crl"))
        self.certs.make_dated("node", *FAR_AHEAD)
        self.certs.make("--revoke", "ci")
        self.assertRegex(self.reload(), "is not good now.*; only the certificate that was read before stays in force")
        self.assertIn("revoked", self.complaint())
        self.assertEqual(self.complaint(cert="kept.crt", key="kept.key"), "")

    def test_a_revocation_does_not_wait_for_a_certificate_that_is_no_file(self) -> None:
        self.certs.make("--client", "gone", "--revoke", "gone")
        self.start_asking(tls_crl=self.certs("ca.crl"))
        self.certs.make("--revoke", "ci")
        os.unlink(self.certs("node.crt"))
        os.mkdir(self.certs("node.crt"))
        self.reload()
        self.assertIn("revoked", self.complaint())

    def test_the_log_names_a_bad_ca_beside_a_bad_certificate(self) -> None:
        self.start_asking()
        self.certs.replace("node.key", self.certs("ci.key"))
        self.certs.replace("clients.crt", self.certs("ci.key"))
        self.assertRegex(self.reload(), r"clients\.crt.*stay as they were")

    def test_a_list_is_no_ca_and_counts_only_as_tls_crl(self) -> None:
        self.certs.make("--client", "gone", "--revoke", "gone")
        self.certs.age_list()
        self.start_asking()
        self.certs.join("clients.crt", self.certs("ca.crl"))
        self.assertIn("no certificate of a CA", self.reload())
        self.certs.join("clients.crt", self.certs("ca.crt"), self.certs("ca.crl"))
        self.assertIn("name that file in tls-crl", self.reload())
        self.assertEqual(self.complaint(), "")
        self.assertNotIn("it still counts", self.node.log())

    def test_a_waiter_stays_when_its_certificate_opens_no_new_connection(self) -> None:
        """Danger: the library takes the refusal of its pulse for the death of the node."""
        self.start_asking()
        stranger = Certs(self)
        with self.node.client() as holder:
            self.granted(holder.cmd("LOCK", "job", "first", 60000))
            waiter = self.spawn("run", "job", "--wait", "50s", "--", "echo", "served")
            self.node.wait_waiters(1)
            self.certs.join("clients.crt", stranger("ca.crt"))
            self.reload()
            eventually(lambda: self.node.info("tls_handshakes_failed") >= 2, "two pulses are refused")
            holder.cmd("RELEASE", "job", "first")
        self.assertEqual(waiter.communicate(timeout=30)[0], "served\n")

    def test_a_pipe_is_not_opened_twice(self) -> None:
        self.start_asking()
        run = self.hold(key=self.pipe("ci.key"))
        shell = self.hold_by_library(key=self.pipe("ci.key"))
        self.certs.join("ca.crt", self.certs("ca.crt"))
        self.assertReconnects(run)
        self.assertEqual(shell.ask("release"), "OK")

    def test_pipes_serve_all_clients_of_one_program(self) -> None:
        """`nodes check` has one for each address, `elect` for each term, and `run` a new one after Ctrl-Z."""
        cluster = self.cluster(3, threads=1, tls_clients="require", tls_cacert=self.certs("ca.crt"))
        self.node = cluster[1]
        nodes = ",".join(node.tls_address for node in cluster.nodes)
        check = self.spawn("--node", nodes, "nodes", "check", "--wait", "25s",
                           cacert=self.pipe("ca.crt"), cert=self.pipe("ci.crt"), key=self.pipe("ci.key"))
        self.assertIn("may stop", check.communicate(timeout=30)[0])

    def test_a_pipe_that_is_empty_or_too_long_is_named(self) -> None:
        self.start()
        for size, reason in (0, "it is empty"), (17 << 20, "it has more than 16 MiB"):
            pathlib.Path(self.certs("bad")).write_bytes(b"x" * size)
            path = self.pipe("bad")
            self.assertIn(f"{path}: {reason}", self.complaint(cacert=path))

    def test_one_pipe_for_certificate_and_key_is_refused(self) -> None:
        self.start()
        both = self.pipe("ci.crt")
        self.assertIn("a pipe each", self.complaint(cert=both, key=both))

    def test_files_are_renewed_beside_a_pipe(self) -> None:
        self.start_asking()
        other = Certs(self, "--client", "ci")
        run = self.hold(cacert=self.pipe("ca.crt"))
        shell = self.hold_by_library(cacert=self.pipe("ca.crt"))
        self.install("ci", other)
        self.certs.join("clients.crt", other("ca.crt"))
        self.reload()
        self.assertReconnects(run)
        self.assertEqual(shell.ask("release"), "OK")

    def test_a_ca_that_is_no_root_is_called_so(self) -> None:
        sub = self.certs.intermediate(self, "sub", "--node", OWN_HOST, "--peer", "1.prod")
        self.install("node", sub)
        self.start()
        self.assertIn("add the root", self.complaint(cacert=sub("ca.crt")))
        pathlib.Path(sub("conf")).write_text(
            f"id 1\ncluster prod\npeer-cert {sub('1.prod.locker.crt')}\npeer-key {sub('1.prod.locker.key')}\n"
            f"peer-cacert {sub('ca.crt')}\n")
        done = subprocess.run([LOCKERD, "--check-config", sub("conf")], capture_output=True, text=True, timeout=30)
        self.assertIn("is no root", done.stderr)

    def test_a_name_may_end_with_the_dot_of_the_root(self) -> None:
        self.start()
        self.assertEqual(self.complaint("--sni", "localhost."), "")

    def test_an_address_of_one_byte_is_not_read_as_sixteen(self) -> None:
        self.certs.make_dated("node", "20200101000000Z", FAR_AHEAD[0], alternative="DER:300387010a")
        self.start()
        self.assertIn("but nobody", self.complaint())


if __name__ == "__main__":
    main()
