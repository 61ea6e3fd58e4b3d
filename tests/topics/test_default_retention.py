"""A longer default retention reaches the topics that took theirs from the default, and no shorter one does."""

import pytest

from tests.harness.clusters import cluster, known_to_all
from tests.harness.nodes import Node, wait_for_log
from tests.harness.programs import BINARY
from tests.harness.waiting import eventually

DAY_MS = 86_400_000


def days(node: Node, topic: str) -> float:
    [found] = [summary for summary in node.get("topics")["topics"] if summary["name"] == topic]
    return found["retention"]["ms"] / DAY_MS


def restart(node: Node, retention: str, *flags: str) -> None:
    node.stop()
    node.binary = BINARY
    node.start("--default-retention", retention, *flags).ready()


def test_longer_default_of_a_restart_is_stored(tmp_path, first_binary):
    with cluster(tmp_path, binary=first_binary) as [node]:
        restart(node, "2d")
        node.create("follows")
        node.create("chosen", configs={"retention.ms": str(DAY_MS)})
        restart(node, "30d")
        assert (days(node, "follows"), days(node, "chosen")) == (30, 1)
        wait_for_log(node, 'topic configs changed topic="follows"')
        restart(node, "1h")
        assert (days(node, "follows"), days(node, "chosen")) == (30, 1)


@pytest.mark.slow
def test_one_node_with_a_longer_default_lengthens_topics_on_all(tmp_path, first_binary):
    with cluster(tmp_path, 3, binary=first_binary) as nodes:
        nodes[0].create("before")
        known_to_all(nodes, "before")
        restart(nodes[0], "30d")
        eventually("the longer retention", lambda: all(days(node, "before") == 30 for node in nodes))
        nodes[1].create("meanwhile")
        known_to_all(nodes, "meanwhile")
        for node in nodes[1:]:
            restart(node, "30d")
        eventually("the longer retention", lambda: all(days(node, "meanwhile") == 30 for node in nodes))
