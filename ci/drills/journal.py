"""Takes a snapshot of a broker whose journal is in use, and kills one.
Everything acknowledged must be there.

In the drill `refusal`, the previous release must refuse the directories of a killed broker and of a killed cluster."""
# mypy: allow-untyped-calls, disable-error-code="import-not-found, import-untyped"

import signal
import subprocess
import threading
from pathlib import Path

import common
from common import Failed, Node
from confluent_kafka import KafkaError, Message

from tests.harness.releases import old_binary

TOPIC, PARTITIONS = "many", 24
# The length of a file of the journal that is not in use.
BLANK_BYTES = 512


class Writer:
    """Writes numbers to all partitions in turn. The constructor returns once each node uses its journal."""

    def __init__(self, nodes: list[Node]) -> None:
        brokers = common.addresses(nodes)
        common.run(brokers, "topic", "create", TOPIC, "-p", str(PARTITIONS))
        self.client = common.producer(brokers)
        self.acknowledged: list[int] = []
        self.ends = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()
        journals = [Path(node.data, "journal-0") for node in nodes]
        common.eventually("the journals", lambda: all(file.stat().st_size > BLANK_BYTES for file in journals))
        count = len(self.acknowledged)
        common.eventually("writes", lambda: len(self.acknowledged) > count + 1000)

    def run(self) -> None:
        def delivered(error: KafkaError | None, message: Message) -> None:
            if not error:
                self.acknowledged.append(int(message.value() or b""))

        number = 0
        while not self.ends.is_set():
            self.client.produce(TOPIC, b"%d" % number, partition=number % PARTITIONS, on_delivery=delivered)
            self.client.poll(0 if number % PARTITIONS else 0.002)
            number += 1
        self.client.purge()
        self.client.flush(common.WAIT)

    def stop(self) -> list[int]:
        self.ends.set()
        self.thread.join()
        return self.acknowledged


def check(nodes: list[Node], acknowledged: list[int]) -> None:
    """Starts the nodes. Each partition must have its numbers in order and without a gap, at least the acknowledged ones."""
    common.start_all(nodes)
    found = set()
    for partition, offset, _, _, value, _ in common.read(common.addresses(nodes), TOPIC):
        if int(value) != offset * PARTITIONS + partition:
            raise Failed(f"{nodes[0].data}: partition {partition} has {value!r} at offset {offset}")
        found.add(int(value))
    if lost := set(acknowledged) - found:
        raise Failed(f"{nodes[0].data} lacks {len(lost)} of {len(acknowledged)} acknowledged records")
    for node in nodes:
        node.stop()


def refused_by(binary: str, nodes: list[Node]) -> None:
    recover = [binary, "cluster", "recover", "-y", "--data-dir", f"{nodes[0].data}-refused", *(node.data for node in nodes)]
    done = subprocess.run(recover, text=True, capture_output=True, timeout=common.WAIT, check=False)
    if done.returncode != 1 or "feature level" not in done.stderr:
        raise Failed(f"`cluster recover` of {binary} ended with {done.returncode}: {done.stderr}")
    older = [Node(node.data, int(node.address.rpartition(":")[2]), node.arguments, binary) for node in nodes]
    for node in older:
        node.log_path += "-older"
        node.launch()

    def has_refused(node: Node) -> bool:
        assert node.process
        return node.process.poll() == 1 and "supports levels up to" in node.log()

    # A node learns the level from a leader. If the others stop before that, it keeps waiting for them.
    common.eventually(f"the refusal of {binary}", lambda: sum(map(has_refused, older)) > len(older) // 2)
    for node in older:
        assert node.process
        node.process.kill()
        node.process.wait()
        if "ready to accept connections" in node.log():
            raise Failed(f"{binary} did not refuse {node.data}: {node.log()[-800:]}")


def kill(nodes: list[Node], writer: Writer, older: str | None = None) -> None:
    for node in nodes:
        node.stop(signal.SIGKILL)
    acknowledged = writer.stop()
    if older:
        refused_by(older, nodes)
    check(nodes, acknowledged)
    if left := [file for node in nodes for file in Path(node.data).glob("journal-*") if any(file.read_bytes())]:
        raise Failed(f"a clean shutdown has left copies in {left}")


def main(directory: str) -> str:
    node = Node(f"{directory}/one")
    node.start()
    writer = Writer([node])
    before = list(writer.acknowledged)
    copy = f"{directory}/snapshot"
    common.snapshot(node, copy)
    kill([node], writer)
    common.run("", "cluster", "recover", "-y", "--data-dir", f"{directory}/recovered", copy)
    for data in (copy, f"{directory}/recovered"):
        check([Node(data)], before)
    return f"the backup and its recovery have all {len(before)} records"


def refusal(directory: str) -> str:
    older = old_binary()
    for nodes in [Node(f"{directory}/one")], common.cluster(directory):
        common.start_all(nodes)
        kill(nodes, Writer(nodes), older)
    return "the previous release refuses the directories of a node and of a cluster"
