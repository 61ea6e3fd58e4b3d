"""Kills brokers and a program that uses transactions, while input arrives. Each input must be in the output once.

That applies to a reader that follows the output during the kills, and to one that starts afterwards. No transaction may stay
open. After a failure, the logs and the data are kept.
"""
# mypy: disable-error-code="import-not-found, import-untyped, attr-defined"

import argparse
import os
import random
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Callable

import common
from checker import INPUT, OUTPUT, PARTITIONS, Offsets, Reader, differences, within
from common import WAIT, Failed
from confluent_kafka.admin import NewTopic
from programs import PROGRAMS, Feeder, Program
from testbed import BROKER_HEAP, Processes, Testbed, java, kafka

# A killed broker returns before or after the election of new leaders.
DOWN_SECONDS = (0.5, 4.0)
# Longer than the transaction timeout of Streams. Those of Connect and Flink are not waited for.
SETTLE_SECONDS = 30


class KafkaNode:
    """One Apache Kafka broker, to show that a failure is not one of the drill or of the program."""

    def __init__(self, processes: Processes) -> None:
        self.processes = processes
        self.address = kafka(processes)
        self.process = processes.running[-1]

    def stop(self, how: signal.Signals) -> None:
        self.processes.stop(self.process, how)

    def start(self) -> None:
        settings = f"{self.processes.directory}/kafka/server.properties"
        self.process = self.processes.start("kafka", java("kafka.Kafka", settings, heap=BROKER_HEAP))


class Drill:
    def __init__(self, nodes: list[common.Node], program: Program) -> None:
        self.nodes, self.program = nodes, program
        self.address = common.addresses(nodes)
        self.offsets = Offsets(self.address)
        topics = [NewTopic(name, PARTITIONS, len(nodes)) for name in (INPUT, OUTPUT)]
        for created in self.offsets.admin.create_topics(topics).values():
            created.result(WAIT)
        self.follower = Reader(self.address)
        self.feeder = Feeder(program.write)

    def happens(self, condition: Callable[[], bool]) -> bool:
        def step() -> bool:
            self.program.supervise()
            self.follower.poll()
            return condition()

        return within(WAIT, step)

    def wait(self, what: str, condition: Callable[[], bool]) -> None:
        if not self.happens(condition):
            raise Failed("; ".join([f"timeout: {what}", *self.offsets.left_open(), *self.program.remarks()]))

    def wait_for_work(self) -> None:
        """Waits until the program has recovered and has a transaction open, because other kills show little."""
        recent = self.feeder.count
        self.wait("the result of a new input is committed", lambda: self.follower.highest >= recent)
        time.sleep(random.random() / 2)
        self.wait("a transaction is open", self.offsets.is_output_open)

    def wait_for_kill(self) -> None:
        self.wait_for_work()
        self.wait("the program is ready for the kill", self.program.is_ready_for_kill)

    def kill_in_turn(self, node: common.Node) -> None:
        """The program continues its transaction without the broker."""
        self.wait_for_work()
        node.stop(signal.SIGKILL)
        time.sleep(random.uniform(*DOWN_SECONDS))
        node.start()
        self.wait_for_kill()
        self.program.kill()
        self.program.start()

    def kill_together(self, node: common.Node) -> None:
        """New leaders inherit a transaction whose producer is gone."""
        self.wait_for_kill()
        self.program.kill()
        node.stop(signal.SIGKILL)
        self.program.start()
        time.sleep(random.uniform(*DOWN_SECONDS))
        node.start()

    def kill(self, kills: int) -> None:
        started = time.monotonic()
        self.program.start()
        for number in range(kills):
            (self.kill_together if number % 2 else self.kill_in_turn)(self.nodes[number % len(self.nodes)])
            print(f"    kill {number + 1} of {kills} after {time.monotonic() - started:.0f} s", file=sys.stderr)
        self.wait_for_work()

    def findings(self) -> list[str]:
        self.feeder.stop()
        self.program.flush()
        inputs = self.feeder.count
        # After a timeout, the findings say more than an error would.
        self.happens(lambda: len(self.follower.results) >= inputs)
        self.program.bed.stop(self.program.process)
        within(SETTLE_SECONDS, lambda: not self.offsets.left_open())
        committed = Reader(self.address).to_end()
        within(SETTLE_SECONDS, lambda: self.follower.poll().results.total() >= committed.total())
        aborted = Reader(self.address, "read_uncommitted").to_end().total() - committed.total()
        print(f"    {inputs} inputs, {committed.total()} committed results, {aborted} others", file=sys.stderr)
        found = differences("afterwards", committed, inputs) + differences("during the kills", self.follower.results, inputs)
        return found + self.offsets.left_open()

    def run(self, kills: int) -> list[str]:
        try:
            self.kill(kills)
            return self.findings()
        finally:
            self.feeder.stop()
            self.follower.consumer.close()
            for remark in self.program.remarks():
                print(f"    {remark}", file=sys.stderr)


def start_brokers(broker: str, count: int, processes: Processes) -> list[common.Node]:
    if broker == "Kafka":
        return [KafkaNode(processes)]
    arguments = ["--group-initial-rebalance-delay", "0"]
    if count == 1:
        nodes = [common.Node(f"{processes.directory}/node", arguments=arguments)]
    else:
        nodes = common.cluster(processes.directory, arguments=arguments)
    common.start_all(nodes)
    return nodes


def findings_of(name: str, broker: str, count: int, kills: int, directory: str) -> list[str]:
    bed = Testbed(directory, "", 0)
    try:
        nodes = start_brokers(broker, count, bed)
        bed.address, bed.replicas = common.addresses(nodes), len(nodes)
        return Drill(nodes, PROGRAMS[name](bed)).run(kills)
    except Failed as error:
        return [str(error)]
    finally:
        bed.stop_all()
        common.kill_all()


def passes(name: str, broker: str, count: int, kills: int) -> bool:
    directory, started = tempfile.mkdtemp(prefix=f"exactly-once-{name}-"), time.monotonic()
    print(f"{name} at {broker}, in {directory}", file=sys.stderr)
    findings = findings_of(name, broker, count, kills, directory)
    for finding in findings:
        print(f"{name}: {finding}")
    print(f"{name}: {'FAILED' if findings else 'passed'} in {time.monotonic() - started:.0f} s", flush=True)
    if not findings:
        shutil.rmtree(directory)
    return not findings


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="ci/ecosystem/run exactly-once",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        epilog="programs:\n" + "\n".join(f"  {name:15}{program.__doc__}" for name, program in PROGRAMS.items()),
    )
    parser.add_argument("--kills", type=int, default=10, help="kills of brokers, and as many of the program (default: 10)")
    parser.add_argument("--at", choices=("laminarmq", "Kafka"), default="laminarmq", help="Kafka has one broker")
    parser.add_argument("--nodes", type=int, default=3, choices=(1, 3), help="nodes of this broker (default: 3)")
    parser.add_argument("program", nargs="*", help="default: all")
    arguments = parser.parse_args()
    if unknown := set(arguments.program) - set(PROGRAMS):
        parser.error(f"no program {', '.join(unknown)}: choose from {', '.join(PROGRAMS)}")
    return arguments


def main() -> int:
    arguments = parse_arguments()
    # The warnings explain a failure, and Flink reports a refused commit only there.
    os.environ.setdefault("ECOSYSTEM_LOG", "warn")
    # The programs have process groups of their own, so only the cleanup ends them.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    passed = [passes(name, arguments.at, arguments.nodes, arguments.kills) for name in arguments.program or PROGRAMS]
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
