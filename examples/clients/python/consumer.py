"""Prints the records of the topic `orders` as a member of the group `billing`, until Ctrl-C."""

import os
import signal
import sys
import threading

from confluent_kafka import Consumer, KafkaException, Message


def process(message: Message) -> None:
    key, value = ((field or b"").decode(errors="replace") for field in (message.key(), message.value()))
    print(f"{message.partition()}/{message.offset()} {key} {value}", flush=True)


def main() -> None:
    stop = threading.Event()
    signal.signal(signal.SIGINT, lambda *_: stop.set())
    consumer = Consumer(
        {
            "bootstrap.servers": os.environ.get("LAMINARMQ_BROKERS", "localhost:9092"),
            "group.id": "billing",
            "auto.offset.reset": "earliest",
            # The client commits only the offsets that `store_offsets` has marked as processed.
            "enable.auto.offset.store": False,
            "check.crcs": True,
        }
    )
    try:
        consumer.subscribe(["orders"])
        while not stop.is_set():
            message = consumer.poll(timeout=0.5)
            if message is None:
                continue
            error = message.error()
            if error is None:
                process(message)
                consumer.store_offsets(message)
            elif error.fatal():
                raise KafkaException(error)
            else:
                # The client also reports errors from which it recovers, such as a topic that does not exist yet.
                print(error.str(), file=sys.stderr)
    finally:
        # Commits, and leaves the group.
        consumer.close()


if __name__ == "__main__":
    main()
