"""One broker of Kafka 2.3, with its ZooKeeper."""
# mypy: disable-error-code="import-not-found"

import json
import re
from collections.abc import Callable

import common
from installation import install_jars
from standby import log_of, wait_for
from testbed import BROKER_HEAP, Processes, java

ZOOKEEPER_SETTINGS = """
dataDir={directory}/zookeeper
clientPortAddress=127.0.0.1
clientPort={port}
maxSessionTimeout=120000
"""
KAFKA_SETTINGS = """
broker.id=1
listeners=PLAINTEXT://{address}
log.dirs={directory}/kafka
zookeeper.connect={zookeeper}
zookeeper.session.timeout.ms=120000
auto.create.topics.enable=false
group.initial.rebalance.delay.ms=0
log.cleaner.backoff.ms=200
log.cleaner.dedupe.buffer.size=2000000
offsets.topic.num.partitions=1
offsets.topic.replication.factor=1
transaction.state.log.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
"""
WITHOUT_LOG4J = "-Dzookeeper.jmx.log4j.disable=true"
LOG_REQUESTS = "-Dorg.slf4j.simpleLogger.log.kafka.request.logger=debug"


class OldKafka:
    def __init__(self, processes: Processes) -> None:
        self.processes, self.installation = processes, install_jars("old-kafka")
        port, zookeeper_port = common.free_ports(2)
        self.address, self.zookeeper = f"127.0.0.1:{port}", f"127.0.0.1:{zookeeper_port}"
        self.starts = 0
        self.start_zookeeper(zookeeper_port)
        self.start()

    def command(self, main: str, *arguments: str) -> list[str]:
        options = [WITHOUT_LOG4J, LOG_REQUESTS]
        return list(java(main, *arguments, heap=BROKER_HEAP, options=options, installation=self.installation))

    def start_zookeeper(self, port: int) -> None:
        settings = self.processes.write("zoo.cfg", ZOOKEEPER_SETTINGS.format(directory=self.processes.directory, port=port))
        process = self.processes.start("zookeeper", self.command("org.apache.zookeeper.server.ZooKeeperServerMain", settings))
        wait_for(
            "it listens", lambda: "binding to port" in log_of(self.processes, "zookeeper"), self.processes, "zookeeper", process
        )

    def start(self) -> None:
        self.starts += 1
        self.name = f"kafka-{self.starts}"
        text = KAFKA_SETTINGS.format(address=self.address, directory=self.processes.directory, zookeeper=self.zookeeper)
        settings = self.processes.write("server.properties", text)
        self.process = self.processes.start(self.name, self.command("kafka.Kafka", settings))
        self.wait("Kafka has started", lambda: "[KafkaServer id=1] started" in log_of(self.processes, self.name))

    def wait(self, what: str, condition: Callable[[], object]) -> None:
        wait_for(what, condition, self.processes, self.name, self.process)

    def in_zookeeper(self, *arguments: str) -> None:
        command = self.command("org.apache.zookeeper.ZooKeeperMain", "-server", self.zookeeper, *arguments)
        self.processes.run("zookeeper-client", command)

    def restart_without_controller(self) -> None:
        """A broker lists no topics until it hears from the controller. That usually takes too little time for a test."""
        self.processes.stop(self.process)
        self.in_zookeeper("create", "/controller", json.dumps({"version": 1, "brokerid": 2, "timestamp": "0"}))
        self.start()

    def elect_controller(self) -> None:
        self.in_zookeeper("delete", "/controller")

    def empty_listings(self) -> int:
        """How often the broker has answered a request for all topics with none, since its start."""
        return len(re.findall(r"apiKey=METADATA.*topics=null.*response:.*topics=\[\]", log_of(self.processes, self.name)))
