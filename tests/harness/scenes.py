"""Brings nodes into states that the tests of several features need."""

import contextlib
import json

from tests.harness.clusters import cluster, known_to_all
from tests.harness.waiting import eventually

HOUR_MS = 3_600_000


def create_fragile_topics(nodes):
    """Each node has one partition of `single`, and one replica of the others."""
    nodes[0].create("safe", 2, replication_factor=3)
    nodes[0].create("single", 3, replication_factor=1)
    nodes[0].create("strict", 2, replication_factor=3, configs={"min.insync.replicas": "3"})
    known_to_all(nodes, "strict")
    eventually("replicas in sync", lambda: nodes[0].get("topics")["unhealthy"] == 0)


def corrupt(node, topic, text):
    """Flips a bit in the first entry with this text."""
    node.process.terminate()
    node.process.wait()
    for path in node.directory.glob(f"data/topics/{topic}-*/*.log"):
        path.write_bytes(path.read_bytes().replace(text, text.title(), 1))
    node.start().ready()


@contextlib.contextmanager
def corrupt_records(directory):
    with cluster(directory) as [node]:
        path = node.create("t")
        for value in ["damaged", "intact"]:
            node.append(path, [{"value": value}])
        corrupt(node, "t", b"damaged")
        node.send("GET", f"/v1/{path}")
        yield node


def edit(path, change):
    content = json.loads(path.read_text())
    change(content)
    path.write_text(json.dumps(content))


def weekend_passes(node):
    def move_back(saved):
        saved["boot_id"] = "the boot of Friday"
        saved["times"][0]["wall_ms"] -= 48 * HOUR_MS

    node.stop()
    edit(node.directory / "data/clock.json", move_back)
    node.start().ready()
