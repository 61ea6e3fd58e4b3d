"""Who may use the API: by the settings, by the site of a page, and by logins and ACLs."""

import json

import pytest

from tests.harness.clusters import cluster, known_to_all
from tests.harness.records import next_records, values
from tests.harness.waiting import eventually


def is_on(node):
    api, page = node.send("GET", "/v1/topics"), node.send("GET", "/").body
    assert (api.status, b"--http-api true" in page) in [(200, False), (404, True)]
    return api.status == 200


def test_an_upgrade_exposes_nothing(tmp_path):
    with cluster(tmp_path) as [node]:
        assert is_on(node) and "(console, API" in node.log()
        node.kill()
        assert not is_on(node.start("--http-api", "false").ready())
        node.kill()
        # As in a directory of an earlier version.
        (node.directory / "data/http-api").unlink()
        assert not is_on(node.start().ready())
        node.kill()
        assert is_on(node.start("--http-api", "true").ready())


@pytest.mark.parametrize(
    ("headers", "is_allowed"),
    [
        ({"Host": "localhost:1"}, True),
        ({"Host": "[::1]:1"}, True),
        ({"Host": "broker.TEST"}, True),
        ({"Host": "localhost:1", "Origin": "http://localhost:1"}, True),
        ({"Origin": "https://shop.test", "Sec-Fetch-Site": "cross-site"}, True),
        ({"Host": "rebound.test", "Origin": "http://rebound.test", "Sec-Fetch-Site": "same-origin"}, False),
        ({"Host": "localhost.other.test"}, False),
        ({"Host": "localhost:1", "Origin": "http://localhost:2"}, False),
        ({"Origin": "null"}, False),
        ({"Sec-Fetch-Site": "cross-site"}, False),
        ({"Sec-Fetch-Site": "same-site"}, False),
    ],
)
def test_pages_of_other_sites_can_neither_read_nor_write(node, headers, is_allowed):
    for method, path in [("POST", "/v1/topics/sites/records"), ("GET", "/v1/topics")]:
        response = node.send(method, path, b"", headers)
        assert response.status == (200 if is_allowed else 403)
        assert response.getheader("Access-Control-Allow-Origin") == ("https://shop.test" if "shop" in str(headers) else None)
    assert [node.send("GET", path, None, headers).status for path in ("/livez", "/readyz")] == [200] * 2


def test_metrics_are_not_served_under_a_name_that_a_site_can_own(node) -> None:
    for host in ["10.0.0.1:8080", "broker.test", "node1:8080", "host.docker.internal", "a.b.svc", "a.b.svc.cluster.local."]:
        assert node.send("GET", "/metrics", None, {"Host": host}).status == 200, host
    for host in ["rebound.test:8080", "rebound.test.", "svc.rebound.test"]:
        response = node.send("GET", "/metrics", None, {"Host": host, "Authorization": "Basic YTpi"})
        assert response.status == 403 and b"--http-hosts" in response.body, host


def test_acls_apply_on_every_node_and_to_open_streams(tmp_path):
    with cluster(tmp_path, 3, logins=True) as nodes:
        admin, shop = nodes[0], ("shop", "pässword: 1")
        path, rule = admin.create("orders"), {"principal": "User:shop", "resource_type": "topic", "name": "orders"}
        admin.create("secret")
        admin.call("PUT", "users/shop", {"password": shop[1]})
        admin.call("POST", "acls", {**rule, "operation": "read"})
        known_to_all(nodes, "secret")
        for node in nodes:
            eventually("the ACL", lambda node=node: node.send("GET", f"/v1/{path}", login=shop).status == 200)
            assert [node.failure("GET", "topics", login=it)[0] for it in (None, ("shop", "wrong"))] == [401, 401]
            assert [it["name"] for it in node.get("topics", login=shop)["topics"]] == ["orders"]
            denied = [
                ("POST", path),
                ("DELETE", "topics/orders"),
                ("GET", "topics/secret/records"),
                ("GET", "topics/missing/records"),
            ]
            denied += [
                ("GET", it) for it in ("cluster", "cluster/history", "nodes", "moves", "users", "acls", "groups/g/offsets")
            ]
            assert [node.failure(*it, login=shop)[0] for it in denied] == [403] * len(denied)
        assert admin.get("acls/explanation", operation="describe", **rule)["acl"]["operation"] == "read"
        streams = [node.events(path, login=shop) for node in nodes]
        for value in ("first", "shared"):
            admin.call("POST", path, value.encode())
            assert [values(next_records(it, 1)) for it in streams] == [[value]] * 3
        admin.call("DELETE", "acls", operation="read", **rule)
        for node in nodes:
            eventually("the deletion", lambda node=node: node.send("GET", f"/v1/{path}", login=shop).status == 403)
        admin.call("POST", path, b"hidden")
        assert [[json.loads(it["data"]).get("status") for it in stream if "data" in it] for stream in streams] == [[403]] * 3
        admin.call("DELETE", "users/shop", delete_acls="true")
        assert admin.failure("GET", "topics", login=shop)[0] == 401


@pytest.mark.long
def test_a_stream_ends_after_a_change_of_its_password(tmp_path):
    with cluster(tmp_path, logins=True) as [node]:
        node.call("PUT", "users/reader", {"password": "p"})
        node.call("POST", "acls", {"principal": "User:*", "operation": "read", "resource_type": "topic", "name": "*"})
        stream = node.events(node.create("t"), login=("reader", "p"))
        node.call("PUT", "users/reader", {"password": "another"})
        assert json.loads(list(stream)[-1]["data"])["status"] == 401
