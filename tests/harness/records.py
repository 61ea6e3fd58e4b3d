"""Writes and reads records and offsets, over HTTP and with librdkafka."""

import json

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

from tests.harness.nodes import kafka_settings


def next_records(events, count):
    records = (json.loads(event["data"]) for event in events if "data" in event)
    return [next(records) for _ in range(count)]


def values(records):
    return [record["value"] for record in records]


def write(node, path, *texts):
    return [it["offset"] for it in node.append(path, [{"value": text} for text in texts])]


def committed(node, group):
    return node.get(f"groups/{group}/offsets")["offsets"][0]["offset"]


def commit(node, group, topic, *offsets):
    rows = [{"topic": topic, "partition": number, "offset": offset} for number, offset in enumerate(offsets)]
    node.call("POST", f"groups/{group}/offsets", {"offsets": rows})


def contents(node, topic, partitions=1, isolation="read_uncommitted"):
    """The first offset, the end and the records of each partition."""
    settings = {"group.id": "reader", "enable.auto.commit": False, "enable.partition.eof": True, "check.crcs": True}
    consumer = Consumer(kafka_settings(node) | settings | {"isolation.level": isolation, "fetch.wait.max.ms": 10})
    consumer.assign([TopicPartition(topic, number, -2) for number in range(partitions)])
    records, ended = [[] for _ in range(partitions)], set()
    while len(ended) < partitions:
        message = consumer.poll(60)
        if message.error():
            assert message.error().code() == KafkaError._PARTITION_EOF
            ended.add(message.partition())
        else:
            records[message.partition()].append((message.offset(), message.timestamp(), message.key(), message.value()))
    bounds = [consumer.get_watermark_offsets(TopicPartition(topic, number), 60) for number in range(partitions)]
    consumer.close()
    return [(*bound, its) for bound, its in zip(bounds, records, strict=True)]


def send(producer, topic, *texts, partition=0, **more):
    """Returns the errors."""
    errors = []
    for text in texts:
        producer.produce(topic, text, partition=partition, on_delivery=lambda error, _: errors.append(error), **more)
    assert producer.flush(60) == 0
    return [error.code() for error in errors if error]


def transactional(node, name):
    producer = Producer(kafka_settings(node) | {"transactional.id": name, "compression.type": "zstd"})
    producer.init_transactions(60)
    producer.begin_transaction()
    return producer
