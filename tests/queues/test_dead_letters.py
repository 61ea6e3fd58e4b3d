"""Dead letters whose destination is difficult, and those of plain share groups."""

import random

from confluent_kafka import AcknowledgeType, ShareConsumer

from tests.harness.nodes import kafka_settings
from tests.harness.queues import Queue
from tests.harness.records import values
from tests.harness.waiting import eventually


def test_a_letter_is_stored_whatever_its_destination_allows_producers(node):
    queue = Queue.create([node], "sizes")
    node.call("PATCH", "topics/dlq.sizes/configs", {"max.message.bytes": 4000, "schema.validation": "value"})
    large, compressible = random.Random(1).randbytes(8000).hex(), "x" * 16_000
    queue.send(large, compressible, "small")
    queue.finish_all(queue.take(3), "reject")
    queue.reaches(dead=3, problems=[])
    assert values(queue.dead_letters.peek()) == [large, compressible, "small"]


def test_a_queue_stores_no_letter_where_retention_would_delete_it(node):
    queue = Queue.create([node], "careful")
    change = ["topic", "alter-config", "dlq.careful", "-c", "queue.enable=false"]
    refusal = node.run(*change, status=1).stderr
    assert "retention also deletes" in refusal and "--yes" in refusal
    assert "retention also deletes" in node.run(*change, "--yes").stderr
    queue.send("job")
    queue.finish_all(queue.take(1), "reject")
    eventually("the cause", lambda: "dlq.careful is not a queue" in str(queue.describe()["problems"]))
    node.call("PATCH", "topics/dlq.careful/configs", {"queue.enable": "true"})
    queue.reaches(dead=1, problems=[])


def test_a_redrive_counts_the_letters_that_a_worker_holds(node):
    queue = Queue.create([node], "busy")
    queue.dead_letters.send("held", "free")
    queue.dead_letters.take(1)
    assert queue.redrive() == (1, 1)


def test_a_plain_group_stores_a_reference_once_the_destination_has_opted_in(node):
    node.append(node.create("plain"), [{"key": "k", "value": "secret"}])
    letters = node.create("dlq.plain", configs={"errors.deadletterqueue.group.enable": "true"})
    configs = "share.auto.offset.reset=earliest,errors.deadletterqueue.topic.name=dlq.plain"
    node.run("kafka-configs", "--alter", "--entity-type", "groups", "--entity-name", "strict", "--add-config", configs)
    node.call("PATCH", "topics/dlq.plain/configs", {"errors.deadletterqueue.group.enable": "false"})
    with ShareConsumer(kafka_settings(node) | {"group.id": "strict", "share.acknowledgement.mode": "explicit"}) as worker:
        worker.subscribe(["plain"])
        [job] = eventually("the job", lambda: list(worker.poll(0.1)))
        worker.acknowledge(job, AcknowledgeType.REJECT)
        worker.commit_sync()
    eventually("the report", lambda: "does not take dead letters" in str(node.get("cluster")))
    assert node.get(letters)["records"] == []

    node.call("PATCH", "topics/dlq.plain/configs", {"errors.deadletterqueue.group.enable": "true"})
    [letter] = eventually("the letter", lambda: node.get(letters)["records"])
    assert (letter["key"], letter["value"]) == (None, None)
    origin = {header["key"].removeprefix("__dlq.errors."): header["value"] for header in letter["headers"]}
    assert {"topic": "plain", "partition": "0", "offset": "0", "group": "strict", "delivery.count": "1"}.items() <= origin.items()


def test_a_letter_names_its_origin_and_its_queue_names_its_sources(node):
    queue = Queue.create([node], "causes", max_deliveries=2)
    queue.send("bounces")
    for reason in ["first", "mailbox full"]:
        queue.finish(queue.take(1)[0], "release", reason=reason)
    queue.reaches(dead=1)
    queue.dead_letters.send("foreign")
    letter, foreign = queue.dead_letters.peek()
    origin = {"queue": "causes", "job": "0-0", "deliveries": 2, "cause": "reached the delivery limit", "reason": "mailbox full"}
    assert letter["dead_letter"] == node.get("queues/dlq.causes/jobs/0-0")["dead_letter"] == origin | {"detail": None}
    assert "dead_letter" not in foreign
    assert queue.dead_letters.describe()["dead_letters_of"] == ["causes"]
    assert "dead_letters_of" not in queue.describe()
