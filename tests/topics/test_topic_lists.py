"""The health, the retention and the traits of topics."""

import pytest

from tests.harness.backups import Backup
from tests.harness.clusters import cluster
from tests.harness.rights import SHOP, grant
from tests.harness.scenes import create_fragile_topics
from tests.harness.waiting import eventually

IN_SYNC = {"leaderless": 0, "below_min_in_sync": 0, "under_replicated": 0}


def listed(node, **query):
    return {topic["name"]: topic for topic in node.get("topics", **query)["topics"]}


def test_retention_and_traits_are_listed_for_those_who_may_see_them(tmp_path):
    with cluster(tmp_path, flags=Backup(tmp_path, encrypted=True).flags(), logins=True) as [node]:
        node.create("limited", configs={"retention.ms": "60000", "retention.bytes": "1048576"})
        node.create("table", configs={"cleanup.policy": "compact"})
        node.create("archive", configs={"remote.storage.enable": "true", "expiry.suspended": "true"})
        node.call("POST", "queues", {"name": "mails"})
        eventually("leaders", lambda: node.get("topics")["unhealthy"] == 0)
        topics = listed(node)
        assert {name: topic["traits"] for name, topic in topics.items()} == {
            "archive": ["tiered"],
            "dlq.mails": ["queue", "dead_letters"],
            "limited": [],
            "mails": ["queue"],
            "table": [],
        }
        assert topics["limited"]["retention"] == {"ms": 60000, "bytes": 1048576, "cleanup_policy": ["delete"], "suspended": False}
        assert topics["table"]["retention"] == {"ms": None, "bytes": None, "cleanup_policy": ["compact"], "suspended": False}
        assert topics["archive"]["retention"]["suspended"]
        assert topics["limited"].items() <= node.get("topics/limited").items()

        node.call("PUT", "users/shop", {"password": SHOP[1]})
        grant(node, "describe", "topic", "limited")
        assert listed(node, login=SHOP) == {"limited": topics["limited"] | {"retention": None}}


@pytest.mark.slow
def test_the_loss_of_a_node_shows_at_once_and_on_every_page(tmp_path):
    with cluster(tmp_path, 3) as nodes:
        node = nodes[0]
        create_fragile_topics(nodes)
        nodes[2].kill()
        assert node.get("topics", limit=1)["unhealthy"] == 3
        expected = {
            "safe": IN_SYNC | {"under_replicated": 2},
            "single": dict.fromkeys(IN_SYNC, 1),
            "strict": IN_SYNC | {"below_min_in_sync": 2, "under_replicated": 2},
        }
        eventually("new leaders", lambda: {name: topic["health"] for name, topic in listed(node).items()} == expected)
        single = node.get("topics/single")
        assert (single["health"], single["bytes"]) == (expected["single"], None)

        def in_sync_without_leader():
            return [state["in_sync"] for state in node.get("topics/single")["partition_states"] if state["leader"] is None]

        eventually("the loss of the leader", lambda: in_sync_without_leader() == [[]])
        nodes[2].start().ready()
        eventually("the recovery", lambda: node.get("topics")["unhealthy"] == 0)
