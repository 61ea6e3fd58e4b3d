"""Quotas, denials and the audit log over HTTP, and settings that begin or end logins."""

import json
import re

import pytest

from tests.harness.clusters import cluster, healthy, known_to_all
from tests.harness.credentials import Certificate
from tests.harness.nodes import ADMIN
from tests.harness.records import next_records, values
from tests.harness.registry import Registry
from tests.harness.waiting import eventually


@pytest.fixture(scope="module")
def secured(tmp_path_factory):
    with cluster(tmp_path_factory.mktemp("secured"), logins=True) as [node]:
        yield node


@pytest.fixture(scope="module")
def pair(tmp_path_factory):
    with cluster(tmp_path_factory.mktemp("pair"), 2) as nodes:
        yield nodes


def run_as_admin(node, *words, status=0):
    return node.run(*words, "--command-config", node.directory / "data/security/operator.properties", status=status)


def topic_with_quota(nodes, name, *quota):
    """A node that knows the topic also knows the quota."""
    nodes[0].run("quota", "set", "--principal", "ANONYMOUS", *quota)
    path = nodes[0].create(name, partitions=2, replication_factor=1)
    known_to_all(nodes, name)
    return path


def assert_throttled(response):
    assert (response.status, response.data["code"]) == (429, "throttling_quota_exceeded")
    assert int(response.getheader("Retry-After")) > 60


def test_an_append_beyond_its_quota_stores_nothing(pair):
    path = topic_with_quota(pair, "appends", "--produce", "1KB", "--consume", "1GB")
    for node in pair:
        node.append(path, [{"partition": it, "value": "x" * 400_000} for it in (0, 1)])
        for target in (f"{path}?partition=0", f"{path}?partition=1", "topics/missing/records"):
            assert_throttled(node.send("POST", f"/v1/{target}", b"x"))
    assert len(pair[0].read(path)) == 4 and pair[0].failure("GET", "topics/missing")[0] == 404


def test_pages_and_streams_share_the_quota_for_reads(pair):
    path = topic_with_quota(pair, "reads", "--produce", "1GB", "--consume", "1KB")
    stream = pair[0].events(path, partition=0)
    for size in (1, 400_000):
        pair[0].call("POST", path, b"x" * size, partition=0)
        assert values(next_records(stream, 1)) == ["x" * size]
    assert pair[1].get(path, contains="y", partition=0)["records"] == []
    for node in pair:
        for target in (path, f"{path}?order=newest", "topics/reads/partitions/0/records/0/value"):
            assert_throttled(node.send("GET", f"/v1/{target}"))


def test_the_registry_counts_against_the_quota_for_requests(tmp_path):
    with cluster(tmp_path) as [node]:
        node.run("quota", "set", "--client-id", "laminarmq-http", "--request-percent", "0.000001")
        for path in ("/subjects", "/v1/topics"):
            responses = (node.send("GET", path) for _ in range(100))
            assert next(it for it in responses if it.status == 429).getheader("Retry-After")


DENIAL = {"principal": "User:shop", "permission": "deny", "operation": "read", "resource_type": "topic", "name": "pay"}


@pytest.mark.parametrize(
    ("change", "status"),
    [
        ({"name": "pay*"}, 422),
        ({"name": "*", "pattern": "prefixed"}, 422),
        ({"name": "orders,pay"}, 422),
        ({"name": "pay "}, 422),
        ({"principal": "User:CN=shop, O=Example"}, 422),
        ({"principal": "User:shop-*"}, 422),
        ({"principal": "User: shop"}, 422),
        ({"resource_type": "group", "operation": "write"}, 422),
        ({"name": "*"}, 204),
        ({"name": "google/type/date.proto"}, 204),
        ({"principal": "User:CN=shop,O=Example\\, Inc."}, 204),
        ({"name": "pay*", "permission": "allow"}, 204),
    ],
)
def test_a_denial_must_be_able_to_match(secured, change, status):
    response = secured.send("POST", "/v1/acls", DENIAL | change)
    assert response.status == status and (status == 204 or "can never match" in response.data["detail"])


def test_commands_reject_such_a_denial_and_report_stored_ones(secured):
    create = ["acl", "create", "--deny", "--principal", "till", "--operation", "read", "--topic", "orders,odd*"]
    for flags in ([], ["--dry-run"]):
        assert "topic `odd*` for `User:till` can never match" in run_as_admin(secured, *create, *flags, status=1).stderr
    assert "till" not in json.dumps(secured.get("acls"))

    # While a subject has the name, the denial matches.
    Registry(secured).register("odd*", "int")
    run_as_admin(secured, *create)
    Registry(secured).remove("odd*")
    assert [it["acl"]["name"] for it in secured.get("acls")["flaws"]] == ["odd*"]
    assert run_as_admin(secured, "acl", "list").stderr.count("can never match") == 1
    secured.restart()
    eventually("the warning", lambda: re.search(r"can never match.*odd\*", secured.log()))
    secured.call("DELETE", "acls", **DENIAL | {"principal": "User:till", "name": "odd*"})


def test_a_grant_reports_what_was_there(secured):
    def grant(**more):
        resources = [{"resource_type": "topic", "name": "pub*"}]
        result = secured.call("POST", "acls/grants", {"principal": "User:press", "resources": resources} | more)
        assert {(acl["name"], acl["pattern"]) for acl in result["created"] + result["existing"]} == {("pub", "prefixed")}
        return [[acl["operation"] for acl in result[part]] for part in ("created", "existing")]

    assert grant(operations=["write"], dry_run=True) == grant(operations=["write"]) == [["write"], []]
    create = ["acl", "create", "--principal", "press", "--produce", "--topic-prefix", "pub"]
    lines = run_as_admin(secured, *create, "--dry-run").stdout.splitlines()
    assert lines[0] == "would create 2 ACLs" and "already there: 1 ACL" in lines
    assert grant(produce=True) == [["create", "describe"], ["write"]]
    again = json.loads(run_as_admin(secured, *create, "--json").stdout)
    assert not again["created"] and again["existing"] == again["acls"] and len(again["acls"]) == 3

    idle = {"principal": "User:press", "produce": True, "resources": [{"resource_type": "group", "name": "g"}]}
    assert secured.send("POST", "/v1/acls/grants", idle).status == 422


def test_a_denial_of_a_subject_points_to_its_topic(secured):
    Registry(secured).register("my subject-value", "int")
    assert (
        "leave out `-key` or `-value`" in secured.send("POST", "/v1/acls", DENIAL | {"name": "my subject-value"}).data["detail"]
    )
    secured.call("POST", "acls", DENIAL | {"name": "my subject"})
    denial = ["acl", "create", "--deny", "--principal", "shop", "--operation", "all", "--topic", "pay-value"]
    assert "the rights of the topic `pay`" in run_as_admin(secured, *denial).stderr


def test_only_the_audit_log_names_the_subject_of_a_hidden_schema(secured):
    schema_id = Registry(secured).register("layoffs-value", "long")
    secured.call("PUT", "users/guest", {"password": "p"})
    for rest in ("", "/schema", "/subjects", "/versions"):
        response = secured.send("GET", f"/schemas/ids/{schema_id}{rest}", login=("guest", "p"))
        assert response.status == 403 and b"layoffs" not in response.body
    secured.audited(principal="User:guest", outcome="denied", detail="subject layoffs-value")


def test_changes_of_the_registry_are_audited_and_logins_are_summarized(secured):
    registry, logins = Registry(secured), secured.audited(request="Login", detail="Basic")
    [schema_id] = {registry.register("orders-value", "string") for _ in range(20)}
    registry.call("PUT", "mode/orders-value", {"mode": "READONLY"})
    registry.call("DELETE", "mode/orders-value")
    registry.remove("orders-value")
    registry.call("PUT", "config", {"compatibility": "FULL"})
    secured.audited(resource="Registry", detail='set {"compatibility":"FULL"}')
    assert [it["detail"] for it in secured.audit_lines(principal="User:admin", resource="Subject:orders-value")] == [
        f"register: version 1, id {schema_id}",
        'set {"mode":"READONLY"}',
        "reset mode",
        "soft delete: versions [1]",
        "permanent delete: versions [1]",
    ]
    assert len(secured.audit_lines(request="Login", detail="Basic")) < len(logins) + 10


@pytest.mark.slow
def test_clients_keep_working_while_their_cluster_is_secured(tmp_path):
    with cluster(tmp_path, 3) as nodes:
        path, shop = nodes[0].create("orders", partitions=3, replication_factor=1), ("shop", "p")
        schema_id = Registry(nodes[0]).register("orders-value", "long")
        (tmp_path / "token").write_text(nodes[0].run("cluster", "token").stdout)
        (tmp_path / "password").write_text(ADMIN[1])
        secure = ["--security", "sasl_plaintext", "--admin-password-file", tmp_path / "password"]

        def restart(node, flags, login):
            node.stop()
            node.start(*flags).ready()
            healthy(nodes)
            for it in nodes:
                it.append(path, [{"partition": number, "value": "x"} for number in range(3)], login=login)
                assert Registry(it, login).get(f"schemas/ids/{schema_id}")["schema"] == '"long"'

        for node in nodes:
            restart(node, [*secure, "--acl-mode", "log", "--open-http", "--join-token-file", tmp_path / "token"], None)
            for request in ("Login", "append", "SchemaRegistry"):
                node.audited(principal="User:ANONYMOUS", listener="http", request=request, outcome="would_be_denied")
            assert node.failure("GET", "topics", None, {"Host": "rebound.test"}) == (403, "foreign_site")
            assert node.failure("GET", "topics", login=("admin", "wrong"))[0] == 401
        nodes[0].call("PUT", "users/shop", {"password": shop[1]})
        nodes[0].call("POST", "acls", DENIAL | {"permission": "allow", "operation": "write", "name": "orders"})
        for node in nodes:
            node.login = ADMIN
        for node in nodes:
            restart(node, secure, shop)
            assert node.failure("GET", "topics", login=None)[0] == 401
            assert node.failure("GET", "nodes/3/clients", login=shop)[0] == 403
        assert len(nodes[0].read(path)) == 6 * 3 * 3


def test_logins_end_only_on_request(tmp_path):
    root = Certificate(tmp_path, "root")
    tls = root.issue("broker").server_flags()
    with cluster(tmp_path, flags=tls + root.login_flags(), certificate=root.issue("admin").context()) as [node]:
        assert node.send("GET", "/v1/topics", login=None).status == 401
        node.stop()
        node.flags = tls

        def starts(*flags):
            node.start(*flags)
            eventually("the start", lambda: node.process.poll() or node.send("GET", "/readyz").status == 200)
            node.process.terminate()
            return {0: True, 2: False}[node.process.wait()]

        assert not starts()
        assert re.search("--tls-client-ca .* or add --end-logins", node.log())
        assert not starts(*root.login_flags(), "--end-logins")
        assert starts("--end-logins") and starts()
        assert starts(*root.login_flags()) and not starts()
        assert not starts("--tls-client-ca", root.pem)
        assert "--tls-principal-rules DEFAULT" in node.log()
        assert starts("--tls-client-ca", root.pem, "--tls-principal-rules", "DEFAULT")

        # As an earlier version has written it.
        file = node.directory / "data/security/secured.json"
        fields = json.loads(file.read_text())
        del fields["login_listeners"], fields["crc32c"]
        file.write_text(json.dumps(fields))
        assert starts()
