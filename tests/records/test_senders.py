"""Appends as log shippers and webhooks send them."""

import gzip
import json
import os
import subprocess
import time
import zlib
from pathlib import Path

import pytest
import zstandard

from tests.harness.clusters import cluster
from tests.harness.nodes import LINES
from tests.harness.records import values
from tests.harness.registry import Registry, record
from tests.harness.schema_tables import closed, message, of

EVENTS = ['{"user": {"id": 12345678901234567890}}', '{"level":"warn"}']
BODY = "\r\n".join(EVENTS).encode()


def test_each_form_of_events_gives_the_same_records(node):
    forms = [
        (BODY, {"Content-Type": kind}, {})
        for kind in ["application/x-ndjson", "application/jsonlines; charset=utf-8", "text/jsonl"]
    ]
    forms += [
        (compress(BODY), LINES | {"Content-Encoding": name}, {})
        for name, compress in [("gzip", gzip.compress), ("deflate", zlib.compress), ("zstd", zstandard.compress)]
    ]
    forms += [
        (text.encode("utf-8-sig"), {}, {"format": "events"}) for text in ["".join(EVENTS), f"[\n {EVENTS[0]},\n {EVENTS[1]}]"]
    ]
    forms += [(BODY, {}, {"format": "lines"})]
    path = node.create("events")
    for body, headers, query in forms:
        node.call("POST", path, body, headers, key_field="user.id", **query)
    assert [(stored["key"], stored["value"]) for stored in node.read(path)] == [
        ("12345678901234567890", EVENTS[0]),
        (None, EVENTS[1]),
    ] * len(forms)


def test_ambiguous_bodies_keep_their_meaning_without_a_format(node):
    path = node.create("ambiguous")
    for query in [{}, {"format": "events"}]:
        node.call("POST", path, b'{"value": 1}', LINES, **query)
        node.call("POST", path, b"[2]", {"Content-Type": "application/json"}, **query)
    assert values(node.read(path)) == ["1", "[2]", '{"value": 1}', "2"]


def test_chosen_headers_are_stored_but_never_a_login(node):
    path = node.create("hooks")
    sent = {"ce-subject": "K%C3%B6ln", "X-Event": "push", "Authorization": "Bearer secret", "Other": "x"}
    node.send("POST", f"/v1/{path}?headers=cloudevents,x-event,auth*", b"{}", sent)
    assert node.read(path, header="x-event=push")[0]["headers"] == [
        {"key": "ce_subject", "value": "Köln"},
        {"key": "x-event", "value": "push"},
    ]
    assert node.read(path, header="other") == []


def test_a_rejected_append_creates_no_topic(node):
    for status, body, headers, query in [
        (422, b'{"value": 1, "hedaers": []}', LINES, {}),
        (422, b"[1,", {}, {"format": "events"}),
        (422, b"1", {}, {"timestamp": int(time.time())}),
        (422, b"1", {}, {"timestamp": time.time_ns()}),
        (422, b"1", {}, {"encode": "value"}),
        (404, b"1", {}, {"partition": 99}),
        (400, gzip.compress(BODY)[:-9], {"Content-Encoding": "gzip"}, {}),
        (415, b"1", {"Content-Encoding": "br"}, {}),
        (413, b"1\n" * 10_001, {}, {"format": "lines"}),
        (413, bytes(2 << 20), {}, {}),
        # The client sends all of it before it reads.
        (413, bytes(32 << 20), {}, {}),
    ]:
        assert node.failure("POST", "topics/never/records", body, headers, **query)[0] == status, (headers, query)
        assert node.failure("GET", "topics/never")[0] == 404


@pytest.mark.slow
def test_a_body_that_expands_to_a_gibibyte_is_rejected_within_the_memory(tmp_path):
    with cluster(tmp_path, flags=["--memory", "256MiB"]) as [node]:
        for name, compress in [("gzip", gzip.compress), ("zstd", zstandard.compress)]:
            body = compress(bytes(16 << 20)) * 64
            assert len(body) < 2 << 20
            assert node.failure("POST", "topics/logs/records", body, {"Content-Encoding": name})[0] == 413
        assert node.peak_memory() < 256 << 20


@pytest.mark.parametrize(
    "kind, schema", [("AVRO", record(("a", "int"))), ("PROTOBUF", message("int32 a = 1;")), ("JSON", closed(a=of("integer")))]
)
def test_json_is_encoded_as_the_command_encodes_it(node, kind, schema):
    topic = f"encoded-{kind}"
    path = node.create(topic, configs={"schema.validation": "both"})
    Registry(node).register(f"{topic}-key", "long")
    Registry(node).register(f"{topic}-value", schema, kind)
    query = {"format": "events", "encode": "both", "key": "7"}
    assert "event 2" in node.send("POST", f"/v1/{path}", b'{"a": 7} {"a": "x"}', **query).data["detail"]
    node.call("POST", path, b'{"a": 7}', **query)
    node.run("produce", topic, "-k", "7", "--schema", f"{topic}-value", "--key-schema", f"{topic}-key", input='{"a": 7}')
    first, second = (stored | {"offset": 0, "timestamp": 0} for stored in node.read(path, decode="true", field="a=7"))
    assert first == second


def test_an_encoded_key_is_found_as_it_was_typed(node):
    path = node.create("cities")
    Registry(node).register("cities-key", "string")
    for city in ["Bonn", "Ulm"]:
        node.call("POST", path, city.encode(), key=city, encode="key")
    assert [stored["value"] for stored in node.read(path, decode="true", key="Bonn")] == ["Bonn"]
    for flags in [[], ["--order", "newest"], ["--last-per-key"]]:
        assert node.run("consume", "cities", "--decode", "--key", "Bonn", "-f", "%o", *flags).stdout.strip() == "0"


# It takes a development build a quarter of a minute.
@pytest.mark.long
def test_a_json_schema_that_would_take_for_ever_is_not_applied(node):
    doubling = {str(at): {"allOf": [{"$ref": f"#/definitions/{at + 1}"}] * 2} for at in range(60)}
    Registry(node).register("slow-value", {"$ref": "#/definitions/0", "definitions": doubling | {"60": {"minimum": 0}}}, "JSON")
    assert "too complex" in node.send("POST", "/v1/topics/slow/records", b"1", encode="value").data["detail"]


@pytest.mark.long
def test_winston_and_the_cloudevents_sdk_need_only_a_url(node):
    variables = os.environ | {"NODE_PATH": f"{os.environ['SYSTEM_TESTS_DIR']}/node_modules"}
    events = json.loads(
        subprocess.check_output(["node", Path(__file__).with_name("senders.cjs"), node.url], env=variables, timeout=120)
    )
    assert [(event["id"], event["type"], event["data"]) for event in events] == [
        (mode, "order.paid", {"id": 7}) for mode in ("binary", "structured")
    ]
    logged = [(stored["key"], json.loads(stored["value"])["message"]) for stored in node.read("topics/winston/records")]
    assert logged == [(user, "logged in") for user in "abc"]
