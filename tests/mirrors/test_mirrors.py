"""Mirrors between laminarmq clusters. `test_mirror_drills.py` has those of Apache Kafka."""

import contextlib
import json
import os
import shutil

import pytest
from confluent_kafka import KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource

from tests.harness.backups import Backup
from tests.harness.clusters import cluster, healthy
from tests.harness.disks import fill, small_disk
from tests.harness.mirrors import Pair, commit, committed, consumer, ends, pair, records, register, write
from tests.harness.nodes import kafka_settings
from tests.harness.waiting import eventually


@pytest.fixture
def both(tmp_path):
    with pair(tmp_path) as both:
        both.source.create("t", 2)
        write(both.source, "t", 10)
        yield both


def transactional(node):
    producer = Producer({**kafka_settings(node), "transactional.id": "writer"})
    producer.init_transactions(60)
    return producer


def begin(producer, value):
    producer.begin_transaction()
    producer.produce("t", value, partition=1)
    producer.flush(60)


def test_planned_promotion_keeps_records_offsets_and_schemas_and_has_a_way_back(both):
    source, target = both.source, both.target
    source.run("topic", "trim", "t", "--to", "3", "--partition", "0")
    source.create("stamped", configs={"message.timestamp.type": "LogAppendTime"})
    for codec in ["gzip", "snappy", "lz4", "zstd"]:
        write(source, "stamped", 5, **{"compression.type": codec, "enable.idempotence": True})
    producer = transactional(source)
    begin(producer, b"aborted")
    producer.abort_transaction(60)
    begin(producer, b"committed")
    commit(source, "g", "t", 5)
    schema_id = register(source, "t-value", "string")
    with both.running():
        both.await_remark("t/1 waits for a transaction that is open at offset 2")
        both.await_remark("groups wait for the records of t/1")
        assert committed(target, "g", "t").offset < 0
        assert target.send("GET", f"/schemas/ids/{schema_id}").status == 200
        assert "t/1 has an open transaction" in both.promote(status=1).stderr
        producer.commit_transaction(60)
        eventually("the group", lambda: committed(target, "g", "t").offset == 5)
        assert write(target, "t", 1) == [KafkaError.POLICY_VIOLATION]
        stray = transactional(target)
        begin(stray, b"its marker must take no offset")
        stray.abort_transaction(60)
    source.run("topic", "add-partitions", "t", "-p", "3")
    write(source, "t", 4, partition=2)
    commit(source, "g", "t", 4)
    last_id = register(source, "other", "int")
    both.promote()
    for topic, count in [("t", 12), ("stamped", 20)]:
        assert records(target, topic) == records(source, topic) and len(records(target, topic)) == count
    offset = committed(target, "g", "t")
    assert (offset.offset, offset.metadata, offset.leader_epoch) == (4, "note", None)
    assert register(target, "new", "long") > last_id
    assert write(target, "t", 1, partition=1) == [4]
    assert [topic["equal"] for topic in json.loads(both.run("verify", "--json").stdout)["topics"]] == [20, 12]
    with consumer(target, "g", **{"client.id": "laminarmq-mirror"}) as late, pytest.raises(KafkaException, match="POLICY"):
        late.commit(offsets=[TopicPartition("t", 0, 3)], asynchronous=False)

    back = Pair(target, source)
    assert "--reverse" in back.run("run", status=1).stderr
    write(source, "stamped", 1)
    with back.running("--reverse"):
        back.await_ends("t")
        back.await_problem("`stamped`: its promotion was forced, or the target has changed")
        assert write(source, "t", 1) == [KafkaError.POLICY_VIOLATION]
        back.promote()
    assert records(source, "t") == records(target, "t")
    assert write(source, "t", 1, partition=1) == [5]


@pytest.mark.slow
def test_reverse_mirror_follows_a_topic_that_was_copied_again_after_a_forced_promotion(both):
    first, second, back = both.source, both.target, Pair(both.target, both.source)

    def copy(pair, *flags):
        write(pair.source, "t", 2)
        with pair.running(*flags):
            pair.await_ends("t")

    copy(both)
    both.promote()
    copy(back, "--reverse")
    back.promote("--force")
    second.run("topic", "delete", "t", "--yes")
    copy(both)
    both.promote()
    copy(back, "--reverse")
    assert records(first, "t") == records(second, "t") and len(records(first, "t")) == 18


def test_source_that_has_changed_stops_its_partitions(both):
    source, data = both.source, both.source.directory / "data"
    names = ["longer", "shorter", "recreated", "deleted", "expired"]
    for name in names:
        source.create(name)
        write(source, name, 2)
    source.stop()
    shutil.copytree(data, data.with_name("copy"))
    source.start().ready()
    for name in names[:2]:
        write(source, name, 2)
    with both.running():
        both.await_ends("t", *names)
    before = [records(both.target, name) for name in names]
    source.stop()
    shutil.rmtree(data)
    data.with_name("copy").rename(data)
    source.start().ready()
    source.run("topic", "delete", "recreated", "deleted")
    source.create("recreated")
    for name in ["longer", "recreated", "expired", "t"]:
        write(source, name, 6)
    source.run("topic", "trim", "expired", "--to", "5")
    commit(source, "g", "t", 1)
    with both.running():
        both.await_problem("longer/0 has stopped: the source has lost or replaced")
        both.await_problem("shorter/0 has stopped: the source has lost or replaced")
        both.await_problem("`recreated` has stopped: the source has deleted the topic and created it again")
        both.await_problem("`deleted` has stopped")
        both.await_problem("deleted records from offset 2 on")
        both.await_problem("which holds back `g`")
        both.await_ends("t")
        assert b'laminarmq_mirror_failing{topic="longer"} 1' in both.target.send("GET", "/metrics").body
    assert [records(both.target, name) for name in names] == before
    assert "longer/0: the records at offset 2 differ" in both.run("verify", status=1).stdout
    # Without the replaced records, only the bookmark knows of them.
    source.run("topic", "trim", "longer", "--to", "4")
    assert "lost or replaced" in both.promote("--topics", "longer", status=1).stderr
    both.promote("--topics", "expired", "--accept-gaps", "expired")
    assert records(both.target, "expired").items() >= records(source, "expired").items()


def test_forced_promotion_reuses_no_offset_and_no_schema_id(both):
    commit(both.source, "g", "t", 10)
    register(both.source, "s", "string")
    with both.running():
        both.await_ends("t")
        eventually("the group", lambda: committed(both.target, "g", "t").offset == 10)
    lost_id = register(both.source, "lost", "int")
    both.source.kill()
    both.target.kill()
    both.target.start().ready()
    both.promote(status=1)
    assert "are lost" in both.run("promote", "--force", "--dry-run").stdout
    assert write(both.target, "t", 1) == [KafkaError.POLICY_VIOLATION]
    both.promote("--force")
    [offset] = write(both.target, "t", 1)
    assert committed(both.target, "g", "t").offset == offset > 10**9
    assert len(records(both.target, "t")) == 11
    assert register(both.target, "new", "long") > lost_id
    assert "promoted already" in both.promote("--force").stdout


@pytest.mark.long
def test_health_shows_a_silent_mirror_and_a_forgotten_producer(both):
    with both.running():
        both.await_ends("t")
    both.await_problem("does not report")
    assert both.status()["topics"][0]["state"] == "not-running"
    with both.running():
        healthy([both.target])
        with consumer(both.source, "g") as member:
            member.subscribe(["t"])
            assert member.poll(60).offset() == 0
            assert "group `g` has members" in both.promote(status=1).stderr
        both.promote()
        write(both.source, "t", 1)
        both.await_problem("t/0 from offset 10")


@pytest.mark.long
def test_deletions_and_shorter_retention_follow_only_on_request(both):
    def config(name):
        return name in both.target.run("topic", "describe", "t", "--json").stdout

    with both.running():
        both.await_ends("t")
        both.source.run("topic", "trim", "t", "--to", "4", "--partition", "0")
        both.source.run("topic", "alter-config", "t", "-c", "retention.ms=7654321", "-c", "max.message.bytes=123456")
        both.await_remark("has another retention.ms")
        assert config("123456") and not config("7654321") and len(records(both.target, "t")) == 10
    with both.running("--follow-deletions", "t"):
        eventually("the deletions", lambda: config("7654321") and len(records(both.target, "t")) == 6)


@pytest.mark.long
def test_mirror_continues_with_a_node_down_and_honours_min_insync_replicas(tmp_path):
    with cluster(tmp_path / "source", 3) as sources, cluster(tmp_path / "target", 3) as targets:
        both = Pair(sources[0], targets[0])
        for topic in ["t", "strict"]:
            both.source.create(topic, 6)
        both.target.create("strict", 6, configs={"min.insync.replicas": "3"})
        with both.running():
            both.await_ends("t", "strict")
            sources[2].kill()
            targets[2].kill()
            for partition in range(6):
                write(both.source, "t", 3, partition)
            both.await_ends("t")
            write(both.source, "strict", 1)
            both.await_remark("min.insync.replicas")
            both.promote("--topics", "t")
            assert ends(both.target, "strict") == [0] * 6
        assert records(both.target, "t") == records(both.source, "t")


@pytest.mark.long
def test_mirror_waits_for_a_full_disk(tmp_path):
    with contextlib.ExitStack() as stack:
        disk = stack.enter_context(small_disk(tmp_path / "disk"))
        both = Pair(*stack.enter_context(cluster(tmp_path / "source")), *stack.enter_context(cluster(disk)))
        both.source.create("t")
        stack.enter_context(both.running())
        both.await_ends("t")
        filler = fill(disk)
        write(both.source, "t", 3000)
        both.await_remark("t/0 is held up")
        filler.unlink()
        both.await_ends("t")
        assert records(both.target, "t") == records(both.source, "t")


@pytest.mark.long
def test_backup_does_not_take_the_gaps_of_a_mirror_for_compaction(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path / "source") as [source], cluster(tmp_path / "target", flags=backup.flags()) as [target]:
        source.create("t", 2)
        both, producer, sizes = Pair(source, target), transactional(source), []
        with both.running():
            for value in [os.urandom(900_000)] * 6 + [b"small"] * 3:
                begin(producer, value)
                producer.commit_transaction(60)
                both.await_ends("t")
                target.run("backup", "now")
                sizes.append(sum(path.stat().st_size for path in backup.objects("data")))
        assert sizes[-1] - sizes[5] < 5_400_000 <= sizes[5]


@pytest.mark.slow
def test_partitions_that_wait_for_their_turn_may_start_inside_a_batch(both):
    both.source.create("wide", 6)
    for partition in range(6):
        write(both.source, "wide", 50, partition)
    both.source.run("topic", "trim", "wide", "--to", "20")
    with both.running("--rate", "64KiB/s"):
        both.await_ends("wide")
        both.promote()
        assert records(both.target, "wide") == records(both.source, "wide")
        both.target.run("topic", "delete", "wide")
        both.await_problem("`wide`: its applications seem to have moved")


def test_promotion_refuses_to_move_a_group_past_unread_records(both):
    commit(both.source, "g", "t", 2)
    with both.running():
        both.await_ends("t")
    both.target.run("topic", "trim", "t", "--to", "6", "--partition", "0")
    assert "group `g` has not read the records before offset 6" in both.promote("--dry-run", status=1).stderr
    commit(both.source, "g", "t", 6)
    both.promote()


@pytest.mark.long
def test_rebuilt_target_gets_the_schemas_again(both):
    schema_id = register(both.source, "s", "string")
    with both.running():
        both.await_ends("t")
        both.target.kill()
        shutil.rmtree(both.target.directory / "data")
        both.target.start().ready()
        both.await_ends("t")
        assert both.target.send("GET", f"/schemas/ids/{schema_id}").status == 200


@pytest.mark.long
def test_moved_application_keeps_its_rights(tmp_path):
    with pair(tmp_path, flags=["--super-users", "ANONYMOUS"]) as both:
        for name in ["moved", "staying"]:
            both.source.create(name)
            write(both.source, name, 1)
            both.source.run("acl", "create", "--principal", name, "--produce", "--topic", name)
        with both.running():
            both.await_ends("moved", "staying")
        both.promote("--acls", "--topics", "moved")
        for name in ["moved", "staying"]:
            both.source.run("acl", "delete", "--principal", name, "--yes")
        assert "keep rights" in both.promote("--acls").stderr
        listed = both.target.run("acl", "list").stdout
        assert "moved" in listed and "staying" not in listed


@pytest.mark.slow
def test_clients_cannot_remove_the_config_of_a_mirror(both):
    with both.running():
        both.await_ends("t")
    removal = ConfigEntry("mirror.source", None, incremental_operation=AlterConfigOpType.DELETE)
    admin, topic = AdminClient(kafka_settings(both.target)), ConfigResource("topic", "t", incremental_configs=[removal])
    admin.incremental_alter_configs([topic])[topic].result(60)
    assert [mirror["topic"] for mirror in both.status()["topics"]] == ["t"]
