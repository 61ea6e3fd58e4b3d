"""Clients that keep writing and reading while something changes, and that notice each failed request."""

import logging
import threading

import common
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from secured import want

PARTITIONS = 3


class Complaints(logging.Handler):
    """The warnings of librdkafka, among them those about connections that it has lost or could not open."""

    def __init__(self):
        super().__init__(logging.WARNING)
        self.lines = []
        self.logger = logging.Logger("librdkafka")
        self.logger.addHandler(self)

    def emit(self, record):
        self.lines.append(record.getMessage())


class Writer:
    """Writes numbers to a topic. Unless it is `patient`, it repeats nothing, so that any failed request is an error."""

    def __init__(self, config, topic, patient):
        self.topic, self.patient, self.complaints = topic, patient, Complaints()
        retries = {"enable.idempotence": True, "reconnect.backoff.max.ms": 500} if patient else {"retries": 0}
        settings = {**config, **retries, "acks": "all", "message.timeout.ms": common.WAIT * 1000}
        self.client = Producer(settings, logger=self.complaints.logger)
        self.sent, self.acknowledged, self.failures = 0, 0, []
        self.ends = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def delivered(self, error, _message):
        self.failures += [error] if error else []
        self.acknowledged += 1

    def run(self):
        while not self.ends.wait(0.002):
            self.client.produce(self.topic, str(self.sent), partition=self.sent % PARTITIONS, on_delivery=self.delivered)
            self.client.poll(0)
            self.sent += 1

    def more(self):
        goal = self.sent + 50
        common.eventually(f"writes to {self.topic}", lambda: self.acknowledged >= goal or self.failures)
        want(not self.failures, f"a write to {self.topic} failed: {self.failures[:1]}")

    def stop(self):
        self.ends.set()
        self.thread.join()
        want(self.client.flush(common.WAIT) == 0 and not self.failures, f"a write to {self.topic} failed: {self.failures[:1]}")
        want(self.patient or not self.complaints.lines, f"the producer complained: {self.complaints.lines[:2]}")

    def check(self, config):
        """Checks that each record is in the topic once and in order. Returns their number."""
        expected = [list(range(partition, self.sent, PARTITIONS)) for partition in range(PARTITIONS)]
        found = numbers(config, self.topic)
        want(found == expected, f"{self.topic}: {self.sent} records acknowledged, {sum(map(len, found))} found")
        return self.sent


def numbers(config, topic, partitions=PARTITIONS):
    """The values of a topic, by partition."""
    consumer = Consumer({**config, "group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True})
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(partitions)])
    found, left = [[] for _ in range(partitions)], set(range(partitions))

    def read():
        for message in consumer.consume(10_000, 0.2):
            if not message.error():
                found[message.partition()].append(int(message.value()))
            elif message.error().code() == KafkaError._PARTITION_EOF:
                left.discard(message.partition())
            else:
                raise common.Failed(f"cannot read {topic}: {message.error()}")
        return not left

    try:
        common.eventually(f"the end of {topic}", read)
    finally:
        consumer.close()
    return found


def connects(config, topic):
    """Opens new connections, and asks the leader of each partition for its offsets. No attempt may fail."""
    complaints = Complaints()
    consumer = Consumer({**config, "group.id": "unused", "enable.auto.commit": False}, logger=complaints.logger)
    try:
        for partition in range(PARTITIONS):
            consumer.get_watermark_offsets(TopicPartition(topic, partition), timeout=30)
        consumer.poll(0)
    except KafkaException as error:
        complaints.lines.append(str(error))
    lines = list(complaints.lines)
    consumer.close()
    want(not lines, f"a new client failed: {lines[:2]}")
