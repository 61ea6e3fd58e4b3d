"""One long poll for several queues, rates, pauses that end, and the partitions of jobs without keys."""

import json
from collections import Counter

import pytest

from tests.harness.clusters import cluster
from tests.harness.queues import Queue
from tests.harness.records import values
from tests.harness.waiting import eventually


def receive(node, queues, **query):
    """Returns the queue and the value of each job."""
    return [(job["queue"], job["value"]) for job in node.call("POST", "receive", queues=queues, **query)["jobs"]]


def poll(node, queues, login=...):
    connection, headers = node.connect(login)
    connection.request("POST", f"/v1/receive?queues={queues}&wait=50", headers=headers)
    return connection


def jobs_of(connection):
    return [(job["queue"], job["value"]) for job in json.load(connection.getresponse())["jobs"]]


def test_an_urgent_job_passes_a_backlog_and_no_other_job_is_leased(tmp_path):
    with cluster(tmp_path) as [node]:
        urgent, mails = (Queue.create([node], name) for name in ["urgent", "mails"])
        for _ in range(10):
            mails.send(*["newsletter"] * 10_000)
        assert receive(node, "urgent,mails") == [("mails", "newsletter")]
        urgent.send("password")
        response = node.call("POST", "receive", queues="urgent,mails", limit=10, lease=70)
        [job] = response["jobs"]
        assert (job["queue"], job["value"], job["deliveries"], response["lease"]) == ("urgent", "password", 1, 70)
        assert (urgent.describe()["held"], mails.describe()["held"]) == (1, 1)
        urgent.finish(job, "accept")
        assert receive(node, "urgent,mails", limit=2) == [("mails", "newsletter")] * 2


def test_a_queue_that_is_paused_or_at_a_limit_is_passed_over(node):
    options = {"over-paused": {}, "over-held": {"max_held": 1}, "over-rate": {"rate": "1/h"}, "over-open": {}}
    paused, _, limited, _ = queues = [Queue.create([node], name, **more) for name, more in options.items()]
    paused.post("pause")
    for queue in queues:
        queue.send("first", "second")
    received = []
    while jobs := receive(node, ",".join(options)):
        received += jobs
    # A new leader has no credit, so the rate may allow no job at all.
    of_others = [job for job in received if job != (limited.name, "first")]
    assert of_others == [("over-held", "first"), ("over-open", "first"), ("over-open", "second")]


def test_weights_share_the_requests(node):
    for name in "heavy", "light":
        Queue.create([node], name).send(*["job"] * 120)
    counts = Counter(receive(node, "light:1,heavy:5")[0][0] for _ in range(120))
    # Chance misses these bounds in fewer than one of a million runs.
    assert 2 < counts["light"] < 44


def test_a_long_poll_ends_empty_or_is_woken_by_its_last_queue(node):
    _, second = (Queue.create([node], name) for name in ["woken-1", "woken-2"])
    waiting = poll(node, "woken-1,woken-2")
    assert receive(node, "woken-1,woken-2", wait=0.1) == []
    second.send("late")
    assert jobs_of(waiting) == [("woken-2", "late")]


def test_a_wrong_list_of_queues_leases_nothing(node):
    queue = Queue.create([node], "listed")
    queue.send("job")
    for queues in ["", "listed,", "listed,listed", "listed:0", "listed:x"]:
        assert node.failure("POST", "receive", queues=queues) == (422, "invalid_request")
    assert node.failure("POST", "receive") == (400, "malformed_request")
    missing = node.send("POST", "/v1/receive", queues="listed,absent")
    assert (missing.status, missing.data["code"]) == (404, "unknown_queue") and missing.data["detail"].startswith("absent: ")
    assert node.failure("POST", "receive", queues="listed", lease=0)[0] == 422
    assert [job["deliveries"] for job in queue.receive()] == [1]


@pytest.mark.slow
def test_a_worker_needs_its_rights_on_each_queue_at_any_node(tmp_path):
    with cluster(tmp_path, 3, logins=True) as nodes:
        worker = ("worker", "its password")
        nodes[0].call("PUT", "users/worker", {"password": worker[1]})
        rule = {"principal": "User:worker", "operation": "read", "name": "own-", "pattern": "prefixed"}
        for resource_type in "topic", "group":
            nodes[0].call("POST", "acls", rule | {"resource_type": resource_type})
        _, second, _ = (Queue.create(nodes, name) for name in ["own-1", "own-2", "foreign"])
        for node in nodes:
            assert node.failure("POST", "receive", queues="own-1,foreign", login=worker)[0] == 403
            waiting = poll(node, "own-1,own-2", worker)
            assert receive(node, "own-1,own-2", wait=0.1, login=worker) == []
            second.send("job")
            assert jobs_of(waiting) == [("own-2", "job")]
        waiting = poll(nodes[0], "own-1,own-2", worker)
        nodes[0].call("DELETE", "acls", **rule, resource_type="group")
        second.send("hidden")
        assert waiting.getresponse().status == 403
        second.reaches(ready=1, held=3)


def test_a_rate_is_set_and_lifted_and_needs_one_partition(node):
    queue = Queue.create([node], "paced", rate="1/hour")
    assert {"rate": "1/h", "burst": 1}.items() <= queue.describe().items()
    queue.send("a", "b", "c")
    early = queue.receive(limit=3)
    assert len(early) <= 1
    node.call("PATCH", queue.path, {"burst": 5})
    assert queue.describe()["burst"] == 5
    for change in [{"rate": "fast"}, {"rate": "0/s"}, {"burst": 4_000_000_000}]:
        assert node.failure("PATCH", queue.path, change)[0] == 422
    assert node.failure("PATCH", "topics/paced", {"partitions": 2})[0] == 422
    assert node.failure("POST", "queues", {"name": "paced-wide", "partitions": 2, "rate": "10/s"})[0] == 422
    node.call("PATCH", queue.path, {"rate": "0"})
    assert {"rate": None, "burst": None}.items() <= queue.describe().items()
    assert values(early + queue.take(3 - len(early))) == ["a", "b", "c"]


def test_a_pause_ends_by_itself_unless_it_is_renewed_without_an_end(node):
    queue = Queue.create([node], "resting")
    queue.post("pause", **{"for": 3600})
    queue.send("job")
    assert queue.receive() == []
    assert queue.describe()["paused_until"] > queue.peek()[0]["timestamp"] + 3_000_000
    queue.post("pause")
    assert {"paused": True, "paused_until": None}.items() <= queue.describe().items()
    queue.post("pause", **{"for": 1})
    assert values(queue.take(1)) == ["job"]
    eventually("the end of the pause", lambda: {"paused": False, "paused_until": None}.items() <= queue.describe().items())


def test_jobs_without_keys_go_to_the_partitions_in_turn(node):
    def partitions(queue, count, **query):
        places = queue.post("jobs", b"job\n" * count, format="lines", **query)["records"]
        return [place["partition"] for place in places]

    queue, other = (Queue.create([node], name, partitions=4, max_held=8) for name in ["turns", "turns-other"])
    assert Counter(partitions(queue, 8)) == dict.fromkeys(range(4), 2)
    assert len(queue.take(8)) == 8
    alternating = [(partitions(queue, 1), partitions(other, 1)) for _ in range(4)]
    assert sorted(own for own, _ in alternating) == [[0], [1], [2], [3]]
    assert len(set(partitions(queue, 4, key="one"))) == 1
    first, repeated = (partitions(other, 4, producer="shop", sequence=1) for _ in range(2))
    assert first == repeated and len(set(first)) == 1
    other.reaches(ready=8)
