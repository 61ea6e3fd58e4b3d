"""Logins, schemas, open transactions and offsets of the consumer protocol survive an upgrade, and the way back."""

import pytest
from confluent_kafka import Consumer, Producer

from tests.harness.clusters import cluster, healthy, known_to_all
from tests.harness.nodes import kafka_settings
from tests.harness.programs import BINARY
from tests.harness.records import values
from tests.harness.registry import Registry, body, record
from tests.harness.schema_tables import TABLES, table
from tests.harness.waiting import eventually

WAIT_SECONDS = 60


def consume_next(settings):
    """A new member of the group continues at its committed offset."""
    group = {"group.id": "billing", "group.protocol": "consumer", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer = Consumer(settings | group)
    try:
        consumer.subscribe(["orders"])
        message = consumer.poll(WAIT_SECONDS)
        consumer.commit(message, asynchronous=False)
        return message.value().decode()
    finally:
        consumer.close()


def begin_with(producer, value):
    producer.begin_transaction()
    producer.produce("orders", value)
    assert producer.flush(WAIT_SECONDS) == 0


@pytest.mark.parametrize("size", [1, 3])
def test_state_survives_an_upgrade_and_the_way_back(tmp_path, size, old_binary):
    with cluster(tmp_path, size, logins=True, binary=old_binary) as nodes:
        path = nodes[0].create("orders")
        known_to_all(nodes, "orders")
        settings = kafka_settings(nodes[0]) | {"bootstrap.servers": ",".join(node.kafka for node in nodes)}
        producer = Producer(settings | {"transactional.id": "shop", "transaction.timeout.ms": 600_000})
        producer.init_transactions(WAIT_SECONDS)
        schema_ids, committed = [], []
        for binary, node in [(binary, node) for binary in (BINARY, old_binary, BINARY) for node in nodes]:
            value = f"order {len(committed)}"
            schema_ids.append(Registry(node).register("orders-value", record(doc=value)))
            begin_with(producer, "aborted")
            producer.abort_transaction(WAIT_SECONDS)
            begin_with(producer, value)

            node.restart(binary)
            healthy(nodes)

            assert values(node.read(path)) == committed
            producer.commit_transaction(WAIT_SECONDS)
            committed.append(value)
            assert consume_next(settings) == value
            assert [schema["id"] for schema in Registry(node).everything()] == schema_ids
            assert node.send("GET", f"/v1/{path}", login=None).status == 401
        assert len(set(schema_ids)) == len(schema_ids)
        eventually("the last record", lambda: values(nodes[0].read(path)) == committed)


def test_schemas_keep_their_ids_in_either_version(tmp_path, old_binary):
    bodies = [body(schema, kind) for kind, rows in TABLES.items() for row in rows for schema in row[1:3]]
    bodies.append(body("int", metadata={"properties": {"a": "b"}}))
    bodies += [{"schemaType": kind, "schema": row["schema"]} for kind, rows in table("syntax").items() for row in rows.values()]
    with cluster(tmp_path, binary=old_binary) as [node]:

        def register(prefix, contents):
            return [
                Registry(node).send("POST", f"subjects/{prefix}{at}/versions", content).data.get("id")
                for at, content in enumerate(contents)
            ]

        ids = register("old", bodies)
        assert len(set(ids)) > 100
        node.restart(BINARY)
        assert register("old", bodies) == register("new", bodies) == ids
        node.restart(old_binary)
        assert register("new", bodies) == ids
