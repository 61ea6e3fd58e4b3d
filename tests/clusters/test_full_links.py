"""A load that saturates the links between nodes slows down only itself."""

import re
import threading

import pytest
from confluent_kafka import Producer

from tests.harness.clusters import cluster, known_to_all
from tests.harness.mirrors import ends
from tests.harness.neighbours import SlowLink

BYTES_PER_SECOND = 1_000_000
RECORDS = 600
RECORD_BYTES = 100_000


def limit_links(nodes):
    for node in nodes:
        node.flags += ["--cluster-listen", node.peer]
        node.peer = SlowLink(node.peer, BYTES_PER_SECOND).address


def epochs(node, topic):
    return re.findall(r'"leader_epoch":(\d+)', node.run("topic", "describe", topic, "--json").stdout)


@pytest.mark.slow
def test_load_causes_no_election_and_no_duplicate(tmp_path):
    with cluster(tmp_path, 3, prepare=limit_links) as nodes:
        node, errors = nodes[0], []
        orders = node.create("orders", 3)
        node.create("archive", 6)
        known_to_all(nodes, "archive")
        for topic in ["orders", "archive"]:
            node.append(f"topics/{topic}/records", [{"partition": number, "value": "first"} for number in range(3)])
        before = epochs(node, "orders")
        assert len(before) == 3

        # The links need longer for the whole load than a request may take, and the producer is not idempotent.
        settings = {"request.timeout.ms": 12_000, "on_delivery": lambda error, _: errors.append(error)}
        producer = Producer({"bootstrap.servers": node.kafka, **settings})
        for number in range(RECORDS):
            producer.produce("archive", bytes(RECORD_BYTES), partition=number % 6)
        loading = threading.Thread(target=producer.flush, args=[240])
        loading.start()
        while loading.is_alive():
            node.call("POST", orders, b"paid")
            loading.join(0.2)

        assert errors == [None] * RECORDS
        assert sum(ends(node, "archive")) == RECORDS + 3
        assert epochs(node, "orders") == before
