"""The list of topics, and buttons that a user may not use."""

import pytest
from playwright.sync_api import expect

from tests.harness.browser import console_of, log_in
from tests.harness.clusters import cluster, healthy
from tests.harness.registry import Registry
from tests.harness.rights import SHOP, grant
from tests.harness.scenes import create_fragile_topics
from tests.harness.tiered_topics import partly_evicted, write
from tests.harness.waiting import eventually

pytestmark = pytest.mark.long


def row_of(console, topic):
    return console.page.get_by_role("row").filter(has=console.page.get_by_role("link", name=topic, exact=True))


def control(console, name):
    return console.page.get_by_role("button", name=name, exact=True).first


def watch_permission_requests(console):
    requests = []
    console.page.on("request", lambda request: request.url.endswith("/permissions") and requests.append(request))
    return requests


def change_replicas(console, node):
    console.go("topics/customers/partitions")
    console.press("Change replicas")
    console.enter("Replicas", "2")
    console.submit("Change")
    eventually("the move", lambda: len(node.get("topics/customers")["partition_states"][0]["replicas"]) == 2)


def lose_a_node(console, nodes):
    create_fragile_topics(nodes)
    console.go("topics")
    expect(row_of(console, "single")).to_contain_text("in sync")
    nodes[2].kill()
    expect(row_of(console, "safe")).to_contain_text("2 under-replicated")
    expect(row_of(console, "strict")).to_contain_text("2 below min.insync.replicas")
    expect(row_of(console, "single").locator("td")).to_contain_text(["1 without a leader", "–", "–"])
    console.press("Sort by health", "link")
    expect(console.page.locator("tbody td").first).to_have_text("single")
    console.check("node-down")
    console.go("topics/single/partitions")
    console.sees("1 partition is without a leader")
    console.check("topic-down")


@pytest.mark.parametrize(("size", "logins"), [(1, False), (3, True)])
def test_topics_show_their_health_retention_and_traits(tmp_path, size, logins):
    with cluster(tmp_path, size, logins=logins) as nodes, console_of(nodes[0].url, f"lists-{size}") as console:
        node = nodes[0]
        orders = node.create("orders", 3, configs={"retention.ms": "259200000", "retention.bytes": str(10 << 30)})
        node.append(orders, [{"value": {"id": number}} for number in range(1200)])
        node.create("customers", configs={"cleanup.policy": "compact"})
        node.call("POST", "queues", {"name": "mails"})
        console.go("topics")
        if logins:
            log_in(console)
        expect(row_of(console, "orders").locator("td")).to_contain_text(["in sync", "3 d or 10 GiB", "delete"])
        expect(row_of(console, "customers").locator("td")).to_contain_text(["unlimited", "compact"])
        expect(row_of(console, "dlq.mails")).to_contain_text("dead letters")
        console.check("topics")
        for first in ["customers", "orders"]:
            console.press("Retention", "link")
            expect(console.page.locator("tbody td").first).to_have_text(first)

        console.go("topics/orders/partitions")
        console.press("Add partitions")
        console.enter("Partitions in total", "4")
        console.submit("Change")
        expect(console.page.locator("tbody tr")).to_have_count(4)
        console.press("History", "link")
        console.sees("Size over time")
        console.check("history")
        console.go("topics/mails")
        console.press("Open the queue", "link")
        expect(console.page).to_have_url(f"{node.url}/#/queues/mails")
        if size > 1:
            lose_a_node(console, nodes)
            nodes[2].start().ready()
            healthy(nodes)
            change_replicas(console, node)


def test_without_logins_no_rights_are_requested(tmp_path):
    with cluster(tmp_path) as [node], console_of(node.url, "no-rights") as console:
        node.create("orders")
        requests = watch_permission_requests(console)
        console.go("topics/orders/configs")
        console.press("Edit")
        console.sees("Save")
        assert requests == []


def is_forbidden(console, name, right):
    """By the keyboard, because Playwright does not click what is marked as disabled."""
    expect(control(console, name)).to_have_attribute("aria-disabled", "true")
    control(console, name).press("Enter")
    expect(console.page.locator("#notice")).to_contain_text(f"User:shop lacks the right {right}.")
    assert right in control(console, name).get_attribute("title")
    expect(console.page.get_by_role("dialog")).to_have_count(0)


def test_forbidden_buttons_name_the_missing_right(tmp_path):
    with cluster(tmp_path, 3, logins=True) as nodes, console_of(nodes[0].url, "rights") as console:
        node = nodes[0]
        node.create("orders")
        Registry(node).register("orders-value", "string")
        node.call("PUT", "users/shop", {"password": SHOP[1]})
        for operation in ["read", "alter", "describe_configs"]:
            grant(node, operation, "topic", "orders")
        grant(node, "delete", "cluster")
        console.go("topics")
        log_in(console, SHOP)
        is_forbidden(console, "Create topic", "Create on any topic")

        requests = watch_permission_requests(console)
        console.go("topics/orders/configs")
        expect(control(console, "Edit")).to_have_attribute("aria-disabled", "true")
        console.enter("Search configs", "retention")
        expect(console.page.get_by_text("max.message.bytes", exact=True)).to_have_count(0)
        assert 1 <= len(requests) <= 2
        is_forbidden(console, "Edit", "AlterConfigs on the topic orders")
        is_forbidden(console, "Trim", "Delete on the topic orders")
        expect(control(console, "Delete")).to_be_enabled()
        console.check("forbidden")
        console.press("Partitions", "link")
        is_forbidden(console, "Change replicas", "Alter on the cluster")
        expect(control(console, "Add partitions")).to_be_enabled()
        console.go("access/acls")
        is_forbidden(console, "Create ACL", "Alter on the cluster")
        console.go("schemas/orders-value")
        is_forbidden(console, "New version", "Write on the topic orders")

        grant(node, "write", "topic", "ord", pattern="prefixed")
        control(console, "New version").click(force=True)
        expect(control(console, "New version")).to_be_enabled()
        console.press("New version")
        console.sees("Register schema")


def test_a_name_of_dots_gets_a_reason(node):
    with console_of(node.url, "default") as console:
        console.go("groups/..")
        console.sees("A browser cannot address the names")


def test_topics_are_sorted_by_their_size_with_the_tier(own_node):
    written, _ = partly_evicted(own_node, "evicted")
    own_node.create("local")
    write(own_node, "local", len(written) - 30)
    with console_of(own_node.url, "tiered-sizes") as console:
        console.go("topics?sort=-bytes")
        expect(console.page.get_by_role("row").nth(1)).to_contain_text("evicted")
