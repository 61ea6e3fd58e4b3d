"""Commands that read, write or copy records neither skip nor change any behind an exit code of 0."""

import contextlib
import json
import os
import select
import subprocess

import pytest
from confluent_kafka import Producer

from tests.harness.nodes import LINES, kafka_settings
from tests.harness.programs import BINARY
from tests.harness.queues import Queue
from tests.harness.records import values
from tests.harness.registry import Registry, record
from tests.harness.waiting import eventually


@contextlib.contextmanager
def running(node, *words):
    """The pipes have no buffer in this process, so a line that was not asked for stays in its pipe."""
    variables = {**os.environ, "LAMINARMQ_BROKERS": node.kafka, "XDG_CONFIG_HOME": str(node.directory)}
    with subprocess.Popen([BINARY, *words], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, env=variables) as process:
        try:
            yield process
        finally:
            process.kill()


def next_line(process):
    assert select.select([process.stdout], [], [], 60)[0], "the command prints nothing"
    return process.stdout.readline().decode().strip()


def consumed(node, topic, *flags):
    return node.run("consume", topic, "-e", *flags).stdout.split()


def add_partition_with_records(node, topic):
    node.run("topic", "add-partitions", topic, "-p", "2")
    node.append(f"topics/{topic}/records", [{"value": "new"}], partition=1)
    node.append(f"topics/{topic}/records", [{"value": "old"}], partition=0)


@pytest.mark.parametrize("count", [1000, 100_000], ids=["within the pipe", "with a failed write"])
def test_a_group_commits_only_what_was_taken_from_its_pipe(node, count):
    topic = f"piped-{count}"
    lines = [str(number) for number in range(count)]
    node.run("produce", topic, input="\n".join(lines))
    with running(node, "consume", topic, "-g", topic, "-o", "start", "-e") as reader:
        assert [next_line(reader) for _ in range(10)] == lines[:10]
        reader.stdout.close()
        assert reader.wait(60) == 0
    assert consumed(node, topic, "-g", topic) == lines[10:]
    assert consumed(node, topic, "-g", topic) == []


@pytest.mark.slow
def test_a_rebalance_does_not_repeat_the_records_in_the_pipe(node):
    node.run("produce", "unread", input="a\nb\nc")
    with running(node, "consume", "unread", "-g", "unread", "-o", "start") as reader:
        assert next_line(reader) == "a"
        add_partition_with_records(node, "unread")

        def commits():
            return [it["committed"] for it in node.get("groups/unread")["partitions"]]

        eventually("the next generation", lambda: commits() == [1, 0])
        assert sorted(next_line(reader) for _ in range(4)) == ["b", "c", "new", "old"]
        eventually("the commit", lambda: commits() == [4, 1])


@pytest.mark.parametrize("flags", [[], ["-g", "growing"]], ids=["alone", "in a group"])
def test_a_running_consume_reads_an_added_partition_from_its_start(node, flags):
    topic = f"growing-{len(flags)}"
    node.run("produce", topic, input="skipped\nfirst")
    with running(node, "consume", topic, "-o", "1", *flags) as reader:
        assert next_line(reader) == "first"
        add_partition_with_records(node, topic)
        assert {next_line(reader), next_line(reader)} == {"new", "old"}


def test_a_group_reads_a_partition_that_was_added_between_its_runs(node):
    node.run("produce", "nightly", input="before the group")
    assert consumed(node, "nightly", "-g", "nightly") == []
    add_partition_with_records(node, "nightly")
    assert sorted(values(node.read("topics/nightly/records", group="nightly", offset="end"))) == ["new", "old"]
    assert sorted(consumed(node, "nightly", "-g", "nightly")) == ["new", "old"]


def test_a_running_produce_writes_to_an_added_partition(node):
    path = node.create("fed")
    with running(node, "produce", "fed", "-K", "=") as writer:
        writer.stdin.write(b"k=first\n")
        eventually("the first record", lambda: node.read(path))
        node.run("topic", "add-partitions", "fed", "-p", "2")

        def reaches_new_partition():
            writer.stdin.write(b"".join(b"%d=v\n" % key for key in range(10)))
            return node.read(path, partition=1)

        eventually("a record in the new partition", reaches_new_partition)


def test_a_replay_into_a_new_topic_keeps_the_partitions(node, tmp_path):
    node.append(node.create("replayed", 3), [{"partition": number, "value": "v"} for number in range(3)])
    lines = "".join(sorted(node.run("consume", "replayed", "-o", "start", "-e", "--json").stdout.splitlines(True)))
    file = tmp_path / "replayed.jsonl"
    file.write_text(lines)
    node.run("produce", "from-pipe", "--input", "json", input=lines)
    node.run("produce", "from-file", "--input", "json", file)
    node.run("topic", "import", "from-import", file)
    for topic in ["from-pipe", "from-file", "from-import"]:
        assert sorted(consumed(node, topic, "-o", "start", "-f", "%p\\n")) == ["0", "1", "2"], topic
    node.create("narrow")
    error = node.run("produce", "narrow", "--input", "json", file, status=1).stderr
    assert "topic add-partitions -p 3 narrow" in error and "skip" not in error


@pytest.mark.slow
def test_a_transfer_fails_at_an_open_transaction_and_continues_after_it(node, tmp_path):
    path = node.create("undecided")
    producer = Producer(kafka_settings(node) | {"transactional.id": "undecided"})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce("undecided", "open")
    producer.flush(60)
    node.append(path, [{"value": "later"}])
    file = tmp_path / "undecided.jsonl"
    commands = [["topic", "export", "undecided", file], ["topic", "copy", "undecided", "decided"]]
    for command in commands:
        assert json.loads(node.run(*command, "--json", status=1).stdout.splitlines()[0])["open_transactions"] == [0]
    assert "incomplete" in node.run("topic", "export", "undecided", status=1).stderr
    producer.commit_transaction(60)
    for command in commands:
        node.run(*command)
    assert values(map(json.loads, file.read_text().splitlines())) == consumed(node, "decided", "-o", "start") == ["open", "later"]


@pytest.mark.slow
def test_the_copy_of_a_queue_repeats_no_finished_job(node, tmp_path):
    queue = Queue.create([node], "renamed", partitions=1)
    queue.send("a", "b", "c", "d")
    first, second, third = queue.take(3)
    queue.finish_all([first, third], "accept")
    assert "--all-jobs" in node.run("topic", "copy", "renamed", "unfinished", status=1).stderr
    assert node.send("GET", "/v1/topics/unfinished").status == 404
    queue.finish(second, "accept")
    assert "also the finished" not in node.run("topic", "copy", "renamed", "unfinished").stderr
    assert consumed(node, "unfinished", "-o", "start") == ["d"]

    node.create("archive")
    assert "--without queue-settings" in node.run("topic", "copy", "renamed", "archive", status=1).stderr
    node.run("topic", "copy", "renamed", "archive", "--without", "queue-settings")
    node.run("topic", "copy", "renamed", "repeated", "--all-jobs")
    file = tmp_path / "jobs.jsonl"
    node.run("topic", "export", "renamed", file)
    assert "--all-jobs" in node.run("topic", "import", "reimported", file, status=1).stderr
    node.run("topic", "import", "reimported", file, "--all-jobs")
    for topic in ["archive", "repeated", "reimported"]:
        assert consumed(node, topic, "-o", "start") == ["a", "b", "c", "d"], topic


def test_jobs_with_ids_may_have_blank_lines(node):
    queue = Queue.create([node], "blank-lines")
    node.run("queue", "send", queue.name, "--id", ".id", input='{"id": 1}\n\n{"id": 2}\n\n')
    queue.reaches(ready=2)


def test_a_line_that_only_resembles_a_record_needs_a_format(node):
    path = node.create("resembling")
    line = b'{"topic":"hall/temperature","offset":0.5,"value":21.5}'
    assert "format=events" in node.send("POST", f"/v1/{path}", line, LINES).data["detail"]
    assert "--input json-values" in node.run("produce", "resembling", "--input", "json", input=line.decode(), status=1).stderr
    node.call("POST", path, line, LINES, format="events")
    node.append(path, node.read(path))
    assert values(node.read(path)) == [line.decode()] * 2


def test_cells_have_the_same_reading_in_a_command_and_over_http(node):
    day = {"type": "int", "logicalType": "date"}
    Registry(node).register("amounts-value", record(("amount", "double"), ("day", ["null", day])))
    path = node.create("amounts")

    def write(amount, is_valid, **decimal):
        flags = [f"--csv-decimal={mark}" for mark in decimal.values()]
        produce = ["produce", "amounts", "--input", "csv", "--schema", "amounts-value", "--registry", node.url, *flags]
        said = node.run(*produce, input=f"amount;day\n{amount};1970-02-01\n", status=int(not is_valid)).stderr
        line = json.dumps({"value": {"amount": amount, "day": "1970-02-01"}}).encode()
        for dry_run in ["true", "false"]:
            query = {"encode": "value", "csv_rows": "true", "csv_separator": ";", "dry_run": dry_run, **decimal}
            response = node.send("POST", f"/v1/{path}", line, LINES, **query)
            assert (response.status < 300) == is_valid, response.body
        assert is_valid or ("--csv-decimal" in said and "csv_decimal" in response.data["detail"])

    write("19,90", True)
    write("2.500", False)
    write("2.500", True, csv_decimal="comma")
    stored = map(json.loads, consumed(node, "amounts", "-o", "start", "--decode", "--registry", node.url))
    assert list(stored) == [{"amount": amount, "day": 31} for amount in [19.9, 19.9, 2500, 2500]]


def test_an_append_can_leave_a_missing_topic_missing(node):
    assert node.failure("POST", "topics/uncreated/records", b"v", create="false")[0] == 404
    assert node.call("POST", "topics/uncreated/records", b"v", dry_run="true") == {"records": []}
    assert node.send("GET", "/v1/topics/uncreated").status == 404


def test_an_invalid_request_is_explained_in_plain_words(node):
    path = node.create("plain-words")

    def detail(method, path, body=None, **query):
        return node.send(method, f"/v1/{path}", body, **query).data["detail"]

    assert detail("POST", "topics", {"name": 7}).endswith("name must be a string, not 7")
    assert "partitions must be a whole number" in detail("POST", "topics", {"name": "t", "partitions": "many"})
    assert detail("POST", "topics", {}).endswith('missing field "name"')
    assert detail("POST", path, b"v", create="no").endswith("create must be true or false")
    assert "customer.id=77" in detail("GET", path, field="customer.id: 77")
