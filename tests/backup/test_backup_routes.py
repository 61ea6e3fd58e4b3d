"""The routes of the backup and of restores."""

import json
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.harness.backups import Backup, use_s3, write_point
from tests.harness.clusters import cluster, known_to_all, metadata_leader
from tests.harness.faulty_s3 import LOSE_RESPONSE, error, faulty_s3
from tests.harness.nodes import ADMIN
from tests.harness.records import values
from tests.harness.rights import user_with
from tests.harness.waiting import eventually


@pytest.fixture(scope="module")
def secured(tmp_path_factory):
    directory = tmp_path_factory.mktemp("backup-routes")
    with cluster(directory, flags=Backup(directory, encrypted=True).flags(), logins=True) as [node]:
        yield node


@pytest.fixture
def store(monkeypatch):
    with faulty_s3() as server:
        use_s3(monkeypatch, server.server_port)
        yield server


def restored(node, topic):
    return eventually("the restore", lambda: (restore := node.get(f"restores/{topic}"))["restored"] and restore)


def all_points(node, limit):
    page = node.get("backup/points", limit=limit)
    points = page["points"]
    while page["next"]:
        page = node.get("backup/points", limit=limit, before=page["next"])
        assert 0 < len(page["points"]) <= limit
        points += page["points"]
    return points


def test_without_a_backup_the_routes_say_how_to_get_one(node):
    state = node.get("backup")
    assert (state["backup"], state["healthy"], state["problems"]) == (None, False, [])
    for method, path, body in [
        ("GET", "backup/points", None),
        ("POST", "backup/points", None),
        ("POST", "restores", {"source": "x"}),
    ]:
        response = node.send(method, f"/v1/{path}", body)
        assert response.status == 422 and "--backup" in response.data["detail"]


def test_the_state_is_that_of_the_command(secured, monkeypatch):
    monkeypatch.setenv("LAMINARMQ_PASSWORD", ADMIN[1])
    secured.create("scratch", configs={"backup.enable": False})
    point = write_point(secured)
    state = secured.get("backup")
    printed = json.loads(secured.run("backup", "status", "--json", "--user", ADMIN[0], "--security", "sasl_plaintext").stdout)
    assert state["healthy"] and state["backup"]["last_point"] == point
    assert state["backup"]["excluded_topics"] == {"count": 1, "names": ["scratch"]}
    for name in state["backup"].keys() - {"age_ms", "stored_bytes"}:
        assert state["backup"][name] == printed[name], name
    secured.audited(request="CreateRestorePoint", principal="User:admin", outcome="allowed")


def test_a_restore_uses_the_planned_point_and_its_expiry_is_resumed(secured):
    path = secured.create("orders", 2)
    secured.append(path, [{"value": "first", "partition": 0}])
    first = write_point(secured)
    plan = secured.call("POST", "restores", {"source": "orders", "topic": "copy", "dry_run": True})
    assert (plan["point"], plan["partitions"], plan["warnings"]) == (first["point"], 2, [])
    assert secured.failure("GET", "restores/copy") == (404, "unknown_restore")
    secured.append(path, [{"value": "second", "partition": 0}])
    write_point(secured)

    secured.call("POST", "restores", {name: plan[name] for name in ["source", "topic", "history", "point"]})
    assert restored(secured, "copy")["progress"]["copied_partitions"] == 2
    assert values(secured.read("topics/copy/records", offset="start")) == ["first"]
    secured.audited(request="RestoreTopic", detail="topic=orders as=copy dry_run=false")
    at_time = {"source": "orders", "topic": "other", "at_ms": first["time_ms"], "dry_run": True}
    assert secured.call("POST", "restores", at_time)["point"] == first["point"]

    secured.call("DELETE", "topics/orders")
    write_point(secured)
    secured.call("POST", "restores", {"source": "orders"})
    restored(secured, "orders")
    assert values(secured.read(path, offset="start")) == ["first", "second"]
    assert [restore["topic"] for restore in secured.get("restores")["restores"]] == ["orders", "copy"]
    for topic in "orders", "copy":
        assert topic in secured.get("backup")["suspended_topics"]["names"]
        secured.call("PATCH", f"topics/{topic}/configs", {"expiry.suspended": None})
    assert secured.get("restores") == {"restores": [], "total": 0}


def test_mistakes_are_rejected(secured):
    secured.create("present")
    for body in [
        {"source": "present"},
        {"source": "never"},
        {"source": "present", "topic": "no name"},
        {"source": "present", "topic": "new", "point": 1, "at_ms": 1},
        {"source": "present", "topic": "new", "point": 2**64 - 1},
        {"source": "present", "topic": "new", "history": "../other"},
    ]:
        assert secured.failure("POST", "restores", body) == (422, "invalid_request"), body
    assert secured.failure("POST", "backup/points", ticket="x") == (422, "invalid_request")
    for query in [{"before": 0}, {"before": 1}, {"history": "0" * 16}]:
        assert secured.get("backup/points", **query)["points"] == []


def test_each_route_needs_the_right_of_its_command_and_hides_topics(secured):
    for topic in "shown", "hidden":
        secured.create(topic)
    write_point(secured)
    for topic in "shown", "hidden":
        secured.call("DELETE", f"topics/{topic}")
    write_point(secured)
    secured.call("POST", "restores", {"source": "hidden", "topic": "hidden-copy"})
    restored(secured, "hidden-copy")
    stranger = user_with(secured, "stranger")
    viewer = user_with(secured, "viewer", ("describe", "cluster", "kafka-cluster"))
    operator = user_with(secured, "operator", ("alter", "cluster", "kafka-cluster"), ("describe", "topic", "shown"))
    for method, path, body, statuses in [
        ("GET", "backup", None, [403, 200, 200]),
        ("GET", "restores", None, [403, 200, 200]),
        ("GET", "backup/points", None, [403, 403, 200]),
        ("POST", "backup/points", None, [403, 403, 200]),
        ("POST", "restores", {"source": "shown", "dry_run": True}, [403, 403, 200]),
        ("GET", "restores/absent", None, [403, 403, 404]),
    ]:
        responses = [secured.send(method, f"/v1/{path}", body, login=user) for user in (stranger, viewer, operator)]
        assert [response.status for response in responses] == statuses, path
        assert not any(b"hidden" in response.body for response in responses), path
    points = secured.get("backup/points", login=operator)["points"]
    assert [name for point in points for name in point["deleted_topics"]] == ["shown"]
    secured.audited(request="RestoreTopic", principal="User:operator")
    secured.audited(request="listPoints", principal="User:viewer", outcome="denied")
    assert not secured.audit_lines(request="listPoints", principal="User:operator")
    secured.call("DELETE", "topics/hidden-copy")


def test_pages_have_each_point_once_and_mark_kept_and_damaged_ones(tmp_path):
    backup = Backup(tmp_path)
    with cluster(tmp_path, flags=backup.flags()) as [node]:
        newest = [write_point(node) for _ in range(12)][-1]["point"]
        backup.run("backup", "keep", "--point", 2)
        assert [point["point"] for point in all_points(node, 3)] == list(range(newest, 0, -1))
        objects = backup.objects("points")
        objects[-1].write_bytes(b"")
        for missing in objects[2:-2]:
            missing.unlink()
        points = all_points(node, 2)
        assert [(point["point"], point["state"], point["kept"]) for point in points] == [
            (newest, "damaged", False),
            (newest - 1, "complete", False),
            (2, "complete", True),
            (1, "complete", False),
        ]
        assert "altered or truncated" in points[0]["damage"]


@pytest.mark.slow
def test_a_page_reads_few_of_10_000_points_and_a_failure_is_named(tmp_path, store):
    with cluster(tmp_path, flags=Backup(tmp_path, url="s3://bucket/prefix").flags()) as [node]:
        write_point(node)
        other = "00000000000000ab"
        with store.lock:
            store.objects.update({f"prefix/{other}/points/{number:012}": b"damaged" for number in range(1, 10_001)})
        page = node.get("backup/points", history=other, before=5000, limit=1000)
        assert [point["point"] for point in page["points"]] == list(range(4999, 4899, -1)) and page["next"] == 4900
        assert len({key for _, key in store.requests if other in key}) == 100

        store.fault = lambda *_: error(404, "NoSuchBucket")
        assert node.failure("GET", "backup/points") == (503, "unavailable")
        assert node.failure("POST", "backup/points") == (409, "point_failed")
        state = node.get("backup")
        assert not state["healthy"] and "the bucket does not exist" in state["backup"]["last_error"]


@pytest.mark.long
def test_a_store_that_hangs_ends_the_requests_and_blocks_no_other(tmp_path, store):
    released = threading.Event()
    with cluster(tmp_path, flags=Backup(tmp_path, url="s3://bucket/prefix").flags()) as [node], ThreadPoolExecutor(32) as pool:
        node.create("t")
        write_point(node)
        store.fault = lambda *_: released.wait() and LOSE_RESPONSE
        try:
            lists = [pool.submit(node.failure, "GET", "backup/points") for _ in range(20)]
            plan = pool.submit(node.failure, "POST", "restores", {"source": "t", "topic": "copy", "dry_run": True})
            ticket = node.call("POST", "backup/points")["ticket"]
            assert node.get("backup")["backup"]
            assert {listed.result() for listed in lists} == {(503, "unavailable")}
            assert plan.result() == (504, "request_timed_out")
        finally:
            store.fault = lambda *_: None
            released.set()
        eventually("the point", lambda: node.call("POST", "backup/points", ticket=ticket)["point"])


def test_each_of_three_nodes_serves_the_routes(tmp_path):
    with cluster(tmp_path, 3, flags=Backup(tmp_path).flags()) as nodes:
        nodes[0].append(nodes[0].create("t"), [{"value": "v"}])
        for number, node in enumerate(nodes):
            point = write_point(node)["point"]
            assert point in [listed["point"] for listed in node.get("backup/points")["points"]]
            node.call("POST", "restores", {"source": "t", "topic": f"copy-{number}"})
            known_to_all(nodes, f"copy-{number}")
            restored(nodes[number - 1], f"copy-{number}")
            assert values(node.read(f"topics/copy-{number}/records", offset="start")) == ["v"]
        nodes[2].kill()
        state = nodes[0].get("backup")
        assert state["silent_nodes"] == [3] and state["backup"]["last_point"]


@pytest.mark.slow
@pytest.mark.parametrize("role", ["leader", "follower"])
def test_the_backup_is_not_healthy_without_a_quorum(tmp_path, role):
    with cluster(tmp_path, 3, Backup(tmp_path).flags()) as nodes:
        write_point(nodes[0])
        leader = metadata_leader(nodes) - 1
        survivor = nodes[leader if role == "leader" else leader - 1]
        for node in nodes:
            if node is not survivor:
                node.kill()
        eventually("the cause", lambda: "most nodes are down" in (survivor.get("backup")["backup"]["last_error"] or ""))
        state = survivor.get("backup")
        assert "leads the metadata" in state["problems"][0]["summary"]
        assert not state["healthy"]
        assert "most nodes are down" in survivor.run("backup", "status", status=1).stdout
