"""Kills brokers and workers of a queue in turn, while jobs are sent and done. Some jobs always fail, and some are delayed.

In the end each job must be done or among the dead letters. queue_checker.py has the rules.
"""
# mypy: allow-untyped-calls

import random
import signal
import time
from collections.abc import Iterator

import common
import queue_checker as checker
from common import Failed, Node
from confluent_kafka import KafkaError, Message
from queue_clients import NAME, Queue, Worker, value_of

# Every tenth job is delayed by this time.
DELAY_MS = 300


class Load:
    """Sends jobs without waiting for their acknowledgements, and follows the journal of the workers."""

    def __init__(self, queue: Queue) -> None:
        self.queue = queue
        self.producer = common.producer(queue.brokers, **{"batch.num.messages": 20, "reconnect.backoff.max.ms": 500})
        self.errors: list[KafkaError] = []
        self.delivered: set[bytes] = set()
        self.journal_position = 0

    def send_up_to(self, end: int) -> None:
        for number in range(len(self.queue.sent), end):
            headers = {} if number % 10 else {"laminarmq-due": str(time.time_ns() // 1_000_000 + DELAY_MS)}
            self.queue.sent[number] = value_of(number)
            self.producer.produce(NAME, key=str(number), value=value_of(number), headers=headers, on_delivery=self.on_delivery)

    def on_delivery(self, error: KafkaError | None, _job: Message) -> None:
        if error:
            self.errors.append(error)

    def delivered_count(self) -> int:
        with self.queue.journal.open("rb") as journal:
            journal.seek(self.journal_position)
            *lines, unfinished = journal.read().split(b"\n")
            self.journal_position = journal.tell() - len(unfinished)
        self.delivered.update(line.split()[1] for line in lines)
        return len(self.delivered)

    def await_delivered(self, count: int) -> None:
        common.eventually(f"workers get {count} jobs", lambda: self.delivered_count() >= count)

    def finish(self) -> None:
        if self.producer.flush(common.WAIT) or self.errors:
            raise Failed(f"jobs were not sent: {self.errors[:1]}")


def faults(brokers: list[Node], workers: list[Worker], chance: random.Random) -> Iterator[None]:
    """Each step kills one process. A node of a cluster stays down until the next step."""
    while True:
        broker = chance.choice(brokers)
        broker.stop(signal.SIGKILL)
        if len(brokers) == 1:
            broker.start()
        yield
        worker = chance.choice(workers)
        worker.kill()
        if len(brokers) > 1:
            broker.start()
        worker.start()
        yield


def summary(queue: Queue) -> str:
    dead = queue.check()
    failing = sum(checker.kind_of(number) in (checker.Kind.FAILING, checker.Kind.INVALID) for number in queue.sent)
    # A good job may lose all of its deliveries to kills, but that is rare.
    if dead > 2 * failing:
        raise Failed(f"{dead} jobs are dead letters, but only {failing} always fail")
    by_kafka = queue.journal.read_text().count("accepted")
    return f"{len(queue.sent) - dead} jobs done ({by_kafka} by librdkafka), {dead} dead letters ({failing} always fail)"


def main(directory: str, jobs: int = 1000, kills: int = 4, nodes: int = 3, seed: int | None = None) -> str:
    seed = seed or random.randrange(1, 1 << 32)
    chance = random.Random(seed)
    brokers = common.cluster(directory, count=nodes) if nodes > 1 else [Node(f"{directory}/node")]
    common.start_all(brokers)
    queue = Queue(directory, brokers, "-p", "3")
    workers = [queue.kafka_worker(), queue.command_worker(), queue.command_worker()]
    load, fault = Load(queue), faults(brokers, workers, chance)
    share = jobs // (kills + 1)
    try:
        load.send_up_to(share)
        for step in range(kills):
            load.await_delivered(int(share * (step + chance.uniform(0.2, 0.8))))
            load.send_up_to(share * (step + 2))
            next(fault)
        load.send_up_to(jobs)
        load.finish()
        common.eventually("an empty queue", lambda: queue.count("unfinished") == 0)
        for worker in workers:
            worker.kill()
        return f"{summary(queue)}, after {kills} kills"
    except Failed as failure:
        raise Failed(f"with --seed {seed}: {failure}") from None
