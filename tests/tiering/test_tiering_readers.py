"""Share groups, the HTTP API and the command line read the records that only the tier has, and never skip them."""

import contextlib
import json
import random

import pytest
from confluent_kafka import AcknowledgeType, ShareConsumer

from tests.harness.backups import Backup
from tests.harness.clusters import cluster
from tests.harness.marks import slow
from tests.harness.mirrors import Pair
from tests.harness.nodes import kafka_settings
from tests.harness.records import values
from tests.harness.waiting import eventually

TIERED = {"remote.storage.enable": "true", "segment.bytes": str(1 << 20), "local.retention.bytes": "1"}
RECORDS = "topics/t/records"
BATCH_RECORDS = 10
COUNT = 600
FIRST_MS = 1_700_000_000_000
TEXTS = [f"<{number}> {random.Random(number).randbytes(5000).hex()}" for number in range(COUNT)]
NUMBERS = list(range(COUNT))


@pytest.fixture(scope="module")
def backup(tmp_path_factory):
    return Backup(tmp_path_factory.mktemp("store"))


def fill(node):
    """Creates `t`, and returns once the node has less than half of its records on its disk."""

    def is_evicted():
        node.run("backup", "now")
        return sum(path.stat().st_size for path in node.directory.glob("data/topics/t-0/*.log")) < sum(map(len, TEXTS)) / 2

    node.create("t", configs=TIERED | {"retention.ms": "-1"})
    records = [{"key": f"k{number}", "value": text, "timestamp": FIRST_MS + number} for number, text in enumerate(TEXTS)]
    for first in range(0, COUNT, BATCH_RECORDS):
        node.append(RECORDS, records[first : first + BATCH_RECORDS])
    eventually("the eviction", is_evicted)


@pytest.fixture(scope="module")
def filled(tmp_path_factory, backup):
    with cluster(tmp_path_factory.mktemp("nodes"), flags=backup.flags()) as [node]:
        fill(node)
        yield node


@pytest.fixture
def cold(filled):
    """The same node with an empty cache."""
    return filled.restart()


@contextlib.contextmanager
def without_tier(backup):
    runs = [path for path in backup.directory.glob("*/tier*/**/*") if path.is_file()]
    contents = {path: path.read_bytes() for path in runs}
    assert contents
    for path in contents:
        path.unlink()
    try:
        yield
    finally:
        for path, content in contents.items():
            path.write_bytes(content)


def offsets(records):
    return [record["offset"] for record in records]


def consumed(node, *words, topic="t"):
    return [int(line) for line in node.run("consume", topic, "-f", r"%o\n", *words).stdout.split()]


def configure_group(node, group, *configs):
    text = ",".join(["share.auto.offset.reset=earliest", *configs])
    node.run("kafka-configs", "--alter", "--entity-type", "groups", "--entity-name", group, "--add-config", text)


@contextlib.contextmanager
def worker_of(node, group, **settings):
    settings |= {"group.id": group, "share.acknowledgement.mode": "explicit", "log_level": 0}
    with ShareConsumer(kafka_settings(node) | settings) as worker:
        worker.subscribe(["t"])
        yield worker


def work(worker, outcome=lambda offset, deliveries: AcknowledgeType.ACCEPT):
    """Polls once, and returns the offset and the delivery count of each job."""
    jobs = [job for job in worker.poll(0.1) if not job.error()]
    for job in jobs:
        assert job.value().decode() == TEXTS[job.offset()]
        worker.acknowledge(job, outcome(job.offset(), job.delivery_count()))
    if jobs:
        worker.commit_sync()
    return [(job.offset(), job.delivery_count()) for job in jobs]


def work_until(count, worker, *outcome):
    delivered = []

    def has_all():
        delivered.extend(work(worker, *outcome))
        return len(delivered) >= count

    eventually("the jobs", has_all)
    return sorted(delivered)


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ({"offset": "start"}, NUMBERS),
        slow({"order": "oldest"}, NUMBERS),
        ({"order": "newest"}, NUMBERS[::-1]),
        ({"key": "k17"}, [17]),
        slow({"contains": "<3>", "order": "newest"}, [3]),
        ({"offset": f"@{FIRST_MS + 25}"}, NUMBERS[25:]),
    ],
    ids=lambda value: "-".join(value) if isinstance(value, dict) else "",
)
def test_pages_have_all_records(cold, query, expected):
    records = cold.read(RECORDS, **query)
    assert offsets(records) == expected
    assert values(records) == [TEXTS[offset] for offset in expected]


@pytest.mark.slow
def test_a_follower_serves_pages_from_the_tier_of_the_leader(tmp_path):
    with cluster(tmp_path, 3, flags=Backup(tmp_path).flags()) as nodes:
        fill(nodes[0])
        leader = nodes[0].get("topics/t")["partition_states"][0]["leader"]
        assert values(nodes[leader % 3].read(RECORDS, offset="start")) == TEXTS


def test_a_single_record_is_found(cold):
    assert cold.get("topics/t/partitions/0/records/33")["value"] == TEXTS[33]


def test_a_stream_begins_in_the_tier(cold):
    with cold.open("GET", f"/v1/{RECORDS}", headers={"Accept": "text/event-stream"}, offset="start") as stream:
        events = (json.loads(line[6:]) for line in stream if line.startswith(b"data: "))
        assert offsets(next(events) for _ in NUMBERS) == NUMBERS


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("-o start -e", NUMBERS),
        slow("-o start --timeout 2s", NUMBERS),
        slow("-o start -e -g readers", NUMBERS),
        ("--order newest", NUMBERS[::-1]),
        slow("--key k17", [17]),
        slow("--last-per-key", NUMBERS),
        slow(f"-o -{COUNT - 5} -e", NUMBERS[5:]),
        (f"-o @{FIRST_MS + 25} -e", NUMBERS[25:]),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_consume_prints_all_records(cold, words, expected):
    assert consumed(cold, *words.split()) == expected


@pytest.mark.slow
def test_an_export_continues_after_a_record_of_the_tier(cold, tmp_path):
    file = tmp_path / "export.jsonl"
    cold.run("topic", "export", "t", file)
    lines = file.read_text().splitlines(keepends=True)
    assert len(lines) >= COUNT
    file.write_text("".join(lines[:20]))
    cold.restart().run("topic", "export", "t", file)
    assert file.read_text() == "".join(lines)


@pytest.mark.long
def test_copies_and_mirrors_are_complete(cold, tmp_path):
    cold.run("group", "seek", "moving", "--topic", "t", "--to", "35", "--yes")
    with cluster(tmp_path / "copy") as [target]:
        cold.run("topic", "copy", "t", "t", "--to-brokers", target.kafka)
        assert values(target.read(RECORDS)) == TEXTS
        cold.restart().run("group", "copy", "moving", "--to-brokers", target.kafka, "--yes")
        assert consumed(target, "-g", "moving", "-e") == NUMBERS[35:]
    with cluster(tmp_path / "mirror") as [target]:
        both = Pair(cold.restart(), target, ["--topics", "t"])
        with both.running():
            eventually("the topic", lambda: target.send("GET", f"/v1/{RECORDS}").status == 200)
            eventually("the records", lambda: values(target.read(RECORDS)) == TEXTS)
            eventually("the offset of the group", lambda: both.run("verify", status=None).returncode == 0)
        cold.restart()
        both.run("verify")


@pytest.mark.parametrize("bytes_max", [150_000, slow(50 << 20)])
def test_a_share_group_delivers_retries_and_stores_dead_letters(cold, bytes_max):
    def outcome(offset, deliveries):
        if offset in released and deliveries == 1:
            return AcknowledgeType.RELEASE
        return AcknowledgeType.REJECT if offset in rejected else AcknowledgeType.ACCEPT

    # Several of each are in one batch.
    released, rejected = range(0, 100, 3), range(1, 100, 4)
    group = f"workers-{bytes_max}"
    letters = cold.create(f"dlq.{group}", configs={"errors.deadletterqueue.group.enable": "true"})
    destination = f"errors.deadletterqueue.topic.name=dlq.{group}"
    configure_group(cold, group, destination, "errors.deadletterqueue.copy.record.enable=true")
    expected = sorted([(offset, 1) for offset in NUMBERS] + [(offset, 2) for offset in released])
    with worker_of(cold, group, **{"fetch.max.bytes": bytes_max, "message.max.bytes": 100_000}) as worker:
        assert work_until(len(expected), worker, outcome) == expected
    eventually("the letters", lambda: sorted(values(cold.read(letters))) == sorted(TEXTS[offset] for offset in rejected))


def test_a_share_group_stalls_while_the_tier_is_missing(cold, backup):
    def is_stalled():
        assert work(worker) == []
        return "cannot be downloaded from the tier" in str(cold.get("cluster")["problems"])

    configure_group(cold, "patient")
    with worker_of(cold, "patient") as worker:
        with without_tier(backup):
            eventually("the report", is_stalled)
        assert work_until(COUNT, worker) == [(offset, 1) for offset in NUMBERS]


@pytest.mark.slow
def test_jobs_that_were_found_before_the_tier_went_missing_keep_their_deliveries(cold, backup):
    def has_failed():
        assert work(worker) == []
        return cold.log().count("cannot read records from the tier") > logged

    def release_first(offset, _):
        return AcknowledgeType.RELEASE if offset == 0 else AcknowledgeType.ACCEPT

    configure_group(cold, "retrying", "share.delivery.count.limit=2")
    with worker_of(cold, "retrying") as worker:
        first = eventually("the first jobs", lambda: work(worker, release_first))
    logged = cold.log().count("cannot read records from the tier")
    cold.restart()
    with worker_of(cold, "retrying") as worker:
        with without_tier(backup):
            eventually("the failure", has_failed)
        assert (0, 2) in work_until(COUNT - len(first) + 1, worker)


@pytest.mark.long
def test_readers_fail_and_point_to_health_while_the_tier_is_missing(cold, backup):
    with without_tier(backup):
        for query in [{"offset": "start"}, {"order": "oldest"}]:
            response = cold.send("GET", f"/v1/{RECORDS}", **query)
            assert response.status == 503 and "cluster health" in response.data["detail"]
        assert cold.failure("GET", "topics/t/partitions/0/records/0")[0] == 503
        for words in [["-e"], ["--timeout", "2s"]]:
            assert "cluster health" in cold.run("consume", "t", "-o", "start", *words, status=1).stderr.splitlines()[-1]
    assert consumed(cold, "-o", "start", "-e") == NUMBERS
