"""A target that mirrors a source, and the commands of their operator."""
# mypy: disable-error-code="import-not-found, import-untyped, attr-defined"

import signal
import subprocess
from collections.abc import Callable, Iterable
from pathlib import Path

import common
from checker import INPUT, PARTITIONS
from common import WAIT, Failed, eventually
from confluent_kafka.admin import AdminClient, NewTopic
from testbed import Processes

# Partition, offset, timestamp, key, value and headers.
Record = tuple[int, int, int, bytes, bytes | None, list[tuple[str, bytes]]]
UNCOMMITTED = {"isolation.level": "read_uncommitted"}


def expect_equal(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise Failed(f"{what}: found {str(found)[:500]}, expected {str(expected)[:500]}")


def expect_advice(output: str, advice: str) -> None:
    """A drill follows the advice, so it must change together with the text."""
    if advice not in " ".join(output.split()):
        raise Failed(f"the promotion does not say `{advice}`:\n{output}")


def log_of(processes: Processes, name: str) -> str:
    return Path(processes.log(name)).read_text(encoding="utf-8", errors="replace")


def wait_for(
    what: str, condition: Callable[[], object], processes: Processes, name: str, process: subprocess.Popen[bytes]
) -> None:
    """Waits for something that cannot happen once the process with the log `name` has ended."""
    eventually(what, lambda: process.poll() is not None or condition())
    if process.poll() is not None:
        raise Failed(f"{name} exited with status {process.returncode} before {what}:\n{processes.last_lines(name)}")


def start_node(processes: Processes, name: str) -> common.Node:
    node = common.Node(f"{processes.directory}/{name}", arguments=["--group-initial-rebalance-delay", "0"])
    node.start()
    return node


def admin_of(address: str) -> AdminClient:
    return AdminClient({"bootstrap.servers": address, "log_level": 0})


def create_topic(address: str, name: str, config: dict[str, str] | None = None) -> None:
    admin = admin_of(address)
    admin.create_topics([NewTopic(name, PARTITIONS, 1, config=config or {})], operation_timeout=WAIT)[name].result(WAIT)


def records_of(address: str, topic: str, settings: dict[str, str] | None = None) -> list[Record]:
    return sorted(common.read(address, topic, **(settings or {})))


def write_numbers(address: str, numbers: Iterable[int]) -> None:
    common.write(address, INPUT, [(number % PARTITIONS, 0, None, str(number), []) for number in numbers])


class Standby:
    """A node, and the `mirror run` that fills it."""

    def __init__(self, processes: Processes, source: str) -> None:
        self.processes, self.source = processes, source
        self.address: str = start_node(processes, "target").address
        self.mirror = processes.start("mirror", [common.BINARY, "mirror", "run", *self.flags()])

    def flags(self) -> list[str]:
        # Neither cluster serves a schema registry.
        return ["-b", self.source, "--to-brokers", self.address, "--no-schemas"]

    def wait(self, what: str, condition: Callable[[], object]) -> None:
        wait_for(what, condition, self.processes, "mirror", self.mirror)

    def wait_for_copies(self, *topics: str) -> None:
        self.wait("the topics are created", lambda: set(topics) <= set(admin_of(self.address).list_topics(timeout=WAIT).topics))
        self.wait("the records are mirrored", lambda: all(map(self.has_copy, topics)))

    def has_copy(self, topic: str) -> bool:
        return records_of(self.address, topic) == records_of(self.source, topic)

    def stop_mirror(self) -> None:
        self.processes.stop(self.mirror, signal.SIGKILL)

    def verify(self) -> None:
        common.run(self.source, "mirror", "verify", "--to-brokers", self.address)

    def promote(self) -> str:
        return str(common.run(self.source, "mirror", "promote", *self.flags(), "--quiet-time", "1s", "--yes"))

    def promote_by_force(self, *flags: str) -> str:
        return str(common.run(self.source, "mirror", "promote", "--to-brokers", self.address, "--force", "--yes", *flags))
