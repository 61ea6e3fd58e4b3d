"""The clients of the drill `restore`. Like applications, they retry, and make a new producer after a fatal error."""
# mypy: allow-untyped-calls

import contextlib
import functools
import http.client
import itertools
import json
import random
import threading
import time
from collections.abc import Callable

import common
from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer
from restore_checker import Write

PLAIN, TRANSACTIONAL = TOPICS = ["plain", "transactional"]
PARTITIONS = 2
CALL_SECONDS = 5
RECONNECT = {"reconnect.backoff.max.ms": 200, "retry.backoff.max.ms": 200}
# Longer than a round, so that no timeout hides a transaction that hangs.
TRANSACTION_TIMEOUT_MS = 900_000


class Client(threading.Thread):
    """Repeats `step` until `ends` is set."""

    def __init__(self, name: str, address: str) -> None:
        super().__init__(name=name, daemon=True)
        self.address = address
        self.ends = threading.Event()
        self.writes: list[Write] = []
        self.values = (f"{name}_{number}" for number in itertools.count())
        self.successes = 0
        self.last_error = "no error"

    def open(self) -> None:
        pass

    def step(self) -> None:
        raise NotImplementedError

    def close(self) -> None:
        pass

    def run(self) -> None:
        self.open()
        while not self.ends.is_set():
            try:
                self.step()
            # poll() wraps a fatal error in a SystemError if it has callbacks to run.
            except (KafkaException, SystemError, OSError, http.client.HTTPException) as error:
                self.last_error = str(error)
                self.ends.wait(0.1)
                self.after_error()
        self.close()

    def after_error(self) -> None:
        pass

    def acknowledge(self, write: Write) -> None:
        write.acknowledged = time.monotonic()
        self.successes += 1


class IdempotentWriter(Client):
    def open(self) -> None:
        self.producer: Producer = common.producer(self.address, **RECONNECT)

    def after_error(self) -> None:
        self.open()

    def step(self) -> None:
        # Single records: a reused producer id then repeats the sequence numbers of whole batches.
        if self.producer.flush(0.1):
            return
        write = Write([next(self.values)], time.monotonic())
        self.writes.append(write)
        report = functools.partial(self.delivered, write)
        self.producer.produce(PLAIN, write.values[0], partition=len(self.writes) % PARTITIONS, on_delivery=report)

    def delivered(self, write: Write, error: KafkaError | None, _message: Message) -> None:
        if error:
            self.last_error = str(error)
        else:
            self.acknowledge(write)


class TransactionalWriter(Client):
    """Aborts a third of its transactions."""

    def open(self) -> None:
        config = {"transactional.id": self.name, "transaction.timeout.ms": TRANSACTION_TIMEOUT_MS}
        self.producer: Producer = common.producer(self.address, **RECONNECT, **config)
        self.is_initialised = False

    def after_error(self) -> None:
        if not self.is_initialised:
            return self.open()
        try:
            self.retry(self.producer.abort_transaction)
        except KafkaException, SystemError:
            self.open()

    def retry(self, call: Callable[[float], None]) -> None:
        deadline = time.monotonic() + common.WAIT
        while True:
            try:
                return call(CALL_SECONDS)
            except KafkaException as error:
                self.last_error = str(error)
                if not error.args[0].retriable() or time.monotonic() > deadline:
                    raise

    def begin(self) -> Write:
        if not self.is_initialised:
            # Otherwise librdkafka looks the topic up only after a second.
            self.producer.list_topics(TRANSACTIONAL, CALL_SECONDS)
            self.retry(self.producer.init_transactions)
            self.is_initialised = True
        values = list(itertools.islice(self.values, 2 * PARTITIONS))
        write = Write(values, time.monotonic(), is_transaction=True, may_be_visible=False)
        self.writes.append(write)
        self.producer.begin_transaction()
        for number, value in enumerate(values):
            self.producer.produce(TRANSACTIONAL, value, partition=number % PARTITIONS)
            self.producer.flush(CALL_SECONDS)
        return write

    def step(self) -> None:
        write = self.begin()
        time.sleep(random.random() / 50)
        if random.randrange(3) == 0:
            self.retry(self.producer.abort_transaction)
            return
        write.may_be_visible = True
        self.retry(self.producer.commit_transaction)
        self.acknowledge(write)


class Member(Client):
    """The only member of the group with its name."""

    def __init__(self, name: str, address: str) -> None:
        super().__init__(name, address)
        self.received: set[str] = set()

    def open(self) -> None:
        # A static member replaces the one that a backup remembers, without waiting for its session to end.
        group = {"group.id": self.name, "group.instance.id": self.name, "heartbeat.interval.ms": 500}
        reading = {"auto.offset.reset": "earliest", "enable.auto.commit": False, "fetch.wait.max.ms": 50}
        self.consumer = Consumer({"bootstrap.servers": self.address, "log_level": 0, **RECONNECT, **group, **reading})
        self.consumer.subscribe(TOPICS)

    def step(self) -> None:
        messages = self.consumer.consume(1000, 0.01)
        for message in messages:
            if message.error():
                self.last_error = str(message.error())
            else:
                self.received.add((message.value() or b"").decode())
        if messages:
            # At once, so that the snapshot of one node is likely to have offsets of records that are missing in the others.
            self.consumer.commit(asynchronous=False)
            self.successes += 1

    def close(self) -> None:
        self.consumer.close()


class Registrar(Client):
    """Registers new schemas, each under a subject of its own."""

    def call(self, method: str, path: str, body: str | None = None) -> bytes:
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=6 * CALL_SECONDS)) as connection:
            connection.request(method, path, body, {"Content-Type": "application/vnd.schemaregistry.v1+json"})
            response = connection.getresponse()
            if response.status != 200:
                raise http.client.HTTPException(f"{method} {path}: {response.status} {response.read(200)!r}")
            return response.read()

    def step(self) -> None:
        name = next(self.values)
        write = Write([name], time.monotonic())
        body = json.dumps({"schema": json.dumps({"type": "record", "name": name, "fields": []})})
        write.schema_id = json.loads(self.call("POST", f"/subjects/{name}/versions", body))["id"]
        self.acknowledge(write)
        self.writes.append(write)
        self.ends.wait(0.1)

    def stored(self) -> dict[str, int]:
        try:
            versions = json.loads(self.call("GET", "/schemas"))
        except (OSError, http.client.HTTPException) as error:
            raise common.Failed(f"the registry does not respond: {error}") from error
        return {json.loads(version["schema"])["name"]: version["id"] for version in versions}
