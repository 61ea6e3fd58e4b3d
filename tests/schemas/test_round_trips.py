"""Generated records go both ways between the commands and confluent-kafka's serializers. LAMINARMQ_SEED selects others."""

import base64
import contextlib
import json
import os
import random
import uuid
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import json_format

from tests.harness.nodes import kafka_settings
from tests.harness.registry import record
from tests.harness.schema_tables import closed, enum, fixed, of
from tests.schemas.protos import message_class

RECORDS = 200
EPOCH = datetime.fromtimestamp(0, UTC)
ORDER = """syntax = "proto3"; import "google/protobuf/timestamp.proto"; import "google/type/money.proto";
message Order { sint64 id = 1; string _id = 2; double weight = 3; bytes tag = 4; repeated fixed32 sizes = 5;
  google.protobuf.Timestamp at = 6; google.type.Money price = 7; oneof to { string city = 8; bool is_held = 9; } }"""


def text(choices):
    return "".join(choices.choices('aä€😀"\\\n /', k=choices.randrange(8)))


def integer(choices, bits):
    return choices.choice([-1, 1]) * choices.getrandbits(choices.randrange(bits))


def double(choices):
    return choices.uniform(-1, 1) * 10 ** choices.randint(-300, 300)


def encoded(data):
    return base64.b64encode(data).decode()


def avro_fields(choices):
    """Each has its type, its value for the serializer, and its JSON."""
    micros, days, blob = integer(choices, 52), integer(choices, 16), choices.randbytes(4)
    amount, name = Decimal(f"{integer(choices, 250)}e-30"), uuid.UUID(int=choices.getrandbits(128))
    decimal = {"logicalType": "decimal", "precision": 76, "scale": 30}
    plain = [
        (
            ["null", "long", "float", "double", "string"],
            choices.choice([None, integer(choices, 64), double(choices), text(choices)]),
        ),
        (of("array", items="int"), [integer(choices, 32) for _ in range(choices.randrange(3))]),
        (of("map", values=enum("AB")), {text(choices): choices.choice("AB")}),
    ]
    return [(kind, value, value) for kind, value in plain] + [
        (of("long", logicalType="timestamp-micros"), EPOCH + timedelta(microseconds=micros), micros),
        (of("int", logicalType="date"), EPOCH.date() + timedelta(days), days),
        (of("string", logicalType="uuid"), name, str(name)),
        (of("bytes", **decimal), amount, f"{amount:f}"),
        (fixed(32) | decimal, amount, f"{amount:f}"),
        (fixed(4, "Tag"), blob, encoded(blob)),
    ]


def avro(client, choices):
    rows = [dict(zip("abcdefghi", avro_fields(choices), strict=True)) for _ in range(RECORDS)]
    schema = record(*[(name, field[0]) for name, field in rows[0].items()])
    return AvroSerializer(client, json.dumps(schema)), [
        [{name: field[at] for name, field in row.items()} for at in (1, 2)] for row in rows
    ]


def avro_bytes(client, choices):
    return AvroSerializer(client, '"bytes"'), [(blob, encoded(blob)) for blob in map(choices.randbytes, range(1, RECORDS))]


def protobuf(client, choices):
    order = message_class({"order.proto": ORDER}, "Order")
    pairs = []
    for _ in range(RECORDS):
        message = order(
            id=integer(choices, 64),
            _id=text(choices),
            weight=double(choices),
            tag=choices.randbytes(3),
            sizes=[choices.getrandbits(32)],
            at={"seconds": integer(choices, 34), "nanos": choices.randrange(10**9)},
            price={"units": integer(choices, 64)},
            **choices.choice([{}, {"city": text(choices)}, {"is_held": False}]),
        )
        pairs.append(
            (
                message,
                json_format.MessageToDict(message, always_print_fields_with_no_presence=True, preserving_proto_field_name=True),
            )
        )
    return ProtobufSerializer(order, client), pairs


def json_schema(client, choices):
    schema = closed(a=of("integer"), b=of("number"), c=of("string"), d=of("string", format="date-time")) | {"title": "Order"}
    rows = [{"a": integer(choices, 64), "b": double(choices), "c": text(choices), "d": EPOCH.isoformat()} for _ in range(RECORDS)]
    return JSONSerializer(json.dumps(schema), client), [(row, row) for row in rows]


@pytest.mark.parametrize(
    "generate, deserializer",
    [
        (avro, AvroDeserializer),
        (avro_bytes, AvroDeserializer),
        (protobuf, None),
        (json_schema, lambda client: JSONDeserializer(None, schema_registry_client=client)),
    ],
)
def test_records_go_both_ways_unchanged(node, generate, deserializer):
    topic = f"trip-{generate.__name__}"
    node.create(topic)
    client, context = SchemaRegistryClient({"url": node.url}), SerializationContext(topic, MessageField.VALUE)
    serialize, pairs = generate(client, random.Random(os.environ.get("LAMINARMQ_SEED", "1")))
    natives, documents = map(list, zip(*pairs, strict=True))

    producer = Producer(kafka_settings(node))
    for native in natives:
        producer.produce(topic, serialize(native, context))
    assert producer.flush(60) == 0
    lines = node.run("consume", topic, "-o", "start", "-e", "--decode").stdout
    assert [json.loads(line) for line in lines.splitlines()] == documents

    node.run("produce", topic, "--schema", f"{topic}-value", input=lines)
    deserialize = deserializer(client) if deserializer else ProtobufDeserializer(type(natives[0]))
    with contextlib.closing(Consumer(kafka_settings(node) | {"group.id": topic, "enable.auto.commit": False})) as consumer:
        consumer.assign([TopicPartition(topic, 0, len(natives))])
        assert [deserialize(message.value(), context) for message in consumer.consume(len(natives), 60)] == natives
