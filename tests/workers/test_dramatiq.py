"""Dramatiq with the broker for laminarmq."""

import contextlib
import os
import subprocess
import threading

import dramatiq
import pytest
from dramatiq.middleware import Pipelines, Retries
from laminarmq_dramatiq import LaminarmqBroker

from tests.harness.queues import Queue
from tests.harness.waiting import eventually
from tests.workers.python_workers import Relay, letter, python


@pytest.fixture(autouse=True)
def short_polls(monkeypatch):
    """Each stop of a worker waits for its poll."""
    monkeypatch.setattr("laminarmq_worker._receiver.POLL_SECONDS", 0.05)


@pytest.fixture
def queue(node, request):
    return Queue(node, request.node.name)


def actor(url, queue, function, **options):
    broker = LaminarmqBroker(url, middleware=[Pipelines(), Retries()])
    return dramatiq.actor(function, broker=broker, queue_name=queue.name, **options)


@contextlib.contextmanager
def working(actor):
    worker = dramatiq.Worker(actor.broker, worker_threads=1, worker_timeout=20)
    worker.start()
    try:
        yield worker
    finally:
        worker.stop()


def test_a_message_is_retried_and_becomes_a_dead_letter_with_its_trace(node, queue):
    runs = []

    def mail(address):
        runs.append(address)
        if not address:
            raise ValueError("no address")

    mail = actor(node.url, queue, mail, max_retries=2, min_backoff=1)
    with working(mail):
        mail.send("ada")
        mail.send("")
        mail.broker.join(queue.name, timeout=60_000)
    assert runs == ["ada", "", "", ""]
    detail = letter(queue)["detail"]
    assert "in mail" in detail and "ValueError: no address" in detail
    mail.broker.flush_all()
    queue.dead_letters.reaches()


def test_delays_and_retries_wait_at_the_broker(node, queue):
    def later():
        raise dramatiq.Retry(delay=3_600_000)

    later = actor(node.url, queue, later)
    later.send_with_options(delay=30 * 86_400_000)
    later.send()
    with working(later):
        queue.reaches(delayed=2)
    with pytest.raises(dramatiq.QueueJoinTimeout):
        later.broker.join(queue.name, timeout=0)
    later.broker.flush(queue.name)
    later.broker.join(queue.name, timeout=60_000)


def test_a_message_whose_retry_cannot_be_sent_is_not_lost(node, queue):
    def later():
        raise dramatiq.Retry(delay=3_600_000)

    Queue.create([node], queue.name, max_delay=1, max_deliveries=2)
    later = actor(node.url, queue, later)
    later.send()
    with working(later):
        assert "--max-delay" in letter(queue)["detail"]


def test_prefetched_messages_keep_their_leases_and_go_back(node, queue):
    Queue.create([node], queue.name, lease=1)
    started, done = threading.Event(), threading.Event()

    def block():
        started.set()
        done.wait(60)

    with Relay(node) as relay:
        block = actor(relay.url, queue, block)
        block.send(), block.send()
        with working(block) as worker:
            started.wait(60)
            eventually("three extensions", lambda: relay.requests.count(f"/v1/{queue.path}/outcomes") >= 3)
            queue.reaches(held=2)
            worker.workers[0].stop()
            done.set()
    queue.reaches(ready=1)
    assert queue.take(1)[0]["deliveries"] == 1


@pytest.mark.slow
def test_a_paused_worker_resumes_and_rejects_other_jobs(node, queue):
    runs = []
    note = actor(node.url, queue, lambda word: runs.append(word), actor_name="note")
    with working(note) as worker:
        note.send("a")
        worker.pause()
        note.send("b")
        queue.send("not JSON")
        worker.resume()
        note.broker.join(queue.name, timeout=60_000)
    assert sorted(runs) == ["a", "b"]
    assert "DecodeError" in letter(queue)["detail"]


@pytest.mark.slow
@pytest.mark.parametrize("status", [401, 403])
def test_the_command_fails_if_its_login_or_a_right_is_wrong(node, tmp_path, status):
    (tmp_path / "actors.py").write_text(
        "import dramatiq, laminarmq_dramatiq\n"
        "dramatiq.set_broker(laminarmq_dramatiq.LaminarmqBroker())\n"
        "for name in 'ab':\n"
        "    dramatiq.actor(print, actor_name=name, queue_name=name)\n"
    )
    with Relay(node, lambda path: status) as relay:
        arguments = ["-m", "dramatiq", "actors", "--path", tmp_path, "--processes", "2"]
        with python(*arguments, env=os.environ | {"LAMINARMQ_URL": relay.url}, stderr=subprocess.PIPE, text=True) as command:
            log = command.communicate(timeout=60)[1]
    assert command.returncode == 1 and f"({status})" in log and "Killing" not in log
