"""Purges and deletions of queues remove no more than they have shown, and added partitions leave the limits as they are."""

from tests.harness.queues import Queue
from tests.harness.records import values
from tests.harness.terminal import on_terminal

OUTDATED = (409, "plan_outdated")


def test_a_confirmed_purge_leaves_the_jobs_that_arrive_during_its_question(node):
    queue = Queue.create([node], "asked-purge")
    queue.send("a", "b", "c")
    status, shown = on_terminal(node, ["queue", "purge", queue.name], "yes", lambda: queue.send("later"))
    assert (status, "removed 3 jobs" in shown) == (0, True), shown
    assert values(queue.peek()) == ["later"]


def test_a_confirmed_deletion_fails_if_a_job_arrives_during_its_question(node):
    queue = Queue.create([node], "asked-deletion")
    queue.send("a")
    words = ["queue", "delete", queue.name]
    status, shown = on_terminal(node, words, "yes", lambda: queue.send("later"))
    assert (status, "new jobs have arrived" in shown) == (1, True), shown
    queue.reaches(ready=2)
    assert on_terminal(node, words, "yes")[0] == 0
    assert node.failure("GET", queue.path) == (404, "unknown_queue")


def test_the_plan_of_a_purge_covers_only_its_jobs_and_its_queue(node):
    queue = Queue.create([node], "planned-purge")
    queue.send("a", "b", "c")
    planned = queue.post("purge", {"dry_run": True})
    assert planned["removed"] == 3
    queue.send("later")
    node.call("PATCH", f"topics/{queue.name}", {"partitions": 2})
    queue.send("elsewhere", partition=1)
    plan = {"plan": planned["plan"]}
    assert [queue.post("purge", plan)["removed"] for _ in range(2)] == [3, 0]
    assert sorted(values(queue.peek())) == ["elsewhere", "later"]
    node.call("DELETE", queue.path)
    Queue.create([node], queue.name).send("new")
    assert queue.failure("purge", plan) == OUTDATED
    queue.reaches(ready=1)


def test_the_plan_of_a_deletion_is_outdated_by_a_job_or_a_letter(node):
    queue = Queue.create([node], "planned-deletion")

    def plan(unfinished, dead):
        planned = node.call("DELETE", queue.path, dry_run="true")
        assert (planned["unfinished"], planned["dead"]) == (unfinished, dead)
        return planned["plan"]

    of_nothing = plan(0, 0)
    queue.send("job")
    assert node.failure("DELETE", queue.path, plan=of_nothing) == OUTDATED
    queue.finish(queue.take(1)[0], "reject")
    queue.reaches(dead=1)
    assert node.failure("DELETE", queue.path, plan=of_nothing) == OUTDATED
    assert node.call("DELETE", queue.dead_letters.path, dry_run="true")["dead_letters_of"] == [queue.name]
    node.call("DELETE", queue.path, plan=plan(0, 1))
    assert [node.failure("GET", gone.path)[0] for gone in [queue, queue.dead_letters]] == [404, 404]


def test_a_queue_gets_no_more_partitions_than_held_jobs(node):
    queue = Queue.create([node], "few-held", max_held=2)
    assert "--max-held" in node.run("topic", "add-partitions", queue.name, "-p", "3", status=1).stderr
    node.run("topic", "add-partitions", queue.name, "-p", "2")
    assert queue.describe()["max_held"] == 2
