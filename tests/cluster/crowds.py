"""Many elections with several candidates, each a process (bench/election_crowd.c), and a judge of
what they say about their terms."""
import collections
import os
import struct
import subprocess
import time
from collections.abc import Sequence

RECORD = struct.Struct("QQqq")

# A time, in seconds of time.monotonic(), at which the candidate surely led.
Term = collections.namedtuple("Term", "election token start end who")


class Crowd:
    """One candidate in elections 0 to @n - 1. The @place-th of three prefers the nodes from there
    on, and stands first where the others do last: so that each has its third of them."""

    def __init__(self, program, addresses, n, place, ttl_ms, folder, observe=True):
        self.name = name = ("ann", "bob", "eve")[place]
        nodes = ",".join(addresses[place:] + addresses[:place])
        self.path = os.path.join(folder, f"terms.{name}")
        self.process = subprocess.Popen(
            [program, nodes, "e", str(n), str(n * place // 3), name, str(ttl_ms), self.path,
             *(["observe"] if observe else [])],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def wait_standing(self):
        line = self.process.stdout.readline()
        if line != "stands\n":
            raise AssertionError(f"{self.name} said '{line}' and ended with "
                                 f"{self.process.wait()}")

    def terms(self):
        with open(self.path, "rb") as file:
            data = file.read()
        for election, token, start_us, end_us in RECORD.iter_unpack(data):
            if token:
                yield Term(election, token, start_us / 1e6, end_us / 1e6, self.name)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def end(self, timeout=120):
        """What it says last, and its exit status."""
        said, _ = self.process.communicate(timeout=timeout)
        return said.strip(), self.process.returncode

    def close(self):
        if self.process.poll() is None:
            self.kill()
        self.process.stdin.close()
        self.process.stdout.close()


def by_election(crowds):
    """{election: its terms, the earliest first}"""
    found = collections.defaultdict(list)
    for crowd in crowds:
        for term in crowd.terms():
            found[term.election].append(term)
    for terms in found.values():
        terms.sort(key=lambda t: t.start)
    return found


def judge(elections):
    """What must never be, as sentences: two who led at the same time, a token that did not grow."""
    wrong = []
    for terms in elections.values():
        for before, after in zip(terms, terms[1:]):
            if after.start <= before.end:
                wrong.append(f"two leaders: {before} and {after}")
            elif after.token <= before.token:
                wrong.append(f"the token went back: {before}, then {after}")
    return wrong


def verdict(crowds: Sequence[Crowd], seconds: float) -> list[str]:
    """judge() for a report, with two leaders first. A term has no length until its candidate looks again, so two
    who were elected together show as a token that went back at first. This watches them for up to @seconds."""
    deadline = time.monotonic() + seconds
    while True:
        wrong = sorted(judge(by_election(crowds)), key=lambda line: not line.startswith("two leaders"))
        if not wrong or wrong[0].startswith("two leaders") or time.monotonic() >= deadline:
            return wrong
        time.sleep(0.05)


def vacancies(elections, since):
    """Seconds from the end of one term to the next, of terms that began after @since."""
    return [after.start - before.end for terms in elections.values()
            for before, after in zip(terms, terms[1:]) if after.start > since]


def led_by(elections, crowd):
    """How many have this candidate as the last leader."""
    return sum(1 for terms in elections.values() if terms[-1].who == crowd.name)


def led_after(elections, moment):
    """How many had a leader after that."""
    return sum(1 for terms in elections.values() if terms[-1].end > moment)
