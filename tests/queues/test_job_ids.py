"""What senders and operators learn about the ids of jobs, and how they replace a job."""

import json

import pytest

from tests.harness.backups import Backup
from tests.harness.clusters import cluster
from tests.harness.queues import Queue
from tests.harness.records import values
from tests.harness.waiting import eventually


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


@pytest.mark.parametrize("delay, count", [("0s", 10), ("1h", 10), ("1h", 20_000)])
def test_a_trim_purges_the_unfinished_jobs(node, delay, count):
    queue = Queue.create([node], f"trimmed-{delay}-{count}", partitions=1)
    command(queue, "send", "--id", ".order", input=orders([0]))
    queue.finish_all(queue.take(1), "accept")
    command(queue, "send", "--id", ".order", "--delay", delay, input=orders(range(1, count)))
    if delay == "1h":
        # A worker makes the leader read the jobs, and move those to timetables that do not fit in memory.
        queue.send("ready")
        queue.take(1)
    command(queue, "cancel", "--id", str(count // 2))
    node.run("topic", "empty", queue.name, "--yes")
    counts = json.loads(command(queue, "send", "--id", ".order", "--json", input=orders(range(count))).stdout)
    assert {"duplicates": count, "duplicates_of_cancelled": 1, "duplicates_of_purged": count - 2}.items() <= counts.items()
    assert "the id is free" in command(queue, "cancel", "--id", "1", "--free-id").stdout
    assert queue.post("purge", free_ids="true")["freed_ids"] == count - 2
    assert command(queue, "send", "--id", ".order", input=orders(range(count))).stdout.endswith("left out 1 duplicate\n")


def test_a_trim_tells_delayed_jobs_from_the_finished_ones_and_duplicates_between_them(node):
    queue = Queue.create([node], "mixed", partitions=1)
    command(queue, "send", "--id", ".order", "--delay", "1h", input=orders(sorted(2 * [*range(2000)])))
    queue.send("finished", id="finished")
    command(queue, "send", "--id", ".order", "--delay", "1h", input=orders(range(2000, 6000)))
    queue.send("ready")
    queue.finish_all(queue.take(2), "accept")
    node.run("topic", "empty", queue.name, "--yes")
    assert queue.post("purge", free_ids="true")["freed_ids"] == 6000
    assert "wrote 6 000 jobs" in command(queue, "send", "--id", ".order", input=orders(range(6000))).stdout
    assert queue.post("jobs", b"again", id="finished")["duplicate"]


def test_a_restored_queue_has_the_ids_of_its_point(tmp_path):
    with cluster(tmp_path, flags=Backup(tmp_path).flags()) as [node]:
        queue = Queue.create([node], "saved", partitions=2, id_window=3600)
        queue.send("job", id="trimmed")
        queue.finish_all(queue.take(1), "accept")
        node.run("topic", "empty", queue.name, "--yes")
        for id in ["waiting", "cancelled", "freed"]:
            queue.send("job", id=id)
        cancel(queue, "id:cancelled")
        cancel(queue, "id:freed", free_id="true")
        point = json.loads(node.run("backup", "now", "--json").stdout)["point"]
        queue.send("job", id="later")
        node.run("topic", "restore", queue.name, "--as", "restored", "--point", str(point))
        restored = Queue(node, "restored")
        places = [restored.post("jobs", b"job", id=id) for id in ["trimmed", "waiting", "cancelled", "freed", "later"]]
        assert [place.get("original") or place["duplicate"] for place in places] == [True, True, "cancelled", False, False]


def test_an_id_that_a_finished_job_keeps_is_reported(node):
    queue = Queue.create([node], "waited", partitions=1, id_window=1)
    for id in "ab":
        queue.send("old", id=id, delay=3600)
    for id in "ab":
        eventually("the end of the window", lambda id=id: not queue.post("jobs", b"new", id=id)["duplicate"])
    node.call("PATCH", queue.path, {"id_window": 3600})
    queue.finish_all(queue.take(2), "accept")
    result = command(queue, "cancel", "--id", "a", "--free-id", "--json", status=1)
    report = json.loads(result.stdout)
    assert (report["cancelled"], report["id_freed"], "stays taken" in result.stderr) == (["0-0"], False, True)
    assert node.get(f"{queue.path}/jobs/id:a")["job"] == report["id_kept_by"]
    headers = cancel(queue, "id:b", free_id="true").headers
    assert node.get(f"{queue.path}/jobs/id:b")["job"] == headers["laminarmq-id-kept-by"]


def test_a_held_job_is_a_conflict_also_if_another_is_cancelled(node):
    queue = Queue.create([node], "conflict", partitions=1, id_window=1)
    queue.send("old", id="a")
    queue.take(1)
    await_end_of_window(queue, "a")
    response = cancel(queue, "id:a")
    assert response.status == 409 and b"job_held" in response.body and b"cancelled 1 of" in response.body
    await_end_of_window(queue, "a")
    assert "but not job 0-0" in command(queue, "cancel", "--id", "a", status=1).stderr


def test_a_longer_window_does_not_take_a_freed_id_again(node):
    queue = Queue.create([node], "longer", partitions=1, id_window=1)
    for id in "ab":
        queue.send("old", id=id, delay=3600)
    queue.send("clock", id="c", delay=3600)
    command(queue, "cancel", "--id", "c")
    # A further job would make the queue forget the expired ids.
    eventually("the end of the window", lambda: node.send("GET", f"/v1/{queue.path}/jobs/id:c").status == 404)
    command(queue, "cancel", "--id", "a", "--free-id")
    queue.post("purge", free_ids="true")
    node.call("PATCH", queue.path, {"id_window": 3600})
    assert not any(queue.post("jobs", b"new", id=id)["duplicate"] for id in "abc")


def test_advice_loses_no_job_without_saying_so(node):
    queue = Queue.create([node], "advice")
    command(queue, "send", "--id", ".order", input=orders(range(2)))
    for id in "01":
        command(queue, "cancel", "--id", id)
    warning = command(queue, "send", "--id", ".order", input=orders(range(4))).stderr
    assert "queue cancel" in warning and "purge" not in warning
    assert "sent since" in command(queue, "purge", "--yes").stderr
    assert "sent since" in command(queue, "send", "--id", ".order", input=orders([2, 3])).stderr
    lacking = ["--value", '{"other": 1}']
    assert "--literal-key" not in command(queue, "send", "--id", ".order", *lacking, status=1).stderr
    assert "--literal-key" in command(queue, "send", "--key", ".order", *lacking, status=1).stderr


@pytest.mark.slow
def test_an_incomplete_search_fails_the_command(tmp_path):
    with cluster(tmp_path, 3) as nodes:
        queue = Queue.create(nodes, "partial", partitions=3, replication_factor=1)
        states = nodes[0].get("topics/partial")["partition_states"]
        partition = queue.post("jobs", b"job", id="a", delay=3600)["partition"]
        leader = nodes[states[partition]["leader"] - 1]
        next(node for node in nodes if node is not leader).kill()
        report = json.loads(command(queue.at(leader), "cancel", "--id", "a", "--json", status=1).stdout)
        assert (report["cancelled"], report["search_complete"]) == ([f"{partition}-0"], False)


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
