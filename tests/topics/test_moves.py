"""Each way to move a topic carries each of its parts, or fails and names the flag that decides."""

import contextlib
import json
import uuid

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from tests.harness.backups import Backup
from tests.harness.clusters import cluster
from tests.harness.mirrors import Pair, pair
from tests.harness.nodes import kafka_settings
from tests.harness.queues import Queue
from tests.harness.waiting import eventually

PAYMENT = '{"account":"A-7","cents":1999}'


def register(node, subject, *names):
    fields = [{"name": name, "type": kind} for name, kind in zip(names, ["string", "long"], strict=True)]
    file = node.directory / f"{subject}.avsc"
    file.write_text(json.dumps({"type": "record", "name": "R", "fields": fields}))
    node.run("schema", "register", subject, str(file))


def work(node, queue, *command):
    return node.run("queue", "work", queue, "--until-empty", "--", *command).stdout


def waiting(node, queue):
    return [job["value"] for job in node.get(f"queues/{queue}/jobs")["jobs"]]


def policy(node, queue):
    return node.run("queue", "describe", queue).stdout


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    """The topic `payments` inherits its retention, and has a schema. The queue `charges` has all the parts of a queue."""
    directory = tmp_path_factory.mktemp("source")
    backup = Backup(directory)
    with cluster(directory / "nodes", flags=[*backup.flags(), "--default-retention", "90d"]) as [node]:
        register(node, "payments-value", "account", "cents")
        node.run("produce", "payments", "--schema", "payments-value", input=PAYMENT)
        node.run("queue", "create", "charges", "--max-deliveries", "1", "--lease", "77s")
        node.run("queue", "schedule", "set", "charges", "yearly", "--cron", "0 0 29 2 *", "--value", "close")
        node.run("queue", "send", "charges", "--value", "failed")
        work(node, "charges", "false")
        Queue(node, "charges").reaches(dead=1)
        node.run("queue", "send", "charges", "--value", "waiting")
        node.run("backup", "now")
        node.backup = backup
        yield node


def copy(source, target):
    for topic in ["payments", "charges"]:
        source.run("topic", "copy", topic, topic, "--to-brokers", target.kafka)
    return set()


def export(source, target):
    files = {topic: str(target.directory / f"{topic}.jsonl") for topic in ["payments", "charges"]}
    source.run("topic", "export", "payments", files["payments"])
    target.run("topic", "import", "payments", files["payments"])
    assert "--without dead-letters" in source.run("topic", "export", "charges", files["charges"], status=1).stderr
    source.run("topic", "export", "charges", files["charges"], "--without", "dead-letters")
    assert "--all-jobs" in target.run("topic", "import", "charges", files["charges"], status=1).stderr
    target.run("topic", "import", "charges", files["charges"], "--all-jobs")
    return {"dead letters", "finished jobs"}


def restore(source, target):
    history = json.loads(source.run("backup", "status", "--json").stdout)["history"]
    for topic in ["payments", "charges"]:
        target.run("topic", "restore", topic, "--history", history)
    return set()


def mirror(source, target):
    both = Pair(source, target)
    with both.running():
        both.await_ends("payments", "charges", "dlq.charges")
        eventually("the mirrored state", lambda: both.run("verify", status=None).returncode == 0)
    both.run("promote", "--force", "--yes")
    return set()


def declare(source, target):
    assert "--schemas" in source.run("cluster", "export", status=1).stderr
    declared = source.run("cluster", "export", "--schemas", str(target.directory / "schemas")).stdout
    target.run("apply", "-", input=declared)
    target.run("produce", "payments", "--schema", "payments-value", input=PAYMENT)
    # It declares, and has no records.
    return {"dead letters", "finished jobs"}


def retention(node):
    described = node.run("kafka-configs", "--describe", "--all", "--entity-type", "topics", "--entity-name", "payments").stdout
    return next(word for word in described.split() if word.startswith("retention.ms="))


PARTS = {
    "inherited retention": lambda node: retention(node) == f"retention.ms={90 * 86_400_000}",
    "schemas": lambda node: node.run("consume", "payments", "-o", "start", "-e", "--decode").stdout.strip() == PAYMENT,
    "settings": lambda node: "77s" in policy(node, "charges"),
    "schedules": lambda node: "yearly" in node.run("queue", "schedule", "list", "charges").stdout,
    "dead letters": lambda node: waiting(node, "dlq.charges") == ["failed"],
    "finished jobs": lambda node: waiting(node, "charges") == ["waiting"],
}


@pytest.mark.parametrize("way", [copy, export, restore, mirror, declare])
def test_each_way_carries_or_refuses_each_part(source, tmp_path, way):
    with cluster(tmp_path, flags=source.backup.flags() if way is restore else [], is_awaited=False) as [target]:
        refused = way(source, target)
        missing = {part for part, has_arrived in PARTS.items() if not has_arrived(target)}
        assert missing == refused
        is_paused = "paused" in target.run("queue", "schedule", "list", "charges").stdout
        assert is_paused == (way in (copy, export, restore))


def test_records_never_get_another_schema(source, tmp_path):
    file = str(tmp_path / "payments.jsonl")
    source.run("topic", "export", "payments", file)
    printed = source.run("consume", "payments", "-o", "start", "-e", "--json").stdout
    with cluster(tmp_path / "target") as [target]:
        register(target, "parcels-value", "city", "grams")
        failures = [
            source.run("topic", "copy", "payments", "copied", "--to-brokers", target.kafka, status=1),
            target.run("topic", "import", "imported", file, status=1),
            target.run("topic", "import", "printed", input=printed, status=1),
        ]
        assert all("--without schemas" in failure.stderr for failure in failures)
        assert [topic["name"] for topic in target.get("topics")["topics"]] == ["printed"]
        assert target.run("consume", "printed", "-o", "start", "-e").stdout == ""
        target.run("topic", "import", "imported", file, "--without", "schemas")


def test_schema_of_another_subject_travels_with_its_first_record(tmp_path):
    with contextlib.ExitStack() as stack:
        source, copied, imported = (stack.enter_context(cluster(tmp_path / name))[0] for name in ["source", "copied", "imported"])
        register(source, "com.example.Payment", "account", "cents")
        source.run("produce", "events", "--value", "plain")
        source.run("produce", "events", "--schema", "com.example.Payment", input=PAYMENT)
        source.run("topic", "copy", "events", "events", "--to-brokers", copied.kafka)
        imported.run("topic", "import", "events", input=source.run("topic", "export", "events").stdout)
        for node in [copied, imported]:
            assert node.run("consume", "events", "-o", "start", "-e", "--decode").stdout.split() == ["plain", PAYMENT]
            register(node, "com.example.Payment", "account", "cents")


def test_renamed_queue_takes_back_its_dead_letters(source):
    source.run("topic", "copy", "charges", "renamed")
    source.run("queue", "redrive", "renamed")
    assert sorted(waiting(source, "renamed")) == ["failed", "waiting"]
    assert waiting(source, "dlq.charges") == ["failed"]


def test_continued_move_runs_no_finished_job_again(node, tmp_path):
    moves = [("topic", "copy", "moved-mails", "moved-mails-2"), ("topic", "export", "moved-mails", str(tmp_path / "mails.jsonl"))]
    node.run("queue", "create", "moved-mails")
    for job in ["first", "second"]:
        node.run("queue", "send", "moved-mails", "--value", job)
        for move in moves:
            node.run(*move)
    assert waiting(node, "moved-mails-2") == ["first", "second"]
    work(node, "moved-mails", "true")
    for move in moves:
        assert "--all-jobs" in node.run(*move, status=1).stderr


def test_gap_fails_until_it_is_accepted(node, tmp_path):
    readers = [
        ("topic", "copy", "gaps", "gaps-2"),
        ("topic", "export", "gaps", str(tmp_path / "gaps.jsonl")),
        ("consume", "gaps", "-g", "gaps-reader", "-o", "start", "-e"),
    ]
    node.run("produce", "gaps", input="1\n")
    for reader in readers:
        node.run(*reader)
    node.run("produce", "gaps", input="2\n3\n")
    node.run("topic", "trim", "gaps", "--to", "2")
    for reader in readers:
        for _ in range(2):
            assert "--accept-gaps" in node.run(*reader, status=1).stderr
        node.run(*reader, "--accept-gaps")
        node.run(*reader)
    assert node.run("consume", "gaps-2", "-o", "start", "-e").stdout.split() == ["1", "3"]


def test_restore_does_not_choose_between_topics_of_one_name(tmp_path):
    with cluster(tmp_path / "nodes", flags=Backup(tmp_path).flags()) as [node]:
        node.run("produce", "orders", "--value", "deleted")
        node.run("topic", "delete", "orders")
        node.run("produce", "orders", "--value", "later")
        node.run("backup", "now")
        error = node.run("topic", "restore", "orders", "--as", "before", status=1).stderr
        point = error.split("choose point ")[1].split()[0]
        node.run("topic", "restore", "orders", "--as", "before", "--point", point)
        assert node.run("consume", "before", "-o", "start", "-e").stdout == "deleted\n"


def test_promotion_does_not_keep_the_offsets_of_a_trial(tmp_path):
    with cluster(tmp_path / "source") as [source], cluster(tmp_path / "target") as [target]:
        both = Pair(source, target)
        source.run("produce", "orders", input="1\n2\n3\n")
        source.run("consume", "orders", "-g", "billing", "-o", "start", "-n", "1")
        with both.running():
            both.await_ends("orders")
        for group in ["billing", "trial"]:
            target.run("consume", "orders", "-g", group, "-o", "start", "-e")
        assert "--keep-offsets" in both.run("promote", "--force", "--yes", status=1).stderr
        error = both.promote(status=1).stderr
        assert all(word in error for word in ["billing", "trial", "--rewind", "--keep-offsets"])
        both.promote("--rewind")
        assert target.run("consume", "orders", "-g", "billing", "-e").stdout.split() == ["2", "3"]
        assert target.run("consume", "orders", "-g", "trial", "-o", "start", "-e").stdout.split() == ["1", "2", "3"]


def test_schemas_arrive_with_their_history_and_integers_name_none(tmp_path):
    with pair(tmp_path) as both:
        source, target = both.source, both.target
        register(source, "salaries-value", "name", "cents")
        register(source, "shared", "account", "cents")
        source.run("schema", "config", "events-value", "--compatibility", "NONE")
        for name in ["first", "second", "withdrawn"]:
            register(source, "events-value", name, "n")
        source.run("produce", "events", "--schema", "events-value", input='{"withdrawn":"x","n":1}')
        source.send("DELETE", "/subjects/events-value/versions/3")
        guid = uuid.UUID(source.send("GET", "/subjects/shared/versions/1").data["guid"])
        producer = Producer(kafka_settings(source))
        headers = [("__value_schema_id", b"\x01" + guid.bytes)]
        producer.produce("events", key=(20_000_000).to_bytes(8), value=b"\x06A-7\x9e\x1f", headers=headers)
        assert producer.flush(60) == 0
        source.run("topic", "copy", "events", "events", "--to-brokers", target.kafka)
        source.run("topic", "copy", "events", "renamed")
        decoded = target.run("consume", "events", "-o", "start", "-e", "--decode").stdout.split()
        assert sorted(decoded) == [PAYMENT, '{"withdrawn":"x","n":1}']
        assert target.send("GET", "/subjects").data == ["events-value", "shared"]
        for node, subject in [(target, "events-value"), (source, "renamed-value")]:
            assert "second" in node.send("GET", f"/subjects/{subject}/versions/latest").data["schema"]
            assert node.send("GET", f"/config/{subject}").data["compatibilityLevel"] == "NONE"


def test_repeated_copy_of_a_queue_fails_if_the_target_would_differ(node):
    node.run("queue", "create", "recopied", "--max-deliveries", "1")
    node.run("queue", "schedule", "set", "recopied", "yearly", "--cron", "0 0 29 2 *", "--value", "close")
    node.run("queue", "send", "recopied", "--value", "failed")
    work(node, "recopied", "false")
    Queue(node, "recopied").reaches(dead=1)
    command = ["topic", "copy", "recopied", "recopied-2"]
    node.run(*command)
    node.run("queue", "schedule", "delete", "recopied", "yearly")
    assert "--without schedules" in node.run(*command, status=1).stderr
    node.run("queue", "redrive", "recopied")
    assert "`dlq.recopied` has finished jobs" in node.run(*command, "--without", "schedules", status=1).stderr


def test_copy_does_not_undo_the_move_of_a_job(node):
    node.run("queue", "create", "hurried", "-p", "1")
    node.run("queue", "send", "hurried", "--value", "reminder", "--delay", "1h")
    node.run("topic", "copy", "hurried", "hurried-2")
    node.run("queue", "run-now", "hurried", "0-0")
    assert "--without due-times" in node.run("topic", "copy", "hurried", "hurried-3", status=1).stderr


def test_import_fails_after_a_failed_export(node):
    node.run("topic", "import", "never-exported", input="", status=1)
    assert node.send("GET", "/v1/topics/never-exported").status == 404
    node.run("produce", "cut", "-p", "0", input="first\nsecond\n")
    producer = Producer(kafka_settings(node))
    producer.produce("cut", partition=0, value=b"x", headers=[("__value_schema_id", b"\x01" + uuid.UUID(int=7).bytes)])
    assert producer.flush(60) == 0
    register(node, "unrelated-value", "a", "b")
    exported = node.run("topic", "export", "cut", status=1).stdout
    assert "line 2" in node.run("topic", "import", "cut-2", input=exported, status=1).stderr


def test_imported_dead_letters_return_to_a_queue_with_another_name(node):
    node.run("queue", "create", "old-name", "--max-deliveries", "1")
    assert "--without queue-settings" in node.run("topic", "export", "dlq.old-name", status=1).stderr
    node.run("queue", "send", "old-name", "--value", "failed")
    work(node, "old-name", "false")
    Queue(node, "old-name").reaches(dead=1)
    node.run("queue", "create", "new-name")
    node.run("topic", "import", "dlq.new-name", input=node.run("topic", "export", "dlq.old-name").stdout)
    node.run("queue", "redrive", "new-name")
    assert waiting(node, "new-name") == ["failed"]


def test_restore_fails_if_a_schema_of_no_topic_is_gone(tmp_path):
    with cluster(tmp_path / "nodes", flags=Backup(tmp_path).flags()) as [node]:
        register(node, "com.example.Payment", "account", "cents")
        node.run("produce", "payments", "--schema", "com.example.Payment", input=PAYMENT)
        node.run("backup", "now")
        node.run("topic", "restore", "payments", "--as", "before")
        for query in ["", "?permanent=true"]:
            node.send("DELETE", f"/subjects/com.example.Payment{query}")
        assert "--without schemas" in node.run("topic", "restore", "payments", "--as", "after", status=1).stderr


def test_promotion_notices_a_consumer_that_is_no_member(tmp_path):
    with pair(tmp_path) as both:
        both.source.run("produce", "orders", "-p", "0", input="a\nb\nc\n")
        both.source.run("consume", "orders", "-g", "billing", "-o", "start", "-n", "1")
        with both.running():
            eventually("the offset", lambda: "billing" in both.target.run("group", "list").stdout)
            consumer = Consumer({**kafka_settings(both.target), "group.id": "billing"})
            consumer.assign([TopicPartition("orders", 0)])
            assert len(consumer.consume(2, 60)) == 2
            consumer.close()
            both.await_problem("has read further in the target")
        assert "--rewind" in both.promote(status=1).stderr
        assert "--keep-offsets" in both.run("promote", "--force", "--yes", status=1).stderr
