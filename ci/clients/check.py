#!/usr/bin/env python3
"""Compatibility tests of the broker with Kafka clients; prints a table of clients and checks.

    ci/clients/run [CLIENT...]     installs missing clients and starts this program

Each check controls its clients through adapters/ (one process per client, see adapters/rpc.py) and verifies the
results here: order per partition, offsets, keys, values, headers, timestamps. CANNOT lists the checks that a client
does not support; any other skipped check counts as failed. The exit status is 0 only if no check failed.

Environment: LAMINARMQ_BIN, the binary of the broker; CLIENTS_DIR, the directory with the installed clients.
"""
import json
import os
import re
import select
import subprocess
import sys
import tempfile
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.append(f"{HERE}/../..")
from tests.harness import panics

CLIENTS_DIR = os.environ["CLIENTS_DIR"]
PYTHON = f"{CLIENTS_DIR}/venv/bin/python"
# The slowest one starts first.
ADAPTERS = {
    "kafkajs": ["node", f"{HERE}/adapters/kafkajs.js"],
    "confluent-kafka": [PYTHON, f"{HERE}/adapters/confluent.py"],
    "kafka-python": [PYTHON, f"{HERE}/adapters/kafka_python.py"],
    "aiokafka": [PYTHON, f"{HERE}/adapters/aiokafka_.py"],
    **{client: [f"{CLIENTS_DIR}/go-adapter", client] for client in ("kafka-go", "franz-go", "sarama")},
}
# Checks for which a client library has no function, or one with other semantics.
CANNOT = {
    "confluent-kafka": set(),
    "kafka-python": {"settings", "delete_records", "admin_of_groups", "cooperative", "static_member", "share_group"},
    "aiokafka": {"settings", "delete_records", "admin_of_groups", "cooperative", "add_partitions", "delete_topic",
                 "bounds", "share_group"},
    "kafkajs": {"zstd", "at_time", "cooperative", "static_member", "share_group"},
    "kafka-go": {"idempotent", "cooperative", "static_member", "delete_records", "share_group"},
    "franz-go": set(),
    "sarama": {"cooperative", "share_group"},
}
# kafka-go can request this isolation level, but still returns aborted records and transaction markers.
WITHOUT_READ_COMMITTED = {"kafka-go"}
# The checks mostly wait.
CLIENTS_AT_ONCE = 3
RESPONSE_SECONDS = 90
PARTITIONS = 3
COUNT = 600
NOW = int(time.time() * 1000) - 3_600_000


class Failed(Exception):
    pass


def want(condition, message):
    if not condition:
        raise Failed(message)


class Adapter:
    """One client process."""

    def __init__(self, client, broker):
        env = {**os.environ, "NODE_PATH": f"{CLIENTS_DIR}/npm/node_modules", "PYTHONDONTWRITEBYTECODE": "1"}
        self.errors = tempfile.TemporaryFile()
        self.process = subprocess.Popen([*ADAPTERS[client], broker], env=env, stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, stderr=self.errors, text=True, bufsize=1)

    def start(self, call, /, **args):
        self.process.stdin.write(json.dumps({"call": call, "args": args}) + "\n")
        self.process.stdin.flush()

    def finish(self):
        ready, _, _ = select.select([self.process.stdout], [], [], RESPONSE_SECONDS)
        want(ready, f"no response within {RESPONSE_SECONDS} s")
        line = self.process.stdout.readline()
        want(line, f"the client exited with status {self.process.poll()}: {self.last_output()}")
        response = json.loads(line)
        want("missing" not in response, f"the adapter has no method {response.get('missing')}")
        want("error" not in response, response.get("error"))
        return response["ok"]

    def call(self, name, /, **args):
        self.start(name, **args)
        return self.finish()

    def last_output(self):
        self.errors.seek(0)
        return self.errors.read().decode(errors="replace")[-300:]

    def kill(self):
        self.process.kill()
        self.process.wait()


class Bench:
    """The context of a check: adapters of one client, and unique names for a topic and a group."""

    def __init__(self, client, broker):
        self.client, self.broker, self.adapters = client, broker, []
        self.topic = f"check-{uuid.uuid4().hex[:8]}"
        self.group = f"group-{uuid.uuid4().hex[:8]}"

    def adapter(self):
        self.adapters.append(Adapter(self.client, self.broker))
        return self.adapters[-1]

    def kill(self):
        for adapter in self.adapters:
            adapter.kill()


def records(count, first=0, partitions=PARTITIONS):
    """Test records: record i has partition i % partitions, and a key, a header and a timestamp determined by i."""
    return [{"partition": i % partitions, "key": f"key-{i}", "value": f"value-{i}-" + "x" * (i % 90),
             "time": NOW + i * 1000, "headers": [["number", str(i)]]} for i in range(first, first + count)]


def want_same(got, sent, partitions=PARTITIONS):
    """Check that each partition of `got` has the records of `sent`, in order and with consecutive offsets."""
    for p in range(partitions):
        mine = [r for r in got if r["partition"] == p]
        theirs = [r for r in sent if r["partition"] == p]
        want(len(mine) == len(theirs), f"partition {p}: {len(mine)} of {len(theirs)} records")
        for offset, (read, expected) in enumerate(zip(mine, theirs)):
            want(read["offset"] == offset, f"partition {p}: found offset {read['offset']}, expected {offset}")
            for field in ("key", "value", "time", "headers"):
                want(read[field] == expected[field],
                     f"partition {p}, offset {offset}: {field} {read[field]!r}, sent {expected[field]!r}")


def round_trip(codec):
    def check(bench):
        client = bench.adapter()
        client.call("create_topic", topic=bench.topic, partitions=PARTITIONS)
        sent = records(COUNT)
        offsets = client.call("produce", topic=bench.topic, records=sent, codec=codec)
        want(offsets == [i // PARTITIONS for i in range(COUNT)], f"acknowledged at {offsets[:9]}...")
        want_same(client.call("read", topic=bench.topic, partitions=PARTITIONS, count=COUNT), sent)
    return check


def idempotent(bench):
    client = bench.adapter()
    client.call("create_topic", topic=bench.topic, partitions=PARTITIONS)
    sent = records(COUNT)
    client.call("produce", topic=bench.topic, records=sent, idempotent=True)
    want_same(client.call("read", topic=bench.topic, partitions=PARTITIONS, count=COUNT), sent)


def settled(members, seconds=60):
    """Poll all members until their assignments are complete and disjoint; return the records that they read."""
    got, deadline = [], time.monotonic() + seconds
    while True:
        for member in members:
            member.start("poll", seconds=1)
        got += [record for member in members for record in member.finish()]
        parts = [member.call("assignment") for member in members]
        if sorted(sum(parts, [])) == list(range(PARTITIONS)) and all(parts):
            return got
        want(time.monotonic() < deadline, f"the assignments are still {parts}")


def want_all(got, sent):
    """Check that each record was read, and that each partition was read in order, apart from repetitions."""
    found = {(r["partition"], r["offset"]): r for r in got}
    for p in range(PARTITIONS):
        theirs = [r for r in sent if r["partition"] == p]
        for offset, expected in enumerate(theirs):
            read = found.get((p, offset))
            want(read, f"partition {p}: no member read offset {offset}")
            want(read["value"] == expected["value"], f"partition {p}, offset {offset}: wrong value")
        last = -1
        for offset in (r["offset"] for r in got if r["partition"] == p):
            want(offset <= last + 1, f"partition {p}: offset {offset} read after {last}")
            last = max(last, offset)


def read_on(members, first, count):
    """Poll until records `first` to `first + count - 1` of the topic have been read; return all records read."""
    got, deadline = [], time.monotonic() + 60
    while True:
        fresh = {(r["partition"], r["offset"]) for r in got if r["offset"] >= first // PARTITIONS}
        if len(fresh) >= count:
            return got
        want(time.monotonic() < deadline, f"read {len(fresh)} of {count} records")
        for member in members:
            member.start("poll", seconds=1)
        got += [record for member in members for record in member.finish()]


def group(bench, strategy=None):
    """One member reads, then two share the topic, then a third one continues at the committed offsets."""
    first = bench.adapter()
    first.call("create_topic", topic=bench.topic, partitions=PARTITIONS)
    sent = records(3 * COUNT)
    writer = bench.adapter()
    writer.call("produce", topic=bench.topic, records=sent[:COUNT])
    subscribe = {"topic": bench.topic, "group": bench.group, **({"strategy": strategy} if strategy else {})}
    commit = {"topic": bench.topic} if bench.client == "kafkajs" else {}
    first.call("subscribe", **subscribe)
    got = settled([first])
    if len(got) < COUNT:
        got += read_on([first], 0, COUNT - len(got))
    first.call("commit", **commit)
    second = bench.adapter()
    second.call("subscribe", **subscribe)
    got += settled([first, second])
    # The assignment is stable: the next records are read after the committed offsets.
    writer.call("produce", topic=bench.topic, records=sent[COUNT:2 * COUNT])
    got += read_on([first, second], COUNT, COUNT)
    want_all(got, sent[:2 * COUNT])
    for member in (first, second):
        member.call("commit", **commit)
    first.call("leave")
    settled([second])
    second.call("leave")
    third = bench.adapter()
    writer.call("produce", topic=bench.topic, records=sent[2 * COUNT:])
    third.call("subscribe", **subscribe)
    got = settled([third])
    deadline = time.monotonic() + 60
    while len(got) < COUNT and time.monotonic() < deadline:
        got += third.call("poll", seconds=1)
    start, end = 2 * COUNT // PARTITIONS, COUNT
    for p in range(PARTITIONS):
        offsets = [r["offset"] for r in got if r["partition"] == p]
        want(offsets == list(range(start, end)), f"partition {p}: read {offsets[:3]}..., committed {start}")
    third.call("leave")


def cooperative(bench):
    group(bench, "cooperative-sticky")


def static_member(bench):
    """A static member restarts without a rebalance, and keeps its partitions."""
    first, second = bench.adapter(), bench.adapter()
    first.call("create_topic", topic=bench.topic, partitions=PARTITIONS)
    for number, member in enumerate((first, second)):
        member.call("subscribe", topic=bench.topic, group=bench.group, instance=f"member-{number}")
    settled([first, second])
    before = second.call("assignment")
    second.kill()
    again = bench.adapter()
    again.call("subscribe", topic=bench.topic, group=bench.group, instance="member-1")
    settled([first, again])
    want(again.call("assignment") == before, "the static member has other partitions than before")


def admin_of_groups(bench):
    client = bench.adapter()
    client.call("create_topic", topic=bench.topic, partitions=PARTITIONS)
    client.call("produce", topic=bench.topic, records=records(30))
    member = bench.adapter()
    member.call("subscribe", topic=bench.topic, group=bench.group)
    got = settled([member])
    while len(got) < 30:
        got += member.call("poll", seconds=1)
    member.call("commit", **({"topic": bench.topic} if bench.client == "kafkajs" else {}))
    member.call("leave")
    want(bench.group in client.call("groups"), "the group is not listed")
    found = client.call("committed", group=bench.group, topic=bench.topic, partitions=PARTITIONS)
    want(found == [10, 10, 10], f"committed {found}")
    client.call("delete_group", group=bench.group)
    want(bench.group not in client.call("groups"), "a deleted group is still listed")


def share_group(bench: Bench) -> None:
    """A share consumer works off a queue. It releases offsets that end with 0 once, and rejects those that end with 1."""
    admin = AdminClient({"bootstrap.servers": bench.broker})
    queue = NewTopic(bench.topic, PARTITIONS, 1, config={"queue.enable": "true"})
    admin.create_topics([queue])[bench.topic].result(RESPONSE_SECONDS)
    client, sent = bench.adapter(), records(2 * COUNT)
    # The second worker gets none of the jobs that the first one has finished.
    for first, codec in ((0, "none"), (COUNT, "lz4")):
        client.call("produce", topic=bench.topic, records=sent[first:first + COUNT], codec=codec)
        got = sorted(client.call("work", topic=bench.topic, group=bench.topic, count=COUNT))
        expected = sorted([i % PARTITIONS, i // PARTITIONS, delivery, sent[i]["value"]] for i in range(first, first + COUNT)
                          for delivery in ((1,) if i // PARTITIONS % 10 else (1, 2)))
        want(got == expected, f"{len(got)} of {len(expected)} deliveries; unexpected: {[d for d in got if d not in expected][:3]}")


def at_time(bench):
    client = bench.adapter()
    client.call("create_topic", topic=bench.topic, partitions=PARTITIONS)
    client.call("produce", topic=bench.topic, records=records(300))
    for time_ms, right in ((NOW, [0, 0, 0]), (NOW + 150_000, [50, 50, 50]), (NOW + 150_001, [51, 50, 50]),
                           (NOW + 298_500, [None, None, 99]), (NOW + 300_000, [None, None, None])):
        found = client.call("at_time", topic=bench.topic, partitions=PARTITIONS, time_ms=time_ms)
        want(found == right, f"{time_ms - NOW} ms: {found}, expected {right}")


def settings(bench):
    client = bench.adapter()
    client.call("create_topic", topic=bench.topic, partitions=1)
    want(client.call("settings", topic=bench.topic)["max.message.bytes"] == "1048588", "not the default value")
    client.call("alter", topic=bench.topic, name="max.message.bytes", value="4096")
    want(client.call("settings", topic=bench.topic)["max.message.bytes"] == "4096", "not the new value")


def delete_records(bench):
    client = bench.adapter()
    client.call("create_topic", topic=bench.topic, partitions=1)
    client.call("produce", topic=bench.topic, records=records(100, partitions=1))
    want(client.call("delete_records", topic=bench.topic, partition=0, offset=42) == 42, "wrong log start offset")
    found = client.call("bounds", topic=bench.topic, partition=0)
    want(found == [42, 100], f"bounds {found}")


def add_partitions(bench):
    client = bench.adapter()
    client.call("create_topic", topic=bench.topic, partitions=1)
    client.call("add_partitions", topic=bench.topic, total=PARTITIONS)
    fresh = bench.adapter()
    sent = records(30)
    fresh.call("produce", topic=bench.topic, records=sent)
    want_same(fresh.call("read", topic=bench.topic, partitions=PARTITIONS, count=30), sent)


def delete_topic(bench):
    client = bench.adapter()
    client.call("create_topic", topic=bench.topic, partitions=1)
    client.call("produce", topic=bench.topic, records=records(10, partitions=1))
    client.call("delete_topic", topic=bench.topic)
    # A new topic with the same name has no records of the deleted one.
    client.call("create_topic", topic=bench.topic, partitions=1)
    sent = records(5, first=50, partitions=1)
    fresh = bench.adapter()
    fresh.call("produce", topic=bench.topic, records=sent)
    want_same(fresh.call("read", topic=bench.topic, partitions=1, count=5), sent, partitions=1)


COMPACTED = "compacted"
KEPT = [("kept", "x"), ("deleted", None), ("k", "old")]
# Each of these batches fills a segment, so compaction leaves a run of batches without records.
SUPERSEDED = [[("k", "v" * 1100)]] * 20
# The large record does not fit into a response of the default size together with the empty batches before it.
COMPACTED_BATCHES = [KEPT, *SUPERSEDED, [("large", "v" * 1_100_000)], *SUPERSEDED, [("last", "x")]]


def create_compacted(broker: str, topic: str, delete_retention_ms: int) -> None:
    config = {"cleanup.policy": "compact", "segment.bytes": "1024", "min.cleanable.dirty.ratio": "0",
              "max.message.bytes": "2000000", "delete.retention.ms": str(delete_retention_ms)}
    admin = AdminClient({"bootstrap.servers": broker})
    admin.create_topics([NewTopic(topic, 1, 1, config=config)])[topic].result(RESPONSE_SECONDS)


def write_compacted(broker):
    """Write the topic that all clients read after their other checks, when the broker has compacted it."""
    create_compacted(broker, COMPACTED, 2**63 - 1)
    producer = Producer({"bootstrap.servers": broker, "enable.idempotence": True, "message.max.bytes": 2_000_000,
                         "linger.ms": 1000})
    producer.list_topics(COMPACTED, RESPONSE_SECONDS)
    for batch in COMPACTED_BATCHES:
        for key, value in batch:
            producer.produce(COMPACTED, partition=0, key=key, value=value, timestamp=NOW)
        want(producer.flush(RESPONSE_SECONDS) == 0, "the compacted topic was not written")


def compacted(bench):
    """The newest record of each key is read once, with its offset and timestamp, and so is a tombstone."""
    written = enumerate(record for batch in COMPACTED_BATCHES for record in batch)
    newest = sorted({key: (offset, key, value, NOW) for offset, (key, value) in written}.values())
    deadline = time.monotonic() + RESPONSE_SECONDS
    while True:
        client = bench.adapter()
        got = client.call("read", topic=COMPACTED, partitions=1, count=len(newest))
        client.kill()
        offsets = [r["offset"] for r in got]
        want(offsets == sorted(set(offsets)), f"read the offsets {offsets}")
        if len(got) <= len(newest):
            break
        want(time.monotonic() < deadline, "the topic was not compacted")
        time.sleep(2)
    want([(r["offset"], r["key"], r["value"], r["time"]) for r in got] == newest,
         f"read {[(r['offset'], r['key'], r['time']) for r in got]}, expected {[r[:2] for r in newest]} at {NOW}")


TRANSACTIONAL = "compacted-transactions"
COMMITTED, ABORTED = "committed", "aborted"
# A value with this suffix fills a segment.
FILL = "." * 1100
# The producer, its next batch, and how it then ends its transaction, if it does.
TRANSACTION_STEPS = [
    ("a", [("kept", COMMITTED), ("not-deleted", COMMITTED), ("k", COMMITTED + FILL)], COMMITTED),
    ("a", [("kept", ABORTED), ("not-deleted", None), ("never-committed", ABORTED)], ABORTED),
    # A reader drops this batch if the broker still reports the previous transaction, but has removed its marker.
    ("a", [("after-abort", COMMITTED)], COMMITTED),
    # Two transactions overlap, and span several segments.
    ("a", [("shared", ABORTED + FILL)], None),
    ("b", [("shared", COMMITTED), ("k", COMMITTED + FILL)], None),
    ("a", [("shared", ABORTED + FILL)], ABORTED),
    ("b", [("k", COMMITTED + FILL)], COMMITTED),
    # Once the first of these is removed, compaction has passed all aborted records above.
    ("a", [("k", COMMITTED + FILL)], COMMITTED),
    ("a", [("k", COMMITTED + FILL)], COMMITTED),
    ("b", [("next-segment", COMMITTED + FILL)], COMMITTED),
    # The active segment is not compacted, so readers have to drop this record themselves.
    ("b", [("kept", ABORTED)], ABORTED),
    ("b", [("last", COMMITTED)], COMMITTED),
]


def transactional_producer(broker: str, name: str) -> Producer:
    producer = Producer({"bootstrap.servers": broker, "transactional.id": f"{TRANSACTIONAL}-{name}",
                         "retry.backoff.ms": 10})
    producer.list_topics(TRANSACTIONAL, RESPONSE_SECONDS)
    producer.init_transactions(RESPONSE_SECONDS)
    producer.begin_transaction()
    return producer


def write_transactions(broker: str) -> None:
    """Write a second compacted topic, from which the broker may remove transaction markers at once."""
    create_compacted(broker, TRANSACTIONAL, 0)
    producers = {name: transactional_producer(broker, name) for name in ("a", "b")}
    for name, batch, outcome in TRANSACTION_STEPS:
        producer = producers[name]
        for key, value in batch:
            producer.produce(TRANSACTIONAL, partition=0, key=key, value=value)
        # An abort would discard the records that have not been sent.
        want(producer.flush(RESPONSE_SECONDS) == 0, "a transaction was not written")
        if outcome:
            end = producer.commit_transaction if outcome == COMMITTED else producer.abort_transaction
            end(RESPONSE_SECONDS)
            producer.begin_transaction()


def is_committed(value: str | None) -> bool:
    return value is not None and value.startswith(COMMITTED)


def committed_keys(bench: Bench, count: int) -> list[str]:
    """Read the topic with transactions from its start; return the key of each committed record."""
    client = bench.adapter()
    got = client.call("read", topic=TRANSACTIONAL, partitions=1, count=count, isolation="read_committed")
    client.kill()
    offsets = [r["offset"] for r in got]
    want(offsets == sorted(set(offsets)), f"read the offsets {offsets}")
    others = [(r["offset"], r["key"]) for r in got if not is_committed(r["value"])]
    want(not others or bench.client in WITHOUT_READ_COMMITTED, f"read records that were not committed: {others}")
    return [r["key"] for r in got if is_committed(r["value"])]


def compacted_aborts(bench: Bench) -> None:
    """The newest committed record of each key is read; an aborted record is not read, and supersedes none."""
    written = [key for _, batch, _ in TRANSACTION_STEPS for key, value in batch if is_committed(value)]
    newest = [key for number, key in enumerate(written) if key not in written[number + 1:]]
    deadline = time.monotonic() + RESPONSE_SECONDS
    while (keys := committed_keys(bench, len(newest))) != newest:
        # A read can stop early if it has counted superseded records or markers, but it cannot skip a key.
        lost = set(newest) - set(keys) if newest[-1] in keys else set()
        want(not lost, f"the committed records of {sorted(lost)} are missing")
        want(time.monotonic() < deadline, f"not compacted, or not read to the end: read {keys}, expected {newest}")
        time.sleep(2)


CHECKS = {
    "none": round_trip("none"), "gzip": round_trip("gzip"), "snappy": round_trip("snappy"),
    "lz4": round_trip("lz4"), "zstd": round_trip("zstd"),
    "idempotent": idempotent, "group": group, "cooperative": cooperative, "static_member": static_member,
    "admin_of_groups": admin_of_groups, "at_time": at_time, "settings": settings,
    "delete_records": delete_records, "add_partitions": add_partitions, "delete_topic": delete_topic,
    "compacted": compacted, "compacted_aborts": compacted_aborts, "share_group": share_group,
}


def run_check(name, client, broker):
    """(verdict, seconds, detail)"""
    started = time.monotonic()
    if name in CANNOT[client]:
        return "-", 0.0, ""
    bench = Bench(client, broker)
    try:
        CHECKS[name](bench)
        return "ok", time.monotonic() - started, ""
    except (Failed, BrokenPipeError, KeyError) as error:
        return "FAIL", time.monotonic() - started, f"{type(error).__name__}: {error}"
    finally:
        bench.kill()


def run_checks(client, broker):
    """The results by check and client."""
    found = {}
    for name in CHECKS:
        found[name, client] = verdict, _, detail = run_check(name, client, broker)
        if verdict == "FAIL":
            print(f"{client} {name}: {detail}", file=sys.stderr, flush=True)
    return found


def start_broker(directory):
    command = [os.environ["LAMINARMQ_BIN"], "serve", "--listen", "127.0.0.1:0", "--data-dir", f"{directory}/data",
               "--http", "off"]
    broker = panics.start(command, f"{directory}/log", cwd=directory, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          text=True)
    for line in broker.stdout:
        if found := re.search(r"ready kafka=(\S+)", line):
            return broker, found[1]
    with open(f"{directory}/log") as log:
        sys.exit(f"the broker did not start:\n{log.read()}")


def main():
    clients = sys.argv[1:] or list(ADAPTERS)
    if unknown := set(clients) - set(ADAPTERS):
        sys.exit(f"unknown client: {' '.join(sorted(unknown))}; the clients are {' '.join(ADAPTERS)}")
    with tempfile.TemporaryDirectory() as directory:
        broker, address = start_broker(directory)
        try:
            write_compacted(address)
            write_transactions(address)
            found = {}
            with ThreadPoolExecutor(CLIENTS_AT_ONCE) as pool:
                for results in pool.map(lambda client: run_checks(client, address), clients):
                    found.update(results)
            want_running = broker.poll() is None
        finally:
            broker.terminate()
            status = broker.wait(60)
            panics.check_logs()
    print(f"{'':16}" + "".join(f"{client:>17}" for client in clients))
    for name in CHECKS:
        cells = (found[name, client] for client in clients)
        print(f"{name:16}" + "".join(f"{v if v != 'ok' else f'ok {s:.1f} s':>17}" for v, s, _ in cells))
    verdicts = [verdict for verdict, _, _ in found.values()]
    failed = verdicts.count("FAIL")
    if not want_running or status != 0:
        print(f"the broker exited during the checks, or with status {status}")
        failed += 1
    print(f"\nclients: {verdicts.count('ok')} passed, {failed} failed; {verdicts.count('-')} not supported")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
