"""Records that are small only while they are compressed stay within the memory of a node."""

import base64
import gzip
import json
import struct
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.harness import wire
from tests.harness.clusters import cluster
from tests.harness.queues import Queue
from tests.harness.waiting import eventually

MEMORY = 128 << 20
PROGRAM_BYTES = 24 << 20
HEADERS_MAX = 10_000
INVALID_RECORD = 87


@pytest.fixture
def node(tmp_path):
    with cluster(tmp_path, flags=["--memory", "128MiB"]) as [node]:
        yield node
        # The code of a development build is several times as large, so mapped files do not count.
        status = Path(f"/proc/{node.process.pid}/status").read_text()
        peak = node.peak_memory() - (int(status.split("RssFile:")[1].split()[0]) << 10)
        print(f"peak memory: {peak >> 20} MiB")
        assert peak < MEMORY - PROGRAM_BYTES


def compressed(value=b"x", headers=0):
    """A batch of one record with empty headers."""
    plain = wire.batch_of()
    record = bytes(3) + b"\x01" + wire.varint(len(value)) + value + wire.varint(headers) + bytes(2 * headers)
    checked = struct.pack(">h", 1) + plain[23:61] + gzip.compress(wire.varint(len(record)) + record)
    return bytes(8) + wire.sized(struct.pack(">ibI", 0, 2, wire.crc32c(checked)) + checked)


def test_job_with_the_most_headers_becomes_a_dead_letter_and_returns(node):
    queue = Queue.create([node], "jobs")
    producer = wire.Connection(node, None)
    assert producer.produce("jobs", compressed(headers=HEADERS_MAX + 1)) == INVALID_RECORD
    assert producer.produce("jobs", compressed(headers=HEADERS_MAX)) == 0

    [job] = queue.take(1)
    assert len(job["headers"]) == HEADERS_MAX
    queue.finish(job, "reject")
    queue.reaches(dead=1)
    assert queue.redrive() == (1, 0)
    [job] = queue.take(1)
    assert [header["key"] for header in job["headers"]].count("") == HEADERS_MAX


@pytest.mark.slow
@pytest.mark.parametrize("path", ["records?offset=start", "records?order=newest", "partitions/0/records/0"])
def test_eight_reads_of_one_large_record_take_turns(node, path):
    value = b"\xff" * 30_000_000
    node.create("t")
    assert wire.Connection(node, None).produce("t", compressed(value)) == 0

    def read():
        with node.open("GET", f"/v1/topics/t/{path}") as response:
            # On a slow machine, the last ones reach the limit of the wait for memory.
            assert response.status in (200, 503)
            return response.read() if response.status == 200 else None

    with ThreadPoolExecutor(8) as pool:
        bodies = set(pool.map(lambda _: eventually("a response", read, 300), range(8)))
    for body in map(json.loads, bodies):
        [record] = body.get("records", [body])
        assert base64.b64decode(record["value_base64"]) == value
