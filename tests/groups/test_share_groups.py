"""The commands and the routes for groups, with a share group of librdkafka."""

import json

import pytest
from confluent_kafka import ShareConsumer

from tests.harness.clusters import cluster
from tests.harness.nodes import kafka_settings
from tests.harness.waiting import eventually


def test_a_share_group_outlasts_a_crash_and_is_described_and_deleted(tmp_path):
    def partitions():
        return [(it["committed"], it["lag"]) for it in node.send("GET", "/v1/groups/workers").data.get("partitions", [])]

    def poll_until(what, condition):
        def probe():
            received.extend(job.offset() for job in worker.poll(0.05))
            return condition()

        eventually(what, probe)

    received = []
    with cluster(tmp_path) as [node]:
        path = node.create("t")
        # After the crash, the group cannot be deleted for two of these intervals.
        interval = "share.heartbeat.interval.ms=300"
        node.run("kafka-configs", "--alter", "--entity-type", "groups", "--entity-name", "workers", "--add-config", interval)
        node.append(path, [{"value": "skipped"}] * 2)
        with ShareConsumer({**kafka_settings(node), "group.id": "workers", "log_level": 0}) as worker:
            worker.subscribe(["t"])
            poll_until("the start", lambda: partitions() == [(2, 0)])
            node.kill()
            node.start().ready()
            node.append(path, [{"value": "accepted"}])
            poll_until("the member", lambda: partitions() == [(3, 0)] and node.get("groups/workers")["members"])
            assert set(received) == {2}
            described = json.loads(node.run("group", "describe", "workers", "--json").stdout)
            assert [member["partitions"] for member in described["members"]] == [{"t": [0]}]
            assert node.failure("DELETE", "groups/workers") == (409, "non_empty_group")

        node.append(path, [{"value": "waiting"}] * 4)
        assert partitions() == [(3, 4)]
        assert [(it["name"], it["lag"]) for it in node.get("groups")["groups"]] == [("workers", None)]
        assert [(it["type"], it["lag"]) for it in json.loads(node.run("group", "list", "--json").stdout)] == [("share", 4)]
        assert "share group" in node.run("group", "seek", "workers", "--to", "start", status=1).stderr
        assert "share group" in node.run("consume", "t", "-g", "workers", "-e", status=1).stderr
        node.run("group", "delete", "workers", "--topic", "t")
        assert partitions() == []
        node.run("group", "delete", "workers")
        assert node.failure("GET", "groups/workers") == (404, "group_id_not_found")


@pytest.mark.slow
def test_a_queue_reports_workers_with_another_group(node):
    def problems():
        node.run("queue", "send", "misread", "--value", "job")
        worker.poll(0.1)
        return json.loads(node.run("queue", "describe", "misread", "--json").stdout)["problems"]

    node.run("queue", "create", "misread", "-p", "1")
    interval = "share.heartbeat.interval.ms=300"
    node.run("kafka-configs", "--alter", "--entity-type", "groups", "--entity-name", "other", "--add-config", interval)
    with ShareConsumer({**kafka_settings(node), "group.id": "other", "log_level": 0}) as worker:
        worker.subscribe(["misread"])
        eventually("the warning", lambda: any("group.id" in problem for problem in problems()))
