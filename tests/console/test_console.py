"""Drives each page of the console in Chromium. No page may log an error, ask another host, or have a finding of axe-core."""

import json
import re
from urllib.parse import quote

import pytest
from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, NewTopic
from playwright.sync_api import expect

from tests.harness.browser import MARKUP, console_of, log_in
from tests.harness.clusters import cluster, known_to_all
from tests.harness.nodes import kafka_settings
from tests.harness.registry import Registry, record
from tests.harness.waiting import eventually

pytestmark = pytest.mark.long


def topics_and_records(console, nodes):
    console.press("Topics", "link")
    console.press("Create topic")
    console.enter("Name", "orders")
    console.enter("Partitions", "3")
    console.check("create")
    console.submit("Create")
    console.sees("0 records")
    known_to_all(nodes, "orders")
    order = {"id": 12345678901234567890, "status": "paid", "items": [{"sku": "A-17", "count": 2}]}
    lines = [
        {"key": f"customer-{it % 17}", "value": {**order, "total": it}, "headers": [{"key": "source", "value": "shop"}]}
        for it in range(120)
    ]
    nodes[1].append("topics/orders/records", lines)
    console.press("Search")
    console.sees("50 records so far")
    console.press("Read more")
    console.sees("100 records so far")
    console.press("Details")
    console.sees(re.compile("^12345678901234567890$"))
    console.check("records")
    console.enter("Text", '"total": 119')
    console.press("Search")
    console.sees("1 record; there are no more")
    console.page.locator("tbody a").click()
    console.press("Hex")
    console.sees("00000000  7b 22 69 64")
    console.check("record")


def live_tail(console, node):
    console.go("topics/orders?kind=live")
    console.sees("Live.")
    console.press("Write record")
    console.enter("Value", "from the console")
    console.submit("Write")
    console.sees("from the console")
    console.press("Pause")
    node.call("POST", "topics/orders/records", b"during the pause")
    console.check("live")
    expect(console.page.get_by_text("during the pause")).to_have_count(0)
    console.press("Resume")
    console.sees("during the pause")
    expect(console.page.get_by_text("from the console")).to_have_count(1)


def hostile_records(console, node):
    path = node.create("hostile")
    node.call("POST", path, b"<b>" * 349_000)
    node.call("POST", path, json.dumps({MARKUP: [MARKUP]}).encode())
    node.append(path, [{"key": MARKUP, "value": f"bell\a\u202e{MARKUP}", "headers": [{"key": MARKUP, "value": MARKUP}]}])
    console.go("topics/hostile")
    console.sees(f"bell\\u0007\\u202e{MARKUP}")
    for row in range(3):
        console.page.get_by_role("button", name="Details").nth(row).click()
    console.check("hostile")
    console.page.get_by_role("button", name="Show all").click()
    eventually("the whole line", lambda: console.page.evaluate("document.querySelector('main').textContent.length") > 1_047_000)
    console.open_dialog("Trim")
    console.enter("Position", "end")
    console.sees("This deletes up to 3 records")
    console.submit("Delete records")
    console.sees("0 records; there are no more")
    console.press("Delete")
    console.enter("Type the name", "hostile")
    console.check("delete")
    console.submit("Delete topic")
    console.sees("1 topic")
    console.check("topics")


def partitions_and_configs(console):
    console.go("topics/orders/partitions")
    console.sees("End offset")
    console.check("partitions")
    console.press("Configs", "link")
    console.page.get_by_role("row").filter(has=console.page.get_by_text("retention.bytes", exact=True)).get_by_text(
        "Edit"
    ).click()
    console.enter("Value", "123456789")
    console.submit("Save")
    console.sees("123456789")
    console.check("configs")


def groups(console, node):
    consumer = Consumer(
        {
            **kafka_settings(node),
            "client.id": MARKUP,
            "group.id": MARKUP,
            "group.protocol": "consumer",
            "auto.offset.reset": "earliest",
        }
    )
    consumer.subscribe(["orders"])
    assert len(consumer.consume(20, 30)) == 20
    consumer.commit(asynchronous=False)
    producer = Producer({**kafka_settings(node), "transactional.id": "payments"})
    producer.init_transactions(30)
    producer.begin_transaction()
    producer.produce("orders", "open")
    producer.flush(30)
    console.go("groups")
    console.sees("payments")
    console.check("groups")
    producer.abort_transaction(30)
    producer.close()
    console.press(MARKUP, "link")
    expect(console.page.get_by_role("img", name="Lag over time")).to_be_visible()
    console.check("group")
    console.go("access/clients")
    console.sees(MARKUP)
    console.check("clients")
    consumer.close()
    console.go(f"groups/{quote(MARKUP, safe='')}")
    console.press("Reset offsets")
    console.sees(re.compile(r"reads \d+ records again"))
    console.check("reset")
    console.submit("Reset")
    assert {it["offset"] for it in node.get(f"groups/{quote(MARKUP, safe='')}/offsets")["offsets"]} == {0}


def schemas(console, node):
    console.press("Schemas", "link")
    console.sees("There are no schemas yet")
    registry, fields = Registry(node), [("id", "long"), ("city", "string", {"doc": MARKUP})]
    schema_id = registry.register(MARKUP, record(*fields, name="Parcel"))
    registry.register(MARKUP, record(("id", "double"), fields[1], ("weight", "int", {"default": 0}), name="Parcel"))
    node.call("POST", "topics/orders/records", b"\0" + schema_id.to_bytes(4) + b"\x0e\x08Bonn")
    console.sees(MARKUP)
    console.check("subjects")
    console.press(MARKUP, "link")
    expect(console.page.locator("del")).to_have_text([re.compile('"type": "long"')])
    expect(console.page.locator("ins").filter(has_text="weight")).to_have_count(1)
    console.check("subject")
    console.go("topics/orders?text=%22city%22:%22Bonn")
    console.sees('{"id":7,"city":"Bonn"}')
    console.press("Details")
    console.check("decoded")
    console.press(f"Schema {schema_id}", "link")
    expect(console.page.get_by_label(re.compile("^Version"))).to_have_value("1")


def access(console, logins):
    console.go("access")
    console.press("Create user")
    console.enter("Name", MARKUP)
    console.enter("Password", "secret")
    console.submit("Save")
    console.sees(MARKUP)
    console.check("users")
    console.press("ACLs", "link")
    if logins:
        console.press("Create ACL")
        console.enter("User", MARKUP)
        console.enter("Name", "orders")
        console.submit("Create")
    console.enter("User", MARKUP)
    console.enter("Name", "orders")
    console.press("Explain")
    console.sees("The rule is: allow" if logins else "The broker has no logins.")
    console.check("acls")


@pytest.mark.parametrize("logins", [False, True])
def test_each_page_on_a_live_cluster(tmp_path, logins):
    with cluster(tmp_path, 3, logins=logins) as nodes, console_of(nodes[0].url, "logins" if logins else "open") as console:
        console.go("")
        if logins:
            log_in(console)
        console.sees("Write the first record")
        console.check("empty")
        topics_and_records(console, nodes)
        live_tail(console, nodes[2])
        hostile_records(console, nodes[0])
        partitions_and_configs(console)
        groups(console, nodes[0])
        schemas(console, nodes[1])
        access(console, logins)
        console.go("")
        console.sees(re.compile("^Healthy$"))
        console.check("overview")
        nodes[2].kill()
        console.sees("Node 3 does not respond")
        console.check("unhealthy")
        if logins:
            console.press("Log out")
            console.sees("Log in")


def test_ten_thousand_topics_are_shown_in_pages(tmp_path):
    with cluster(tmp_path) as [node], console_of(node.url, "many") as console:
        admin = AdminClient(kafka_settings(node))
        for first in range(0, 10_000, 1000):
            for created in admin.create_topics(
                [NewTopic(f"topic-{it:05}", 1) for it in range(first, first + 1000)], operation_timeout=60
            ).values():
                created.result()
        console.go("topics")
        console.sees("10,000 topics")
        expect(console.page.get_by_role("row")).to_have_count(101)
        console.press("Next")
        console.sees("topic-00100")
        console.page.keyboard.type("/09999")
        console.sees("1 topic")
        console.check("topics")
        requests = console.page.evaluate("performance.getEntriesByType('resource').map(it => [it.name, it.duration])")
        print("milliseconds of the requests:", [round(duration) for name, duration in requests if "/v1/" in name])
