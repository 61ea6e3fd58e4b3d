"""Schedules across promotions, restores, a lost leader and a clock that jumps, as the headers of the stored jobs show them."""

import contextlib
import glob
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.harness.backups import Backup, restored
from tests.harness.clusters import cluster
from tests.harness.mirrors import Pair, pair, records
from tests.harness.nodes import ADMIN, Node, supervised
from tests.harness.queues import Queue
from tests.harness.waiting import eventually

pytestmark = pytest.mark.slow

QUEUE = "reports"
HOUR_MS = 3_600_000


def path(name="often"):
    return f"queues/{QUEUE}/schedules/{name}"


def begin(nodes):
    """Creates the queue, with a schedule that makes a job each second."""
    queue = Queue.create(nodes, QUEUE, partitions=1)
    nodes[0].call("PUT", path(), {"every": 1, "overlap": "allow", "value": "build"})
    return queue


def described(node, name="often"):
    """Empty if the node has no such schedule, or cannot tell."""
    response = node.send("GET", f"/v1/{path(name)}")
    return response.data if response.status == 200 else {}


def pause_of(node, name="often"):
    return (node.get(path(name))["pause"] or {}).get("cause")


def due_times(node):
    """Those of all jobs of schedules, in the order of their offsets. None may occur twice."""
    headers = [dict(content[3] or []) for _, content in sorted(records(node, QUEUE).items())]
    times = [int(job["laminarmq-schedule-due"]) for job in headers if "laminarmq-schedule" in job]
    assert len(set(times)) == len(times), times
    return times


def await_run(node, holds):
    """Returns the schedule, once the due time of its last job fulfils the condition."""

    def probe():
        schedule = described(node)
        return schedule.get("last_run") and holds(schedule["last_run"]["due"]) and schedule

    return eventually("a job of the schedule", probe)


def await_new_jobs(node, count=1):
    """Waits for that many due times after the present, and a job for the last one."""
    earliest = time.time() * 1000 + (count - 1) * 1000
    return await_run(node, lambda due: due > earliest)


def await_copy(clusters):
    eventually("the copy", lambda: described(clusters.target).get("last_run") and not pause_of(clusters.target))


def promote_and_check(clusters):
    result = clusters.promote()
    assert "stopping the schedule `often` of `reports` in the source" in result.stderr
    before = due_times(clusters.source)
    await_new_jobs(clusters.target, 2)
    assert due_times(clusters.target)[: len(before)] == before
    assert (pause_of(clusters.source), pause_of(clusters.target)) == ("moved", None)
    assert due_times(clusters.source) == before


def test_a_standby_runs_no_schedule_until_a_planned_promotion_and_the_way_back_is_the_same(tmp_path):
    with pair(tmp_path) as forward:
        begin([forward.source])
        for clusters, flags in [(forward, []), (Pair(forward.target, forward.source), ["--reverse"])]:
            with clusters.running(*flags):
                await_copy(clusters)
            copied_at_most = len(due_times(clusters.source))
            await_new_jobs(clusters.source, 2)
            assert len(due_times(clusters.target)) <= copied_at_most
            # A job arrives within the quiet time.
            plan = clusters.run("promote", "--dry-run", "--quiet-time", "1500ms").stdout
            assert "the promotion stops the schedule `often`" in plan and pause_of(clusters.source) is None
            promote_and_check(clusters)


def test_a_forced_promotion_repeats_no_due_time(tmp_path):
    with pair(tmp_path) as clusters:
        begin([clusters.source])
        with clusters.running():
            await_copy(clusters)
        clusters.source.kill()
        copied = due_times(clusters.target)
        assert "the destination starts the schedule `often`" in clusters.promote("--force").stdout
        await_new_jobs(clusters.target)
        assert due_times(clusters.target)[: len(copied)] == copied


def test_changes_pauses_and_deletions_follow(tmp_path):
    with pair(tmp_path) as clusters:
        source, target = clusters.source, clusters.target
        Queue.create([source], QUEUE)
        for name in ["changed", "deleted", "paused"]:
            source.call("PUT", path(name), {"cron": "0 0 29 2 *", "tz": "Europe/Berlin", "value": "old"})
        with clusters.running():
            eventually("the copies", lambda: all(described(target, name) for name in ["changed", "deleted", "paused"]))
        source.call("PUT", path("changed"), {"cron": "0 0 29 2 *", "value": "new"})
        source.call("DELETE", path("deleted"))
        source.call("POST", f"{path('paused')}/pause")
        assert clusters.run("verify", status=1).stdout.count("the schedule `") == 3
        with clusters.running():
            clusters.run("verify")
        clusters.promote()
        listed = target.get(f"queues/{QUEUE}/schedules")["schedules"]
        assert [(schedule["name"], schedule["value"]) for schedule in listed] == [("changed", "new"), ("paused", "old")]
        assert [pause_of(target, "changed"), pause_of(target, "paused")] == [None, "requested"]


@contextlib.contextmanager
def sending(queue):
    is_over = threading.Event()

    def send():
        while not is_over.wait(0.05):
            queue.send("by hand")

    with ThreadPoolExecutor(1) as pool:
        sender = pool.submit(send)
        try:
            yield
        finally:
            is_over.set()
        sender.result()


def test_a_promotion_that_fails_names_the_schedules_that_it_has_stopped(tmp_path):
    with pair(tmp_path) as clusters:
        queue = begin([clusters.source])
        with clusters.running():
            await_copy(clusters)
        with sending(queue):
            error = clusters.run("promote", "--yes", "--quiet-time", "2s", status=1).stderr
        assert "`reports` still gets records" in error
        assert "has stopped the schedule `often` of `reports`" in error and "queue schedule resume" in error
        clusters.promote()
        await_new_jobs(clusters.target)
        assert due_times(clusters.target)


def test_a_promotion_without_the_right_to_write_changes_nothing(tmp_path):
    with cluster(tmp_path / "source", logins=True) as [source], cluster(tmp_path / "target") as [target]:
        begin([source])
        source.call("PUT", "users/reader", {"password": ADMIN[1]})
        for kind, operation in [(kind, it) for kind in ["topic", "group"] for it in ["read", "describe_configs"]]:
            rule = {"principal": "User:reader", "host": "*", "pattern": "literal", "permission": "allow"}
            source.call("POST", "acls", rule | {"operation": operation, "resource_type": kind, "name": "*"})
        login = ["--security=sasl_plaintext", "--user=reader", f"--password-file={tmp_path / 'source/password'}"]
        clusters = Pair(source, target, [*login, "--no-schemas"])
        with clusters.running():
            await_copy(clusters)
        assert "give this user the right to write" in clusters.promote(status=1).stderr
        assert pause_of(source) is None
        source.call("POST", f"{path()}/pause")
        clusters.promote()
        assert pause_of(target) == "requested"


def check_restored(node, stored):
    """`stored` has the due times of the jobs from before the restore point."""

    def reminders():
        return [it for it in node.get("cluster")["reminders"] if "queue schedule resume" in it["next_step"]]

    assert pause_of(node) == "restored"
    eventually("the reminder", reminders)
    kept = due_times(node)
    assert kept[: len(stored)] == stored
    resumed = time.time() * 1000
    node.run("queue", "schedule", "resume", QUEUE, "often")
    await_new_jobs(node)
    assert due_times(node)[len(kept)] > resumed
    eventually("the end of the reminder", lambda: not reminders())


def test_a_restored_queue_has_its_schedules_paused(tmp_path):
    with cluster(tmp_path, flags=Backup(tmp_path).flags()) as [node]:
        begin([node])
        await_new_jobs(node)
        stored = due_times(node)
        node.run("backup", "now")
        node.run("queue", "delete", QUEUE, "--yes")
        node.run("topic", "restore", QUEUE)
        check_restored(node, stored)


def test_a_restored_cluster_has_its_schedules_paused(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path / "lost", flags=backup.flags()) as [node]:
        begin([node])
        await_new_jobs(node)
        stored = due_times(node)
        node.run("backup", "now")
    with restored(backup, tmp_path) as ([node], _):
        check_restored(node, stored)


def test_a_killed_leader_loses_and_repeats_no_due_time(tmp_path):
    with cluster(tmp_path, 3) as nodes:
        queue = begin(nodes)
        first = await_new_jobs(nodes[0])
        for _ in range(2):
            leader = nodes[queue.leaders()[0] - 1]
            leader.kill()
            await_new_jobs(next(node for node in nodes if node is not leader), 2)
            leader.start().ready()
        last = await_new_jobs(nodes[0])
        start, end = first["last_run"]["due"], last["last_run"]["due"]
        jobs = [due for due in due_times(nodes[0]) if start < due <= end]
        assert len(jobs) + last["skipped"] - first["skipped"] == (end - start) // 1000


@contextlib.contextmanager
def node_with_clock(directory):
    """Also yields a function that sets the offset of its wall clock, and waits until the node has that time."""
    node, clock = Node(directory / "node"), directory / "clock"
    [library] = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    variables = {"LD_PRELOAD": library, "FAKETIME_TIMESTAMP_FILE": str(clock), "FAKETIME_CACHE_DURATION": "1"}

    def set_clock(hours):
        (directory / "clock.new").write_text(f"{hours:+}h")
        (directory / "clock.new").rename(clock)

        def has_time():
            soon = node.call("POST", f"{path()}/preview", {"every": 1, "value": "build"})["next"][0]
            return abs(soon - time.time() * 1000 - hours * HOUR_MS) < HOUR_MS / 2

        eventually("the new time", has_time)

    clock.write_text("+0")
    with supervised(node):
        places = ["--data-dir", node.directory / "data", "--listen", node.kafka]
        node.start_with(places, {**os.environ, **variables, "FAKETIME_DONT_FAKE_MONOTONIC": "1"}).ready()
        yield node, set_clock


@pytest.mark.parametrize("hours", [2, -2, 30 * 24])
def test_a_clock_that_jumps_and_returns_repeats_nothing_and_silences_no_schedule(tmp_path, hours):
    with node_with_clock(tmp_path) as (node, set_clock):
        begin([node])
        await_new_jobs(node, 2)
        set_clock(hours)
        if hours > 0:
            await_run(node, lambda due: due > time.time() * 1000 + HOUR_MS)
        set_clock(0)
        returned = time.time() * 1000
        await_run(node, lambda due: returned < due < returned + HOUR_MS)
        assert due_times(node)
