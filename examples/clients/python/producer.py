"""Writes three records to the topic `orders`, and fails unless the broker has acknowledged all of them."""

import os
import sys

from confluent_kafka import KafkaError, Message, Producer

ORDERS = [("order-1", "created"), ("order-2", "created"), ("order-1", "paid")]


def main() -> None:
    producer = Producer(
        {
            "bootstrap.servers": os.environ.get("LAMINARMQ_BROKERS", "localhost:9092"),
            "acks": "all",
            # Retries neither duplicate nor reorder records.
            "enable.idempotence": True,
            "delivery.timeout.ms": 30_000,
            # The same partition for a key as in the Java client and `laminarmq produce`.
            "partitioner": "murmur2_random",
        }
    )
    errors: list[KafkaError] = []

    def on_delivery(error: KafkaError | None, _message: Message) -> None:
        if error is not None:
            errors.append(error)

    for key, value in ORDERS:
        producer.produce("orders", key=key, value=value, on_delivery=on_delivery)
    producer.flush()
    if errors:
        sys.exit(f"cannot write to orders: {errors[0].str()}")
    print(f"wrote {len(ORDERS)} records")


if __name__ == "__main__":
    main()
