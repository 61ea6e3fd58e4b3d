"""The applications and the operator of the standby drill. They note each response in the history of the checker."""

import contextlib
import copy
import itertools
import random

from confluent_kafka import Producer, TopicPartition

from tests.harness.clusters import known_to_all
from tests.harness.mirrors import consumer
from tests.harness.nodes import kafka_settings
from tests.harness.queues import Queue
from tests.harness.waiting import eventually
from tests.mirrors.standby_checker import (
    CLERK,
    FINISHED,
    LETTERS,
    LONG_DELAY,
    PARTITIONS,
    QUEUE,
    TOPIC,
    note_job,
    place_of,
    shown_job,
)

SHOP = ("shop", "the password of shop")
DELIVERIES_MAX = 3
# These differ from the defaults. No lease and no id ends within the drill.
SETTINGS = {
    "lease": range(3600, 7200),
    "backoff": [0.125, 0.25, 0.5],
    "max_backoff": [2, 3, 4],
    "max_delay": range(2 * LONG_DELAY, 3 * LONG_DELAY),
    "id_window": range(LONG_DELAY, 2 * LONG_DELAY),
    "max_held": range(100, 200, PARTITIONS),
    "max_bytes": range(1 << 30, 1 << 31),
}
numbers = itertools.count()


def rule(user, operation, kind, name, **more):
    defaults = {"host": "*", "pattern": "literal", "permission": "allow"}
    return defaults | {"principal": f"User:{user[0]}", "operation": operation, "resource_type": kind, "name": name} | more


def create_users(node):
    for name, password in [SHOP, CLERK]:
        node.call("PUT", f"users/{name}", {"password": password})


class Operator:
    """Changes rights and settings. Each right concerns a topic of its own, so no ACL returns after its deletion."""

    def __init__(self, node, history, choices):
        self.node, self.history, self.choices, self.queue = node, history, choices, Queue(node, QUEUE)

    def set_up(self, nodes):
        for kind, operation in [("topic", "read"), ("topic", "write"), ("group", "read")]:
            self.create_acl(rule(SHOP, operation, kind, "*"))
        self.create_acl(rule(CLERK, "describe", "topic", "open-", pattern="prefixed"))
        self.node.create(TOPIC, PARTITIONS)
        settings = {name: values[0] for name, values in SETTINGS.items()} | {"max_deliveries": DELIVERIES_MAX}
        Queue.create(nodes, QUEUE, partitions=PARTITIONS, **settings)
        known_to_all(nodes, LETTERS)
        for name, value in (settings | {"paused": False}).items():
            self.history.note(("setting", name), value)

    def create_acl(self, acl):
        self.node.call("POST", "acls", acl)
        self.history.note(("acl", tuple(sorted(acl.items()))), True)

    def grant(self):
        self.add_right(f"report-{next(numbers)}", "allow")

    def deny(self):
        self.add_right(f"open-{next(numbers)}", "deny")

    def add_right(self, topic, permission):
        self.history.begin(("right", topic), permission == "deny")
        self.create_acl(rule(CLERK, "describe", "topic", topic, permission=permission))
        self.history.note(("right", topic), permission == "allow")

    def revoke(self):
        """Takes the oldest, because those have come through the most promotions."""
        acls = [dict(acl) for acl in self.history.facts("acl")]
        if acls := [acl for acl in acls if acl["operation"] == "describe" and acl["pattern"] == "literal"]:
            acl = min(acls, key=lambda acl: int(acl["name"].split("-")[1]))
            self.node.call("DELETE", "acls", **acl)
            self.history.note(("acl", tuple(sorted(acl.items()))), None)
            self.history.note(("right", acl["name"]), acl["permission"] == "deny")

    def alter(self):
        name = self.choices.choice(list(SETTINGS))
        value = self.choices.choice(SETTINGS[name])
        self.node.call("PATCH", self.queue.path, {name: value})
        self.history.note(("setting", name), value)

    def pause(self):
        self.queue.post("pause")
        self.history.note(("setting", "paused"), True)

    def resume(self):
        if self.history.latest(("setting", "paused")):
            self.queue.post("resume")
            self.history.note(("setting", "paused"), False)


class Jobs:
    """Senders and workers. Each delivery must fit the history, so a job that runs again fails the drill at once."""

    def __init__(self, node, history, choices):
        self.queue, self.history, self.choices, self.held = Queue(node, QUEUE), history, choices, []

    def in_state(self, state):
        return [name for name, job in self.history.facts("job").items() if job[0] == state]

    def path_of(self, name):
        return f"jobs/{self.history.latest(('place', name))}"

    def send(self):
        name, delay = f"j{next(numbers)}", self.choices.choice([None, None, None, 0.5, LONG_DELAY])
        sent = self.queue.post("jobs", name.encode(), id=name, **({"delay": delay} if delay else {}))
        assert not sent["duplicate"], name
        note_job(self.history, name, place_of(sent), "delayed" if delay == LONG_DELAY else "waiting")

    def send_again(self):
        if ids := list(self.history.facts("id").items()):
            name, place = self.choices.choice(ids)
            sent = self.queue.post("jobs", name.encode(), id=name)
            assert sent["duplicate"] and place_of(sent) == place, (name, place, sent)

    def cancel(self):
        if names := self.in_state(self.choices.choice(["waiting", "delayed"])):
            name = self.choices.choice(names)
            self.queue.node.call("DELETE", f"{self.queue.path}/{self.path_of(name)}")
            self.history.note(("job", name), FINISHED)

    def run_now(self, name=None):
        if names := self.in_state("delayed"):
            name = name or self.choices.choice(names)
            self.queue.post(f"{self.path_of(name)}/run")
            self.history.note(("job", name), ("waiting", self.history.latest(("job", name))[1]))

    def receive(self, limit=2):
        for job in self.queue.receive(limit=limit) if len(self.held) < 6 else []:
            name, key = job["value"], ("job", job["value"])
            assert not self.history.latest(("setting", "paused")), f"the paused queue has delivered {name}"
            assert self.history.latest(key) == ("waiting", job["deliveries"] - 1), (job, self.history.latest(key))
            self.history.note(key, ("held", job["deliveries"]))
            # A lease ends with its cluster, as if the worker had crashed.
            if job["deliveries"] < DELIVERIES_MAX:
                self.history.allow(key, ("waiting", job["deliveries"]))
            else:
                self.history.allow(key, FINISHED)
                self.history.allow(("letters", name), self.letters_of(name) + 1)
            self.held.append(job)

    def letters_of(self, name):
        return self.history.latest(("letters", name)) or 0

    def finish(self, outcome=None):
        if not self.held:
            return
        job = self.held.pop(0)
        outcome = outcome or self.choices.choice(["accept"] * 4 + ["release"] * 4 + ["delay", "reject"])
        if outcome == "delay":
            self.queue.finish(job, "release", delay=LONG_DELAY)
        else:
            self.queue.finish(job, outcome)
        if outcome == "accept":
            self.history.note(("job", job["value"]), FINISHED)
        elif outcome == "reject" or job["deliveries"] == DELIVERIES_MAX:
            self.note_death(job)
        else:
            self.history.note(("job", job["value"]), ("delayed" if outcome == "delay" else "waiting", job["deliveries"]))

    def note_death(self, job):
        name = job["value"]
        assert shown_job(self.queue.node, QUEUE, place_of(job))["state"] == "finished"
        # A target that has the letter, but not yet the end of the move, stores it again.
        self.history.allow(("letters", name), self.letters_of(name) + 2)
        self.history.note(("letters", name), self.letters_of(name) + 1)
        self.history.note(("job", name), FINISHED)
        self.history.deaths.add(name)

    def discard_letter(self):
        if len(letters := self.queue.dead_letters.peek()) > 2:
            place = place_of(self.choices.choice(letters))
            self.queue.node.call("DELETE", f"queues/{LETTERS}/jobs/{place}")
            self.history.note(("discarded", place), True)

    def hold_one(self):
        def is_holding():
            if not self.held:
                self.receive()
            if not self.held:
                self.send()
            return self.held

        eventually("a job", is_holding)

    def hang(self, deliveries):
        """A worker keeps a job at this delivery, and never reports an outcome."""

        def take():
            self.hold_one()
            return self.held.pop(0) if self.held[0]["deliveries"] == deliveries else self.finish("release")

        job = eventually(f"the delivery {deliveries} of a job", take)
        if deliveries == DELIVERIES_MAX:
            self.history.deaths.add(job["value"])

    def finish_held(self, outcome=None):
        while self.held:
            self.finish(outcome)

    def drain(self):
        def is_empty():
            self.receive(limit=50)
            self.finish_held("accept")
            return not self.in_state("waiting")

        for name in self.in_state("delayed"):
            self.run_now(name)
        eventually("the last job", is_empty, seconds=240)
        self.queue.reaches()


class Events:
    """A producer, a member of the group `billing`, and the group `audit`, which has no members and also moves back."""

    def __init__(self, node, history, choices):
        self.history, self.choices, self.unanswered, self.stack = history, choices, set(), contextlib.ExitStack()
        settings = kafka_settings(node, SHOP) | {"log_level": 0}
        self.producer = Producer(settings | {"enable.idempotence": True})
        self.member = self.stack.enter_context(consumer(node, "billing", **settings, **{"session.timeout.ms": 20_000}))
        self.outsider = self.stack.enter_context(consumer(node, "audit", **settings))
        self.member.subscribe([TOPIC])

    def write(self):
        for number in itertools.islice(numbers, 3):
            self.unanswered.add(("record", f"r{number}"))
            self.producer.produce(TOPIC, f"r{number}", f"k{number}", number % PARTITIONS, self.note, headers=[("h", b"1")])
        self.producer.poll(0)

    def note(self, error, message):
        if not error:
            key = ("record", message.value().decode())
            self.unanswered.remove(key)
            self.history.note(key, f"{message.partition()}-{message.offset()}")

    def read(self):
        """Returns whether the group has moved."""
        positions = {}
        for message in self.member.consume(8, 0.01):
            assert not message.error(), message.error()
            partition, offset = message.partition(), message.offset()
            expected = positions.get(partition, self.history.latest(("offset", ("billing", partition))) or 0)
            assert offset == expected or self.is_gap(partition, expected, offset), (partition, expected, offset)
            positions[partition] = offset + 1
        for partition, offset in positions.items():
            self.commit(self.member, "billing", partition, offset)
        return bool(positions)

    def places(self):
        return [tuple(map(int, place.split("-"))) for place in self.history.facts("record").values()]

    def is_gap(self, partition, start, end):
        return start < end and not any((partition, start) <= place < (partition, end) for place in self.places())

    def seek(self):
        if places := self.places():
            partition, offset = self.choices.choice(places)
            self.commit(self.outsider, "audit", partition, offset + 1)

    def commit(self, client, group, partition, offset):
        [result] = client.commit(offsets=[TopicPartition(TOPIC, partition, offset, f"at {offset}")], asynchronous=False)
        assert not result.error, result
        self.history.note(("offset", (group, partition)), offset)

    def stop(self):
        assert self.producer.flush(60) == 0 and not self.unanswered
        self.stack.close()

    def abandon(self):
        """Records without a response may be stored, but they must not reach a source that restarts."""
        self.producer.poll(0)
        # A purge can leave records behind, but the end of the producer cannot.
        del self.producer
        self.stack.close()
        self.history.unanswered |= self.unanswered


class Load:
    """All of them in one cluster. They take turns, so that the history has the order in which the cluster saw their requests."""

    def __init__(self, node, history, choices):
        as_shop = copy.copy(node)
        as_shop.login = SHOP
        # What a step draws depends on the responses, which must not change the order of the steps.
        self.order = random.Random(choices.random())
        self.operator = operator = Operator(node, history, choices)
        self.jobs = jobs = Jobs(as_shop, history, choices)
        self.events = events = Events(node, history, choices)
        # Each round has every kind of step, so no seed leaves a kind of state untested.
        self.steps = [jobs.send] * 8 + [jobs.receive] * 6 + [jobs.finish] * 9 + [events.write, events.read] * 4
        self.steps += [jobs.send_again, jobs.cancel, jobs.run_now, events.seek, operator.alter]
        self.steps += [operator.grant, operator.deny, operator.grant, operator.revoke, operator.revoke, jobs.discard_letter]

    def run(self, rounds):
        for _ in range(rounds):
            steps = self.order.sample(self.steps, len(self.steps))
            start = self.order.randrange(len(steps))
            steps[start : start + 4] = [self.operator.pause, *steps[start : start + 4], self.operator.resume]
            for step in steps:
                step()

    def warm_up(self):
        """A member needs some time to join, and a job that is rejected is the only certain dead letter."""
        self.operator.resume()
        eventually("the first commit", lambda: self.events.write() or self.events.read())
        for _ in range(4):
            self.jobs.hold_one()
            self.jobs.finish("reject")
