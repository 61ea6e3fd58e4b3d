"""Topics, groups, nodes and health."""

from confluent_kafka import Consumer

from tests.harness.clusters import known_to_all
from tests.harness.records import values
from tests.harness.waiting import eventually


def test_topics_are_listed_in_pages_with_their_sizes(trio):
    for name in "cab":
        trio[0].append(trio[0].create(f"Listed-{name}", 3), [{"key": it, "value": 1} for it in range(10)])
    known_to_all(trio, "Listed-b")
    first = trio[1].get("topics", search="listed", limit=2)
    assert ([it["name"] for it in first["topics"]], first["total"]) == (["Listed-a", "Listed-b"], 3)
    eventually(
        "the sizes",
        lambda: [it["records"] for it in trio[1].get("topics", search="listed", after=first["next"])["topics"]] == [10],
    )
    assert sum(it["end_offset"] for it in trio[2].get("topics/Listed-a")["partition_states"]) == 10
    assert trio[0].failure("POST", "topics", {"name": "Listed-a"}) == (409, "topic_already_exists")


def test_configs_are_set_and_reset(node):
    def own():
        return {
            it["name"]: it["value"]
            for it in node.get("topics/configured/configs")["configs"]
            if it["is_set"] and it["documentation"]
        }

    path = node.create("configured", configs={"max.message.bytes": 200})
    assert node.failure("POST", path, b"x" * 200) == (413, "message_too_large")
    node.call("PATCH", "topics/configured/configs", {"max.message.bytes": None, "segment.ms": "7200000"})
    assert own()["segment.ms"] == "7200000" and "max.message.bytes" not in own()
    assert node.failure("PATCH", "topics/configured/configs", {"retension.ms": 1}) == (422, "invalid_config")


def test_offsets_are_committed_and_reset_unless_the_group_has_members(trio):
    path, group = trio[0].create("consumed"), "groups/a%2Fb%20%2B%26"
    trio[0].append(path, [{"value": it} for it in range(10)])
    known_to_all(trio, "consumed")
    trio[1].call("POST", f"{group}/offsets", {"offsets": [{"topic": "consumed", "partition": 0, "offset": 8}]})
    assert values(trio[2].read(path, group="a/b +&")) == ["8", "9"]
    reset = {"topic": "consumed", "to": "-7"}
    assert trio[0].call("POST", f"{group}/reset", {**reset, "dry_run": True})["partitions"] == [
        {"partition": 0, "from": 8, "to": 3}
    ]
    assert trio[0].get(f"{group}/offsets")["offsets"][0]["offset"] == 8
    trio[2].call("POST", f"{group}/reset", reset)
    eventually(
        "the lag", lambda: [(it["name"], it["lag"]) for it in trio[1].get("groups", search="A/")["groups"]] == [("a/b +&", 7)]
    )
    consumer = Consumer(
        {"bootstrap.servers": trio[0].kafka, "group.id": "a/b +&", "group.protocol": "consumer", "enable.auto.commit": False}
    )
    consumer.subscribe(["consumed"])
    assert consumer.poll(30).value() == b"3"
    described = trio[0].get(group)
    assert [(it["member"], it["lag"]) for it in described["partitions"]] == [(described["members"][0]["id"], 7)]
    assert trio[0].failure("POST", f"{group}/reset", reset)[0] == trio[0].failure("DELETE", group)[0] == 409
    consumer.close()
    trio[1].call("DELETE", group)
    assert trio[0].failure("GET", group) == (404, "group_id_not_found")


def test_a_partition_moves(trio):
    path = trio[0].create("moved", replication_factor=1)
    trio[0].call("POST", path, b"kept")
    target = trio[0].get("topics/moved")["partition_states"][0]["replicas"][0] % 3 + 1
    eventually("the move", lambda: trio[0].send("PUT", "/v1/topics/moved/partitions/0/move", {"to": [target]}).status == 204)
    eventually("its end", lambda: trio[0].get("topics/moved")["partition_states"][0]["replicas"] == [target])
    assert values(trio[0].read(path)) == ["kept"]


def test_mistakes_get_problems(node):
    assert node.failure("GET", "nothing") == (404, "unknown_path")
    assert node.failure("PUT", "topics") == (405, "method_not_allowed")
    assert node.failure("GET", "topics/missing/records") == (404, "unknown_topic_or_partition")
    assert node.failure("POST", "topics/a%20b/records", b"") == (422, "invalid_request")
    assert '"ofset"' in node.send("GET", "/v1/topics/t/records?ofset=1").data["detail"]
    assert node.failure("GET", "topics/t/records?key=%ff") == (400, "malformed_request")
