"""Tiered topics, with a backup in a directory. Most have one partition."""

import functools
import itertools
import random
import shutil
import time
from pathlib import Path

import pytest
from confluent_kafka import KafkaError, Producer
from confluent_kafka.admin import AdminClient, NewTopic

from tests.harness import wire
from tests.harness.backups import Backup
from tests.harness.clusters import cluster, healthy
from tests.harness.disks import fill, small_disk
from tests.harness.marks import slow
from tests.harness.nodes import Node, kafka_settings, supervised, wait_for_log
from tests.harness.records import values
from tests.harness.tiered_topics import (
    EARLIEST,
    EARLIEST_LOCAL,
    EARLIEST_PENDING_UPLOAD,
    KAFKA_STORAGE_ERROR,
    LATEST,
    LATEST_TIERED,
    MIB,
    NEWEST_TIME,
    OFFSET_OUT_OF_RANGE,
    RECORD_BYTES,
    SMALL_SEGMENTS,
    TIERED,
    alter,
    begin_history,
    consumer_of,
    corrupt_records,
    erase_segment,
    evict,
    evictable_bytes,
    fetch_error,
    is_run,
    now_ms,
    objects_with,
    offset,
    partly_evicted,
    read,
    read_values,
    rest_of,
    tiered_node,
    write,
)
from tests.harness.waiting import eventually

EVICTED = {**TIERED, "local.retention.bytes": "1"}
HOUR_MS = 3_600_000
WIDE_PARTITIONS = 100


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with tiered_node(tmp_path_factory.mktemp("tiering")) as node:
        yield node


def filled(node, topic, count=256):
    node.create(topic, configs=EVICTED)
    written = write(node, topic, count)
    evict(node, topic, count // 2)
    return written


def write_overlapping_transactions(node, topics, first_ms):
    """The long transactions span several blocks. Returns the times, which are out of order, and after those of all markers."""
    chance, times = random.Random(1), []
    long, short = producers = [Producer(kafka_settings(node) | {"transactional.id": name}) for name in ("long", "short")]

    def send(producer):
        for _ in range(4):
            times.append(first_ms + 10 * len(times) + chance.randrange(200))
            value = chance.randbytes(RECORD_BYTES // 2).hex()
            for topic in topics:
                producer.produce(topic, value, b"%d" % len(times), timestamp=times[-1])
        assert producer.flush(60) == 0

    def end(producer, commits):
        (producer.commit_transaction if commits else producer.abort_transaction)(60)
        # Markers follow the response. Without this wait, their offsets could differ between the topics.
        for topic in topics:
            eventually("a marker", lambda topic=topic: offset(node, topic, LATEST) == len(times) + markers + 1)

    markers = 0
    for producer in producers:
        producer.init_transactions(60)
        for topic in topics:
            producer.list_topics(topic, 60)
    for long_commits in False, True, False, True:
        long.begin_transaction()
        for short_commits in itertools.islice(itertools.cycle([True, False, True]), 7):
            short.begin_transaction()
            send(long)
            send(short)
            end(short, short_commits)
            markers += 1
        end(long, long_commits)
        markers += 1
    return times


def test_a_tiered_topic_equals_its_local_twin(node):
    node.create("tiered", configs=EVICTED)
    node.create("twin", configs=SMALL_SEGMENTS)
    times = write_overlapping_transactions(node, ["tiered", "twin"], now_ms() + HOUR_MS // 2)
    evict(node, "tiered", len(times) // 2)

    assert len(read(node, "twin")) < len(read(node, "twin", "read_uncommitted")) == len(times)
    for isolation in "read_committed", "read_uncommitted":
        assert read(node, "tiered", isolation) == read(node, "twin", isolation)
    for timestamp in [LATEST, EARLIEST, NEWEST_TIME, 0, *times[::7], *(moment + 1 for moment in times[::11]), max(times) + 1]:
        assert offset(node, "tiered", timestamp) == offset(node, "twin", timestamp), timestamp
    # The second start is inside an aborted transaction.
    for start in "start", 30:
        tiered, twin = (values(node.read(f"topics/{topic}/records", offset=start)) for topic in ("tiered", "twin"))
        assert tiered == twin != []
    tiered, twin = (node.run("consume", topic, "-o", "start", "-e").stdout for topic in ("tiered", "twin"))
    assert tiered == twin != ""


def test_list_offsets_names_the_local_start_and_the_end_of_the_tier(node):
    queries = [EARLIEST, EARLIEST_LOCAL, LATEST_TIERED, EARLIEST_PENDING_UPLOAD]
    node.create("cached", configs=TIERED)
    assert [offset(node, "cached", query) for query in queries] == [0, 0, -1, -1]
    write(node, "cached", 256)
    node.run("backup", "now")
    write(node, "cached", 1)
    assert [offset(node, "cached", query) for query in queries] == [0, 0, 255, 256]

    node.run("topic", "alter-config", "cached", "-c", "local.retention.bytes=1")
    evict(node, "cached", 128)
    assert offset(node, "cached", EARLIEST) == 0


def test_tiering_is_turned_on_for_a_topic_with_records_and_off_again(node):
    node.create("grown", configs=SMALL_SEGMENTS)
    written = write(node, "grown", 256)
    node.run("backup", "now")
    node.run("topic", "alter-config", "grown", "-c", "remote.storage.enable=true", "-c", "local.retention.bytes=1")
    evict(node, "grown", 128)
    assert read_values(node, "grown") == written

    off = ["topic", "alter-config", "grown", "-c", "remote.storage.enable=false"]
    assert node.run(*off, status=None).returncode != 0
    assert offset(node, "grown", EARLIEST) == 0
    node.run(*off, "--yes")
    start = offset(node, "grown", EARLIEST)
    assert start > 128
    assert read_values(node, "grown") == written[start:]


def start_after_retention(node, topic, config):
    change = ["topic", "alter-config", topic, "-c", config]
    assert "--yes" in node.run(*change, status=1).stderr
    node.run(*change, "--yes")

    def start():
        node.run("backup", "now")
        return offset(node, topic, EARLIEST)

    return eventually("the retention", start)


def test_retention_by_size_counts_the_tier(node):
    written = filled(node, "sized", 1024)
    start = start_after_retention(node, "sized", f"retention.bytes={6 * MIB}")
    assert start < offset(node, "sized", EARLIEST_LOCAL)
    assert 5 * MIB < (len(written) - start) * RECORD_BYTES < 12 * MIB
    assert read_values(node, "sized") == written[start:]


def test_retention_by_age_deletes_only_old_records_of_the_tier(node):
    node.create("aged", configs=EVICTED)
    written = write(node, "aged", 128, timestamp=now_ms() - 2 * HOUR_MS)
    node.run("backup", "now")
    written += write(node, "aged", 256)
    evict(node, "aged", 256)
    assert start_after_retention(node, "aged", f"retention.ms={HOUR_MS}") == 128
    assert read_values(node, "aged") == written[128:]


def test_a_trim_inside_the_tier_survives_restarts(own_node):
    written = filled(own_node, "trimmed")
    own_node.run("topic", "trim", "trimmed", "--to", "33")
    for stop in None, own_node.kill, own_node.stop:
        if stop:
            stop()
            healthy([own_node.start().ready()])
        assert [offset(own_node, "trimmed", query) for query in (EARLIEST, 0)] == [33, 33]
        assert offset(own_node, "trimmed", EARLIEST_LOCAL) > 128
        assert fetch_error(own_node, "trimmed", 32) == OFFSET_OUT_OF_RANGE
        assert read_values(own_node, "trimmed") == written[33:]


def runs_of(node):
    return set(filter(is_run, node.backup.directory.glob("*/tier/*")))


@pytest.mark.parametrize("damage", [lambda path: path.unlink(), alter], ids=["missing", "altered"])
def test_a_damaged_object_is_named_and_no_record_is_skipped(own_node, damage):
    written = filled(own_node, "damaged")
    run = min(runs_of(own_node))
    original = run.read_bytes()
    damage(run)

    with consumer_of(own_node, "damaged") as consumer:
        eventually("the error", lambda: fetch_error(own_node, "damaged", 0) == KAFKA_STORAGE_ERROR)
        wait_for_log(own_node, run.name)
        eventually("the failure of health", lambda: run.name in own_node.run("cluster", "health", status=None).stdout)
        own_node.run("cluster", "health", status=1)
        assert consumer.poll(0) is None
        run.write_bytes(original)
        assert [value for *_, value in rest_of(consumer)] == written


def verify(node, *flags):
    return node.run("backup", "verify", *node.backup.key_flags, *flags, status=None)


def test_verify_has_an_altered_object_replaced_while_its_records_are_local(own_node):
    own_node.create("repaired", configs=TIERED)
    written = write(own_node, "repaired", 128)
    own_node.run("backup", "now")
    alter(max(own_node.backup.directory.glob("*/tier/*"), key=lambda path: path.stat().st_size))
    assert "backup verify --repair" in verify(own_node).stderr
    assert not list(own_node.backup.directory.glob("*/suspects/*"))
    assert "is marked" in verify(own_node, "--repair").stderr

    def is_repaired():
        own_node.run("backup", "now")
        return verify(own_node).returncode == 0 and not list(own_node.backup.directory.glob("*/suspects/*"))

    eventually("the repair", is_repaired)
    healthy([own_node])
    own_node.run("topic", "alter-config", "repaired", "-c", "local.retention.bytes=1")
    evict(own_node, "repaired", 0)
    assert read_values(own_node, "repaired") == written


@pytest.mark.slow
def test_verify_repairs_a_local_object_behind_an_evicted_one_that_health_names(own_node):
    filled(own_node, "damaged")
    own_node.run("topic", "alter-config", "damaged", "-c", "local.retention.bytes=-2")
    evicted = runs_of(own_node)
    write(own_node, "damaged", 64)
    own_node.run("backup", "now")
    damaged = runs_of(own_node)
    for run in min(evicted), *(damaged - evicted):
        alter(run)
    assert "is marked" in verify(own_node, "--repair").stderr
    eventually("a new upload", lambda: own_node.run("backup", "now", status=None) and runs_of(own_node) > damaged)
    eventually("the failure of health", lambda: min(evicted).name in own_node.run("cluster", "health", status=None).stdout)
    own_node.run("cluster", "health", status=1)


def check_nothing_is_evicted(node, topic):
    before = offset(node, topic, EARLIEST_LOCAL)
    eventually("the doubt about the store", lambda: evictable_bytes(node, topic) == [0])
    node.run("topic", "alter-config", topic, "-c", "local.retention.bytes=1")
    for restarts in False, True:
        if restarts:
            node.kill()
            node.start().ready()
        node.run("backup", "now", status=None)
        eventually("the status of the partition", lambda: evictable_bytes(node, topic))
        assert evictable_bytes(node, topic) == [0]
        assert offset(node, topic, EARLIEST_LOCAL) == before


@pytest.mark.parametrize("store", [slow("missing"), "empty"])
def test_records_stay_local_until_a_lost_store_has_them_again(own_node, store):
    own_node.create("kept", configs=TIERED)
    written = []
    for _ in range(2):
        written += write(own_node, "kept", 128)
        own_node.run("backup", "now")
    shutil.rmtree(own_node.backup.directory)
    if store == "empty":
        own_node.backup.directory.mkdir()
    own_node.run("backup", "now", status=1)
    check_nothing_is_evicted(own_node, "kept")
    own_node.backup.directory.mkdir(exist_ok=True)
    own_node.run("backup", "restart", "--yes")
    eventually("the eviction", lambda: own_node.run("backup", "now") and offset(own_node, "kept", EARLIEST_LOCAL) > 128)
    assert read_values(own_node, "kept") == written


@pytest.mark.slow
def test_a_read_of_a_missing_object_saves_the_local_records_of_others(own_node):
    filled(own_node, "noticed")
    own_node.run("topic", "alter-config", "noticed", "-c", "local.retention.bytes=-2")
    write(own_node, "noticed", 64)
    own_node.run("backup", "now")
    for run in runs_of(own_node):
        run.unlink()
    eventually("the failed read", lambda: fetch_error(own_node, "noticed", 0) == KAFKA_STORAGE_ERROR)
    eventually("a new upload", lambda: own_node.run("backup", "now", status=None) and runs_of(own_node))


def has_found_a_loss(node):
    return "with tiered records" in node.run("backup", "status", status=None).stdout


@pytest.mark.long
def test_evictions_continue_after_more_lost_objects_than_a_check_lists(own_node):
    own_node.create("aged", configs=EVICTED)
    for _ in range(110):
        write(own_node, "aged", 1)
        own_node.run("backup", "now")
    lost = [path for path in own_node.backup.directory.glob("*/tier/*") if path.stat().st_size > RECORD_BYTES]
    assert len(lost) > 100
    write(own_node, "aged", 128)
    evict(own_node, "aged", 110)
    own_node.run("topic", "alter-config", "aged", "-c", "local.retention.bytes=-2")
    write(own_node, "aged", 128)
    own_node.run("backup", "now")
    for run in lost:
        run.unlink()
    eventually("the failed read", lambda: fetch_error(own_node, "aged", 0) == KAFKA_STORAGE_ERROR)
    eventually("the check", lambda: has_found_a_loss(own_node))
    own_node.run("topic", "alter-config", "aged", "-c", "local.retention.bytes=1")
    evict(own_node, "aged", 110 + 128)


def evict_after_the_repair(node, topic, beyond):
    eventually("the check", lambda: node.run("backup", "now", status=None) and has_found_a_loss(node))
    node.run("topic", "alter-config", topic, "-c", "local.retention.bytes=1")
    eventually("the eviction", lambda: node.run("backup", "now") and offset(node, topic, EARLIEST_LOCAL) > beyond)


@pytest.mark.parametrize(
    ("level", "damage"), [(0, Path.unlink), slow(0, alter), slow(1, alter)], ids=["run", "altered run", "page"]
)
def test_local_rest_of_a_damaged_upload_is_uploaded_again_and_no_record_is_deleted(own_node, level, damage):
    written, local_start = partly_evicted(own_node, "rest")
    [damaged] = objects_with(own_node, level, local_start)
    original = damaged.read_bytes()
    damage(damaged)
    first = int(damaged.name.split("-")[-5])
    eventually("the failed read", lambda: fetch_error(own_node, "rest", first) == KAFKA_STORAGE_ERROR)
    evict_after_the_repair(own_node, "rest", local_start)
    assert f"before offset {local_start} " in own_node.run("cluster", "health", status=1).stdout
    assert [fetch_error(own_node, "rest", position) for position in (0, local_start)] == [0, 0]

    damaged.write_bytes(original)
    own_node.kill()
    own_node.start().ready()
    assert read_values(own_node, "rest") == written
    assert verify(own_node).returncode == 0
    healthy([own_node])


def local_start_after_a_round(node, topic):
    """It is -1 while a corrupt replica is opened again."""
    node.run("backup", "now", status=None)
    error, found = wire.Connection(node, None).list_offset(topic, EARLIEST_LOCAL)
    return -1 if error else found


@pytest.mark.slow
@pytest.mark.parametrize(
    ("lost_run", "corrupt", "records", "config"),
    [
        ("partly evicted", corrupt_records, slice(100, 101), "remote.log.copy.disable=false"),
        ("partly evicted", erase_segment, slice(100, 101), "remote.log.copy.disable=true"),
        ("local", corrupt_records, slice(0, 100), "remote.log.copy.disable=false"),
    ],
    ids=["one record", "a segment without uploads", "the first records"],
)
def test_a_repair_takes_corrupt_local_records_from_the_objects_that_it_replaces(own_node, lost_run, corrupt, records, config):
    if lost_run == "local":
        own_node.create("rest", configs=TIERED)
        written, local_start = write(own_node, "rest", 64), 0
        own_node.run("backup", "now")
    else:
        written, local_start = partly_evicted(own_node, "rest")
    later = write(own_node, "rest", 256)
    own_node.run("backup", "now")
    own_node.run("topic", "alter-config", "rest", "-c", config)
    own_node.stop()
    corrupt(own_node, "rest", later[records])
    [lost] = objects_with(own_node, 0, local_start)
    original = lost.read_bytes()
    lost.unlink()
    own_node.start().ready()

    # The corruption causes the eviction.
    beyond = len(written) + records.stop
    eventually("the eviction", lambda: local_start_after_a_round(own_node, "rest") > beyond)
    if local_start > 0:
        lost.write_bytes(original)
    assert read_values(own_node, "rest") == written + later
    eventually("health", lambda: own_node.run("backup", "now") and own_node.get("cluster")["healthy"])


@pytest.mark.slow
def test_a_repair_that_lacks_both_copies_of_a_record_ends_once_its_object_is_back(own_node):
    written, local_start = partly_evicted(own_node, "rest")
    own_node.stop()
    corrupt_records(own_node, "rest", [written[local_start + 10]])
    [lost] = objects_with(own_node, 0, local_start + 10)
    original = lost.read_bytes()
    lost.unlink()
    own_node.start().ready()
    eventually("the repair", lambda: "is under repair" in own_node.run("backup", "now", status=None).stderr)
    eventually("the advice", lambda: "discard-corrupt" in own_node.run("cluster", "health", status=1).stdout)
    assert "is under repair" in own_node.run("backup", "restart", "--yes", status=1).stderr

    lost.write_bytes(original)
    eventually("health", lambda: own_node.run("backup", "now", status=None) and own_node.get("cluster")["healthy"])
    assert read_values(own_node, "rest") == written


def is_marked(node):
    node.run("backup", "now", status=None)
    return list(node.backup.directory.glob("*/suspects/*"))


@pytest.mark.slow
def test_the_retention_marks_an_altered_page(own_node):
    filled(own_node, "sized")
    [page] = objects_with(own_node, 1, 0)
    alter(page)
    own_node.run("topic", "alter-config", "sized", "-c", f"retention.bytes={2 * MIB}", "--yes")
    eventually("the mark", lambda: is_marked(own_node))


@pytest.mark.slow
def test_the_search_for_failed_uploads_marks_an_altered_page(own_node):
    filled(own_node, "twice")
    [run], [page] = (objects_with(own_node, level, 0) for level in (0, 1))
    # A failed upload has left this copy, for a point that has expired.
    name, point, _ = run.name.rsplit("-", 2)
    shutil.copy(run, run.with_name(f"{name}-{point}-{1:016x}"))
    own_node.stop()
    alter(page)
    own_node.flags = [*own_node.backup.flags("1s"), "--backup-retention", "1s"]
    own_node.start().ready()
    eventually("the mark", lambda: is_marked(own_node))


@pytest.mark.slow
def test_a_trim_of_the_evicted_records_ends_the_loss_of_a_store(own_node):
    written, local_start = partly_evicted(own_node, "rest")
    for tier in own_node.backup.directory.glob("*/tier"):
        shutil.rmtree(tier)
    begin_history(own_node)
    eventually("the failed read", lambda: fetch_error(own_node, "rest", local_start - 1) == KAFKA_STORAGE_ERROR)
    evict_after_the_repair(own_node, "rest", local_start)
    own_node.run("topic", "trim", "rest", "--to", str(local_start))
    eventually("health", lambda: own_node.run("backup", "now") and own_node.get("cluster")["healthy"])
    assert read_values(own_node, "rest") == written[local_start:]


@pytest.mark.slow
def test_a_mark_fails_health_without_a_request_and_after_a_new_history(tmp_path):
    def names_the_object():
        return run.name in node.run("cluster", "health", status=None).stdout

    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=backup.flags("1s")) as [node]:
        node.backup = backup
        filled(node, "damaged")
        run = min(runs_of(node))
        alter(run)
        assert "is marked" in verify(node, "--repair").stderr
        eventually("the failure of health", names_the_object)
        begin_history(node)
        node.restart()
        eventually("the failure of health", names_the_object)


@pytest.mark.slow
def test_a_missing_local_object_is_uploaded_again_behind_an_evicted_one(own_node):
    filled(own_node, "lost")
    own_node.run("topic", "alter-config", "lost", "-c", "local.retention.bytes=-2")
    evicted = runs_of(own_node)
    write(own_node, "lost", 64)
    own_node.run("backup", "now")
    known = runs_of(own_node)
    for run in min(evicted), *(known - evicted):
        run.unlink()
    # A start checks the backup.
    own_node.restart()
    eventually("a new upload", lambda: own_node.run("backup", "now", status=None) and runs_of(own_node) - known)


@pytest.mark.parametrize("size", [1, slow(3)])
def test_a_batch_that_is_corrupt_on_all_disks_is_read_from_the_tier(tmp_path, size):
    with small_disk(tmp_path / "disk", "size=512m") as disk, cluster(disk, size, Backup(tmp_path).flags()) as nodes:
        nodes[0].create("corrupt", configs=TIERED)
        written = write(nodes[0], "corrupt", 256)
        healthy(nodes)
        nodes[0].run("backup", "now")
        for node in nodes:
            node.stop()
        for node in nodes:
            corrupt_records(node, "corrupt", [written[100]])
            node.start()
        for node in nodes:
            node.ready()
        assert read_values(nodes[0], "corrupt") == written
        healthy(nodes)


@pytest.mark.slow
def test_a_batch_of_20_mib_is_read_from_the_tier(node):
    node.create("large", configs={**EVICTED, "max.message.bytes": str(32 * MIB)})
    written = [*write(node, "large", 1), *write(node, "large", 1, size=20 * MIB), *write(node, "large", 128)]
    evict(node, "large", 2)
    assert read_values(node, "large") == written


def write_to_all(producer, partitions=WIDE_PARTITIONS, size=10_000):
    """Returns the number of partitions of `wide` that have accepted a record."""
    errors = []
    for partition in range(partitions):
        producer.produce("wide", random.randbytes(size), partition=partition, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(60) == 0
    return sum(error is None for error in errors)


def write_until_full(node):
    """Preallocated blocks can fill the disk for a moment. So a rejection counts only once each partition has 120 kB."""
    producer, accepted = Producer(kafka_settings(node) | {"retries": 0}), []

    def is_full():
        accepted.append(write_to_all(producer))
        return sum(accepted) >= 12 * WIDE_PARTITIONS and accepted[-1] < WIDE_PARTITIONS

    eventually("a full disk", is_full)
    return producer


def assert_space_is_freed(node, producer):
    eventually("a point", lambda: node.run("backup", "now", status=None).returncode == 0)
    # More than the disk can hold.
    for _ in range(25):
        eventually("free space", lambda: write_to_all(producer) == WIDE_PARTITIONS, seconds=180)


def test_a_disk_that_has_filled_during_an_outage_is_freed(tmp_path):
    def is_accepted():
        value, results = random.randbytes(MIB // 2), []
        producer.produce("events", value, on_delivery=lambda error, message: results.append((error, message.offset())))
        assert producer.flush(60) == 0
        [(error, position)] = results
        if not error:
            acknowledged[position] = value
        return not error

    backup, away, acknowledged = Backup(tmp_path), tmp_path / "away", {}
    with cluster(tmp_path, flags=backup.flags(), disks=["size=16m"]) as [node]:
        node.create("events", configs=TIERED)
        node.run("backup", "now")
        backup.directory.rename(away)
        producer = Producer(kafka_settings(node) | {"retries": 0})
        eventually("a full disk", lambda: not is_accepted() and "full_disk" in str(node.get("cluster")["problems"]))
        away.rename(backup.directory)
        eventually("a point", lambda: node.run("backup", "now", status=None).returncode == 0)
        # More than the disk can hold.
        while len(acknowledged) < 40:
            eventually("free space", is_accepted, seconds=180)
        assert acknowledged.items() <= {position: value for position, *_, value in read(node, "events")}.items()


@pytest.mark.slow
@pytest.mark.parametrize("takes_the_rest", ["nobody", "another program"])
def test_many_partitions_free_a_disk_that_has_filled_during_an_outage(tmp_path, takes_the_rest):
    backup, away = Backup(tmp_path), tmp_path / "away"
    with small_disk(tmp_path / "disk", "size=24m") as disk, cluster(disk, flags=backup.flags()) as [node]:
        node.create("wide", partitions=WIDE_PARTITIONS, configs={"remote.storage.enable": "true"})
        node.run("backup", "now")
        backup.directory.rename(away)
        producer = write_until_full(node)
        if takes_the_rest == "another program":
            fill(disk)
        away.rename(backup.directory)
        assert_space_is_freed(node, producer)


@pytest.mark.slow
@pytest.mark.parametrize("limits", [[], ["-c", "local.retention.ms=1"]], ids=["as much as fits", "local retention"])
def test_many_partitions_free_a_disk_that_was_full_before_they_had_a_tier(tmp_path, limits):
    with small_disk(tmp_path / "disk", "size=16m") as disk, cluster(disk, flags=Backup(tmp_path).flags()) as [node]:
        node.create("wide", partitions=WIDE_PARTITIONS)
        producer = write_until_full(node)
        fill(disk)
        node.run("topic", "alter-config", "wide", "-c", "remote.storage.enable=true", *limits)
        assert_space_is_freed(node, producer)


@pytest.mark.slow
def test_many_partitions_keep_accepting_records_in_a_small_part_of_a_disk(tmp_path):
    with small_disk(tmp_path / "disk", "size=16m") as disk, cluster(disk, flags=Backup(tmp_path).flags()) as [node]:
        # Beside the reserve and the margins, this leaves about 25 KiB for each partition.
        (disk / "other").write_bytes(bytes(25 * MIB // 2))
        node.create("wide", partitions=WIDE_PARTITIONS, configs={"remote.storage.enable": "true"})
        producer, accepted = Producer(kafka_settings(node) | {"retries": 0}), []

        def has_exceeded_the_space():
            accepted.append(write_to_all(producer, size=1000))
            return sum(accepted) * 1000 > 3 * MIB

        eventually("the evictions", has_exceeded_the_space, seconds=240)


@pytest.mark.long
def test_a_follower_with_a_smaller_disk_is_freed_after_an_outage(tmp_path):
    backup, away, partitions = Backup(tmp_path), tmp_path / "away", 128
    with cluster(tmp_path, 3, backup.flags("5s"), disks=[None, None, "size=16m"]) as nodes:
        nodes[0].create("wide", partitions=partitions, configs={"remote.storage.enable": "true"})
        healthy(nodes)
        eventually("a point", lambda: nodes[0].run("backup", "now", status=None).returncode == 0)
        backup.directory.rename(away)
        producer = Producer(kafka_settings(nodes[0]))
        for _ in range(30):
            assert write_to_all(producer, partitions=partitions, size=7000) == partitions
        assert not nodes[0].get("cluster")["healthy"]
        away.rename(backup.directory)
        eventually("the follower", lambda: nodes[0].get("cluster")["healthy"], seconds=240)


@pytest.mark.long
@pytest.mark.parametrize("free_space", ["kept", "taken by another program"])
def test_partitions_with_many_idempotent_producers_free_a_full_disk(tmp_path, free_space):
    """One checkpoint of each partition is more than the reserve and the other margins together."""

    def is_accepted(batch):
        return not any(connection.produce_to_all("busy", partitions, batch))

    backup, away, partitions = Backup(tmp_path), tmp_path / "away", 24
    with small_disk(tmp_path / "disk", "size=16m") as disk, cluster(disk, flags=backup.flags()) as [node]:
        node.create("busy", partitions=partitions, configs={"remote.storage.enable": "true"})
        node.run("backup", "now")
        connection = wire.Connection(node, None)
        # This is close to the most that the disk allows.
        for sequence in range(5):
            for producer_id in range(1, 550):
                eventually("a write", functools.partial(is_accepted, wire.batch_of(producer_id, sequence)))
        backup.directory.rename(away)
        plain = wire.batch_of(value=bytes(10_000))
        # Preallocated blocks can fill the disk for a moment, so these writes go on until they have exceeded its size.
        for _ in range(100):
            is_accepted(plain)
            time.sleep(0.05)
        assert not is_accepted(plain)
        if free_space != "kept":
            fill(disk)
        away.rename(backup.directory)
        for _ in range(70):
            eventually("free space", lambda: is_accepted(plain))


@pytest.mark.slow
def test_evictions_of_an_idle_partition_end_although_a_checkpoint_fills_a_segment(tmp_path):
    def is_at_rest():
        before = set(node.directory.glob("data/topics/idle-0/*.log"))
        # This includes two of the checks that ask for evictions.
        time.sleep(2.5)
        return before == set(node.directory.glob("data/topics/idle-0/*.log"))

    with small_disk(tmp_path / "disk", "size=16m") as disk, cluster(disk, flags=Backup(tmp_path).flags()) as [node]:
        (disk / "other").write_bytes(bytes(12 * MIB))
        node.create("idle", configs={"remote.storage.enable": "true", "segment.bytes": "1024"})
        connection = wire.Connection(node, None)
        for producer_id, sequence in itertools.product(range(1, 11), range(5)):
            assert connection.produce("idle", wire.batch_of(producer_id, sequence)) == 0
        node.run("topic", "alter-config", "idle", "-c", "local.retention.bytes=1")
        evict(node, "idle", 40)
        eventually("the end of the evictions", is_at_rest)


@pytest.mark.slow
def test_a_node_accepts_no_more_producers_than_a_trim_can_write(tmp_path):
    with small_disk(tmp_path, "size=16m") as disk, cluster(disk) as [node]:
        node.create("busy", partitions=WIDE_PARTITIONS)
        connection, producer_ids = wire.Connection(node, None), itertools.count(1)

        def is_rejected():
            connection.produce_to_all("busy", WIDE_PARTITIONS, wire.batch_of(next(producer_ids), 0))
            return "rejected batches of new idempotent producers" in node.log()

        eventually("the limit", is_rejected)
        assert 16_000 < next(producer_ids) * WIDE_PARTITIONS


@pytest.mark.slow
def test_a_node_gets_no_more_tiered_partitions_than_its_disk_holds(tmp_path):
    tiered = ["-c", "remote.storage.enable=true"]
    with small_disk(tmp_path / "disk", "size=16m") as disk, cluster(disk, flags=Backup(tmp_path).flags()) as [node]:

        def assert_rejected(*command):
            error = node.run("topic", *command, status=1).stderr
            assert "node 1 would have 129 tiered partitions, but its disk holds at most 128" in error

        node.run("topic", "create", "wide", "-p", "120", *tiered)
        node.run("topic", "create", "local", "-p", "9")
        assert_rejected("create", "other", "-p", "9", *tiered)
        assert_rejected("alter-config", "local", *tiered)
        assert_rejected("add-partitions", "wide", "-n", "9")

        admin = AdminClient(kafka_settings(node))
        topics = [NewTopic(name, 8, config={"remote.storage.enable": "true"}) for name in ("first", "second")]
        created = admin.create_topics(topics)
        assert created["first"].exception() is None
        assert created["second"].exception().args[0].code() == KafkaError.POLICY_VIOLATION
        node.run("topic", "alter-config", "wide", "-c", "retention=forever")
        node.run("topic", "add-partitions", "local", "-n", "9")


@pytest.mark.slow
def test_a_joining_node_copies_no_records_of_the_tier(own_node, tmp_path):
    own_node.stop()
    own_node.start("--cluster-listen", own_node.peer).ready()
    own_node.create("moved", configs=TIERED)
    written = write(own_node, "moved", 512)
    own_node.run("backup", "now")
    assert offset(own_node, "moved", EARLIEST_LOCAL) == 0

    joined = Node(tmp_path / "joined", [*own_node.flags, "--join", own_node.peer])
    with supervised(joined):
        joined.start("--cluster-listen", joined.peer).ready()
        healthy([own_node, joined])
        own_node.run("topic", "move", "moved", "--to", "2")
        eventually("the new leader", lambda: wire.Connection(joined, None).list_offset("moved", EARLIEST) == (0, 0))
        # The last segment may stay.
        assert offset(joined, "moved", EARLIEST_LOCAL) >= len(written) - MIB // RECORD_BYTES
        assert read_values(joined, "moved") == written
