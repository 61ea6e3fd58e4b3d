"""What senders and operators learn about the ids of jobs, and how they replace a job."""

import json

import pytest
from brokers import cluster, eventually, values
from queues import Queue


def command(queue, verb, *words, **options):
    return queue.node.run("queue", verb, queue.name, *words, **options)


def orders(numbers, template="right"):
    return "\n".join(json.dumps({"order": number, "template": template}) for number in numbers)


def cancel(queue, job, **query):
    return queue.node.send("DELETE", f"/v1/{queue.path}/jobs/{job}", **query)


def await_end_of_window(queue, id):
    """Sends the id until it is stored once more."""
    eventually("the end of the window", lambda: not queue.post("jobs", b"again", id=id, delay=3600)["duplicate"])


def test_duplicates_are_counted_with_the_fate_of_their_originals(node):
    queue = Queue.create([node], "counted", partitions=3)
    first = command(queue, "send", "--id", ".order", input=orders(range(10), "wrong"))
    assert "wrote 10 jobs" in first.stdout and "duplicate" not in first.stdout + first.stderr
    assert "--free-id" in command(queue, "cancel", "--id", "0").stderr
    assert "--free-ids" in command(queue, "purge", "--yes").stderr

    again = command(queue, "send", "--id", ".order", input=orders([*range(12), 11]))
    assert "wrote 2 jobs" in again.stdout and "11 duplicates" in again.stdout
    assert "a cancelled job still has its id" in again.stderr and "9 jobs were not stored" in again.stderr
    counts = json.loads(command(queue, "send", "--id", ".order", "--json", input=orders(range(13))).stdout)
    assert {"records": 1, "duplicates": 12, "duplicates_of_cancelled": 1, "duplicates_of_purged": 9}.items() <= counts.items()
    assert "purged job" in command(queue, "send", "--id", "1", "--value", "job", "--quiet").stderr

    places = queue.post("jobs", orders([0, 1, 12, 13, 13]).encode(), format="lines", id_field="order")["records"]
    fates = [(place["duplicate"], place.get("original")) for place in places]
    assert fates == [(True, "cancelled"), (True, "purged"), (True, None), (False, None), (True, None)]
    assert places[3]["offset"] == places[4]["offset"]
    queue.reaches(ready=4)


def test_a_repeated_request_reports_the_same_duplicates(node):
    queue = Queue.create([node], "repeated")
    queue.send("first", id="1")
    query = {"format": "lines", "id_field": "order", "producer": "sender", "sequence": 1}
    places = queue.post("jobs", orders([1, 2]).encode(), **query)["records"]
    assert [place["duplicate"] for place in places] == [True, False]
    assert queue.post("jobs", orders([1, 2]).encode(), **query)["records"] == places
    for id in "12":
        assert cancel(queue, f"id:{id}", free_id="true").status == 204
        queue.send("later", id=id)
    assert [place["duplicate"] for place in queue.post("jobs", orders([1, 2]).encode(), **query)["records"]] == [True, False]


def test_only_removed_jobs_free_their_ids_and_a_crash_changes_nothing(tmp_path):
    with cluster(tmp_path) as [node]:
        queue = Queue.create([node], "freed", id_window=3600)
        command(queue, "send", "--id", ".order", input=orders([0]))
        queue.finish_all(queue.take(1), "accept")
        assert "finished" in command(queue, "cancel", "--id", "0", "--free-id", status=1).stderr
        command(queue, "send", "--id", ".order", "--delay", "1h", input=orders([1, 2, 3, 4], "wrong"))
        assert "the id is free" in command(queue, "cancel", "--id", "1", "--free-id").stdout
        command(queue, "cancel", "--id", "2")
        assert "removed before; the id is free" in command(queue, "cancel", "--id", "2", "--free-id").stdout
        assert queue.post("purge") == {"removed": 2, "taken_ids": 2, "freed_ids": 0}
        node.kill()
        node.start().ready()
        assert "wrote 2 jobs" in command(queue, "send", "--id", ".order", input=orders(range(5), "wrong")).stdout
        assert "freed 4 ids" in command(queue, "purge", "--free-ids", "--yes").stdout
        node.restart()
        assert "wrote 4 jobs" in command(queue, "send", "--id", ".order", input=orders(range(5))).stdout
        assert values(queue.take(4)) == orders(range(1, 5)).splitlines()


def test_unfinished_jobs_are_found_after_the_window(node):
    queue = Queue.create([node], "waiting", partitions=2, id_window=1)
    queue.send("old", id="single", delay=3600)
    queue.send("old", id="several", delay=3600)
    command(queue, "send", "--delay", "1h", input="filler\n" * 10_000)
    await_end_of_window(queue, "several")
    assert json.loads(command(queue, "job", "--id", "single", "--json").stdout)["value"] == "old"
    command(queue, "run-now", "--id", "single")
    [held] = queue.take(1)
    assert cancel(queue, "id:single").status == 409
    queue.finish(held, "accept")
    assert "no such job" in command(queue, "job", "--id", "single", status=1).stderr
    await_end_of_window(queue, "several")
    assert "cancelled 3 jobs" in command(queue, "cancel", "--id", "several").stdout
    eventually("the count", lambda: queue.describe()["delayed"] + queue.describe()["ready"] == 10_000)


@pytest.mark.slow
def test_any_node_serves_ids_while_one_is_down(tmp_path):
    with cluster(tmp_path, 3) as nodes:
        queue = Queue.create(nodes, "spread", partitions=3, id_window=1)
        for id in "abcdef":
            queue.send("old", id=id, delay=3600)
        await_end_of_window(queue, "f")
        nodes[0].call("PATCH", queue.path, {"id_window": 3600})
        nodes[0].kill()
        for id, node in zip("abcde", nodes[1:] * 3, strict=False):
            other = queue.at(node)
            assert cancel(other, f"id:{id}", free_id="true").headers["laminarmq-cancelled-jobs"] == "1"
            assert [other.post("jobs", b"new", id=id)["duplicate"] for _ in range(2)] == [False, True]
        assert cancel(other, "id:f").headers["laminarmq-cancelled-jobs"] == "2"
        other.reaches(ready=5)
