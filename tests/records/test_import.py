"""The API reads files as `produce` does, and appends text in UTF-16."""

import contextlib
import gzip
import http.client
import json

import pytest

from tests.harness.clusters import cluster
from tests.harness.nodes import LINES
from tests.harness.records import values

PREVIEW = "topics/people/preview"
TITLED = "Customers in May,\r\nid,name\r\n1,Zoë\r\n2,Omar\r\n"


def parts_of(node, name, data, length=512 << 10, **options):
    place, cursor = {"head": 0, "position": 0}, {}
    while place:
        body = data[: place["head"]] + data[place["position"] :][:length]
        part = node.call("POST", PREVIEW, body, name=name, size=len(data), **cursor, **options)
        yield part
        if place := part["next"]:
            cursor = {"cursor": place["cursor"]}


def pairs(records):
    return [(record["key"], record["value"]) for record in records]


def records_of(parts):
    return [found["record"] for part in parts for found in part["records"]]


def error_of(node, path, body, headers=(), **query):
    response = node.send("POST", f"/v1/{path}", body, headers, **query)
    return response.status, response.data["detail"]


def test_a_preview_describes_the_file_and_stores_nothing(node):
    [part] = parts_of(node, "people.csv", TITLED.encode("utf-16"), key_field="id")
    assert (part["format"], part["encoding"], list(part["warnings"])) == ("csv", "UTF-16LE", ["title"])
    assert part["csv"] == {"separator": ",", "header_line": 2, "columns": ["id", "name"]}
    assert part["records"][0] == {"line": 3, "batch_bytes": 93, "record": {"key": "1", "value": '{"id":"1","name":"Zoë"}'}}
    assert node.send("GET", "/v1/topics/people").status == 404


ROWS = "".join(f'{number};"ä\r\n😀 {number}"\r\n' for number in range(700))
OBJECTS = [{"id": number, "note": "世界"} for number in range(700)]
FILES = {
    "title.csv": (f"Stock;\r\nid;note\r\n{ROWS}".encode("utf-16"), "--input csv -k .id", {"key_field": "id"}),
    "mac.csv": (("id,note\r" + '1,"é\rb"\r' * 2000).encode("cp1252"), "--input csv --encoding cp1252", {"encoding": "cp1252"}),
    "array.json": (json.dumps(OBJECTS, ensure_ascii=False).encode(), "--input json-values", {}),
    "indented.json": (json.dumps(OBJECTS, indent=1).encode("utf-16"), "--input json-values -k .id", {"key_field": "id"}),
    "keys.jsonl": ("".join(json.dumps({"key": f"k{o['id']}", "value": o}) + "\n" for o in OBJECTS).encode(), "--input json", {}),
    "log.txt": (("one line\r\n\r\n" * 1500 + "last").encode("utf-8-sig"), "--skip-blank", {}),
    "long.csv.gz": (gzip.compress(("id,note\n" + f"1,{'x' * 5000}\n" * 500).encode()), "--input csv", {}),
}


@pytest.mark.parametrize("name", FILES)
def test_the_parts_of_a_file_have_the_records_of_produce(node, tmp_path, name):
    data, flags, options = FILES[name]
    (tmp_path / name).write_bytes(data)
    path = node.create(f"import-{name}")
    node.run("produce", f"import-{name}", *flags.split(), tmp_path / name)
    parts = list(parts_of(node, name, data, 9001, **options))
    assert len(parts) > 1
    assert pairs(records_of(parts)) == pairs(node.read(path))


def test_the_records_of_a_preview_are_lines_of_an_append(node):
    record = {"key_base64": "/w==", "value": None, "headers": [{"key": "a", "value": "b"}]}
    assert records_of(parts_of(node, "a", json.dumps(record).encode())) == [record]
    path = node.create("import-appended")
    node.append(path, [record])
    assert record.items() <= node.read(path)[0].items()


def test_data_with_a_field_named_value_stays_whole(node):
    assert values(records_of(parts_of(node, "a.json", b'{"sensor":1,"value":2}'))) == ['{"sensor":1,"value":2}']


@pytest.mark.parametrize(
    ("data", "options", "status", "words"),
    [
        (TITLED.encode(), {"key_field": "Id"}, 422, "no column for the key (it has `id`, `name`)"),
        (b"a,b\n1,2\n3\n", {}, 422, "line 3 of a.csv"),
        (b"a,b\n1,\xe4\n", {}, 422, "not UTF-8"),
        (b"PK\x03\x04....", {}, 422, "save a spreadsheet as CSV"),
        (gzip.compress(b"a\n1\n")[:-6], {}, 422, "truncated"),
        (gzip.compress(b"a\n1\n"), {"size": 1000}, 413, "decompress it"),
        (b"a\n1\n", {"size": 65 << 20}, 413, "64 MiB"),
        (b"a\n1", {"size": 1000}, 413, "too large for one request"),
        (b",".join(b"n%01000d" % at for at in range(60)) + (b"\na" + b",b" * 59) * 99, {}, 413, "too large as JSON"),
        (b"a\n1\n", {"cursor": "e30="}, 422, "invalid cursor"),
    ],
    ids=range(10),
)
def test_a_file_that_cannot_be_read_gets_the_reason(node, data, options, status, words):
    got, detail = error_of(node, PREVIEW, data, name="a.csv", **options)
    assert (got, words in detail) == (status, True), detail


def test_appended_text_in_utf_16_is_converted_or_rejected(node):
    path, text = node.create("import-utf-16"), '{"a":"ä"}\r\n{"a":"世"}\r\n'
    for encoding, content_type, query in [
        ("utf-16", "text/plain", {"format": "lines"}),
        ("utf-16-be", "text/plain; charset=UTF-16BE", {"format": "lines"}),
        ("utf-8-sig", "text/plain", {"format": "lines"}),
        ("utf-16-le", "application/json; charset=utf-16", {"format": "events"}),
        ("utf-16", LINES["Content-Type"], {}),
    ]:
        places = node.call("POST", path, text.encode(encoding), {"Content-Type": content_type}, **query)["records"]
        assert values(node.read(path, offset=places[0]["offset"])) == text.split(), (encoding, content_type)
    for body, words in [
        (text.encode("utf-16-le"), "charset=utf-16le"),
        (text.encode("utf-32"), "UTF-32"),
        (text.encode("utf-16")[:-1], "not UTF-16LE in line 2"),
    ]:
        status, detail = error_of(node, path, body, format="lines")
        assert (status, words in detail) == (422, True), detail
    offset = node.call("POST", path, b"\xff\xfea\0")["offset"]
    assert node.read(path, offset=offset)[0]["value_base64"] == "//5hAA=="


@pytest.mark.slow
def test_a_preview_shares_the_memory_of_a_small_node_with_an_append(tmp_path):
    with cluster(tmp_path, flags=["--memory", "128MiB"]) as [node]:
        path = node.create("busy")
        with contextlib.closing(http.client.HTTPConnection(node.http)) as unfinished:
            unfinished.request("POST", f"/v1/{path}", b"x" * 1000, {"Content-Length": "1001"})
            for count in [1, 100, 6000]:
                assert len(records_of(parts_of(node, "a.csv", b"id,note\n" + b"1,%0100d\n" % 0 * count))) == count
            unfinished.send(b"x")
            assert unfinished.getresponse().status < 300


def test_rows_may_be_far_larger_than_their_text(node):
    data = b"n" * 1000 + b"\n1" * 3000
    assert len(records_of(parts_of(node, "a.csv", data))) == 3000


def test_a_preview_has_the_limits_of_an_append(node):
    path = node.create("import-limits", configs={"max.message.bytes": 2000, "cleanup.policy": "compact"})
    for length, size, is_stored in [(1925, 2000, True), (1926, 2001, False)]:
        line = json.dumps({"key": "k", "value": "x" * length, "headers": [{"key": "a", "value": "b"}]}).encode()
        part = node.call("POST", "topics/import-limits/preview", line)
        assert part["limits"] == {"batch_bytes": 2000, "request_bytes": 3 << 20, "needs_keys": True}
        assert part["records"][0]["batch_bytes"] == size
        assert (node.send("POST", f"/v1/{path}", line, LINES).status < 300) == is_stored
