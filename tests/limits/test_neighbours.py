"""A client that is slow, paused or waiting delays only itself, and the node stays within its memory."""

import contextlib
import functools
import gzip
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from confluent_kafka.admin import AdminClient, NewTopic

from tests.harness import neighbours, wire
from tests.harness.clusters import cluster, known_to_all
from tests.harness.monitoring import metric
from tests.harness.neighbours import FAST, SLOW, Crowd, PromptCrowd, SlowLink, StreamingCrowd, batch
from tests.harness.waiting import eventually

# Small records exceed the allowance of a connection.
SIZES = {"small": 30_000, "large": 2_900_000}
MEBIBYTES = {"128MiB": 128, "1GiB": 1024}
# The connections that the crowd leaves to the bystanders.
SPARE_CONNECTIONS = 24
# The code of a development build is several times as large.
PROGRAM_BYTES = 30 << 20


def store(node, topic, size, total):
    producer = wire.Connection(node, None)
    for _ in range(max(1, total // size)):
        assert producer.produce(topic, batch(size)) == 0


def producers(node, size, count, sends=FAST, topic="theirs", missing=0):
    request = neighbours.produce(topic, batch(size))
    requests = request[:-missing] if missing else request * max(2, (8 << 20) // size)
    return Crowd(node.kafka, [requests] * count, sends, reads=FAST)


def waiting_producers(node, size, count, topic):
    if size > PromptCrowd.BUFFER_BYTES:
        return StreamingCrowd(node.kafka, neighbours.produce(topic, batch(size)) * 2, count)
    return PromptCrowd(node.kafka, neighbours.produce(topic, batch(size)), (8 << 20) // size, count)


def consumers(node, size, count, reads):
    store(node, "theirs", size, 12 << 20)
    return Crowd(node.kafka, [neighbours.fetch("theirs") * 20] * count, reads=reads)


def workers(node, size, count):
    store(node, "their-jobs", size, 24 << 20)
    topic_id = wire.Connection(node, None).topic_id("their-jobs")
    return Crowd(node.kafka, [neighbours.share_fetch("their-jobs", str(it), topic_id) for it in range(count)])


def downloads(node, size, count, reads):
    store(node, "theirs", size, 3 << 20)
    return Crowd(node.http, [neighbours.http("GET /v1/topics/theirs/records?offset=start") * 20] * count, reads=reads)


def uploads(node, size, count):
    return Crowd(node.http, [neighbours.http("POST /v1/topics/theirs/records", b"x" * size) * 100] * count, SLOW, FAST)


def throttled(node, size, count):
    node.run("quota", "set", "--client-id", neighbours.CLIENT_ID, "--produce", "1KB")
    return producers(node, size, count)


CROWDS = {
    "slow-producers": functools.partial(producers, sends=SLOW),
    "paused-producers": functools.partial(producers, missing=1),
    "throttled-producers": throttled,
    "waiting-for-all-replicas": functools.partial(waiting_producers, topic="all-replicas"),
    "waiting-for-a-majority": functools.partial(waiting_producers, topic="slow-majority"),
    "slow-consumers": functools.partial(consumers, reads=SLOW),
    "paused-consumers": functools.partial(consumers, reads=0),
    "paused-workers": workers,
    "slow-uploads": uploads,
    "slow-downloads": functools.partial(downloads, reads=SLOW),
    "paused-downloads": functools.partial(downloads, reads=0),
}
QUICK = {("paused-producers", "large", "128MiB"), ("paused-consumers", "small", "128MiB")}


def produce(node, size):
    assert wire.Connection(node, None).produce("ours", batch(size)) == 0


def consume(node, size):
    consumer = wire.Connection(node, None)
    consumer.send_fetch(f"ours-{size}", 0)
    error, batches = consumer.fetched(f"ours-{size}")
    assert error == 0 and len(batches) > size


def work(node, size):
    worker = wire.Connection(node, None)
    topic_id = worker.topic_id(f"our-jobs-{size}")
    worker.send_share_fetch(f"our-jobs-{size}", topic_id, 0)
    error, rest = worker.share_fetched(topic_id)
    assert error == 0 and len(rest) > size


def append(node, size):
    node.call("POST", "topics/ours/records", b"x" * size)


def append_compressed(node, size):
    node.call("POST", "topics/ours/records", gzip.compress(b"x" * min(size, 500_000)), {"Content-Encoding": "gzip"})


def read(node, size):
    assert len(node.get(f"topics/ours-{size}/records", offset="start")["records"][0]["value"]) == size


def check_health(node, _):
    assert node.send("GET", "/readyz").status == 200
    assert "healthy" in node.get("cluster")


BYSTANDERS = [produce, consume, work, append, append_compressed, read, check_health]


@contextlib.contextmanager
def prepared_node(directory, memory, has_replicas):
    def slow_down_last(nodes):
        nodes[-1].flags += ["--cluster-listen", nodes[-1].peer]
        nodes[-1].peer = SlowLink(nodes[-1].peer, 1_000_000).address

    flags = ["--memory", memory, "--topic-defaults", "max.message.bytes=4MiB,flush=os"]
    with cluster(directory, 3 if has_replicas else 1, flags, prepare=slow_down_last if has_replicas else None) as nodes:
        node = nodes[0]
        queue = {"queue.enable": "true"}
        topics = {"theirs": ([1], {}), "ours": ([1, 2, 3] if has_replicas else [1], {}), "their-jobs": ([1], queue)}
        for size in SIZES.values():
            topics |= {f"ours-{size}": ([1], {}), f"our-jobs-{size}": ([1], queue)}
        if has_replicas:
            topics |= {"all-replicas": ([1, 2, 3], {"min.insync.replicas": "3"}), "slow-majority": ([1, 3], {})}
        admin = AdminClient({"bootstrap.servers": node.kafka, "log_level": 0})
        wanted = [NewTopic(name, 1, replica_assignment=[on], config=configs) for name, (on, configs) in topics.items()]
        for created in admin.create_topics(wanted).values():
            created.result()
        del admin
        for topic in topics:
            known_to_all(nodes, topic)
        for topic in topics.keys() & {"ours", "all-replicas", "slow-majority"}:
            eventually("a leader", lambda topic=topic: wire.Connection(node, None).produce(topic, batch(1)) == 0)
        for size in SIZES.values():
            store(node, f"ours-{size}", size, 0)
            store(node, f"our-jobs-{size}", size, 0)
        yield node


def cases():
    for kind in CROWDS:
        for size in SIZES:
            for memory, mebibytes in MEBIBYTES.items():
                suite = pytest.mark.slow if mebibytes < 1024 else pytest.mark.long
                yield pytest.param(kind, size, memory, marks=[] if (kind, size, memory) in QUICK else suite)


@pytest.mark.parametrize("kind, size, memory", list(cases()))
def test_bystanders_finish_while_the_neighbours_are_stuck(tmp_path, kind, size, memory):
    with prepared_node(tmp_path, memory, kind.startswith("waiting")) as node:
        count = int(metric(node, "laminarmq_connections_max")) - SPARE_CONNECTIONS
        with CROWDS[kind](node, SIZES[size], count) as crowd, ThreadPoolExecutor(len(BYSTANDERS)) as pool:
            eventually("the crowd", lambda: crowd.rounds >= 3)
            for own_size in SIZES.values():
                for result in [pool.submit(bystander, node, own_size) for bystander in BYSTANDERS]:
                    result.result()

            # No timeout has removed the neighbours, and they have not left.
            for reason in ["stalled", "slow"]:
                assert metric(node, f'laminarmq_connections_closed_total{{reason="{reason}"') == 0
            assert metric(node, "laminarmq_connections_evicted_total") < count and crowd.unsent
            if "waiting" in kind or "throttled" in kind:
                assert len(crowd.unsent) == count, "a producer that loses its connection repeats its batches"
            print(f"{count} neighbours, {metric(node, 'laminarmq_connections_evicted_total')} evicted")

        mapped = int(re.search(r"RssFile:\s+(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[1]) << 10
        peak = node.peak_memory() - max(0, mapped - PROGRAM_BYTES)
        print(f"peak memory: {peak >> 20} MiB")
        assert peak < MEBIBYTES[memory] << 20


def throttle_seconds(producer: wire.Connection, size: int) -> float:
    """Writes a record with the timeout that kafka-go states, and returns the debt that is left when it is served."""
    producer.socket.sendall(neighbours.produce("theirs", batch(size), timeout_ms=5000))
    return int.from_bytes(producer.receive()[-4:], "big") / 1000


@pytest.mark.slow
@pytest.mark.parametrize("reconnects", [False, True])
def test_throttled_request_is_served_before_its_client_aborts_it(tmp_path: Path, reconnects: bool) -> None:
    with cluster(tmp_path) as [node]:
        path = node.create("theirs")
        node.run("quota", "set", "--client-id", neighbours.CLIENT_ID, "--produce", "10KB")
        producer = wire.Connection(node, None)
        debt = throttle_seconds(producer, 360_000)
        if reconnects:
            producer = wire.Connection(node, None)
        # The debt falls by the time for which the request has waited.
        assert debt - 19 < throttle_seconds(producer, 1) < debt - 6
        assert len(node.read(path, offset="start")) == 2


@pytest.mark.slow
def test_aborted_request_is_not_charged(tmp_path: Path) -> None:
    with cluster(tmp_path) as [node]:
        node.create("theirs")
        node.run("quota", "set", "--client-id", neighbours.CLIENT_ID, "--produce", "1KB")
        producer = wire.Connection(node, None)
        throttle_seconds(producer, 6000)
        producer.socket.sendall(neighbours.produce("theirs", batch(50_000)))
        producer.input.close()
        producer.socket.close()
        eventually("the end of the connection", lambda: metric(node, "laminarmq_connections_open") == 0)
        assert throttle_seconds(wire.Connection(node, None), 1) < 6


@pytest.mark.slow
@pytest.mark.parametrize("acks, stored", [(-1, 1), (0, 2)])
def test_request_that_is_aborted_while_it_waits_for_its_quota_is_not_stored(tmp_path, acks, stored):
    with cluster(tmp_path) as [node]:
        path = node.create("theirs")
        node.run("quota", "set", "--client-id", neighbours.CLIENT_ID, "--produce", "10KB")
        producer = wire.Connection(node, None)
        producer.socket.sendall(neighbours.produce("theirs", batch(150_000)))
        producer.receive()
        producer.socket.sendall(neighbours.produce("theirs", batch(20_000), acks))
        producer.input.close()
        producer.socket.close()
        eventually("the end of the connection", lambda: metric(node, "laminarmq_connections_open") == 0)
        assert len(node.read(path, offset="start")) == stored
