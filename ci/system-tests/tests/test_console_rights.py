"""The console does not present what a user may not see as absent."""

import pytest
from brokers import cluster
from browser import console_of, log_in
from playwright.sync_api import expect
from test_backup_routes import user_with

pytestmark = pytest.mark.long


def test_a_missing_right_is_named(tmp_path):
    with cluster(tmp_path, logins=True) as [node], console_of(node.url, "rights") as console:
        node.call("POST", "queues", {"name": "mails"})
        monitor = user_with(node, "monitor", ("describe", "cluster", "kafka-cluster"))
        sender = user_with(node, "sender", ("write", "topic", "mails"), ("describe", "group", "*"))
        console.go("overview")
        log_in(console, monitor)
        console.sees("The cluster has topics, but this user lacks the right Describe")
        console.go("queues")
        console.sees("or this user lacks the right Describe")
        console.press("Log out")
        log_in(console, sender)
        console.sees("Dead letters unknown")
        console.go("backups")
        console.sees("The page Backups needs the right Describe on the cluster")
        console.go("topics/mails")
        for name in ["Export", "Live tail"]:
            expect(console.page.get_by_role("button", name=name)).to_have_attribute("aria-disabled", "true")
