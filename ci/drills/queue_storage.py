"""A queue that has filled its disk can be worked off. A cold backup and `cluster recover` keep unfinished jobs: those that are
ready, held by a worker, and waiting for a retry or for their time. Finished jobs do not return."""
# mypy: allow-untyped-calls

import os
import shutil
import signal
import time
from collections.abc import Callable
from pathlib import Path

import backup
import common
import recover
from common import Failed, Node
from confluent_kafka import KafkaError, Message, Producer
from faults import SmallDisk
from queue_clients import NAME, Queue, Worker, value_of

DISK_MIB = 64
LARGE_JOB_BYTES = 128 << 10
HELD_JOBS = 4
HOUR_MS = 3_600_000


def send_large(queue: Queue, producer: Producer) -> bool:
    """Sends the next job. Returns whether the disk had space for it."""
    number, errors = len(queue.sent), list[KafkaError | None]()

    def on_delivery(error: KafkaError | None, _job: Message) -> None:
        errors.append(error)

    value = value_of(number, LARGE_JOB_BYTES)
    producer.produce(NAME, key=str(number), value=value, on_delivery=on_delivery)
    if producer.flush(common.WAIT) or (errors[0] and errors[0].code() != KafkaError.KAFKA_STORAGE_ERROR):
        raise Failed(f"job {number} was not sent: {errors}")
    if not errors[0]:
        queue.sent[number] = value
    return not errors[0]


def full_disk(directory: str) -> int:
    """The queue has its default configs, and no operator frees space. Returns the number of jobs that have filled the disk."""
    disk = SmallDisk(f"{directory}/disk", DISK_MIB)
    node = Node(f"{disk.path}/node")
    node.log_path = f"{directory}/node.log"
    node.start()
    queue = Queue(directory, [node])
    producer = common.producer(queue.brokers, **{"enable.idempotence": False, "retries": 0, "linger.ms": 0})
    while send_large(queue, producer):
        pass
    filled = len(queue.sent)
    # The broker keeps space for dead letters: about half of so small a disk.
    if filled * LARGE_JOB_BYTES < (DISK_MIB << 20) // 4:
        raise Failed(f"only {filled} jobs fit on the disk")
    node.stop(signal.SIGKILL)
    node.start()
    queue.work("--until-empty")
    for _ in range(filled // 4):
        common.eventually("space for new jobs", lambda: send_large(queue, producer))
    queue.work("--until-empty")
    queue.check()
    node.stop()
    return filled


def send(queue: Queue, numbers: range, delay_ms: int = 0) -> None:
    headers = [("laminarmq-due", str(time.time_ns() // 1_000_000 + delay_ms))] if delay_ms else []
    common.write(queue.brokers, NAME, [(number % 2, 0, str(number), value_of(number), headers) for number in numbers])


def half_done(directory: str, nodes: list[Node]) -> Queue:
    """A queue with jobs in each state. Each acknowledged entry is on all nodes."""
    common.start_all(nodes)
    queue = Queue(directory, nodes, "-p", "2", "-c", f"min.insync.replicas={len(nodes)}")
    queue.sent = {number: value_of(number) for number in range(200)}
    # The checker reports this one if it is delivered.
    send(queue, range(200, 201), HOUR_MS)
    send(queue, range(100))
    queue.work("--max-jobs", "80", "--lease", "1m")
    # With so long a lease, the broker has acknowledged each outcome.
    lines = queue.journal.read_text().splitlines(keepends=True)
    queue.journal.write_text("".join(lines + [line.replace("done", "accepted") for line in lines if line.startswith("done")]))
    common.eventually("stored dead letters", lambda: queue.count("failed") == 0)
    send(queue, range(100, 150))
    until_killed = ["sh", "-c", "while kill -0 $PPID; do sleep 0.2; done"]
    holder = Worker([common.BINARY, "queue", "work", NAME, "-b", queue.brokers, f"-j{HELD_JOBS}", "--", *until_killed], queue.log)
    common.eventually("held jobs", lambda: queue.count("held") == HELD_JOBS)
    send(queue, range(150, 200), 2000)
    holder.kill()
    return queue


def restore_cold_backup(directory: str, nodes: list[Node]) -> None:
    backup.run_page("Copying the data directory", nodes, directory)
    for node in nodes:
        node.stop(signal.SIGKILL)
        shutil.rmtree(node.data)
        os.mkdir(node.data)
    backup.run_page("Restoring a copy", nodes, directory)


def recover_from_one_node(directory: str, nodes: list[Node]) -> None:
    for node in nodes:
        node.stop(signal.SIGKILL)
    left = shutil.move(nodes[0].data, f"{directory}/left")
    recover.recover(directory, [left], nodes)
    common.start_all(nodes)


def survives(directory: str, nodes: list[Node], disaster: Callable[[str, list[Node]], None]) -> None:
    queue = half_done(directory, nodes)
    disaster(directory, nodes)
    worker = queue.command_worker()
    common.eventually("only the job for the next hour is left", lambda: queue.count("unfinished") == 1)
    worker.kill()
    queue.check()
    if queue.count("delayed") != 1:
        raise Failed("the job for the next hour is lost")
    for node in nodes:
        node.stop()


def main(directory: str) -> str:
    restored, recovered, full = (f"{directory}/{name}" for name in ("restored", "recovered", "full"))
    for path in (restored, recovered, full):
        Path(path).mkdir()
    survives(restored, [Node(f"{restored}/node")], restore_cold_backup)
    survives(recovered, common.cluster(recovered), recover_from_one_node)
    return f"a backup and a recovery kept all jobs; {full_disk(full)} jobs that filled a disk were worked off"
