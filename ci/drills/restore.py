"""Takes backups at random moments with each method of "Copying the data directory" in docs/operations/backup.md, and
restores each while the old clients run.

Everything that was acknowledged before a backup began or after its restore must be stored, nothing aborted may be read, no
schema id may be used twice, and nothing may hang. restore_checker.py has the rules.
"""
# mypy: allow-untyped-calls

import itertools
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass

import common
import restore_checker as checker
from common import Failed, Node
from confluent_kafka import Consumer, KafkaException, TopicPartition
from restore_clients import PARTITIONS, TOPICS, TRANSACTIONAL, Client, IdempotentWriter, Member, Registrar, TransactionalWriter

# Successes of each client between two events of a round.
STEPS = 5


def backup_of(node: Node) -> str:
    return f"{node.data}-backup"


def copy(source: str, target: str) -> None:
    subprocess.run(["cp", "-a", source, target], check=True, timeout=common.WAIT)


def cold_copy(nodes: list[Node]) -> None:
    for node in nodes:
        node.stop()
    for node in nodes:
        copy(node.data, backup_of(node))
    common.start_all(nodes)


def snapshot(nodes: list[Node]) -> None:
    for node in nodes:
        common.snapshot(node, backup_of(node))


def copy_back(nodes: list[Node]) -> None:
    for node in nodes:
        copy(backup_of(node), node.data)
        subprocess.run(["touch", f"{node.data}/restored"], check=True)


def recover(nodes: list[Node]) -> None:
    command = ["cluster", "recover", "--yes", *map(backup_of, nodes), "--data-dir"]
    if len(nodes) == 1:
        common.run("", *command, nodes[0].data)
        return
    new = f"{nodes[0].data}-recovered"
    cluster_id = re.findall(r"--cluster-id ([\w-]+)", common.run("", *command, new, "--nodes", "1,2,3"))[0]
    for number, node in enumerate(nodes, 1):
        shutil.move(f"{new}/node-{number}", node.data)
        node.arguments = [word for word in node.arguments if not word.startswith("--cluster-id=")]
        node.arguments.append(f"--cluster-id={cluster_id}")
    shutil.rmtree(new)


@dataclass(frozen=True)
class Method:
    nodes: int
    back_up: Callable[[list[Node]], None]
    restore: Callable[[list[Node]], None]
    restores: int = 1

    def __str__(self) -> str:
        return f"nodes={self.nodes} {self.back_up.__name__}" + f" {self.restore.__name__}" * self.restores


METHODS = [
    Method(1, cold_copy, copy_back),
    Method(1, snapshot, copy_back),
    Method(3, cold_copy, copy_back),
    Method(1, snapshot, recover, restores=2),
    Method(3, snapshot, recover, restores=2),
    Method(1, snapshot, copy_back, restores=2),
    Method(3, cold_copy, copy_back, restores=2),
]


def happens(condition: Callable[[], bool]) -> bool:
    try:
        return bool(common.eventually("", condition))
    except Failed:
        return False


def ends(brokers: str, isolation: str) -> list[int]:
    consumer = Consumer({"bootstrap.servers": brokers, "log_level": 0, "group.id": "ends", "isolation.level": isolation})
    try:
        partitions = [TopicPartition(TRANSACTIONAL, number) for number in range(PARTITIONS)]
        return [consumer.get_watermark_offsets(partition, common.WAIT)[1] for partition in partitions]
    finally:
        consumer.close()


class Round:
    """One backup of new nodes, and its restores."""

    def __init__(self, directory: str, method: Method, chance: random.Random) -> None:
        self.method = method
        self.chance = chance
        self.nodes: list[Node] = [Node(f"{directory}/node")] if method.nodes == 1 else common.cluster(directory)
        for node in self.nodes:
            node.http = f"127.0.0.1:{common.free_ports(1)[0]}"
        self.brokers: str = common.addresses(self.nodes)
        self.timeline = checker.Timeline()
        self.clients: list[Client] = []
        self.registrar = Registrar("schema", self.nodes[0].http)
        # One group keeps its positions in memory across the restore. The other returns later, to its committed offsets.
        self.follower = Member("follower", self.brokers)
        self.returner = Member("returner", self.brokers)
        # Its transaction is open in the backup, and it never returns.
        self.leaver = TransactionalWriter("leaver", self.brokers)
        self.findings: list[str] = []

    def start(self, *clients: Client) -> None:
        self.clients += clients
        for client in clients:
            client.start()

    def stop(self, *clients: Client) -> None:
        for client in clients:
            client.ends.set()
        if not happens(lambda: not any(client.is_alive() for client in clients)):
            self.findings += [f"{client.name} does not end ({client.last_error})" for client in clients if client.is_alive()]

    def work(self, phase: str) -> None:
        """Adds producers, whose ids no earlier backup knows, and waits for all clients to make progress."""
        self.start(IdempotentWriter(f"plain_{phase}", self.brokers), TransactionalWriter(f"atomic_{phase}", self.brokers))
        goals = {client: client.successes + STEPS for client in self.clients if not client.ends.is_set()}
        happens(lambda: all(client.successes >= goal for client, goal in goals.items()))
        late = [client for client, goal in goals.items() if client.successes < goal]
        self.findings += [f"{client.name} hangs in the phase {phase} ({client.last_error})" for client in late]
        time.sleep(self.chance.random() / 2)

    def back_up(self) -> None:
        self.leaver.open()
        self.leaver.begin()
        self.timeline.backup_began = time.monotonic()
        self.method.back_up(self.nodes)
        self.leaver.retry(self.leaver.producer.abort_transaction)

    def restore(self) -> None:
        for node in self.nodes:
            node.stop(signal.SIGKILL)
            shutil.rmtree(node.data)
        self.method.restore(self.nodes)
        self.timeline.restored = time.monotonic()
        common.start_all(self.nodes)
        self.timeline.ready = time.monotonic()

    def play(self) -> None:
        common.start_all(self.nodes)
        for topic in TOPICS:
            common.run(self.brokers, "topic", "create", topic, "-p", str(PARTITIONS), "-r", str(len(self.nodes)))
        self.start(self.registrar, self.follower, self.returner)
        self.work("old")
        offsets = common.offsets(self.brokers, self.returner.name)
        self.back_up()
        self.work("lost")
        self.stop(self.returner)
        for number in range(1, self.method.restores + 1):
            self.restore()
            self.work(f"restored{number}")
        self.stop(*(client for client in self.clients if client is not self.follower))
        self.findings += checker.of_offsets(offsets, common.offsets(self.brokers, self.returner.name))
        self.returner = Member(self.returner.name, self.brokers)
        self.start(self.returner)

    def writes(self) -> list[checker.Write]:
        return [write for client in (self.leaver, *self.clients) if client is not self.registrar for write in client.writes]

    def check(self) -> None:
        if not happens(lambda: ends(self.brokers, "read_committed") == ends(self.brokers, "read_uncommitted")):
            self.findings.append("a transaction stays open")
        writes = self.writes()
        stored = Counter(value.decode() for topic in TOPICS for *_, value, _ in common.read(self.brokers, topic))
        self.findings += checker.of_records(writes, self.timeline, stored)

        def of_groups() -> list[str]:
            found: list[str] = []
            for member in (self.follower, self.returner):
                found += checker.of_group(member.name, writes, self.timeline, stored, member.received)
            return found

        happens(lambda: not of_groups())
        self.findings += of_groups()
        self.findings += checker.of_schemas(self.registrar.writes, self.timeline, self.registrar.stored())
        if not happens(lambda: common.succeeds(self.brokers, "cluster", "health")):
            self.findings.append(common.run(self.brokers, "cluster", "health", status=None))

    def run(self) -> list[str]:
        try:
            self.play()
            self.check()
        except (Failed, KafkaException) as error:
            self.findings.append(str(error))
        finally:
            self.stop(*self.clients)
            common.kill_all()
        return self.findings


def main(directory: str, backups: int = len(METHODS), seed: int | None = None) -> str:
    chance = random.Random(seed)
    failures = 0
    for number, method in enumerate(itertools.islice(itertools.cycle(METHODS), backups)):
        os.mkdir(f"{directory}/{number}")
        findings = Round(f"{directory}/{number}", method, chance).run()
        print(f"restore: {method}:", "".join(f"\n    {finding}" for finding in findings) or "passed", file=sys.stderr)
        failures += bool(findings)
    if failures:
        raise Failed(f"{failures} of {backups} backups were not restored correctly")
    return f"{backups} backups are restored under running clients"
