"""The clients of the drill `tiering`.

A reader returns the committed records from a time, or from the start if that is 0, up to the given last offset of each partition.
No reader resets its position. The programs in Java and Go print the fields of `Record` in a line.
"""
# mypy: allow-untyped-calls

import contextlib
import json
import os
import random
import subprocess
import sys
import time
import zlib
from collections.abc import Callable
from pathlib import Path

import common
from backup_checker import Responses
from backup_clients import CALL_SECONDS, Access, Application
from common import Failed
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from restore_clients import TRANSACTION_TIMEOUT_MS
from tiering_checker import PARTITIONS, Outcome, Record, Transaction

TOPIC = "events"
RECORD_BYTES = 16 << 10
ABORTED_SHARE = 0.2
LEADER_CHANGES = [
    KafkaError.NOT_LEADER_FOR_PARTITION,
    KafkaError.LEADER_NOT_AVAILABLE,
    KafkaError.FENCED_LEADER_EPOCH,
    KafkaError.UNKNOWN_LEADER_EPOCH,
    KafkaError.OFFSET_NOT_AVAILABLE,
]


def record_in(message: Message) -> Record:
    key = (message.key() or b"").decode()
    checksum = zlib.crc32(message.value() or b"")
    return Record(message.partition() or 0, message.offset() or 0, message.timestamp()[1], key, checksum)


def record_of(line: str) -> Record:
    partition, offset, time_ms, key, checksum = line.split()
    return Record(int(partition), int(offset), int(time_ms), key, int(checksum))


class Writer(Application):
    """Writes transactions of up to `records_max` records. After an error, a new producer with the same id ends the open one."""

    def __init__(self, name: str, access: Access, records_max: int) -> None:
        super().__init__(name, access, Responses())
        self.records_max = records_max
        self.transactions: list[Transaction] = []
        self.written_bytes = 0
        self.producer: Producer | None = None

    def after_error(self) -> None:
        self.producer = None

    def retry(self, call: Callable[[float], None]) -> None:
        while True:
            try:
                return call(CALL_SECONDS)
            except KafkaException as error:
                self.last_error = str(error)
                if not error.args[0].retriable():
                    raise

    def step(self) -> None:
        self.transact(commits=random.random() >= ABORTED_SHARE)

    def transact(self, commits: bool) -> None:
        if self.producer is None:
            config = {"transactional.id": self.name, "transaction.timeout.ms": TRANSACTION_TIMEOUT_MS}
            self.producer = Producer(self.access.config(config))
            self.retry(self.producer.init_transactions)
        transaction = Transaction()
        self.transactions.append(transaction)

        def delivered(error: KafkaError | None, message: Message) -> None:
            if not error:
                transaction.acknowledged[record_in(message)] = time.time() * 1000
                self.written_bytes += RECORD_BYTES

        self.producer.begin_transaction()
        for number in range(random.randint(PARTITIONS, self.records_max)):
            value = random.randbytes(RECORD_BYTES)
            self.producer.produce(TOPIC, value, next(self.values), partition=number % PARTITIONS, on_delivery=delivered)
        while self.producer.flush(1):
            pass
        if commits:
            transaction.outcome = Outcome.UNKNOWN
            self.retry(self.producer.commit_transaction)
            transaction.outcome = Outcome.COMMITTED
        else:
            self.retry(self.producer.abort_transaction)
        self.successes += 1


def consumer_at(access: Access, time_ms: int, isolation: str = "read_committed") -> Consumer:
    reading = {"isolation.level": isolation, "auto.offset.reset": "error", "check.crcs": True, "fetch.queue.backoff.ms": 10}
    consumer = Consumer(access.config({"group.id": "reader", "enable.auto.commit": False, **reading}))
    starts = [TopicPartition(TOPIC, number, time_ms or OFFSET_BEGINNING) for number in range(PARTITIONS)]

    def search() -> list[TopicPartition] | None:
        """librdkafka does not repeat this request after a change of the leader."""
        try:
            return consumer.offsets_for_times(starts, common.WAIT)
        except KafkaException as error:
            if error.args[0].code() not in LEADER_CHANGES:
                raise
        consumer.list_topics(TOPIC, common.WAIT)
        return None

    consumer.assign(common.eventually("the offsets of a time", search) if time_ms else starts)
    return consumer


class Follower(Application):
    """Reads from the start, while brokers are killed and the store is away."""

    def __init__(self, access: Access) -> None:
        super().__init__("follower", access, Responses())
        self.records: list[Record] = []
        self.seen: set[Record] = set()

    def await_records(self, wanted: set[Record]) -> None:
        """Fails only if the reader makes no progress."""
        while not wanted <= self.seen:
            self.await_progress(len(self.records), wanted)

    def await_progress(self, count: int, wanted: set[Record]) -> None:
        what = f"the follower has stopped after {count} records ({self.last_error})"
        common.eventually(what, lambda: len(self.records) > count or wanted <= self.seen)

    def open(self) -> None:
        self.consumer = consumer_at(self.access, 0)

    def step(self) -> None:
        for message in self.consumer.consume(100, 0.2):
            if message.error():
                self.last_error = str(message.error())
            else:
                self.records.append(record_in(message))
                self.seen.add(self.records[-1])

    def close(self) -> None:
        self.consumer.close()


class Librdkafka:
    name = "librdkafka"

    def __init__(self, access: Access) -> None:
        self.access = access

    def read(self, time_ms: int, lasts: list[int], isolation: str = "read_committed") -> list[Record]:
        records: list[Record] = []
        ended: set[int] = set()
        with contextlib.closing(consumer_at(self.access, time_ms, isolation)) as consumer:
            while len(ended) < PARTITIONS:
                message = consumer.poll(common.WAIT)
                if message is None or message.error():
                    raise Failed(f"librdkafka has stopped after {len(records)} records: {message and message.error()}")
                record = record_in(message)
                if record.offset <= lasts[record.partition]:
                    records.append(record)
                if record.offset >= lasts[record.partition]:
                    ended.add(record.partition)
        return records


class Program:
    """A reader in a process of its own, which ends with the drill."""

    name: str

    def __init__(self, command: list[str], log: Path, variables: dict[str, str]) -> None:
        self.log = log
        with log.open("w") as errors:
            pipe = subprocess.PIPE
            self.process = subprocess.Popen(
                command, stdin=pipe, stdout=pipe, stderr=errors, text=True, env=os.environ | variables
            )
        common.Node.started.append(self.process)

    def send(self, line: str) -> None:
        print(line, file=self.process.stdin, flush=True)

    def receive(self) -> str:
        assert self.process.stdout
        if not (line := self.process.stdout.readline()):
            raise Failed(f"{self.name} has ended: {self.log.read_text()[-800:]}")
        return line.strip()


class Java(Program):
    name = "Java"

    def __init__(self, access: Access, directory: Path) -> None:
        libraries = subprocess.check_output([f"{common.ROOT}/ci/ecosystem/run", "--classpath"], text=True).splitlines()[-1]
        configs = [f"bootstrap.servers={access.brokers}"]
        if login := access.login:
            module = "org.apache.kafka.common.security.scram.ScramLoginModule"
            configs += [
                "security.protocol=SASL_SSL",
                "ssl.truststore.type=PEM",
                f"ssl.truststore.location={login['ssl.ca.location']}",
                f"sasl.mechanism={login['sasl.mechanism']}",
                f'sasl.jaas.config={module} required username="{login["sasl.username"]}" password="{login["sasl.password"]}";',
            ]
        source = str(Path(__file__).with_name("TierReader.java"))
        super().__init__(["java", "-XX:+UseSerialGC", "-cp", libraries, source, TOPIC, *configs], directory / "java.log", {})

    def read(self, time_ms: int, lasts: list[int]) -> list[Record]:
        self.send(" ".join(map(str, [time_ms, *lasts])))
        return [record_of(line) for line in iter(self.receive, "")]


class FranzGo(Program):
    name = "franz-go"

    def __init__(self, access: Access, directory: Path) -> None:
        subprocess.run([f"{common.ROOT}/ci/clients/run", "--install"], check=True)
        # The drills run in the virtual environment of the clients, which is beside the adapter.
        adapter = str(Path(sys.prefix).with_name("go-adapter"))
        variables = {}
        if login := access.login:
            credentials = {"user": login["sasl.username"], "password": login["sasl.password"], "ca": login["ssl.ca.location"]}
            variables["CLIENT_LOGIN"] = json.dumps(credentials)
        super().__init__([adapter, "franz-go", access.brokers.split(",")[0]], directory / "franz-go.log", variables)

    def read(self, time_ms: int, lasts: list[int]) -> list[Record]:
        self.send(json.dumps({"call": "summaries", "args": {"topic": TOPIC, "time_ms": time_ms, "lasts": lasts}}))
        response = json.loads(self.receive())
        if "ok" not in response:
            raise Failed(f"franz-go: {response}")
        return [record_of(line) for line in response["ok"]]
