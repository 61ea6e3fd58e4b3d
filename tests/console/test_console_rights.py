"""What the console shows to users with few rights, and what it forgets at a logout."""

import pytest
from playwright.sync_api import expect

from tests.harness.browser import console_of, log_in
from tests.harness.clusters import cluster
from tests.harness.rights import user_with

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
        console.sees("User:sender")
        console.go("queues")
        console.sees("Dead letters unknown")
        console.go("backups")
        console.sees("The page Backups needs the right Describe on the cluster")
        console.go("topics/mails")
        for name in ["Export", "Live tail"]:
            expect(console.page.get_by_role("button", name=name)).to_have_attribute("aria-disabled", "true")


def test_a_logout_forgets_the_pages_of_all_tabs(tmp_path):
    with cluster(tmp_path, logins=True) as [node], console_of(node.url, "logout") as console:
        node.call("POST", node.create("salaries"), b"a secret")
        guest, page = user_with(node, "guest"), console.page
        console.go("topics/salaries?text=secret")
        log_in(console)
        console.sees("a secret")
        other = page.context.new_page()
        other.goto(page.url)
        expect(other.get_by_text("a secret")).to_be_visible()
        page.goto(f"{node.url}/livez")
        console.go("topics/salaries/configs")
        console.sees("retention.bytes")
        console.go("topics/salaries/partitions")
        console.press("Log out")

        def has_forgotten(tab, text):
            expect(tab.get_by_text(text).first).to_be_visible()
            expect(tab).to_have_url(f"{node.url}/#/")
            assert "salaries" not in tab.content() and "a secret" not in tab.content()

        for tab in [other, page]:
            has_forgotten(tab, "Log in")
        # The browser has asked for an icon of /livez.
        console.errors.clear()
        log_in(console, guest)
        has_forgotten(page, "User:guest")
        page.go_back()
        has_forgotten(page, "User:guest")
        page.go_back()
        page.go_back()
        has_forgotten(page, "User:guest")


@pytest.mark.slow
def test_a_logout_that_fails_forgets_the_page_too(tmp_path):
    with cluster(tmp_path, logins=True) as [node], console_of(node.url, "failed-logout") as console:
        node.call("POST", node.create("salaries"), b"a secret")
        console.go("topics/salaries")
        log_in(console)
        console.sees("a secret")
        node.kill()
        console.press("Log out")
        console.sees("This page cannot be shown")
        assert "a secret" not in console.page.content()
        console.errors.clear()


def test_users_that_could_not_log_in_or_not_be_replaced(tmp_path):
    with cluster(tmp_path, logins=True) as [node], console_of(node.url, "users") as console:
        console.go("access")
        log_in(console)
        console.press("Delete")
        console.press("Delete user")
        console.sees("The last administrator cannot delete itself")
        console.submit("Cancel")
        console.press("Create user")
        console.enter("Name", "shop:eu")
        console.enter("Password", "secret")
        console.press("Save")
        console.sees("has a colon")
        console.enter("Name", " Jörg 山田 ")
        console.submit("Save")
        console.press("Log out")
        console.errors.clear()
        log_in(console, (" Jörg 山田 ", "secret"))
        console.sees("User:Jörg 山田")
