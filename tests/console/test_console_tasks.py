"""Everyday tasks in the console: on the default node, and on three nodes with logins behind nginx."""

import base64
import csv
import json
import random
import re
import time
from datetime import datetime
from zoneinfo import ZoneInfo

import pytest
from confluent_kafka import Producer
from playwright.sync_api import expect

from tests.harness.browser import Console, console_of, log_in, lose_next_response, nginx
from tests.harness.clusters import cluster, known_to_all
from tests.harness.nodes import ADMIN, kafka_settings
from tests.harness.records import values
from tests.harness.registry import Registry, record
from tests.harness.waiting import eventually

pytestmark = pytest.mark.long
ORDERS = "topics/orders/records"
BEGAN = int(time.time()) - 3600


def fill_in(console, **fields):
    for label, value in fields.items():
        console.enter(label.replace("_", " "), value)


def row_with(console, text):
    return console.page.get_by_role("row").filter(has=console.page.get_by_text(text, exact=True)).first


def configs_of(node, path):
    return {config["name"]: config["value"] for config in node.get(f"{path}/configs")["configs"] if config["is_set"]}


def create_and_sort_topics(console, nodes):
    node, choices = nodes[0], random.Random(1)
    for name in ["audit", "copies", "payments", "stock"]:
        node.create(name)
    console.go("topics")
    console.press("Create topic")
    fill_in(console, Name="orders", Partitions="3", Retention_time="7", Retention_size="1.5 GiB")
    console.press("Create")
    console.sees("needs a number with a unit")
    fill_in(console, Retention_time="3 days")
    console.check("create")
    console.submit("Create")
    known_to_all(nodes, "orders")
    assert configs_of(node, "topics/orders") == {"retention.ms": "259200000", "retention.bytes": "1610612736"}
    orders = [
        {
            "id": number,
            "status": "FAILED" if number % 100 == 7 else "paid",
            "city": choices.choice(["Köln", "Bonn"]),
            "total": choices.randrange(9999) / 100,
        }
        for number in range(300)
    ]
    node.append(
        ORDERS,
        [
            {
                "key": f"customer-{number % 17}",
                "value": order,
                "partition": number % 3,
                "timestamp": (BEGAN + number) * 1000,
                "headers": [{"key": "source", "value": "web" if number < 200 else "app"}],
            }
            for number, order in enumerate(orders)
        ],
    )
    console.press("Configs", "link")
    console.sees("3 d")
    # A node may have been asked for the topic before it knew it.
    console.errors.clear()
    console.check("configs")
    console.go("topics")
    for column, first in [("Size", "orders"), ("Name", "audit"), ("Name", "stock"), ("Partitions", "orders")]:
        console.press(column, "link")
        expect(console.page.locator("tbody td").first).to_have_text(first)
    console.check("topics")


def search(console):
    console.go("topics/orders")
    console.sees("UTC+")
    console.check("records")
    console.page.get_by_text("More filters").click()
    fill_in(console, Text='"status":"failed"', Header="source=web")
    console.page.get_by_label("Ignore case").check()
    console.press("Search")
    console.sees("2 records; there are no more")
    console.press("Details")
    console.check("search")

    since, until = (
        datetime.fromtimestamp(BEGAN + at, ZoneInfo("Europe/Berlin")).strftime("%FT%T").removesuffix(":00") for at in (100, 110)
    )
    fill_in(console, Text="", Field="status=paid", Show="time", Time=since, Stop_at=until)
    console.press("Search")
    console.sees("9 records; there are no more")
    context = console.page.context
    abroad = context.browser.new_context(timezone_id="Asia/Tokyo", storage_state=context.storage_state()).new_page()
    abroad.goto(console.page.url)
    expect(abroad.locator("tbody tr").first).to_contain_text(re.compile(r'UTC\+9.*"id": 100,'))
    abroad.close()

    held = []
    console.page.route("**/records?*", lambda route: held.append(route))
    console.press("Search")
    expect(console.page.get_by_role("progressbar")).to_be_visible()
    console.press("Stop")
    console.sees("Stopped.")
    console.page.unroute_all()
    console.press("Read more")
    console.sees("9 records; there are no more")


def register_schemas(console, node):
    console.go("schemas")
    console.press("Register schema")
    fill_in(console, Subject="payments-value", Schema=json.dumps(record(("id", "long"))))
    console.sees("Valid, and compatible")
    console.submit("Register")
    console.press("New version")
    fill_in(console, Schema=json.dumps(record(("id", "string")), indent=2))
    console.sees("TYPE_MISMATCH")
    console.check("register")
    console.submit("Cancel")
    console.press("Set level")
    console.sees("Compatibility of")
    fill_in(console, Level="FULL")
    console.submit("Save")
    assert Registry(node).get("config/payments-value") == {"compatibilityLevel": "FULL"}


def write_records(console, node):
    console.go("topics/payments")
    console.press("Write record")
    fill_in(console, Key="-42", Write_the_key="int64", Value='{"id": 9007199254740993}')
    console.sees("encoded with version 1")
    console.check("write")
    console.submit("Write")
    console.sees("int64 -42")
    for action, fields, count in [("Edit and send", {"Value": '{"id": 2}'}, 2), ("Write tombstone", {}, 3)]:
        console.press("Details")
        console.open_dialog(action)
        fill_in(console, **fields)
        console.submit("Write")
        console.sees(f"{count} records; there")
    written = node.read("topics/payments/records", decode="true")
    assert {base64.b64decode(stored["key_base64"]) for stored in written} == {(-42).to_bytes(8, signed=True)}
    assert [stored["value_decoded"]["json"] for stored in written[:2]] + values(written[2:]) == [
        '{"id":9007199254740993}',
        '{"id":2}',
        None,
    ]
    console.go("topics/payments/records/0/0")
    console.open_dialog("Edit and send")
    fill_in(console, Topic="copies")
    console.submit("Write")
    assert node.read("topics/copies/records")[0]["value_base64"] == written[0]["value_base64"]


def export_and_import(console, node):
    def upload(topic, name, data, **fields):
        console.go(f"topics/{topic}")
        expect(console.page.get_by_role("heading", level=1)).to_have_text(topic)
        console.press("Import")
        console.page.get_by_label("File").set_input_files({"name": name, "mimeType": "text/plain", "buffer": data})
        fill_in(console, **fields)
        console.submit("Import")
        return node.read(f"topics/{topic}/records", decode="true")

    def export(kind):
        console.press("Export")
        fill_in(console, Format=kind)
        with console.page.expect_download() as saved:
            console.submit("Export")
        return saved.value.path().read_bytes()

    stock = upload("stock", "stock.csv", 'sku;note\r\n007;"a;""ä"""\r\n=1+1;b\r\n'.encode("utf-16"), Key_from="sku")
    assert [(stored["key"], json.loads(stored["value"])["note"]) for stored in stock] == [("007", 'a;"ä"'), ("=1+1", "b")]
    assert [row["key"] for row in csv.DictReader(export("csv").decode("utf-8-sig").splitlines())] == ["'=1+1", "'007"]
    assert values(upload("audit", "stock.jsonl", export("jsonl"))) == values(stock)
    assert (
        upload("payments", "more.json", b'[\n {"id": 9007199254740995}\n]')[-1]["value_decoded"]["json"]
        == '{"id":9007199254740995}'
    )
    assert upload("payments", "more.csv", b"id\n5")[-1]["value_decoded"]["json"] == '{"id":5}'
    node.create("ledger")
    other = Registry(node).register("ledger-value", {"type": "object"}, "JSON")
    assert upload("ledger", "payments.jsonl", export("jsonl"))[-1]["value_decoded"] == {
        "schema_id": other,
        "format": "JSON",
        "json": '{"id":5}',
    }


def edits_keep_types(console, node):
    events = record(("note", "string"), ("event", [record(name="Created"), record(name="Cancelled")]))
    messages = 'syntax = "proto3"; message Created { string note = 1; } message Cancelled { string note = 1; }'
    for kind, schema, more in [("AVRO", events, {"event": {"Cancelled": {}}}), ("PROTOBUF", messages, {})]:
        Registry(node).register(f"{kind}-value", schema, kind)
        path = f"topics/{kind}/records"
        node.call("POST", path, {"note": "x1", **more}, encode="value", schema_message="Cancelled")
        console.go(f"topics/{kind}/records/0/0")
        expect(console.page.get_by_role("heading", level=1)).to_have_text(kind)
        console.open_dialog("Edit and send")
        fill_in(console, Value=console.page.input_value("dialog [name=value]").replace("x1", "x2"))
        console.submit("Write")
        before, after = (base64.b64decode(stored["value_base64"]) for stored in node.read(path))
        assert after == before.replace(b"x1", b"x2")


def an_interrupted_import_stores_each_record_once(console, node):
    path = node.create("resumed", 3)
    console.go("topics/resumed")
    expect(console.page.get_by_role("heading", level=1)).to_have_text("resumed")
    console.press("Import")
    console.page.get_by_label("File").set_input_files({"name": "a.csv", "mimeType": "text/csv", "buffer": b"id\n1\n2\n3"})
    fill_in(console, Key_from="id")
    lose_next_response(console.page, "**/records?format=*")
    console.press("Import")
    console.sees("Import continues there")
    console.submit("Import")
    assert len(node.read(path)) == 3
    console.errors.clear()


def change_offsets(console, node):
    def offsets():
        return [(row["topic"], row["offset"]) for row in node.get("groups/billing/offsets")["offsets"]]

    places = [("orders", 0, 90), ("orders", 1, 90), ("stock", 0, 1)]
    node.call(
        "POST",
        "groups/billing/offsets",
        {"offsets": [dict(zip(["topic", "partition", "offset"], place, strict=True)) for place in places]},
    )
    console.go("topics/orders/consumers")
    expect(row_with(console, "billing")).to_contain_text("20")
    console.press("billing", "link")
    console.press("Skip")
    console.sees('"id": 270')
    console.check("skip")
    console.submit("Skip")
    console.page.get_by_role("button", name="Set offset", exact=True).nth(1).click()
    fill_in(console, Position="offset", Offset="5")
    console.submit("Reset")
    console.press("Delete offsets")
    fill_in(console, Topic="stock")
    console.submit("Delete offsets")
    assert offsets() == [("orders", 91), ("orders", 5)]
    console.check("group")


def open_transaction(console, node):
    producer = Producer(kafka_settings(node) | {"transactional.id": "stuck"})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce("audit", "open")
    producer.flush(60)
    console.go("topics/audit")
    console.sees("An open transaction holds back")
    console.check("held")
    producer.abort_transaction(60)


def node_configs(console, node):
    console.go("nodes")
    console.sees("No partition is moving")
    console.check("nodes")
    console.press("Configs", "link")
    row_with(console, "message.max.bytes").get_by_text("Edit").click()
    fill_in(console, Value="2 MiB")
    console.submit("Save")
    eventually("the config", lambda: configs_of(node, "nodes/1") == {"message.max.bytes": "2097152"})
    console.check("node")


def eight_live_tabs(console, node):
    tabs = [Console(console.page.context.new_page(), console.url, "tab") for _ in range(8)]
    for tab in tabs:
        tab.go("topics/copies?kind=live")
        tab.sees("Live.")
    node.call("POST", "topics/copies/records", b"for all tabs")
    for tab in tabs:
        tab.sees("for all tabs")
        tab.page.close()


def event_source(console, node, interrupt):
    console.page.evaluate("""window.seen = []; window.source = new EventSource("v1/topics/copies/records?offset=-1");
        source.onmessage = (event) => seen.push(JSON.parse(event.data).value); 0""")
    eventually("the last record", lambda: console.page.evaluate("seen") == ["for all tabs"])
    interrupt()
    node.call("POST", "topics/copies/records", b"later")
    eventually("the next record", lambda: console.page.evaluate("seen") == ["for all tabs", "later"])
    console.page.evaluate("source.close()")


def common_tasks(console, nodes):
    create_and_sort_topics(console, nodes)
    search(console)
    for task in [
        register_schemas,
        write_records,
        export_and_import,
        edits_keep_types,
        an_interrupted_import_stores_each_record_once,
        change_offsets,
        open_transaction,
        node_configs,
        eight_live_tabs,
    ]:
        task(console, nodes[0])


def move_and_drain(console, nodes):
    def replicas():
        return nodes[0].get("topics/single")["partition_states"][0]["replicas"]

    nodes[0].create("single", 3, replication_factor=1)
    known_to_all(nodes, "single")
    [before] = replicas()
    console.go("topics/single/partitions")
    console.press("Move")
    console.page.get_by_label(f"Node {before}").uncheck()
    console.page.get_by_label(f"Node {before % 3 + 1}").check()
    console.check("move")
    console.submit("Move")
    eventually("the move", lambda: replicas() == [before % 3 + 1])
    console.go("nodes")
    console.press("Drain")
    console.press("Drain node")
    # Three replicas do not fit on two nodes.
    expect(console.page.get_by_role("dialog").get_by_role("alert")).to_contain_text("replicas")
    console.submit("Cancel")
    console.errors.clear()


def one_topic_for_a_user(console, node):
    node.call("PUT", "users/shop", {"password": "secret"})
    console.go("topics/orders/acls")
    for fields in [{"May": "produce"}, {"May": "consume", "Group": "bill*"}]:
        console.press("Grant access")
        fill_in(console, User="shop", **fields)
        console.sees("allow User:shop")
        console.check("grant")
        console.submit("Grant")
    expect(console.page.locator("tbody tr")).to_have_count(len(["read", "write", "create", "describe"]))
    console.press("Log out")
    log_in(console, ("shop", "secret"))
    console.sees("User:shop")
    console.errors.clear()
    console.go("")
    console.sees("1 topic")
    console.check("restricted")
    console.press("orders", "link")
    console.press("Write record")
    fill_in(console, Value="from the shop")
    console.submit("Write")
    console.sees("from the shop")
    console.go("groups")
    console.sees("billing")
    console.check("restricted-groups")


def test_on_the_default_node(tmp_path):
    with cluster(tmp_path) as [node], console_of(node.url, "default") as console:
        common_tasks(console, [node])

        def restart():
            node.restart()

        event_source(console, node, restart)


def test_on_three_nodes_with_logins_behind_nginx(tmp_path):
    with cluster(tmp_path, 3, logins=True) as nodes, nginx(tmp_path, nodes) as url, console_of(url, "nginx") as console:
        console.go("")
        log_in(console)
        console.sees("Healthy")
        [cookie] = console.page.context.cookies()
        assert (cookie["path"], cookie["httpOnly"], cookie["sameSite"]) == ("/mq/", True, "Strict")
        assert ADMIN[1].encode() not in base64.urlsafe_b64decode(cookie["value"] + "==")
        assert console.page.evaluate("[localStorage.length, sessionStorage.length, document.cookie]") == [0, 0, ""]
        common_tasks(console, nodes)
        event_source(console, nodes[0], lambda: None)
        move_and_drain(console, nodes)
        one_topic_for_a_user(console, nodes[0])


def test_a_node_is_drained_and_the_loss_of_another_is_named(tmp_path):
    with cluster(tmp_path, 4) as nodes, console_of(nodes[0].url, "four") as console:
        path = nodes[0].create("single", 4, replication_factor=1)
        nodes[0].append(path, [{"value": "a record", "partition": number} for number in range(4)])
        console.go("nodes")
        console.press("Drain")
        console.submit("Drain node")
        eventually("the drain", lambda: nodes[0].get("nodes")["nodes"][0]["replicas"] == 0)
        console.press("Stop draining")
        expect(console.page.get_by_text("active")).to_have_count(4)
        console.press("Rebalance")
        console.sees("From nodes")
        console.submit("Start moves")
        eventually("the move back", lambda: nodes[0].get("nodes")["nodes"][0]["replicas"] and not nodes[0].get("moves")["moves"])
        nodes[3].kill()
        console.go("topics/single")
        console.sees("These partitions have no leader")
        console.sees("a record")
        console.check("missing")
