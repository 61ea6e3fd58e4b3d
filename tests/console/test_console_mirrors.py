"""The pages of mirrors, on the default node and on three nodes with logins."""

import pytest
from playwright.sync_api import expect

from tests.harness.browser import console_of, log_in
from tests.harness.mirrors import mirrored
from tests.harness.waiting import eventually

pytestmark = pytest.mark.long


@pytest.mark.parametrize(("size", "logins"), [(1, False), (3, True)])
def test_a_mirror_follows_stops_and_is_promoted(tmp_path, size, logins):
    with mirrored(tmp_path, size, logins) as (both, nodes), console_of(nodes[0].url, f"mirrors-{size}") as console:
        console.go("mirrors")
        if logins:
            log_in(console)
        console.sees("laminarmq mirror run")
        console.check("none")
        with both.running():
            expect(console.page.get_by_text("following", exact=True)).to_have_count(2)
            console.sees("2 topics from the cluster")
            console.check("following")
            both.await_ends("orders", "payments")
        eventually("the silence", lambda: nodes[0].get("mirrors/orders")["state"] == "not-running")
        expect(console.page.get_by_text("not running", exact=True)).to_have_count(2)
        console.sees("2 with a problem")
        console.check("stopped")

        console.press("Topics", "link")
        console.sees("mirror not running")
        console.press("orders", "link")
        console.sees("Records of the source may be missing")
        console.check("topic")
        console.press("Open the mirror", "link")
        console.sees("it continues where it has stopped")
        console.check("mirror")
        both.promote()
        console.sees("This is an ordinary topic now")
        expect(console.page.locator(".bad")).to_have_count(0)


def test_a_mirrored_queue_offers_its_actions_only_after_the_promotion(tmp_path):
    with mirrored(tmp_path) as (both, [node]), console_of(node.url, "mirrors-queue") as console:
        both.source.call("POST", "queues", {"name": "mails"})
        both.source.append("topics/mails/records", [{"value": "job"}])
        with both.running():
            both.await_ends("orders", "payments", "mails")
            console.go("queues/mails")
            console.sees("This queue is a mirror")
            expect(console.page.get_by_role("main").get_by_role("button")).to_have_count(0)
        eventually("the stop", lambda: not node.get("queues/mails")["mirror"]["healthy"])
        console.go("queues")
        console.sees("Mirror not running")
        console.go("queues/mails")
        both.promote("--force")
        console.sees("Send job")
