"""The clients of bench/soak besides the load generator: transactions, groups that come and go, and live readers."""

import contextlib
import subprocess
import threading
import time
from collections.abc import Callable

from confluent_kafka import Consumer, Producer
from http_node import Broker
from processes import BINARY, WAIT, Failed

LEDGER_PARTITIONS, KEYS, LIVE_READERS = 40, 2000, 8
TRANSACTION_RECORDS, TRANSACTION_PAUSE_SECONDS, ABORTED_PART = 10, 0.2, 5
GROUP_SECONDS, LIVE_READER_SECONDS = 5, 20


class Clients:
    def __init__(self, broker: Broker, ends: threading.Event) -> None:
        self.broker, self.ends = broker, ends
        self.has_written = threading.Event()
        self.committed = self.groups = 0

    def tasks(self) -> list[Callable[[], None]]:
        """Each returns only after `ends` is set, or fails."""
        return [self.transact, self.audit, self.come_and_go, *[self.read_live] * LIVE_READERS]

    def transact(self) -> None:
        """Writes consecutive numbers to the ledger and to the compacted topic. Aborted records have -1."""
        try:
            producer, count = Producer({"bootstrap.servers": self.broker.kafka, "transactional.id": "soak"}), 0
            producer.init_transactions(WAIT)
            while not self.ends.wait(TRANSACTION_PAUSE_SECONDS):
                count += 1
                commits = count % ABORTED_PART != 0
                producer.begin_transaction()
                for number in range(self.committed, self.committed + TRANSACTION_RECORDS):
                    value = b"%500d" % (number if commits else -1)
                    producer.produce("ledger", value, partition=number % LEDGER_PARTITIONS)
                    producer.produce("state", value, b"%d" % (number % KEYS))
                producer.flush(WAIT)
                if commits:
                    producer.commit_transaction(WAIT)
                    self.committed += TRANSACTION_RECORDS
                else:
                    producer.abort_transaction(WAIT)
        finally:
            self.has_written.set()

    def member(self, group: str, protocol: str) -> contextlib.closing[Consumer]:
        consumer = Consumer(
            {
                "bootstrap.servers": self.broker.kafka,
                "group.id": group,
                "group.protocol": protocol,
                "auto.offset.reset": "earliest",
            }
        )
        consumer.subscribe(["ledger"])
        return contextlib.closing(consumer)

    def audit(self) -> None:
        """Must get each committed number once, and in order."""
        expected, count, deadline = list(range(LEDGER_PARTITIONS)), 0, time.monotonic() + WAIT
        with self.member("audit", "consumer") as consumer:
            while not self.has_written.is_set() or count < self.committed:
                if time.monotonic() > deadline:
                    raise Failed(f"only {count} of {self.committed} committed records were read")
                if (message := consumer.poll(1)) is None:
                    continue
                partition = message.partition() or 0
                if message.error() or int(message.value() or b"") != expected[partition]:
                    raise Failed(f"expected {expected[partition]} in the ledger, got {message.value()!r}")
                expected[partition] += LEDGER_PARTITIONS
                count, deadline = count + 1, time.monotonic() + WAIT

    def come_and_go(self) -> None:
        while not self.ends.is_set():
            self.groups += 1
            group, end = f"visitor-{self.groups}", time.monotonic() + GROUP_SECONDS
            with self.member(group, ("classic", "consumer")[self.groups % 2]) as consumer:
                while time.monotonic() < end:
                    consumer.consume(1000, 0.5)
            self.broker.call("DELETE", f"groups/{group}")

    def read_live(self) -> None:
        while not self.ends.is_set():
            with self.broker.connect() as connection:
                connection.request("GET", "/v1/topics/ledger/records?offset=end", headers={"Accept": "text/event-stream"})
                response, end = connection.getresponse(), time.monotonic() + LIVE_READER_SECONDS
                while time.monotonic() < end and not self.ends.is_set():
                    if response.status != 200 or not response.read1():
                        raise Failed(f"a live read has ended, with status {response.status}")

    def check_state(self) -> str:
        """Each key of the compacted topic must have its last committed number."""
        command = [BINARY, "consume", "state", "-b", self.broker.kafka, "-o", "start", "-e", "-f", "%k %s\\n"]
        records = [line.split() for line in subprocess.check_output(command, text=True).splitlines()]
        if {int(key): int(value) for key, value in records} != {it % KEYS: it for it in range(self.committed)}:
            raise Failed("the compacted topic does not have the committed values")
        return f"{self.committed} committed records, of which compaction has left {len(records)}; {self.groups} groups"
