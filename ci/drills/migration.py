"""Moves topics and groups from the Kafka at $KAFKA, by `topic copy` and by export and import. Another client then compares
every record, the configs, and what each group reads next.

The drill creates and deletes topics and groups of its own. Start Kafka with `log.cleanup.policy=compact`, so that one topic
inherits its compaction."""

# mypy: allow-untyped-calls, disable-error-code="import-not-found, import-untyped"
import json
import os
import subprocess
import time
import uuid
from collections.abc import Iterable
from typing import Any

import common
from common import BINARY, WAIT, Failed, Node
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic  # type: ignore[attr-defined]

PARTITIONS = 2
DAY_MS = 86_400_000
CODECS = ["gzip", "snappy", "lz4", "zstd"]
# The configs that a copy must have in common with its source.
CONFIGS = [
    "cleanup.policy",
    "delete.retention.ms",
    "max.message.bytes",
    "message.timestamp.before.max.ms",
    "message.timestamp.type",
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
]
# Timestamp, key, value and headers.
Record = tuple[int, bytes | None, bytes | None, list[tuple[str, bytes | None]]]
# The offsets and records of each partition.
Log = list[list[tuple[int, Record]]]


def now_ms() -> int:
    return int(time.time() * 1000)


def read(brokers: str, topic: str) -> Log:
    """The committed records of a topic."""
    log: Log = [[] for _ in range(PARTITIONS)]
    for partition, offset, timestamp, key, value, headers in common.read(brokers, topic):
        log[partition].append((offset, (timestamp, key, value, headers)))
    return log


def configs(brokers: str, topic: str) -> dict[str, str]:
    admin = AdminClient({"bootstrap.servers": brokers, "log_level": 0})
    (future,) = admin.describe_configs([ConfigResource("topic", topic)]).values()
    found = future.result(WAIT)
    return {name: found[name].value for name in CONFIGS}


def alter(brokers: str, topic: str, changes: dict[str, str]) -> None:
    admin = AdminClient({"bootstrap.servers": brokers, "log_level": 0})
    entries = [ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET) for name, value in changes.items()]
    (future,) = admin.incremental_alter_configs([ConfigResource("topic", topic, incremental_configs=entries)]).values()
    future.result(WAIT)


def sample(numbers: Iterable[int], start_ms: int, keys: int = 1 << 30) -> Iterable[Record]:
    """Records of which ten in a row have the same timestamp. Some are tombstones."""
    for number in numbers:
        value = None if number % 50 == 7 else b'{"order": %d} ' % number * 20
        headers: list[tuple[str, bytes | None]] = [("trace", b"%d" % number), ("trace", None), ("größe", b"\xff")]
        yield start_ms + number // 10, b"%d" % (number % keys), value, headers[: number % 4]


def send(producer: Any, topic: str, records: Iterable[Record]) -> None:  # noqa: ANN401
    """Writes each record to all partitions."""
    results = []
    for timestamp, key, value, headers in records:
        for partition in range(PARTITIONS):
            fields = {"partition": partition, "timestamp": timestamp, "key": key, "value": value, "headers": headers}
            producer.produce(topic, on_delivery=lambda error, _: results.append(error), **fields)
    if producer.flush(WAIT) or any(results):
        raise Failed(f"{topic} is not written: {next(filter(None, results), 'timeout')}")


class Source:
    """The topics in Kafka."""

    def __init__(self, address: str) -> None:
        self.address, self.prefix = address, f"drill-{uuid.uuid4().hex[:8]}"
        self.admin = AdminClient({"bootstrap.servers": address, "log_level": 0})
        self.topics: dict[str, str] = {}
        self.groups: list[str] = []
        self.producer = common.producer(address)
        self.transactions = common.producer(address, **{"transactional.id": self.prefix, "transaction.timeout.ms": 600_000})

    def create(self, kind: str, config: dict[str, str]) -> str:
        topic = self.topics[kind] = f"{self.prefix}-{kind}"
        self.admin.create_topics([NewTopic(topic, PARTITIONS, config=config)])[topic].result(WAIT)
        return topic

    def fill(self) -> None:
        delete, month_ago = {"cleanup.policy": "delete"}, now_ms() - 30 * DAY_MS
        quickly = {"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0.01"}
        compacted = self.create("compacted", quickly)
        send(self.producer, compacted, sample([*range(700), *range(800, 1000, 3)], month_ago, keys=400))
        # Starts a segment, so that the others can be compacted.
        send(self.producer, compacted, [(now_ms(), b"last", b"", [])])
        inherited = self.create("inherited", {})
        if "compact" not in configs(self.address, inherited)["cleanup.policy"]:
            raise Failed("start Kafka with log.cleanup.policy=compact")
        send(self.producer, inherited, sample(range(1000), month_ago, keys=300))
        for codec in CODECS:
            producer = common.producer(self.address, **{"compression.type": codec, "message.max.bytes": 9_000_000})
            topic = self.create(codec, delete)
            send(producer, topic, sample(range(1000), now_ms()))
            send(producer, topic, [(now_ms(), None, b"x" * 2_000_000, [])])
            send(producer, topic, [(now_ms(), None, b"equal", [])] * 1500)
        append_time = self.create("append-time", {**delete, "message.timestamp.type": "LogAppendTime"})
        send(self.producer, append_time, sample(range(30_000), month_ago))
        # Its present configs reject all of its records.
        changed = self.create("changed", {**delete, "retention.ms": "-1"})
        send(self.producer, changed, ((month_ago, None, b"%d" % number, []) for number in range(100)))
        alter(self.address, changed, {"cleanup.policy": "compact", "message.timestamp.before.max.ms": "60000"})
        self.fill_transactions(self.create("transactions", delete))

        def is_compacted_now() -> bool:
            return all(len(records) == 401 for records in read(self.address, compacted))

        common.eventually("Kafka compacts", is_compacted_now)

    def fill_transactions(self, topic: str) -> None:
        """Commits and aborts transactions between other records, and leaves the last one open."""
        self.transactions.init_transactions(WAIT)
        for first in range(0, 1000, 100):
            self.transactions.begin_transaction()
            send(self.transactions, topic, sample(range(first, first + 80), now_ms()))
            send(self.producer, topic, sample(range(first + 80, first + 100), now_ms()))
            (self.transactions.abort_transaction if first % 300 == 0 else self.transactions.commit_transaction)(WAIT)
        self.transactions.begin_transaction()
        send(self.transactions, topic, sample(range(1000, 1050), now_ms()))

    def commit_groups(self, logs: dict[str, Log]) -> dict[str, dict[tuple[str, int], int]]:
        """Commits the offsets of groups at the start, in the middle and at the end of all topics."""
        groups = {}
        for percent in (0, 31, 50, 77, 100):
            positions = {}
            for topic, log in logs.items():
                for partition, records in enumerate(log):
                    count = len(records) * percent // 100
                    # After the last read record, or after the markers and holes that follow it.
                    is_next = partition == 0 and count < len(records)
                    positions[topic, partition] = records[count][0] if is_next else records[count - 1][0] + 1 if count else 0
            group = f"{self.prefix}-{percent}"
            self.groups.append(group)
            common.commit(self.address, group, positions)
            groups[group] = positions
        return groups

    def clean_up(self) -> None:
        futures = [*self.admin.delete_consumer_groups(self.groups).values()] if self.groups else []
        futures += self.admin.delete_topics(list(self.topics.values())).values() if self.topics else []
        for future in futures:
            future.exception(WAIT)


def stored_bytes(node: Node, topic: str) -> int:
    directories = (f"{node.data}/topics/{topic}-{partition}" for partition in range(PARTITIONS))
    files = (entry for directory in directories if os.path.isdir(directory) for entry in os.scandir(directory))
    return sum(entry.stat().st_size for entry in files if entry.name.endswith(".log"))


def kill_after_first_records(brokers: str, arguments: list[str], target: Node, topic: str) -> bool:
    """Returns whether the command was still running."""
    environment = {**os.environ, "LAMINARMQ_BROKERS": brokers}
    with subprocess.Popen([BINARY, *arguments], env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        while process.poll() is None and stored_bytes(target, topic) < 1_000_000:
            time.sleep(0.001)
        process.kill()
    return process.returncode != 0


def transfer(source: Source, copies: Node, imports: Node, directory: str) -> int:
    """Copies and exports all topics, as in docs/guides/moving-from-kafka.md: first while a transaction is open,
    then after its commit. Returns the number of commands that were killed."""
    files = {topic: f"{directory}/{topic}.json" for topic in source.topics.values()}
    copy = {topic: ["topic", "copy", topic, topic, "--to-brokers", copies.address] for topic in files}
    large, transactions = source.topics["append-time"], source.topics["transactions"]
    kills = int(kill_after_first_records(source.address, copy[large], copies, large))
    for is_open in (True, False):
        for topic, path in files.items():
            for arguments in (copy[topic], ["topic", "export", topic, path]):
                is_held_back = is_open and topic == transactions
                output = common.run(source.address, *arguments, status=int(is_held_back))
                if ("open transaction" in output) != is_held_back or "missing" in output:
                    raise Failed(f"{arguments}: {output}")
        if is_open:
            compare_records(read(source.address, transactions), read(copies.address, transactions), "before the commit")
            source.transactions.commit_transaction(WAIT)
            common.eventually("the commit", lambda: all(len(it) == 730 for it in read(source.address, transactions)))
    kills += kill_after_first_records(imports.address, ["topic", "import", large, files[large]], imports, large)
    for topic, path in files.items():
        common.run(imports.address, "topic", "import", topic, path)
    return kills


def compare_records(expected: Log, found: Log, what: str) -> None:
    for partition in range(PARTITIONS):
        if [record for _, record in expected[partition]] != [record for _, record in found[partition]]:
            counts = f"{len(found[partition])} instead of {len(expected[partition])}"
            raise Failed(f"{what}: partition {partition} has other records ({counts})")


def copy_groups(source: Source, groups: dict[str, dict[tuple[str, int], int]], logs: dict[str, Log], target: Node) -> None:
    """Each group must read exactly those of its unread records that the target still has, and no others."""
    output = common.run(source.address, "group", "copy", *groups, "--to-brokers", target.address, "--json")
    inexact = {(it["group"], it["topic"]) for it in json.loads(output.splitlines()[0])["offsets"] if not it["exact"]}
    found = {topic: read(target.address, topic) for topic in logs}
    for group, positions in groups.items():
        translated = common.offsets(target.address, group)
        for (topic, partition), committed in positions.items():
            # The copy has numbered the records of the source from 0.
            first_unread = sum(offset < committed for offset, _ in logs[topic][partition])
            unread = [offset for offset, _ in found[topic][partition] if offset >= first_unread]
            following = [offset for offset, _ in found[topic][partition] if offset >= translated[topic, partition]]
            if following != unread or (group, topic) in inexact:
                raise Failed(f"{group} in {topic}-{partition}: {translated[topic, partition]} instead of {first_unread}")


def compact(target: Node, topic: str) -> None:
    alter(target.address, topic, {"segment.ms": "1", "min.cleanable.dirty.ratio": "0.01"})
    send(common.producer(target.address), topic, [(now_ms(), b"last", b"", [])])
    common.eventually("the copy is compacted", lambda: all(len(it) == 301 for it in read(target.address, topic)))


def migrate(source: Source, directory: str) -> str:
    copies, imports = (Node(f"{directory}/{name}") for name in ("copies", "imports"))
    common.start_all([copies, imports])
    source.fill()
    kills = transfer(source, copies, imports, directory)
    logs = {topic: read(source.address, topic) for topic in source.topics.values()}
    groups = source.commit_groups(logs)
    for target in (copies, imports):
        for topic, log in logs.items():
            compare_records(log, read(target.address, topic), f"{topic} in {target.data}")
            if (found := configs(target.address, topic)) != configs(source.address, topic):
                raise Failed(f"{topic} in {target.data} has other configs: {found}")
        copy_groups(source, groups, logs, target)
    compact(copies, source.topics["inherited"])
    copy_groups(source, groups, logs, copies)
    for target in (copies, imports):
        target.stop()
        for codec in CODECS:
            if (size := stored_bytes(target, source.topics[codec])) > 1_000_000:
                raise Failed(f"{codec} in {target.data} is not compressed: {size} bytes")
    records = sum(len(records) for log in logs.values() for records in log)
    return f"{records} records of {len(logs)} topics are identical after {kills} kills; {len(groups)} groups continue exactly"


def main(directory: str) -> str:
    if not (address := os.environ.get("KAFKA")):
        raise Failed("set KAFKA=HOST:PORT to a Kafka for tests")
    source = Source(address)
    try:
        return migrate(source, directory)
    finally:
        source.clean_up()
