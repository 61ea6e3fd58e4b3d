"""Brokers for the drills, and a reader of records and offsets that shares no code with them (librdkafka)."""
# mypy: ignore-errors
import contextlib
import itertools
import os
import re
import signal
import socket
import subprocess
import sys
import time

from confluent_kafka import (OFFSET_BEGINNING, Consumer, ConsumerGroupTopicPartitions, KafkaError, Producer,
                             TopicPartition)
from confluent_kafka.admin import AdminClient

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.append(ROOT)
from tests.harness import panics

BINARY = os.path.abspath(os.environ.get("LAMINARMQ_BIN", f"{ROOT}/target/debug/laminarmq"))
# Seconds that anything may take; all of it takes far less.
WAIT = 120
PORT_NUMBERS = itertools.count()
BLOCK_PORTS = 200
# By process id: the first port of its block, and the UDP socket on that port which reserves the block until the process exits.
BLOCKS = {}


class Failed(Exception):
    """A drill found something wrong."""


def own_block() -> int:
    """The first port of a block that no other process has."""
    for first in range(10_000, 18_000, BLOCK_PORTS):
        if os.getpid() in BLOCKS:
            break
        lock = socket.socket(type=socket.SOCK_DGRAM)
        try:
            lock.bind(("127.0.0.1", first))
            BLOCKS[os.getpid()] = (first, lock)
        except OSError:
            lock.close()
    if os.getpid() not in BLOCKS:
        raise Failed("all blocks of ports are in use; end other drills first")
    return BLOCKS[os.getpid()][0]


def free_ports(count):
    """Ports that were free a moment ago."""
    ports = []
    while len(ports) < count:
        # Below the ports of outgoing connections, which could take one while its node is down. Each drill has a block of its own.
        port = own_block() + next(PORT_NUMBERS) % BLOCK_PORTS
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port))
            ports.append(port)
    return ports


def eventually(what, condition):
    """Waits until `condition` returns something true."""
    deadline = time.monotonic() + WAIT
    while time.monotonic() < deadline:
        if found := condition():
            return found
        time.sleep(0.02)
    raise Failed(f"timeout: {what}")


class Node:
    """A broker that can be stopped and started with the same address."""
    started = []

    def __init__(self, data, port=None, arguments=(), binary=BINARY):
        self.data, self.arguments, self.binary = data, list(arguments), binary
        self.address = f"127.0.0.1:{port or free_ports(1)[0]}"
        self.process, self.log_path = None, f"{data}.log"
        self.http = "off"

    def launch(self):
        """Starts the process without waiting for it."""
        self.process = panics.start([self.binary, "serve", "--listen", self.address, "--http", self.http, "--data-dir",
                                     self.data, *self.arguments], self.log_path, stdout=subprocess.PIPE, text=True)
        Node.started.append(self.process)

    def ready(self):
        for line in self.process.stdout:
            if line.startswith("ready kafka="):
                return
        raise Failed(f"the broker did not start: {self.log()[-800:]}")

    def start(self):
        self.launch()
        self.ready()

    def stop(self, how=signal.SIGTERM):
        self.process.send_signal(how)
        status = self.process.wait(WAIT)
        self.process.stdout.close()
        if status != (0 if how == signal.SIGTERM else -how):
            raise Failed(f"the broker ended with {status}: {self.log()[-800:]}")

    def log(self):
        with open(self.log_path, encoding="utf-8") as log:
            return log.read()


def kill_all():
    """Ends what a failed drill has left. Raises `Panicked` if a broker has logged a panic."""
    for process in Node.started:
        process.kill()
        process.wait()
    Node.started.clear()
    panics.check_logs()


def cluster(directory, binary=BINARY, arguments=(), count=3):
    """Nodes that are not started yet, with their data in node-1, node-2 and so on."""
    ports = free_ports(2 * count)
    nodes = ",".join(f"{number}@127.0.0.1:{port}" for number, port in enumerate(ports[count:], 1))
    return [Node(f"{directory}/node-{number}", port, ["--cluster", nodes, "--node-id", str(number), *arguments], binary)
            for number, port in enumerate(ports[:count], 1)]


def start_all(nodes):
    for node in nodes:
        node.launch()
    for node in nodes:
        node.ready()


def addresses(nodes):
    return ",".join(node.address for node in nodes)


def run(brokers, *arguments, status=0, **options):
    """Runs a command of laminarmq, which must exit with `status` unless that is None; returns its output."""
    done = subprocess.run([BINARY, *arguments], env={**os.environ, "LAMINARMQ_BROKERS": brokers}, text=True, timeout=WAIT,
                          capture_output=True, check=False, **options)
    if status not in (None, done.returncode):
        raise Failed(f"laminarmq {' '.join(arguments)} ended with {done.returncode}: {done.stdout}{done.stderr}")
    return done.stdout + done.stderr


def succeeds(brokers, *arguments):
    """Whether a command succeeds now."""
    try:
        run(brokers, *arguments)
    except Failed:
        return False
    return True


def producer(brokers, **config):
    return Producer({"bootstrap.servers": brokers, "log_level": 0, "enable.idempotence": True, "linger.ms": 5,
                     "message.timeout.ms": WAIT * 1000, "queue.buffering.max.messages": 2_000_000, **config})


def write(brokers, topic, records):
    """Writes (partition, timestamp, key, value, headers)."""
    client, failures = producer(brokers), []

    def delivered(error, _message):
        if error:
            failures.append(error)

    for partition, timestamp, key, value, headers in records:
        client.produce(topic, partition=partition, timestamp=timestamp, key=key, value=value, headers=headers,
                       on_delivery=delivered)
        client.poll(0)
    if client.flush(WAIT) or failures:
        raise Failed(f"not written: {failures[:1]}")


def read(brokers, topic, **config):
    """Yields (partition, offset, timestamp, key, value, headers) of all records, in order in each partition."""
    consumer = Consumer({"bootstrap.servers": brokers, "log_level": 0, "group.id": "reader", "enable.auto.commit": False,
                         "enable.partition.eof": True, "fetch.wait.max.ms": 10, "check.crcs": True, **config})
    try:
        partitions = consumer.list_topics(topic, WAIT).topics[topic].partitions
        left = set(partitions)
        consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in partitions])
        deadline = time.monotonic() + WAIT
        while left:
            if time.monotonic() > deadline:
                raise Failed(f"timeout: cannot read {topic}")
            for message in consumer.consume(10_000, 0.5):
                if message.error():
                    if message.error().code() != KafkaError._PARTITION_EOF:
                        raise Failed(f"cannot read {topic}: {message.error()}")
                    left.discard(message.partition())
                    continue
                yield (message.partition(), message.offset(), message.timestamp()[1], message.key(), message.value(),
                       message.headers() or [])
    finally:
        consumer.close()


def offsets(brokers, group):
    """The committed offsets of a group, by topic and partition."""
    admin = AdminClient({"bootstrap.servers": brokers, "log_level": 0})
    found = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])[group].result(WAIT)
    return {(one.topic, one.partition): one.offset for one in found.topic_partitions}


def commit(brokers, group, positions):
    """Commits offsets, given by topic and partition."""
    consumer = Consumer({"bootstrap.servers": brokers, "log_level": 0, "group.id": group, "enable.auto.commit": False})
    consumer.commit(offsets=[TopicPartition(topic, partition, offset) for (topic, partition), offset in
                             positions.items()], asynchronous=False)
    consumer.close()


def snapshot(node: Node, target: str) -> None:
    """Copies the files of a frozen process, which are of one moment, like a snapshot of its file system."""
    assert node.process
    node.process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, node.process.pid, os.WSTOPPED)
    subprocess.run(["cp", "-a", node.data, target], check=True, timeout=WAIT)
    node.process.send_signal(signal.SIGCONT)


def page_commands(title, path="docs/operations/backup.md"):
    """The commands of a section of a page: one list for each indented block."""
    with open(f"{ROOT}/{path}", encoding="utf-8") as page:
        sections = re.split(r"^#+ ", page.read(), flags=re.M)
    text = next((text for text in sections if text.startswith(f"{title}\n")), None)
    if text is None:
        raise Failed(f"{path} has no section {title}")
    blocks = re.findall(r"(?:^    .*\n)+", text, flags=re.M)
    return [[re.sub(r"\s{2,}#.*", "", line.strip()) for line in block.splitlines()] for block in blocks]
