"""Imports in the console: on the default node, and on three nodes with logins behind nginx."""

import contextlib
import gzip
import json
import random

import pytest
from brokers import cluster, known_to_all
from browser import console_of, log_in, nginx
from playwright.sync_api import expect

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
    console.page.get_by_text("More options").click()
    console.enter("Encoding", "windows-1252")
    console.sees("Columns, from line 2: id, name, city")
    console.page.get_by_text("More options").click()
    console.enter("Key from", "Id")
    console.sees("no column for the key (it has `id`, `name`, `city`)")
    expect(import_button(console)).to_be_disabled()
    console.enter("Key from", "id")
    console.sees("Preview: 2 records")
    console.sees("(`Customers in May`) are skipped")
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
