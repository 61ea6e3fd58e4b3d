"""Queues over HTTP, on one node."""

import json
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Producer

from tests.harness.clusters import cluster
from tests.harness.disks import fill, small_disk
from tests.harness.nodes import kafka_settings
from tests.harness.queues import Queue
from tests.harness.records import values
from tests.harness.waiting import eventually

STALE = (409, "stale_receipt")
INVALID = (422, "invalid_request")


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """Its own, since these tests leave unhealthy queues behind."""
    with cluster(tmp_path_factory.mktemp("queues")) as nodes:
        yield nodes[0]


def test_a_job_has_one_worker_until_it_is_accepted(node):
    queue = Queue.create([node], "mails")
    sent = {"key": "k", "value_base64": "/wA=", "headers": [{"key": "trace", "value": None}]}
    node.append(f"{queue.path}/jobs", [sent])
    assert [(job["state"], job["deliveries"]) for job in queue.peek()] == [("ready", 0)]
    [first] = queue.receive()
    assert (sent | {"deliveries": 1}).items() <= first.items()
    assert queue.post("receive") == {"jobs": [], "lease": 600}
    queue.reaches(held=1)
    assert queue.describe()["oldest_age"] is not None

    queue.finish(first, "release")
    [second] = queue.take(1)
    assert second["deliveries"] == 2
    assert queue.failure(f"leases/{first['receipt']}/accept") == STALE
    queue.finish(second, "accept")
    assert queue.failure(f"leases/{second['receipt']}/extend") == STALE
    queue.reaches(dead=0, oldest_age=None)


def test_delays_and_leases_decide_which_job_is_next(node):
    queue = Queue.create([node], "timed")
    queue.send("tomorrow", delay=86_400)
    queue.send("postponed", "shortened", "held")
    postponed, shortened, _ = queue.take(3)
    queue.finish(postponed, "release", delay=3600)
    queue.finish(shortened, "extend", lease=1)
    queue.send("soon", delay=0.2)
    assert sorted(values(queue.take(2))) == ["shortened", "soon"]
    queue.reaches(held=3, delayed=2)

    assert queue.post("purge", {}) == {"removed": 5, "taken_ids": 0, "freed_ids": 0}
    queue.reaches()
    queue.send("after")
    assert values(queue.receive(limit=10)) == ["after"]


@pytest.mark.long
def test_a_long_lease_outlasts_its_first_minute(node):
    queue = Queue.create([node], "long")
    queue.send("long", "minute")
    [job] = queue.take(1, lease=43_200)
    queue.take(1, lease=60)
    assert values(eventually("the end of a lease", lambda: queue.receive(wait=30, limit=2), 180)) == ["minute"]
    queue.finish(job, "accept")


def test_an_ordered_queue_delivers_one_job_of_a_key(node):
    queue = Queue.create([node], "ordered", order="key")
    queue.send("a1", "a2", key="a")
    queue.send("b1", key="b")
    jobs = queue.receive(limit=3)
    assert values(jobs) == ["a1", "b1"]
    queue.finish_all(jobs, "accept")
    assert values(queue.take(1)) == ["a2"]
    assert queue.failure("jobs", b"late", delay=1) == INVALID


def test_a_redrive_returns_each_job_as_it_was_sent(node):
    queue = Queue.create([node], "failing", partitions=3, max_deliveries=1, configs={"max.message.bytes": 1000})
    sent = [
        {"partition": number % 3, "key": "k", "value": str(number) * 900, "headers": [{"key": "trace", "value": "t"}]}
        for number in range(6)
    ]
    for job in sent:
        node.append(f"{queue.path}/jobs", [job])
    jobs = queue.take(6)
    queue.finish_all(jobs[:3], "reject")
    queue.finish_all(jobs[3:], "release")
    queue.reaches(dead=6)
    node.append(f"{queue.dead_letters.path}/jobs", [{"value": "v", "headers": [{"key": "__dlq.errors.topic", "value": "other"}]}])

    assert queue.redrive() == (6, 1)
    returned = sorted(queue.take(6), key=lambda job: job["value"])
    assert [{field: job[field] for field in sent[0]} for job in returned] == sent
    queue.reaches(held=6, dead=1)


def test_a_redrive_leaves_the_letters_that_arrive_after_its_start(node):
    queue = Queue.create([node], "again")
    queue.dead_letters.send("before", "after")
    # Partition 0 ended at offset 1 when this redrive began.
    assert queue.post("redrive", cursor="0.1.9") == {"moved": 1, "skipped": 0, "skip_reason": None, "next": None}
    assert [(job["value"], job["state"], job["deliveries"]) for job in queue.dead_letters.peek()] == [("after", "ready", 0)]


@pytest.mark.long
def test_a_redrive_ends_while_its_jobs_fail_again(node):
    queue = Queue.create([node], "hopeless")
    for _ in range(2):
        queue.dead_letters.send(*["job"] * 10_000)
    has_ended = threading.Event()

    def reject_all():
        while not has_ended.is_set():
            queue.finish_all(queue.receive(limit=500, wait=1), "reject")

    with ThreadPoolExecutor() as pool:
        worker = pool.submit(reject_all)
        try:
            assert queue.redrive() == (20_000, 0)
            queue.reaches(dead=20_000)
        finally:
            has_ended.set()
        worker.result()


def test_a_full_queue_rejects_jobs_and_a_redrive_keeps_its_letters(node):
    queue = Queue.create([node], "full", max_bytes=10_000)
    eventually("a full queue", lambda: node.send("POST", f"/v1/{queue.path}/jobs", b"x" * 4000).status != 200)
    queue.dead_letters.send("x" * 4000)
    assert queue.failure("jobs", b"x" * 4000) == queue.failure("redrive") == (507, "queue_full")
    queue.dead_letters.reaches(ready=1)


def test_workers_continue_while_another_file_fills_the_disk(tmp_path):
    with small_disk(tmp_path) as disk, cluster(disk) as nodes:
        queues = [Queue.create(nodes, name, partitions=1) for name in "abc"]
        for queue in queues:
            queue.send(*["job"] * 40)
        fill(disk)
        eventually("a full disk", lambda: not nodes[0].get("cluster")["healthy"])
        # Single outcomes make small syncs, after which a log preallocates blocks. Those must not take the reserve.
        for queue in queues:
            for _ in range(40):
                queue.finish(*queue.take(1), "accept")
            queue.reaches()


def test_a_compressed_batch_is_split_without_counting_deliveries(node):
    queue = Queue.create([node], "compressed")
    producer = Producer(
        kafka_settings(node)
        | {
            "compression.type": "zstd",
            "linger.ms": 1000,
            "batch.size": 9_000_000,
            "message.max.bytes": 9_000_000,
            "transactional.id": "jobs",
        }
    )
    producer.init_transactions()
    sent = [letter * 300_000 for letter in "abcde"]
    for batch, end in [(["aborted"], producer.abort_transaction), (sent, producer.commit_transaction)]:
        producer.begin_transaction()
        for value in batch:
            producer.produce(queue.name, value)
        producer.flush()
        end()
    jobs = queue.receive(limit=5, wait=50)
    assert 0 < len(jobs) < 5
    jobs += queue.take(5 - len(jobs))
    assert (values(jobs), {job["deliveries"] for job in jobs}) == (sent, {1})


def test_long_polls_block_nothing_and_abandoned_ones_take_no_job(node):
    queue = Queue.create([node], "polled")
    polls = [queue.poll() for _ in range(100)]
    for abandoned in polls[:50]:
        abandoned.sock.shutdown(socket.SHUT_WR)
        assert abandoned.sock.recv(1) == b""
    queue.reaches()
    queue.send(*map(str, range(60)))
    received = [job["value"] for poll in polls[50:] for job in json.load(poll.getresponse())["jobs"]]
    assert len(set(received)) == 50
    queue.reaches(held=50, ready=10)


def test_errors_name_their_cause(node):
    queue, other = (Queue.create([node], name, max_delay=60) for name in ("strict", "strict-other"))
    node.create("no-queue")
    for action in ("jobs", "receive", "purge", "redrive"):
        assert Queue(node, "no-such-queue").failure(action) == (404, "unknown_queue")
        assert Queue(node, "no-queue").failure(action) == (409, "not_a_queue")
    assert node.failure("DELETE", "queues/no-queue") == (409, "not_a_queue")
    assert queue.failure("jobs", b"x", delay=61) == queue.failure("jobs", b"x", delay=1e300) == INVALID
    assert queue.failure("jobs", b"x", due=1_800_000_000) == (422, "invalid_record")
    assert {queue.failure("jobs", b"x", delay=delay)[0] for delay in ("-1", "nan", "1h")} == {400}
    assert queue.failure("receive", lease=0) == queue.failure("receive", lease=43_201) == INVALID
    assert queue.failure("purge", {"free_ids": True}) == queue.failure("receive", {"wait": 1}) == (400, "malformed_request")
    assert queue.failure("redrive", cursor="7.1.1") == queue.dead_letters.failure("redrive") == INVALID

    queue.send("job")
    receipt = queue.take(1)[0]["receipt"]
    assert other.failure(f"leases/{receipt}/accept") == (422, "invalid_receipt")
    assert queue.failure(f"leases/{receipt}/release", delay=1e9) == INVALID
    outcomes = [{"receipt": text, "outcome": "accept"} for text in (receipt[:-1], receipt, receipt)]
    assert queue.failure("outcomes", {"outcomes": outcomes * 200}) == INVALID
    failures = queue.post("outcomes", {"outcomes": outcomes})["failures"]
    assert [(it["receipt"], it["code"]) for it in failures] == [(receipt[:-1], "invalid_receipt"), (receipt, "stale_receipt")]
    queue.reaches()


def test_creation_and_deletion_leave_nothing_behind(node):
    def names(kind):
        return [item["name"] for item in node.get(kind, search="cycle")[kind]]

    node.create("read-by-group")
    node.call("POST", "groups/cycle-group/reset", {"topic": "read-by-group", "to": "start"})
    for flaw in (
        {"backoff": 1e9},
        {"name": "dlq.cycle", "max_deliveries": 1},
        {"name": "cycle" * 49 + "s"},
        {"name": "cycle-group"},
        {"configs": {"cleanup.policy": "compact"}},
    ):
        assert node.failure("POST", "queues", {"name": "cycle"} | flaw) == INVALID
    assert names("topics") == []

    queue = Queue.create([node], "cycle", max_deliveries=2)
    assert node.failure("POST", "queues", {"name": "cycle", "max_deliveries": 3}) == (409, "queue_exists")
    assert (queue.describe()["max_deliveries"], names("queues")) == (2, ["cycle"])
    queue.dead_letters.send("kept")
    poll = queue.poll()
    node.call("DELETE", queue.path, keep_dead_letters="true")
    assert (poll.getresponse().status, names("queues")) == (404, ["dlq.cycle"])

    node.call("POST", "queues", {"name": "cycle"})
    queue.reaches(dead=1, max_deliveries=5)
    node.call("DELETE", queue.path)
    assert names("topics") == []


def test_failed_jobs_wait_for_a_missing_destination(node):
    queue = Queue.create([node], "homeless")
    node.call("DELETE", queue.dead_letters.path)
    queue.send("job")
    queue.finish_all(queue.take(1), "reject")
    queue.reaches(failed=1, dead=None)
    assert "dlq.homeless does not exist" in queue.describe()["problems"][-1]
    Queue.create([node], "dlq.homeless")
    queue.reaches(dead=1, problems=[])


def test_jobs_behind_an_open_transaction_are_counted_and_purged(node):
    queue = Queue.create([node], "unstable")
    producer = Producer(kafka_settings(node) | {"transactional.id": "unstable"})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce(queue.name, "inside")
    producer.flush()
    queue.send("behind")
    assert queue.describe()["delayed"] == 2
    assert queue.post("purge") == {"removed": 2, "estimated": True, "taken_ids": 0, "freed_ids": 0}
    producer.commit_transaction()
    queue.send("later")
    assert values(queue.take(1)) == ["later"]


def test_delayed_jobs_keep_their_time_when_no_further_ones_are_allowed(node):
    queue = Queue.create([node], "punctual")
    queue.send("job", delay=3600)
    node.call("PATCH", "topics/punctual/configs", {"queue.delay.max.ms": 0})
    assert queue.receive() == []
