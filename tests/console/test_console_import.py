"""Imports in the console: on the default node, and on three nodes with logins behind nginx."""

import contextlib
import gzip
import json
import random

import pytest
from playwright.sync_api import expect

from tests.harness.browser import console_of, log_in, lose_next_response, nginx
from tests.harness.clusters import cluster, known_to_all
from tests.harness.records import values
from tests.harness.waiting import eventually

pytestmark = pytest.mark.long


def choose(console, topic, name, data):
    console.go(f"topics/{topic}")
    expect(console.page.get_by_role("heading", level=1)).to_have_text(topic)
    console.press("Import")
    console.page.get_by_label("File", exact=True).set_input_files({"name": name, "mimeType": "text/plain", "buffer": data})


def import_button(console):
    return console.page.get_by_role("dialog").get_by_role("button", name="Import")


def a_spreadsheet_gets_a_preview(console, node):
    text = "Customers in May;;\r\nid;name;city\r\n1;Ada Lovelace;London\r\n2;Zoë Müller;Köln\r\n"
    choose(console, "people", "people.csv", text.encode("cp1252"))
    console.sees("it is not UTF-8 (“Encoding” names another encoding")
    console.enter("Encoding", "windows-1252")
    console.sees("Columns, from line 2: id, name, city")
    console.page.get_by_text("More options").click()
    console.enter("Key from", "Id")
    console.sees("no column for the key (it has “id”, “name”, “city”)")
    expect(import_button(console)).to_be_disabled()
    console.enter("Key from", "id")
    console.sees("Preview: 2 records")
    console.sees("(“Customers in May”) are skipped")
    console.errors.clear()
    console.check("import")
    assert node.read("topics/people/records") == []
    console.submit("Import")
    stored = [(record["key"], json.loads(record["value"])["city"]) for record in node.read("topics/people/records")]
    assert stored == [("1", "London"), ("2", "Köln")]


def a_large_file_keeps_its_keys(console, node):
    lines = [json.dumps({"key": f"k{number}", "value": "x" * 2000}) for number in range(800)]
    choose(console, "large", "broken.jsonl", "\n".join([*lines, "{"]).encode())
    console.sees("Line 801 of broken.jsonl")
    expect(import_button(console)).to_be_disabled()
    console.submit("Cancel")
    choose(console, "large", "large.jsonl", "\n".join(lines).encode())
    console.submit("Import")
    assert [record["key"] for record in node.read("topics/large/records")] == [f"k{number}" for number in range(800)]


@pytest.mark.parametrize("size", [1, 3])
def test_imports(tmp_path, size):
    is_secured = size > 1
    with contextlib.ExitStack() as stack:
        nodes = stack.enter_context(cluster(tmp_path, size, logins=is_secured))
        for topic in ["people", "large"]:
            nodes[0].create(topic)
            known_to_all(nodes, topic)
        url = stack.enter_context(nginx(tmp_path, nodes)) if is_secured else nodes[0].url
        console = stack.enter_context(console_of(url, f"import-{size}"))
        console.go("topics")
        if is_secured:
            log_in(console)
        console.sees("people")
        a_spreadsheet_gets_a_preview(console, nodes[0])
        a_large_file_keeps_its_keys(console, nodes[0])
        noise = random.Random(1).randbytes(1_200_000).hex("\n", 1000)
        choose(console, "people", "noise.txt.gz", gzip.compress(noise.encode()))
        console.sees("A proxy has rejected a request" if is_secured else "Preview: 1,200 records")


def test_a_preview_repeats_a_part_a_few_times(tmp_path):
    def reject(route):
        rejected.append(route.request.url)
        route.fulfill(status=503, json={"detail": "the node is busy"})

    rejected = []
    with cluster(tmp_path) as [node], console_of(node.url, "import-busy") as console:
        node.create("busy")
        console.page.route("**/preview?*cursor=*", reject, times=1)
        choose(console, "busy", "a.txt", (b"x" * 999 + b"\n") * 600)
        expect(console.page.get_by_text("Preview: 600 records").or_(console.page.get_by_text("Read again"))).to_be_visible()
        assert console.page.get_by_text("Read again").count() == 0
        console.submit("Cancel")
        console.page.route("**/preview?*", reject)
        choose(console, "busy", "a.txt", b"x")
        console.sees("The node is busy")
        assert len(rejected) == 1 + 5


@pytest.mark.parametrize("size", [1, 3])
def test_an_interrupted_import_without_keys_stores_each_record_once(tmp_path, size):
    with cluster(tmp_path, size) as nodes, console_of(nodes[0].url, f"import-resumed-{size}") as console:
        node = nodes[0]
        path = node.create("resumed", 3)
        known_to_all(nodes, "resumed")
        choose(console, "resumed", "a.txt", b"a\nb\nc")
        lose_next_response(console.page, "**/records?format=*")
        console.press("Import")
        console.sees("Import continues there")
        console.submit("Import")
        assert values(node.read(path)) == ["a", "b", "c"]
        if size > 1:
            an_import_continues_once_its_partition_has_a_leader(console, nodes)


def an_import_continues_once_its_partition_has_a_leader(console, nodes):
    node = nodes[0]
    path = node.create("single", 3, replication_factor=1)
    known_to_all(nodes, "single")
    # Each of the three requests goes to another partition.
    lines = [f"{number:0150000}" for number in range(3)]
    choose(console, "single", "a.txt", "\n".join(lines).encode())
    console.sees("Preview: 3 records")
    nodes[2].kill()
    console.press("Import")
    console.sees("Import continues there")
    nodes[2].start().ready()
    eventually("the partition", lambda: node.send("GET", f"/v1/{path}").status == 200)
    console.submit("Import")
    assert sorted(values(node.read(path))) == lines


def test_a_preview_rejects_what_the_topic_would_reject(tmp_path):
    with cluster(tmp_path) as [node], console_of(node.url, "import-limits") as console:
        node.create("small", configs={"max.message.bytes": 2000})
        node.create("compacted", configs={"cleanup.policy": "compact"})
        node.create("wide", configs={"max.message.bytes": 8 << 20})
        for topic, data, words in [
            ("small", b"a\nb\n" + b"x" * 2000, "line 3 cannot be imported: it needs 2,070 bytes"),
            ("compacted", b'{"key":"a","value":"b"}\n{"key":null,"value":"c"}', "line 2 cannot be imported: it has no key"),
            ("wide", b"a\nx" + b'"' * 1_600_000, "a request has at most"),
        ]:
            choose(console, topic, "a.jsonl" if topic == "compacted" else "a.txt", data)
            console.sees(words)
            expect(import_button(console)).to_be_disabled()
            console.submit("Cancel")


def test_the_requests_of_an_import_fit_the_batches_of_the_topic(tmp_path):
    with cluster(tmp_path) as [node], console_of(node.url, "import-batches") as console:
        path = node.create("small", configs={"max.message.bytes": 2000})
        lines = [f"{number:0500}" for number in range(10)] + ["x" * 1930]
        choose(console, "small", "a.txt", "\n".join(lines).encode())
        console.submit("Import")
        assert values(node.read(path)) == lines


def test_another_file_after_a_partial_import_can_skip_the_stored_records(tmp_path):
    with cluster(tmp_path) as [node], console_of(node.url, "import-repaired") as console:
        path = node.create("repaired")
        lines = [f"{number:0150000}" for number in range(3)]
        console.page.route("**/records?*sequence=2", lambda route: route.fulfill(status=422, json={"detail": "no"}), times=1)
        choose(console, "repaired", "a.txt", "\n".join(lines).encode())
        console.press("Import")
        console.sees("The first 2 records are stored.")
        repaired = {"name": "b.txt", "mimeType": "text/plain", "buffer": "\n".join([*lines[:2], "c"]).encode()}
        console.page.get_by_label("File", exact=True).set_input_files(repaired)
        console.sees("The first 2 records are stored from the earlier attempt")
        for stale in ["Imported 2 of 3", "records are stored."]:
            expect(console.page.get_by_text(stale)).to_have_count(0)
        console.page.get_by_label("Skip the first 2 records").check()
        console.errors.clear()
        console.check("import")
        console.submit("Import")
        assert values(node.read(path)) == [*lines[:2], "c"]


def test_a_preview_notices_tabs_and_keeps_the_name_of_the_file(tmp_path):
    with cluster(tmp_path) as [node], console_of(node.url, "import-tabs") as console:
        node.create("tabs")
        choose(console, "tabs", "a.txt", "id\tname\r\n1\tZoë\r\n".encode("utf-16"))
        console.sees("If this is a table")
        console.enter("Content", "csv")
        console.sees("Read as CSV with tabs")
        for name in ["sheet.xlsx", "sheet"]:
            console.submit("Cancel")
            choose(console, "tabs", name, b"PK\x03\x04....")
            expect(console.page.get_by_text("cannot be read")).to_contain_text(f"{name} is")


def test_a_full_disk_is_named_instead_of_the_registry(tmp_path):
    with cluster(tmp_path) as [node], console_of(node.url, "import-full") as console:
        node.create("full")
        nodes = [{**found, "accepts_writes": False} for found in node.get("nodes")["nodes"]]
        console.page.route("**/v1/nodes", lambda route: route.fulfill(json={"nodes": nodes}))
        console.page.route("**/versions/latest", lambda route: route.fulfill(status=500, json={"message": "no log"}))
        console.go("topics")
        console.sees("is full, so it rejects writes")
        choose(console, "full", "a.txt", b"a")
        expect(console.page.get_by_role("dialog")).to_contain_text("is full, so it rejects writes")
