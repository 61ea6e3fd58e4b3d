"""The users of a JAAS line log in on the nodes that have that line, and end with it."""

from pathlib import Path

import pytest

from tests.harness.clusters import healthy
from tests.harness.nodes import Node, supervised, wait_for_log
from tests.harness.programs import BINARY
from tests.harness.waiting import eventually

MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule required"


def start(node: Node, **users: str) -> Node:
    """Stops the node if it runs. Without users, it has no JAAS line."""
    if node.process:
        node.stop()
    variables = {"KAFKA_LISTENERS": f"SASL_PLAINTEXT://{node.kafka}", "KAFKA_LOG_DIRS": node.directory / "data"}
    if users:
        line = " ".join(f'user_{name}="{password}"' for name, password in users.items())
        variables["KAFKA_SASL_JAAS_CONFIG"] = f"{MODULE} {line};"
    node.login = ("alice", "a")
    node.start_with(["--kafka-env", *node.flags], variables)
    return node


def logs_in(node: Node, name: str, password: str) -> bool:
    return {200: True, 401: False}[node.send("GET", "/v1/session", login=(name, password)).status]


def begin_session(node: Node, name: str, password: str) -> dict[str, str]:
    return {"Cookie": node.send("POST", "/v1/session", login=(name, password)).getheader("Set-Cookie").split(";")[0]}


def is_valid(node: Node, cookie: dict[str, str]) -> bool:
    return {200: True, 401: False}[node.send("GET", "/v1/session", None, cookie, login=None).status]


def test_a_user_ends_with_its_line_and_other_users_stay(tmp_path: Path) -> None:
    node = Node(tmp_path / "node")
    with supervised(node):
        start(node, alice="a", bob="b", admin="c").ready()
        node.call("PUT", "users/carol", {"password": "created"})
        of_alice, of_bob = begin_session(node, "alice", "a"), begin_session(node, "bob", "b")

        start(node, alice="a").ready()
        assert not logs_in(node, "bob", "b") and not logs_in(node, "admin", "c")
        assert is_valid(node, of_alice) and not is_valid(node, of_bob)
        assert [user["name"] for user in node.get("users")["users"]] == ["alice", "carol"]
        wait_for_log(node, "deleted a user.*bob")

        start(node, alice="changed", bob="b").ready()
        assert logs_in(node, "alice", "changed") and not logs_in(node, "alice", "a") and logs_in(node, "bob", "b")
        assert not is_valid(node, of_alice) and not is_valid(node, of_bob)

        start(node).ready()
        assert not logs_in(node, "alice", "changed") and logs_in(node, "carol", "created")


def test_a_user_of_an_earlier_release_ends_with_its_line_after_the_upgrade(tmp_path: Path, old_binary: str) -> None:
    node = Node(tmp_path / "node", binary=old_binary)
    with supervised(node):
        start(node, alice="a", bob="b").ready()
        node.binary = BINARY
        assert logs_in(start(node, alice="a", bob="b").ready(), "bob", "b")
        assert not logs_in(start(node, alice="a").ready(), "bob", "b")
        wait_for_log(node, "deleted a user.*bob")
        node.binary = old_binary
        assert logs_in(start(node, alice="a").ready(), "alice", "a") and not logs_in(node, "bob", "b")


@pytest.mark.slow
def test_each_node_follows_its_own_line(tmp_path: Path) -> None:
    nodes = [Node(tmp_path / str(number)) for number in (1, 2, 3)]
    members = ",".join(f"{number}@{node.peer}" for number, node in enumerate(nodes, 1))
    (tmp_path / "secret").write_text("the nodes of this test share this secret")
    old, new = {"alice": "a", "bob": "b", "shop": "old"}, {"alice": "a", "carol": "c", "shop": "new"}

    def follows(lines: list[dict[str, str]]) -> bool:
        logins = {*old.items(), *new.items()}
        pairs = zip(nodes, lines, strict=True)
        return all(logs_in(node, *login) == (login in line.items()) for node, line in pairs for login in logins)

    with supervised(*nodes):
        for number, node in enumerate(nodes, 1):
            node.flags = ["--cluster", members, "--node-id", str(number), "--cluster-secret-file", tmp_path / "secret"]
            node.flags += ["--failed-logins", "10000"]
            start(node, **old)
        healthy([node.ready() for node in nodes])
        cookie = begin_session(nodes[0], "alice", "a")
        lines = [old, old, old]
        # The second node restarts once with its old line, and the third once with none.
        for index, line in (0, new), (1, old), (2, {}), (1, new), (2, new):
            lines[index] = line
            start(nodes[index], **line).ready()
            assert follows(lines)
        assert all(is_valid(node, cookie) for node in nodes)
        eventually("the deletion", lambda: any("deleted a user" in node.log() for node in nodes))
