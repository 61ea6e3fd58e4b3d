"""Tiered partitions that continue after their disks have lost records. What the disks or the tier have must remain."""

import contextlib
import re
import secrets
import shutil

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from tests.harness import wire
from tests.harness.backups import Backup, restored, use_s3
from tests.harness.clusters import cluster, healthy
from tests.harness.disks import small_disk
from tests.harness.faulty_s3 import error, faulty_s3
from tests.harness.marks import slow
from tests.harness.mirrors import Pair
from tests.harness.nodes import kafka_settings
from tests.harness.tiered_topics import (
    EARLIEST,
    KAFKA_STORAGE_ERROR,
    LATEST,
    OFFSET_NOT_AVAILABLE,
    SMALL_SEGMENTS,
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
    write,
)
from tests.harness.waiting import eventually

TOPIC = "events"
PARTITION = f"data/topics/{TOPIC}-0"


@pytest.fixture
def node(own_node):
    return own_node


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
    shutil.rmtree(node.directory / PARTITION)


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


@pytest.mark.parametrize("lose", [slow(lose_last_segments), lose_directory])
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
        assert "unknown" in node.run("topic", "alter-config", TOPIC, "-c", "remote.storage.enable=false", status=1).stderr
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


@pytest.mark.slow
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


@pytest.mark.slow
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


@pytest.mark.slow
def test_no_records_return_once_tiering_is_turned_off_during_the_wait(node):
    node.create(TOPIC, configs=TIERED)
    write(node, TOPIC, 64)
    node.run("backup", "now")
    node.kill()
    lose_directory(node)
    with without(node.backup.directory):
        follow_advice(node.start(), "cluster", "discard-lost")
        node.run("topic", "alter-config", TOPIC, "-c", "remote.storage.enable=false", "--yes")
        later = write(node, TOPIC, 1)
    eventually("a point", lambda: node.run("backup", "now", status=None).returncode == 0)
    assert read_values(node, TOPIC) == later


def start_with_new_key(node, earlier_keys):
    node.backup.key_file.write_text(f"{secrets.token_hex(32)}\n{earlier_keys}")
    assert "key" in node.start().ready().run("backup", "now", status=1).stderr


@pytest.mark.slow
@pytest.mark.parametrize("encrypted", [True, pytest.param(False, marks=pytest.mark.long)], ids=["replaced", "added"])
def test_the_key_can_change_although_a_repaired_loss_is_not_uploaded(tmp_path, encrypted):
    backup = Backup(tmp_path, encrypted=encrypted)
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        node.create(TOPIC, configs=TIERED)
        written = write(node, TOPIC, 64)
        node.run("backup", "now")
        node.run("topic", "alter-config", TOPIC, "-c", "remote.log.copy.disable=true")
        node.kill()
        lose_directory(node)
        follow_advice(node.start(), "cluster", "discard-lost")
        await_health(node)
        node.stop()
        node.backup = backup
        node.flags = [*node.flags, *([] if encrypted else ["--backup-key-file", str(backup.key_file)])]
        start_with_new_key(node, backup.key_file.read_text())
        node.run("backup", "restart", "--yes")
        await_health(node)
        assert read_values(node, TOPIC) == written


@pytest.mark.slow
def test_a_new_history_needs_no_object_of_the_old_one_without_a_loss(tmp_path, monkeypatch):
    backup = Backup(tmp_path, url="s3://bucket/prefix")
    with faulty_s3() as server:
        use_s3(monkeypatch, server.server_port)
        with cluster(tmp_path, flags=backup.flags()) as [node]:
            node.create(TOPIC, configs=TIERED)
            written = write(node, TOPIC, 64)
            node.run("backup", "now")
            node.stop()
            archived = {key for _, key in server.requests if "/points/" in key}
            server.fault = lambda method, key: error(403, "InvalidObjectState") if method == "GET" and key in archived else None
            node.start().ready().run("backup", "now", status=1)
            node.run("backup", "restart", "--yes")
            await_health(node)
            assert read_values(node, TOPIC) == written


@pytest.mark.slow
def test_a_new_history_takes_over_the_tier_for_which_a_partition_waits(node):
    node.create(TOPIC, configs=TIERED)
    written = write(node, TOPIC, 64)
    node.run("backup", "now")
    node.kill()
    lose_directory(node)
    with without(node.backup.directory):
        follow_advice(node.start(), "cluster", "discard-lost")
        node.run("backup", "now", status=1)
        node.run("backup", "restart", "--yes", status=1)
        node.kill()
    key = node.backup.key_file.read_text()
    for earlier_keys in ["", key]:
        start_with_new_key(node, earlier_keys)
        assert "waits for its tier" in node.run("backup", "restart", "--yes", status=1).stderr
        node.kill()
    node.backup.key_file.write_text(key)
    with without(node.backup.directory):
        node.start().ready().run("backup", "now", status=1)
    begin_history(node)
    assert read_values(node, TOPIC) == written
    await_health(node)


@pytest.mark.slow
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


@pytest.mark.slow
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


def has_record(node, value):
    return any(value in path.read_bytes() for path in segments_of(node, TOPIC))


def copy_unless_renamed(source, target):
    with contextlib.suppress(FileNotFoundError):
        shutil.copy(source, target)


@contextlib.contextmanager
def stopped_cluster(tmp_path, losers, flush):
    """Yields three nodes and the values. The first nodes have all of those and a tier; the others have only the first 64."""
    backup = Backup(tmp_path)
    with small_disk(tmp_path / "disk", "size=512m") as disk, cluster(disk, 3, backup.flags()) as nodes:
        first = nodes[0]
        first.backup = backup
        first.create(TOPIC, configs={**TIERED, "local.retention.bytes": str(3 << 20), "flush": flush})
        healthy(nodes)
        written = write(first, TOPIC, 64)
        for node in nodes:
            eventually("the replica", lambda node=node: has_record(node, written[-1]))
            shutil.copytree(node.directory / PARTITION, node.directory / "older", copy_function=copy_unless_renamed)
        for node in nodes[losers:]:
            node.stop()
        written += write(first, TOPIC, 320)
        eventually("a point", lambda: first.run("backup", "now", status=None).returncode == 0)
        eventually("the eviction", lambda: local_start_of(first) > 64)
        for node in nodes[:losers]:
            node.kill()
        yield nodes, written


def write_before_the_recovery(nodes, count):
    with without(nodes[0].backup.directory):
        for node in reversed(nodes):
            node.start()
            eventually("the start", lambda node=node: node.send("GET", "/livez").status == 200)
        written = write(nodes[0].ready(), TOPIC, count)
    nodes[0].run("backup", "now", status=None)
    return written


@pytest.mark.slow
@pytest.mark.parametrize(
    ("losers", "lose", "flush"),
    [
        (3, lose_directory, "sync"),
        pytest.param(3, lose_last_segments, "sync", marks=pytest.mark.long),
        pytest.param(2, lose_directory, "sync", marks=pytest.mark.long),
        (2, lose_directory, "os"),
    ],
)
def test_the_tier_outlasts_the_loss_of_files_on_most_replicas(tmp_path, losers, lose, flush):
    with stopped_cluster(tmp_path, losers, flush) as (nodes, written):
        for node in nodes[:losers]:
            lose(node)
        written += write_before_the_recovery(nodes, 400)
        assert read_values(nodes[0], TOPIC) == written
        if flush == "sync":
            follow_advice(nodes[0], "cluster", "discard-lost")
        await_health(nodes[0])
        assert read_values(nodes[0], TOPIC) == written


@pytest.mark.long
def test_the_replicas_of_a_restored_cluster_are_in_sync_after_all_have_lost_their_logs(tmp_path):
    with stopped_cluster(tmp_path, 3, "sync") as (old, written):
        backup = old[0].backup
    with restored(backup, tmp_path, size=3, settings=backup.flags()) as (nodes, _):
        for new in nodes:
            new.kill()
        for new in nodes:
            lose_directory(new)
            new.start()
        assert read_values(nodes[0].ready(), TOPIC) == written
        follow_advice(nodes[0], "cluster", "discard-lost")
        await_health(nodes[0])


def put_back_older_copy(node):
    """With `flush=os`, the replica cannot distinguish that from a power loss."""
    lose_directory(node)
    (node.directory / "older").rename(node.directory / PARTITION)


@pytest.mark.slow
def test_records_that_a_tier_drops_are_reported_and_kept(tmp_path):
    with stopped_cluster(tmp_path, 2, "os") as (nodes, written):
        first = nodes[0]
        for node in nodes[:2]:
            put_back_older_copy(node)
        later = write_before_the_recovery(nodes, 4)
        eventually("the report", lambda: "have dropped tiered records" in first.run("cluster", "health", status=None).stdout)
        kept = read_values(first, TOPIC)
        assert 64 < len(kept) < len(written) and kept == written[: len(kept) - 4] + later
        eventually("a point", lambda: first.run("backup", "now", status=None).returncode == 0)
        first.run("backup", "prune", "--older-than", "1ms", "--yes")

        plan = first.run("cluster", "discard-lost", "--dry-run").stdout
        restore, release = (command.split() for command in re.findall("`laminarmq (.*?)`", plan))
        first.run(*restore)
        assert read_values(first, "NEW") == written
        follow_advice(first, "cluster", "discard-lost")
        first.run(*release)
        await_health(first)
        assert not first.backup.objects("kept")


@pytest.mark.parametrize("lose", [lose_directory, pytest.param(lose_last_segments, marks=pytest.mark.long)])
def test_a_mirror_keeps_the_records_that_its_source_has_deleted(node, tmp_path_factory, lose):
    with cluster(tmp_path_factory.mktemp("source")) as [source]:
        both = Pair(source, node, ["--topics", TOPIC])
        source.create(TOPIC, configs=SMALL_SEGMENTS)
        written = write(source, TOPIC, 1)
        with both.running():
            both.await_ends(TOPIC)
            node.run("topic", "alter-config", TOPIC, "-c", "remote.storage.enable=true")
            written += write(source, TOPIC, 255)
            both.await_ends(TOPIC)
        node.run("backup", "now")
        node.kill()
        lose(node)
        written += write(source, TOPIC, 8)
        source.run("topic", "trim", TOPIC, "--to", "250")
        with contextlib.ExitStack() as stack:
            with without(node.backup.directory):
                follow_advice(node.start(), "cluster", "discard-lost")
                stack.enter_context(both.running())
                both.await_remark("waits for the last restore point")
                assert fetch_error(node, TOPIC, 255) == OFFSET_NOT_AVAILABLE
            eventually("a point", lambda: node.run("backup", "now", status=None).returncode == 0)
            both.await_ends(TOPIC)
        assert read_values(node, TOPIC) == written


def empty_a_tiered_mirror(node, tmp_path_factory):
    """Returns the pair and the values. Both brokers are down then."""
    with cluster(tmp_path_factory.mktemp("source")) as [source]:
        both = Pair(source, node, ["--topics", TOPIC])
        source.create(TOPIC)
        written = write(source, TOPIC, 64)
        with both.running():
            both.await_ends(TOPIC)
    node.run("topic", "alter-config", TOPIC, "-c", "remote.storage.enable=true")
    node.run("backup", "now")
    node.kill()
    lose_directory(node)
    return both, written


@pytest.mark.long
def test_a_new_key_is_rejected_while_an_emptied_mirror_waits(node, tmp_path_factory):
    empty_a_tiered_mirror(node, tmp_path_factory)
    start_with_new_key(node, node.backup.key_file.read_text())
    follow_advice(node, "cluster", "discard-lost")
    eventually("the rejection", lambda: "waits for its tier" in node.run("backup", "restart", "--yes", status=1).stderr)


@pytest.mark.slow
def test_a_forced_promotion_during_the_wait_for_the_tier_drops_nothing(node, tmp_path_factory):
    both, written = empty_a_tiered_mirror(node, tmp_path_factory)
    with without(node.backup.directory):
        follow_advice(node.start(), "cluster", "discard-lost")
        promotion = both.promote("--force")
        assert "from their tier" in promotion.stdout + promotion.stderr
        written += write(node, TOPIC, 4)
    await_health(node)
    assert read_values(node, TOPIC) == written


@contextlib.contextmanager
def after_topic_restore(node, _):
    node.run("topic", "delete", TOPIC, "--yes")
    node.run("topic", "restore", TOPIC)
    yield node


@contextlib.contextmanager
def after_cluster_restore(node, directory):
    node.kill()
    with restored(node.backup, directory, settings=node.backup.flags(), is_awaited=False) as ([new], _):
        yield new


@contextlib.contextmanager
def after_backup_restart(node, _):
    node.run("backup", "restart", "--yes")
    yield node


@pytest.mark.slow
@pytest.mark.parametrize("take_over", [after_topic_restore, after_cluster_restore, after_backup_restart])
def test_a_tier_outlasts_a_loss_before_its_first_point(tmp_path, monkeypatch, take_over):
    backup = Backup(tmp_path, encrypted=True, url="s3://bucket/prefix")
    with faulty_s3() as server:
        use_s3(monkeypatch, server.server_port)
        with cluster(tmp_path, flags=backup.flags()) as [old]:
            old.backup = backup
            old.create(TOPIC, configs=TIERED)
            written = write(old, TOPIC, 64)
            old.run("backup", "now")
            server.fault = lambda method, key: error(403, "AccessDenied") if method == "PUT" and "/points/" in key else None
            with take_over(old, tmp_path) as node:
                eventually("the leader", lambda: fetch_error(node, TOPIC, 0) == 0)
                node.kill()
                lose_directory(node)
                server.fault = lambda *_: None
                follow_advice(node.start(), "cluster", "discard-lost")
                written += write(node, TOPIC, 4)
                assert read_values(node, TOPIC) == written
                await_health(node)
