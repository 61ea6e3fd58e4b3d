"""One system from its start to its last check: `python -m whole_system.life SEED DIRECTORY`. It exits with 1 after a finding."""

import contextlib
import os
import random
import sys
import time
import traceback
from pathlib import Path

from whole_system import actions, mishaps
from whole_system.applications import QUEUE, name_of, start_applications
from whole_system.health import Watch
from whole_system.ledger import Finding, Ledger, check_compacted, check_records, check_transactions, require
from whole_system.reading import read_messages, read_topic
from whole_system.schedule import Schedule
from whole_system.system import Refused, System, persistently


class Life:
    def __init__(self, system):
        self.system, self.ledger = system, Ledger()
        for cluster in system.clusters:
            cluster.start()
        actions.set_up(system)
        self.watch = Watch(system)
        self.start_applications()
        self.watch.await_recovery(has_one_mishap=True)

    def start_applications(self):
        self.watch.applications = start_applications(self.system, self.ledger)

    def stop_applications(self, keeps=lambda _: False):
        stopping = [application for application in self.watch.applications if not keeps(application)]
        for application in stopping:
            application.stopping.set()
        self.await_condition("the end of the applications", lambda: not any(it.thread.is_alive() for it in stopping))
        self.watch.applications = [application for application in self.watch.applications if keeps(application)]

    def await_condition(self, what, holds, seconds=45):
        deadline = time.monotonic() + seconds
        while not holds():
            require(time.monotonic() < deadline, f"{what} is overdue")
            time.sleep(0.2)
        for application in self.watch.applications:
            if application.finding:
                raise application.finding

    def play(self, round):
        """Returns whether the system has recovered."""
        choices = random.Random(round.seed)
        if round.action in actions.WITHOUT_APPLICATIONS:
            self.stop_applications()
        action = getattr(actions.Operator(self.system, self.ledger, choices), round.action)
        with contextlib.ExitStack() as stack:
            for name in round.mishaps:
                stack.enter_context(getattr(mishaps, name)(choices.choice(self.system.main.nodes), choices))
            began = time.monotonic()
            time.sleep(choices.uniform(0, 2))
            refusal = attempt(action)
            time.sleep(max(0, began + round.seconds - time.monotonic()))
            self.watch.await_verdict(since=time.monotonic())
        if refusal:
            print(f"   refused: {str(refusal)[:200]!r}", flush=True)
            self.repeat(action, round)
        if not self.watch.applications:
            self.start_applications()
        return self.watch.await_recovery(round.has_one_mishap)

    def repeat(self, action, round):
        """A half-done action may itself keep health red, so health need not be green first."""
        deadline = time.monotonic() + 90
        while refusal := attempt(action):
            self.watch.check()
            require(time.monotonic() < deadline, f"{round.action} fails after the mishap: {refusal}")
            time.sleep(3)

    def drain(self):
        """The group and the worker must get all that was acknowledged."""
        cluster, ledger = self.system.main, self.ledger
        self.stop_applications(keeps=lambda application: application.name in ["Group", "Worker"])
        for name in ledger.unfinished_jobs():
            place = "{}-{}".format(*ledger.jobs[name])
            persistently("a job", lambda place=place: cluster.send("POST", f"/v1/queues/{QUEUE}/jobs/{place}/run"))
        self.await_condition("a stored job", lambda: not ledger.unfinished_jobs())
        self.await_condition("a record for the group", lambda: ledger.topics["events"].kept().keys() <= ledger.consumed)
        self.stop_applications()

    def check_ledger(self):
        cluster, ledger = self.system.main, self.ledger
        for topic in ["events", "scratch", "archive", "clicks"]:
            check_records(topic, ledger.topics[topic].kept(), read_topic(cluster, topic))
        payments = read_topic(cluster, "payments")
        check_records("payments", {}, payments)
        check_transactions(ledger.transactions, dict(payments))
        check_compacted(ledger.latest, {it.key(): int(name_of(it)) for it in read_messages(cluster, "state")})
        letters = lambda: {name for name, _ in read_topic(cluster, f"dlq.{QUEUE}")}  # noqa: E731
        self.await_condition("a dead letter", lambda: ledger.rejected <= letters())
        for number, name in ledger.schemas.items():
            found = persistently("a schema", lambda number=number: cluster.send("GET", f"/schemas/ids/{number}"))
            require(f'"{name}"' in found.data.get("schema", ""), f"the schema {number} is lost or changed: {found.body}")
        rights = {acl["name"] for acl in persistently("the ACLs", lambda: cluster.call("GET", "acls"))["acls"]}
        require(not rights & ledger.revoked, f"the rights to {rights & ledger.revoked} have returned")


def attempt(action):
    try:
        action()
    except Refused as refusal:
        return refusal


def live(schedule, directory):
    with contextlib.ExitStack() as stack:
        life = Life(System(directory, schedule.size, stack))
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


def main():
    status = 0
    try:
        live(Schedule.of(int(sys.argv[1])), Path(sys.argv[2]))
    except Finding as finding:
        print(f"FINDING: {finding}")
        status = 1
    except Exception:
        traceback.print_exc()
        status = 2
    sys.stdout.flush()
    # A client that hangs must not keep the process.
    os._exit(status)


if __name__ == "__main__":
    main()
