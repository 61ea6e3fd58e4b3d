"""The command, the API and the metrics count the same unread records."""

import contextlib
import json

from confluent_kafka import Consumer, TopicPartition

from tests.harness.clusters import cluster, known_to_all
from tests.harness.nodes import kafka_settings
from tests.harness.waiting import eventually


def unread(nodes, group):
    [listed] = nodes[0].get("groups", search=group)["groups"] or [{}]
    series = f'laminarmq_group_unread_records{{consumergroup="{group}",'
    pages = "".join(node.send("GET", "/metrics").body.decode() for node in nodes)
    in_metrics = sum(int(line.split()[-1]) for line in pages.splitlines() if line.startswith(series))
    if not listed:
        return None
    described = json.loads(nodes[0].run("group", "describe", group, "--json").stdout)
    return {listed["unread"], nodes[0].get(f"groups/{group}")["unread"], in_metrics, described["lag"]}, listed["lag"]


def test_partitions_without_a_commit_count_from_their_start(trio):
    # With one replica, the coordinator must ask the other nodes for the offsets.
    path = trio[0].create("unread", 3, replication_factor=1)
    known_to_all(trio, "unread")
    trio[0].append(path, [{"partition": number % 3, "value": number} for number in range(30)])
    trio[0].run("topic", "trim", "unread", "--to", "2")
    settings = {**kafka_settings(trio[0]), "group.id": "stuck", "enable.auto.commit": False, "log_level": 0}
    with contextlib.closing(Consumer(settings)) as consumer:
        consumer.subscribe(["unread"])
        eventually("the assignment", lambda: consumer.poll(0.1) is None and consumer.assignment())
        eventually("the lag without a commit", lambda: unread(trio, "stuck") == ({24}, 24))
        consumer.commit(offsets=[TopicPartition("unread", 0, 7)], asynchronous=False)
    eventually("the lag with one commit", lambda: unread(trio, "stuck") == ({19}, 3))
    partitions = trio[1].get("groups/stuck")["partitions"]
    assert [(row["committed"], row["unread"]) for row in partitions] == [(7, 3), (None, 8), (None, 8)]


def test_the_lag_is_unknown_while_a_partition_has_no_leader(tmp_path):
    with cluster(tmp_path, 3) as nodes:
        path = nodes[0].create("spread", 3, replication_factor=1)
        known_to_all(nodes, "spread")
        nodes[0].append(path, [{"partition": number % 3, "value": number} for number in range(30)])
        offsets = [{"topic": "spread", "partition": number, "offset": 0} for number in range(3)]
        nodes[0].call("POST", "groups/reader/offsets", {"offsets": offsets})

        def lags():
            return [(group["lag"], group["unread"]) for group in nodes[0].get("groups")["groups"]]

        eventually("the whole lag", lambda: lags() == [(30, 30)])
        coordinator = nodes[0].get("groups/reader")["coordinator"]
        nodes[1 if coordinator == 3 else 2].kill()
        eventually("the unknown lag", lambda: lags() == [(None, None)])


def test_a_plan_skips_and_deletes_no_more_than_it_has_shown(node):
    path, group = node.create("planned", 2), "groups/planned"
    reset = {"topic": "planned", "partition": 0, "to": "end"}

    def commit(partition, offset):
        node.call("POST", f"{group}/offsets", {"offsets": [{"topic": "planned", "partition": partition, "offset": offset}]})

    node.append(path, [{"partition": 0, "value": "shown"}] * 40)
    commit(0, 0)
    node.call("POST", "topics/planned/trim", {"before": "20", "partition": 0})
    shown = node.call("POST", f"{group}/reset", reset | {"dry_run": True})
    assert shown["skipped"] == node.get(group)["unread"] == 20
    node.append(path, [{"partition": 0, "value": "later"}] * 3)
    confirmed = reset | {"plan": shown["plan"]}
    assert [node.call("POST", f"{group}/reset", confirmed)["skipped"] for _ in range(2)] == [20, 0]
    assert node.get(group)["unread"] == 3
    commit(0, 41)
    assert node.failure("POST", f"{group}/reset", confirmed) == (409, "plan_outdated")

    deletions = {route: node.call("DELETE", route, dry_run="true") for route in [group, f"{group}/offsets/planned"]}
    commit(1, 0)
    for route, shown in deletions.items():
        assert (shown["offsets"], node.failure("DELETE", route, plan=shown["plan"])) == (1, (409, "plan_outdated"))
    assert [row["offset"] for row in node.get(f"{group}/offsets")["offsets"]] == [41, 0]
    node.call("DELETE", group, plan=node.call("DELETE", group, dry_run="true")["plan"])
    assert node.failure("GET", group) == (404, "group_id_not_found")
