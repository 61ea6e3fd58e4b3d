"""The exactly-once pipeline of the drill `backup`. It aborts some attempts, and prints the orders of each commit as a line.

Its argument is its `Access`, as JSON. It ends at the first error.
"""

import json
import random
import sys

from backup_checker import Order
from backup_clients import CALL_SECONDS, GROUP, JOBS, ORDERS, OUTPUTS, TABLE, Access, order_in, partitions_of
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition


def begin(orders: list[Order], producer: Producer, consumer: Consumer) -> None:
    producer.begin_transaction()
    for order in orders:
        for topic in [*OUTPUTS, JOBS]:
            producer.produce(topic, order.name, key=order.name)
        key, value = order.change
        producer.produce(TABLE, value, key=key)
    producer.flush(CALL_SECONDS)
    offsets = {it.partition: TopicPartition(ORDERS, it.partition, it.offset + 1) for it in orders}
    producer.send_offsets_to_transaction(list(offsets.values()), consumer.consumer_group_metadata(), CALL_SECONDS)


def main(access: Access) -> None:
    # No timeout may hide a transaction that a restore leaves open.
    producer = Producer(access.config({"transactional.id": GROUP, "transaction.timeout.ms": 900_000}))
    producer.init_transactions(CALL_SECONDS)
    consumer = access.consumer()
    consumer.assign(partitions_of(ORDERS))
    while True:
        if orders := [order_in(it) for it in consumer.consume(50, 0.05) if not it.error()]:
            if random.randrange(4) == 0:
                begin(orders, producer, consumer)
                producer.abort_transaction(CALL_SECONDS)
            begin(orders, producer, consumer)
            producer.commit_transaction(CALL_SECONDS)
            print(*(order.name for order in orders), flush=True)


if __name__ == "__main__":
    try:
        main(Access(**json.loads(sys.argv[1])))
    except KafkaException as error:
        sys.exit(f"backup: the pipeline starts again after {error}")
