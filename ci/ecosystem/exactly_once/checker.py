"""Reads the output of a program with librdkafka, which shares no code with the programs or the broker."""
# mypy: allow-untyped-calls, disable-error-code="import-not-found, import-untyped, attr-defined"

import time
from collections import Counter
from collections.abc import Callable

from common import WAIT, Failed
from confluent_kafka import OFFSET_BEGINNING, Consumer, IsolationLevel, KafkaError, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, OffsetSpec

INPUT, OUTPUT, PARTITIONS = "numbers", "results", 3
# The programs count the numbers by their remainder. A multiple of PARTITIONS, so that those of one key stay in order.
KEYS = 12
REQUEST_SECONDS = 5


def result(number: int) -> str:
    """The output for an input: the number, and how many numbers of its key there were. The count shows wrong state."""
    return f"{number} {number // KEYS + 1}"


def within(seconds: float, condition: Callable[[], object]) -> bool:
    """Whether `condition` becomes true in time."""
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.05)
    return True


class Reader:
    """Reads the output from its start."""

    def __init__(self, address: str, isolation: str = "read_committed") -> None:
        settings = {"bootstrap.servers": address, "log_level": 0, "group.id": "checker", "enable.auto.commit": False}
        reading = {"isolation.level": isolation, "enable.partition.eof": True, "auto.offset.reset": "error", "check.crcs": True}
        self.consumer = Consumer({**settings, **reading, "reconnect.backoff.max.ms": 500})
        self.consumer.assign([TopicPartition(OUTPUT, partition, OFFSET_BEGINNING) for partition in range(PARTITIONS)])
        self.results: Counter[str] = Counter()
        self.ended: set[int | None] = set()
        self.highest = -1

    def poll(self) -> Reader:
        for message in self.consumer.consume(100_000, 0.05):
            error = message.error()
            if error is None:
                value = (message.value() or b"").decode()
                self.results[value] += 1
                self.highest = max(self.highest, int(value.split()[0]))
            elif error.code() == KafkaError._PARTITION_EOF:
                self.ended.add(message.partition())
            else:
                raise Failed(f"cannot read {OUTPUT}: {error}")
        return self

    def to_end(self) -> Counter[str]:
        """Reads until each partition has ended, and closes the reader."""
        try:
            if not within(WAIT, lambda: len(self.poll().ended) == PARTITIONS):
                raise Failed(f"timeout: cannot read {OUTPUT} to its end")
            return self.results
        finally:
            self.consumer.close()


class Offsets:
    """Finds open transactions by the ends of partitions."""

    def __init__(self, address: str) -> None:
        self.admin = AdminClient({"bootstrap.servers": address, "log_level": 0, "reconnect.backoff.max.ms": 500})

    def ends(self, partitions: list[TopicPartition], level: IsolationLevel) -> dict[str, int]:
        request = {partition: OffsetSpec.latest() for partition in partitions}
        found = self.admin.list_offsets(request, isolation_level=level, request_timeout=REQUEST_SECONDS)
        return {f"{one.topic}-{one.partition}": end.result().offset for one, end in found.items()}

    def open_in(self, topic: str | None) -> list[str]:
        # Also refreshes the leaders, which list_offsets does not do after a kill.
        topics = self.admin.list_topics(topic, REQUEST_SECONDS).topics
        names = [name for name in topics if not name.startswith("__")]
        partitions = [TopicPartition(name, partition) for name in names for partition in topics[name].partitions]
        # In this order, a transaction that began and ended between the requests does not count as open.
        high = self.ends(partitions, IsolationLevel.READ_UNCOMMITTED)
        stable = self.ends(partitions, IsolationLevel.READ_COMMITTED)
        behind = [name for name in high if stable[name] < high[name]]
        return [f"{name} has the last stable offset {stable[name]} and the high watermark {high[name]}" for name in behind]

    def is_output_open(self) -> bool:
        try:
            return bool(self.open_in(OUTPUT))
        except KafkaException:
            return False

    def left_open(self) -> list[str]:
        """Findings in all topics, because the programs also write their state and their offsets in transactions."""
        try:
            return self.open_in(None)
        except KafkaException as error:
            return [f"cannot list the offsets: {error}"]


def differences(reader: str, results: Counter[str], inputs: int) -> list[str]:
    """Findings, unless the result of each input is there once, and nothing else."""
    expected = [result(number) for number in range(inputs)]
    wrong = {
        "missing": [value for value in expected if value not in results],
        "duplicated": [value for value in expected if results[value] > 1],
        "unexpected": sorted(results.keys() - set(expected)),
    }
    return [f"{reader}: {len(values)} results are {kind}, such as {values[:5]}" for kind, values in wrong.items() if values]
