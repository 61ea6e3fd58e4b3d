"""Reads whole topics with librdkafka."""

import contextlib
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, TopicPartition

from tests.whole_system.system import Refused

SETTINGS = {"group.id": "checker", "enable.auto.commit": False, "check.crcs": True, "enable.partition.eof": True}


def name_of(message):
    return message.value().partition(b" ")[0].decode()


def read_messages(cluster, topic):
    """Yields the committed records."""
    with contextlib.closing(Consumer(cluster.client_settings() | SETTINGS | {"fetch.wait.max.ms": 20})) as reader:
        try:
            unread = set(reader.list_topics(topic, 20).topics[topic].partitions)
        except KafkaException as failure:
            raise Refused(f"{topic} is not listed") from failure
        reader.assign([TopicPartition(topic, number, OFFSET_BEGINNING) for number in unread])
        deadline, failure = time.monotonic() + 60, None
        while unread:
            if time.monotonic() > deadline:
                raise Refused(f"the partitions {unread} of {topic} do not end: {failure}")
            for message in reader.consume(200, 0.1):
                if not message.error():
                    yield message
                elif message.error().code() == KafkaError._PARTITION_EOF:
                    unread.discard(message.partition())
                else:
                    failure = message.error()


def read_topic(cluster, topic):
    """The name and the place of each record."""
    return [(name_of(message), (message.partition(), message.offset())) for message in read_messages(cluster, topic)]
