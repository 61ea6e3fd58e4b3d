"""Clients that write while nodes are replaced, lost or backed up."""
# mypy: ignore-errors
import threading

from confluent_kafka import Consumer

import common
from common import Failed

PARTITIONS = 2


class Load:
    """Writes numbers to a topic until it ends. Each number belongs to the partition that it is even or odd for."""

    def __init__(self, brokers, *arguments):
        common.run(brokers, "topic", "create", "load", "-p", str(PARTITIONS), *arguments)
        self.client, self.acknowledged, self.failures = common.producer(brokers), [], []
        self.ends = threading.Event()
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def run(self):
        def delivered(error, message):
            if error:
                self.failures.append(error)
            else:
                self.acknowledged.append(int(message.value()))
        number = 0
        while not self.ends.is_set():
            self.client.produce("load", b"%d" % number, partition=number % PARTITIONS, on_delivery=delivered)
            self.client.poll(0.001)
            number += 1

    def more(self):
        """Waits until more records are acknowledged."""
        count = len(self.acknowledged)
        common.eventually("writes", lambda: len(self.acknowledged) > count + 50)

    def stop(self):
        """Ends with the outstanding records unacknowledged."""
        self.ends.set()
        self.thread.join()
        self.client.purge()
        self.client.flush(common.WAIT)

    def finish(self, brokers):
        """Checks that every record was acknowledged and is there once, in order. Returns their number."""
        self.ends.set()
        self.thread.join()
        self.client.flush(common.WAIT)
        found = numbers(brokers)
        wanted = [[n for n in sorted(self.acknowledged) if n % PARTITIONS == partition] for partition in range(PARTITIONS)]
        if self.failures or found != wanted:
            raise Failed(f"{len(self.acknowledged)} records acknowledged, {sum(map(len, found))} found, "
                         f"failures: {self.failures[:1]}")
        return len(self.acknowledged)


def numbers(brokers):
    """What the topic has, by partition."""
    found = [[] for _ in range(PARTITIONS)]
    for partition, _, _, _, value, _ in common.read(brokers, "load"):
        found[partition].append(int(value))
    return found


class Reader:
    """A member of a consumer group that reads what a load writes."""

    def __init__(self, brokers):
        self.client = Consumer({"bootstrap.servers": brokers, "log_level": 0, "group.id": "readers",
                                "auto.offset.reset": "earliest", "auto.commit.interval.ms": 100})
        self.client.subscribe(["load"])
        self.found, self.failures = set(), []
        self.ends = threading.Event()
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def run(self):
        while not self.ends.is_set():
            for message in self.client.consume(1000, 0.1):
                if message.error():
                    self.failures.append(message.error())
                else:
                    self.found.add(int(message.value()))
        self.client.close()

    def finish(self, count):
        """Waits until the group has read the numbers below `count`."""
        try:
            common.eventually(f"{count} records of the group, which has {len(self.found)}",
                              lambda: self.failures or len(self.found) >= count)
        finally:
            self.ends.set()
            self.thread.join()
        if self.failures or self.found != set(range(count)):
            raise Failed(f"the group read {len(self.found)} of {count} records, failures: {self.failures[:1]}")
