"""Charts, the page of a node and stuck groups in Chromium: on the default node, and on three nodes with logins."""

import re

import pytest
from confluent_kafka import Consumer
from playwright.sync_api import expect

from tests.harness.browser import console_of, log_in
from tests.harness.clusters import cluster, known_to_all
from tests.harness.monitoring import sampled
from tests.harness.nodes import kafka_settings
from tests.harness.queues import Queue
from tests.harness.records import commit
from tests.harness.waiting import eventually

pytestmark = pytest.mark.long
START = 1_800_000_000_000


def chart(console, title):
    return console.page.get_by_role("img", name=title)


def show_chart(console, title):
    expect(chart(console, title).locator("path")).not_to_have_count(0)
    chart(console, title).evaluate("chart => chart.scrollIntoView({block: 'center'})")


def stuck_groups(console, nodes):
    node = nodes[0]
    node.append("topics/orders/records", [{"value": "x" * 500, "partition": number % 2} for number in range(2000)])
    for group, offsets in {"archive": (1000, 1000), "billing": (1000, 900), "reports": (10, 10), "search": (0, 0)}.items():
        commit(node, group, "orders", *offsets)
    consumer = Consumer({**kafka_settings(node), "group.id": "billing", "enable.auto.commit": False})
    consumer.subscribe(["orders"])
    assert consumer.poll(30)
    offsets = iter(range(1, 1000))

    def only_search_advances():
        commit(node, "search", "orders", *[next(offsets)] * 2)
        found = node.get("groups", stuck="true", stuck_after=10)["groups"]
        return {group["name"]: group["stuck"] for group in found} == {"billing": "not_advancing", "reports": "no_members"}

    eventually("the stuck groups", only_search_advances)
    commit(node, "search", "orders", 1000, 1000)
    console.go("groups")
    names = console.page.get_by_role("group", name="Groups").get_by_role("link")
    expect(names).to_have_text(["reports", "billing", "archive", "search"])
    console.enter("Stuck after", "10")
    console.sees("no members")
    console.check("groups")
    console.page.get_by_label("Only stuck groups").check()
    expect(names).to_have_text(["reports", "billing"])
    console.press("billing", "link")
    console.sees("in orders/1, where it has unread records. Its members are connected")
    show_chart(console, "Lag over time")
    console.check("group")
    consumer.close()
    console.sees("Start its consumers")
    commit(node, "billing", "orders", 1000, 901)
    assert node.get("groups/billing", stuck_after=10)["stuck"] is None
    commit(node, "billing", "orders", 1000, 5000)
    console.sees("offset beyond the end")


def charts(console, queue):
    sampled(queue.node, queue.path, ready=3, held=1, dead=1)
    for name, address, title in [
        ("overview", "", "Lag of all groups"),
        ("topic", "topics/orders/history", "Size over time"),
        ("queue", queue.path, "Jobs over time"),
        ("dead-letters", queue.path.replace("/", "/dlq."), "Dead letters over time"),
    ]:
        console.go(address)
        console.enter("Range", "15m")
        show_chart(console, title)
        console.check(name)


def axes_and_gaps(console):
    """With a day of samples, which a test cannot wait for."""
    times = [START + step * 240_000 for step in range(361) if not 100 < step < 130]
    samples = [
        {"time": time, "records_in": 900 + at % 60 * 9, "bytes_in": at << 12, "bytes": at << 23} for at, time in enumerate(times)
    ]
    history = {
        "samples": samples,
        "from": START,
        "to": times[-1],
        "interval_ms": 240_000,
        "is_recorded": True,
        "silent_nodes": [],
    }
    console.page.route(re.compile(r"/history\?range=24h$"), lambda route: route.fulfill(json=history))
    console.go("topics/orders/history")
    console.enter("Range", "24h")
    size = chart(console, "Size over time")
    expect(size.locator(".value")).to_have_text(["0 B", "1 GiB", "2 GiB", "3 GiB"])
    expect(size.locator("path")).to_have_count(2)
    # It begins at 09:00 in Berlin, and at 08:00 in UTC.
    expect(size.locator(".time")).to_have_text(["12:00", "18:00", "00:00", "06:00"])
    expect(size.locator(".time").first).to_have_attribute("x", "12.5%")
    console.check("day")
    console.page.get_by_label("Use UTC").check()
    expect(size.locator(".time").first).to_have_attribute("x", re.compile(r"^16\.6"))
    history["is_recorded"] = False
    console.sees("This is not recorded")
    console.enter("Range", "15m")


def node_page(console):
    console.go("nodes")
    console.sees("healthy")
    console.press("Node 1", "link")
    console.sees("accepts writes")
    console.sees("Groups and offsets")
    expect(chart(console, "Memory of the process")).to_be_visible()
    console.check("node")
    console.press("Replicas", "link")
    console.sees("orders/1")
    console.check("replicas")


def lost_node(console, nodes):
    nodes[2].kill()
    console.go("nodes")
    console.sees("no response")
    console.check("nodes-down")
    console.press("Node 3", "link")
    console.sees("Node 3 is down")
    console.press("Replicas", "link")
    console.sees("out of sync")
    console.check("node-down")
    console.go("")
    console.sees("A dotted line lacks a node")
    show_chart(console, "Records per second")
    console.check("overview-down")


@pytest.mark.parametrize("size", [1, 3])
def test_charts_stuck_groups_and_nodes(tmp_path, size):
    with cluster(tmp_path, size, logins=size > 1) as nodes, console_of(nodes[0].url, f"history-{size}") as console:
        nodes[0].create("orders", 2)
        known_to_all(nodes, "orders")
        queue = Queue.create(nodes, "mails")
        queue.send(*"abcde")
        queue.finish(queue.take(2)[0], "reject")
        console.go("")
        if size > 1:
            log_in(console)
        console.sees("Healthy")
        stuck_groups(console, nodes)
        charts(console, queue)
        axes_and_gaps(console)
        node_page(console)
        if size > 1:
            lost_node(console, nodes)


def test_groups_beyond_the_watched_partitions_are_unknown(tmp_path):
    with cluster(tmp_path, flags=["--memory", "128MiB"]) as [node], console_of(node.url, "unwatched") as console:
        node.append(node.create("wide", 64), [{"value": "x", "partition": number} for number in range(64)])
        for number in range(128):
            commit(node, f"old-{number}", "wide", 0)

        def stuck():
            return node.get("groups", stuck="true", stuck_after=0, limit=1000)

        eventually("a full table", lambda: len(stuck()["groups"]) == 128)
        commit(node, "late", "wide", 0)
        eventually("the overflow", lambda: not stuck()["is_progress_known"])
        assert {group["name"] for group in stuck()["groups"]} == {f"old-{number}" for number in range(128)}
        assert [node.get(f"groups/{name}")["is_progress_known"] for name in ["late", "old-99"]] == [False, True]
        console.go("groups?search=late")
        console.sees("It is unknown whether some groups are stuck")
        console.sees("progress unknown")
        console.check("groups")
        console.press("late", "link")
        console.sees("It is unknown whether this group is stuck")
        node.call("DELETE", "groups/old-0")
        eventually("its turn", lambda: node.get("groups/late", stuck_after=0)["stuck"])
        assert stuck()["is_progress_known"]
