"""`send` and `Worker` of the Python package."""

import asyncio
import os
import pickle
import signal
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from queue import SimpleQueue
from urllib.parse import parse_qs, quote, urlsplit

import pytest
from laminarmq_worker import BrokerError, Client, ConfigurationError, Postpone, Reject, TlsError, UnavailableError, Worker

from tests.harness.clusters import cluster
from tests.harness.credentials import Certificate
from tests.harness.nodes import ADMIN, reserved_port
from tests.harness.queues import Queue
from tests.harness.records import values
from tests.harness.waiting import eventually
from tests.workers.python_workers import Relay, letter, python, running


@pytest.fixture(autouse=True)
def short_polls(monkeypatch):
    """Each stop of a worker waits for its poll."""
    monkeypatch.setattr("laminarmq_worker._receiver.POLL_SECONDS", 0.05)


@pytest.fixture
def queue(node, request):
    return Queue.create([node], request.node.originalname, max_deliveries=2)


@pytest.fixture
def client(node):
    return Client(node.url)


def test_values_keys_and_headers_reach_the_handler(queue, client):
    client.send(queue.name, b"\xff\n", key=b"\xfe", headers={"a": "ä", "b": b"\xfd"})
    client.send(queue.name, 'text "ä"\n', key="k")
    client.send(queue.name, {"n": [1, None]})
    jobs = []
    with running(Worker(queue.name, jobs.append, client=client)):
        queue.reaches()
    assert (jobs[0].value, jobs[0].key, jobs[0].headers) == (b"\xff\n", b"\xfe", {"a": "ä".encode(), "b": b"\xfd"})
    assert (jobs[1].text(), jobs[1].key, jobs[1].queue, jobs[1].deliveries) == ('text "ä"\n', b"k", queue.name, 1)
    assert jobs[2].json() == {"n": [1, None]}


def test_delays_and_ids_are_left_to_the_broker(queue, client):
    client.send(queue.name, "a", delay=timedelta(hours=1))
    client.send(queue.name, "b", at=datetime.now(UTC) + timedelta(hours=1))
    assert [client.send(queue.name, "c", id="a&b").duplicate for _ in range(2)] == [False, True]
    queue.reaches(ready=1, delayed=2)
    with pytest.raises(BrokerError, match="--max-delay"):
        client.send(queue.name, "d", delay=timedelta(days=8))
    with pytest.raises(TypeError, match="dealy"):
        client.send(queue.name, "e", dealy=1)


def test_a_rejected_send_has_the_status_and_the_code(client):
    with pytest.raises(BrokerError) as raised:
        client.send("no/such?queue", "a")
    error = pickle.loads(pickle.dumps(raised.value))
    assert (error.status, error.code, error.may_be_stored) == (404, "unknown_queue", False)


def test_a_send_whose_response_is_lost_stores_one_job(node, queue):
    faults = iter(["lose", 502])
    with reserved_port() as dead, Relay(node, lambda path: next(faults, None)) as relay:
        sent = Client(f"http://127.0.0.1:{dead.getsockname()[1]}, {relay.url}").send(queue.name, "once")
    assert (len(relay.requests) >= 2, sent.offset, values(queue.peek())) == (True, 0, ["once"])


def test_a_timeout_reports_whether_the_job_may_be_stored(node, queue):
    with reserved_port() as dead, pytest.raises(UnavailableError) as raised:
        Client(f"127.0.0.1:{dead.getsockname()[1]}", timeout=0.05).send(queue.name, "a")
    assert not raised.value.may_be_stored
    faults = iter(["lose"])
    with Relay(node, lambda path: next(faults, 400)) as relay, pytest.raises(BrokerError) as raised:
        Client(relay.url).send(queue.name, "a")
    assert raised.value.may_be_stored


def test_a_job_that_is_too_large_is_rejected_at_once(queue, client):
    with pytest.raises(BrokerError) as raised:
        client.send(queue.name, "a" * 20_000_000)
    assert (raised.value.status, raised.value.may_be_stored, client.send(queue.name, "b").offset) == (413, False, 0)


def test_a_connection_that_the_node_has_closed_is_not_used(tmp_path):
    with cluster(tmp_path) as [node]:
        Queue.create([node], "mails")
        client = Client(node.url)
        client.send("mails", "a")
        node.kill()
        client._nodes.timeout = 0.05
        with pytest.raises(UnavailableError) as raised:
            client.send("mails", "b")
    assert not raised.value.may_be_stored


def test_threads_reuse_a_few_producer_names(node, queue):
    with Relay(node) as relay, ThreadPoolExecutor(4) as threads:
        client = Client(relay.url)
        list(threads.map(lambda number: client.send(queue.name, number), range(40)))
    queue.reaches(ready=40)
    assert len({parse_qs(urlsplit(path).query)["producer"][0] for path in relay.requests}) <= 4


def test_a_forked_process_has_its_own_producer_names(node, queue):
    script = "import os, sys, laminarmq_worker as l; q = sys.argv[1]; l.send(q, 1); os.fork() and os.wait(); l.send(q, 2)"
    with python("-c", script, queue.name, env=os.environ | {"LAMINARMQ_URL": node.url}) as process:
        assert process.wait(60) == 0
    assert values(queue.peek()) == ["1", "2", "2"]


def test_an_exception_releases_the_job_with_its_trace(queue, client):
    def explode(job):
        raise ValueError(f"delivery {job.deliveries} \udc80" + "😀" * 300_000 + "the end")

    queue.send("a")
    with running(Worker(queue.name, explode, client=client)):
        detail = letter(queue)["detail"]
    assert "in explode" in detail and "ValueError: delivery 2" in detail and "the end" in detail


def test_an_async_handler_runs_and_can_postpone_and_reject(queue, client):
    deliveries = []

    async def handle(job):
        await asyncio.sleep(0)
        deliveries.append(job.deliveries)
        raise Postpone(0) if len(deliveries) < 4 else Reject("no address")

    queue.send("a")
    with running(Worker(queue.name, lambda job: handle(job), client=client)):
        assert "no address" in letter(queue)["detail"]
    assert deliveries == [1, 1, 1, 1]


def test_a_generator_is_not_accepted(queue, client):
    async def handle(job):
        yield

    queue.send("a")
    with running(Worker(queue.name, handle, client=client)):
        assert "generator" in letter(queue)["detail"]


def test_a_lease_is_extended_while_the_handler_runs(node):
    queue = Queue.create([node], "python-extended", lease=1)
    queue.send("a")
    done = threading.Event()
    with Relay(node) as relay, running(Worker(queue.name, lambda job: done.wait(60), client=Client(relay.url))):
        eventually("four extensions", lambda: relay.requests.count(f"/v1/{queue.path}/outcomes") >= 4)
        queue.reaches(held=1)
        done.set()
        queue.reaches()


def test_outcomes_are_repeated_and_stale_ones_are_harmless(node, queue):
    faults = iter([503, "lose"])
    jobs = []
    queue.send("a", "b")
    with Relay(node, lambda path: next(faults, None) if path.endswith("/outcomes") else None) as relay:
        with running(Worker(queue.name, jobs.append, client=Client(relay.url))):
            queue.reaches()
    assert [job.text() for job in jobs] == ["a", "b"]


def test_a_worker_leaves_a_node_that_cannot_store_its_outcome(node, queue):
    queue.send("a")
    with Relay(node, lambda path: "cut off" if path.endswith("/outcomes") else None) as relay:
        with running(Worker(queue.name, lambda job: None, client=Client([relay.url, node.url]))):
            queue.reaches()


def test_a_worker_takes_no_jobs_while_its_outcomes_fail(node, queue):
    is_repaired, jobs = threading.Event(), []

    def failed_reports():
        return relay.requests.count(f"/v1/{queue.path}/outcomes")

    queue.send("a")
    with Relay(node, lambda path: "cut off" if path.endswith("/outcomes") and not is_repaired.is_set() else None) as relay:
        with running(Worker(queue.name, jobs.append, client=Client(relay.url))):
            eventually("a second attempt", lambda: failed_reports() >= 2)
            queue.send(*"bcdefgh")
            before = failed_reports()
            eventually("further attempts", lambda: failed_reports() >= before + 2)
            # A poll may have been in flight.
            assert len(jobs) <= 2
            is_repaired.set()
            queue.reaches()


def test_a_stop_returns_the_jobs_of_a_poll_in_flight(node, queue):
    polling, stopped, jobs = threading.Event(), threading.Event(), []

    def hold_poll(path):
        polling.set()
        stopped.wait(60)

    queue.send("a", "b")
    with Relay(node, hold_poll) as relay:
        worker = Worker(queue.name, jobs.append, concurrency=2, client=Client(relay.url))
        with running(worker):
            polling.wait(60)
            worker.stop()
            stopped.set()
    assert any(path.endswith("/outcomes") for path in relay.requests)
    assert (jobs, [job["deliveries"] for job in queue.take(2)]) == ([], [1, 1])


def test_sigterm_lets_the_running_job_finish(node, queue):
    queue.send("a", "b")
    script = "import sys, laminarmq_worker as l; l.Worker(sys.argv[1], lambda job: (print(flush=True), sys.stdin.read())).run()"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with python("-c", script, queue.name, env=os.environ | {"LAMINARMQ_URL": node.url}, **pipes) as process:
        process.stdout.readline()
        queue.reaches(ready=1, held=1)
        process.send_signal(signal.SIGTERM)
        eventually("the handling of the signal", lambda: not catches_sigterm(process))
        process.stdin.close()
        assert process.wait(60) == 0
    assert [(job["value"], job["deliveries"]) for job in queue.take(1)] == [("b", 1)]


def catches_sigterm(process):
    with open(f"/proc/{process.pid}/status") as status:
        return int(status.read().split("SigCgt:")[1].split()[0], 16) >> (signal.SIGTERM - 1) & 1


def test_a_worker_waits_for_its_queues_and_keeps_their_order(node, queue, client, caplog):
    queue.send("late")
    jobs = SimpleQueue()
    with running(Worker(["python-urgent", queue.name], jobs.put, client=client)):
        eventually("a warning", lambda: "python-urgent" in caplog.text)
        Queue.create([node], "python-urgent")
        assert jobs.get(timeout=60).text() == "late"
    assert caplog.text.count("keeps trying") == 1


def test_a_login_comes_from_the_url_or_a_file(tmp_path, monkeypatch):
    with cluster(tmp_path, logins=True) as [node]:
        queue = Queue.create([node], "mails")
        Client(f"http://admin:{quote(ADMIN[1])}@{node.http}").send("mails", "a")
        (tmp_path / "secret").write_text("wrong")
        monkeypatch.setenv("LAMINARMQ_USER", "admin")
        monkeypatch.setenv("LAMINARMQ_PASSWORD_FILE", str(tmp_path / "secret"))
        client = Client(node.url)
        with pytest.raises(BrokerError, match="401"):
            Worker("mails", print, client=client).run()
        (tmp_path / "secret").write_bytes(f"\ufeff{ADMIN[1]}\r\n".encode())
        client.send("mails", "b")
        (tmp_path / "secret").write_text(f"{ADMIN[1]}\r\n", "utf-16")
        Client(node.url).send("mails", "c")
        queue.reaches(ready=3)


def test_tls_is_verified_and_never_dropped(node, tmp_path):
    authority = Certificate(tmp_path, "authority")
    admin = authority.issue("admin")
    flags = [*authority.issue("broker").server_flags(), *authority.login_flags()]
    with cluster(tmp_path, flags=flags, certificate=admin.context()) as [secured]:
        Queue.create([secured], "mails")
        assert Client(secured.http, ca=authority.pem, cert=admin.both).send("mails", "a").offset == 0
        for url in (secured.http, node.http):
            with pytest.raises(TlsError):
                Worker("mails", print, client=Client(url, ca=Certificate(tmp_path, "other").pem)).run()
    with pytest.raises(ConfigurationError, match="https"):
        Client(node.url, ca=authority.pem)


@pytest.mark.parametrize("url", ["ftp://a:secret@127.0.0.1", "http://a:secret/@127.0.0.1", "http://a:secret,b@127.0.0.1", ","])
def test_an_invalid_url_is_not_repeated(url):
    with pytest.raises(ConfigurationError) as raised:
        Client(url)
    assert "secret" not in str(raised.value) and not raised.value.__context__


@pytest.mark.slow
def test_a_worker_leaves_a_frozen_node(tmp_path):
    with cluster(tmp_path, 3) as nodes:
        queue = Queue.create(nodes[::-1], "mails", lease=6, max_deliveries=100)
        client, jobs = Client([node.url for node in nodes]), set()
        with running(Worker("mails", lambda job: jobs.add(job.json()), concurrency=4, client=client)):
            for number in range(20):
                if number == 10:
                    nodes[0].process.send_signal(signal.SIGSTOP)
                client.send("mails", number)
            queue.reaches()
        assert jobs == set(range(20))
