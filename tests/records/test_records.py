"""Appends and reads."""

import base64
import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from tests.harness.clusters import known_to_all
from tests.harness.nodes import LINES
from tests.harness.records import next_records, values

# Recent, so that no check of the retention deletes the records.
FIRST_MS = int(time.time() - 3600) * 1000


def numbered(count, **more):
    return [{"key": f"k{it}", "value": str(it), "timestamp": FIRST_MS + it, **more} for it in range(count)]


def part(fields, name):
    if f"{name}_base64" in fields:
        return base64.b64decode(fields[f"{name}_base64"])
    return None if fields[name] is None else fields[name].encode()


def content(record):
    return part(record, "key"), part(record, "value"), [(it["key"], part(it, "value")) for it in record["headers"]]


RECORDS = [
    (b"key", b'{"id": 12345678901234567890123}', [("a", b"1"), ("a", None), ("é", b"\xff")]),
    (None, bytes(range(256)), []),
    (b"\xff\x00", None, []),
    (b"", b"", [("", b"")]),
    (b"large", "水\n".encode() * 200_000, []),
]


@pytest.mark.parametrize("codec", ["none", "gzip", "snappy", "lz4", "zstd"])
def test_records_of_kafka_clients_arrive_intact_on_every_node(trio, codec):
    path = trio[0].create(f"from-kafka-{codec}")
    producer = Producer({"bootstrap.servers": trio[0].kafka, "compression.type": codec, "linger.ms": 50})
    for key, value, headers in RECORDS:
        producer.produce(f"from-kafka-{codec}", value, key, headers=headers)
    assert producer.flush(30) == 0
    known_to_all(trio, f"from-kafka-{codec}")
    for node in trio:
        assert [content(it) for it in node.read(path, limit=2)] == RECORDS
        raw = node.send("GET", f"/v1/topics/from-kafka-{codec}/partitions/0/records/1/value")
        assert (raw.body, raw.getheader("Content-Security-Policy").split(";")[0]) == (RECORDS[1][1], "sandbox")


def test_appended_records_reach_kafka_clients_intact(trio):
    def encode(name, data):
        return {name: None} if data is None else {f"{name}_base64": base64.b64encode(data).decode()}

    path = trio[0].create("to-kafka", configs={"compression.type": "zstd"})
    known_to_all(trio, "to-kafka")
    for at, (key, value, headers) in enumerate(RECORDS):
        line = {
            **encode("key", key),
            **encode("value", value),
            "headers": [{"key": name, **encode("value", it)} for name, it in headers],
        }
        assert trio[at % 3].append(path, [line]) == [{"partition": 0, "offset": at}]
    trio[1].call("POST", path, RECORDS[1][1], key="a b")
    trio[2].call("POST", path, b'\xef\xbb\xbf{"key": 7, "value": {"id":  12345678901234567890123.10}}\r\n\r\n', LINES)
    expected = [*RECORDS, (b"a b", RECORDS[1][1], []), (b"7", b'{"id":  12345678901234567890123.10}', [])]
    consumer = Consumer({"bootstrap.servers": trio[0].kafka, "group.id": "unused", "enable.auto.commit": False})
    consumer.assign([TopicPartition("to-kafka", 0, 0)])
    assert [(it.key(), it.value(), it.headers() or []) for it in consumer.consume(len(expected), 30)] == expected
    consumer.close()


def test_keys_go_to_the_partitions_of_the_java_client(node):
    path, chosen = node.create("keys", 7), {}
    producer = Producer({"bootstrap.servers": node.kafka, "partitioner": "murmur2"})
    for it in numbered(50):
        producer.produce(
            "keys", "", it["key"], on_delivery=lambda _, sent: chosen.update({sent.key().decode(): sent.partition()})
        )
    producer.flush(30)
    assert [it["partition"] for it in node.append(path, numbered(50))] == [chosen[it["key"]] for it in numbered(50)]


@pytest.mark.parametrize("is_single", [True, False])
def test_only_committed_records_are_read_by_default(node, trio, is_single):
    nodes = [node] if is_single else trio
    path = nodes[0].create("transactional")
    known_to_all(nodes, "transactional")
    streams = [node.events(path, offset="end") for node in nodes]
    producer = Producer({"bootstrap.servers": nodes[0].kafka, "transactional.id": "http"})
    producer.init_transactions(30)
    for value, end in [("first", producer.commit_transaction), ("aborted", producer.abort_transaction), ("open", lambda _: None)]:
        producer.begin_transaction()
        producer.produce("transactional", value)
        producer.flush(30)
        end(30)
    for node in nodes:
        assert values(node.read(path)) == values(node.read(path, order="newest")) == ["first"]
        assert values(node.read(path, isolation="read_uncommitted")) == ["first", "aborted", "open"]
        assert [it["topics"] for it in node.get("transactions")["transactions"]] == [["transactional"]]
        assert node.get("transactions")["leaderless_partitions"] == node.get("groups")["leaderless_partitions"] == []
    producer.commit_transaction(30)
    for stream in streams:
        assert values(next_records(stream, 2)) == ["first", "open"]


def test_a_repeated_request_is_stored_once(node):
    path, records = node.create("once", 3), [*numbered(9), {"value": "no key"}]
    first = node.append(path, records, producer="p", sequence=5)
    assert node.append(path, records, producer="p", sequence=5) == first
    node.append(path, records, producer="p", sequence=900)
    assert node.failure("POST", path, b"old", producer="p", sequence=5, key="k0") == (409, "invalid_producer_epoch")
    node.append(path, records, producer="other", sequence=5)
    assert len(node.read(path)) == 30


def test_an_invalid_line_stores_nothing(node):
    path = node.create("invalid", 2)
    for line in [
        b"{}",
        b"[1]",
        b'{"valeu": 1}',
        b'{"value": 1, "value_base64": ""}',
        b'{"value": 1} 2',
        b'{"value_base64": "!"}',
    ]:
        response = node.send("POST", f"/v1/{path}", b'{"value": 1}\n' + line, LINES)
        assert (response.status, "line 2" in response.data["detail"]) == (422, True), line
    assert node.read(path) == []


def test_positions_filters_and_both_orders_have_each_record_once(node):
    path, all_values = node.create("positions", 3), [str(it) for it in range(300)]
    node.append(path, numbered(300))
    assert sorted(values(node.read(path, limit=7)), key=int) == all_values
    assert values(node.read(path, order="newest", limit=7)) == all_values[::-1]
    assert sorted(values(node.read(path, offset=f"@{FIRST_MS + 290}")), key=int) == all_values[290:]
    assert (len(node.read(path, offset="-2")), node.read(path, offset="end")) == (6, [])
    assert [it["offset"] for it in node.get("topics/positions/partitions/1/records", offset=5, limit=2)["records"]] == [5, 6]
    for order in ["oldest", "newest"]:
        assert values(node.read(path, key="k17", order=order)) == ["17"]
        assert sorted(values(node.read(path, contains="29", order=order, limit=2)), key=int) == [
            it for it in all_values if "29" in it
        ]


def test_a_scan_is_bounded_and_its_cursor_continues(node):
    path = node.create("haystack", configs={"flush": "os"})
    for value in [b"needle", *[b"x" * 1_000_000] * 50, b"needle"]:
        node.call("POST", path, value)
    for order in ["oldest", "newest"]:
        first = node.get(path, contains="needle", order=order)
        assert (len(first["records"]), first["end"]) == (1, False)
        assert len(node.read(path, contains="needle", order=order, cursor=first["cursor"])) == 1
    assert [it["offset"] for it in node.read(path, order="newest", offset=6)] == [5, 4, 3, 2, 1, 0]


def test_a_cursor_ends_with_its_records_and_with_its_topic(node):
    path = node.create("short-lived")
    node.append(path, numbered(5))
    cursor, stream = node.get(path, limit=1)["cursor"], node.events(path, offset="end")
    node.call("POST", "topics/short-lived/trim", {"before": "3"})
    assert node.failure("GET", path, cursor=cursor) == (410, "offset_out_of_range")
    node.call("DELETE", "topics/short-lived")
    assert json.loads(list(stream)[-1]["data"])["status"] in (410, 503)
    node.create("short-lived")
    assert node.failure("GET", path, cursor=cursor) == (410, "topic_deleted")


def test_a_read_without_a_cursor_succeeds_while_its_first_records_are_deleted(node):
    path = node.create("shrinking")
    node.append(path, numbered(12))
    queries = [{"offset": "start"}, {"order": "oldest"}, {"order": "newest"}, {"offset": "-20"}, {"offset": f"@{FIRST_MS}"}]
    with ThreadPoolExecutor(len(queries) + 1) as pool:
        for before in range(1, 12):
            trim = pool.submit(node.call, "POST", "topics/shrinking/trim", {"before": str(before)})

            def read_until_trimmed(query, trim=trim):
                while not trim.done():
                    node.get(path, **query)
                return sorted(it["offset"] for it in node.get(path, **query)["records"])

            assert list(pool.map(read_until_trimmed, queries)) == [list(range(before, 12))] * len(queries)


def test_a_long_poll_returns_the_next_record(node):
    path = node.create("polled", 2)
    with ThreadPoolExecutor() as pool:
        polling = pool.submit(node.get, path, cursor=node.get(path)["cursor"], wait=60)
        assert node.get(path, wait=1)["records"] == []
        node.call("POST", path, b"new")
        assert values(polling.result()["records"]) == ["new"]


def test_a_stream_resumes_after_any_event_on_another_node(trio):
    path, seen, last = trio[0].create("resumed", 3), [], ""
    known_to_all(trio, "resumed")
    trio[0].append(path, numbered(20))
    for at in range(20):
        event = next(it for it in trio[at % 3].events(path, last) if "data" in it)
        seen, last = [*seen, json.loads(event["data"])["value"]], event["id"]
    assert sorted(seen, key=int) == values(numbered(20))


def test_a_stream_follows_new_partitions(node):
    path = node.create("growing")
    stream = node.events(path)
    node.call("PATCH", "topics/growing", {"partitions": 2})
    for partition in (1, 0):
        node.call("POST", path, b"%d" % partition, partition=partition)
    assert sorted(values(next_records(stream, 2))) == ["0", "1"]


@pytest.mark.slow
def test_live_readers_share_their_fetches_and_a_slow_one_misses_nothing(node):
    def fetched():
        return int(node.send("GET", "/metrics").body.split(b"\nlaminarmq_fetched_records_total ")[1].split()[0])

    path = node.create("shared", configs={"flush": "os"})
    slow, *streams = [node.events(path, offset="end") for _ in range(41)]
    for warm in range(3):
        before = fetched()
        node.call("POST", path, b"%d" % warm)
        assert [values(next_records(it, 1)) for it in streams] == [[str(warm)]] * 40
    assert fetched() - before < 10
    for it in streams:
        it.close()
    for _ in range(200):
        node.call("POST", path, b"x" * 100_000)
    assert [it["offset"] for it in next_records(slow, 203)] == list(range(203))


def test_a_key_is_found_by_the_text_that_stands_for_it(node):
    keys = [b"42", (42).to_bytes(4), (42).to_bytes(8), b"B", b"\xff\x00\x01", b"a  b\t", b'{"id":7}', b""]
    path = node.create("spellings")
    node.append(path, [*({"key_base64": base64.b64encode(key).decode(), "value": "-"} for key in keys), {"value": "-"}])
    for text, offsets in {
        "42": [0, 1, 2],
        "int64 42": [2],
        "hex ff 00 01": [4],
        "ff 00…": [4],
        r"a\u0020\u0020b\u0009": [5],
        "a b": [],
        '{ "id": 7 }': [6],
        '""': [7],
    }.items():
        for parameter in ["key_text", "contains"]:
            assert [found["offset"] for found in node.read(path, **{parameter: text})] == offsets, (parameter, text)
    assert [found["offset"] for found in node.read(path, key_text="null")] == [8]
    assert [found["offset"] for found in node.read(path, key="42")] == [0]
    assert "only one of" in node.send("GET", f"/v1/{path}", key="42", key_text="42").data["detail"]
