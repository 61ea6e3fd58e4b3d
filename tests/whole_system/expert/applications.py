"""The applications of the expert: librdkafka and HTTP clients, with the settings that lose and repeat nothing."""

import json
import random
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from tests.whole_system.application import QUEUE, Application, Growth, last_point
from tests.whole_system.calls import Calls
from tests.whole_system.ledger import check_delivery, require
from tests.whole_system.reading import name_of
from tests.whole_system.system import SHOP, Refused
from tests.whole_system.ticks import Ticks

GROUP = "billing"
JSON = {"Content-Type": "application/json"}


class Writer(Application):
    """An idempotent producer. A step writes one record to each partition."""

    def __init__(self, system, ledger, topic, size=100):
        super().__init__(system, ledger)
        self.topic, self.size, self.name = topic, size, f"the producer of {topic}"
        self.producer, self.incarnation, self.partitions, self.has_failed = None, None, [], False

    def step(self):
        # After a topic is recreated, librdkafka ignores new leaders until their epoch has reached that of the old topic.
        if self.producer is None or self.incarnation is not self.ledger.topics[self.topic]:
            self.incarnation = self.ledger.topics[self.topic]
            settings = {"enable.idempotence": True, "message.timeout.ms": 30_000, "topic.metadata.refresh.interval.ms": 2000}
            self.producer = Producer(self.cluster.client_settings() | settings)
        try:
            if not self.is_busy():
                self.write()
            return self.producer.flush(1) == 0 and not self.has_failed
        except KafkaException as failure:
            if failure.args[0].fatal() or "FATAL" in failure.args[0].name():
                self.producer = None
            raise

    def write(self):
        self.has_failed = False
        if not self.partitions or random.random() < 0.05:
            self.partitions = list(self.producer.list_topics(self.topic, 5).topics[self.topic].partitions)
        if not self.partitions:
            raise Refused(f"{self.topic} has no partitions")
        # An acknowledgement counts for the topic as it was at the time of the request.
        topic = self.ledger.topics[self.topic]
        partitions, self.partitions = self.partitions, []
        for partition in partitions:
            name = self.ledger.new_name()
            value = f"{name} ".encode() + random.randbytes(self.size)
            self.producer.produce(self.topic, value, self.key_of(name), partition, lambda *it: self.note(topic, *it))
        self.partitions = partitions

    def key_of(self, name):
        return name

    def note(self, topic, error, message):
        if error:
            self.has_failed, self.last_failure, self.partitions = True, str(error), []
        elif message.offset() is not None:
            topic.places[name_of(message)] = (message.partition(), message.offset())

    def is_busy(self):
        return self.producer is not None and len(self.producer) > 0

    def close(self):
        self.producer = None


class StateWriter(Writer):
    def key_of(self, name):
        return str(int(name) % 20)

    def note(self, topic, error, message):
        super().note(topic, error, message)
        if not error:
            self.ledger.latest[message.key()] = int(name_of(message))


class Transactions(Application):
    pause = 0.3
    producer = None

    def step(self):
        try:
            if self.producer is None:
                self.producer = Producer(self.cluster.client_settings() | {"transactional.id": "payer"})
                self.producer.init_transactions(10)
            return self.transact()
        except KafkaException:
            # The next producer fences this one, and ends its transaction.
            self.producer = None
            raise

    def transact(self):
        names, is_committed = (self.ledger.new_name(), self.ledger.new_name()), random.random() < 0.8
        self.ledger.transactions[names] = "unknown" if is_committed else "aborted"
        self.producer.begin_transaction()
        for partition, name in enumerate(names):
            self.producer.produce("payments", name, partition=partition)
        if is_committed:
            self.producer.commit_transaction(10)
            self.ledger.transactions[names] = "committed"
        else:
            self.producer.flush(1)
            self.producer.abort_transaction(10)
        return is_committed

    def is_busy(self):
        return self.producer is None

    def close(self):
        self.producer = None


class Group(Application):
    """Its progress is an acknowledged commit."""

    def __init__(self, system, ledger):
        super().__init__(system, ledger)
        settings = {"group.id": GROUP, "enable.auto.commit": False, "auto.offset.reset": "earliest", "session.timeout.ms": 10_000}
        more = {"topic.metadata.refresh.interval.ms": 2000, "on_commit": self.note_commit}
        self.consumer = Consumer(self.cluster.client_settings() | settings | more)
        self.consumer.subscribe(["events"], on_assign=self.note_assignment)
        self.finished_below = {}

    def note_assignment(self, *_):
        self.finished_below = dict(self.ledger.groups[GROUP].commits)

    def note_commit(self, error, partitions):
        self.last_failure = error or self.last_failure
        for done in [] if error else [it for it in partitions if not it.error]:
            self.ledger.groups[GROUP].commits[done.partition] = done.offset
            self.progressed_at = time.monotonic()

    def step(self):
        positions = {}
        for message in self.consumer.consume(500, 0.2):
            if message.error():
                self.last_failure = str(message.error())
                continue
            partition, offset = message.partition(), message.offset()
            check_delivery(GROUP, self.finished_below, partition, offset)
            self.ledger.groups[GROUP].consumed.add(name_of(message))
            positions[partition] = offset + 1
        if positions:
            self.consumer.commit(offsets=[TopicPartition("events", *it) for it in positions.items()])

    def close(self):
        self.consumer.close()


class Sender(Application):
    """Repeats a job with its id until it has a response."""

    pause = 0.2
    job = None

    def step(self):
        name = self.job = self.job or self.ledger.new_name()
        # Only `cancel` and `purge` end a job with the long delay, or the operator runs it at the end.
        delay = {0: {"delay": 2}, 1: {"delay": 36_000}}.get(random.Random(name).randrange(10), {})
        sent = self.cluster.call("POST", f"queues/{QUEUE}/jobs", name.encode(), login=SHOP, id=name, **delay)
        with self.ledger.jobs_lock:
            self.ledger.jobs[name] = (sent["partition"], sent["offset"])
        self.job = None
        return True

    def is_busy(self):
        return self.job is not None


class Worker(Application):
    """Rejects one job in ten, which becomes a dead letter."""

    def step(self):
        finished = set(self.ledger.finished)
        jobs = self.cluster.call("POST", f"queues/{QUEUE}/receive", login=SHOP, limit=10, wait=1)["jobs"]
        for job in jobs:
            name, place = str(job["value"]), (job["partition"], job["offset"])
            require(name not in finished, f"the finished job {name} runs again, as {job}")
            require(self.ledger.jobs.get(name, place) == place, f"the job {name} is stored twice")
            outcome = "reject" if random.Random(f"fate {name}").random() < 0.1 else "accept"
            self.ledger.excused.add(name)
            self.cluster.call("POST", f"queues/{QUEUE}/leases/{job['receipt']}/{outcome}", login=SHOP)
            self.ledger.finished.add(name)
            if outcome == "reject":
                self.ledger.rejected.add(name)
        return bool(jobs)


class Clicks(Application):
    """Appends a record over HTTP, and reads it back."""

    def step(self):
        name, topic = self.ledger.new_name(), self.ledger.topics["clicks"]
        body = json.dumps({"value": f"{name} click"}).encode()
        [stored] = self.cluster.call("POST", "topics/clicks/records", body, {"Content-Type": "application/jsonl"}, SHOP)[
            "records"
        ]
        topic.places[name] = (stored["partition"], stored["offset"])
        page = self.cluster.call(
            "GET", "topics/clicks/records", login=SHOP, partition=stored["partition"], offset=stored["offset"]
        )
        return bool(page["records"])


class Schemas(Application):
    pause = 2

    def step(self):
        name = self.ledger.new_name()
        schema = json.dumps({"type": "record", "name": f"R{name}", "fields": []}, separators=(",", ":"))
        response = self.cluster.send("POST", f"/subjects/s{name}/versions", {"schema": schema}, JSON)
        if response.status != 200:
            raise Refused(response.body)
        require(response.data["id"] not in self.ledger.schemas, f"two schemas have the id {response.data['id']}")
        self.ledger.schemas[response.data["id"]] = f"R{name}"
        return True


def offsets(topic, field):
    return lambda cluster: [state[field] for state in cluster.partitions(topic)]


def committed_offsets(cluster):
    return [sum(partition["committed"] or 0 for partition in cluster.call("GET", f"groups/{GROUP}")["partitions"])]


def create_applications(system, ledger):
    shared = (system, ledger)
    applications = [
        *(Writer(*shared, topic, size) for topic, size in [("events", 100), ("scratch", 100), ("archive", 20_000)]),
        Writer(*shared, "metrics", 10_000),
        StateWriter(*shared, "state", 2000),
        *(kind(*shared) for kind in [Transactions, Group, Sender, Worker, Clicks, Schemas, Ticks, Calls]),
        Growth(*shared, "retention", offsets("metrics", "start_offset")),
        Growth(*shared, "the eviction to the tier", offsets("archive", "local_start_offset")),
        Growth(*shared, "the backup", last_point),
    ]
    if system.standby:
        for topic in ["events", "scratch", "payments"]:
            applications.append(Growth(*shared, f"the mirror of {topic}", offsets(topic, "end_offset"), system.standby))
        applications.append(Growth(*shared, "the mirror of the group", committed_offsets, system.standby))
    return applications
