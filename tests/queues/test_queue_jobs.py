"""Single jobs, ids, pauses, reasons and partitioners, over HTTP, the command line and Kafka's protocol."""

import json
import random
import signal
import subprocess
import zlib

import pytest
from confluent_kafka import KafkaError, Producer, ShareConsumer
from confluent_kafka.admin import AdminClient, ConfigResource

from tests.harness.clusters import cluster, healthy
from tests.harness.nodes import kafka_settings
from tests.harness.programs import BINARY
from tests.harness.queues import Queue
from tests.harness.records import values
from tests.harness.waiting import eventually


def produce(queue, jobs, **settings):
    """Returns the error code of each job, or None."""
    producer, codes = Producer(kafka_settings(queue.node) | settings), []
    for job in jobs:
        producer.produce(queue.name, **job, on_delivery=lambda error, _: codes.append(error and error.code()))
    assert producer.flush(60) == 0
    return codes


def command(queue, verb, *words, **options):
    return queue.node.run("queue", verb, queue.name, *words, **options)


def test_a_delayed_job_is_shown_run_and_cancelled(node):
    queue = Queue.create([node], "single")
    queue.send("first", "second", delay=3600)
    shown = node.get(f"{queue.path}/jobs/0-1")
    assert (shown["state"], shown["deliveries"], shown["record"]["value"]) == ("delayed", 0, "second")
    assert json.loads(command(queue, "job", "0-1", "--json").stdout)["due_ms"] == shown["due"]
    command(queue, "cancel", "0-0")
    assert "finished" in command(queue, "run-now", "0-0", status=1).stderr
    queue.post("jobs/0-1/run")
    assert values(queue.take(1)) == ["second"]
    assert [node.send("DELETE", f"/v1/{queue.path}/jobs/{job}").status for job in ["0-1", "0-2", "1-0"]] == [409, 404, 404]
    queue.reaches(held=1)


@pytest.mark.parametrize("skew", ["-1h", "+1h"])
def test_a_delay_counts_from_the_clock_of_the_broker(node, skew):
    queue = Queue.create([node], f"skewed-{skew.replace('+', 'fast')}", max_delay=600)
    queue.send("before", delay=300)
    sender = ["env", "FAKETIME_DONT_FAKE_MONOTONIC=1", "faketime", "-m", "-f", skew, BINARY]
    subprocess.run([*sender, "queue", "send", queue.name, "-b", node.kafka, "--value", "job", "--delay", "5m"], check=True)
    queue.send("after", delay=400)
    before, job, after = (node.get(f"{queue.path}/jobs/0-{offset}")["due"] for offset in range(3))
    assert before <= job <= after


def test_a_dead_letter_keeps_its_reason_and_returns_alone(node):
    queue = Queue.create([node], "reasons", max_deliveries=1)
    queue.send("first", id="one")
    queue.send("second")
    command(queue, "work", "-n", "3", "--postpone", "0s", "--", "sh", "-c", "exit 75")
    queue.finish(queue.take(1)[0], "reject", reason="no such user")
    command(queue, "work", "-n", "1", "--", "sh", "-c", "exit 3")
    queue.reaches(dead=2)
    assert [letter["last_error"] for letter in queue.dead_letters.peek()] == ["no such user", "exit status: 3"]
    command(queue, "redrive", "0-0")
    queue.reaches(ready=1, dead=1)
    assert values(queue.peek()) == ["first"]
    assert node.get(f"{queue.path}/jobs/id:one")["state"] == "ready"


def test_a_letter_that_a_client_sends_back_is_no_duplicate(node):
    queue = Queue.create([node], "repaired")
    queue.send("job", id="one")
    queue.finish(queue.take(1)[0], "reject")
    [letter] = queue.dead_letters.take(1)
    assert produce(queue, [{"headers": {header["key"]: header["value"] for header in letter["headers"]}}]) == [None]
    queue.reaches(ready=1)


def test_a_paused_queue_delivers_nothing_and_a_limited_one_no_more(node):
    queue = Queue.create([node], "gentle", max_held=2)
    command(queue, "pause")
    queue.send("a", "b", "c")
    assert queue.receive() == [] and queue.describe()["paused"]
    queue.post("resume")
    assert len(queue.take(2)) == 2 and queue.receive() == []
    node.call("PATCH", queue.path, {"max_held": 0})
    assert values(queue.take(1)) == ["c"]


def test_an_id_is_stored_once_by_all_senders_and_after_a_crash(tmp_path):
    with cluster(tmp_path) as [node]:
        queue = Queue.create([node], "once", id_window=3600)
        assert queue.post("jobs", b"a", id="a") == {"partition": 0, "offset": 0, "duplicate": False}
        jobs = [{"value": name * 500, "headers": {"laminarmq-id": name}} for name in "abbca"]
        assert not any(produce(queue, jobs, **{"enable.idempotence": True, "compression.type": "lz4", "batch.num.messages": 2}))
        node.kill()
        node.start().ready()
        command(queue, "send", "--id", ".name", input='{"name": "c"}')
        assert queue.post("jobs", b"b", id="b") == {"partition": 0, "offset": 2, "duplicate": True}
        queue.reaches(ready=3)
        assert values(node.read("topics/once/records", offset="start")) == ["a", "b" * 500, "c" * 500]
        command(queue, "cancel", "--id", "b")
        assert values(queue.take(2)) == ["a", "c" * 500]


def test_an_ordered_queue_learns_the_partitioner_of_its_first_sender(node):
    queue, keys = Queue.create([node], "learning", order="key", partitions=4), [f"account-{number}" for number in range(8)]
    assert produce(queue, [{"key": keys[0]}]) == [None]
    assert [queue.post("jobs", b"job", key=key)["partition"] for key in keys] == [zlib.crc32(key.encode()) % 4 for key in keys]
    command(queue, "send", "-K", ":", input="\n".join(f"{key}:job" for key in keys))
    assert KafkaError.INVALID_RECORD in produce(queue, [{"key": key} for key in keys], partitioner="murmur2_random")


def test_a_queue_with_older_jobs_learns_from_those(node):
    queue = Queue.create([node], "older", order="key", partitions=4, configs={"queue.partitioner": "any"})
    assert not any(produce(queue, [{"key": str(number)} for number in range(20)]))
    node.call("PATCH", "topics/older/configs", {"queue.partitioner": None})
    command(queue, "send", "-k", "account-1", "--value", "job")
    assert queue.describe()["partitioner"] == "crc32"


def test_duplicates_cost_no_new_backup_and_a_copy_drops_no_job(tmp_path):
    def add_point():
        node.run("backup", "now")
        return sum(path.stat().st_size for path in (tmp_path / "store").rglob("*") if path.is_file())

    (tmp_path / "store").mkdir()
    with cluster(tmp_path, flags=["--backup", f"file://{tmp_path}/store"]) as [node]:
        queue = Queue.create([node], "daily")
        queue.send(random.Random(1).randbytes(400_000).hex(), id="report")
        before = add_point()
        assert json.loads(command(queue, "send", "--id", "report", "--value", "again", "--json").stdout)["duplicate"]
        assert add_point() - before < 100_000
        node.call("PATCH", queue.path, {"id_window": 1})
        eventually("the end of the window", lambda: queue.post("jobs", b"next", id="report").get("duplicate") is False)
        node.call("PATCH", queue.path, {"id_window": 3600})
        node.run("topic", "copy", "daily", "copy")
        assert values(node.read("topics/copy/records", offset="start")) == values(queue.take(2))


def test_a_sole_client_keeps_its_own_partitioner(node):
    queue = Queue.create([node], "custom", order="key", partitions=2)
    jobs = [{"key": str(number), "partition": number % 2} for number in range(40)]
    assert not any(produce(queue, jobs, **{"batch.num.messages": 1}))
    assert "queue.partitioner" in command(queue, "send", "-k", "7", "--value", "job", status=1).stderr


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_the_replacement_of_all_configs_keeps_the_queue(node):
    queue = Queue.create([node], "replaced", order="key", max_bytes=5000)
    admin = AdminClient(kafka_settings(node))
    [change] = admin.alter_configs([ConfigResource("topic", queue.name, set_config={"retention.ms": "1000"})]).values()
    change.result(60)
    queue.reaches(order="key", max_bytes=None)


def test_a_share_consumer_gets_what_it_asks_for_and_returns_it_by_closing(node):
    queue = Queue.create([node], "modest", order="key")
    queue.send("a", "b", "c")
    settings = {"group.id": queue.name, "share.acknowledgement.mode": "explicit", "max.poll.records": 1}
    with ShareConsumer(kafka_settings(node) | settings) as worker:
        worker.subscribe([queue.name])
        assert len(eventually("a job", lambda: list(worker.poll(0.1)))) == 1
    queue.reaches(ready=3)
    assert queue.peek()[0]["deliveries"] == 1


def test_only_unfinished_jobs_fill_a_queue_and_health_names_one_that_stays_full(tmp_path):
    with cluster(tmp_path) as [node]:
        queue = Queue.create([node], "small", max_bytes=100_000)
        queue.send("reminder", delay=3600)
        for _ in range(5):
            queue.send("x" * 60_000)
            queue.finish_all(queue.take(1), "accept")
        queue.send("x" * 200_000, delay=3600)
        eventually("the report", lambda: "small/0 rejects new jobs" in str(node.get("cluster")["problems"]))


def test_the_children_of_a_failed_command_end_with_it(node):
    queue = Queue.create([node], "leftovers")
    queue.send("job")
    # A remaining child would keep the output open.
    assert "released 1" in command(queue, "work", "-n", "1", "--", "sh", "-c", "sleep 300 & exit 1").stderr


def test_the_children_of_a_command_end_with_a_killed_worker(node):
    queue = Queue.create([node], "orphans")
    queue.send("job")
    # `timeout` has a process group of its own.
    script = "timeout 300 sh -c 'echo started; sleep 300'; true"
    words = [BINARY, "queue", "work", queue.name, "-b", node.kafka, "--", "sh", "-c", script]
    with subprocess.Popen(words, stdout=subprocess.PIPE) as worker:
        assert worker.stdout.readline() == b"started\n"
        queue.reaches(held=1)
        worker.send_signal(signal.SIGKILL)
        # The output ends with the last process that has it.
        assert worker.communicate(timeout=60)[0] == b""


@pytest.mark.long
def test_a_large_job_becomes_a_dead_letter_on_any_node(tmp_path):
    (tmp_path / "job").write_bytes(random.Random(1).randbytes(5_000_000))
    with cluster(tmp_path, 3) as nodes:
        queue = Queue.create(nodes, "large", partitions=3, max_deliveries=1, configs={"max.message.bytes": 8 << 20})
        for partition in "012":
            command(queue, "send", "-p", partition, "--input", "whole", tmp_path / "job")
        command(queue, "work", "--until-empty", "--", "false")
        queue.reaches(dead=3)
        healthy(nodes)


def test_the_queues_of_an_earlier_release_continue(tmp_path, old_binary):
    with cluster(tmp_path, binary=old_binary) as [node]:
        queue = Queue.create([node], "old")
        queue.send(*map(str, range(5000)), delay=3600)
        queue.send("accepted", "rejected", "released", "held", "ready")
        accepted, rejected, released, held = queue.take(4)
        queue.finish(accepted, "accept")
        queue.finish(rejected, "reject")
        queue.finish(released, "release", delay=3600)
        queue.reaches(ready=1, held=1, delayed=5001, dead=1)
        for binary in [BINARY, old_binary, BINARY]:
            node.restart(binary)
            queue.reaches(ready=1, held=1, delayed=5001, dead=1)
            command(queue, "work", "-n", "1", "--", "false")
        node.run("cluster", "finalize-upgrade")
        queue.finish(held, "accept")
        for job in ["0-2000", "0-5002"]:
            command(queue, "run-now", job)
        assert queue.redrive() == (1, 0)
        assert values(queue.take(4)) == ["2000", "released", "ready", "rejected"]
