"""What the tests of tiered topics share. The helpers use the first partition of a topic."""

import contextlib
import random
import secrets
import time

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

from tests.harness import wire
from tests.harness.backups import Backup
from tests.harness.clusters import cluster
from tests.harness.disks import small_disk
from tests.harness.nodes import kafka_settings
from tests.harness.waiting import eventually

LATEST, EARLIEST, NEWEST_TIME, EARLIEST_LOCAL, LATEST_TIERED, EARLIEST_PENDING_UPLOAD = range(-1, -7, -1)
OFFSET_OUT_OF_RANGE, KAFKA_STORAGE_ERROR, OFFSET_NOT_AVAILABLE = 1, 56, 78
MIB = 1 << 20
RECORD_BYTES = 16 << 10
SMALL_SEGMENTS = {"segment.bytes": str(MIB)}
TIERED = {"remote.storage.enable": "true", **SMALL_SEGMENTS}
ENABLE = "remote.storage.enable"
RECORDS = 12


def create_evicted_topic(node, name, login_flags=()):
    """Its records are only in the store. The node needs a backup."""
    node.run("topic", "create", name, "-p", "1", "-c", f"{ENABLE}=true", "-c", "local.retention=1KiB", *login_flags)
    for _ in range(RECORDS):
        record = {"value": secrets.token_hex(300_000)}
        eventually("a write", lambda record=record: node.try_append(f"topics/{name}/records", record) is not None)

    def is_evicted():
        node.run("backup", "now", *login_flags)
        [state] = node.get(f"topics/{name}")["partition_states"]
        return state["local_start_offset"] == RECORDS

    eventually("the eviction", is_evicted)


@contextlib.contextmanager
def tiered_node(directory):
    """It has a disk of its own, because it would evict records if that of the machine had less than a third free."""
    with small_disk(directory, "size=1g") as disk:
        backup = Backup(disk, encrypted=True)
        with cluster(disk, flags=[*backup.flags(), "--memory", "256MiB"]) as [node]:
            node.backup = backup
            eventually("the first point", lambda: (node.get("backup")["backup"] or {}).get("stored_bytes"))
            yield node


def now_ms():
    return time.time_ns() // 10**6


def write(node, topic, count, size=RECORD_BYTES, timestamp=0):
    """Returns the values. 256 records of the usual size fill four segments."""
    producer = Producer(kafka_settings(node) | {"batch.size": 64 << 10, "message.max.bytes": 32 * MIB})
    written, errors = [random.randbytes(size) for _ in range(count)], []
    for value in written:
        producer.produce(topic, value, timestamp=timestamp, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(60) == 0 and not any(errors)
    return written


def offset(node, topic, timestamp):
    error, found = wire.Connection(node, None).list_offset(topic, timestamp)
    assert error == 0
    return found


def fetch_error(node, topic, position):
    connection = wire.Connection(node, None)
    connection.send_fetch(topic, position, wait_ms=500)
    return connection.fetched(topic)[0]


def evict(node, topic, beyond):
    node.run("backup", "now")
    eventually("the eviction", lambda: offset(node, topic, EARLIEST_LOCAL) > beyond)


def evictable_bytes(node, topic):
    lines = node.send("GET", "/metrics").body.decode().splitlines()
    return [int(line.split()[-1]) for line in lines if line.startswith("laminarmq_partition_evictable_bytes") and topic in line]


def consumer_of(node, topic, isolation="read_committed", position=EARLIEST):
    settings = {"group.id": "reader", "enable.auto.commit": False, "enable.partition.eof": True, "auto.offset.reset": "error"}
    consumer = Consumer(kafka_settings(node) | settings | {"isolation.level": isolation, "fetch.wait.max.ms": 20})
    consumer.assign([TopicPartition(topic, 0, position)])
    return contextlib.closing(consumer)


def rest_of(consumer):
    records = []
    while not (message := consumer.poll(60)).error():
        records.append((message.offset(), message.timestamp(), message.key(), message.value()))
    assert message.error().code() == KafkaError._PARTITION_EOF
    return records


def read(node, topic, isolation="read_committed"):
    with consumer_of(node, topic, isolation) as consumer:
        return rest_of(consumer)


def read_values(node, topic):
    return [value for *_, value in read(node, topic)]


def is_run(path):
    """The sixth part of a name in a tier is the level, which is higher for pages."""
    return str(path).rpartition("/")[2].split("-")[5:6] == ["0"]


def alter(path):
    content = bytearray(path.read_bytes())
    content[min(1000, len(content) // 2)] ^= 1
    path.write_bytes(content)


def partly_evicted(node, topic):
    """Two uploads, of which the second one has the local start. Returns the values and that offset."""
    node.create(topic, configs=TIERED)
    written = write(node, topic, 64)
    node.run("backup", "now")
    written += write(node, topic, 256)
    node.run("backup", "now")
    node.run("topic", "alter-config", topic, "-c", f"local.retention.bytes={2 * MIB}")
    evict(node, topic, 64)
    node.run("topic", "alter-config", topic, "-c", "local.retention.bytes=-2")
    return written, offset(node, topic, EARLIEST_LOCAL)


def objects_with(node, level, position):
    def has_it(path):
        *_, first, end, its_level, _, _ = path.name.split("-")
        return int(its_level) == level and int(first) <= position < int(end)

    return list(filter(has_it, node.backup.directory.glob("*/tier/*")))


def segments_of(node, topic):
    return sorted(node.directory.glob(f"data/topics/{topic}-0/*.log"))


def corrupt_records(node, topic, records):
    count = 0
    for segment in segments_of(node, topic):
        content = bytearray(segment.read_bytes())
        for position in filter(lambda position: position >= 0, map(content.find, records)):
            content[position] ^= 1
            count += 1
        segment.write_bytes(content)
    assert count == len(records)


def erase_segment(node, topic, records):
    """Without its headers and its index, even the number of its batches is unknown."""
    [segment] = (path for path in segments_of(node, topic) if records[0] in path.read_bytes())
    for path in segment.parent.glob(f"{segment.stem}.*"):
        path.write_bytes(bytes(path.stat().st_size))


def begin_history(node):
    """The command is rejected while a tier has no leader or is under repair, which the next point ends."""

    def is_accepted():
        result = node.run("backup", "restart", "--yes", status=None)
        if result.returncode != 0:
            node.run("backup", "now", status=None)
        return result.returncode == 0

    eventually("a new history", is_accepted)
