"""What is applied to a topic is the plan that was confirmed, on a terminal and over HTTP."""

import re

import pytest

from tests.harness.clusters import cluster
from tests.harness.queues import Queue
from tests.harness.terminal import on_terminal

OUTDATED = (409, "plan_outdated")
MALFORMED = (400, "malformed_request")
COMPACT = {"cleanup.policy": "compact"}


def write(node, name, count, partition=0):
    node.append(f"topics/{name}/records", [{"key": "k", "value": "v", "partition": partition}] * count)


def records(node, name):
    return node.get(f"topics/{name}")["records"]


def policy(node, name):
    configs = node.get(f"topics/{name}/configs")["configs"]
    return next(config["value"] for config in configs if config["name"] == "cleanup.policy")


def test_trim_with_a_plan_keeps_later_records_and_partitions(node):
    name, path = "planned-trim", "topics/planned-trim/trim"
    node.create(name)
    write(node, name, 3)
    shown = node.call("POST", path, {"before": "end", "dry_run": True})
    assert (shown["records"], shown["blocked_partitions"], shown["unfinished_jobs"]) == (3, [], None)
    node.call("PATCH", f"topics/{name}", {"partitions": 2})
    write(node, name, 100)
    write(node, name, 10, partition=1)
    confirmed = {"before": "end", "plan": shown["plan"]}
    assert [node.call("POST", path, confirmed)["records"] for _ in range(2)] == [3, 0]
    assert records(node, name) == 110

    node.call("DELETE", f"topics/{name}")
    node.create(name)
    write(node, name, 5)
    assert node.failure("POST", path, confirmed) == OUTDATED
    assert node.failure("POST", path, confirmed | {"plan": "other"}) == MALFORMED
    assert records(node, name) == 5


def test_deletions_reject_a_dry_run_in_their_body(node):
    node.create("body")
    write(node, "body", 3)
    node.call("POST", "groups/body/reset", {"topic": "body", "to": "start"})
    queue = Queue.create([node], "body-jobs", partitions=1)
    queue.send("a")
    for path in "groups/body/offsets/body", "groups/body", "topics/body", f"{queue.path}/jobs/0-0", queue.path:
        assert node.failure("DELETE", path, {"dry_run": True}) == MALFORMED, path
    assert node.get("groups/body")["unread"] == 3
    queue.reaches(ready=1)


def test_plan_confirms_no_other_request(node):
    name, path = "other-request", "topics/other-request"
    node.create(name)
    write(node, name, 3)
    of_trim = node.call("POST", f"{path}/trim", {"before": "1", "dry_run": True})["plan"]
    assert node.failure("DELETE", path, plan=of_trim) == MALFORMED
    of_configs = node.call("PATCH", f"{path}/configs", {"retention.ms": 86_400_000}, dry_run="true")["plan"]
    assert node.failure("PATCH", f"{path}/configs", {"retention.ms": 3_600_000}, plan=of_configs) == MALFORMED

    reset = {"topic": name, "to": "end"}
    confirmed = reset | {"plan": node.call("POST", "groups/shown/reset", reset | {"dry_run": True})["plan"]}
    assert node.failure("POST", "groups/unshown/reset", confirmed) == MALFORMED
    assert node.failure("POST", "groups/shown/reset", confirmed | {"to": "start"}) == MALFORMED
    node.call("DELETE", path)
    node.create(name)
    write(node, name, 5)
    assert node.failure("POST", "groups/shown/reset", confirmed) == OUTDATED

    for group in "shown", "unshown":
        node.call("POST", f"groups/{group}/reset", reset)
    of_group = node.call("DELETE", "groups/shown", dry_run="true")["plan"]
    assert node.failure("DELETE", "groups/unshown", plan=of_group) == MALFORMED


def test_plan_of_a_trim_fails_for_a_compacted_topic_as_the_trim_does(node):
    node.create("planned-compacted", configs=COMPACT)
    write(node, "planned-compacted", 3)
    for dry_run in True, False:
        body = {"before": "end", "dry_run": dry_run}
        assert node.failure("POST", "topics/planned-compacted/trim", body) == (422, "policy_violation")


def test_deletion_with_a_plan_fails_after_a_write(node):
    name, path = "planned-deletion", "topics/planned-deletion"
    node.create(name, 2)
    write(node, name, 3)
    shown = node.call("DELETE", path, dry_run="true")
    assert (shown["partitions"], shown["records"], shown["dead_letters_of"]) == (2, 3, [])
    write(node, name, 1, partition=1)
    assert node.failure("DELETE", path, plan=shown["plan"]) == OUTDATED
    assert records(node, name) == 4
    node.call("DELETE", path, plan=node.call("DELETE", path, dry_run="true")["plan"])
    assert node.failure("GET", path)[0] == 404


def test_plan_of_a_deletion_names_the_jobs_and_the_queue_that_needs_the_topic(node):
    Queue.create([node], "planned-jobs", partitions=1).send("a", "b")
    shown = node.call("DELETE", "topics/planned-jobs", dry_run="true")
    assert shown["unfinished_jobs"] == {"count": 2, "is_exact": True}
    assert node.call("DELETE", "topics/dlq.planned-jobs", dry_run="true")["dead_letters_of"] == ["planned-jobs"]
    assert "the queue `planned-jobs` needs" in node.run("topic", "delete", "dlq.planned-jobs", "--dry-run").stderr


def test_configs_with_a_plan_fail_if_they_delete_more(node):
    name, path = "planned-configs", "topics/planned-configs/configs"
    node.create(name)
    write(node, name, 3)
    shown = node.call("PATCH", path, COMPACT, dry_run="true")
    assert shown == node.call("POST", f"{path}/preview", COMPACT) and shown["topics"][0]["records"] == 3
    write(node, name, 100)
    assert node.failure("PATCH", path, COMPACT, plan=shown["plan"]) == OUTDATED
    assert node.failure("PATCH", path, {"cleanup.policy": "other"}, dry_run="true")[0] == 422
    assert policy(node, name) == "delete"
    node.call("PATCH", path, COMPACT, plan=node.call("PATCH", path, COMPACT, dry_run="true")["plan"])
    assert policy(node, name) == "compact"


@pytest.mark.parametrize(
    ("command", "status", "left"),
    [
        ("trim {} --to end", 0, 100),
        ("empty {}", 0, 100),
        ("delete {}", 1, 103),
        ("delete --regex {}", 1, 103),
        ("alter-config {} -c cleanup.policy=compact", 1, 103),
    ],
)
def test_records_that_arrive_during_the_question_are_kept(node, command, status, left):
    name = "asked-" + re.sub(r"\W", "", command)
    node.create(name)
    write(node, name, 3)
    words = ["topic", *command.format(name).split()]
    result, shown = on_terminal(node, words, "yes", lambda: write(node, name, 100))
    assert (result, records(node, name), policy(node, name)) == (status, left, "delete"), shown


def test_write_says_why_its_topic_is_not_created(node):
    node.create("like_this")
    assert "only in dots and underscores" in node.run("produce", "like.this", "--value", "x", status=1).stderr


@pytest.mark.slow
def test_limit_of_partitions_names_the_memory(tmp_path):
    with cluster(tmp_path, flags=["--memory", "128MiB"]) as [node]:
        limit = re.search(r"at most (\d+)", node.run("topic", "create", "big", "-p", "4000", status=1).stderr)[1]
        node.run("topic", "create", "big", "-p", limit)
        for command in "topic create more", "produce more --value x", "topic add-partitions big --num 1":
            error = node.run(*command.split(), status=1).stderr
            assert f"partitions, at most {limit}" in error and "--memory" in error
