"""Requests that take much of the memory for requests do not hold up other clients."""

import contextlib
import re
import struct

import pytest

from tests.harness import neighbours, wire
from tests.harness.clusters import cluster
from tests.harness.monitoring import metric
from tests.harness.neighbours import batch
from tests.harness.waiting import eventually

METADATA, FETCH = 3, 1


@pytest.fixture(scope="module")
def small(tmp_path_factory):
    with cluster(tmp_path_factory.mktemp("lists"), flags=["--memory", "128MiB"]) as [node]:
        node.create("t")
        yield node


def connections(stack, node, count):
    opened = [wire.Connection(node, None) for _ in range(count)]
    for connection in opened:
        stack.enter_context(connection.socket)
    return opened


def longest_metadata_request(node):
    """The error in the log has the limit."""

    def request(count):
        return struct.pack(">i", count) + b"".join(wire.string(f"topic-{number:014}") for number in range(count)) + b"\0"

    rejected = wire.Connection(node, None)
    with rejected.socket:
        rejected.send(METADATA, 4, request(100_000))
        found = eventually("the limit", lambda: re.search(r"maximum of (\d+)", node.log()))
    return request(int(found[1]) // (512 + 6 * 20) - 1)


@pytest.mark.slow
def test_two_requests_at_the_limit_do_not_wait_for_each_other(small):
    request = neighbours.frame(METADATA, 4, longest_metadata_request(small))
    with contextlib.ExitStack() as stack:
        clients = connections(stack, small, 2)
        for part in request[:-1], request[-1:]:
            for client in clients:
                client.socket.sendall(part)
        assert all(len(client.receive()) > len(request) for client in clients)


@pytest.mark.slow
def test_idle_consumers_of_many_partitions_are_not_evicted_for_a_producer(small):
    small.create("wide", 300)
    partitions = b"".join(struct.pack(">iqi", number, 0, 1 << 20) for number in range(300))
    fetch = struct.pack(">iiiibi", -1, 30_000, 1, 1 << 20, 0, 1) + wire.string("wide") + struct.pack(">i", 300) + partitions
    with contextlib.ExitStack() as stack:
        *consumers, producer = connections(stack, small, 126)
        for consumer in consumers:
            consumer.send(FETCH, 4, fetch)
        for _ in range(10):
            assert producer.produce("t", batch(500_000)) == 0
    assert metric(small, "laminarmq_connections_evicted_total") == 0
