"""Takes addresses from the queue `mails`, and sends a mail to each, until Ctrl-C."""

import os
import signal
import sys
import threading

from confluent_kafka import AcknowledgeType, KafkaException, Message, ShareConsumer


def send_mail(address: str) -> None:
    print(f"mail to {address}", flush=True)


def process(job: Message) -> AcknowledgeType:
    address = (job.value() or b"").decode(errors="replace")
    if "@" not in address:
        # No retry can help, so the job becomes a dead letter.
        return AcknowledgeType.REJECT
    try:
        send_mail(address)
    except OSError as error:
        print(f"delivery {job.delivery_count()} failed: {error}", file=sys.stderr)
        return AcknowledgeType.RELEASE
    return AcknowledgeType.ACCEPT


def main() -> None:
    stop = threading.Event()
    signal.signal(signal.SIGINT, lambda *_: stop.set())
    config = {
        "bootstrap.servers": os.environ.get("LAMINARMQ_BROKERS", "localhost:9092"),
        # The group of a queue has its name.
        "group.id": "mails",
        "share.acknowledgement.mode": "explicit",
        # All jobs of a poll must end within the lease. This client also gets the rest of the producer's last batch.
        "max.poll.records": 10,
    }
    with ShareConsumer(config) as consumer:
        consumer.subscribe(["mails"])
        while not stop.is_set():
            try:
                for job in consumer.poll(timeout=0.5):
                    consumer.acknowledge(job, AcknowledgeType.RELEASE if job.error() else process(job))
                for failure in filter(None, consumer.commit_sync().values()):
                    print(f"jobs may be delivered again: {failure}", file=sys.stderr)
            except KafkaException as error:
                if error.args[0].fatal():
                    raise
                print(error, file=sys.stderr)


if __name__ == "__main__":
    main()
