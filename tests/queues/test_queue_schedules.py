"""Schedules over HTTP."""

from datetime import datetime
from zoneinfo import ZoneInfo

import pytest

from tests.harness.clusters import cluster
from tests.harness.declarations import apply, titles, write
from tests.harness.nodes import ADMIN
from tests.harness.queues import YEARLY, Queue, due_of, headers_of, set_schedule, show
from tests.harness.waiting import eventually

AUTHOR = ("author", "its password")


def test_a_schedule_is_set_paused_run_and_deleted(node):
    queue = Queue.create([node], "yearly")
    schedule = YEARLY | {"value": {"report": 7}, "headers": {"team": "sales"}, "missed": "skip"}
    preview = queue.post("schedules/report/preview", schedule)
    assert not preview["exists"] and queue.describe()["schedules"] == 0
    created = set_schedule(queue, "report", schedule)
    times = [datetime.fromtimestamp(due / 1000, ZoneInfo(YEARLY["tz"])) for due in created["next"]]
    assert [f"{time:%m-%d %H:%M}" for time in times] == ["07-01 02:30"] * 3 and len(set(times)) == 3
    stored = schedule | {"value": '{"report": 7}', "overlap": "skip", "every": None, "pause": None, "next": preview["next"]}
    assert created["changed"] and stored.items() <= created.items() and stored.items() <= show(queue, "report").items()
    assert not set_schedule(queue, "report", schedule)["changed"]
    assert queue.post("schedules/report/preview", schedule)["exists"] and queue.describe()["schedules"] == 1

    paused, again = (queue.post("schedules/report/pause") for _ in range(2))
    assert (paused["changed"], again["changed"], paused["pause"]["cause"], paused["next"]) == (True, False, "requested", [])
    place = queue.post("schedules/report/run")
    [job] = queue.take(1)
    assert (job["offset"], job["value"]) == (place["offset"], stored["value"])
    assert {"team": "sales", "laminarmq-schedule": "report"}.items() <= headers_of(job).items()
    assert node.get(f"{queue.path}/jobs/{place['job']}")["schedule"] == {"name": "report", "due": due_of(job)}
    assert queue.post("schedules/report/resume")["next"] == created["next"]

    node.call("DELETE", f"{queue.path}/schedules/report")
    for method, action in [("GET", ""), ("DELETE", ""), ("POST", "/pause"), ("POST", "/resume"), ("POST", "/run")]:
        assert node.failure(method, f"{queue.path}/schedules/report{action}") == (404, "unknown_schedule")
    queue.reaches(held=1, schedules=0)


def test_each_time_gives_a_job_or_is_skipped_while_the_last_one_is_unfinished(node):
    queue = Queue.create([node], "often")
    set_schedule(queue, "sweep", {"every": 1, "value": "sweep"})
    [first] = queue.take(1)
    before = show(queue, "sweep")["skipped"]
    eventually("a skipped time", lambda: show(queue, "sweep")["skipped"] > before)
    assert show(queue, "sweep")["last_run"] == {"job": "0-0", "due": due_of(first), "finished": False}
    assert queue.receive() == []
    queue.finish(first, "accept")
    [second] = queue.take(1)
    assert due_of(first) % 1000 == due_of(second) % 1000 == 0 and due_of(second) >= due_of(first) + 2000
    node.call("DELETE", f"{queue.path}/schedules/sweep")


def test_schedules_are_listed_in_pages(node):
    queue, other = (Queue.create([node], name) for name in ["paged", "paged-other"])
    for name in "cab":
        set_schedule(queue, name, YEARLY)
    set_schedule(other, "d", YEARLY)
    first = node.get(f"{queue.path}/schedules", limit=2)
    last = node.get(f"{queue.path}/schedules", limit=2, after=first["next"])
    assert [[schedule["name"] for schedule in page["schedules"]] for page in (first, last)] == [["a", "b"], ["c"]]
    assert last["next"] is None
    assert node.failure("GET", "queues/absent/schedules") == (404, "unknown_queue")


def test_an_invalid_schedule_is_rejected_also_by_the_preview(node):
    queue = Queue.create([node], "unscheduled")
    timings = [{}, YEARLY | {"every": 60}, {"every": 60, "tz": "UTC"}, {"every": 0.5}, {"every": 1e30}]
    timings += [{"cron": "30 2 *"}, {"cron": "0 0 30 2 *"}, YEARLY | {"tz": "Berlin"}]
    jobs = [{"value": "x" * 100_000}, {"headers": {"laminarmq-id": "7"}}]
    cases = [("name", schedule) for schedule in timings + [YEARLY | job for job in jobs]] + [("a%20b", YEARLY)]
    for name, schedule in cases:
        for method, action in [("PUT", ""), ("POST", "/preview")]:
            assert node.failure(method, f"{queue.path}/schedules/{name}{action}", schedule)[0] == 422, schedule
    assert node.failure("PUT", f"{queue.path}/schedules/name", YEARLY | {"missed": "all"})[0] == 400
    assert node.failure("PUT", "queues/absent/schedules/name", YEARLY) == (404, "unknown_queue")
    assert queue.describe()["schedules"] == 0


def right(operation, user=AUTHOR[0]):
    return {"principal": f"User:{user}", "operation": operation, "resource_type": "topic", "name": "reports"}


def findings_about(node, text):
    health = node.get("cluster")
    return [finding for finding in health["problems"] + health["reminders"] if text in finding["summary"]]


@pytest.mark.parametrize("loss", ["right", pytest.param("user", marks=pytest.mark.slow)])
def test_a_schedule_needs_write_and_pauses_when_its_author_loses_that(tmp_path, loss):
    with cluster(tmp_path, logins=True) as [node]:
        queue = Queue.create([node], "reports")
        set_schedule(queue, "foreign", YEARLY | {"value": "secret"})
        node.call("PUT", f"users/{AUTHOR[0]}", {"password": AUTHOR[1]})
        assert node.failure("GET", f"{queue.path}/schedules", login=AUTHOR)[0] == 403
        node.call("POST", "acls", right("describe"))
        [listed] = node.get(f"{queue.path}/schedules", login=AUTHOR)["schedules"]
        assert (listed["cron"], listed["value"], listed["headers"]) == (YEARLY["cron"], None, None)
        changes = [("PUT", "", YEARLY), ("POST", "/preview", YEARLY), ("DELETE", "", None)]
        for method, action, body in changes + [("POST", f"/{action}", None) for action in ["pause", "resume", "run"]]:
            assert node.failure(method, f"{queue.path}/schedules/foreign{action}", body, login=AUTHOR)[0] == 403

        node.call("POST", "acls", right("write"))
        assert set_schedule(queue, "nightly", YEARLY, login=AUTHOR)["author"] == AUTHOR[0]
        if loss == "right":
            node.call("DELETE", "acls", **right("write"))
        else:
            node.call("DELETE", f"users/{AUTHOR[0]}", delete_acls="false")
        assert eventually("the pause", lambda: show(queue, "nightly")["pause"])["cause"] == "denied"
        eventually("the finding", lambda: findings_about(node, "nightly"))
        assert show(queue, "foreign")["pause"] is None
        assert {"pause": None, "author": "admin"}.items() <= queue.post("schedules/nightly/resume").items()
        eventually("the end of the finding", lambda: not findings_about(node, "nightly"))


def test_an_export_and_a_prune_lose_no_schedule(tmp_path):
    with cluster(tmp_path, logins=True) as [node]:
        queue = Queue.create([node], "reports")
        set_schedule(queue, "odd", YEARLY | {"headers": {"a:b": "c"}})
        login = ["--security", "sasl_plaintext", "--password-file", tmp_path / "password", "--user"]
        refused = node.run("cluster", "export", *login, ADMIN[0], status=1)
        assert "`a:b`" in refused.stderr and "--allow-partial" in refused.stderr and not refused.stdout
        exported = node.run("cluster", "export", "--allow-partial", *login, ADMIN[0])
        assert "`a:b`" in exported.stderr
        set_schedule(queue, "plain", YEARLY)
        pruned = apply(node, write(tmp_path, exported.stdout), "--prune", "--yes", *login, ADMIN[0])
        assert titles(pruned) == ["delete schedule reports/plain"]

        node.call("PUT", "users/auditor", {"password": ADMIN[1]})
        everything = ["--cluster", "--topic", "*", "--group", "*"]
        rights = ["--principal", "auditor", "--operation", "describe", "--operation", "describe-configs", *everything]
        node.run("acl", "create", *rights, *login, ADMIN[0])
        assert "may not read the schedules" in node.run("cluster", "export", *login, "auditor", status=1).stderr


@pytest.mark.slow
def test_any_node_serves_a_schedule_and_it_survives_its_leader(tmp_path):
    with cluster(tmp_path, 3) as nodes:
        queue = Queue.create(nodes, "ticks", partitions=1)
        leader = queue.leaders()[0]
        queue = queue.at(nodes[leader % 3])
        set_schedule(queue, "tick", {"every": 1, "overlap": "allow"})
        eventually("a job", lambda: show(queue, "tick")["last_run"])
        nodes[leader - 1].kill()
        times = [due_of(job) for job in queue.take(6)]
        assert times == sorted(set(times))
        assert show(queue, "tick")["skipped"] >= (times[-1] - times[0]) // 1000 + 1 - len(times)
