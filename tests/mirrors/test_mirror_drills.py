"""Whole moves under load and kills. Only librdkafka reads the results."""

import contextlib
import itertools
import json
import subprocess
import threading
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import ConsumerGroupTopicPartitions, KafkaException, Producer
from confluent_kafka.admin import AdminClient

from tests.harness.apache_kafka import Kafka, java
from tests.harness.backups import Backup
from tests.harness.clusters import cluster, healthy
from tests.harness.mirrors import Pair, commit, committed, consumer, records, register, write
from tests.harness.nodes import ADMIN, Node, kafka_settings, supervised
from tests.harness.programs import ROOT
from tests.harness.waiting import eventually

pytestmark = pytest.mark.long

CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
DAY_MS = 86_400_000
KEYS = 7
# With the two internal topics of Kafka Streams, these are 100 partitions.
TOPICS = {
    "plain": (60, {}),
    "transactions": (16, {}),
    "stamped": (8, {"message.timestamp.type": "LogAppendTime"}),
    "compacted": (4, {"cleanup.policy": "compact", "segment.ms": "3000", "min.cleanable.dirty.ratio": "0.01"}),
    "expiring": (4, {"retention.ms": str(DAY_MS), "segment.ms": "3000"}),
    "numbers": (2, {}),
    "counts": (2, {}),
}


def producer(node, **settings):
    return Producer(
        {**kafka_settings(node), "enable.idempotence": True, "log_level": 0, "reconnect.backoff.max.ms": 500, **settings}
    )


def write_plain(source, stop):
    """The first records of `expiring` expire within the drill. Returns how many numbers it has written."""
    producers = [producer(source, **{"compression.type": codec, "linger.ms": 200}) for codec in CODECS]
    for number in itertools.count():
        if stop.wait(0.02):
            assert [each.flush(180) for each in producers] == [0] * len(CODECS)
            return number
        if number == 100:
            # A batch that has old and young records would keep its segment.
            assert [each.flush(180) for each in producers] == [0] * len(CODECS)
        each, value = producers[number % len(CODECS)], f"{number} " * 30
        for topic in ["plain"] * 5 + ["stamped"]:
            each.produce(topic, value, str(number), headers=[("h", b"1")])
        each.produce("compacted", value if number % 11 else None, str(number % 40))
        each.produce("expiring", value, str(number), timestamp=int(time.time() * 1000) - (DAY_MS - 90_000 if number < 100 else 0))
        each.produce("numbers", str(number), str(number))
        each.poll(0)


def write_transactions(source, stop):
    """After an error, a new producer ends the open transaction."""
    while True:
        with contextlib.suppress(KafkaException):
            writer = producer(source, **{"transactional.id": "writer"})
            writer.init_transactions(60)
            for value in itertools.cycle([b"committed", b"committed", b"aborted"]):
                if stop.wait(0.2):
                    return
                writer.begin_transaction()
                for key in range(8):
                    writer.produce("transactions", value, f"{key} {time.time()}")
                writer.flush(60)
                (writer.abort_transaction if value == b"aborted" else writer.commit_transaction)(60)


def read_slowly(source, stop):
    settings = {"enable.auto.commit": True, "auto.commit.interval.ms": 500, "group.protocol": "consumer", "log_level": 0}
    with consumer(source, "librdkafka", **settings) as reader:
        reader.subscribe(["plain", "transactions"])
        while not stop.wait(0.1):
            reader.consume(10, 0.1)


def offsets(node, group):
    admin = AdminClient(kafka_settings(node))
    found = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])[group].result(60)
    return {(each.topic, each.partition): each.offset for each in found.topic_partitions}


def latest(log):
    """What compaction must keep."""
    by_key = {content[1]: (place, content) for place, content in sorted(log.items())}
    return {place: content for place, content in by_key.values() if content[2] is not None}


@contextlib.contextmanager
def streams(node, replicas, directory):
    """Ends with a kill."""
    program = ROOT / "ci/ecosystem/src/ExactlyOnceStreams.java"
    command = java(program, node.kafka, replicas, directory / "state", "numbers", "counts", KEYS)
    with open(directory / "streams.log", "ab") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
        try:
            yield
        finally:
            process.kill()


def kill_in_turn(both, brokers, after_each=lambda turn: None):
    """Ten times the mirror, and each time a broker under it."""
    for turn, broker in zip(range(10), itertools.cycle(brokers), strict=False):
        with both.running():
            time.sleep(3)
            broker.kill()
            time.sleep(1)
            broker.start().ready()
            after_each(turn)
            time.sleep(2)


def check_records(source, target):
    for topic in ["plain", "transactions", "stamped", "numbers", "counts"]:
        original = records(source, topic)
        assert original and records(target, topic) == original, topic
        print(f"{topic}: {len(original)} records at their offsets")
    for topic in ["compacted", "exactly-once-counts-changelog"]:
        assert latest(records(target, topic)) == latest(records(source, topic)) != {}, topic
    assert (0, 0) not in records(source, "compacted")
    eventually("the retention", lambda: all(offset > 0 for _, offset in records(source, "expiring")), seconds=180)
    young = {place: content for place, content in records(source, "expiring").items() if int(content[2].split()[0]) >= 100}
    assert young and records(target, "expiring").items() >= young.items()


def check_counts(target, total):
    eventually("the results", lambda: time.sleep(2) or len(records(target, "counts")) >= total, seconds=240)
    numbers, counts = [], defaultdict(list)
    for _, (_, key, value, _) in sorted(records(target, "counts").items()):
        number, count = map(int, value.split())
        numbers.append(number)
        counts[key].append(count)
    assert sorted(numbers) == list(range(total))
    assert all(seen == list(range(1, len(seen) + 1)) for seen in counts.values())


def return_to_kafka(kafka, target):
    write(target, "transactions", 5)
    kafka.admin.delete_topics(["transactions"])["transactions"].result(60)
    eventually("the deletion", lambda: "transactions" not in kafka.admin.list_topics(timeout=60).topics)
    original = sorted(records(target, "transactions").items())
    commit(target, "back", "transactions", original[3][0][1])
    target.run("topic", "copy", "transactions", "transactions", "--to-brokers", kafka.kafka)
    target.run("group", "copy", "back", "--to-brokers", kafka.kafka)
    assert [content for _, content in sorted(records(kafka, "transactions").items())] == [content for _, content in original]
    assert committed(kafka, "back", "transactions").offset == 3


def test_move_from_kafka_and_back(tmp_path):
    with contextlib.ExitStack() as stack:
        kafka = Kafka(tmp_path / "kafka").start()
        stack.callback(kafka.kill)
        targets = stack.enter_context(cluster(tmp_path / "target", 3))
        [registry] = stack.enter_context(cluster(tmp_path / "registry"))
        for name, (partitions, configs) in TOPICS.items():
            kafka.ready().create(name, partitions, configs)
        target, stop, schemas = targets[0], threading.Event(), []
        both = Pair(kafka, target, ["--registry", registry.url])
        pool = stack.enter_context(ThreadPoolExecutor())
        stack.callback(stop.set)
        with streams(kafka, 1, tmp_path):
            loads = [pool.submit(load, kafka, stop) for load in [write_plain, write_transactions, read_slowly]]
            with both.running():
                eventually("the first results", lambda: time.sleep(2) or records(kafka, "counts"), seconds=180)
                assert "group `librdkafka` has members" in both.promote(status=1).stderr
            kill_in_turn(
                both,
                [*targets, kafka],
                lambda turn: schemas.append(register(registry, f"s{turn}", {"type": "fixed", "name": "f", "size": turn + 1})),
            )
        with both.running():
            time.sleep(2)
            stop.set()
            total, *_ = [load.result() for load in loads]
            eventually(
                "the end of the sessions", lambda: time.sleep(2) or not both.promote("--dry-run", status=None).returncode, 180
            )
            both.promote()
            healthy(targets)
        check_records(kafka, target)
        Pair(kafka, target).run("verify")
        for group in ["librdkafka", "exactly-once"]:
            assert offsets(target, group) == offsets(kafka, group) != {}
        for path in [f"/schemas/ids/{number}" for number in schemas]:
            assert target.send("GET", path).data == registry.send("GET", path).data
        assert len(records(target, "counts")) < total
        with streams(target, 3, tmp_path):
            target.append("topics/numbers/records", [{"key": "k", "value": str(number)} for number in range(total, total + 100)])
            check_counts(target, total + 100)
        return_to_kafka(kafka, target)


def login(directory, prefix="--"):
    return [f"{prefix}security=sasl_plaintext", f"{prefix}user={ADMIN[0]}", f"{prefix}password-file={directory}/password"]


def test_secured_standby_with_a_backup_is_promoted_by_force(tmp_path):
    def ask(node, *words):
        return node.run(*words, *login(tmp_path / "source"), "--json").stdout

    with contextlib.ExitStack() as stack:
        backup = Backup(tmp_path / "target", encrypted=True)
        sources = stack.enter_context(cluster(tmp_path / "source", 3, logins=True))
        targets = stack.enter_context(cluster(tmp_path / "target", 3, backup.flags("2s"), logins=True))
        source, target, stop = sources[0], targets[0], threading.Event()
        flags = [*login(tmp_path / "source"), *login(tmp_path / "target", "--to-"), "--acls", "--quotas"]
        flags += [*login(tmp_path / "source", "--registry-")[1:], *login(tmp_path / "target", "--to-registry-")[1:]]
        both = Pair(source, target, flags)
        source.create("transactions", 8)
        schema_id = register(source, "s", "string")
        for node, user in [(source, "kept"), (source, "removed"), (target, "local")]:
            ask(node, "acl", "create", "--principal", user, "--produce", "--topic", "transactions")
            ask(node, "quota", "set", "--principal", user, "--consume", "5MB")
        load = stack.enter_context(ThreadPoolExecutor()).submit(write_transactions, source, stop)
        stack.callback(stop.set)
        kill_in_turn(both, [*sources, *targets])
        assert all("removed" in ask(target, noun, "list") for noun in ["acl", "quota"])
        ask(source, "acl", "delete", "--principal", "removed", "--yes")
        ask(source, "quota", "delete", "--principal", "removed")
        with both.running():
            for noun in ["acl", "quota"]:
                eventually("the removal", lambda noun=noun: "removed" not in ask(target, noun, "list"))
                assert all(user in ask(target, noun, "list") for user in ["kept", "local"])
            stop.set()
            load.result()
            both.await_ends("transactions")
        copied = records(source, "transactions")
        write(source, "transactions", 3)
        point = json.loads(ask(target, "backup", "now"))["point"]

        # A restored mirror continues.
        restored = Node(tmp_path / "restored", ["--security", "sasl_plaintext"])
        restored.login = ADMIN
        backup.run("cluster", "recover", "--point", point, "--data-dir", restored.directory / "data", "--yes")
        stack.enter_context(supervised(restored))
        assert records(restored.start().ready(), "transactions") == copied != {}
        Pair(source, restored, flags).promote()
        assert records(restored, "transactions") == records(source, "transactions")

        for node in sources:
            node.kill()
        both.promote("--force")
        assert records(target, "transactions") == copied
        assert write(target, "transactions", 1)[0] > 10**9
        assert register(target, "s", "string") == schema_id < register(target, "new", "int")
        ask(target, "topic", "restore", "transactions", "--as", "copy", "--point", str(point))
        assert records(target, "copy") == copied and write(target, "copy", 1)[0] < 10**9
        healthy(targets)
