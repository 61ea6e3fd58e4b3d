"""A queue with its producer and its workers, for the drills of queues."""
# mypy: allow-untyped-calls

import json
import subprocess
import sys
from itertools import islice
from pathlib import Path

import common
import queue_checker as checker
from common import Failed, Node

NAME = "jobs"
# What queue_worker.py does, as a command for `queue work`. Its argument is the journal.
HANDLER = """
read -r number kind
case $kind/$LAMINARMQ_JOB_DELIVERIES in
    invalid/*) event=failed status=65 ;;
    failing/* | flaky/1) event=failed status=1 ;;
    *) event=done status=0 ;;
esac
echo "$event $number $LAMINARMQ_JOB_DELIVERIES" >>"$0"
exit $status
"""


def value_of(number: int, size: int = 0) -> bytes:
    return f"{number} {checker.kind_of(number).value}\n".encode().ljust(size, b".")


class Worker:
    def __init__(self, command: list[str], log: Path) -> None:
        self.command, self.log = command, log
        self.start()

    def start(self) -> None:
        with self.log.open("a") as log:
            self.process = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        Node.started.append(self.process)

    def kill(self) -> None:
        if self.process.poll() is not None:
            raise Failed(f"a worker has ended by itself, with {self.process.returncode}: {self.log.read_text()[-800:]}")
        self.process.kill()
        self.process.wait()


class Queue:
    def __init__(self, directory: str, nodes: list[Node], *flags: str) -> None:
        self.brokers: str = common.addresses(nodes)
        self.journal, self.log = Path(directory, "workers.journal"), Path(directory, "workers.log")
        self.journal.touch()
        self.sent: dict[int, bytes] = {}
        common.eventually("the feature level of queues", lambda: common.succeeds(self.brokers, "queue", "list"))
        retries = ["--max-deliveries", str(checker.DELIVERIES_MAX), "--backoff", "10ms", "--lease", "2s"]
        common.run(self.brokers, "queue", "create", NAME, "-r", str(len(nodes)), *retries, *flags)

    def work_arguments(self, *flags: str) -> list[str]:
        return ["queue", "work", NAME, "-b", self.brokers, "-j", "8", *flags, "--", "sh", "-c", HANDLER, str(self.journal)]

    def work(self, *flags: str) -> None:
        common.run(self.brokers, *self.work_arguments(*flags))

    def command_worker(self) -> Worker:
        return Worker([common.BINARY, *self.work_arguments()], self.log)

    def kafka_worker(self) -> Worker:
        program = Path(__file__).with_name("queue_worker.py")
        return Worker([sys.executable, "-B", str(program), self.brokers, NAME, str(self.journal)], self.log)

    def count(self, state: str) -> int | None:
        """The number of jobs in a state, if all partitions respond."""
        try:
            described = common.run(self.brokers, "queue", "describe", NAME, "--json")
        except Failed:
            return None
        return int(json.loads(described.splitlines()[0])[state])

    def check(self) -> int:
        """Returns the number of jobs that are dead letters."""
        letters = [
            checker.Letter(int(key), value, int(dict(headers)["__dlq.errors.delivery.count"]))
            for _, _, _, key, value, headers in common.read(self.brokers, f"dlq.{NAME}")
        ]
        if found := list(islice(checker.violations(self.sent, self.journal.read_text().splitlines(), letters), 10)):
            raise Failed("; ".join(found))
        return len({letter.number for letter in letters})
