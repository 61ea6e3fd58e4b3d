"""Idempotent producers that write the next number to each partition of a topic ten times a second.

The records of higher partitions are larger, so that the sizes of partitions differ. `pause` returns the longest time in seconds
for which a partition had no acknowledgement, since its last call. `stop` returns the number of records per partition, all of them
acknowledged, and the last pause.
"""
import subprocess
import threading
import time

import common
from common import Failed

PARTITIONS = 12


class Librdkafka:
    topic = "librdkafka"

    def __init__(self, brokers):
        # As in the Java client. By default, librdkafka waits up to ten seconds before it connects to a restarted node.
        self.client = common.producer(brokers, **{"reconnect.backoff.max.ms": 1000})
        self.failures, self.count = [], 0
        self.acknowledged_at, self.longest = {}, 0
        self.ends = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def delivered(self, error, message):
        now = time.monotonic()
        self.longest = max(self.longest, now - self.acknowledged_at.get(message.partition(), now))
        self.acknowledged_at[message.partition()] = now
        if error:
            self.failures.append(error)

    def run(self):
        while not self.ends.is_set():
            for partition in range(PARTITIONS):
                value = f"{self.count}{' ' * 100 * (1 + partition)}"
                self.client.produce(self.topic, value, partition=partition, on_delivery=self.delivered)
            self.count += 1
            until = time.monotonic() + 0.1
            while (left := until - time.monotonic()) > 0:
                self.client.poll(max(left, 0.001))

    def pause(self):
        longest, self.longest = self.longest, 0
        return longest

    def stop(self):
        self.ends.set()
        self.thread.join()
        if self.client.flush(common.WAIT) or self.failures:
            raise Failed(f"librdkafka has not written all records: {self.failures[:1]}")
        return self.count, self.pause()


class Java:
    topic = "java"

    def __init__(self, brokers):
        libraries = subprocess.check_output([f"{common.ROOT}/ci/ecosystem/run", "--classpath"], text=True).splitlines()[-1]
        self.process = subprocess.Popen(["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", libraries,
                                         f"{common.ROOT}/ci/drills/SteadyWriter.java", brokers, self.topic, str(PARTITIONS)],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        common.Node.started.append(self.process)
        self.wait_for("writing")

    def wait_for(self, start):
        """Returns the next line of the output that starts like this."""
        output = ""
        while not (line := self.process.stdout.readline()).startswith(start):
            if not line:
                raise Failed(f"the Java client does not write: {output[-800:]}")
            output += line
        return line

    def pause(self):
        print(end="p", file=self.process.stdin, flush=True)
        return float(self.wait_for("pause ").split()[1])

    def stop(self):
        output, _ = self.process.communicate("\n", 2 * common.WAIT)
        if self.process.returncode:
            raise Failed(f"the Java client has not written all records: {output[-800:]}")
        count, longest = output.split()[-2:]
        return int(count), float(longest)


def check(brokers, topic, count):
    """Checks that each partition has the numbers below `count`, once and in order."""
    found = [[] for _ in range(PARTITIONS)]
    for partition, _, _, _, value, _ in common.read(brokers, topic):
        found[partition].append(int(value))
    for partition, numbers in enumerate(found):
        if numbers != list(range(count)):
            raise Failed(f"{topic}/{partition}: {count} records acknowledged, {len(numbers)} found, {len(set(numbers))} different")
