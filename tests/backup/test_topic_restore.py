"""Restores of single topics into a running cluster."""

import json

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

from tests.harness.backups import Backup
from tests.harness.clusters import cluster, confirm_new, healthy, known_to_all
from tests.harness.disks import small_disk
from tests.harness.nodes import ADMIN, Node, kafka_settings
from tests.harness.queues import Queue
from tests.harness.records import contents, send, transactional, values
from tests.harness.registry import Registry, record, reference
from tests.harness.terminal import QUESTION, on_terminal
from tests.harness.waiting import eventually

RESTORING = "the topic is being restored"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    directory = tmp_path_factory.mktemp("topic-restore")
    with cluster(directory, flags=Backup(directory).flags()) as [node]:
        yield node


def restore(node, *words):
    return json.loads(node.run("topic", "restore", *words, "--json").stdout)


def refusal(node, *words):
    return node.run("topic", "restore", *words, status=1).stderr


def point(node):
    return json.loads(node.run("backup", "now", "--json").stdout)


def offsets_of(node, group):
    return {row["topic"]: row["offset"] for row in node.get(f"groups/{group}/offsets")["offsets"]}


def test_a_deleted_topic_returns_with_its_offsets_times_and_configs(node):
    path = node.create("orders", 3, configs={"message.timestamp.type": "LogAppendTime"})
    for partition in 0, 1:
        node.append(path, [{"partition": partition, "value": letter * 1000} for letter in "abcd"])
    first = point(node)
    node.run("topic", "trim", "orders", "-p", "0", "--to", "2")
    node.run("topic", "trim", "orders", "-p", "1", "--to", "4")
    node.run("topic", "alter-config", "orders", "-c", "max.message.bytes=2000")
    before = contents(node, "orders", 3)
    assert "overwrites nothing" in refusal(node, "orders")
    node.run("topic", "delete", "orders", "--yes")
    point(node)

    assert restore(node, "orders", "--dry-run")["partitions"] == 3
    assert node.send("GET", "/v1/topics/orders").status == 404
    assert restore(node, "orders")["restored"]
    assert contents(node, "orders", 3) == before
    described = node.run("topic", "describe", "orders").stdout
    assert "LogAppendTime" in described and "expiry.suspended" in described
    assert node.append(path, [{"partition": 1, "value": "next"}])[0]["offset"] == 4

    restore(node, "orders", "--at", f"@{first['time_ms']}", "--as", "untrimmed")
    assert [len(records) for *_, records in contents(node, "untrimmed", 3)] == [4, 4, 0]


def test_refusals_name_their_cause(node):
    made = point(node)
    assert 'with the topic "unknown"' in refusal(node, "unknown")
    assert "cluster recover" in refusal(node, "__consumer_offsets", "--as", "offsets")
    source = f"restore.source={made['history']}/{made['point']}/orders"
    assert "unknown topic config" in node.run("topic", "create", "other", "-c", source, status=1).stderr


def test_only_committed_records_are_restored(node):
    node.create("payments")
    one, other = transactional(node, "one"), transactional(node, "other")
    send(one, "payments", "committed")
    send(other, "payments", "aborted")
    other.abort_transaction(60)
    send(one, "payments", "also committed")
    one.commit_transaction(60)
    one.begin_transaction()
    send(one, "payments", "open")
    send(Producer(kafka_settings(node) | {"enable.idempotence": True}), "payments", "plain")
    send(one, "payments", "also open")
    [(start, end, written)] = contents(node, "payments")
    point(node)
    one.commit_transaction(60)

    expected = [(start, end, [it for it in written if it[-1].endswith((b"committed", b"plain"))])]
    restore(node, "payments", "--as", "once")
    assert contents(node, "once") == contents(node, "once", isolation="read_committed") == expected
    point(node)
    restore(node, "once", "--as", "twice")
    assert contents(node, "twice") == expected


def test_a_queue_keeps_its_outcomes_under_a_new_name(node):
    queue = Queue.create([node], "mails", partitions=1, lease=700)
    queue.send(*map(str, range(5000)), delay=86_400)
    queue.send("accepted", "held", "postponed", "ready")
    accepted, _, postponed = queue.take(3)
    queue.finish(accepted, "accept")
    queue.finish(postponed, "release", delay=3600)
    point(node)

    restore(node, "mails", "--as", "trial")
    trial = Queue(node, "trial")
    trial.reaches(ready=2, delayed=5001)
    jobs = trial.take(2)
    assert [(job["value"], job["deliveries"]) for job in jobs] == [("held", 2), ("ready", 1)]
    assert trial.post("receive") == {"jobs": [], "lease": 700}
    trial.finish(jobs[0], "reject")
    assert values(trial.dead_letters.take(1)) == ["held"]
    queue.reaches(ready=1, held=1, delayed=5001, dead=0)


def test_a_deleted_queue_returns_with_its_configs_and_dead_letters(node):
    queue = Queue.create([node], "deleted", lease=700)
    queue.send("bad")
    queue.finish(*queue.take(1), "reject")
    queue.reaches(dead=1)
    node.run("group", "seek", "alarm", "--topic", "dlq.deleted", "--to", "end")
    node.run("queue", "delete", "deleted", "--yes")

    for name in "returned", "deleted":
        plan = restore(node, "deleted", "--as", name)
        assert (plan["dead_letters"], plan["warnings"]) == ([f"dlq.{name}"], [])
        queue = Queue(node, name)
        assert queue.post("receive") == {"jobs": [], "lease": 700}
        queue.reaches(dead=1)
        queue.redrive()
        assert values(queue.take(1)) == ["bad"]
    assert offsets_of(node, "alarm") == {"dlq.deleted": 1}


def test_existing_dead_letters_are_not_replaced(node):
    queue = Queue.create([node], "kept")
    queue.dead_letters.send("old")
    node.run("topic", "delete", "kept", "--yes")
    plan = restore(node, "kept", "--dry-run")
    assert plan["dead_letters"] == [] and not any("dlq.kept" in warning for warning in plan["warnings"])

    node.run("queue", "delete", "dlq.kept", "--yes")
    Queue.create([node], "dlq.kept").send("new")
    error = refusal(node, "kept")
    assert "topic restore dlq.kept --point" in error and "--without dead-letters" in error
    warnings = restore(node, "kept", "--without", "dead-letters")["warnings"]
    assert any("topic restore dlq.kept --point" in warning for warning in warnings)
    assert values(queue.dead_letters.take(1)) == ["new"]


def test_missing_schemas_return_with_their_ids(node):
    registry = Registry(node)
    node.append(node.create("typed"), [{"value": "v"}])
    registry.register("part", record(name="Part"))
    registry.register("typed-key", "string")
    for extra in [], [("n", "int", {"default": 0})]:
        registry.register("typed-value", record(("part", "Part"), *extra), references=[reference("Part", "part")])
    registry.call("DELETE", "subjects/typed-value/versions/1")
    before = [it for it in registry.everything() if it["subject"] != "typed-key"]
    node.run("topic", "delete", "typed", "--yes")
    for subject in "typed-value", "typed-key", "part":
        registry.remove(subject)
    registry.register("typed-key", "int")
    replaced = registry.everything()

    for flags in ["--dry-run"], []:
        error = refusal(node, "typed", *flags)
        assert "typed-key" in error and "--without schemas" in error
    assert restore(node, "typed", "--without", "schemas", "--dry-run")["schemas"] == 3
    assert registry.everything() == replaced
    [warning] = restore(node, "typed", "--without", "schemas")["warnings"]
    assert "typed-key" in warning
    assert registry.everything() == sorted(before + replaced, key=lambda it: it["subject"])
    assert registry.get("subjects/typed-value/versions") == [2]


def test_only_groups_without_members_get_their_offsets(node):
    node.append(node.create("events"), [{"value": "v"}] * 5)
    settings = kafka_settings(node) | {"enable.auto.commit": False, "group.protocol": "consumer"}
    idle, busy = groups = [Consumer(settings | {"group.id": name}) for name in ("idle", "busy")]
    for group in groups:
        group.commit(offsets=[TopicPartition("events", 0, 3)], asynchronous=False)
    busy.subscribe(["events"])
    assert busy.poll(60).offset() == 3
    point(node)

    restore(node, "events", "--as", "without")
    result = node.run("topic", "restore", "events", "--as", "with", "--groups", "--json", status=1)
    assert json.loads(result.stdout)["skipped_groups"] == {"busy": "it has members"}
    assert "`laminarmq topic restore --yes --as with events`" in result.stderr
    asked = [(idle, "with"), (busy, "with"), (idle, "without")]
    assert [group.committed([TopicPartition(name, 0)], 60)[0].offset for group, name in asked] == [3, -1001, -1001]
    for group in groups:
        group.close()


def test_a_group_with_members_is_moved_only_after_a_question(node):
    node.append(node.create("asked"), [{"value": "v"}] * 5)
    for group in "typed-group", "posted-group":
        node.run("group", "seek", group, "--topic", "asked", "--to", "3")
    node.run("topic", "delete", "asked", "--yes")
    node.append(node.create("elsewhere"), [{"value": "v"}])
    settings = kafka_settings(node) | {"enable.auto.commit": False, "group.protocol": "consumer", "auto.offset.reset": "earliest"}
    members = [Consumer(settings | {"group.id": group}) for group in ("typed-group", "posted-group")]
    for member in members:
        member.subscribe(["elsewhere"])
        assert member.poll(60).offset() == 0

    assert '"typed-group" (it has members)' in refusal(node, "asked")
    assert '"typed-group" (it has members)' in refusal(node, "asked", "--yes")
    assert node.failure("POST", "restores/asked/groups", {"group": "posted-group"}) == (422, "invalid_request")
    for member in members:
        member.close()
    assert node.failure("POST", "restores/asked/groups", {"group": "unknown"}) == (422, "invalid_request")
    moved = node.call("POST", "restores/asked/groups", {"group": "posted-group"})
    assert list(moved["progress"]["skipped_groups"]) == ["typed-group"]
    assert offsets_of(node, "posted-group") == {"asked": 3}
    for answer, expected in ("no", (1, {})), ("yes", (0, {"asked": 3})):
        status, shown = on_terminal(node, ["topic", "restore", "asked"], answer)
        assert QUESTION in shown and (status, offsets_of(node, "typed-group")) == expected, shown


@pytest.mark.slow
def test_any_node_moves_a_skipped_group(tmp_path):
    with cluster(tmp_path, 3, Backup(tmp_path).flags()) as nodes:
        nodes[0].append(nodes[0].create("orders"), [{"value": "v"}] * 5)
        known_to_all(nodes, "orders")
        settings = kafka_settings(nodes[0]) | {"enable.auto.commit": False, "group.protocol": "consumer"}
        members = [Consumer(settings | {"group.id": f"group-{number}"}) for number in range(3)]
        for member in members:
            member.commit(offsets=[TopicPartition("orders", 0, 3)], asynchronous=False)
            member.subscribe(["orders"])
            assert member.poll(60).offset() == 3
        point(nodes[0])
        assert "3 groups" in refusal(nodes[0], "orders", "--as", "copy", "--groups")
        for member in members:
            member.close()
        for number, node in enumerate(nodes):
            node.call("POST", "restores/copy/groups", {"group": f"group-{number}"})
            assert offsets_of(node, f"group-{number}") == {"orders": 3, "copy": 3}
        assert [node.get("restores/copy")["progress"]["skipped_groups"] for node in nodes] == [{}] * 3


def assert_fenced(node, name):
    assert send(Producer(kafka_settings(node)), name, "early") == [KafkaError.POLICY_VIOLATION]
    for path in f"topics/{name}/records", f"queues/{name}/jobs":
        assert RESTORING in node.send("POST", f"/v1/{path}", b"early").data["detail"]
    assert RESTORING in node.send("POST", f"/v1/queues/{name}/receive").data["detail"]
    for command, *flags in ["alter-config", "-c", "flush=os"], ["add-partitions", "-n", "1"]:
        assert RESTORING in node.run("topic", command, name, *flags, status=1).stderr


@pytest.mark.slow
@pytest.mark.parametrize("size", [1, 3])
def test_an_interrupted_restore_rejects_clients_and_continues_with_its_point(tmp_path, monkeypatch, size):
    backup = Backup(tmp_path, encrypted=True)
    login, plain_run = ["--user", ADMIN[0], "--security", "sasl_plaintext"], Node.run
    monkeypatch.setattr(Node, "run", lambda *words, **more: plain_run(*words, *login, **more))
    monkeypatch.setenv("LAMINARMQ_PASSWORD", ADMIN[1])
    with cluster(tmp_path, size, [*backup.flags(), "--memory", "256MiB"], logins=True) as nodes:
        node = nodes[0]
        queue = Queue.create(nodes, "large", partitions=3)
        queue.send("finished")
        queue.finish(*queue.take(1), "accept")
        producer = Producer(kafka_settings(node) | {"enable.idempotence": True})
        for partition, count in enumerate([120, 1, 1]):
            send(producer, "large", *[bytes([number]) * 100_000 for number in range(count)], partition=partition)
        before, made = contents(node, "large", 3), point(node)
        # Each full run in turn is missing, so one attempt stops within the partition.
        runs = sorted(backup.objects("data"), key=lambda path: path.stat().st_size)[-2:]
        for run in runs:
            run.rename(tmp_path / run.name)
        error = refusal(node, "large", "--as", "copy")
        first, second = runs if runs[0].name in error else reversed(runs)
        (tmp_path / first.name).rename(first)
        assert second.name in refusal(node, "large", "--as", "copy")
        known_to_all(nodes, "copy")
        assert 0 < contents(node, "copy")[0][1] < before[0][1]
        assert_fenced(node, "copy")
        queue.send("later")
        assert "another topic or point" in refusal(node, "large", "--as", "copy", "--point", str(point(node)["point"]))

        leader = nodes[Queue(node, "copy").leaders()[0] - 1]
        leader.kill()
        node = next((it for it in nodes if it is not leader), None) or leader.start().ready()
        assert second.name in refusal(node, "large", "--as", "copy")
        (tmp_path / second.name).rename(second)
        assert restore(node, "large", "--as", "copy")["point"] == made["point"]
        assert contents(node, "copy", 3) == before
        Queue(node, "copy").reaches(ready=122)


@pytest.mark.long
def test_another_cluster_restores_a_compacted_topic(tmp_path):
    backup = Backup(tmp_path)
    configs = {"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0", "backup.enable": "false"}
    with cluster(tmp_path / "old", flags=backup.flags()) as [old]:
        path = old.create("table", configs=configs)
        for keys in "abc", "b", "d", "db":
            old.append(path, [{"key": key, "value": keys} for key in keys])
        eventually("compaction", lambda: old.append(path, [{"key": "e", "value": "e"}]) and old.read(path)[1]["offset"] == 2)
        old.run("topic", "alter-config", "table", "-c", "backup.enable=true")
        history = point(old)["history"]
        latest = {it[2]: it for it in contents(old, "table")[0][2]}
    with cluster(tmp_path / "new", flags=backup.flags(), is_awaited=False) as [new]:
        eventually("the other history", lambda: history in str(new.get("cluster")["problems"]))
        confirm_new([new])
        assert "no complete point" in refusal(new, "table")
        restore(new, "table", "--history", history)
        assert {it[2]: it for it in contents(new, "table")[0][2]} == latest
        healthy([new])


@pytest.mark.long
def test_a_full_disk_pauses_a_restore(tmp_path):
    backup = Backup(tmp_path)
    with small_disk(tmp_path / "disk") as disk, cluster(disk, flags=backup.flags()) as [node]:
        node.create("large")
        assert not send(Producer(kafka_settings(node)), "large", *[bytes(100_000)] * 100)
        before = contents(node, "large")
        point(node)
        assert "the disk is full" in refusal(node, "large", "--as", "copy")
        node.run("topic", "delete", "large", "--yes")
        eventually("the next attempt", lambda: contents(node, "copy") == before, 180)


@pytest.mark.slow
def test_a_topic_without_copies_is_restored_after_the_loss_of_its_node(tmp_path):
    with cluster(tmp_path, 3, flags=Backup(tmp_path).flags()) as nodes:
        path = nodes[0].create("single", 3, replication_factor=1)
        known_to_all(nodes, "single")
        nodes[0].append(path, [{"key": str(key), "value": "v"} for key in range(30)])
        point(nodes[0])
        nodes[2].kill()
        eventually("a partial point", lambda: "partial" in nodes[0].run("backup", "now", status=1).stderr)
        restore(nodes[0], "single", "--as", "saved")
        assert len(nodes[0].read("topics/saved/records", offset="start")) == 30
