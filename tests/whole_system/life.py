"""One system from its start to its last check. Each kind has `play`, `drain` and `check_ledger`."""

import contextlib
import os
import sys
import time
import traceback
from pathlib import Path

from tests.harness import panics
from tests.whole_system.application import QUEUE
from tests.whole_system.health import Watch
from tests.whole_system.ledger import Finding, Ledger, require
from tests.whole_system.reading import read_topic
from tests.whole_system.system import Refused


class Life:
    def __init__(self, system):
        self.system, self.ledger = system, Ledger()
        for cluster in system.clusters:
            cluster.start()
        self.watch = Watch(system)

    def start_applications(self, applications):
        for application in applications:
            application.thread.start()
        self.watch.applications = self.watch.applications + applications

    def stop_applications(self, keeps=lambda _: False):
        stopping = [application for application in self.watch.applications if not keeps(application)]
        for application in stopping:
            application.stopping.set()
        self.await_condition("the end of the applications", lambda: not any(it.thread.is_alive() for it in stopping))
        self.watch.applications = [application for application in self.watch.applications if keeps(application)]

    def await_condition(self, what, holds, seconds=45):
        deadline = time.monotonic() + seconds
        while not holds():
            self.watch.raise_findings()
            require(time.monotonic() < deadline, f"{what} is overdue")
            time.sleep(0.2)
        self.watch.raise_findings()

    def repeat(self, what, action):
        """A half-done action may itself keep health red, so health need not be green first."""
        deadline = time.monotonic() + 90
        while refusal := attempt(action):
            self.watch.check()
            require(time.monotonic() < deadline, f"{what} fails without a mishap: {refusal}")
            time.sleep(3)

    def check_dead_letters(self):
        rejected = set(self.ledger.rejected)

        def missing():
            return rejected - {name for name, _ in read_topic(self.system.main, f"dlq.{QUEUE}")}

        self.await_condition("the dead letter of a rejected job", lambda: not rejected or not missing())


def attempt(action):
    try:
        action()
    except Refused as refusal:
        return refusal


def live(kind, schedule, directory):
    with contextlib.ExitStack() as stack:
        life = kind(directory, schedule.size, stack)
        for number, round in enumerate(schedule.rounds, 1):
            began = time.monotonic()
            print(f"round {number} at {time.strftime('%T', time.gmtime())}: {round}", flush=True)
            if not life.play(round):
                problems = " ".join(life.watch.health[cluster].describe() for cluster in life.system.clusters)
                print(f"   no recovery from two mishaps: {problems}", flush=True)
                break
            print(f"   recovered after {time.monotonic() - began:.0f} s", flush=True)
        else:
            life.drain()
        try:
            life.check_ledger()
        except Refused as refusal:
            raise Finding(f"the records cannot be read: {refusal}") from refusal
    panics.check_logs()


def main(kind, schedule_of):
    """The arguments are the seed and a directory. It exits with 1 after a finding."""
    status = 0
    try:
        live(kind, schedule_of(int(sys.argv[1])), Path(sys.argv[2]))
    except Finding as finding:
        print(f"FINDING: {finding}")
        status = 1
    except Exception:
        traceback.print_exc()
        status = 2
    sys.stdout.flush()
    # A client that hangs must not keep the process.
    os._exit(status)
