"""Runs `laminarmq mirror`, and reads both clusters with librdkafka alone."""

import contextlib
import json
import subprocess
import time
from dataclasses import dataclass, field

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition

from tests.harness.clusters import cluster
from tests.harness.nodes import Node, kafka_settings
from tests.harness.programs import BINARY
from tests.harness.waiting import eventually


@dataclass
class Pair:
    source: Node
    target: Node
    flags: list = field(default_factory=list)

    def words(self, verb, *flags):
        return ["mirror", verb, "-b", self.source.kafka, "--to-brokers", self.target.kafka, *self.flags, *flags]

    def run(self, verb, *flags, status=0):
        return self.target.run(*self.words(verb, *flags), status=status)

    def promote(self, *flags, status=0):
        return self.run("promote", "--yes", "--quiet-time", "100ms", *flags, status=status)

    @contextlib.contextmanager
    def running(self, *flags, binary=BINARY):
        """Runs `mirror run`, and ends it with a kill."""
        with subprocess.Popen([binary, *self.words("run", *flags)]) as process:
            try:
                yield process
                assert process.poll() is None
            finally:
                process.kill()

    def status(self):
        return json.loads(self.target.run("mirror", "status", "--json", status=None).stdout)

    def await_remark(self, text):
        eventually(f"the remark {text!r}", lambda: any(text in remark["text"] for remark in self.status()["remarks"]))

    def await_problem(self, text):
        def is_reported():
            problems = self.target.get("cluster")["problems"]
            return any(problem["kind"] == "mirror" and text in problem["summary"] for problem in problems)

        eventually(f"the problem {text!r}", is_reported)

    def await_ends(self, *topics):
        for topic in topics:
            eventually(f"the mirror of {topic}", lambda topic=topic: (ends(self.source, topic) or 0) == ends(self.target, topic))


@contextlib.contextmanager
def pair(directory, **options):
    with cluster(directory / "source", **options) as [source], cluster(directory / "target", **options) as [target]:
        yield Pair(source, target)


def ends(node, topic):
    response = node.send("GET", f"/v1/topics/{topic}")
    found = [state["end_offset"] for state in response.data["partition_states"]] if response.status == 200 else [None]
    return None if None in found else found


def consumer(node, group, **settings):
    defaults = {"group.id": group, "enable.auto.commit": False, "check.crcs": True, "auto.offset.reset": "earliest"}
    return contextlib.closing(Consumer({**kafka_settings(node), **defaults, "fetch.wait.max.ms": 20, **settings}))


def records(node, topic):
    """The committed records by partition and offset."""
    with consumer(node, "checker", **{"enable.partition.eof": True}) as reader:
        unread = set(reader.list_topics(topic, 60).topics[topic].partitions)
        reader.assign([TopicPartition(topic, number, OFFSET_BEGINNING) for number in unread])
        found, deadline = {}, time.monotonic() + 120
        while unread:
            assert time.monotonic() < deadline, f"partitions {unread} of {topic} do not end"
            for message in reader.consume(1000, 0.05):
                if message.error():
                    assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
                    unread.discard(message.partition())
                else:
                    content = message.timestamp(), message.key(), message.value(), message.headers()
                    found[message.partition(), message.offset()] = content
        return found


def write(node, topic, count, partition=0, **settings):
    """Writes one batch. Returns the offsets, or the errors."""
    producer, results = Producer({**kafka_settings(node), "linger.ms": 1000, **settings}), []
    producer.list_topics(topic, 60)

    def note(error, message):
        results.append(error.code() if error else message.offset())

    for number in range(count):
        producer.produce(topic, f"{time.time_ns()} " * 20, f"k{number}", partition, note, headers=[("h", None), ("h", b"1")])
    assert producer.flush(60) == 0
    return results


def commit(node, group, topic, offset):
    with consumer(node, group) as client:
        client.commit(offsets=[TopicPartition(topic, 0, offset, "note", 77)], asynchronous=False)


def committed(node, group, topic):
    with consumer(node, group) as client:
        return client.committed([TopicPartition(topic, 0)], 60)[0]


def register(node, subject, kind):
    headers = {"Content-Type": "application/json"}
    return node.send("POST", f"/subjects/{subject}/versions", {"schema": json.dumps(kind)}, headers).data["id"]


@contextlib.contextmanager
def mirrored(directory, size=1, logins=False):
    """Yields the clusters, and the nodes of the target. The source has the topics `orders` and `payments`."""
    with cluster(directory / "source") as [source], cluster(directory / "target", size, logins=logins) as nodes:
        for topic in ["orders", "payments"]:
            source.create(topic)
            write(source, topic, 10)
        login = ["--no-schemas", "--to-command-config", nodes[0].directory / "data/security/operator.properties"]
        yield Pair(source, nodes[0], login if logins else []), nodes
