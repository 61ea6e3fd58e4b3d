"""The first node comes up with an empty directory while the others are down."""

import contextlib
import shutil
from collections.abc import Iterator
from http.client import HTTPResponse
from pathlib import Path

import pytest

from tests.harness.clusters import cluster, healthy
from tests.harness.marks import long, slow
from tests.harness.nodes import ADMIN, LINES, Node, kafka_settings, reserved_port, supervised, wait_for_log
from tests.harness.waiting import eventually


def kinds(node: Node, part: str = "problems") -> list[str]:
    return [finding["kind"] for finding in node.get("cluster")[part]]


def values(node: Node, topic: str) -> list[str]:
    def read() -> list[str]:
        response = node.send("GET", f"/v1/topics/{topic}/records")
        return [record["value"] for record in response.data["records"]] if response.status == 200 else []

    return eventually(f"the records of {topic}", read)


def secure(node: Node, directory: Path) -> None:
    (directory / "password").write_text(ADMIN[1])
    node.flags += ["--security", "sasl_plaintext", "--admin-password-file", directory / "password"]
    node.login = ADMIN


def settings_file(node: Node) -> str:
    settings = node.directory / "client.properties"
    settings.write_text("".join(f"{name}={value}\n" for name, value in kafka_settings(node, node.login).items()))
    return str(settings)


def run(node: Node, *words: str, status: int | None = 0) -> str:
    return node.run(*words, "--command-config", settings_file(node), status=status).stdout


def token_flags(node: Node, directory: Path) -> list[str]:
    if not node.login:
        return []
    (directory / "token").write_text(run(node, "cluster", "token"))
    return ["--join-token-file", str(directory / "token")]


@contextlib.contextmanager
def after_power_cut(directory: Path, flags: tuple[str, ...] = (), logins: bool = False) -> Iterator[list[Node]]:
    """Three nodes that were joined through the first. All are down, and the directory of the first is now `unmounted`."""
    nodes = [Node(directory / str(number), flags) for number in (1, 2, 3)]
    with supervised(*nodes):
        for node in nodes:
            node.flags += ["--cluster-listen", node.peer]
            if logins:
                secure(node, directory)
            if node is not nodes[0]:
                node.flags += ["--join", nodes[0].peer, *token_flags(nodes[0], directory)]
            node.start().ready()
        eventually("three voters", lambda: "any one node may stop" in run(nodes[0], "cluster", "health", status=None))
        nodes[0].append(nodes[0].create("orders", replication_factor=3), [{"value": "old"}])
        healthy(nodes)
        for node in nodes:
            node.kill()
        (nodes[0].directory / "data").rename(directory / "unmounted")
        yield nodes


def begin_second_cluster(first: Node) -> None:
    first.start().ready()
    first.append(first.create("orders"), [{"value": "new"}])
    assert kinds(first) == []


def append_to_orders(node: Node) -> HTTPResponse:
    return node.send("POST", "/v1/topics/orders/records", {"value": "later"}, LINES)


def save_records(first: Node, member: Node) -> None:
    run(first, "topic", "copy", "orders", "saved", "--to-brokers", member.kafka, "--to-command-config", settings_file(member))
    assert values(member, "saved") == ["new"]


def rejoin(nodes: list[Node], directory: Path) -> None:
    first = nodes[0]
    first.kill()
    shutil.rmtree(first.directory / "data")
    first.start("--join", nodes[1].peer, *token_flags(nodes[1], directory)).ready()
    healthy(nodes)
    assert "new" not in values(first, "orders")
    assert values(first, "orders")[0] == "old"


@pytest.mark.parametrize("logins", [slow(False), slow(True)])
def test_majority_goes_on_and_the_step_of_health_works(tmp_path: Path, logins: bool) -> None:
    with after_power_cut(tmp_path, logins=logins) as nodes:
        first, second, third = nodes
        begin_second_cluster(first)
        # One node is enough, although it waits for a majority.
        second.start()
        eventually("the report", lambda: kinds(first) == ["second_cluster"])
        third.start().ready()
        assert values(second.ready(), "orders") == ["old"]
        assert first.send("GET", "/readyz").status == 200
        report = run(first, "cluster", "health", status=1)
        assert "begun a second cluster" in report and "confirm-new" in report
        assert "may have begun a second cluster" in append_to_orders(first).data["detail"]
        assert append_to_orders(second).status == 200, "an established node goes on"
        save_records(first, second)
        run(first, "cluster", "confirm-new")
        assert append_to_orders(first).status == 200
        rejoin(nodes, tmp_path)


@pytest.mark.slow
def test_first_node_that_is_secured_meanwhile_stops_no_other(tmp_path: Path) -> None:
    with after_power_cut(tmp_path) as nodes:
        first, second, third = nodes
        plain = list(first.flags)
        secure(first, tmp_path)
        begin_second_cluster(first)
        second.start()
        third.start()
        wait_for_log(second, "refused: this node belongs to another cluster")
        eventually("the report", lambda: kinds(first) == ["second_cluster"])
        assert values(second.ready(), "orders") == ["old"]

        first.stop()
        shutil.rmtree(first.directory / "data")
        (tmp_path / "unmounted").rename(first.directory / "data")
        first.flags, first.login = plain, None
        first.start().ready()
        healthy(nodes)


@pytest.mark.slow
def test_second_cluster_with_the_same_id_stops(tmp_path: Path) -> None:
    with after_power_cut(tmp_path, ("--cluster-id", "shop")) as nodes:
        first, second, third = nodes
        begin_second_cluster(first)
        second.start()
        third.start()
        assert first.process.wait(60) != 0
        wait_for_log(first, "has begun a second cluster with the same id")
        assert first.start().process.wait(60) != 0
        assert values(second.ready(), "orders") == ["old"]

        with reserved_port() as holder:
            flags = first.flags
            first.flags = ["--cluster-id", "shop", "--cluster-listen", f"127.0.0.1:{holder.getsockname()[1]}"]
            save_records(first.start().ready(), second)
            first.flags = flags
            rejoin(nodes, tmp_path)


@pytest.mark.parametrize("size, part", [long(1, "problems"), slow(3, "reminders")])
def test_report_ends_with_the_calls_of_a_stranger(tmp_path: Path, size: int, part: str) -> None:
    stranger = Node(tmp_path / "stranger")

    def open_port(nodes: list[Node]) -> None:
        nodes[0].flags += ["--cluster-listen", nodes[0].peer]

    with cluster(tmp_path, size, prepare=open_port) as nodes, supervised(stranger):
        stranger.start("--cluster", f"1@{nodes[0].peer},7@{stranger.peer}", "--node-id", "7", "--cluster-id", "other")
        eventually("the report", lambda: "second_cluster" in kinds(nodes[0], part))
        assert nodes[0].get("cluster")["healthy"] == (part == "reminders")
        stranger.kill()
        eventually("the end of the report", lambda: "second_cluster" not in kinds(nodes[0], part))
        healthy(nodes)
