"""The routes, errors, limits and rights of the schema registry."""

import base64
import json
import socket

import pytest

from tests.harness.clusters import cluster
from tests.harness.registry import Registry, body, record, reference
from tests.harness.schema_tables import closed, enum, message, of, opened
from tests.harness.waiting import eventually
from tests.schemas.protos import descriptors

A, B = ("a", "int"), ("b", "string", {"default": ""})


@pytest.fixture
def registry(node):
    return Registry(node)


def test_every_node_has_a_version_once_it_is_acknowledged(trio):
    registries, name = [Registry(it) for it in trio], "shop/ü <b>"
    for size in range(1, 10):
        schema_id = registries[size % 3].register(name, enum(f"S{it}" for it in range(size)))
        for registry in registries:
            latest = registry.get("subjects/shop%2F%C3%BC%20%3Cb%3E/versions/latest")
            assert (latest["subject"], latest["version"], latest["id"]) == (name, size, schema_id)
            assert registry.get(f"schemas/ids/{schema_id}/versions") == [{"subject": name, "version": size}]
            assert registry.get(f"schemas/guids/{latest['guid']}")["schema"] == latest["schema"]


def test_equivalent_spellings_have_one_id_and_defaults_count(registry):
    first = registry.register("spelled", record(A, ("b", enum("X")), ("c", "E"), namespace="n"))
    fields = [("a", {"type": "int"}, {"order": "ascending"}), ("b", enum("X", "n.E")), ("c", "n.E")]
    assert registry.register("spelled", dict(reversed(record(*fields, name="n.R").items())), metadata={}) == first
    assert registry.register("spelled-too", record(*fields, name="n.R")) == first
    assert registry.get("subjects/spelled/versions") == [1]
    others = [registry.register("defaults", record((*A, {"default": it}))) for it in (1, 2)]
    annotated = registry.register("defaults", record((*A, {"default": 2})), metadata={"properties": {"owner": "shop"}})
    assert len({first, *others, annotated}) == 4
    assert registry.get(f"schemas/ids/{annotated}")["metadata"] == {"properties": {"owner": "shop"}}
    normal = registry.call("POST", "subjects/normal/versions", body(record(A, namespace="m")), normalize="True")
    assert normal["schema"] == '{"fields":[{"name":"a","type":"int"}],"name":"m.R","type":"record"}'


OPTIONS = """syntax = "proto2"; package o; import "google/protobuf/descriptor.proto";
message Note { optional string text = 1; map<string, int32> sizes = 2; }
extend google.protobuf.FieldOptions { optional Note note = 50000; repeated int32 tags = 50001; }"""
PROTO_2 = r"""syntax = "proto2"; package shop; // A comment with a { brace.
import "options.proto"; option java_package = "com.shop";
message Order {
  message First { }
  required string name = 3 [default = "ä\"\n", json_name = "n", (o.note) = { text: "x" sizes { key: "b" } sizes { key: "a" } }];
  map<int32, First> by_number = 1;
  optional bytes data = 2 [default = "\000\377", (o.tags) = 1, (o.tags) = 2, deprecated = true];
  optional double share = 4 [default = 1e3];
  optional State state = 5 [default = PAID];
  repeated group Line = 6 { optional sint64 count = 1 [default = -1]; }
  message Last { extend Order { optional bool is_last = 100; } }
  enum State { option allow_alias = true; OPEN = 2; PAID = -1; SETTLED = -1; reserved 5 to 9; }
  reserved 20, 30 to 40; reserved "gone"; extensions 100 to max;
}
service Shop { rpc Watch(Order) returns (stream Order) { option deprecated = true; } }"""
PROTO_3 = """syntax = "proto3"; import "google/type/date.proto"; import "google/protobuf/timestamp.proto";
message Event { optional int32 _count_2 = 1; oneof at { google.type.Date day = 3; google.protobuf.Timestamp time = 2; } }"""


@pytest.mark.parametrize("text", [PROTO_2, PROTO_3], ids=["proto2", "proto3"])
def test_a_protobuf_schema_has_one_id_as_text_and_as_a_descriptor(registry, text):
    registry.register("options.proto", OPTIONS, "PROTOBUF")
    subject, more = f"forms-{len(text)}", {"references": [reference("options.proto")] * (text == PROTO_2)}

    def compiled(text):
        return descriptors({"options.proto": OPTIONS, "own.proto": text})[-1]

    schema_id = registry.register(subject, base64.b64encode(compiled(text).SerializeToString()).decode(), "PROTOBUF", **more)
    printed, serialized = (registry.get(f"schemas/ids/{schema_id}", format=it)["schema"] for it in ("", "serialized"))
    assert [registry.register(subject, it, "PROTOBUF", **more) for it in (text, printed, serialized)] == [schema_id] * 3

    def outline(file):
        first = file.message_type[0]
        return [it.name for it in first.nested_type], {it.number: (it.type, it.label, it.default_value) for it in first.field}

    assert outline(compiled(printed)) == outline(compiled(text))
    assert registry.register(subject, text.replace(" = 1", " = 11", 1).replace("= 11e3", "= 2"), "PROTOBUF", **more) != schema_id


def test_deletion_is_soft_and_then_permanent_and_frees_no_id(registry):
    ids = [registry.register("gone", record(A, *[B] * it, name="Gone")) for it in range(2)]
    assert registry.error("DELETE", "subjects/gone/versions/2", permanent="true") == 40407
    assert registry.call("DELETE", "subjects/gone/versions/latest") == 2
    assert registry.error("DELETE", "subjects/gone/versions/2") == 40406
    assert registry.error("GET", "subjects/gone/versions/2") == 40402
    assert registry.get("subjects/gone/versions", deleted="true") == [1, 2]
    assert registry.error("DELETE", "subjects/gone", permanent="true") == 40405
    assert registry.call("DELETE", "subjects/gone") == [1]
    assert [registry.error("DELETE", "subjects/gone"), registry.error("GET", "subjects/gone/versions")] == [40404, 40401]
    assert ["gone" in registry.get("subjects", deleted=it) for it in ("false", "true")] == [False, True]
    assert registry.get(f"schemas/ids/{ids[1]}/schema") == record(A, B, name="Gone")
    assert registry.call("DELETE", "subjects/gone", permanent="true") == [1, 2]
    assert registry.error("GET", f"schemas/ids/{ids[1]}") == 40403
    assert registry.register("gone", record(A, name="Gone")) > ids[1]


def test_a_version_stays_while_a_schema_refers_to_it(registry):
    user = record(("at", "Place"), name="User")
    assert registry.rejection("user", user)[0] == registry.rejection("user", user, references=[reference("Place")])[0] == 42201
    registry.register("Place", record(A, name="Place"))
    schema_id = registry.register("user", user, references=[reference("Place", version=-1)])
    assert registry.get("subjects/Place/versions/1/referencedby") == [schema_id]
    assert registry.error("DELETE", "subjects/Place") == 42206
    registry.level("Place", "NONE")
    registry.register("Place", record(("a", "string"), name="Place"))
    assert registry.rejection("user", user, references=[reference("Place", version=2)])[0] == 409
    registry.call("DELETE", "subjects/user")
    registry.call("DELETE", "subjects/Place")
    assert registry.error("DELETE", "subjects/Place", permanent="true") == 42206


@pytest.mark.parametrize(
    ("level", "accepted"),
    [
        ("NONE", "1234"),
        ("BACKWARD", "23"),
        ("BACKWARD_TRANSITIVE", "3"),
        ("FORWARD", "124"),
        ("FORWARD_TRANSITIVE", "4"),
        ("FULL", "2"),
        ("FULL_TRANSITIVE", ""),
    ],
)
def test_each_level_compares_with_its_versions(registry, level, accepted):
    registry.level(level, "NONE")
    registry.register(level, enum("XZ"))
    registry.register(level, enum("XY"))
    registry.level(level, level.lower())
    candidates = {"1": enum("Y"), "2": enum("YX"), "3": enum("XYZ"), "4": enum("X")}
    assert "".join(name for name, it in candidates.items() if not registry.findings(level, it)) == accepted


@pytest.mark.parametrize(
    ("kind", "old", "new", "expected"),
    [
        ("AVRO", record(("x", record(name="N"))), record(("x", record(A, name="N"))), ["x.a:", "MISSING_DEFAULT_VALUE"]),
        ("PROTOBUF", message("int32 a = 1;"), message("string a = 1;"), ["p.M.a:", "FIELD_SCALAR_KIND_CHANGED"]),
        ("JSON", closed(x=opened()), closed(x=opened(a=of("string"))), ["x.a:", "ADDED_TO_OPEN_CONTENT_MODEL"]),
    ],
)
def test_a_rejection_names_the_field_and_the_rule(registry, kind, old, new, expected):
    registry.register(f"rejected-{kind}", old, kind)
    code, text = registry.rejection(f"rejected-{kind}", new, kind)
    assert code == 409 and all(it in text for it in expected), text


def test_modes_and_configs(registry):
    assert [registry.get(it) for it in ("config", "mode")] == [{"compatibilityLevel": "BACKWARD"}, {"mode": "READWRITE"}]
    assert [registry.error("GET", f"{it}/modes") for it in ("config", "mode")] == [40408, 40409]
    assert registry.get("mode/modes", defaultToGlobal="true") == {"mode": "READWRITE"}
    assert registry.error("PUT", "config/modes", {"compatibility": "SOME"}) == 42203
    assert registry.error("PUT", "mode/modes", {"mode": "SOME"}) == 42204
    taken = registry.register("modes", record(name="Taken"))
    assert registry.rejection("modes", record(name="New"), id=70_000)[0] == 42205
    assert registry.error("PUT", "mode/modes", {"mode": "IMPORT"}) == 42205
    registry.call("PUT", "mode/modes", {"mode": "IMPORT"}, force="true")
    assert [registry.rejection("modes", record(name="New"), **it)[0] for it in ({}, {"id": taken})] == [42205, 42207]
    assert [registry.register("modes", record(name="New"), id=70_000, version=9) for _ in range(2)] == [70_000] * 2
    registry.call("DELETE", "subjects/modes/versions/9")
    registry.call("DELETE", "subjects/modes/versions/9", permanent="true")
    assert registry.rejection("modes", record(name="Other"), id=70_000)[0] == 42207
    assert registry.register("modes", record(name="New"), id=70_000) == 70_000
    registry.call("PUT", "mode/modes", {"mode": "READONLY"})
    assert [registry.rejection("modes", record(B, name="New"))[0], registry.error("DELETE", "subjects/modes")] == [42205] * 2
    assert registry.call("DELETE", "mode/modes") == {"mode": "READONLY"}
    assert registry.register("modes", record(B, name="New")) == 70_001


def test_unknown_paths_and_invalid_requests_get_the_errors_of_the_registry(registry):
    paths = ["associations/resources/-/orders", "subjects/a/b", "schemas/ids/x", "subjects/a/versions/0", "subjects/%00/versions"]
    assert [registry.error("GET", it) for it in paths] == [404, 404, 40403, 42202, 42208]
    for invalid in [b"{", {"schema": 1}, {"schema": "{"}, {"schema": "{}", "schemaType": "XML"}, body({"type": 1}, "JSON")]:
        assert registry.error("POST", "subjects/invalid/versions", invalid) == 42201
    assert registry.node.send("GET", "/subjects", None, {"Origin": "https://other.test"}).data["error_code"] == 40301


def test_no_reference_opens_a_file_or_a_url(registry, tmp_path):
    (tmp_path / "x.json").write_text("{}")
    (tmp_path / "x.proto").write_text('syntax = "proto3";')
    with socket.create_server(("127.0.0.1", 0)) as server:
        url = f"http://127.0.0.1:{server.getsockname()[1]}/x.json"
        for target in (url, (tmp_path / "x.json").as_uri()):
            assert "opens no files" in registry.rejection("outside", {"$ref": target}, "JSON")[1]
        registry.register("outside", {"$schema": url, "$id": url}, "JSON")
        server.setblocking(False)
        pytest.raises(BlockingIOError, server.accept)
    text = f'syntax = "proto3"; import "{str(tmp_path / "x.proto")[1:]}";'
    assert "not among its references" in registry.rejection("outside", text, "PROTOBUF")[1]


def chain(length, last):
    links = {str(it): closed(a={"$ref": f"#/definitions/{it + 1}"}) for it in range(length)}
    return {"$ref": "#/definitions/0", "definitions": {**links, str(length): last}}


@pytest.mark.slow
def test_size_nesting_work_and_memory_are_bounded(tmp_path):
    with cluster(tmp_path, flags=["--memory", "256MiB"]) as [node]:
        registry = Registry(node)
        for kind, text, cause in [
            ("AVRO", json.dumps(record(doc="x" * 600_000)), "larger than"),
            ("AVRO", "[" * 100_000, "nested"),
            ("JSON", '{"not":' * 50_000, "nested"),
            ("PROTOBUF", "message M {" * 40_000, "nested"),
            ("PROTOBUF", f"option (a){'.b' * 100_000} = 1;", "nested"),
            ("PROTOBUF", f"package {'p' * 100_000}; message M {{}}", "full name"),
            ("PROTOBUF", "message M {}" * 30_000, "declarations"),
            ("PROTOBUF", "message M { option map_entry = true; }", "not the entry of a map"),
        ]:
            failure = registry.send("POST", "subjects/s/versions", {"schema": text, "schemaType": kind}).data
            assert failure["error_code"] == 42201 and cause in failure["message"], failure
        deep = b'{"schema": "\\"int\\"", "metadata": ' + b'{"a":' * 125 + b"1" + b"}" * 126
        assert registry.error("POST", "subjects/s/versions", deep) == 42201
        codes = [registry.rejection(f"s{it}", record(doc=str(it) * 200_000))[0] for it in range(10, 30)]
        assert codes[0] is None and codes[-1] == 42205
        registry.remove("s10")
        registry.register("small", record())
        assert node.peak_memory() < 256 << 20


# A development build may need longer for the limit of steps than the request waits.
@pytest.mark.long
def test_a_check_ends_at_its_limits_of_work_and_memory(tmp_path):
    with cluster(tmp_path, flags=["--memory", "256MiB"]) as [node]:
        registry = Registry(node)
        registry.register("long", chain(3000, of("integer")), "JSON")
        assert "too complex" in registry.rejection("long", chain(3000, of("number")), "JSON")[1]
        assert node.peak_memory() < 256 << 20


def test_the_rights_on_a_topic_cover_its_subjects(tmp_path):
    with cluster(tmp_path, logins=True) as [node]:
        admin, shop = Registry(node), Registry(node, ("shop", "secret"))
        node.call("PUT", "users/shop", {"password": "secret"})
        for name, operation in [("orders", "write"), ("orders", "read"), ("common", "describe")]:
            node.call("POST", "acls", {"principal": "User:shop", "resource_type": "topic", "name": name, "operation": operation})
        hidden, _ = admin.register("payroll-value", record(name="Pay")), admin.register("common", record(name="Common"))
        own = shop.register("orders-value", record(("a", "Common")), references=[reference("Common", "common")])
        assert Registry(node, None).error("GET", "subjects") == 40101
        assert shop.get("subjects") == [it["subject"] for it in shop.everything()] == ["common", "orders-value"]
        assert shop.get(f"schemas/ids/{own}/subjects") == ["orders-value"]
        denied = [
            ("GET", f"schemas/ids/{hidden}"),
            ("GET", "subjects/payroll-value/versions"),
            ("GET", "subjects/missing/versions"),
            ("POST", "subjects/common/versions", body("int")),
            ("POST", "subjects/orders-key/versions", body("Pay", references=[reference("Pay", "payroll-value")])),
            ("POST", "subjects/orders-key/versions", body("int", id=99)),
            ("DELETE", "subjects/orders-value"),
            ("PUT", "config/orders-value", {"compatibility": "NONE"}),
            ("PUT", "mode", {"mode": "READONLY"}),
        ]
        assert [shop.error(*it) for it in denied] == [40301] * len(denied)
        node.call("POST", "topics/orders/records", b"\0" + hidden.to_bytes(4))
        [read] = eventually("the record", lambda: node.get("topics/orders/records", login=shop.login, decode="true")["records"])
        assert "may not describe" in read["value_decoded"]["error"]
        assert node.failure("POST", "topics/__laminarmq_schemas/records", b"{}")[0] == 422
