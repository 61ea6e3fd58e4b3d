"""Why a job waits, how it has ended, and the detail of its failure, over HTTP."""

import gzip

from tests.harness.queues import Queue

DETAIL_BYTES_MAX = 8 << 10


def show(queue, job):
    return queue.node.get(f"{queue.path}/jobs/{job}")


def waits(queue, job):
    """By their causes."""
    return {wait.pop("cause"): wait for wait in show(queue, job)["waits"]}


def test_a_job_says_why_it_waits_or_until_when_it_is_held(node):
    queue = Queue.create([node], "explained", order="key", max_held=2)
    for key in "aabc":
        queue.send("job", key=key)
    assert list(waits(queue, "0-0")) == ["worker"]
    assert waits(queue, "0-3")["backlog"]["jobs"] > 0
    held, _ = queue.take(2)
    shown = show(queue, "0-0")
    assert (shown["state"], shown["waits"], shown["outcome"]) == ("held", [], None)
    assert shown["held_until"] > held["timestamp"] + 500_000
    assert waits(queue, "0-1")["key"] == {"job": "0-0", "text": "the earlier job 0-0 with its key is unfinished"}
    assert waits(queue, "0-3")["held_limit"]["held"] == 2
    queue.post("pause", **{"for": 3600})
    assert waits(queue, "0-3")["pause"]["until"] == queue.describe()["paused_until"]

    paced = Queue.create([node], "explained-rate", rate="1/h")
    paced.send("first", "second")
    paced.receive()
    assert waits(paced, "0-1")["rate"]["rate"] == "1/h"


def test_a_finished_job_says_how_it_has_ended(node):
    queue = Queue.create([node], "ended")
    queue.dead_letters.send("an earlier letter")
    for name in "accept", "reject":
        queue.send(name, id=name)
        queue.finish(queue.take(1)[0], name)
    queue.send("cancel", id="cancel")
    node.call("DELETE", f"{queue.path}/jobs/id:cancel")
    queue.reaches(dead=2)
    shown = [show(queue, f"id:{name}") for name in ["accept", "reject", "cancel"]]
    assert {job["state"] for job in shown} == {"finished"}
    assert [(job["outcome"], job["letter"]) for job in shown] == [("accepted", None), ("dead", "0-1"), ("cancelled", None)]
    assert show(queue.dead_letters, "0-1")["record"]["value"] == "reject"


def test_a_dead_letter_has_the_beginning_and_the_end_of_its_detail(node):
    queue = Queue.create([node], "detailed", max_deliveries=1)
    queue.send(*"abcde")
    long, binary, packed, batched, plain = (job["receipt"] for job in queue.take(5))
    queue.post(f"leases/{long}/reject", f"Traceback\n{'é' * 500_000}\nKeyError".encode(), reason="exit 1")
    queue.post(f"leases/{binary}/release", b"not \xff UTF-8")
    node.call("POST", f"{queue.path}/leases/{packed}/reject", gzip.compress(b"packed"), {"Content-Encoding": "gzip"})
    assert queue.failure("outcomes", {"outcomes": [{"receipt": batched, "outcome": "accept", "detail": "x"}]})[0] == 422
    assert queue.post("outcomes", {"outcomes": [{"receipt": batched, "outcome": "reject", "detail": "a\nb"}]}) == {"failures": []}
    assert queue.failure(f"leases/{plain}/release", {"delay": 60}) == (400, "malformed_request")
    queue.post(f"leases/{plain}/reject", {})
    queue.reaches(dead=5)
    details = {letter["value"]: letter["dead_letter"]["detail"] for letter in queue.dead_letters.peek()}
    abridged = details.pop("a")
    assert abridged.startswith("Traceback\né") and abridged.endswith("é\nKeyError")
    assert DETAIL_BYTES_MAX - 100 < len(abridged.encode()) <= DETAIL_BYTES_MAX
    assert details == {"b": "not \ufffd UTF-8", "c": "packed", "d": "a\nb", "e": None}


def test_a_job_that_is_postponed_without_a_delay_is_ready_and_has_had_no_delivery(node):
    queue = Queue.create([node], "returned", backoff=600, max_deliveries=1)
    queue.send("job")
    queue.finish(queue.take(1)[0], "postpone", delay=0)
    assert [job["deliveries"] for job in queue.receive()] == [1]


def test_a_job_is_moved_by_its_id(node):
    queue = Queue.create([node], "moving")
    queue.send("reminder", id="order/7", delay=60)
    path = "jobs/id:order%2F7/replace"
    before = show(queue, "0-0")["due"]
    assert queue.failure(path)[0] == queue.failure(path, {"value": "other"}, delay=5)[0] == 422
    assert queue.failure("jobs/id:other/replace", delay=5) == (404, "unknown_job")
    moved = queue.post(path, due=before + 3_600_000)
    assert show(queue, moved["job"])["due"] == before + 3_600_000
    queue.reaches(delayed=1)
    queue.post(path, delay=0)
    assert [job["value"] for job in queue.take(1)] == ["reminder"]
    queue.reaches(held=1)
