"""A job or a dead letter is replaced in one operation, or nothing changes."""

import json
from concurrent.futures import ThreadPoolExecutor

from tests.harness import wire
from tests.harness.queues import Queue
from tests.harness.records import values
from tests.harness.waiting import eventually

REJECTED = (422, "invalid_request")
REPLACED = (409, "job_replaced")
INVALID_RECORD = 87


def show(queue, job, **query):
    return queue.node.get(f"{queue.path}/jobs/{job}", **query)


def headers(job):
    return {header["key"]: header["value"] for header in job["headers"]}


def fail(queue, count):
    for job in queue.take(count):
        queue.finish(job, "reject", reason="wrong address")
    queue.reaches(dead=count)


def test_a_rejected_replacement_changes_nothing(node):
    queue = Queue.create([node], "not-replaced", configs={"max.message.bytes": 2000})
    queue.send("old", id="one", delay=3600)
    before = show(queue, "id:one")
    for name, value in [("laminarmq-due", "2027-01-31"), ("laminarmq-due", "1800000000"), ("laminarmq-id", "other")]:
        assert queue.failure("jobs/0-0/replace", {"value": "new", "headers": [{"key": name, "value": value}]}) == REJECTED
    assert queue.failure("jobs/0-0/replace", due=before["due"] + 10 * 86_400_000) == REJECTED
    assert queue.failure("jobs/0-0/replace", {"value": "new"}, encode="value") == REJECTED
    assert queue.failure("jobs/0-1/replace") == (404, "unknown_job")
    assert show(queue, "id:one") == before
    queue.post("jobs/0-0/run")
    queue.take(1)
    assert queue.failure("jobs/0-0/replace", {"value": "new"}) == (409, "job_held")
    queue.reaches(held=1)


def test_a_job_is_moved_and_edited_once_and_keeps_its_id(node):
    queue = Queue.create([node], "moved")
    queue.post("jobs", b"old", key="k", id="one", delay=3600)
    old = show(queue, "0-0")
    assert queue.post("jobs/0-0/replace", delay=7200)["job"] == "0-1"
    assert queue.failure("jobs/0-0/replace", delay=7200) == REPLACED
    assert show(queue, "0-0")["replaced_by"] == "0-1"
    assert "replaced by 0-1" in node.run("queue", "job", queue.name, "0-0").stdout
    assert json.loads(node.run("queue", "job", queue.name, "0-0", "--json").stdout)["replaced_by"] == "0-1"
    moved = show(queue, "id:one")
    assert (moved["job"], moved["record"]["key"], moved["record"]["value"]) == ("0-1", "k", "old")
    assert moved["due"] >= old["due"] + 3_600_000
    queue.post("jobs/0-1/replace", {"value": "new"})
    edited = show(queue, "id:one")
    assert (edited["job"], edited["due"], edited["record"]["key"]) == ("0-2", moved["due"], "k")
    assert queue.post("jobs", b"again", key="k", id="one") == {"partition": 0, "offset": 2, "duplicate": True}
    queue.post("jobs/0-2/replace", delay=0)
    assert values(queue.take(1)) == ["new"]
    queue.reaches(held=1)


def test_a_corrected_letter_returns_to_its_queue_and_its_twin_stays(node):
    queue = Queue.create([node], "corrected")
    twin = {"value": "faulty", "headers": [{"key": "laminarmq-id", "value": "one"}, {"key": "__dlq.errors.offset", "value": "0"}]}
    node.append(f"{queue.path}/jobs", [twin, twin])
    fail(queue, 2)
    letter = queue.dead_letters.peek()[1]
    assert queue.dead_letters.failure("jobs/0-1/replace") == REJECTED
    assert queue.failure("letters/0-1/replace", {"value": "fixed"}, due=1) == REJECTED
    assert queue.dead_letters.peek()[1] == letter
    queue.post("letters/0-1/replace", {"value": "fixed", "headers": letter["headers"]})
    assert queue.failure("letters/0-1/replace", {"value": "fixed"}) == REPLACED
    queue.reaches(ready=1, dead=1)
    [job] = queue.peek()
    assert (job["value"], headers(job), "last_error" in job) == ("fixed", {"laminarmq-id": "one"}, False)
    assert show(queue, "id:one")["job"] == "0-2"
    assert queue.redrive() == (1, 0)
    assert values(queue.peek()) == ["fixed", "faulty"]


def test_a_letter_is_shown_and_corrected_with_the_schema_of_its_queue(node):
    queue = Queue.create([node], "with-schema")
    schema = {"type": "record", "name": "Mail", "fields": [{"name": "to", "type": "string"}]}
    assert node.send("POST", f"/subjects/{queue.name}-value/versions", {"schema": json.dumps(schema)}).status == 200
    queue.post("jobs", {"to": "nobody"}, encode="value")
    fail(queue, 1)
    assert "nobody" in str(queue.dead_letters.peek(decode="true")[0]["value_decoded"])
    job = queue.post("letters/0-0/replace", {"value": {"to": "ada"}}, encode="value")["job"]
    assert "ada" in str(show(queue, job, decode="true")["record"]["value_decoded"])


def test_concurrent_replacements_on_three_nodes_store_one_job(trio):
    queue = Queue.create(trio, "contested")
    queue.send("fails")
    fail(queue, 1)
    queue.send("waits")

    def replace(place, node):
        response = node.send("POST", f"/v1/{queue.path}/{place}/replace", {"value": f"{place} at {node.kafka}"})
        assert response.status in (200, 409), response.body
        return [f"{place} at {node.kafka}"] if response.status == 200 else []

    with ThreadPoolExecutor(6) as pool:
        stored = [value for won in pool.map(replace, ["jobs/0-1", "letters/0-0"] * 3, trio * 2) for value in won]
    assert len(stored) == 2
    queue.reaches(ready=2, dead=0)
    eventually("both new jobs", lambda: sorted(values(queue.peek())) == sorted(stored))


def test_a_kafka_client_cannot_use_the_producer_id_of_a_replacement(node):
    queue = Queue.create([node], "reserved-producers")
    queue.send("kept")
    connection = wire.Connection(node, None)
    for of_job_or_letter in [0x200 << 52, 0x201 << 52]:
        assert connection.produce(queue.name, wire.batch_of(of_job_or_letter, 0, b"rejected")) == INVALID_RECORD
    assert values(queue.peek()) == ["kept"]
