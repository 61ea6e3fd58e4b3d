"""The rounds of the newcomer, a change and then a mishap: `python -m tests.whole_system.newcomer.life SEED DIRECTORY`."""

import contextlib
import logging
import random
import time

from tests.harness.programs import BINARY
from tests.whole_system import calls, ticks
from tests.whole_system.application import QUEUE
from tests.whole_system.ledger import Topic, check_acknowledged, check_records
from tests.whole_system.life import Life, main
from tests.whole_system.newcomer import changes, mishaps
from tests.whole_system.newcomer.applications import READERS, WRITERS, Client
from tests.whole_system.newcomer.schedule import Schedule
from tests.whole_system.newcomer.system import NewcomerSystem
from tests.whole_system.reading import read_topic

ORDER_PARTITIONS = 3
LOG_FORMAT = "%(asctime)s %(threadName)s %(message)s"
# Their producers, kafka-python and kcat, have default settings, which are not idempotent in every version.
MAY_REPEAT = ["orders", "payments", "clicks"]


class NewcomerLife(Life):
    def __init__(self, directory, _, stack, binary=BINARY):
        logging.basicConfig(filename=directory / "kafka-python.log", level=logging.INFO, format=LOG_FORMAT)
        super().__init__(NewcomerSystem(directory, stack, binary))
        self.cluster = self.system.main
        # The last check waits for this time, by which retention would have deleted the old record.
        self.checks_at = 0
        self.run("topic", "create", "orders", "-p", ORDER_PARTITIONS)
        self.run("topic", "create", "events", "history")
        self.run("queue", "create", QUEUE)
        self.ledger.topics["history"] = Topic()
        for reader in READERS:
            self.add_client(*reader)
        # The group of kafka-python skips the records from before its first commit.
        commits = self.ledger.groups["shipping"].commits
        self.await_condition("the first commit", lambda: len(commits) == ORDER_PARTITIONS)
        for writer in WRITERS:
            self.add_client(*writer)
        ticks.set_up(self.cluster)
        calls.set_up(self.cluster)
        self.start_applications([kind(self.system, self.ledger) for kind in [ticks.Ticks, calls.Calls]])
        self.watch.await_recovery(has_one_mishap=True)

    def run(self, *words):
        self.repeat(f"`{' '.join(map(str, words))}`", lambda: self.cluster.run_confirmed(*words))

    def add_client(self, kind, topic, group=None):
        self.start_applications([kind(self.system, self.ledger, topic, group)])

    @contextlib.contextmanager
    def without_clients(self, selects=lambda _: True):
        stopped = [client for client in self.watch.applications if isinstance(client, Client) and selects(client)]
        self.stop_applications(keeps=lambda application: application not in stopped)
        yield
        for client in stopped:
            self.add_client(type(client), client.topic, client.group)

    def restart_nodes(self):
        """One by one, with the probe for scripts. Health fails while the nodes have different backups."""
        for node in self.cluster.nodes:
            node.restart()
            self.repeat(f"the catch-up of {node.name}", node.require_caught_up)

    def play(self, round):
        choices = random.Random(round.seed)
        getattr(changes, round.action)(self, choices)
        self.watch.await_recovery(has_one_mishap=True)
        print(f"   the mishap begins at {time.strftime('%T', time.gmtime())}", flush=True)
        with mishaps.begin(round.mishaps[0], self, choices):
            time.sleep(round.seconds)
            self.watch.await_verdict(since=time.monotonic())
        self.watch.await_recovery(has_one_mishap=True)
        # A finding then names the round that has caused it.
        self.repeat("reading the topics", self.check_ledger)
        return True

    def drain(self):
        """The groups and the worker must get all that was acknowledged."""
        ledger = self.ledger
        while time.monotonic() < self.checks_at:
            self.watch.check()
            time.sleep(0.5)
        ticks.check_periods(self)
        self.stop_applications(keeps=lambda application: isinstance(application, Client) and application.group)
        self.await_condition("a stored job", lambda: not ledger.unfinished_jobs())
        for _, topic, group in [reader for reader in READERS if reader[1] != QUEUE]:
            names, consumed = ledger.topics[topic].kept().keys(), ledger.groups[group].consumed
            self.await_condition(f"a record for the group {group}", lambda names=names, consumed=consumed: names <= consumed)
        self.stop_applications()

    def check_ledger(self):
        for name, topic in list(self.ledger.topics.items()):
            check = check_acknowledged if name in MAY_REPEAT else check_records
            check(name, topic.kept(), read_topic(self.cluster, name))
        self.check_dead_letters()


if __name__ == "__main__":
    main(NewcomerLife, Schedule.of)
