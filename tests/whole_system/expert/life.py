"""The rounds of the expert, who acts during a mishap: `python -m tests.whole_system.expert.life SEED DIRECTORY`."""

import contextlib
import random
import time

from tests.whole_system import mishaps, ticks
from tests.whole_system.application import QUEUE
from tests.whole_system.expert import actions
from tests.whole_system.expert.applications import GROUP, create_applications
from tests.whole_system.expert.schedule import Schedule
from tests.whole_system.expert.system import ExpertSystem
from tests.whole_system.ledger import check_compacted, check_records, check_transactions, require
from tests.whole_system.life import Life, attempt, main
from tests.whole_system.reading import name_of, read_messages, read_topic
from tests.whole_system.system import persistently


class ExpertLife(Life):
    def __init__(self, directory, size, stack):
        super().__init__(ExpertSystem(directory, size, stack))
        actions.set_up(self.system)
        self.start_applications(create_applications(self.system, self.ledger))
        self.watch.await_recovery(has_one_mishap=True)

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
            self.repeat(round.action, action)
        if not self.watch.applications:
            self.start_applications(create_applications(self.system, self.ledger))
        return self.watch.await_recovery(round.has_one_mishap)

    def drain(self):
        """The group and the worker must get all that was acknowledged."""
        cluster, ledger = self.system.main, self.ledger
        ticks.check_periods(self)
        self.stop_applications(keeps=lambda application: application.name in ["Group", "Worker"])
        for name in ledger.unfinished_jobs():
            place = "{}-{}".format(*ledger.jobs[name])
            persistently("a job", lambda place=place: cluster.send("POST", f"/v1/queues/{QUEUE}/jobs/{place}/run"))
        self.await_condition("a stored job", lambda: not ledger.unfinished_jobs())
        consumed = ledger.groups[GROUP].consumed
        self.await_condition("a record for the group", lambda: ledger.topics["events"].kept().keys() <= consumed)
        self.stop_applications()

    def check_ledger(self):
        cluster, ledger = self.system.main, self.ledger
        for topic in ["events", "scratch", "archive", "clicks"]:
            check_records(topic, ledger.topics[topic].kept(), read_topic(cluster, topic))
        payments = read_topic(cluster, "payments")
        check_records("payments", {}, payments)
        check_transactions(ledger.transactions, dict(payments))
        check_compacted(ledger.latest, {it.key(): int(name_of(it)) for it in read_messages(cluster, "state")})
        self.check_dead_letters()
        for number, name in list(ledger.schemas.items()):
            found = persistently("a schema", lambda number=number: cluster.send("GET", f"/schemas/ids/{number}"))
            require(f'"{name}"' in found.data.get("schema", ""), f"the schema {number} is lost or changed: {found.body}")
        rights = {acl["name"] for acl in persistently("the ACLs", lambda: cluster.call("GET", "acls"))["acls"]}
        require(not rights & ledger.revoked, f"the rights to {rights & ledger.revoked} have returned")


if __name__ == "__main__":
    main(ExpertLife, Schedule.of)
