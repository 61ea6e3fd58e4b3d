"""Tombstones, searches, the live tail and time zones in Chromium."""

import base64
import time
from datetime import UTC, datetime

import pytest
from playwright.sync_api import expect

from tests.harness.browser import console_of, log_in
from tests.harness.clusters import cluster, known_to_all
from tests.harness.records import values
from tests.harness.registry import Registry, record
from tests.harness.waiting import eventually

pytestmark = pytest.mark.long
COMPACTED = {"cleanup.policy": "compact"}


def rows(console):
    return console.page.locator(".records tbody tr")


def open_topic(console, name):
    console.go(f"topics/{name}")
    expect(console.page.get_by_role("heading", level=1)).to_contain_text(name)


def draft(console, key, value):
    console.press("Write record")
    console.enter("Key", key)
    console.enter(*(("Write the value", "null") if value is None else ("Value", value)))


def choose(console, label):
    console.page.get_by_label("Write to").select_option(label=label)
    console.submit("Write")


def a_record_reaches_its_key(console, nodes):
    def stored(key):
        return sorted(((found["partition"], found["value"]) for found in node.read(path, key=key)), key=lambda pair: pair[0])

    node = nodes[0]
    path = node.create("customers", 3, configs=COMPACTED)
    known_to_all(nodes, "customers")
    # No hash puts these keys into all of their partitions.
    node.append(path, [{"key": f"c{at}", "value": "old", "partition": at} for at in range(3)])
    node.append(path, [{"key": "twice", "value": "old", "partition": at} for at in (0, 2)])
    open_topic(console, "customers")
    for at in range(3):
        for value in ["new", None]:
            draft(console, f"c{at}", value)
            console.submit("Write")
        assert stored(f"c{at}") == [(at, "old"), (at, "new"), (at, None)]

    draft(console, "twice", None)
    console.enter("Partition", "1")
    console.press("Write")
    console.sees("This key has a value in partitions 0, 2.")
    console.check("tombstone")
    choose(console, "partitions 0, 2: all with the key")
    assert stored("twice") == [(0, "old"), (0, None), (2, "old"), (2, None)]

    draft(console, "mistyped", None)
    console.press("Write")
    console.sees("this tombstone would delete nothing")
    console.enter("Key", "twice")
    console.press("Write")
    console.sees("has a tombstone already")
    console.submit("Cancel")
    assert stored("mistyped") == []

    held = []
    draft(console, "far back", None)
    console.page.route("**/records?partition=1&*", lambda route: held.append(route))
    console.press("Write")
    console.sees("incomplete in partition 1 (the search ends after")
    console.page.unroute_all()
    choose(console, "partition 1: wherever the key may be")
    assert stored("far back") == [(1, None)]


def a_tombstone_has_the_bytes_of_an_older_schema(console, nodes):
    node = nodes[0]
    path = node.create("accounts", 3, configs=COMPACTED)
    known_to_all(nodes, "accounts")
    Registry(node).register("accounts-key", record(("id", "long")))
    node.append(path, [{"key": '{"id": 7}', "value": "old", "partition": 1}], encode="key")
    Registry(node).register("accounts-key", record(("id", "long")) | {"doc": "An account"})
    open_topic(console, "accounts")
    finds_each_shown_key(console, 1)
    draft(console, '{"id": 7}', None)
    console.submit("Write")
    old, tombstone = node.read(path)
    assert (tombstone["partition"], tombstone["key_base64"], tombstone["value"]) == (1, old["key_base64"], None)


def finds_each_shown_key(console, count):
    expect(rows(console)).to_have_count(count)
    cells = [row.locator("td").all_inner_texts() for row in rows(console).all()]
    for _, offset, _, key, *_ in cells:
        for label, other in [("Key", "Text"), ("Text", "Key")]:
            console.enter(other, "")
            console.enter(label, key)
            with console.page.expect_response("**/records?*"):
                console.press("Search")
            console.sees("1 record; there are no more")
            expect(rows(console).locator("td").nth(1)).to_have_text(offset)


def a_search_finds_the_shown_key(console, nodes):
    keys = [(7001).to_bytes(4), (-2).to_bytes(8, signed=True), b"\xff\x00\x01", b"\xfe" * 99, b" two  spaces\n", b""]
    keys += [text.encode() for text in ["a long key with a bell\a", "no\u00a0break\u202e", "C:\\new\t", "x" + "😀" * 200]]
    path = nodes[0].create("keys")
    known_to_all(nodes, "keys")
    nodes[0].append(path, [{"key_base64": base64.b64encode(key).decode(), "value": "-"} for key in keys])
    open_topic(console, "keys")
    console.check("keys")
    finds_each_shown_key(console, len(keys))


def the_tail_keeps_the_filter(console, nodes):
    def send(*orders):
        nodes[0].append(path, [{"value": value, "headers": [{"key": "source", "value": source}]} for value, source in orders])

    path = nodes[0].create("orders")
    known_to_all(nodes, "orders")
    send(("refunded 0", "web"), ("paid 1", "web"), ("refunded 2", "app"))
    open_topic(console, "orders")
    console.page.get_by_text("More filters").click()
    for label, value in {"Show": "offset", "Offset": "1", "Text": "paid", "Header": "source=web"}.items():
        console.enter(label, value)
    console.press("Live tail")
    console.sees("Live.")
    send(("paid 3", "app"), ("refunded 4", "web"), ("paid 5", "web"))
    expect(rows(console)).to_contain_text(["paid 5", "paid 1"])
    expect(rows(console)).to_have_count(2)
    console.check("tail")
    console.enter("Text", "refunded")
    console.press("Stop tail")
    console.sees("1 record; there are no more")
    expect(rows(console)).to_contain_text(["refunded 4"])


def times_follow_the_zone(console, nodes):
    def utc(seconds, form):
        return datetime.fromtimestamp(seconds, UTC).strftime(form)

    began = int(time.time()) // 60 * 60 - 3599
    path = nodes[0].create("times")
    known_to_all(nodes, "times")
    nodes[0].append(path, [{"value": f"second {at}", "timestamp": (began + at) * 1000} for at in range(4)])
    open_topic(console, "times")
    console.sees("UTC+")
    console.page.get_by_label("Use UTC").check()
    console.page.reload()
    console.sees(utc(began, "%F %T.000 UTC"))
    console.enter("Show", "time")
    console.enter(r"Time \(UTC\)", utc(began + 2, "%FT%T"))
    console.press("Search")
    console.sees("2 records; there are no more")
    console.check("utc")
    console.page.get_by_label("Use UTC").uncheck()
    console.sees("Time (Europe/Berlin)")
    console.sees("UTC+")
    expect(rows(console)).to_contain_text(["second 2", "second 3"])

    # In Berlin, this is the second 02:30 of that night.
    console.go("topics/times?kind=time&time=2025-10-26T01:30:00.000Z")
    console.sees("4 records; there are no more")
    console.enter("Text", "second 1")
    console.press("Search")
    console.sees("1 record; there are no more")
    assert "time=2025-10-26T01%3A30" in console.page.url


def a_partition_without_a_leader_is_named(console, nodes):
    path = nodes[0].create("single", 3, replication_factor=1, configs=COMPACTED)
    known_to_all(nodes, "single")
    states = nodes[0].get("topics/single")["partition_states"]
    lost = next(state["partition"] for state in states if state["replicas"] == [3])
    nodes[0].append(path, [{"key": "k", "value": "old", "partition": lost}])
    open_topic(console, "single")
    draft(console, "k", None)
    nodes[2].kill()
    console.press("Write")
    console.sees(f"The search for the key is incomplete in partition {lost}")
    console.errors.clear()
    console.check("incomplete")
    nodes[2].start().ready()
    assert eventually("the partition", lambda: values(nodes[0].read(path))) == ["old"]


@pytest.mark.parametrize("size", [1, 3])
def test_records(tmp_path, size):
    with cluster(tmp_path, size, logins=size > 1) as nodes, console_of(nodes[0].url, f"records{size}") as console:
        console.go("topics")
        if size > 1:
            log_in(console)
        console.sees("Create topic")
        for task in [
            a_record_reaches_its_key,
            a_tombstone_has_the_bytes_of_an_older_schema,
            a_search_finds_the_shown_key,
            the_tail_keeps_the_filter,
            times_follow_the_zone,
        ]:
            task(console, nodes)
        if size > 1:
            a_partition_without_a_leader_is_named(console, nodes)


def test_a_tombstone_spares_keys_that_look_similar(tmp_path):
    with cluster(tmp_path) as [node], console_of(node.url, "similar") as console:
        for topic, schema, key, other in [
            ("names", record(("name", "string")), '{"name": "Smith, John"}', '{"name":"Smith,John"}'),
            ("escapes", record(("name", "string")), r'{"name": "K\u00f6ln, a"}', '{"name":"Köln,a"}'),
            ("quotes", {"type": "string"}, '"a"', r'"\"a\""'),
        ]:
            path = node.create(topic, 1, configs=COMPACTED)
            Registry(node).register(f"{topic}-key", schema)
            node.append(path, [{"key": other, "value": "other"}], encode="key")
            open_topic(console, topic)
            draft(console, key, None)
            console.press("Write")
            console.sees("this tombstone would delete nothing")
            console.submit("Cancel")
            node.append(path, [{"key": key, "value": "old"}, {"key": other, "value": "other"}], encode="key")
            draft(console, key, None)
            console.submit("Write")
            _, old, _, tombstone = node.read(path)
            assert [tombstone.get(name) for name in ["key", "key_base64"]] == [old.get(name) for name in ["key", "key_base64"]]


def test_a_live_tail_says_when_it_is_behind(node):
    path = node.create("burst")
    with console_of(node.url, "default") as console:
        console.go("topics/burst?kind=live")
        console.sees("Live. New records")
        node.append(path, [{"value": str(number)} for number in range(1500)])
        console.sees("The tail is behind")
        expect(console.page.get_by_text("The tail is behind")).to_have_count(0)
        console.sees("1499")
