"""A real Apache Kafka broker that can be killed and started again, and Kafka's Java programs."""

import contextlib
import functools
import subprocess

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, NewTopic

from tests.harness.nodes import reserved_port
from tests.harness.programs import ROOT
from tests.harness.waiting import eventually


@functools.cache
def class_path():
    return subprocess.check_output([ROOT / "ci/ecosystem/run", "--classpath"], text=True).split()[-1]


def java(*arguments):
    logging = f"-Dlog4j2.configurationFile={ROOT}/ci/ecosystem/log4j2.properties"
    return ["java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", logging, "-cp", class_path(), *map(str, arguments)]


class Kafka:
    """It can take the place of a `Node` as the source of a mirror."""

    login = None

    def __init__(self, directory):
        directory.mkdir()
        self.directory, self.holders = directory, [reserved_port(), reserved_port()]
        self.kafka, controller = (f"127.0.0.1:{holder.getsockname()[1]}" for holder in self.holders)
        settings = {
            "process.roles": "broker,controller",
            "node.id": 1,
            "controller.quorum.voters": f"1@{controller}",
            "listeners": f"PLAINTEXT://{self.kafka},CONTROLLER://{controller}",
            "controller.listener.names": "CONTROLLER",
            "log.dirs": directory / "data",
            "auto.create.topics.enable": "false",
            "offsets.topic.replication.factor": 1,
            "offsets.topic.num.partitions": 4,
            "transaction.state.log.replication.factor": 1,
            "transaction.state.log.min.isr": 1,
            "transaction.state.log.num.partitions": 4,
            "group.initial.rebalance.delay.ms": 0,
            "log.initial.task.delay.ms": 1000,
            "log.retention.check.interval.ms": 1000,
            "log.cleaner.backoff.ms": 1000,
            "log.cleaner.dedupe.buffer.size": 4 << 20,
        }
        self.settings = directory / "server.properties"
        self.settings.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        subprocess.run(java("kafka.tools.StorageTool", "format", "-t", "laminarmq-mirror-test0", "-c", self.settings), check=True)

    def start(self):
        with open(self.directory / "log", "ab") as log:
            self.process = subprocess.Popen(java("kafka.Kafka", self.settings), stdout=log, stderr=log)
        self.admin = AdminClient({"bootstrap.servers": self.kafka, "log_level": 0, "reconnect.backoff.max.ms": 500})
        return self

    def ready(self):
        def probe():
            assert self.process.poll() is None, (self.directory / "log").read_text()
            with contextlib.suppress(KafkaException):
                return self.admin.list_topics(timeout=2).brokers

        eventually("the start of Kafka", probe, seconds=180)
        return self

    def kill(self):
        self.process.kill()
        self.process.wait()

    def create(self, name, partitions, configs):
        self.admin.create_topics([NewTopic(name, partitions, config=configs)])[name].result(60)
