"""The cookie of the console is valid on all nodes, and ends with its login."""

from pathlib import Path

import pytest

from tests.harness.clusters import cluster, healthy
from tests.harness.disks import fill, small_disk
from tests.harness.nodes import Node
from tests.harness.programs import BINARY
from tests.harness.waiting import eventually

SHOP = ("shop", "secret")


def with_cookie(node, cookie, method="GET", **headers):
    return node.send(method, "/v1/session", None, {"Cookie": f"other=1; {cookie}", **headers}, login=None)


def log_in(node: Node) -> str:
    return str(node.send("POST", "/v1/session").getheader("Set-Cookie").split(";")[0])


def test_a_session_ends_with_a_logout_a_new_password_and_the_user(tmp_path):
    with cluster(tmp_path, 3, flags=["--http-origins", "https://shop.test"], logins=True) as nodes:
        first = nodes[0]

        def has_everywhere(cookie, status):
            return eventually(f"status {status}", lambda: all(with_cookie(node, cookie).status == status for node in nodes))

        def begin():
            response = first.send("POST", "/v1/session", None, {"Origin": f"https://{first.http}"}, login=SHOP)
            cookie, *attributes = response.getheader("Set-Cookie").split("; ")
            assert attributes == ["Path=/", "HttpOnly", "SameSite=Strict", "Secure"]
            has_everywhere(cookie, 200)
            return cookie

        first.call("PUT", "users/shop", {"password": SHOP[1]})
        ended, kept = begin(), begin()
        assert with_cookie(nodes[1], kept).data["principal"] == "User:shop"
        assert with_cookie(first, kept, "POST").status == 422
        assert [with_cookie(first, kept, Origin=origin).status for origin in ("https://other.test", "https://shop.test")] == [
            403,
            401,
        ]
        assert with_cookie(first, kept[:-20] + kept[-20:][::-1]).status == 401
        assert first.send("POST", "/v1/session?path=/;Domain=test").status == 422

        assert "Max-Age=0" in with_cookie(nodes[1], ended, "DELETE").getheader("Set-Cookie")
        has_everywhere(ended, 401)
        first.call("PUT", "users/shop", {"password": SHOP[1]})
        has_everywhere(kept, 200)
        for password in "another", SHOP[1]:
            first.call("PUT", "users/shop", {"password": password})
            has_everywhere(kept, 401)
        last = begin()
        first.call("DELETE", "users/shop")
        has_everywhere(last, 401)
        first.call("PUT", "users/shop", {"password": SHOP[1]})
        assert with_cookie(first, last).status == 401


def test_a_session_survives_a_kill_and_needs_no_space_in_the_data_directory(tmp_path):
    # Outside of the small disk, whose path cannot be resolved from here.
    flags = ["--audit-log", tmp_path / "audit.log"]
    with small_disk(tmp_path) as disk, cluster(disk, flags=flags, logins=True) as [node]:
        earlier, ended = log_in(node), log_in(node)
        assert with_cookie(node, ended, "DELETE").status == 204
        node.kill()
        node.start().ready()
        assert with_cookie(node, ended).status == 401
        fill(disk)
        eventually("the full disk", lambda: not node.get("cluster")["healthy"])
        later = log_in(node)
        assert [with_cookie(node, cookie).status for cookie in (earlier, later)] == [200, 200]
        assert with_cookie(node, later, "DELETE").status == 204
        assert [with_cookie(node, cookie).status for cookie in (earlier, later)] == [200, 401]


def test_logins_and_logouts_outlast_an_upgrade_and_the_way_back(tmp_path: Path, old_binary: str) -> None:
    with cluster(tmp_path, logins=True, binary=old_binary) as [node]:
        for binary in BINARY, old_binary:
            kept, ended = log_in(node), log_in(node)
            assert with_cookie(node, ended, "DELETE").status == 204
            node.restart(binary)
            assert [with_cookie(node, cookie).status for cookie in (kept, ended)] == [200, 401]


@pytest.mark.slow
def test_a_logout_reaches_a_node_that_was_down_and_says_when_it_is_not_stored(tmp_path: Path) -> None:
    with cluster(tmp_path, 3, logins=True) as nodes:
        first, second, third = nodes
        ended, kept = log_in(first), log_in(first)
        third.stop()
        assert with_cookie(first, ended, "DELETE").status == 204
        third.start().ready()
        assert [with_cookie(third, cookie).status for cookie in (ended, kept)] == [401, 200]

        healthy(nodes)
        second.kill()
        third.kill()
        response = with_cookie(first, kept, "DELETE")
        assert response.status == 503 and "not stored" in response.data["detail"]
        assert "Max-Age=0" in response.getheader("Set-Cookie")
        assert with_cookie(first, kept).status == 401
