"""A worker with the share consumer of librdkafka, which writes the journal of queue_checker.py until it is killed.

Its arguments are the brokers, the queue and the file of the journal.
"""

import sys
from typing import TextIO

from confluent_kafka import AcknowledgeType, KafkaException, Message, ShareConsumer
from queue_checker import Kind


def outcome_of(job: Message) -> AcknowledgeType:
    kind = Kind((job.value() or b"").split()[1].decode())
    if kind == Kind.INVALID:
        return AcknowledgeType.REJECT
    fails = kind == Kind.FAILING or (kind == Kind.FLAKY and job.delivery_count() == 1)
    return AcknowledgeType.RELEASE if fails else AcknowledgeType.ACCEPT


def note(journal: TextIO, event: str, job: Message) -> None:
    journal.write(f"{event} {int(job.key() or b'')} {job.delivery_count()}\n")


def work_once(consumer: ShareConsumer, journal: TextIO) -> None:
    done = []
    for job in consumer.poll(0.5):
        outcome = outcome_of(job)
        note(journal, "done" if outcome == AcknowledgeType.ACCEPT else "failed", job)
        consumer.acknowledge(job, outcome)
        if outcome == AcknowledgeType.ACCEPT:
            done.append(job)
    committed = {place.partition for place, error in consumer.commit_sync().items() if error is None}
    for job in done:
        if job.partition() in committed:
            note(journal, "accepted", job)


def main(brokers: str, queue: str, path: str) -> None:
    config = {"share.acknowledgement.mode": "explicit", "max.poll.records": 20, "reconnect.backoff.max.ms": 500, "log_level": 0}
    consumer = ShareConsumer({"bootstrap.servers": brokers, "group.id": queue, **config})
    consumer.subscribe([queue])
    # One write for each line, since other workers append too.
    with open(path, "a", buffering=1, encoding="ascii") as journal:
        while True:
            try:
                work_once(consumer, journal)
            except KafkaException as error:
                if error.args[0].fatal():
                    raise
                print(error, file=sys.stderr, flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
