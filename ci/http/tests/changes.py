"""Changes of schemas: a name, the old and the new schema, and the directions in which they are compatible.

B: the new schema reads old records. F: the old schema reads new records.

The verdicts for Avro are those of Apache's Java library. Those for Protobuf follow "Updating a message type" in its language
guide, and Confluent's rules for packages and names. Those for JSON Schema follow its specification: a reader must accept every
value that the writer accepts. test_compatibility.py checks them against those libraries.
"""

from registry import record


def one(kind, **attributes):
    return record(("a", kind, attributes))


def enum(symbols, name="E", **more):
    return {"type": "enum", "name": name, "symbols": list(symbols), **more}


def fixed(size, name="X"):
    return {"type": "fixed", "name": name, "size": size}


def array(items):
    return {"type": "array", "items": items}


def linked(kind):
    return record(("a", kind), ("next", ["null", "R"]))


A, B = ("a", "int"), ("b", "string")
AVRO = [
    ("documentation", record(A), record(A, doc="more"), "BF"),
    ("fields reordered", record(A, B), record(B, A), "BF"),
    ("field added", record(A), record(A, B), "F"),
    ("field added with a default", record(A), record(A, (*B, {"default": ""})), "BF"),
    ("nullable field added without a default", record(A), record(A, ("b", ["null", "int"])), "F"),
    ("field removed", record(A, B), record(A), "B"),
    ("field renamed", record(A), record(("c", "int")), ""),
    ("field renamed with an alias", record(A), record(("c", "int", {"aliases": ["a"]})), "B"),
    ("default changed", one("int", default=1), one("int", default=2), "BF"),
    ("record renamed", record(A), record(A, name="S"), ""),
    ("record renamed with an alias", record(A), record(A, name="S", aliases=["R"]), "B"),
    ("namespace changed", record(A, namespace="x"), record(A, namespace="y"), "BF"),
    ("alias in another namespace", record(A, namespace="x"), record(A, name="y.S", aliases=["R"]), ""),
    ("int to long", one("int"), one("long"), "B"),
    ("int to float", one("int"), one("float"), "B"),
    ("long to double", one("long"), one("double"), "B"),
    ("double to float", one("double"), one("float"), "F"),
    ("int to string", one("int"), one("string"), ""),
    ("boolean to int", one("boolean"), one("int"), ""),
    ("string to bytes", one("string"), one("bytes"), "BF"),
    ("logical type added", one("long"), one({"type": "long", "logicalType": "timestamp-millis"}), "BF"),
    ("made nullable", one("int"), one(["null", "int"]), "B"),
    ("union of one", one("int"), one(["int"]), "BF"),
    ("union reordered", one(["null", "int"]), one(["int", "null"]), "BF"),
    ("branch added", one(["null", "int"]), one(["null", "int", "string"]), "B"),
    ("branch promoted", one(["null", "int"]), one(["null", "long"]), "B"),
    ("union to its widest", one(["int", "long"]), one("long"), "BF"),
    ("field added in a branch", one(["null", record(A, name="N")]), one(["null", record(A, B, name="N")]), "F"),
    ("symbol added", one(enum("XY")), one(enum("XYZ")), "B"),
    ("symbol added with a default", one(enum("XY", default="X")), one(enum("XYZ", default="X")), "BF"),
    ("symbols reordered", one(enum("XY")), one(enum("YX")), "BF"),
    ("enum renamed", one(enum("XY")), one(enum("XY", "G")), ""),
    ("enum to string", one(enum("XY")), one("string"), ""),
    ("fixed resized", one(fixed(4)), one(fixed(8)), ""),
    ("fixed to bytes", one(fixed(4)), one("bytes"), ""),
    ("items promoted", one(array("int")), one(array("long")), "B"),
    ("array to map", one(array("int")), one({"type": "map", "values": "int"}), ""),
    ("values narrowed", one({"type": "map", "values": "long"}), one({"type": "map", "values": "int"}), "F"),
    ("recursive type promoted", linked("int"), linked("long"), "B"),
    (
        "type that is used twice promoted",
        record(("x", record(A, name="N")), ("y", "N")),
        record(("y", record(("a", "long"), name="N")), ("x", "N")),
        "B",
    ),
    ("primitive at the top", "int", "long", "B"),
]


def message(members, more="", syntax=3, package="p"):
    return f'syntax = "proto{syntax}"; package {package}; message M {{ {members} }} {more}'


def retyped(old, new, verdict, more=""):
    return f"{old} to {new}", message(f"{old} a = 1;", more), message(f"{new} a = 1;", more), verdict


def labelled(name, old, new, verdict):
    return name, message(old, syntax=2), message(new, syntax=2), verdict


N, E = "message N { int32 x = 1; }", "enum E { E0 = 0; E1 = 1; }"
INT, TEXT = "int32 a = 1;", "string b = 2;"
PROTOBUF = [
    ("field added", message(INT), message(INT + TEXT), "BF"),
    ("field removed and reserved", message(INT + TEXT), message(INT + "reserved 2;"), "BF"),
    ("field renamed", message(INT), message("int32 c = 1;"), "BF"),
    ("fields reordered", message(INT + TEXT), message(TEXT + INT), "BF"),
    ("numbers swapped", message(INT + TEXT), message("int32 a = 2; string b = 1;"), ""),
    retyped("int32", "int64", "BF"),
    retyped("int32", "uint32", "BF"),
    retyped("bool", "uint64", "BF"),
    retyped("int32", "sint32", ""),
    retyped("sint32", "sint64", "BF"),
    retyped("fixed32", "sfixed32", "BF"),
    retyped("fixed64", "sfixed64", "BF"),
    retyped("fixed32", "fixed64", ""),
    retyped("float", "double", ""),
    retyped("int32", "string", ""),
    retyped("string", "bytes", "B"),
    retyped("int32", "E", "BF", E),
    retyped("string", "N", "", N),
    retyped("N", "O", "", N + "message O { string x = 1; }"),
    retyped("int32", "optional int32", "BF"),
    retyped("string", "repeated string", "BF"),
    retyped("N", "repeated N", "BF", N),
    retyped("int32", "repeated int32", ""),
    retyped("map<string, int32>", "map<string, int64>", "BF"),
    retyped("map<string, int32>", "map<string, string>", ""),
    retyped("map<string, int32>", "repeated P", "BF", "message P { string key = 1; int32 value = 2; }"),
    ("value of an enum added", message("E a = 1;", E), message("E a = 1;", "enum E { E0 = 0; E1 = 1; E2 = 2; }"), "BF"),
    ("nested field retyped", message("N a = 1;", N), message("N a = 1;", "message N { string x = 1; }"), ""),
    ("message added", message(INT), message(INT, N), "B"),
    ("nested message removed", message(INT + N), message(INT), "F"),
    ("package changed", message(INT), message(INT, package="q"), ""),
    ("one field moved to a oneof", message(INT + TEXT), message(f"oneof o {{ {INT} }} {TEXT}"), "BF"),
    ("two fields moved to a oneof", message(INT + TEXT), message(f"oneof o {{ {INT} {TEXT} }}"), "F"),
    ("field moved to an existing oneof", message(f"oneof o {{ {INT} }} {TEXT}"), message(f"oneof o {{ {INT} {TEXT} }}"), "F"),
    ("field added to a oneof", message(f"oneof o {{ {INT} }}"), message(f"oneof o {{ {INT} {TEXT} }}"), "B"),
    ("recursive message extended", message("M next = 3;"), message(INT + "M next = 3;"), "BF"),
    labelled("required field added", f"optional {INT}", f"optional {INT} required {TEXT}", "F"),
    labelled("required to optional", f"required {INT}", f"optional {INT}", "B"),
    labelled("packed", f"repeated {INT}", "repeated int32 a = 1 [packed = true];", "BF"),
]


def of(kind, **more):
    return {"type": kind, **more}


def opened(required=(), **properties):
    return of("object", properties=properties, required=list(required))


def closed(required=(), **properties):
    return {**opened(required, **properties), "additionalProperties": False}


def tagged(tag):
    return opened(["a"], a={"const": tag})


def tree(kind):
    return closed(a=kind, b={"$ref": "#"})


def defined(kind):
    return {**closed(a={"$ref": "#/definitions/x"}), "definitions": {"x": kind}}


def conditional(then, **more):
    return {"if": of("string"), "then": then, **more}


STRING, INTEGER, NUMBER, NULL = of("string"), of("integer"), of("number"), of("null")
DRAFT_4 = {"$schema": "http://json-schema.org/draft-04/schema#"}
DRAFT_2020 = {"$schema": "https://json-schema.org/draft/2020-12/schema"}
JSON = [
    ("description", STRING, of("string", description="more"), "BF"),
    ("integer to number", INTEGER, NUMBER, "B"),
    ("string to integer", STRING, INTEGER, ""),
    ("type added", STRING, of(["string", "null"]), "B"),
    ("type removed altogether", STRING, {}, "B"),
    ("property added to a closed object", closed(a=STRING), closed(a=STRING, b=STRING), "B"),
    ("property added to an open object", opened(a=STRING), opened(a=STRING, b=STRING), "F"),
    ("property of any type added to an open object", opened(a=STRING), opened(a=STRING, b={}), "BF"),
    ("required property added", closed(a=STRING), closed(["b"], a=STRING, b=STRING), ""),
    ("property made required", closed(a=STRING), closed(["a"], a=STRING), "F"),
    ("property widened", closed(a=INTEGER), closed(a=NUMBER), "B"),
    ("object closed", opened(a=STRING), closed(a=STRING), "F"),
    ("additional widened", of("object", additionalProperties=INTEGER), of("object", additionalProperties=NUMBER), "B"),
    (
        "property that is like the additional ones",
        of("object", additionalProperties=STRING),
        {**opened(a=STRING), "additionalProperties": STRING},
        "BF",
    ),
    ("pattern widened", of("object", patternProperties={"^a": INTEGER}), of("object", patternProperties={"^a": NUMBER}), "B"),
    ("property to a pattern", closed(a=STRING), {**closed(), "patternProperties": {"^[ab]": STRING}}, "B"),
    ("dependency added", opened(), {**opened(), "dependencies": {"a": ["b"]}}, "F"),
    ("minProperties added", opened(), {**opened(), "minProperties": 1}, "F"),
    ("value added to an enum", {"enum": ["a", "ab"]}, {"enum": ["a", "ab", ""]}, "B"),
    ("enum to string", {"enum": ["a", "ab"]}, of("string", maxLength=2), "B"),
    ("const to enum", {"const": "a"}, {"enum": ["a"]}, "BF"),
    ("enum to constants", {"enum": ["a", 1]}, {"oneOf": [{"const": "a"}, {"const": 1}]}, "BF"),
    ("maxLength raised", of("string", maxLength=1), of("string", maxLength=2), "B"),
    ("minLength added", STRING, of("string", minLength=1), "F"),
    ("pattern added", STRING, of("string", pattern="^a"), "F"),
    ("maximum lowered", of("number", maximum=2), of("number", maximum=1), "F"),
    ("minimum made exclusive", of("number", minimum=1), of("number", exclusiveMinimum=1), "F"),
    ("the same in draft 4", of("number", minimum=1, **DRAFT_4), of("number", minimum=1, exclusiveMinimum=True, **DRAFT_4), "F"),
    ("multiple doubled", of("integer", multipleOf=2), of("integer", multipleOf=4), "F"),
    ("items widened", of("array", items=INTEGER), of("array", items=NUMBER), "B"),
    ("maxItems added", of("array"), of("array", maxItems=1), "F"),
    ("uniqueItems added", of("array"), of("array", uniqueItems=True), "F"),
    (
        "closed tuple extended",
        of("array", items=[STRING], additionalItems=False),
        of("array", items=[STRING, INTEGER], additionalItems=False),
        "B",
    ),
    (
        "open tuple extended",
        of("array", prefixItems=[STRING], **DRAFT_2020),
        of("array", prefixItems=[STRING, INTEGER], **DRAFT_2020),
        "F",
    ),
    ("made nullable with oneOf", closed(a=STRING), {"oneOf": [NULL, closed(a=STRING)]}, "B"),
    ("types to anyOf", of(["string", "null"]), {"anyOf": [STRING, NULL]}, "BF"),
    ("branch added to anyOf", {"anyOf": [STRING, NULL]}, {"anyOf": [STRING, NULL, INTEGER]}, "B"),
    ("tagged branch added", {"oneOf": [tagged("a"), tagged("ab")]}, {"oneOf": [tagged("a"), tagged("ab"), tagged("")]}, "B"),
    ("overlapping branch added", {"oneOf": [INTEGER, NULL]}, {"oneOf": [INTEGER, NULL, NUMBER]}, ""),
    (
        "branch added beside overlapping ones",
        {"oneOf": [opened(["a"]), opened(["b"])]},
        {"oneOf": [opened(["a"]), opened(["b"]), NULL]},
        "B",
    ),
    ("part added to allOf", {"allOf": [STRING]}, {"allOf": [STRING, {"maxLength": 1}]}, "F"),
    ("not added", STRING, {**STRING, "not": {"const": "a"}}, "F"),
    ("beside a condition", conditional({"maxLength": 1}), conditional({"maxLength": 1}, maximum=1), "F"),
    ("definition widened", defined(INTEGER), defined(NUMBER), "B"),
    ("definition inlined", defined(STRING), closed(a=STRING), "BF"),
    ("recursive type widened", tree(INTEGER), tree(NUMBER), "B"),
]
TABLES = {"AVRO": AVRO, "PROTOBUF": PROTOBUF, "JSON": JSON}
