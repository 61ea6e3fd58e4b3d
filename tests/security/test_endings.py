"""Crosses each way to read or write with each way in which a right ends, at the leader and at a node that relays."""

import re
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import pytest

from tests.harness import wire
from tests.harness.clusters import cluster, known_to_all
from tests.harness.credentials import Certificate, Provider, key_set, oauth_flags
from tests.harness.marks import slow
from tests.harness.programs import ROOT
from tests.harness.registry import Registry
from tests.harness.waiting import eventually
from tests.security import ways

# Seconds until a login expires. If the machine needs longer to begin all ways, the test starts again with the next one.
LIFETIMES = (3, 8, 20)


@pytest.fixture(scope="module")
def with_sasl(tmp_path_factory):
    directory, provider = tmp_path_factory.mktemp("sasl"), Provider()
    (directory / "keys").write_text(key_set(provider))
    with cluster(directory, 2, [*oauth_flags(directory / "keys"), "--failed-logins", "10000"], logins=True) as nodes:
        yield nodes, provider


@pytest.fixture(scope="module")
def with_certificates(tmp_path_factory):
    root = Certificate(tmp_path_factory.mktemp("certificates"), "root")
    flags = root.issue("broker").server_flags() + root.login_flags()
    with cluster(root.directory, 2, flags, certificate=root.issue("admin").context()) as nodes:
        yield nodes, root


@dataclass
class Client:
    """Each has a user of its own, by which its lines in the audit log are found."""

    node: object
    user: str
    names: dict
    way: object
    login: object = None
    steps: object = None

    def name(self, text):
        return text.format_map(self.names)

    def audited(self, **fields):
        return self.node.audited(principal=f"User:{self.user}", **fields)

    def wait_for_login(self):
        self.audited(request="Login", outcome="allowed")

    def begin(self):
        self.steps = self.way(self)
        next(self.steps)


def status_of(attempt):
    try:
        return attempt()
    except ways.CLOSINGS:
        return ways.CLOSED


def in_parallel(function, items):
    with ThreadPoolExecutor(8) as pool:
        return list(pool.map(function, items))


class Ending:
    """Two topics that only the first node has, a client for each way and node, and the end of their right."""

    def __init__(self, nodes, issuer, lifetime):
        self.nodes, self.admin, self.issuer = nodes, nodes[0], issuer
        self.prefix = f"{type(self).__name__}{lifetime}"
        self.rule = {
            "principal": "User:*",
            "operation": "all",
            "resource_type": "topic",
            "pattern": "prefixed",
            "name": self.prefix,
        }
        self.admin.call("POST", "acls", self.rule)
        self.names = {it: self.create(f"{self.prefix}.{it}") for it in ("in", "out")}
        self.names["id"] = Registry(self.admin).register(self.names["out"] + "-value", "long")
        self.names["workers"] = f"{self.prefix}.workers"
        self.admin.call("POST", "acls", self.rule | {"resource_type": "group", "name": self.names["workers"]})
        self.write(b"early")
        pairs = [(nodes[0], way) for row in ways.KAFKA.values() for way in row]
        pairs += [(node, way) for row in (ways.HTTP | ways.REGISTRY).values() for way in row for node in nodes]
        self.clients = [
            Client(node, f"{way.__name__}-{at}-{self.prefix}", self.names, way) for at, (node, way) in enumerate(pairs)
        ]
        self.expires = int(time.time()) + lifetime

    def create(self, topic):
        self.admin.create(topic, replication_factor=1)
        self.admin.call("PUT", f"topics/{topic}/partitions/0/move", {"to": [1]})
        known_to_all(self.nodes, topic)
        eventually("the move", lambda: not self.admin.get("moves")["moves"])
        return topic

    def write(self, value):
        self.admin.call("POST", f"topics/{self.names['out']}/records", value)

    def written(self):
        return self.admin.read(f"topics/{self.names['in']}/records")

    def on_all_nodes(self, path):
        """Waits until all nodes have the changes of the first one."""
        eventually(path, lambda: all(node.get(path) == self.admin.get(path) for node in self.nodes))

    def begin(self):
        """Returns whether all ways have begun in time."""
        for client in self.clients:
            client.login = self.login_of(client.user)
        self.on_all_nodes("users")
        in_parallel(Client.begin, self.clients)
        return True

    def login_of(self, user):
        self.admin.call("PUT", f"users/{user}", {"password": user})
        return user, user

    def expected_status(self, client):
        return ways.CLOSED if any(client.way in row for row in ways.KAFKA.values()) else 401

    def check_audit(self, client):
        if client.way in ways.LASTING:
            client.audited(request="Login", outcome="ended", detail=self.detail)
        else:
            client.node.audited(request="Login", outcome="denied", listener="http", **self.rejection(client))


class AclRemoved(Ending):
    def end(self):
        for acl in self.admin.get("acls")["acls"]:
            if acl["resource_type"] == "topic":
                self.admin.call("DELETE", "acls", **acl)
        self.on_all_nodes("acls")

    def expected_status(self, _client):
        return 403

    def check_audit(self, client):
        denial = client.audited(outcome="denied")[0]
        assert denial["request"] and denial["resource"].startswith("Topic:")


class UserDeleted(Ending):
    detail = "user deleted"

    def end(self):
        for client in self.clients:
            self.admin.call("DELETE", f"users/{client.user}", delete_acls="false")
        self.on_all_nodes("users")

    def rejection(self, client):
        return {"claimed_user": client.user, "detail": "unknown user"}


class Expiry(Ending):
    detail = "expired"

    def begin(self):
        try:
            return super().begin()
        except Exception:
            if time.time() < self.expires:
                raise
            return False

    def end(self):
        # A certificate is valid until the end of its last second.
        eventually("the expiry", lambda: time.time() > self.expires + 1.5)


class TokenExpired(Expiry):
    def login_of(self, user):
        return self.issuer.token(user, self.expires)

    def rejection(self, _client):
        return {"detail": "the token has expired"}


class CertificateExpired(Expiry):
    def login_of(self, user):
        return self.issuer.issue(user, self.expires).context()

    def expected_status(self, client):
        return super().expected_status(client) if client.way in ways.LASTING else ways.CLOSED

    def rejection(self, client):
        return {"claimed_user": f"CN={client.user}"}


def check_other_operations(client, expected):
    def send(method, path, content=None):
        response = client.node.send(method, client.name(path), content, login=client.login)
        assert "{out}" in path or client.names["out"].encode() not in response.body
        return response.status

    rows = {name: ("GET", path) for name, path in ways.LISTINGS.items()} | ways.ADMINISTRATION
    statuses = in_parallel(lambda row: status_of(lambda: send(*row)), rows.values())
    wanted = {name: 200 if name in ways.LISTINGS and expected == 403 else expected for name in rows}
    assert dict(zip(rows, statuses, strict=True)) == wanted


@pytest.mark.parametrize("kind", [AclRemoved, slow(UserDeleted), slow(TokenExpired), slow(CertificateExpired)])
def test_no_way_outlasts_the_end_of_its_right(request, kind):
    nodes, issuer = request.getfixturevalue("with_certificates" if kind is CertificateExpired else "with_sasl")
    attempts = (kind(nodes, issuer, lifetime) for lifetime in LIFETIMES)
    ending = next(it for it in attempts if it.begin())
    written = ending.written()

    ending.end()
    ending.write(b"late")

    statuses = dict(in_parallel(lambda it: (it.user, status_of(it.steps.__next__)), ending.clients))
    assert statuses == {it.user: ending.expected_status(it) for it in ending.clients}
    assert written and ending.written() == written
    for client in ending.clients:
        client.wait_for_login()
        ending.check_audit(client)
    for client in ending.clients[-len(nodes) :]:
        check_other_operations(client, ending.expected_status(client))


def test_each_operation_has_its_row(node):
    paths = node.send("GET", "/openapi.json").data["paths"]
    of_api = {operation["operationId"] for methods in paths.values() for operation in methods.values()}
    router = (ROOT / "crates/broker/laminarmq-broker-http/src/api/registry/mod.rs").read_text()
    of_registry = set(re.findall(r"(\w+::\w+)\(\s*call\b", router))
    assert of_api | of_registry == {*ways.HTTP, *ways.REGISTRY, *ways.LISTINGS, *ways.ADMINISTRATION, *ways.SESSIONS}
    assert wire.Connection(node, None).apis() == {*ways.KAFKA, *ways.KAFKA_OTHERS}
