"""The applications of the drill `backup`, which backup_checker.py describes, and a reader of what they have stored."""
# mypy: allow-untyped-calls

import contextlib
import json
import select
import subprocess
import sys
import time
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import IO, Any

import common
from backup_checker import Order, Responses, Stored
from confluent_kafka import (
    AcknowledgeType,
    Consumer,
    KafkaError,
    KafkaException,
    Message,
    Producer,
    ShareConsumer,
    TopicPartition,
)
from restore_clients import RECONNECT, Client

ORDERS, RESULTS, TABLE, JOBS = "orders", "results", "table", "jobs"
OUTPUTS = ["invoices", "shipments"]
GROUP = "pipeline"
PARTITIONS = 2
CALL_SECONDS = 30
SILENCE_SECONDS = 20
# By default librdkafka 2.16 forgets its brokers once all are down, and a transaction that is in progress may then wait for ever.
KEEP_BROKERS = {"metadata.recovery.strategy": "none"}
# Orders arrive faster than jobs are done, so that each point has unfinished ones.
ORDER_SECONDS = 0.04
JOB_SECONDS = 0.08


def name_in(message: Message) -> str:
    return (message.value() or b"").decode()


def order_in(message: Message) -> Order:
    return Order(message.partition() or 0, message.offset() or 0, name_in(message))


def partitions_of(topic: str) -> list[TopicPartition]:
    return [TopicPartition(topic, number) for number in range(PARTITIONS)]


def end_of(consumer: Consumer, partition: TopicPartition) -> int:
    """librdkafka does not repeat this request while it looks for the leader."""

    def attempt() -> tuple[int, int] | None:
        with contextlib.suppress(KafkaException):
            return consumer.get_watermark_offsets(partition, CALL_SECONDS)
        return None

    return int(common.eventually(f"the end of {partition}", attempt)[1])


@dataclass(frozen=True)
class Access:
    """The settings of all clients. No restore changes them."""

    brokers: str
    login: dict[str, str]

    def config(self, more: dict[str, Any]) -> dict[str, Any]:
        return {"bootstrap.servers": self.brokers, "log_level": 0, **RECONNECT, **KEEP_BROKERS, **self.login, **more}

    def consumer(self, isolation: str = "read_committed") -> Consumer:
        reading = {"isolation.level": isolation, "auto.offset.reset": "earliest", "fetch.wait.max.ms": 50}
        return Consumer(self.config({"group.id": GROUP, "enable.auto.commit": False, **reading}))

    def read(self, topic: str) -> list[Any]:
        return list(common.read(self.brokers, topic, **self.login))

    def names(self, topic: str) -> list[str]:
        return [value.decode() for *_, value, _ in self.read(topic)]

    def ends(self, topics: list[str], isolation: str) -> list[int]:
        with contextlib.closing(self.consumer(isolation)) as consumer:
            return [end_of(consumer, it) for topic in topics for it in partitions_of(topic)]

    def stored(self) -> Stored:
        written = [*OUTPUTS, TABLE, JOBS]
        common.eventually(
            "the end of all transactions", lambda: self.ends(written, "read_committed") == self.ends(written, "read_uncommitted")
        )
        with contextlib.closing(self.consumer()) as consumer:
            positions = consumer.committed(partitions_of(ORDERS), common.WAIT)
        return Stored(
            orders=[Order(partition, offset, value.decode()) for partition, offset, _, _, value, _ in self.read(ORDERS)],
            positions={it.partition: it.offset for it in positions},
            ends=dict(enumerate(self.ends([ORDERS], "read_uncommitted"))),
            outputs={topic: self.names(topic) for topic in OUTPUTS},
            table={key.decode(): value and value.decode() for *_, key, value, _ in self.read(TABLE)},
        )


class Application(Client):
    def __init__(self, name: str, access: Access, responses: Responses) -> None:
        super().__init__(name, access.brokers)
        self.access = access
        self.responses = responses

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        self.start()
        try:
            yield
        finally:
            self.ends.set()
            self.join(common.WAIT)

    def await_successes(self, count: int) -> None:
        goal = self.successes + count
        try:
            common.eventually(self.name, lambda: self.successes >= goal)
        except common.Failed:
            raise common.Failed(f"{self.name} makes no progress ({self.last_error})") from None


class Shop(Application):
    def open(self) -> None:
        self.producer = Producer(self.access.config({"enable.idempotence": True}))

    def step(self) -> None:
        if not self.producer.flush(0.1):
            self.producer.produce(ORDERS, next(self.values), partition=self.successes % PARTITIONS, on_delivery=self.delivered)
            self.ends.wait(ORDER_SECONDS)

    def delivered(self, error: KafkaError | None, message: Message) -> None:
        if error:
            self.last_error = str(error)
        else:
            self.responses.ordered[order_in(message)] = time.time()
            self.successes += 1

    def close(self) -> None:
        self.producer.flush(common.WAIT)


class Pipeline(Application):
    """Runs backup_pipeline.py, and replaces it when it fails or is silent.

    After the loss of a broker, `send_offsets_to_transaction` of librdkafka 2.16 may hang in spite of its timeout.
    """

    def step(self) -> None:
        command = [sys.executable, "-B", str(Path(__file__).with_name("backup_pipeline.py")), json.dumps(asdict(self.access))]
        with subprocess.Popen(command, stdout=subprocess.PIPE, bufsize=0) as process:
            common.Node.started.append(process)
            assert process.stdout
            self.follow(process.stdout)
            process.kill()

    def follow(self, commits: IO[bytes]) -> None:
        deadline = time.monotonic() + SILENCE_SECONDS
        while not self.ends.is_set() and time.monotonic() < deadline:
            if select.select([commits], [], [], 0.1)[0]:
                line = commits.readline().decode()
                if not line.endswith("\n"):
                    return
                self.responses.committed.update(dict.fromkeys(line.split(), time.time()))
                self.successes += 1
                deadline = time.monotonic() + SILENCE_SECONDS


class Collector(Application):
    """Accepts all jobs."""

    poll_records = 500

    def __init__(self, name: str, access: Access, responses: Responses) -> None:
        super().__init__(name, access, responses)
        self.received: set[str] = set()

    def open(self) -> None:
        config = {"group.id": JOBS, "share.acknowledgement.mode": "explicit", "max.poll.records": self.poll_records}
        self.consumer = ShareConsumer(self.access.config(config))
        self.consumer.subscribe([JOBS])

    def outcome_of(self, name: str) -> AcknowledgeType:
        return AcknowledgeType.ACCEPT

    def step(self) -> None:
        jobs = [job for job in self.consumer.poll(0.2) if not job.error()]
        for job in jobs:
            self.received.add(name_in(job))
            self.consumer.acknowledge(job, self.outcome_of(name_in(job)))
        committed = {place.partition for place, error in self.consumer.commit_sync().items() if error is None}
        for job in jobs:
            if job.partition() in committed:
                self.responses.finished[name_in(job)] = time.time()
                self.successes += 1

    def close(self) -> None:
        self.consumer.close()


class Worker(Collector):
    """Rejects a tenth of the jobs. It accepts the others once their results are stored."""

    poll_records = 5

    def open(self) -> None:
        super().open()
        self.producer = Producer(self.access.config({"enable.idempotence": True}))

    def outcome_of(self, name: str) -> AcknowledgeType:
        if name.endswith("0"):
            return AcknowledgeType.REJECT
        self.ends.wait(JOB_SECONDS)
        errors: list[KafkaError | None] = []
        with contextlib.suppress(KafkaException):
            self.producer.produce(RESULTS, name, on_delivery=lambda error, _: errors.append(error))
            self.producer.flush(common.WAIT)
        return AcknowledgeType.ACCEPT if errors == [None] else AcknowledgeType.REJECT
