"""Celery with the transport for laminarmq."""

import json
import os
import re
import signal
from datetime import UTC, datetime, timedelta
from unittest.mock import Mock
from urllib.parse import quote

import laminarmq_celery
import pytest
from celery import Celery, chain, group, signals
from kombu import Exchange
from kombu import Queue as CeleryQueue
from kombu.exceptions import OperationalError

from tests.harness.clusters import cluster
from tests.harness.credentials import Certificate
from tests.harness.nodes import ADMIN, reserved_port
from tests.harness.queues import Queue
from tests.harness.waiting import eventually
from tests.workers.python_workers import Relay, letter, lines, python

slow = pytest.mark.slow


class Site:
    """An application with its own queue."""

    def __init__(self, node, name, directory):
        self.node, self.queue, self.directory = node, Queue(node, name), directory
        self.settings = {"broker_url": f"laminarmq://{node.http}", "task_default_queue": name}
        self.app = Celery(set_as_current=False, changes=dict(self.settings))

    def send(self, task, *arguments, **options):
        self.app.send_task(task, arguments, **options)

    def notes(self):
        return lines(self.directory / "notes")

    def noted(self, *notes):
        eventually(f"the notes {notes}", lambda: sorted(self.notes()) == sorted(notes))

    def worker(self, pool="prefork", **settings):
        variables = os.environ | {"TASKS_SETTINGS": json.dumps(self.settings | settings), "TASKS_DIRECTORY": str(self.directory)}
        arguments = ["-m", "celery", "-A", "celery_tasks", "worker", "--pool", pool, "--concurrency", "1"]
        return python(*arguments, env=variables)


@pytest.fixture
def site(node, request, tmp_path):
    site = Site(node, "celery." + re.sub(r"\W", "-", request.node.name), tmp_path)
    with site.app:
        yield site


@pytest.mark.parametrize("pool", ["prefork", pytest.param("threads", marks=slow), pytest.param("solo", marks=slow)])
def test_tasks_retries_chains_groups_and_failures(site, pool):
    note = lambda word: site.app.signature("note", [word])  # noqa: E731
    site.send("note", "later", countdown=3600)
    site.send("flaky")
    site.send("explode")
    chain(note("a"), note("b")).delay()
    group(note("c"), note("d")).delay()
    with site.worker(pool):
        site.noted("try 0", "try 1", "a", "a b", "c", "d")
        detail = letter(site.queue)["detail"]
        site.queue.reaches(delayed=1)
    assert "in explode" in detail and "ValueError: no address" in detail
    # Each of the two retries is a new job.
    assert len(site.node.read(f"topics/{site.queue.name}/records", offset="start")) == 9


@pytest.mark.parametrize("pool", ["prefork", *(pytest.param(pool, marks=slow) for pool in ("threads", "solo", "gevent"))])
def test_prefetched_tasks_keep_their_leases_and_go_back(site, pool):
    Queue.create([site.node], site.queue.name, lease=1)
    # As many as the worker prefetches, so that it cannot receive one again after a stall of the machine.
    for word in "abcd":
        site.send("block", word, expires=3600)
    with Relay(site.node) as relay, site.worker(pool, broker_url=relay.url.replace("http", "laminarmq")) as worker:
        site.noted("a")
        eventually("three extensions", lambda: relay.requests.count(f"/v1/{site.queue.path}/outcomes") >= 3)
        site.queue.reaches(held=4)
        worker.terminate()
        site.queue.reaches(held=1, ready=3)
        (site.directory / "go").touch()
        assert worker.wait(60) == 0
    assert site.notes() == ["a"]
    site.queue.reaches(ready=3)
    assert [job["deliveries"] for job in site.queue.take(3)] == [1] * 3


@slow
@pytest.mark.parametrize("pool", ["prefork", "threads"])
def test_a_soft_shutdown_returns_prefetched_tasks_and_keeps_a_success(site, pool):
    for word in "abcd":
        site.send("block", word)
    with site.worker(pool, worker_soft_shutdown_timeout=10) as worker:
        site.noted("a")
        site.queue.reaches(held=4)
        worker.send_signal(signal.SIGQUIT)
        site.queue.reaches(held=1, ready=3)
        (site.directory / "go").touch()
        worker.wait(60)
    assert site.notes() == ["a"]
    site.queue.reaches(ready=3)


@slow
def test_a_task_that_kills_its_process_becomes_a_dead_letter(site):
    Queue.create([site.node], site.queue.name, max_deliveries=2)
    site.send("die")
    with site.worker():
        assert "WorkerLostError" in letter(site.queue)["detail"]
    assert site.notes() == ["dying", "dying"]


@slow
def test_a_killed_worker_loses_no_task(site):
    Queue.create([site.node], site.queue.name, lease=1, max_deliveries=100)
    site.send("block", "a")
    with site.worker():
        site.noted("a")
    site.queue.reaches(ready=1)


@slow
@pytest.mark.parametrize("pool", ["prefork", "gevent"])
def test_a_cold_shutdown_loses_no_task(site, pool):
    site.send("block", "a")
    site.send("block", "b")
    with site.worker(pool) as worker:
        site.noted("a")
        site.queue.reaches(held=2)
        worker.send_signal(signal.SIGQUIT)
        worker.wait(60)
    site.queue.reaches(ready=2)


@slow
def test_a_retry_that_cannot_be_sent_is_left_to_the_queue(site):
    Queue.create([site.node], site.queue.name, order="key", max_deliveries=2)
    site.send("flaky", 1)
    with site.worker():
        assert "takes no delayed jobs" in letter(site.queue)["detail"]
    assert site.notes() == ["try 0", "try 0"]


@slow
def test_a_task_that_kills_its_worker_takes_no_prefetched_one_with_it(site):
    Queue.create([site.node], site.queue.name, max_deliveries=3)
    site.send("block", "a")
    site.send("note", "b")
    for _ in range(2):
        site.queue.finish_all(site.queue.take(2), "release")
    with site.worker("solo"):
        site.noted("a")
        eventually("the return of the other task", lambda: site.queue.describe()["held"] == 1)


@slow
def test_a_worker_creates_its_queues_and_rejects_what_it_cannot_run(site):
    other = Queue(site.node, "celery-other")
    with site.worker("solo", task_queues={site.queue.name: {}, other.name: {}}):
        eventually("the queues", lambda: all(it.node.send("GET", f"/v1/{it.path}").status == 200 for it in (site.queue, other)))
        other.send("not JSON")
        site.send("unknown")
        assert "JSONDecodeError" in letter(other)["detail"]
        assert "'unknown'" in str(letter(site.queue))


@slow
def test_a_retry_waits_at_the_broker_in_the_queue_of_its_task(site):
    routed = CeleryQueue(site.queue.name, Exchange("tasks", "topic"), "mail.#")
    site.send("flaky", 3600, queue=routed, exchange="tasks", routing_key="mail.welcome")
    with site.worker("solo"):
        site.noted("try 0")
        site.queue.reaches(delayed=1)


@slow
def test_a_time_limit_makes_a_dead_letter_and_an_expected_error_does_not(site):
    site.send("expected")
    site.send("block", "a", time_limit=1)
    with site.worker():
        assert "TimeLimitExceeded" in str(letter(site.queue))
        site.queue.reaches()
    site.queue.dead_letters.reaches(ready=1)


@slow
def test_a_consumer_works_without_an_event_loop(site):
    site.send("note", "a")
    messages = []
    with site.app.connection_for_read() as connection:
        with connection.Consumer([CeleryQueue(site.queue.name)], on_message=messages.append):
            connection.drain_events(timeout=60)
            messages[0].ack()
    assert messages[0].headers["task"] == "note"
    site.queue.reaches()


@slow
def test_a_task_is_stored_as_text_unless_it_is_binary(site):
    site.send("note", "Grüße")
    site.send("note", "packed", compression="gzip")
    assert json.loads(json.loads(site.queue.peek()[0]["value"])["body"])[0] == ["Grüße"]
    with site.worker("solo"):
        site.noted("Grüße", "packed")


def test_delays_exceed_the_default_limit_or_name_it(site):
    site.send("note", eta=datetime.now(UTC) + timedelta(days=300))
    site.queue.reaches(delayed=1)
    with pytest.raises(OperationalError, match="--max-delay"):
        site.send("note", countdown=400 * 86_400)
    assert site.app.control.purge() == 1


def test_what_cannot_work_fails_clearly(site, caplog):
    with pytest.raises(laminarmq_celery.UnsupportedError, match="remote control"):
        site.app.control.revoke("id")
    with pytest.raises(laminarmq_celery.UnsupportedError, match="remote control"):
        site.app.control.ping()
    with pytest.raises(laminarmq_celery.UnsupportedError, match="no queue"):
        site.send("note", exchange="unbound", routing_key="a")
    with Celery(set_as_current=False, backend="rpc://", changes=dict(site.settings)) as app:
        with pytest.raises(laminarmq_celery.UnsupportedError, match="rpc://"):
            app.send_task("note")
    site.send("note", priority=5)
    assert "ignores the priority" in caplog.text


@pytest.mark.parametrize(
    ("settings", "is_late"),
    [
        ({"CELERY_BROKER_URL": "laminarmq://127.0.0.1:1"}, True),
        ({"CELERY_BROKER_URL": "laminarmq://127.0.0.1:1", "CELERY_TASK_ACKS_LATE": False}, False),
        ({"CELERY_BROKER_URL": "memory://"}, False),
    ],
)
def test_safe_defaults_yield_to_explicit_settings(settings, is_late):
    def nothing():
        pass

    app = Celery(set_as_current=False)
    app.config_from_object(settings | {"CELERY_TASK_ANNOTATIONS": {"annotated": {"acks_late": False}}}, namespace="CELERY")
    base = type("Early", (app.Task,), {"acks_late": False})
    options = {"plain": {}, "decorated": {"acks_late": False}, "derived": {"base": base}, "annotated": {}}
    tasks = [app.task(nothing, name=name, shared=False, **more) for name, more in options.items()]
    app.finalize()
    signals.worker_init.send(sender=Mock(app=app, task_events=False))
    assert [task.acks_late for task in tasks] == [is_late, False, False, False]
    assert bool(tasks[0].reject_on_worker_lost) == settings["CELERY_BROKER_URL"].startswith("laminarmq")


@pytest.mark.parametrize("separator", [";laminarmq://", ","])
def test_a_send_moves_on_to_the_next_node(site, separator):
    with reserved_port() as dead:
        site.app.conf.broker_url = f"laminarmq://127.0.0.1:{dead.getsockname()[1]}{separator}{site.node.http}"
        site.send("note")
    site.queue.reaches(ready=1)


def test_ensure_connection_needs_a_node(site):
    site.app.connection().ensure_connection(max_retries=0).release()
    with reserved_port() as dead, site.app.connection(f"laminarmq://127.0.0.1:{dead.getsockname()[1]}") as connection:
        with pytest.raises(OperationalError, match="cannot connect at 127.0.0.1"):
            connection.ensure_connection(max_retries=0)


@slow
def test_the_first_send_outlasts_celerys_own_attempts_to_connect(site):
    faults = iter([503] * 6)
    with Relay(site.node, lambda path: next(faults, None)) as relay:
        site.app.conf.broker_url = relay.url.replace("http", "laminarmq")
        site.send("note")
    site.queue.reaches(ready=1)


@slow
def test_a_user_without_the_right_to_create_works_over_tls(tmp_path):
    (tmp_path / "password").write_text(ADMIN[1])
    authority = Certificate(tmp_path, "authority")
    admin, broker = authority.issue("admin"), authority.issue("broker")
    flags = [*broker.server_flags(), "--admin-password-file", tmp_path / "password"]
    flags[1] = "sasl_ssl"
    with cluster(tmp_path, flags=flags, certificate=admin.context(), is_awaited=False) as [node]:
        login = ["--user", "admin", "--password-file", tmp_path / "password", "--tls-ca", authority.pem]
        (tmp_path / "shop").write_text("p@ss/word, of shop")
        node.run("queue", "create", "celery", *login)
        node.run("user", "create", "shop", "--new-password-file", tmp_path / "shop", *login)
        node.run(
            "acl", "create", "--principal", "shop", "--produce", "--consume", "--topic", "celery", "--group", "celery", *login
        )
        site = Site(node, "celery", tmp_path)
        url = f"laminarmqs://shop:{quote('p@ss/word, of shop', safe='')}@{node.http}"
        site.settings |= {"broker_url": url, "broker_use_ssl": {"ca_certs": str(authority.pem)}}
        site.app.conf.update(site.settings)
        assert site.app.connection_for_write().as_uri() == f"laminarmqs://shop:**@{node.http}"
        site.send("note", "a")
        node.run("acl", "create", "--principal", "shop", "--operation", "write", "--topic", "other", *login)
        with pytest.raises(OperationalError, match="create the missing queue 'other'.*403"):
            site.send("note", queue="other")
        with site.worker("solo"):
            site.noted("a")
        wrong = f"laminarmqs://shop:wrong@{node.http}"
        with pytest.raises(OperationalError, match="401"):
            site.app.connection(wrong).ensure_connection()
        with site.worker("solo", broker_url=wrong) as worker:
            assert worker.wait(60) != 0
