"""Clients of Confluent's registry work unchanged, and the broker validates and decodes their records."""

import base64
import json
import os
import subprocess
from decimal import Decimal

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

from tests.harness.clusters import cluster, known_to_all
from tests.harness.nodes import ADMIN, kafka_settings
from tests.harness.programs import ROOT
from tests.harness.records import next_records
from tests.harness.registry import Registry, record
from tests.harness.schema_tables import closed, enum, of
from tests.schemas.protos import message_class

PRICE = {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}
FILES = {
    "place.proto": 'syntax = "proto3"; package shop; message Place { string city = 1; }',
    "order.proto": """syntax = "proto3"; package shop; import "place.proto"; import "google/type/date.proto";
        message Other {} message Outer { map<string, int32> sizes = 1;
        message Order { int64 id = 1; Place to = 2; google.type.Date day = 3; } }""",
}


@pytest.fixture(
    scope="module",
    params=[(3, False), *(pytest.param(it, marks=pytest.mark.long) for it in [(1, False), (1, True), (3, True)])],
    ids=str,
)
def nodes(request, tmp_path_factory):
    with cluster(tmp_path_factory.mktemp("clients"), request.param[0], logins=request.param[1]) as nodes:
        yield nodes


def client(node):
    return SchemaRegistryClient({"url": node.url, **({"basic.auth.user.info": ":".join(ADMIN)} if node.login else {})})


def referring(registry, name, kind, referenced, own):
    registry.register_schema(name, Schema(json.dumps(referenced), kind))
    return Schema(json.dumps(own), kind, [SchemaReference(name, name, 1)])


def avro(writing, reading, settings):
    own = record(("id", "long"), ("to", ["null", "shop.Place"]), ("price", PRICE), ("state", enum("XY")), name="shop.Order")
    schema = referring(writing, "shop.Place", "AVRO", record(("city", "string"), name="shop.Place"), own)
    value = {"id": 2**62 + 1, "to": {"city": "Köln"}, "price": Decimal("-1.50"), "state": "Y"}
    return AvroSerializer(writing, schema, conf=settings), AvroDeserializer(reading), value, {**value, "price": "-1.50"}


def json_schema(writing, reading, settings):
    own = {**closed(id=of("integer"), to={"$ref": "place.json"}), "title": "Order"}
    schema = referring(writing, "place.json", "JSON", closed(city=of("string")), own)
    value = {"id": 2**62 + 1, "to": {"city": "Köln"}}
    return JSONSerializer(schema, writing, conf=settings), JSONDeserializer(None, schema_registry_client=reading), value, value


def protobuf(writing, reading, settings):
    order = message_class(FILES, "shop.Outer.Order")
    value = order(id=2**62 + 1, to={"city": "Köln"}, day={"year": 2026})
    shown = {"id": str(2**62 + 1), "to": {"city": "Köln"}, "day": {"year": 2026, "month": 0, "day": 0}}
    return ProtobufSerializer(order, writing, settings), ProtobufDeserializer(order, {}, reading), value, shown


def produce(node, topic, records, **settings):
    """Writes one batch, and returns the errors."""
    producer, errors = Producer({**kafka_settings(node), "linger.ms": 5000, **settings}), []
    producer.list_topics(topic, 30)
    for it in records:
        producer.produce(topic, partition=0, on_delivery=lambda error, _: errors.append(error), **it)
    assert producer.flush(60) == 0
    producer.close()
    return errors


@pytest.mark.parametrize("place", ["prefix", "header"])
@pytest.mark.parametrize("kind", [avro, json_schema, protobuf])
def test_the_serializers_of_confluent_kafka(nodes, kind, place):
    topic, first, last = f"{kind.__name__}-{place}", nodes[0], nodes[-1]
    path = first.create(topic, configs={"schema.validation": "value"})
    known_to_all(nodes, topic)
    settings = {"schema.id.serializer": header_schema_id_serializer} if place == "header" else {}
    serialize, deserialize, value, shown = kind(client(first), client(last), settings)
    live, context = last.events(path, decode="true"), SerializationContext(topic, MessageField.VALUE, [])
    assert produce(first, topic, [{"value": serialize(value, context), "headers": context.headers}]) == [None]
    consumer = Consumer({**kafka_settings(last), "group.id": topic})
    consumer.assign([TopicPartition(topic, 0, 0)])
    read = consumer.poll(60)
    consumer.close()
    assert deserialize(read.value(), SerializationContext(topic, MessageField.VALUE, read.headers())) == value
    found = [last.read(path, decode="true", contains='"city":"Köln"', order=it) for it in ("oldest", "newest")]
    for [it] in [*found, next_records(live, 1)]:
        assert json.loads(it["value_decoded"]["json"]) == shown
    assert last.read(path, decode="true", contains='"city":"Bonn"') == []


def test_validation_rejects_the_batch_and_names_the_record(trio):
    registry, path = Registry(trio[1]), trio[0].create("checked", configs={"schema.validation": "both"})
    known_to_all(trio, "checked")
    subjects = {"checked-key": "string", "checked-value": "long", "unchecked-value": "double"}
    key, value, other = (b"\0" + registry.register(*it).to_bytes(4) + b"\0" for it in subjects.items())
    good = [{"key": key, "value": value}, {"key": key}, {"value": value}]
    assert produce(trio[0], "checked", good, **{"compression.type": "zstd"}) == [None] * 3
    for bad in [{"value": other}, {"value": key}, {"value": b"text"}, {"value": b""}, {"key": value}]:
        errors = produce(trio[0], "checked", [good[0], bad])
        assert errors[0] and errors[1].code() == KafkaError.INVALID_RECORD
    errors = produce(trio[0], "checked", [good[0], {"value": other + bytes(1000)}], **{"compression.type": "zstd"})
    assert errors[1].code() == KafkaError.INVALID_RECORD
    lines = [{"value_base64": base64.b64encode(it).decode()} for it in (value, other)]
    with pytest.raises(AssertionError, match="record 1 of the batch: the schema id .* subject checked-value"):
        trio[2].append(path, lines)
    assert [it["key_decoded"]["json"] for it in trio[2].read(path, decode="true", key="")] == ['""'] * 2


def test_records_that_expand_or_do_not_match_are_reported(node):
    registry, path = Registry(node), node.create("odd")
    nested = 'syntax = "proto3"; message M { M inner = 1; }'
    cases = [
        ({"type": "array", "items": "null"}, "AVRO", b"\xfe" + b"\xff" * 7 + b"\x7f", "larger than"),
        (record(("self", "R")), "AVRO", b"", "nested"),
        ("string", "AVRO", b"\x7e", "ends too early"),
        ({}, "JSON", b"{", "not JSON"),
        (nested, "PROTOBUF", b"\x02\x08", "no message"),
    ]
    for number, (schema, kind, data, _) in enumerate(cases):
        node.call("POST", path, b"\0" + registry.register(f"odd-{number}", schema, kind).to_bytes(4) + data)
    node.call("POST", path, b"\0\x7f\0\0\0")
    *known, unknown = node.read(path, decode="true")
    assert [case[3] in it["value_decoded"]["error"] for it, case in zip(known, cases, strict=True)] == [True] * len(cases)
    assert "value_decoded" not in unknown and "value_decoded" not in node.read(path)[0]


def environment(node):
    return {**os.environ, "CLIENT_LOGIN": json.dumps({"user": ADMIN[0], "password": ADMIN[1]}) if node.login else ""}


@pytest.mark.long
def test_the_registry_client_for_kafkajs(nodes):
    modules = {"NODE_PATH": f"{os.environ['SYSTEM_TESTS_DIR']}/node_modules"}
    command = ["node", ROOT / "tests/schemas/kafkajs.cjs", nodes[0].url, nodes[-1].url]
    subprocess.run(command, env={**environment(nodes[0]), **modules}, check=True)


@pytest.mark.long
def test_the_registry_client_of_franz_go(nodes):
    subprocess.run([ROOT / "ci/clients/run", "--install"], check=True)
    command = [os.path.join(os.environ["CLIENTS_DIR"], "go-adapter"), "franz-go-sr", nodes[-1].url]
    output = subprocess.check_output(command, input='{"call": "exercise"}', env=environment(nodes[0]), text=True)
    assert json.loads(output) == {
        "ok": {
            "versions": [1, 2],
            "lookup": True,
            "referrers": ["go-order"],
            "compatible": [True, False],
            "conflict": 409,
            "level": "FULL",
            "mode": "READONLY",
            "deleted": [1, 2],
        }
    }
