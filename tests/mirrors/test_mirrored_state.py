"""What follows a mirror besides records: jobs, groups, commits and rights."""

import contextlib
import json
import struct

import pytest
from confluent_kafka import KafkaError, Producer, ShareConsumer

from tests.harness.clusters import healthy
from tests.harness.mirrors import Pair, commit, committed, consumer, pair, records, write
from tests.harness.nodes import ADMIN, kafka_settings
from tests.harness.queues import Queue
from tests.harness.records import values
from tests.harness.waiting import eventually
from tests.harness.wire import Connection, batch_of, string

END_TXN = 26


@pytest.fixture
def both(tmp_path):
    with pair(tmp_path) as both:
        both.source.create("t")
        write(both.source, "t", 10)
        yield both


def busy_queue(node):
    """Leaves a finished, a dead, a retried, a cancelled, a delayed and a new job."""
    queue = Queue.create([node], "jobs", max_deliveries=7, id_window=3600)
    queue.send("finished", id="first")
    queue.send("dead", "retried")
    for job, outcome in zip(queue.take(3), ["accept", "reject", "release"], strict=True):
        queue.finish(job, outcome)
    queue.send("cancelled", "delayed", delay=3600)
    queue.send("new")
    node.run("queue", "cancel", "jobs", "0-3")
    queue.reaches(ready=2, delayed=1, dead=1)
    return queue


def check_jobs(queue):
    queue.reaches(ready=2, delayed=1, dead=1)
    assert queue.describe()["max_deliveries"] == 7
    assert queue.post("jobs", b"again", id="first")["duplicate"]
    jobs = queue.take(2)
    assert dict(zip(values(jobs), [job["deliveries"] for job in jobs], strict=True)) == {"retried": 2, "new": 1}
    assert queue.receive() == []
    queue.post("jobs/0-4/run")
    assert values(queue.take(1)) == ["delayed"] and values(queue.dead_letters.take(1)) == ["dead"]


def read_in(node, group, count):
    node.run("consume", "t", "-g", group, "-o", "start", "-n", str(count))


def test_ids_that_are_freed_later_follow(both):
    queue = Queue.create([both.source], "jobs", id_window=3600)
    for id in ["freed", "cancelled"]:
        queue.send("old", id=id)
    with both.running():
        both.await_ends("jobs")
        both.run("verify")
        both.source.run("queue", "cancel", "jobs", "--id", "freed", "--free-id")
        both.source.run("queue", "cancel", "jobs", "--id", "cancelled")
        both.run("verify")
    both.source.kill()
    both.promote("--force")
    places = [queue.at(both.target).post("jobs", b"new", id=id) for id in ["freed", "cancelled"]]
    assert [(place["duplicate"], place.get("original")) for place in places] == [(False, None), (True, "cancelled")]


def test_a_job_arrives_with_its_id(both):
    queue = Queue.create([both.source], "jobs")
    with both.running():
        both.await_ends("jobs")
        both.run("verify")
        place = queue.post("jobs", b"job", id="last")
        both.await_ends("jobs")
    both.source.kill()
    both.promote("--force")
    assert queue.at(both.target).post("jobs", b"job", id="last") == place | {"duplicate": True}


@pytest.mark.slow
def test_an_id_that_has_expired_in_the_source_is_free_in_the_target(both):
    queue = Queue.create([both.source], "jobs", id_window=1)
    for id in ["expired", "taken"]:
        queue.send("job", id=id)
    eventually("the end of the window", lambda: not queue.post("jobs", b"job", id="taken")["duplicate"])
    both.source.call("PATCH", queue.path, {"id_window": 3600})
    queue.send("job", id="recent")
    with both.running():
        both.await_ends("jobs")
    both.promote()
    assert [queue.at(both.target).post("jobs", b"job", id=id)["duplicate"] for id in ["expired", "recent"]] == [False, True]


def test_forced_promotion_delivers_only_the_unfinished_jobs(both):
    queue = busy_queue(both.source)
    with both.running():
        both.await_ends("jobs", "dlq.jobs")
        both.run("verify")
        for command in [("purge", "jobs", "--yes"), ("cancel", "jobs", "0-5")]:
            assert "is a mirror" in both.target.run("queue", *command, status=1).stderr
    both.source.kill()
    said = both.promote("--force", "--offset-gap", "1000").stdout
    assert "Flink" in said and "must exceed the number of lost records" in said
    check_jobs(queue.at(both.target))
    assert write(both.target, "t", 1) == [1010]


@pytest.mark.slow
def test_planned_promotion_waits_for_leases_and_copies_the_last_outcomes(both):
    queue = Queue.create([both.source], "leased")
    queue.send("job")
    [job] = queue.take(1)
    with both.running():
        both.await_ends("t", "leased", "dlq.leased")
    assert "workers of `leased` hold jobs" in both.promote(status=1).stderr
    queue.finish(job, "accept")
    with contextlib.closing(queue.poll()):
        eventually("the refusal", lambda: "wait for some" in both.promote("--dry-run", status=None).stderr)
    assert "the jobs of `leased` in leased/0" in both.run("verify", status=1).stdout
    both.source.run("queue", "pause", "leased")
    both.promote()
    queue.at(both.target).reaches()
    assert queue.at(both.target).describe()["paused"]


@pytest.mark.long
def test_share_group_continues_after_its_finished_records_and_those_that_the_source_has_deleted(both):
    def take(node, group, count):
        worker, offsets = ShareConsumer({**kafka_settings(node), "group.id": group}), []
        worker.subscribe(["t"])
        eventually("the records", lambda: offsets.extend(it.offset() for it in worker.poll(1)) or len(offsets) >= count)
        worker.commit_sync()
        worker.close()
        return offsets

    for group in ["ahead", "behind"]:
        config = ["--entity-type", "groups", "--entity-name", group, "--add-config", "share.auto.offset.reset=earliest"]
        both.source.run("kafka-configs", "--alter", *config)
        assert take(both.source, group, 10) == list(range(10))
    write(both.source, "t", 5)
    assert take(both.source, "ahead", 5) == list(range(10, 15))
    write(both.source, "t", 1)
    commit(both.source, "g", "t", 2)
    with both.running():
        both.await_ends("t")
        both.run("verify")
    both.source.run("topic", "trim", "t", "--to", "12")
    assert "still has 12 offsets of `t`" in both.promote().stdout
    assert (take(both.target, "ahead", 1), take(both.target, "behind", 4)) == ([15], [12, 13, 14, 15])
    assert committed(both.target, "g", "t").offset == 12


@pytest.mark.slow
def test_group_that_was_tried_in_the_target_is_named_until_it_moves_in_the_source(both):
    read_in(both.source, "g", 2)
    both.source.create("scratch")
    with both.running():
        eventually("the group", lambda: committed(both.target, "g", "t").offset == 2)
        both.source.run("topic", "delete", "scratch")
        both.source.create("scratch")
        read_in(both.target, "g", 6)
        both.await_problem("group `g` are not mirrored, because it has read further in the target")
        read_in(both.source, "g", 1)
        eventually("the group", lambda: committed(both.target, "g", "t").offset == 3)
        both.target.run("topic", "delete", "scratch")
        healthy([both.target])
        with consumer(both.target, "g") as member:
            member.subscribe(["t"])
            assert member.poll(60).offset() == 3
            read_in(both.source, "g", 1)
            both.await_problem("because it has members in the target")
        eventually("the group", lambda: committed(both.target, "g", "t").offset == 4)


@pytest.mark.slow
def test_offsets_of_the_target_are_set_back_or_named(both):
    for group in ["g", "deleted"]:
        commit(both.source, group, "t", 2)
    with both.running():
        eventually("the groups", lambda: all(committed(both.target, group, "t").offset == 2 for group in ["g", "deleted"]))
    both.source.run("group", "delete", "deleted")
    with both.running():
        both.await_remark("only in the destination: `deleted`")
        # Without a leader epoch, the offset is not that of a consumer.
        both.target.call("POST", "groups/g/offsets", {"offsets": [{"topic": "t", "partition": 0, "offset": 4}]})
        eventually("the offset of the source", lambda: committed(both.target, "g", "t").offset == 2, seconds=30)
    assert "`deleted`" in both.run("verify").stdout and "`deleted`" in both.promote("--force").stdout


@pytest.mark.long
def test_queue_follows_a_trim_and_health_names_a_worker_that_stays_in_the_source(both):
    queue = Queue.create([both.source], "jobs")
    queue.send("first", "second")
    with both.running():
        both.await_ends("jobs", "dlq.jobs")
        both.source.run("topic", "trim", "jobs", "--to", "1")
        eventually("the trim", lambda: len(records(both.target, "jobs")) == 1)
        both.promote()
        queue.take(1)
        both.await_problem("still use the promoted queue `jobs`")


def commit_in(node):
    """Returns the producer id and the epoch of a committed transaction."""
    producer = Producer({**kafka_settings(node), "transactional.id": "sink"})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce("t", b"committed")
    producer.commit_transaction(60)
    described = json.loads(node.run("transaction", "describe", "sink", "--json").stdout)
    return described["producer_id"], described["producer_epoch"]


def end_transaction(node, producer_id, epoch, commits=True):
    """Returns the error code."""

    def attempt():
        connection = Connection(node, None)
        with connection.socket:
            connection.send(END_TXN, 1, string("sink") + struct.pack(">qh?", producer_id, epoch, commits))
            [code] = struct.unpack(">4xh", connection.receive())
        return code != KafkaError.COORDINATOR_LOAD_IN_PROGRESS and [code]

    return eventually("the coordinator", attempt)[0]


@pytest.mark.slow
def test_target_confirms_a_repeated_commit_only_if_it_has_all_topics(both):
    producer_id, epoch = commit_in(both.source)
    both.source.create("other")
    with both.running():
        both.await_ends("t", "other")
    said = both.promote("--topics", "t").stdout
    assert "topics that are not promoted: `other`" in said and "new `uid`" in said
    assert end_transaction(both.target, producer_id, epoch) != 0
    assert "transaction" not in both.promote("--topics", "other").stdout
    both.target.kill()
    both.target.start().ready()
    assert end_transaction(both.target, producer_id, epoch) == 0
    for wrong in [(producer_id, epoch, False), (producer_id + 1, epoch), (producer_id, epoch + 1)]:
        assert end_transaction(both.target, *wrong) != 0
    commit_in(both.target)


@pytest.mark.long
def test_right_that_is_revoked_does_not_return_unnamed(tmp_path):
    def rights(node):
        return node.run("acl", "list").stdout

    with pair(tmp_path, flags=["--super-users", "ANONYMOUS"]) as both:
        both.source.create("t")
        for user in ["early", "late"]:
            both.source.run("acl", "create", "--principal", user, "--operation", "read", "--topic", "t")
        with both.running("--acls"):
            eventually("the ACLs", lambda: "late" in rights(both.target))
        both.promote("--acls")
        both.target.run("acl", "delete", "--principal", "early", "--yes")
        back = Pair(both.target, both.source, ["--acls"])
        with back.running("--reverse"):
            back.await_remark("only the target has the ACL to allow User:early read on topic `t`")
        both.target.run("acl", "delete", "--principal", "late", "--yes")
        assert "User:early" in back.run("verify", status=1).stdout
        assert "User:early" in back.promote().stdout
        assert "late" not in rights(both.source)


@pytest.mark.slow
def test_writer_of_all_topics_changes_no_topic_that_the_cluster_relies_on(tmp_path):
    with pair(tmp_path, logins=True) as both:
        node, password = both.target, tmp_path / "target" / "password"
        admin = ["--security=sasl_plaintext", f"--user={ADMIN[0]}", f"--password-file={password}"]
        node.create("_laminarmq_mirrored_grants")
        node.create("open")
        node.run("user", "create", "etl", "--new-password-file", password, *admin)
        node.run("acl", "create", "--principal", "etl", "--operation", "all", "--topic", "*", *admin)
        headers = {"Content-Type": "application/json"}
        assert node.send("POST", "/subjects/s/versions", {"schema": '"int"'}, headers).status == 200
        commit(node, "g", "open", 0)
        connection, etl = Connection(node, ("etl", ADMIN[1])), [admin[0], "--user=etl", admin[2]]
        with connection.socket:
            assert connection.produce("open", batch_of()) == 0
            for topic in ["_laminarmq_mirrored_grants", "__laminarmq_schemas", "__consumer_offsets"]:
                assert connection.produce(topic, batch_of()) != 0
                changes = [("delete", "--yes"), ("alter-config", "-c", "retention.ms=1"), ("add-partitions", "-p", "99")]
                for verb, *flags in changes:
                    node.run("topic", verb, topic, *flags, *etl, status=1)
