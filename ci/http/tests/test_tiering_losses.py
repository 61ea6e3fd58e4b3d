"""Tiered partitions that continue after their disks have lost records. What the disks or the tier have must remain."""

import contextlib
import shutil

import pytest
import wire
from backups import Backup
from brokers import cluster, eventually, healthy, kafka_settings, small_disk
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from tiered_topics import (
    EARLIEST,
    KAFKA_STORAGE_ERROR,
    LATEST,
    OFFSET_NOT_AVAILABLE,
    TIERED,
    begin_history,
    consumer_of,
    corrupt_records,
    erase_segment,
    fetch_error,
    now_ms,
    objects_with,
    offset,
    partly_evicted,
    read,
    read_values,
    rest_of,
    segments_of,
    tiered_node,
    write,
)

TOPIC = "events"


@pytest.fixture
def node(tmp_path):
    """It evicts nothing for lack of space, however full the disk of the tests is."""
    with small_disk(tmp_path, "size=256m") as disk, tiered_node(disk) as node:
        yield node


def with_three_uploads(node):
    """Returns the values, and the local start, which is in the second upload. The third one begins at offset 320."""
    written, local_start = partly_evicted(node, TOPIC)
    written += write(node, TOPIC, 256)
    node.run("backup", "now")
    return written, local_start


def lose_last_segments(node):
    for segment in segments_of(node, TOPIC)[-2:]:
        for path in segment.parent.glob(f"{segment.stem}.*"):
            path.unlink()


def lose_directory(node):
    shutil.rmtree(node.directory / f"data/topics/{TOPIC}-0")


@contextlib.contextmanager
def without(path):
    away = path.parents[2] / f"{path.name}.away" if path.is_file() else path.with_suffix(".away")
    path.rename(away)
    yield
    away.rename(path)


def follow_advice(node, *command):
    eventually("the advice", lambda: " ".join(command) in node.send("GET", "/v1/cluster").body.decode())
    node.run(*command, "--yes")


def values_from(node, position):
    with consumer_of(node, TOPIC, position=position) as consumer:
        return [value for *_, value in rest_of(consumer)]


def local_start_of(node):
    """It is 0 while it is unknown."""
    response = node.send("GET", f"/v1/topics/{TOPIC}")
    return response.status == 200 and response.data["partition_states"][0].get("local_start_offset") or 0


def await_eviction(node, end):
    eventually("the eviction of the gaps", lambda: node.run("backup", "now", status=None) and local_start_of(node) >= end)


def await_health(node):
    eventually("health", lambda: node.run("backup", "now", status=None) and node.get("cluster")["healthy"])


def test_local_records_of_a_lost_object_outlast_the_loss_of_the_last_segments(node):
    written, local_start = with_three_uploads(node)
    node.kill()
    lose_last_segments(node)
    [lost] = objects_with(node, 0, local_start)
    with without(lost):
        follow_advice(node.start(), "cluster", "discard-lost")
        assert values_from(node, local_start) == written[local_start:]
        await_eviction(node, len(written))
        assert values_from(node, local_start) == written[local_start:]
    assert read_values(node, TOPIC) == written
    await_health(node)


@pytest.mark.parametrize("lose", [lose_last_segments, lose_directory])
def test_no_consumer_skips_lost_offsets_while_the_store_is_away(node, lose):
    written, local_start = with_three_uploads(node)
    node.kill()
    lose(node)
    with without(node.backup.directory):
        follow_advice(node.start(), "cluster", "discard-lost")
        first_new = offset(node, TOPIC, LATEST)
        later = write(node, TOPIC, 4)
        node.kill()
        node.start().ready()
        assert values_from(node, first_new) == later
        errors = [fetch_error(node, TOPIC, position) for position in (0, local_start, len(written) - 1)]
        assert errors == [OFFSET_NOT_AVAILABLE] * 3
        assert wire.Connection(node, None).list_offset(TOPIC, EARLIEST)[0] != 0
        assert "wait for those of the last restore point" in node.run("cluster", "health", status=1).stdout
        assert "unknown" in node.run("topic", "alter-config", TOPIC, "-c", "remote.storage.enable=false", status=1).stdout
        admin = AdminClient(kafka_settings(node))
        [trim] = admin.delete_records([TopicPartition(TOPIC, 0, 500)], request_timeout=60).values()
        assert trim.exception().args[0].code() == OFFSET_NOT_AVAILABLE
    node.run("backup", "now", status=None)
    assert read_values(node, TOPIC) == written + later
    await_health(node)


@pytest.mark.long
def test_no_offset_is_used_again_after_several_losses(node):
    node.create(TOPIC, configs=TIERED)
    written = []
    for lose in lose_last_segments, lose_last_segments, lose_directory, lose_directory:
        written += write(node, TOPIC, 200)
        node.run("backup", "now")
        end = offset(node, TOPIC, LATEST)
        node.stop()
        lose(node)
        follow_advice(node.start(), "cluster", "discard-lost")
        assert offset(node, TOPIC, LATEST) > end
        await_eviction(node, end)
    assert read_values(node, TOPIC) == written


def test_a_restored_topic_gets_a_point_for_its_tier_at_once(node):
    node.create("original", configs=TIERED)
    written = write(node, "original", 64)
    node.run("backup", "now")
    node.run("topic", "restore", "original", "--as", TOPIC)
    verify = ["backup", "verify", *node.backup.key_flags]
    eventually("a point with both tiers", lambda: "2.0 MiB in tiers" in node.run(*verify).stdout)
    node.kill()
    lose_directory(node)
    follow_advice(node.start(), "cluster", "discard-lost")
    assert read_values(node, TOPIC) == written


def test_a_partition_continues_after_the_loss_of_its_end_and_of_the_store(node):
    node.create(TOPIC, configs=TIERED)
    written = write(node, TOPIC, 256)
    node.run("backup", "now")
    node.kill()
    lose_last_segments(node)
    shutil.rmtree(node.backup.directory)
    node.backup.directory.mkdir()
    follow_advice(node.start(), "cluster", "discard-lost")
    begin_history(node)
    kept = read_values(node, TOPIC)
    assert len(kept) > 100 and kept == written[: len(kept)]
    await_health(node)


@pytest.mark.parametrize("end", [Producer.commit_transaction, Producer.abort_transaction], ids=["commit", "abort"])
def test_a_transaction_whose_marker_is_only_in_the_tier_keeps_its_outcome(node, end):
    node.create(TOPIC, configs=TIERED)
    producer = Producer(kafka_settings(node) | {"transactional.id": "long", "log_level": 0})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce(TOPIC, "in the transaction", timestamp=now_ms() - 1000)
    assert producer.flush(60) == 0
    write(node, TOPIC, 256)
    end(producer, 60)
    producer.begin_transaction()
    producer.produce(TOPIC, "in the next one")
    producer.commit_transaction(60)
    eventually("the markers", lambda: offset(node, TOPIC, LATEST) == 260)
    node.run("backup", "now")
    records = read(node, TOPIC)
    last_time = records[-1][1][1]
    found = offset(node, TOPIC, last_time)
    node.stop()
    lose_last_segments(node)
    follow_advice(node.start(), "cluster", "discard-lost")
    # The log ends the transaction again, and the tier gets that marker with these records.
    later = write(node, TOPIC, 1)
    node.run("topic", "alter-config", TOPIC, "-c", "local.retention.bytes=1")
    await_eviction(node, offset(node, TOPIC, LATEST))
    # Only a read from the cache gets many blocks in one response.
    for _ in range(2):
        *earlier, (*_, last) = read(node, TOPIC)
        assert earlier == records and [last] == later
    assert offset(node, TOPIC, last_time) == found


@pytest.mark.parametrize("corrupt", [corrupt_records, erase_segment])
def test_a_discard_takes_only_the_records_that_the_tier_lacks_too(node, corrupt):
    def has_discarded():
        result = node.run("topic", "discard-corrupt", TOPIC, "--yes", status=None)
        return result.returncode == 0 and "has lost offsets" in result.stdout

    written, local_start = with_three_uploads(node)
    node.stop()
    lost_twice = written[local_start + 10]
    corrupt_records(node, TOPIC, [lost_twice])
    corrupt(node, TOPIC, [written[420]])
    [lost] = objects_with(node, 0, local_start + 10)
    lost.unlink()
    node.start().ready()
    eventually("the repair", lambda: "is under repair" in node.run("backup", "now", status=None).stderr)
    # A read finds the second corruption, which the command must list too.
    eventually("the failed read", lambda: fetch_error(node, TOPIC, 420) == KAFKA_STORAGE_ERROR)
    eventually("the discard", has_discarded)

    kept = values_from(node, local_start)
    # A batch has at most four records.
    assert lost_twice not in kept and len(written) - local_start - len(kept) <= 4
    assert kept[-256:] == written[-256:]
    await_eviction(node, len(written))
    assert values_from(node, local_start) == kept


@pytest.mark.parametrize(
    ("losers", "lose"),
    [(3, lose_directory), pytest.param(3, lose_last_segments, marks=pytest.mark.long), (2, lose_directory)],
)
def test_the_tier_outlasts_the_loss_of_files_on_most_replicas(tmp_path, losers, lose):
    (tmp_path / "disk").mkdir()
    backup = Backup(tmp_path)
    with small_disk(tmp_path / "disk", "size=512m") as disk, cluster(disk, 3, backup.flags()) as nodes:
        first = nodes[0]
        first.create(TOPIC, configs={**TIERED, "local.retention.bytes": str(3 << 20)})
        written = write(first, TOPIC, 64)
        healthy(nodes)
        for node in nodes[losers:]:
            # It keeps its files, but lacks the later records.
            node.stop()
        written += write(first, TOPIC, 320)
        eventually("a point", lambda: first.run("backup", "now", status=None).returncode == 0)
        eventually("the eviction", lambda: local_start_of(first) > 64)
        for node in nodes[:losers]:
            node.kill()
        for node in nodes[:losers]:
            lose(node)
        with without(backup.directory):
            for node in reversed(nodes):
                node.start()
                eventually("the start", lambda node=node: node.send("GET", "/livez").status == 200)
            written += write(first.ready(), TOPIC, 400)
        first.run("backup", "now", status=None)
        assert read_values(first, TOPIC) == written
        follow_advice(first, "cluster", "discard-lost")
        await_health(first)
        assert read_values(first, TOPIC) == written
