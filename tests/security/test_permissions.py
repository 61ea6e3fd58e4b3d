"""The operations that a caller may perform."""

import pytest

from tests.harness.clusters import cluster
from tests.harness.nodes import ADMIN
from tests.harness.rights import SHOP, grant

ALL = {"read", "write", "create", "delete", "delete_records", "alter", "describe", "describe_configs", "alter_configs"}


def allowed(node, login, *resources):
    """Each resource is a type, or a type and a name with a colon between them."""
    body = {"resources": [dict(zip(["resource_type", "name"], text.split(":"), strict=False)) for text in resources]}
    response = node.call("POST", "session/permissions", body, login=login)
    return [set(resource["operations"]) for resource in response["resources"]]


def test_everything_is_allowed_without_logins(node):
    assert allowed(node, None, "cluster", "topic:absent", "group", "cluster") == [ALL] * 4
    assert allowed(node, None) == []
    for resources, status in [([{"resource_type": "cluster"}] * 1001, 422), ([{"resource_type": "node"}], 400)]:
        assert node.failure("POST", "session/permissions", {"resources": resources})[0] == status


def test_a_user_gets_its_own_rights_and_causes_no_denial(tmp_path):
    with cluster(tmp_path, logins=True) as [node]:
        node.call("PUT", "users/shop", {"password": SHOP[1]})
        grant(node, "all", "topic", "*", user="other")
        assert allowed(node, SHOP, "cluster", "topic", "topic:orders") == [set()] * 3
        assert allowed(node, ADMIN, "cluster", "topic:orders") == [ALL] * 2
        grant(node, "create", "topic", "shop", pattern="prefixed")
        grant(node, "create", "topic", "shop", permission="deny")
        grant(node, "read", "group", "billing", user="*")
        grant(node, "write", "topic", "orders", host="192.0.2.1")
        assert allowed(node, SHOP, "topic", "topic:shop-1", "topic:shop", "topic:orders") == [{"create"}] * 2 + [set()] * 2
        assert allowed(node, SHOP, "group", "group:billing", "group:other") == [{"read", "describe"}] * 2 + [set()]
        grant(node, "delete", "cluster")
        assert allowed(node, SHOP, "topic:orders") == [{"delete"}]
        assert node.send("POST", "/v1/session/permissions", {"resources": []}, login=None).status == 401
        node.create("orders")
        assert node.send("GET", "/v1/topics/orders", login=SHOP).status == 403
        assert {line["request"] for line in node.audited(principal="User:shop", outcome="denied")} == {"getTopic"}


@pytest.mark.parametrize(("mode", "on_protected"), [("log", ALL), ("allow-if-none", {"create", "delete"})])
def test_the_acl_mode_applies(tmp_path, mode, on_protected):
    with cluster(tmp_path, logins=True, flags=["--acl-mode", mode]) as [node]:
        node.call("PUT", "users/shop", {"password": SHOP[1]})
        grant(node, "read", "topic", "protected", user="other")
        assert allowed(node, SHOP, "topic:protected", "topic:open", "topic") == [on_protected, ALL, ALL]
