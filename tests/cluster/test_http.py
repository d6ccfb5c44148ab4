#!/usr/bin/env python3
"""--http: metrics, probes and the page, over real nodes; and clients that are slow, silent or wrong."""
import contextlib
import hashlib
import http.client
import json
import os
import re
import select
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time
import unittest

import browser
import metrics_text
from harness import (LOCKER_CLI, LOCKERD, Cluster, TestCase, as_map, background, eventually, free_address,
                     main)
from networks import ProxiedCluster

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
MONITORING = os.path.join(ROOT, "tools", "monitoring")
PROMTOOL = shutil.which("promtool")
NOT_HERE = "built without libmicrohttpd"


def has_http():
    """Can this lockerd do it at all?"""
    done = subprocess.run([LOCKERD, "--check-config", "--http", "7701"], capture_output=True,
                          text=True, timeout=60, check=False)
    return NOT_HERE not in done.stderr


def get(address, path, method="GET", source=None, headers=None):
    """(status, headers, text)"""
    host, port = address.rsplit(":", 1)
    connection = http.client.HTTPConnection(host, int(port), timeout=30,
                                            source_address=source and (source, 0))
    try:
        connection.request(method, path, headers=headers or {})
        answer = connection.getresponse()
        return answer.status, answer.headers, answer.read().decode()
    finally:
        connection.close()


def scrape(node):
    """{(name, labels as text): value}"""
    status, headers, text = get(node.options["http"], "/metrics")
    assert status == 200, text
    assert headers["Content-Type"].startswith("text/plain; version=0.0.4"), headers
    return {(s.name, ",".join(f"{k}={v}" for k, v in s.labels.items())): s.value
            for s in metrics_text.parse(text)}


def give_http(cluster):
    """Each node an address, before it starts."""
    for number in (1, 2, 3):
        cluster[number].options["http"] = free_address()


def promtool(*words, text=None):
    """Complains where promtool does."""
    done = subprocess.run([PROMTOOL, *words], input=text, capture_output=True, text=True,
                          timeout=120, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


@unittest.skipUnless(has_http(), NOT_HERE)
class Http(TestCase):
    """Three nodes of two threads."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, start=False, threads=2)
        give_http(cls.cluster)
        cls.cluster.start()
        cls.cluster.wait_active()

    @classmethod
    def tearDownClass(cls):
        cls.cluster.close()

    def address(self, number=1):
        return self.cluster[number].options["http"]

    def ready(self, number=1):
        return eventually(lambda: get(self.address(number), "/ready")[0] == 200, "it is ready")

    def test_metrics_count(self):
        self.ready()
        with self.cluster[1].client() as client:
            before = scrape(self.cluster[1])
            for i in range(3):
                client.cmd("LOCK", f"metrics:{i}", "me", 30000)
            client.cmd("LOCK", "metrics:0", "other", 30000)
            time.sleep(0.1)
            client.cmd("RELEASE", "metrics:0", "me")
            client.cmd("LOCK", "metrics:0", "third", 30000, "WAIT", 5000)
            after = scrape(self.cluster[1])
        grown = {key: after[key] - before[key] for key in after if key in before}
        for name, labels, by in (
                ("locker_locks_granted_total", "", 4), ("locker_locks_refused_total", "", 1),
                ("locker_locks_released_total", "", 1), ("locker_lock_grant_seconds_count", "", 3),
                ("locker_lock_wait_seconds_count", "", 1), ("locker_lock_hold_seconds_count", "", 1)):
            self.assertEqual(grown[name, labels], by, name)
        self.assertGreaterEqual(grown["locker_lock_hold_seconds_sum", ""], 0.1)
        self.assertEqual(after["locker_node_info", "cluster=test,node=1,role=master"], 1)
        self.assertEqual((after["locker_ready", ""], after["locker_probe_success", ""]), (1, 1))
        self.assertEqual({labels for name, labels in after if name == "locker_peer_up"},
                         {"peer=2", "peer=3"})

    def test_metrics_cover_stats(self):
        """Whoever adds a counter to STATS decides what it is called here."""
        with open(os.path.join(ROOT, "src", "http", "metrics.c"), encoding="utf-8") as file:
            rows = set(re.findall(r'^\t\{"([a-z_]+)",', file.read(), re.M))
        with self.cluster[1].client() as client:
            stats = as_map(client.cmd("STATS"))
        numbers = {name.decode() for name, value in stats.items() if isinstance(value, int)}
        self.assertEqual(numbers - rows, set())

    @unittest.skipUnless(PROMTOOL, "no promtool (tools/install_deps web installs it)")
    def test_metrics_please_promtool(self):
        promtool("check", "metrics", text=get(self.address(), "/metrics")[2])

    def test_other_paths_and_methods(self):
        for path, method, status in (
                ("/nothing", "GET", 404), ("/metrics/", "GET", 404), ("/", "POST", 405),
                ("/metrics", "DELETE", 405), ("/", "HEAD", 200), ("/metrics", "HEAD", 200),
                ("/locks.json?cursor=x", "GET", 400), ("/locks.json?cursor=" + "9" * 30, "GET", 400),
                ("/locks.json?cursor=" + "9" * 15, "GET", 400),
                ("/locks.json?prefix=" + "k" * 513, "GET", 400)):
            self.assertEqual(get(self.address(), path, method)[0], status, (method, path))
        status, headers, text = get(self.address(), "/")
        self.assertEqual(status, 200)
        self.assertIn("default-src 'none'", headers["Content-Security-Policy"])
        # One page, nothing from elsewhere.
        self.assertEqual(re.findall(r'(?:src|href)="(?!/|data:)[^"]*"|https?://', text), [])

    def test_a_lock_is_found_by_its_name(self):
        """Also where others would have to be looked through first."""
        key = 'a"\n\x00<b>\xff'.encode("latin-1")
        with self.cluster[1].client() as client:
            client.cmd("LOCK", key, b"<i>\xc3\xa9</i>", 30000)
        status, _, text = get(self.address(), "/locks.json?prefix=a%22%0A%00%3Cb%3E%FF")
        found = json.loads(text)
        self.assertEqual(status, 200)
        self.assertEqual(found["exact"]["key"], key.decode("latin-1"))
        self.assertEqual(found["exact"]["value"], "<i>\xe9</i>")
        self.assertEqual(json.loads(get(self.address(), "/locks.json?prefix=none")[2])["exact"], None)

    def test_answers_after_all_its_connections_have_ended_at_once(self) -> None:
        """While it is full the library does not look at its port. A probe would end a healthy node."""
        host, port = self.address().rsplit(":", 1)
        net, last = host.rsplit(".", 1)
        silent = [socket.create_connection((host, int(port)), 60, (f"{net}.{int(last) ^ (2 + i % 2)}", 0))
                  for i in range(32)]
        time.sleep(0.2)
        silent[0].sendall(b"G")  # a run of the library while it is full
        time.sleep(0.2)
        self.cluster[1].pause()
        for sock in silent:
            sock.close()
        self.cluster[1].resume()
        time.sleep(0.2)
        self.assertEqual(get(self.address(), "/health")[0], 200)

    def test_slow_clients_keep_nobody_away(self):
        """More silent connections than there may be, and one that sends a byte now and then: another
        address is served meanwhile, and so is who wants a lock. Then the node closes them all."""
        host, port = self.address().rsplit(":", 1)
        elsewhere = host.rsplit(".", 1)[0] + "." + str(int(host.rsplit(".", 1)[1]) ^ 1)
        for _ in range(3):  # a machine that stood still for long has closed them before
            silent = [socket.create_connection((host, int(port)), timeout=60) for _ in range(40)]
            self.assertEqual(get(self.address(), "/health", source=elsewhere)[0], 200)
            if not select.select(silent[:1], [], [], 0)[0]:  # the first one is open still
                break
            for sock in silent:
                sock.close()
        else:
            self.fail("another address is served only when the silent clients are gone")
        try:
            with self.cluster[1].client() as client:
                self.assertIsNotNone(client.cmd("LOCK", "beside", "me", 1000))

            def sends_slowly():
                try:
                    for byte in b"GET /metrics HTTP/1.1\r\nX: " + 100 * b"x":
                        silent[0].sendall(bytes([byte]))
                        time.sleep(1)
                except OSError:
                    return True
                return False

            join = background(sends_slowly)
            for sock in silent[1:]:
                try:
                    self.assertEqual(sock.recv(4096), b"")
                except ConnectionResetError:
                    pass
            self.assertTrue(join(timeout=120))
        finally:
            for sock in silent:
                sock.close()
        self.assertEqual(get(self.address(), "/health")[0], 200)

    def test_health_and_ready_without_a_majority(self):
        self.ready()
        try:
            for number in (2, 3):
                self.cluster[number].pause()
            status, _, text = eventually(
                lambda: (answer := get(self.address(), "/ready"))[0] == 503 and answer, "it is noticed")
            self.assertIn("1 of 3 masters vote, and 2 are needed", text)
            self.assertEqual(get(self.address(), "/health")[0], 200)
            self.assertEqual(scrape(self.cluster[1])["locker_probe_success", ""], 0)
        finally:
            for number in (2, 3):
                self.cluster[number].resume()
        self.ready()

    def test_rolling_restart(self):
        """The only errors are those of the node that is down, and each node is ready again."""
        errors, stop = [], threading.Event()
        restarted = []

        def scrape_all():
            scrapes = 0
            while not stop.is_set():
                for number in (1, 2, 3):
                    down = list(restarted)
                    try:
                        scrape(self.cluster[number])
                        scrapes += 1
                    except (OSError, http.client.HTTPException, AssertionError) as error:
                        if number not in down + restarted:
                            errors.append((number, repr(error)))
                time.sleep(0.02)
            return scrapes

        join = background(scrape_all)
        try:
            for number in (1, 2, 3):
                self.ready(number)
                restarted.append(number)
                self.cluster[number].terminate()
                self.cluster[number].start()
                # From here on it answers, long before it votes.
                eventually(lambda n=number: get(self.address(n), "/metrics")[0] == 200, "metrics again")
                restarted.remove(number)
                self.ready(number)
        finally:
            stop.set()
        self.assertGreater(join(), 10)
        self.assertEqual(errors, [])


@unittest.skipUnless(has_http(), NOT_HERE)
class Start(TestCase):
    """Before and without a node that runs."""

    def test_health_while_it_looks_for_its_cluster(self):
        """--join waits for as long as it takes: whoever probes must not end it meanwhile."""
        address = free_address()
        process = subprocess.Popen(
            [LOCKERD, "--id", "4", "--join", free_address(), "--ephemeral", "--listen", free_address(),
             "--peer-listen", free_address(), "--http", address], stderr=subprocess.PIPE, text=True)
        try:
            def answer(path):
                try:
                    return get(address, path)
                except OSError:
                    return None
            self.assertEqual(eventually(lambda: answer("/health"), "it answers")[::2],
                             (200, "this node is starting\n"))
            self.assertEqual(answer("/ready")[::2], (503, "not ready: this node is starting\n"))
            self.assertEqual(answer("/metrics")[0], 503)
        finally:
            process.terminate()
            process.communicate(timeout=60)
        self.assertEqual(process.returncode, 0)

    def test_ready_promises_no_vote_at_the_end_of_the_quarantine(self) -> None:
        """After a crash of all masters the wait for the forgotten leases follows."""
        with Cluster(3, start=False, max_lease=600000, attempt_time=20000) as cluster:
            node = cluster[1]
            node.start(http=(address := free_address()), new_cluster=False)

            def bound() -> re.Match[str] | None:
                return re.search(r"in all after (\d+) s at most", get(address, "/ready")[2])
            self.assertGreater(int(eventually(bound, "a bound")[1]), 300)

    def test_not_ready_while_votes_come_too_late(self) -> None:
        """Danger: a balancer keeps a node that grants nothing, and the next master is stopped."""
        with ProxiedCluster(3, threads=2, attempt_time=500) as cluster:
            give_http(cluster)
            cluster.start()

            def await_ready(number: int, status: int, words: str) -> None:
                address = cluster[number].options["http"]
                eventually(lambda: (got := get(address, "/ready"))[0] == status and words in got[2], words)

            await_ready(3, 200, "3 of 3 masters vote")
            links = [(3, 1), (3, 2), (1, 3), (2, 3)]
            cluster.rule(links, {"delay": [700, 700]})
            await_ready(3, 503, "1 of 3 masters vote, and 2 are needed; the links to 2 more are too slow")
            await_ready(1, 200, "2 of 3 masters vote")
            cluster.rule(links, {"delay": [0, 0]})
            await_ready(3, 200, "3 of 3 masters vote")

    def test_the_probe_of_a_far_node_counts_although_it_takes_longer_than_a_scrape(self) -> None:
        """Danger: the alert says that the node grants nothing, while its clients get their locks."""
        with ProxiedCluster(3) as cluster:
            give_http(cluster)
            cluster.start()
            cluster.rule([(3, 1), (3, 2)], {"delay": [280, 280]})

            def probe() -> tuple[float, bool]:
                metrics = scrape(cluster[3])
                return metrics["locker_probe_success", ""], metrics["locker_probe_duration_seconds", ""] > 0.5

            eventually(lambda: probe() == (1, True), "a slow success")
            cluster.cut([(3, 1), (3, 2)], "drop")
            eventually(lambda: probe()[0] == 0, "a failure")

    def test_metrics_and_programs_name_a_late_master(self) -> None:
        """Danger: all three masters look well, and two of them have no third to rely on."""
        with ProxiedCluster(3, threads=2, attempt_time=500) as cluster:
            give_http(cluster)
            cluster.start()

            def warnings() -> tuple[float | None, bool, bool]:
                nodes, top = (subprocess.run([LOCKER_CLI, "--node", cluster[1].address, *words], capture_output=True,
                                             text=True, timeout=60, check=True).stdout
                              for words in (["nodes"], ["top", "--once", "--interval", "100ms"]))
                return (scrape(cluster[1]).get(("locker_peer_late", "peer=3")),
                        "node 3: its link is too slow" in nodes, "node 1: links too slow or silent, from 3" in top)

            for delay_ms, expected in ((0, (0, False, False)), (700, (1, True, True)), (0, (0, False, False))):
                cluster.rule([(3, 1), (1, 3)], {"delay": [delay_ms, delay_ms]})
                eventually(lambda wanted=expected: warnings() == wanted, f"the warnings are {expected}")

    def test_a_replica_with_a_full_disk_blames_no_master(self) -> None:
        with Cluster(3) as cluster:
            address = free_address()
            replica = cluster.add_node(http=address)
            self.assertEqual(cluster.set_nodes_at_last((1, 2, 3), (4,)), b"OK")
            replica.break_disk()
            with cluster[1].client() as operator:
                operator.send("SETNODES", "MASTERS", 1, 2)  # waits for the replica
                eventually(lambda: "lacks the latest configuration" in get(address, "/ready")[2], "it says why")
            eventually(lambda: scrape(replica)["locker_state_file_errors_total", ""] > 0, "it has noticed")
            self.assertEqual(scrape(replica)["locker_lacking_seconds", ""], 0)
            replica.mend_disk()

    def test_not_ready_while_it_stops(self):
        """A master with a young lock lingers, here for 17 s. A load balancer is to know at once."""
        with Cluster(3, start=False, attempt_time=10000) as cluster:
            give_http(cluster)
            cluster.start()
            address = cluster[1].options["http"]
            with cluster[1].client() as client:
                self.granted(client.cmd("LOCK", "k", "v", 60000))
            cluster[1].send_signal(signal.SIGTERM)
            _, _, text = eventually(lambda: (answer := get(address, "/ready"))[0] == 503 and answer, "it is noticed")
            self.assertEqual(text, "not ready: this node is stopping\n")
            self.assertEqual(get(address, "/health")[0], 200)
            with cluster[2].client() as client:
                self.granted(client.cmd("RELEASE", "k", "v"))
            self.assertEqual(cluster[1].wait_exit(), 0)

    def test_it_stops_in_good_order_while_requests_wait(self) -> None:
        """Danger: libmicrohttpd aborts at its end if a connection is suspended."""
        def poll(address: str) -> None:
            with contextlib.suppress(OSError, http.client.HTTPException):
                for _ in range(1000):
                    get(address, "/ready")

        address = free_address()
        with Cluster(1, http=address) as cluster:
            pollers = [background(poll, address) for _ in range(3)]
            for _ in range(2):
                get(address, "/ready")
            self.assertEqual(cluster[1].terminate(), 0)
            for join in pollers:
                join()

    def test_address_in_use(self):
        with socket.create_server((free_address().split(":")[0], 0)) as taken:
            address = f"{taken.getsockname()[0]}:{taken.getsockname()[1]}"
            done = subprocess.run(
                [LOCKERD, "--ephemeral", "--new-cluster", "--listen", free_address(), "--peer-listen",
                 free_address(), "--http", address], capture_output=True, text=True, timeout=60,
                check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn(f"--http: {address} is in use", done.stderr)


class Monitoring(TestCase):
    """tools/monitoring names metrics that exist, in queries that parse."""

    @staticmethod
    def known():
        with open(os.path.join(ROOT, "src", "http", "metrics.c"), encoding="utf-8") as file:
            names = set(re.findall(r'"(locker_[a-z_]+)', file.read()))
        return names | {name + end for name in names if name.startswith("locker_lock_")
                        for end in ("_bucket", "_sum", "_count")}

    @staticmethod
    def queries():
        """(where, query) of the dashboard."""
        with open(os.path.join(MONITORING, "dashboard.json"), encoding="utf-8") as file:
            dashboard = json.load(file)
        return [(panel["title"], target["expr"]) for panel in dashboard["panels"]
                for target in panel.get("targets", [])]

    def test_every_metric_exists(self):
        known = self.known()
        texts = self.queries()
        self.assertGreater(len(texts), 20)
        for name in ("alerts.yml", "alerts_test.yml"):
            with open(os.path.join(MONITORING, name), encoding="utf-8") as file:
                texts.append((name, file.read()))
        for where, text in texts:
            self.assertEqual(set(re.findall(r"\blocker_[a-z_]+", text)) - known, set(), where)

    def test_the_figures_of_now_are_not_the_last_ones_seen(self) -> None:
        """Danger: all nodes are dead, and the dashboard says for an hour that three are ready."""
        with open(os.path.join(MONITORING, "dashboard.json"), encoding="utf-8") as file:
            figures = [panel for panel in json.load(file)["panels"] if panel["type"] == "stat"]
        self.assertEqual({target.get("instant") for panel in figures for target in panel["targets"]}, {True})

    def test_every_alert_has_its_remedy(self):
        with open(os.path.join(MONITORING, "README.md"), encoding="utf-8") as file:
            manual = file.read()
        with open(os.path.join(MONITORING, "alerts.yml"), encoding="utf-8") as file:
            alerts = re.findall(r"alert: (\w+)", file.read())
        self.assertGreater(len(alerts), 10)
        self.assertEqual([alert for alert in alerts if f"| `{alert}` |" not in manual], [])

    @unittest.skipUnless(PROMTOOL, "no promtool (tools/install_deps web installs it)")
    def test_promtool_takes_rules_and_queries(self):
        promtool("check", "rules", os.path.join(MONITORING, "alerts.yml"))
        promtool("test", "rules", os.path.join(MONITORING, "alerts_test.yml"))
        rules = [{"record": f"panel:{i}", "expr": expr.replace("$__rate_interval", "1m")}
                 for i, (_, expr) in enumerate(self.queries())]
        path = os.path.join(os.environ.get("TMPDIR", "/tmp"), f"locker-queries-{os.getpid()}.json")
        try:
            with open(path, "w", encoding="utf-8") as file:  # JSON is YAML, too
                json.dump({"groups": [{"name": "dashboard", "rules": rules}]}, file)
            promtool("check", "rules", path)
        finally:
            os.remove(path)


@unittest.skipUnless(has_http(), NOT_HERE)
class Users(TestCase):
    """A node that asks clients who they are, and shows itself to anybody."""

    def test_names_and_no_more(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        users = os.path.join(folder.name, "users.acl")
        with open(users, "w", encoding="ascii") as file:
            file.write(f"user ops on #{hashlib.sha256(b'secret').hexdigest()} ~* +@all\n")
        with Cluster(1, start=False, acl_file=users) as cluster:
            address = cluster[1].options["http"] = free_address()
            cluster[1].start()
            eventually(lambda: get(address, "/ready")[0] == 200, "it is ready")
            with cluster[1].client() as client:
                self.assertEqual(client.cmd("AUTH", "ops", "guess").word, "WRONGPASS")
                self.assertEqual(client.cmd("AUTH", "ops", "secret"), b"OK")
                client.cmd("LOCK", "deploy", "alice", 30000)
                digest = as_map(client.cmd("STATS"))[b"acl_digest"].decode()
            self.assertEqual(scrape(cluster[1])["locker_access_denied_total", "reason=auth"], 1)
            self.assertIn("alice", get(address, "/locks.json")[2])
            # Whoever knows it and all of the file but a password can try passwords against it.
            self.assertRegex(digest, "^[0-9a-f]{16}$")
            for path in ("/state.json", "/locks.json", "/metrics"):
                self.assertNotIn(digest, get(address, path)[2])


@unittest.skipUnless(has_http(), NOT_HERE)
@unittest.skipUnless(browser.PROGRAM, "no chromium (tools/install_deps web installs it)")
class Page(TestCase):
    """What a person sees, in a real browser."""
    HOSTILE = "<img src=x onerror=document.title='taken'>\u202e\n"

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, start=False, threads=2)
        give_http(cls.cluster)
        cls.cluster.start()
        cls.cluster.wait_active()
        cls.page = browser.Browser()

    @classmethod
    def tearDownClass(cls):
        cls.page.close()
        cls.cluster.close()

    def setUp(self):
        self.page.leave()  # the page of the test before still asks its node, which may have stopped
        self.page.open(f"http://{self.cluster[1].options['http']}/")

    def shows(self, selector, text):
        """Wait until it does; a test loads the page once."""
        eventually(lambda: text in self.page.text(selector), f"{selector} has {text!r}")

    def test_a_late_master(self) -> None:
        with ProxiedCluster(3, attempt_time=500) as cluster:
            give_http(cluster)
            cluster.start()
            self.page.open(f"http://{cluster[1].options['http']}/")
            self.shows("#verdict", "Locks are granted.")
            cluster.rule([(3, 1), (1, 3)], {"delay": [700, 700]})
            self.shows("#verdict", "messages of node 3 come too late")
            self.shows("#nodes", "active, late")
            self.assertEqual(self.page.complaints, [])

    def test_a_half_made_change(self) -> None:
        """Danger: all looks well, a master is stopped, and the removal of another one takes effect."""
        with Cluster(3, start=False, attempt_time=300) as cluster:
            give_http(cluster)
            cluster.start()
            cluster.wait_active()
            cluster[2].pause()
            self.assertWord(cluster.set_nodes((1, 2)), "NOQUORUM")
            self.page.open(f"http://{cluster[1].options['http']}/")
            self.shows("#change", "A change to masters 1,2, replicas none is begun and not decided.")
            self.assertFalse(self.page.value("document.getElementById('change').hidden"))

    def test_page(self):
        page = self.page
        self.shows("#verdict", "Locks are granted")
        self.shows("#locks", "Nobody holds a lock.")
        self.shows("#lines", "No client of this node waits")
        self.shows("#nodes", "127.")
        with self.cluster[1].client() as client, self.cluster[1].client() as waiter:
            client.cmd("CLIENT", "SETNAME", "<b>me</b>")
            client.cmd("LOCK", self.HOSTILE, "<script>document.title='taken'</script>", 60000)
            client.cmd("LOCK", "deploy", "alice", 60000)
            waiter.send("LOCK", self.HOSTILE, "second", 1000, "WAIT", 60000)
            # What users wrote is text, and what would turn or hide it is visible.
            for where in ("#locks", "#lines"):
                self.shows(where, "<img src=x onerror=document.title='taken'>\\u202e\\u000a")
            self.shows("#locks", "<script>document.title='taken'</script>")
            self.shows("#locks", "<b>me</b>")
            self.assertEqual(page.value("document.querySelectorAll('img, #locks b, main script').length"), 0)
            self.assertNotIn("taken", page.value("document.title"))
            # Without a mouse: the first stop of the Tab key is the name to look for.
            page.press("Tab", 9)
            page.type("dep")
            eventually(lambda: "img" not in page.text("#locks") and "alice" in page.text("#locks"),
                       "only what begins so is shown")
            page.type("x")
            self.shows("#locks", "Nobody holds a lock whose name begins so.")
        self.assertEqual(page.complaints, [])

    def test_page_without_its_node(self):
        self.shows("#verdict", "Locks are granted")
        self.cluster[3].kill()
        self.shows("#verdict", "node 3 is down")
        self.shows("#nodes", "down")
        self.cluster[3].start()
        self.cluster.wait_active()
        with self.cluster[2].client() as client:
            client.cmd("LOCK", "kept", "me", 60000)
        self.shows("#locks", "kept")
        self.cluster[1].kill()
        self.shows("#verdict", "This node cannot be reached. What is below is")
        time.sleep(3)  # the list is asked for every two seconds
        self.assertIn("kept", self.page.text("#locks"))
        self.assertTrue(self.page.value("document.title").startswith("(!)"))
        self.cluster[1].start()
        self.shows("#verdict", "Locks are granted")


if __name__ == "__main__":
    main()
