"""The history of topics, queues, groups and nodes, the resources of a node, and groups by their lag."""

from contextlib import closing

import pytest
from confluent_kafka import Consumer

from tests.harness.clusters import cluster, known_to_all
from tests.harness.monitoring import sampled, samples
from tests.harness.nodes import kafka_settings
from tests.harness.queues import Queue
from tests.harness.records import commit
from tests.harness.waiting import eventually


def pages(node, path, field, **query):
    page = node.get(path, **query)
    return page[field] + (pages(node, path, field, **query | {"after": page["next"]}) if page["next"] else [])


def test_groups_are_sorted_by_lag_across_pages_and_nodes(trio):
    trio[0].append(trio[0].create("ranked"), [{"value": number} for number in range(10)])
    known_to_all(trio, "ranked")
    lags = {"ranked-a": 2, "ranked-b": 9, "ranked-c": 0, "ranked-d": 9, "ranked-e": 10, "ranked-f": 2, "ranked-g": 9}
    for group, lag in lags.items():
        commit(trio[0], group, "ranked", 10 - lag)

    def listed(**query):
        return [(group["name"], group["unread"]) for group in pages(trio[1], "groups", "groups", search="ranked-", **query)]

    eventually("the lags", lambda: listed(limit=2) == list(lags.items()))
    assert listed(limit=2, sort="lag") == sorted(lags.items(), key=lambda group: -group[1])
    assert listed(stuck="true") == []
    assert trio[0].failure("GET", "groups", sort="lag", after="ranked-a")[0] == 422


def test_a_node_has_memory_shares_and_pages_of_replicas(trio):
    trio[0].create("placed-b", 11)
    trio[0].create("placed-a", 2)
    known_to_all(trio, "placed-a")
    resources = trio[0].get("nodes/2")["resources"]
    shares = {share["name"]: share for share in resources["memory_shares"]}
    assert 0 < shares["partitions"]["used_bytes"] < shares["partitions"]["limit_bytes"]
    assert sum(share["limit_bytes"] for share in shares.values()) < resources["memory_bytes"]

    def replicas():
        return pages(trio[0], "nodes/2/replicas", "replicas", search="placed-", limit=5)

    eventually("the replicas", lambda: all(row["is_in_sync"] and row["bytes"] is not None for row in replicas()))
    expected = [(topic, number) for topic, count in [("placed-a", 2), ("placed-b", 11)] for number in range(count)]
    assert [(row["topic"], row["partition"]) for row in replicas()] == expected
    for path in ["nodes/9", "nodes/9/replicas", "nodes/9/history"]:
        assert trio[0].failure("GET", path) == (404, "unknown_node")


def test_a_longer_range_has_a_longer_interval(node):
    node.create("ranged")
    for subject in ["cluster", "nodes/1", "topics/ranged", "groups/ranged"]:
        for name, minutes, seconds in [("15m", 15, 10), ("1h", 60, 10), ("6h", 360, 240), ("24h", 1440, 240)]:
            history = node.get(f"{subject}/history", range=name)
            assert (history["to"] - history["from"], history["interval_ms"]) == (minutes * 60_000, seconds * 1000)
        assert node.failure("GET", f"{subject}/history", range="2h")[0] == 400
    assert node.failure("GET", "topics/unknown/history")[0] == 404
    assert node.failure("GET", "queues/ranged/history")[0] == node.failure("GET", "queues/ranged")[0]


@pytest.mark.long
def test_sums_count_each_partition_once_and_a_lost_node_is_a_gap(tmp_path):
    with cluster(tmp_path, 3) as nodes:
        node, topics = nodes[0], {"copied": 3, "spread": 1}
        queue = Queue.create(nodes, "mails", partitions=3)
        for name, replicas in topics.items():
            node.create(name, 3, replication_factor=replicas)
        for name in topics:
            sampled(node, f"topics/{name}", records_in=0)
        for name in topics:
            node.append(f"topics/{name}/records", [{"value": "x" * 100, "partition": number % 3} for number in range(300)])
        queue.send("a", "b", "c", "d")
        queue.finish(queue.take(2)[0], "reject")
        sampled(node, queue.path, ready=2, held=1, delayed=0, dead=1)

        def has_all_writes(name):
            history, size = samples(node, f"topics/{name}"), node.get(f"topics/{name}")["bytes"]
            records, written = (10 * sum(sample[field] or 0 for sample in history) for field in ["records_in", "bytes_in"])
            # A rate is per measured second, and a sample may be up to five seconds late.
            return all(0.5 < ratio < 2 for ratio in [records / 300, written / size, history[-1]["bytes"] / size])

        eventually("the writes", lambda: all(map(has_all_writes, topics)))
        before = samples(node, "topics/copied")
        nodes[2].kill()
        history = node.get("topics/spread/history")
        assert (history["samples"], history["silent_nodes"]) == ([], [3])
        assert {sample["time"] for sample in before[-2:]} <= {sample["time"] for sample in samples(node, "topics/copied")}
        assert samples(node, "cluster")[-1]["is_partial"]
        assert samples(node, "nodes/3") == []
        assert node.get("nodes/3")["resources"] is None
        assert {row["bytes"] for row in node.get("nodes/3/replicas")["replicas"]} == {None}


@pytest.mark.long
def test_an_active_topic_gets_a_place_in_a_full_history(tmp_path):
    with cluster(tmp_path, flags=["--memory", "128MiB"]) as [node]:
        names = [f"topic-{number}" for number in range(140)]
        for name in names:
            node.create(name)

        def left_out():
            return [name for name in names if not node.get(f"topics/{name}/history")["is_recorded"]]

        def is_written_and_recorded():
            node.append(f"topics/{name}/records", [{"value": "x"}])
            return samples(node, f"topics/{name}")

        eventually("a full history", lambda: len(left_out()) >= 140 - 128)
        name = left_out()[0]
        eventually("its first sample", is_written_and_recorded)


@pytest.mark.long
def test_a_history_needs_the_right_to_describe_its_subject(tmp_path):
    with cluster(tmp_path, logins=True) as [node]:
        shop, queue = ("shop", "secret"), Queue.create([node], "mails")
        node.call("PUT", "users/shop", {"password": "secret"})

        def allow(resource_type):
            acl = {"principal": "User:shop", "operation": "describe", "resource_type": resource_type, "name": "mails"}
            node.call("POST", "acls", acl)

        def statuses(*paths):
            return [node.send("GET", f"/v1/{path}", login=shop).status for path in paths]

        paths = ["topics/mails/history", "queues/mails/history", "groups/mails/history"]
        assert statuses(*paths, "nodes/1", "nodes/1/replicas", "nodes/1/history") == [403] * 6
        allow("topic")
        assert statuses(*paths) == [200, 403, 403]
        allow("group")
        assert statuses(*paths) == [200, 200, 200]
        sampled(node, queue.path, dead=0)
        assert {sample["dead"] for sample in node.get(paths[1], login=shop)["samples"]} == {None}


def test_the_list_of_groups_leaves_out_the_lag_in_hidden_topics(tmp_path):
    with cluster(tmp_path, logins=True) as [node]:
        node.call("PUT", "users/shop", {"password": "secret"})
        node.call("POST", "acls", {"principal": "User:shop", "operation": "describe", "resource_type": "group", "name": "g"})
        node.append(node.create("hidden"), [{"value": "x"}] * 7)
        node.call("POST", "groups/g/offsets", {"offsets": [{"topic": "hidden", "partition": 0, "offset": 0}]})
        eventually("the lag", lambda: [group["unread"] for group in node.get("groups")["groups"]] == [7])
        assert [group["unread"] for group in node.get("groups", login=("shop", "secret"))["groups"]] == [0]


@pytest.mark.long
def test_a_group_without_a_commit_is_stuck_for_those_who_may_describe_its_topic(tmp_path):
    with cluster(tmp_path, logins=True) as [node]:
        shop = ("shop", "secret")
        node.call("PUT", "users/shop", {"password": "secret"})
        node.call("POST", "acls", {"principal": "User:shop", "operation": "describe", "resource_type": "group", "name": "new"})
        node.append(node.create("orders"), [{"value": "x"}] * 5)
        settings = {"group.id": "new", "enable.auto.commit": False, "auto.offset.reset": "earliest"}
        with closing(Consumer(kafka_settings(node) | settings)) as consumer:
            consumer.subscribe(["orders"])
            assert consumer.poll(30)
            assigned = node.get("groups/new/history")["to"] + 20_000

            def views(**login):
                return [node.get("groups/new", stuck_after=1, **login), *node.get("groups", stuck_after=1, **login)["groups"]]

            eventually("the stall", lambda: [group["stuck"] for group in views()] == ["not_advancing"] * 2)
            assert [(group["stalled_seconds"], group["unread"]) for group in views(login=shop)] == [(None, 0)] * 2
            eventually("a later sample", lambda: any(sample["time"] >= assigned for sample in samples(node, "cluster")))
            assert [sample for sample in samples(node, "groups/new") if sample["time"] >= assigned] == []
