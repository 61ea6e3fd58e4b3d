"""Each kind of file of a node is removed, replaced or emptied. The node repairs that or names a way on, and reuses no offset."""

import itertools
import os
import re
import shutil
import signal
import time
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from tests.harness.clusters import cluster, healthy, known_to_all
from tests.harness.marks import slow
from tests.harness.nodes import kafka_settings
from tests.harness.waiting import eventually

SMALL_FILES = ["LOCK", "meta.json", "meta.copy.json", "boot.json", "clock.json", "epoch.json", "nodes.json", "scrub.json"]
PARTITION = "topics/t-0"
METADATA = "topics/__cluster_metadata-0"

# A pattern, and the position among the files that match it.
KINDS = {name: (name, 0) for name in [*SMALL_FILES, "reserve", "raft-state", "journal-0", "topics"]} | {
    "data": (".", 0),
    "metadata": (METADATA, 0),
    "metadata-segment": (f"{METADATA}/*.log", -1),
    "offsets": ("topics/__consumer_offsets-0", 0),
    "partition": (PARTITION, 0),
    "partition.meta": (f"{PARTITION}/partition.meta", 0),
    "log.start": (f"{PARTITION}/log.start", 0),
    "first-segment": (f"{PARTITION}/*.log", 0),
    "sealed-segment": (f"{PARTITION}/*.log", 1),
    "sealed-index": (f"{PARTITION}/*.index", 1),
    "last-segment": (f"{PARTITION}/*.log", -1),
    "last-index": (f"{PARTITION}/*.index", -1),
}
# The other rows of the matrix are long tests.
QUICK_ROWS = {"last-segment-empty-running-1", "metadata-segment-remove-stopped-1"}
SLOW_ROWS = {
    "last-segment-empty-stopped-1",
    "metadata-segment-remove-running-1",
    "partition-remove-running-1",
    "partition-remove-stopped-1",
}
RECORDS = "topics/t/records"
START = 1
# The node looks at its files once a second, and acts on the second look.
WATCH_SECONDS = 3


def remove(path):
    if path.is_dir():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)


def replace(path):
    """A directory is replaced by a copy, and a file by one with other bytes."""
    other = path.with_name("other")
    if path.is_dir():
        shutil.copytree(path, other, ignore_dangling_symlinks=True)
        remove(path)
    else:
        other.write_bytes(b"something else\n" * 100)
    other.rename(path)


def empty(path):
    if path.is_dir():
        for entry in list(path.iterdir()):
            remove(entry)
    else:
        path.write_bytes(b"")


def halve(path):
    os.truncate(path, path.stat().st_size // 2)


def find(node, kind):
    pattern, position = KINDS[kind]
    data = node.directory / "data"
    return sorted(data.glob(pattern))[position] if "*" in pattern else data / pattern


def copy(source, target):
    if source.is_dir():
        shutil.copytree(source, target)
    elif source.exists():
        shutil.copy2(source, target)


class Records:
    def __init__(self):
        self.acknowledged = {}

    def write(self, node):
        """Returns whether the record is acknowledged."""
        value = f"{len(self.acknowledged)} {os.urandom(150_000).hex()}"
        offset = node.try_append(RECORDS, {"value": value})
        if offset is not None:
            assert offset > max(self.acknowledged, default=-1), "an offset is used again"
            self.acknowledged[offset] = value
        return offset is not None

    def missing(self, node):
        """Also verifies the records that are there."""
        found = {record["offset"]: record["value"] for record in node.read(RECORDS, offset="start")}
        assert all(self.acknowledged.get(offset, value) == value for offset, value in found.items())
        return [offset for offset in self.acknowledged if offset >= START and offset not in found]


def prepare(nodes):
    records = Records()
    nodes[0].create("t", configs={"segment.bytes": str(1 << 20)})
    known_to_all(nodes, "t")
    for _ in range(10):
        eventually("a write", lambda: records.write(nodes[0]))
    nodes[0].run("topic", "trim", "t", "--to", str(START))
    consumer = Consumer({"bootstrap.servers": nodes[0].kafka, "group.id": "g", "log_level": 0})
    consumer.commit(offsets=[TopicPartition("t", 0, 5)], asynchronous=False)
    consumer.close()
    healthy(nodes)
    return records


def follow_advice(node, put_back):
    """Takes one step that the node names. Returns whether it has discarded records, or None if nothing is wrong."""
    if node.process.poll() is not None:
        # Other threads may log after the final error.
        put_back(re.findall(r"^error: .*", node.log(), re.MULTILINE)[-1])
        node.start()
        return False
    # Only a read finds some of the damage at once.
    is_readable = node.send("GET", f"/v1/{RECORDS}", offset="start", contains="no record has this").status == 200
    response = node.send("GET", "/v1/cluster")
    if response.status != 200:
        return False
    advice = " ".join(problem["next_step"] for problem in response.data["problems"])
    for command in [["cluster", "discard-lost"], ["topic", "discard-corrupt", "t"]]:
        if " ".join(command) in advice:
            node.run(*command, "--yes")
            return True
    return None if is_readable and response.data["healthy"] else False


def rows():
    for kind, harm, is_running, size in itertools.product(KINDS, [remove, replace, empty], [True, False], [1, 3]):
        # An empty directory is that of a new node. docs/operations/failures.md lists this exception.
        if kind == "data" and harm is not replace and not is_running and size == 1:
            continue
        name = f"{kind}-{harm.__name__}-{'running' if is_running else 'stopped'}-{size}"
        if name in QUICK_ROWS:
            marks = []
        else:
            marks = [pytest.mark.slow if name in SLOW_ROWS else pytest.mark.long]
        yield pytest.param(kind, harm, is_running, size, id=name, marks=marks)


@pytest.mark.parametrize("kind, harm, is_running, size", list(rows()))
def test_loss_is_repaired_or_named(tmp_path, kind, harm, is_running, size):
    def put_back(reason):
        assert re.search(r"restore|put .* back|empty data directory", reason), reason
        # A node of a cluster gets everything from the others.
        remove(path if size == 1 else node.directory / "data")
        if size == 1:
            copy(tmp_path / "saved", path)
        restarts.append(reason)
        assert len(restarts) < 3, restarts

    def is_settled():
        discards.append(follow_advice(node, put_back))
        return discards[-1] is None

    with cluster(tmp_path, size) as nodes:
        node, records, discards, restarts = nodes[0], prepare(nodes), [], []
        if not is_running:
            node.stop()
        # A running node would create and rename files in the middle of these steps.
        node.process.send_signal(signal.SIGSTOP)
        path = find(node, kind)
        copy(path, tmp_path / "saved")
        harm(path)
        node.process.send_signal(signal.SIGCONT)
        if is_running:
            if kind not in {"data", "topics"}:
                records.write(node)
            time.sleep(WATCH_SECONDS)
            eventually("a way on", is_settled)
            node.stop()
        node.start()
        eventually("a way on after the start", is_settled)
        eventually("a write", lambda: records.write(node))
        assert not records.missing(node) or (any(discards) and size == 1)
        healthy(nodes)


@pytest.mark.slow
@pytest.mark.parametrize("harm", [halve, *(pytest.param(harm, marks=pytest.mark.long) for harm in [remove, empty])])
def test_loss_in_an_idle_partition_is_noticed(tmp_path, harm):
    def is_closed():
        return not any(link.resolve() == path for link in Path(f"/proc/{node.process.pid}/fd").iterdir())

    with cluster(tmp_path) as [node]:
        records = prepare([node])
        # The trim may be synced only in the journal, which keeps the segment open until a checkpoint. A long record syncs it.
        eventually("a write", lambda: records.write(node))
        path = find(node, "last-segment")
        eventually("an idle partition", is_closed)
        harm(path)
        eventually("the report", lambda: b"discard-lost" in node.send("GET", "/v1/cluster").body)
        node.run("cluster", "discard-lost", "--yes")
        eventually("a write", lambda: records.write(node))


def overwrite(path):
    with path.open("r+b") as file:
        file.write(os.urandom(path.stat().st_size))


@pytest.mark.long
@pytest.mark.parametrize("harm, size", list(itertools.product([overwrite, halve], [1, 3])))
def test_segment_that_is_altered_between_appends_is_noticed(tmp_path, harm, size):
    def is_settled():
        discards.append(follow_advice(node, put_back=None))
        return discards[-1] is None

    with cluster(tmp_path, size) as nodes:
        node, records, discards = nodes[0], prepare(nodes), []
        time.sleep(WATCH_SECONDS)
        harm(find(node, "last-segment"))
        records.write(node)
        eventually("the stop", lambda: "changed by another program" in node.log())
        eventually("a way on", is_settled)
        eventually("a write", lambda: records.write(node))
        assert not records.missing(node) or (any(discards) and size == 1)
        healthy(nodes)


def test_second_broker_is_rejected_although_the_lock_file_was_removed(tmp_path):
    with cluster(tmp_path) as [node]:
        node.process.send_signal(signal.SIGSTOP)
        (node.directory / "data/LOCK").unlink()
        second = node.run("serve", "--data-dir", node.directory / "data", "--listen", "127.0.0.1:0", "--http", "off", status=1)
        assert "in use" in second.stderr


def test_lost_journal_is_no_restore_if_the_lock_and_the_reserve_are_removed_too(tmp_path):
    with cluster(tmp_path) as [node]:
        prepare([node])
        node.kill()
        for name in ["LOCK", "reserve", "journal-0", "journal-1"]:
            (node.directory / "data" / name).unlink()
        node.start()
        eventually("the report", lambda: b"discard-lost" in node.send("GET", "/v1/cluster").body)


@pytest.mark.parametrize("lost", [[PARTITION], slow([PARTITION, "journal-0"])], ids=["directory", "journal-too"])
def test_group_skips_no_new_job_of_a_lost_queue(tmp_path, lost):
    with cluster(tmp_path) as [node]:
        node.run("queue", "create", "t")
        node.run("queue", "send", "t", input="lost\n" * 3)
        node.run("consume", "t", "-g", "audit", "-o", "start", "-e")
        # The commit must not be in the journal alone.
        node.stop()
        node.start().ready().kill()
        for name in lost:
            remove(node.directory / "data" / name)
        node.start()
        eventually("the report", lambda: b"discard-lost" in node.send("GET", "/v1/cluster").body)
        node.run("cluster", "discard-lost", "--yes")
        node.run("queue", "send", "t", input="new\n" * 5)
        assert node.run("consume", "t", "-g", "audit", "-e").stdout.split() == ["new"] * 5


@pytest.mark.long
@pytest.mark.parametrize("harm", [remove, halve])
def test_sealed_segment_is_repaired_without_a_read(tmp_path, harm):
    with cluster(tmp_path, 3, ["--scrub-interval", "none"]) as nodes:
        prepare(nodes)
        path = find(nodes[0], "sealed-segment")
        size = path.stat().st_size
        harm(path)
        eventually("the repair", lambda: path.stat().st_size > size * 0.9, seconds=90)
        healthy(nodes)


def write_single_batches(node, topic, count):
    producer = Producer(kafka_settings(node) | {"batch.num.messages": 1, "linger.ms": 0})
    for _ in range(count):
        producer.produce(topic, b"x")
    assert producer.flush(120) == 0


@pytest.mark.long
def test_replicas_can_change_after_all_have_lost_their_last_change(tmp_path):
    with cluster(tmp_path, 3) as nodes:
        first = nodes[0]
        first.create("t", replication_factor=1)
        known_to_all(nodes, "t")
        write_single_batches(first, "t", 10_000)
        first.run("topic", "alter-replication", "t", "-r", "3")
        healthy(nodes)
        for node in nodes:
            node.kill()
        for node in nodes:
            remove(node.directory / "data" / PARTITION)
            node.start()
        eventually("the report", lambda: b"discard-lost" in first.send("GET", "/v1/cluster").body)
        first.run("cluster", "discard-lost", "--yes")
        records = Records()
        eventually("a write", lambda: records.write(first))
        first.run("topic", "alter-replication", "t", "-r", "1", "--no-wait")
        eventually("the move", lambda: sum((node.directory / "data" / PARTITION).exists() for node in nodes) == 1)
        assert not records.missing(first)
        healthy(nodes)
