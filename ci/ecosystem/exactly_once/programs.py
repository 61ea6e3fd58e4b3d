"""The programs that turn numbers into results, and their input."""
# mypy: disable-error-code="import-not-found, import-untyped"

import re
import signal
import subprocess
import threading
from collections import Counter
from collections.abc import Callable
from pathlib import Path

import common
from checker import INPUT, KEYS, OUTPUT, PARTITIONS, result
from common import WAIT, Failed
from confluent_kafka import KafkaError, Message
from scenarios.connect import Worker
from testbed import DIRECTORY, ROOT, Testbed, java

# Numbers are written in groups, with a pause after each.
GROUP, PAUSE_SECONDS = 10, 0.04
CONNECT_SETTINGS = """
exactly.once.source.support=enabled
plugin.discovery=service_load
scheduled.rebalance.max.delay.ms=0
offset.storage.partitions=3
status.storage.partitions=1
"""
FLINK_HEAP = 512


class Feeder:
    """Writes numbers from 0 until it is stopped."""

    def __init__(self, write: Callable[[range], None]) -> None:
        self.count = 0
        self.ends = threading.Event()
        self.thread = threading.Thread(target=self.run, args=(write,), daemon=True)
        self.thread.start()

    def run(self, write: Callable[[range], None]) -> None:
        while not self.ends.wait(PAUSE_SECONDS):
            write(range(self.count, self.count + GROUP))
            self.count += GROUP

    def stop(self) -> None:
        self.ends.set()
        self.thread.join()


class Program:
    """A program that reads the numbers from a topic. Its log has the name `program`."""

    process: subprocess.Popen[bytes]

    def __init__(self, bed: Testbed) -> None:
        self.bed = bed
        # Kafka accepts any sequence from an unknown producer. If it rejects the first batch for a new topic while the second is
        # in flight, the first is lost.
        self.producer = common.producer(bed.address, **{"reconnect.backoff.max.ms": 500, "max.in.flight": 1})
        self.failures: list[KafkaError] = []

    def write(self, numbers: range) -> None:
        def delivered(error: KafkaError | None, _message: Message) -> None:
            if error:
                self.failures.append(error)

        for number in numbers:
            self.producer.produce(INPUT, str(number), partition=number % PARTITIONS, on_delivery=delivered)
        self.producer.poll(0)

    def flush(self) -> None:
        if self.producer.flush(WAIT) or self.failures:
            raise Failed(f"the input was not written: {self.failures[:1]}")

    def start(self) -> None:
        raise NotImplementedError

    def supervise(self) -> None:
        """Called while the drill waits. The loss of a broker must not end a program."""
        if self.process.poll() is not None:
            raise Failed(f"the program exited with status {self.process.returncode}:\n{self.bed.last_lines('program')}")

    def is_ready_for_kill(self) -> bool:
        """Called repeatedly before a kill, until it is true."""
        return True

    def kill(self) -> None:
        self.bed.stop(self.process, signal.SIGKILL)

    def remarks(self) -> list[str]:
        """Errors from which the program recovered."""
        return []


class Streams(Program):
    """Kafka Streams with exactly_once_v2, a repartition topic and a state store."""

    def start(self) -> None:
        arguments = (self.bed.address, self.bed.replicas, f"{self.bed.directory}/state", INPUT, OUTPUT, KEYS)
        self.process = self.bed.start("program", java("ExactlyOnceStreams", *arguments))


class Connect(Program):
    """Kafka Connect with exactly-once support, and the file source."""

    def __init__(self, bed: Testbed) -> None:
        super().__init__(bed)
        self.file = bed.write("source.txt", "")
        self.task_failures: list[str] = []
        bed.connect_login = CONNECT_SETTINGS

    def write(self, numbers: range) -> None:
        with open(self.file, "a", encoding="utf-8") as file:
            file.write("".join(f"{result(number)}\n" for number in numbers))

    def config(self) -> dict[str, str]:
        return {
            "connector.class": "org.apache.kafka.connect.file.FileStreamSourceConnector",
            "file": self.file,
            "topic": OUTPUT,
            "exactly.once.support": "required",
            # The source reads once a second. With a shorter interval, a transaction is almost never open.
            "transaction.boundary": "interval",
            "transaction.boundary.interval.ms": "1500",
        }

    def start(self) -> None:
        self.worker = Worker(self.bed, "program", waits=False)
        self.process = self.worker.process

    def supervise(self) -> None:
        """Creates the connector, and restarts a failed task, which Connect leaves to the operator."""
        super().supervise()
        if self.worker.get("/connectors") == []:
            self.worker.get("/connectors", {"name": "source", "config": self.config()})
        for task in (self.worker.get("/connectors/source/status") or {"tasks": []})["tasks"]:
            if task["state"] == "FAILED":
                self.task_failures.append(task.get("trace", "").partition("\n")[0])
                self.worker.get("/connectors/source/restart?includeTasks=true&onlyFailed=true", {"restart": True})

    def remarks(self) -> list[str]:
        return [f"the task was restarted after {failure}" for failure in sorted(set(self.task_failures))]


class Flink(Program):
    """Flink with an EXACTLY_ONCE sink, which has a new transactional id for each checkpoint."""

    naming = "INCREMENTING"

    def __init__(self, bed: Testbed) -> None:
        super().__init__(bed)
        self.directory = Path(bed.directory)
        self.is_hold_requested = False
        subprocess.run([f"{ROOT}/ci/ecosystem/flink/install"], check=True)

    def last_checkpoint(self) -> str:
        """Each start is a new job with a directory of its own, but the numbers of the checkpoints continue."""
        complete = [file.parent for file in self.directory.glob("checkpoints/*/chk-*/_metadata")]
        return str(max(complete, key=lambda path: int(path.name.removeprefix("chk-")), default=""))

    def start(self) -> None:
        (self.directory / "held").unlink(missing_ok=True)
        self.is_hold_requested = False
        checkpoint = self.last_checkpoint()
        restore = ["--fromSavepoint", f"file://{checkpoint}"] if checkpoint else []
        arguments = (self.bed.address, self.directory, self.naming, INPUT, OUTPUT, KEYS, *restore)
        options = [f"-Djava.io.tmpdir={self.directory}"]
        command = java("FlinkJob", *arguments, heap=FLINK_HEAP, options=options, installation=f"{DIRECTORY}/flink")
        self.process = self.bed.start("program", command)

    def is_ready_for_kill(self) -> bool:
        """Whether a task has stopped between a checkpoint and its commit: see flink/HeldSink.java."""
        if not self.is_hold_requested:
            (self.directory / "hold").touch()
            self.is_hold_requested = True
        return (self.directory / "held").exists()

    def remarks(self) -> list[str]:
        log = Path(self.bed.log("program")).read_text(encoding="utf-8", errors="replace")
        reasons = re.findall(r"Unable to commit transaction .*? (because [^.]*)", log)
        counts = Counter(f"commits were refused {reason}" for reason in reasons)
        counts["tasks failed"] = log.count(" to FAILED ")
        return [f"{count} {what}" for what, count in counts.items() if count]


class PoolingFlink(Flink):
    """The same, but the sink reuses its ids, and lists the open transactions in order to abort them."""

    naming = "POOLING"


PROGRAMS: dict[str, type[Program]] = {"streams": Streams, "connect": Connect, "flink": Flink, "flink-pooling": PoolingFlink}
