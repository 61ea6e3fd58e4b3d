"""`laminarmq schema`, `produce --schema` and `consume --decode`."""

import base64
import io
import json
import subprocess
from decimal import Decimal

import fastavro
import pytest

from tests.harness.clusters import cluster, known_to_all
from tests.harness.nodes import ADMIN, Node, supervised
from tests.harness.programs import BINARY
from tests.harness.registry import Registry, record, reference
from tests.harness.schema_tables import closed, enum, fixed, message, of, opened


def command(node, *words, **options):
    return node.run(*words, "--registry", node.url, **options)


def test_register_check_list_get_and_delete(node, tmp_path):
    old, new = tmp_path / "order.json", tmp_path / "new.avsc"
    old.write_text(json.dumps(record(("ä", "int")), indent=2, ensure_ascii=False), "utf-16", newline="\r\n")
    new.write_text(json.dumps(record(("b", "int"))), "utf-8-sig")
    first = json.loads(command(node, "schema", "register", "cli/a b", old, "--json").stdout)
    checked = command(node, "schema", "check", "cli/a b", new, status=1)
    assert "b: the writer lacks this field" in checked.stdout and "incompatible" in checked.stderr
    assert "MISSING_DEFAULT" in command(node, "schema", "register", "cli/a b", new, status=1).stderr
    assert "version 2" in command(node, "schema", "register", "cli/a b", new, "--compatibility", "none").stdout
    assert json.loads(command(node, "schema", "get", "--id", str(first["id"])).stdout) == record(("ä", "int"))
    assert [it["version"] for it in json.loads(command(node, "schema", "list", "cli/a b", "--json").stdout)] == [1, 2]
    assert "--yes" in command(node, "schema", "delete", "cli/a b", status=1).stderr
    assert "cli/a b" in command(node, "schema", "list").stdout
    command(node, "schema", "delete", "cli/a b", "--permanent", "--yes")
    assert "not found" in command(node, "schema", "get", "--id", str(first["id"]), status=1).stderr
    assert "not as a schema registry" in node.run("schema", "list", "--registry", f"{node.url}/v1", status=1).stderr
    assert "secret" not in node.run("schema", "list", "--registry", "http://user:secret@localhost", status=2).stderr


DECIMAL = {"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2}
ALL_TYPES = record(
    ("id", "long"),
    ("text", ["null", "string"]),
    ("shares", {"type": "map", "values": {"type": "array", "items": "double"}}),
    ("state", enum("XY")),
    ("hash", fixed(2)),
    ("price", DECIMAL),
    ("flag", "boolean", {"default": True}),
    ("next", ["null", "R"], {"default": None}),
)


def test_avro_records_are_those_of_another_library(node):
    schema_id = Registry(node).register("all-value", ALL_TYPES)
    value = {"id": -(2**63), "text": "ü", "shares": {"a": [1.5], "b": []}, "state": "Y", "hash": "AP8=", "price": "-1.28"}
    lines = [value, {**value, "text": {"string": "ü"}, "price": "1234567890123456789012.80", "next": value}]
    command(node, "produce", "all", "--schema", "all-value", input="\r\n\r\n".join(map(json.dumps, lines)))
    raw = [base64.b64decode(it["value_base64"]) for it in node.read("topics/all/records")]
    assert {it[:5] for it in raw} == {b"\0" + schema_id.to_bytes(4)}
    first = {**value, "hash": b"\0\xff", "price": Decimal("-1.28"), "flag": True, "next": None}
    second = {**first, "price": Decimal(lines[1]["price"]), "next": first}
    assert [fastavro.schemaless_reader(io.BytesIO(it[5:]), ALL_TYPES) for it in raw] == [first, second]
    printed = command(node, "consume", "all", "--decode", "--grep", '"price":"1234').stdout
    assert json.loads(printed) == {**lines[1], "text": "ü", "flag": True, "next": {**value, "flag": True, "next": None}}
    for wrong, cause in [({"price": 1.234}, "price: expected a decimal"), ({"next": {**value, "x": 1}}, "next: x: the schema")]:
        failed = command(node, "produce", "all", "--schema", "all-value", input=json.dumps({**value, **wrong}), status=1)
        assert cause in failed.stderr


PLACE = {"PROTOBUF": 'syntax = "proto3"; message Place { string city = 1; }', "JSON": closed(city=of("string"))}
ORDER = {
    "PROTOBUF": message("", 'import "place"; message Order { int32 id = 1; Place to = 2; }'),
    "JSON": closed(id=of("integer"), to={"$ref": "place"}),
}


@pytest.mark.parametrize("kind", ORDER)
def test_json_is_encoded_and_decoded_with_references_and_keys(node, kind):
    registry, value = Registry(node), {"id": 7, "to": {"city": "Köln"}}
    registry.register(f"{kind}-place", PLACE[kind], kind)
    registry.register(f"{kind}-value", ORDER[kind], kind, references=[reference("place", f"{kind}-place")])
    registry.register(f"{kind}-key", "string")
    node.create(kind, configs={"schema.validation": "both"})
    flags = [
        "produce",
        kind,
        "--schema",
        f"{kind}-value",
        "--schema-message",
        "Order",
        "--key-schema",
        f"{kind}-key",
        "-k",
        ".to.city",
    ]
    command(node, *flags, input=json.dumps(value))
    assert "does not match" in command(node, *flags, input=json.dumps({**value, "id": "x"}), status=1).stderr
    assert "has no schema id" in node.run("produce", kind, input="plain", status=1).stderr
    for how in (["-o", "start", "-e"], ["-g", kind, "-o", "start", "-e"], ["--last-per-key"], ["-o", "-1", "-n", "1"]):
        key, text = command(node, "consume", kind, "--decode", "-f", "%k %s", *how).stdout.split(" ")
        assert (json.loads(key), json.loads(text)) == ("Köln", value)


def test_copy_keeps_ids_versions_references_deletions_and_levels(tmp_path):
    with cluster(tmp_path / "from", logins=True) as [old], cluster(tmp_path / "to") as [new]:
        source, target = Registry(old), Registry(new)
        source.register("gap", "int")
        source.remove("gap")
        source.level("z", "NONE")
        for name in ("Old", "Gone", "Place"):
            source.register("z", record(name=name))
        source.register("a", record(("to", "Place")), references=[reference("Place", "z", 3)])
        source.register("deleted", ORDER["PROTOBUF"].replace('import "place";', "message Place {}"), "PROTOBUF")
        for path in ["z/versions/1", "z/versions/2", "z/versions/2?permanent=true", "deleted"]:
            source.call("DELETE", f"subjects/{path}")
        flags = ["schema", "copy", "--from", old.url]
        assert "--from-user" in command(new, *flags, status=1).stderr
        flags += ["--from-user", ADMIN[0], "--from-password-file", tmp_path / "from/password"]
        for _ in range(2):
            assert command(new, *flags).stdout == "copied 4 versions of 3 subjects\n"
            assert target.everything() == source.everything()
        assert [target.get("config/z"), target.get("mode")] == [{"compatibilityLevel": "NONE"}, {"mode": "READWRITE"}]
        assert target.register("new", "long") == source.register("new", "string")
        assert "cannot copy version 1 of `new`" in command(new, *flags, status=1).stderr


def test_config_shows_and_sets_the_level_and_the_mode(node):
    def config(*flags):
        return json.loads(node.run("schema", "config", "configured", "--json", *flags).stdout)

    assert config("--compatibility", "full-transitive", "--mode", "read-only") == {
        "compatibility": "FULL_TRANSITIVE",
        "mode": "READONLY",
    }
    assert Registry(node).rejection("configured", "int")[0] == 42205
    assert config("--compatibility", "none", "--mode", "readwrite") == config() == {"compatibility": "NONE", "mode": "READWRITE"}
    assert config("--reset") == {"compatibility": "BACKWARD", "mode": "READWRITE"}


def test_commands_use_no_registry_of_another_cluster(node, tmp_path):
    """The other broker has the same HTTP port on another address, so its host for Kafka leads to the wrong registry."""
    other = Node(tmp_path / "other", ["--http-api", "true"])
    other.http = node.http.replace("127.0.0.1", "127.0.0.2")
    with supervised(other):
        other.start().ready()
        other.run("schema", "register", "lost", "-", input='"int"')
        assert Registry(other).get("subjects") == ["lost"] and "lost" not in Registry(node).get("subjects")


def test_a_flag_reads_bytes_with_the_length_that_earlier_versions_wrote(node):
    prefix = Registry(node).register("blobs-value", "bytes").to_bytes(5, "big")
    node.call("POST", node.create("blobs"), prefix + b"\x06abc")
    assert node.run("consume", "blobs", "-o", "start", "-e", "--decode", "--length-prefixed-bytes").stdout == '"YWJj"\n'


def test_encoding_removes_a_header_that_names_the_former_schema(node):
    Registry(node).register("rewritten-value", "int")
    path = node.create("rewritten")
    line = {"value": "5", "headers": [{"key": "__value_schema_id", "value": "old"}]}
    node.run("produce", "rewritten", "--input", "json", "--schema", "rewritten-value", input=json.dumps(line))
    node.append(path, [line], encode="value")
    assert [stored["headers"] for stored in node.read(path)] == [[], []]


@pytest.mark.long
def test_decoding_continues_with_the_registry_of_another_node(tmp_path):
    with cluster(tmp_path, 3) as nodes:
        nodes[0].create("t")
        known_to_all(nodes, "t")
        words = [BINARY, "consume", "t", "-b", nodes[0].kafka, "-o", "start", "-n", "2", "--decode", "--timeout", "60s"]
        with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as consumer:
            for schema in ["int", "long"]:
                Registry(nodes[1]).register("t-value", schema)
                nodes[1].run("produce", "t", "--schema", "t-value", input="7")
                assert consumer.stdout.readline() == "7\n"
                nodes[0].kill()


ROW_TYPES = {
    "AVRO": record(("zip", ["null", "string"]), ("id", "long"), ("paid", "boolean"), ("rest", ["null", "double"])),
    "PROTOBUF": message("string zip = 1; int64 id = 2; bool paid = 3; optional double rest = 4;"),
    "JSON": {
        **closed(zip=of("string"), id={"$ref": "#/$defs/id"}, paid=of("boolean"), rest={"oneOf": [of("null"), of("number")]}),
        "$defs": {"id": of("integer")},
    },
}


@pytest.mark.parametrize("kind", ROW_TYPES)
def test_cells_get_the_types_of_the_schema_as_in_the_console(node, tmp_path, kind):
    topic, file = f"rows-{kind}", tmp_path / "rows.csv"
    Registry(node).register(f"{topic}-value", ROW_TYPES[kind], kind)
    header, *lines = table = ["zip;id;paid;rest", f"123;{2**63 - 1};TRUE;1.5", "007;2;false;"]
    rows = [dict(zip(header.split(";"), line.split(";"), strict=True)) for line in lines]
    file.write_text("\n".join(table), "utf-8-sig", newline="\r\n")
    produce = ["produce", topic, file, "--input", "csv", "--schema", f"{topic}-value"]
    command(node, *produce)
    node.append(f"topics/{topic}/records", [{"value": json.dumps(row)} for row in rows], encode="value", csv_rows="true")
    file.write_text("zip,id,paid,rest\n1,1,true,1\n2,two,true,1\n")
    assert "line 3" in command(node, *produce, status=1).stderr
    stored = list(map(json.loads, command(node, "consume", topic, "--decode", "-o", "start", "-e").stdout.splitlines()))
    cells = [(it["zip"], int(it["id"]), it.get("paid", False), it.get("rest")) for it in stored]
    assert cells == [("123", 2**63 - 1, True, 1.5), ("007", 2, False, None)] * 2


def linked(count, last):
    """A JSON Schema whose only property leads to `last` through a chain of references."""
    links = {str(number): {"allOf": [{"$ref": f"#/$defs/{number + 1}"}]} for number in range(count)}
    draft = "2019-09" if "$recursiveRef" in last else "2020-12"
    anchor = {"$recursiveAnchor": True} if "$recursiveRef" in last else {"$dynamicAnchor": "root"}
    root = {"$schema": f"https://json-schema.org/draft/{draft}/schema", **anchor, **opened(next={"$ref": "#/$defs/0"})}
    return {**root, "$defs": {**links, str(count): last}}


@pytest.mark.parametrize(("keyword", "target"), [("ref", "#"), ("recursiveRef", "#"), ("dynamicRef", "#root")])
def test_a_deep_value_of_a_recursive_schema_is_rejected(node, keyword, target):
    subject = f"linked-{keyword}"
    Registry(node).register(subject, linked(200, {f"${keyword}": target}), "JSON")
    for flags in [["--schema", subject], ["--key-schema", subject, "-K", "="]]:
        for depth, status in [(2, 0), (99, 1)]:
            text = '{"next":' * depth + "{}" + "}" * depth
            said = command(node, "produce", subject, *flags, input=text + ("=v" if "-K" in flags else ""), status=status).stderr
            assert ("nested subschemas" in said) == bool(status)
