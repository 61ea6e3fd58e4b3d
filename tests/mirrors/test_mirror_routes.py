"""The routes of mirrors."""

from tests.harness.mirrors import mirrored
from tests.harness.rights import SHOP, grant
from tests.harness.waiting import eventually


def test_mirrors_are_listed_under_the_acls_of_the_command(tmp_path):
    with mirrored(tmp_path, logins=True) as (both, [node]):
        assert node.get("mirrors") == {"mirrors": [], "total": 0, "next": None, "sources": [], "remarks": []}
        node.create("own")
        assert node.failure("GET", "mirrors/own") == (404, "unknown_mirror")
        with both.running():
            both.await_ends("orders", "payments")
            eventually("reports", lambda: [mirror["lag_records"] for mirror in node.get("mirrors")["mirrors"]] == [0, 0])
            source_id = both.source.get("cluster")["cluster_id"]
            first = node.get("mirrors", limit=1)
            assert first["sources"] == [{"cluster_id": source_id, "topics": 2, "unhealthy_topics": 0}]
            [second] = node.get("mirrors", after=first["next"])["mirrors"]
            assert {"topic": "payments", "state": "following", "healthy": True}.items() <= second.items()
            orders = node.get("topics/orders")
            assert (orders["traits"], orders["mirror"]) == (["mirror"], {"state": "following", "healthy": True})

            both.source.call("DELETE", "topics/payments")
            eventually("the failure", lambda: node.get("mirrors/payments")["state"] == "failing")
            assert "`payments` has stopped" in node.get("mirrors/payments")["remarks"][0]["text"]
            assert node.get("topics", limit=1)["unhealthy"] == 1

            node.call("PUT", "users/shop", {"password": SHOP[1]})
            grant(node, "describe", "topic", "payments")
            for path in ["mirrors", "mirrors/payments"]:
                assert node.failure("GET", path, login=SHOP)[0] == 403
            assert node.get("topics/payments", login=SHOP)["mirror"] is None
            grant(node, "describe", "cluster")
            seen = node.get("mirrors", login=SHOP)
            assert (seen["total"], seen["sources"][0]["topics"]) == (1, 1)
            assert "a user who may describe all mirrored topics" in seen["remarks"][0]["text"]
            assert node.failure("GET", "mirrors/orders", login=SHOP) == node.failure("GET", "topics/orders", login=SHOP)
