"""Workers that are busy or late, and jobs that are large or compressed."""

import json
import socket
from contextlib import ExitStack, closing

import pytest
from confluent_kafka import AcknowledgeType, KafkaError, Message, Producer, ShareConsumer

from tests.harness.clusters import cluster
from tests.harness.nodes import Node, kafka_settings
from tests.harness.queues import Queue
from tests.harness.records import values
from tests.harness.waiting import eventually


def send_compressed(queue: Queue, jobs: list[bytes]) -> list[KafkaError]:
    """Sends them in one batch, and returns the errors."""
    sizes = {"message.max.bytes": 30 << 20, "batch.size": 30 << 20, "linger.ms": 10_000}
    producer = Producer({**kafka_settings(queue.node), **sizes, "compression.type": "zstd", "log_level": 0})
    producer.list_topics(queue.name, 50)
    results: list[KafkaError | None] = []
    for job in jobs:
        producer.produce(queue.name, job, partition=0, on_delivery=lambda error, _: results.append(error))
    assert producer.flush(50) == 0
    return [error for error in results if error]


def share_consumer(queue: Queue) -> ShareConsumer:
    settings = {"group.id": queue.name, "share.acknowledgement.mode": "explicit", "max.poll.records": 1, "log_level": 0}
    worker = ShareConsumer({**kafka_settings(queue.node), **settings})
    worker.subscribe([queue.name])
    return worker


def next_job(worker: ShareConsumer) -> Message:
    [job] = eventually("a job", lambda: list(worker.poll(0.1)))
    return job


def silent_connection(node: Node) -> socket.socket:
    host, port = kafka_settings(node)["bootstrap.servers"].rsplit(":", 1)
    return socket.create_connection((host, int(port)), 50)


def test_a_job_beyond_the_size_for_http_needs_a_config(node):
    queue = Queue.create([node], "reports", max_deliveries=1)
    large = b"x" * 4_000_000
    assert [error.code() for error in send_compressed(queue, [large])] == [KafkaError.INVALID_RECORD]

    # It can also be received as a dead letter.
    assert send_compressed(queue, [large[:3_128_000]]) == []
    queue.post(f"leases/{queue.take(1)[0]['receipt']}/reject", b"\x01" * 10_000, reason="\x01" * 200)
    assert len(queue.dead_letters.take(1)[0]["value"]) == 3_128_000

    permitting = Queue.create([node], "large-reports", configs={"max.message.bytes": 4 << 20})
    assert len(send_compressed(permitting, [large * 2])) == 1
    assert send_compressed(permitting, [large]) == []


def test_the_jobs_of_a_compressed_batch_arrive_one_by_one(node):
    queue = Queue.create([node], "packed", partitions=1)
    # Their numbers keep the batch large enough to be trimmed for Kafka's clients.
    sent = [f"{7**number % 10**60:1000}" for number in range(3000)]
    assert send_compressed(queue, [job.encode() for job in sent]) == []
    first, second = queue.take(2)
    queue.finish(first, "accept")
    queue.finish(second, "reject")
    assert values([first, *queue.dead_letters.take(1), *queue.take(600)]) == sent[:602]
    with share_consumer(queue) as worker:
        for value in sent[602:605]:
            job = next_job(worker)
            assert job.value().decode() == value
            worker.acknowledge(job, AcknowledgeType.ACCEPT)


@pytest.mark.slow
def test_a_share_consumer_with_a_job_outlasts_the_idle_timeout(tmp_path):
    with cluster(tmp_path, flags=["--idle-timeout", "2s"]) as [node]:
        queue = Queue.create([node], "slow", partitions=1, lease=300)
        queue.send("job")
        with share_consumer(queue) as worker:
            job = next_job(worker)
            for _ in range(2):
                with silent_connection(node) as connection:
                    assert connection.recv(1) == b""
            assert [(held["state"], held["deliveries"]) for held in queue.peek()] == [("held", 1)]
            worker.acknowledge(job, AcknowledgeType.ACCEPT)
            worker.commit_sync()
            queue.reaches()


@pytest.mark.slow
def test_an_http_worker_with_a_job_does_not_make_way(tmp_path):
    def post(connection, action):
        connection.request("POST", f"/v1/{queue.path}/{action}")
        response = connection.getresponse()
        assert response.status < 300
        return response.read()

    with cluster(tmp_path, flags=["--max-connections", "4"]) as [node]:
        queue = Queue.create([node], "slow", partitions=1)
        queue.send("job")
        with closing(node.connect()[0]) as worker, ExitStack() as others:
            [job] = json.loads(post(worker, "receive?wait=50"))["jobs"]
            # The later ones each replace the connection that has been idle longest.
            for _ in range(6):
                post(others.enter_context(closing(node.connect()[0])), "receive")
            post(worker, f"leases/{job['receipt']}/accept")


@pytest.mark.slow
def test_a_late_outcome_counts_also_after_a_restart(tmp_path):
    with cluster(tmp_path) as [node]:
        queue = Queue.create([node], "late", partitions=1)
        queue.send("job")
        [job] = queue.take(1, lease=1)
        queue.reaches(ready=1)
        node.restart()
        queue.finish(job, "accept")
        queue.reaches()
