"""The API and the command line agree on positions, searches and the order of records. LAMINARMQ_SEED selects other topics."""

import json
import os
import random
import time

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

from tests.harness.clusters import cluster, known_to_all
from tests.harness.nodes import kafka_settings
from tests.harness.records import next_records, values
from tests.harness.waiting import eventually

FIRST_SEED = int(os.environ.get("LAMINARMQ_SEED", "0"))
COMPACTED = {"cleanup.policy": "compact", "segment.ms": 100, "max.compaction.lag.ms": 100, "min.cleanable.dirty.ratio": 0}


def write_transactions(node, topic, partitions, choices):
    """Returns the number of different keys that are committed."""
    producer = Producer(kafka_settings(node) | {"transactional.id": topic, "compression.type": choices.choice(["none", "zstd"])})
    producer.init_transactions(60)
    began, disorder, keys = int(time.time() * 1000) - 100_000, choices.choice([3, 50, 5000]), set()
    for step in range(25):
        producer.begin_transaction()
        written = [(choices.randrange(partitions), f"k{choices.randrange(40)}") for _ in range(choices.randint(1, 80))]
        for partition, key in written:
            value = {"city": choices.choice(["Köln", "Bonn", "Ulm"]), "pad": "x" * choices.choices([0, 150_000], [60, 1])[0]}
            producer.produce(topic, json.dumps(value), key, partition, timestamp=began + 10 * step + choices.randrange(disorder))
        producer.flush(60)
        if choices.random() < 0.3:
            producer.abort_transaction(60)
        else:
            producer.commit_transaction(60)
            keys.update(written)
    eventually("the last markers", lambda: not node.get("transactions")["transactions"])
    return len(keys)


def logs_of(node, topic, partitions):
    """The timestamp, partition, offset and city of the records of each partition, as librdkafka reads them."""
    consumer = Consumer(
        kafka_settings(node)
        | {"group.id": topic, "enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 10}
    )
    consumer.assign([TopicPartition(topic, number, 0) for number in range(partitions)])
    logs, ended = [[] for _ in range(partitions)], set()
    while len(ended) < partitions:
        message = consumer.poll(60)
        if message.error():
            assert message.error().code() == KafkaError._PARTITION_EOF
            ended.add(message.partition())
        else:
            logs[message.partition()].append(
                (message.timestamp()[1], message.partition(), message.offset(), json.loads(message.value())["city"])
            )
    consumer.close()
    return logs


def merged(logs, order):
    stacks = [log[::-1] if order == "oldest" else log[:] for log in logs]
    pick = min if order == "oldest" else max
    return [pick(filter(None, stacks), key=lambda stack: stack[-1]).pop() for _ in range(sum(map(len, logs)))]


def check_orders(node, topic, logs, choices):
    def by_api(**query):
        return [
            (record["partition"], record["offset"])
            for record in node.read(f"topics/{topic}/records", limit=choices.randint(5, 200), **query)
        ]

    def by_command(*flags):
        return [
            tuple(map(int, line.split()))
            for line in node.run("consume", topic, "-e", "-f", r"%p %o\n", *flags).stdout.splitlines()
        ]

    def places(rows, city=None):
        return [row[1:3] for row in rows if city in (None, row[3])]

    for order in ["oldest", "newest"]:
        rows = merged(logs, order)
        assert by_api(order=order) == by_command("--order", order) == places(rows)
        text = '"city":"köln'
        assert (
            by_api(order=order, contains=text, ignore_case="true")
            == by_command("--order", order, "--contains", text, "-i")
            == places(rows, "Köln")
        )
        assert (
            by_api(order=order, field="city=Ulm") == by_command("--order", order, "--field", ".city=Ulm") == places(rows, "Ulm")
        )

    since, until = sorted(row[0] for row in choices.sample(rows, 2))
    borders = [[next((at for at, row in enumerate(log) if row[0] >= time), len(log)) for time in (since, until)] for log in logs]
    between = [log[start:end] for log, (start, end) in zip(logs, borders, strict=True)]
    for order, start, end in [("oldest", since, until), ("newest", until, since)]:
        assert (
            by_api(order=order, offset=f"@{start}", until=f"@{end}")
            == by_command("--order", order, "-o", f"@{since}:@{until}")
            == places(merged(between, order))
        )

    last = choices.randint(1, 12)
    assert (
        sorted(by_api(offset=f"-{last}"))
        == sorted(by_command("-o", f"-{last}"))
        == places(row for log in logs for row in log[-last:])
    )
    assert by_command("-o", f"-{last}", "-n", str(last)) == places(merged(logs, "newest")[:last])[::-1]


@pytest.mark.slow
def test_pages_of_each_order_have_every_record_once(node):
    choices = random.Random(FIRST_SEED)
    node.create("ordered", 12)
    write_transactions(node, "ordered", 12, choices)
    check_orders(node, "ordered", logs_of(node, "ordered", 12), choices)


@pytest.mark.long
def test_pages_of_each_order_on_compacted_topics_of_a_cluster(trio):
    topics = []
    for seed in range(FIRST_SEED, FIRST_SEED + 6):
        choices, topic = random.Random(seed), f"compacted-{seed}"
        partitions = choices.randint(2, 40)
        trio[0].create(topic, partitions, configs=COMPACTED)
        known_to_all(trio, topic)
        topics.append((topic, partitions, write_transactions(trio[0], topic, partitions, choices), choices))
    time.sleep(2 * COMPACTED["segment.ms"] / 1000)
    for topic, partitions, _, _ in topics:
        # These end the segments, so that all earlier records are compacted.
        last = [{"key": "last", "value": {"city": "Ulm"}, "partition": number} for number in range(partitions)]
        trio[0].append(f"topics/{topic}/records", last)
    for topic, partitions, keys, choices in topics:

        def compacted(topic=topic, partitions=partitions, keys=keys):
            logs = logs_of(trio[0], topic, partitions)
            return sum(map(len, logs)) == keys + partitions and logs

        check_orders(choices.choice(trio), topic, eventually("the compaction", compacted, 180), choices)


def test_a_mistaken_position_changes_no_partition(node):
    path, now = node.create("kept", 2), int(time.time())
    node.append(path, [{"value": "a", "partition": partition} for partition in (0, 0, 0, 1)])
    for position in ["2", f"{now}000", f"@{now}", f"@{now + 86_400}000"]:
        assert node.failure("POST", "topics/kept/trim", {"before": position}) == (422, "invalid_request")
    for position in ["2", f"{now}000", f"@{now + 86_400}000"]:
        node.run("topic", "trim", "kept", "--to", position, status=1)
    assert node.failure("POST", "groups/kept/reset", {"topic": "kept", "to": "4"})[0] == 422
    assert len(node.read(path)) == 4 and node.get("groups/kept/offsets") == {"offsets": []}


@pytest.mark.parametrize("date", ["@20270104", "@20270104120000"])
def test_date_without_dashes_is_an_error(node, date):
    name = f"date-{date[1:]}"
    path = node.create(name)
    for command in [f"group seek {name} --topic {name} --to", f"topic trim {name} --to", f"consume {name} -o"]:
        assert "@2027-01-04" in node.run(*command.split(), date, status=2).stderr
    malformed = (400, "malformed_request")
    assert node.failure("POST", f"groups/{name}/reset", {"topic": name, "to": date}) == malformed
    assert node.failure("POST", f"topics/{name}/trim", {"before": date}) == malformed
    assert node.failure("GET", f"{path}?offset={date}") == malformed


def test_trims_and_resets_count_only_committed_records(node):
    by_api, by_command = node.create("last-api"), node.create("last-command")
    producer = Producer(kafka_settings(node) | {"transactional.id": "last"})
    producer.init_transactions(60)
    for end in [producer.commit_transaction, producer.abort_transaction]:
        producer.begin_transaction()
        for value in "abcde":
            producer.produce("last-api", value)
            producer.produce("last-command", value)
        producer.flush(60)
        end(60)
    eventually("the last markers", lambda: not node.get("transactions")["transactions"])

    node.call("POST", "groups/last/reset", {"topic": "last-api", "to": "-3"})
    node.run("group", "seek", "last", "--topic", "last-command", "--to", "-3")
    after_resets = [values(node.read(path, group="last")) for path in (by_api, by_command)]
    node.call("POST", "topics/last-api/trim", {"before": "-3"})
    node.run("topic", "trim", "last-command", "--to", "-3")
    assert after_resets + [values(node.read(path)) for path in (by_api, by_command)] == [["c", "d", "e"]] * 4


@pytest.mark.parametrize("decode", ["false", "true"])
def test_a_search_backwards_passes_a_large_batch_in_few_pages(node, decode):
    topic = f"large-batch-{decode}"
    path = node.create(topic)
    node.call("POST", path, b"found", key="needle")
    producer = Producer(kafka_settings(node) | {"batch.num.messages": 80_000, "linger.ms": 60_000})
    for _ in range(80_000):
        producer.produce(topic, b"")
    assert producer.flush(60) == 0
    query, found = {"order": "newest", "key": "needle", "limit": 1, "decode": decode}, []
    for _ in range(4):
        page = node.get(path, **query)
        found += page["records"]
        query["cursor"] = page["cursor"]
    assert values(found) == ["found"]


def test_a_page_names_the_partition_that_a_transaction_holds_back(node):
    path = node.create("held", 2)
    producer = Producer(kafka_settings(node) | {"transactional.id": "held"})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce("held", "open", partition=1)
    producer.flush(60)
    for query in [{}, {"order": "newest"}]:
        assert node.get(path, **query)["held_back_partitions"] == [1]
        assert "held_back_partitions" not in node.get(path, isolation="read_uncommitted", **query)
    producer.abort_transaction(60)


@pytest.mark.slow
def test_with_a_node_down_the_other_partitions_are_read_and_written(tmp_path):
    def leader_in_metadata(partition):
        return Producer(kafka_settings(node)).list_topics("single", timeout=60).topics["single"].partitions[partition].leader

    with cluster(tmp_path, 3) as [node, _, lost]:
        path = node.create("single", 3, replication_factor=1)
        node.append(path, [{"value": str(number), "partition": number} for number in range(3)])
        lost.kill()
        [missing] = eventually(
            "the loss",
            lambda: [state["partition"] for state in node.get("topics/single")["partition_states"] if state["leader"] is None],
        )
        # The description names a node at its first silence. Appends avoid it once its heartbeats are overdue, as Metadata does.
        eventually("the end of its heartbeats", lambda: leader_in_metadata(missing) == -1)
        queries = [{}, {"order": "oldest"}, {"order": "newest"}]
        assert missing not in [node.call("POST", path, b"new")["partition"] for _ in range(6)]
        pages = [node.get(path, leader_wait=0, **query) for query in queries]
        assert [(len(page["records"]), page["unavailable_partitions"], page["end"]) for page in pages] == [
            (8, [missing], False)
        ] * 3
        assert node.failure("GET", path, partition=missing, leader_wait=0)[0] == 503
        # EventSource would not connect again after another status.
        assert next(node.events(path, partition=missing, leader_wait=0))["event"] == "problem"
        events = node.events(path, leader_wait=0)
        assert next_records(events, 9)[-1] == {"unavailable_partitions": [missing]}

        lost.start().ready()
        assert values(next_records(events, 1)) == [str(missing)]
        for page, query in zip(pages, queries, strict=True):
            assert values(node.read(path, cursor=page["cursor"], **query)) == [str(missing)]
