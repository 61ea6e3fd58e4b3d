"""The registry has the verdicts of the tables, and the libraries of the formats confirm them."""

import itertools
import json
import os
import random
import subprocess
from pathlib import Path

import jsonschema
import pytest
from google.protobuf.unknown_fields import UnknownFieldSet

from tests.harness.programs import ROOT
from tests.harness.registry import Registry
from tests.harness.schema_tables import AVRO, JSON, PROTOBUF, TABLES, table
from tests.schemas.protos import message_class


def verdict(backward, forward):
    return "B" * backward + "F" * forward


@pytest.mark.parametrize("kind", TABLES)
def test_each_change_has_the_verdict_of_the_table(node, kind):
    registry, found = Registry(node), {}
    for number, (name, old, new, _) in enumerate(TABLES[kind]):
        registry.level(subject := f"change-{kind}-{number}", "FULL")
        registry.register(subject, old, kind)
        findings = " ".join(registry.findings(subject, new, kind))
        found[name] = verdict("reading version 1" not in findings, "reading the new schema" not in findings)
    assert len(found) >= 30 and found == {it[0]: it[3] for it in TABLES[kind]}


def compatible_pairs(node, kind):
    """Returns all schemas of a table, and the indexes of each reader and writer that the registry calls compatible."""
    registry, schemas = Registry(node), list({json.dumps(it): it for row in TABLES[kind] for it in row[1:3]}.values())
    for number, schema in enumerate(schemas):
        registry.register(f"pair-{kind}-{number}", schema, kind)
    pairs = itertools.product(range(len(schemas)), repeat=2)
    return schemas, {it for it in pairs if not registry.findings(f"pair-{kind}-{it[1]}", schemas[it[0]], kind)}


def java_reads(pairs, text=json.dumps):
    directory, source = Path(os.environ["SYSTEM_TESTS_DIR"], "avro"), ROOT / "tests/schemas/avro"
    copy = ["mvn", "-q", "-B", "-f", source / "pom.xml", "dependency:copy-dependencies", f"-DoutputDirectory={directory}"]
    subprocess.run(copy, check=True)
    lines = "".join(f"{text(reader)}\t{text(writer)}\n" for reader, writer in pairs)
    output = subprocess.check_output(["java", "-cp", f"{directory}/*", source / "Verdicts.java"], input=lines, text=True)
    return [it == "COMPATIBLE" for it in output.split()]


@pytest.mark.long
def test_apaches_checker_agrees_on_all_pairs_of_avro_schemas(node):
    reads = java_reads(pair for _, old, new, _ in AVRO for pair in [(new, old), (old, new)])
    assert [verdict(*reads[at : at + 2]) for at in range(0, len(reads), 2)] == [it[3] for it in AVRO]
    schemas, compatible = compatible_pairs(node, "AVRO")
    pairs = list(itertools.product(range(len(schemas)), repeat=2))
    reads = java_reads((schemas[reader], schemas[writer]) for reader, writer in pairs)
    assert compatible == {pair for pair, it in zip(pairs, reads, strict=True) if it}
    print(f"Avro: {len(compatible)} of {len(pairs)} pairs are compatible")


@pytest.mark.long
def test_apaches_parser_rejects_the_defects_and_accepts_the_extensions():
    rows = table("syntax")["AVRO"]
    reads = java_reads([(row["schema"], row["schema"]) for row in rows.values()], text=str)
    assert dict(zip(rows, reads, strict=True)) == {
        name: row["verdict"] in ("standard", "extension") for name, row in rows.items()
    }


def json_values():
    scalars = [None, True, "", "a", "ab", "abc", "x", 0, 1, 1.5, 2, 4]
    arrays = [list(it) for size in range(4) for it in itertools.product(["a", 1, 1.5], repeat=size)]
    members = [..., None, "", "a", "ab", 1, 1.5, {"a": 1}, {"a": 1.5}]
    objects = [dict(zip("abc", it, strict=True)) for it in itertools.product(members, members, [..., "a", 1, 1.5])]
    return scalars + arrays + [{name: value for name, value in it.items() if value is not ...} for it in objects]


@pytest.mark.long
def test_compatible_json_schemas_accept_the_values_of_their_writers(node):
    values = json_values()

    def accepted(schema):
        validator = jsonschema.validators.validator_for(schema, jsonschema.Draft7Validator)(schema)
        return {at for at, value in enumerate(values) if validator.is_valid(value)}

    # So each incompatible change has a value that shows it.
    found = {name: verdict(accepted(new) >= accepted(old), accepted(old) >= accepted(new)) for name, old, new, _ in JSON}
    assert found == {it[0]: it[3] for it in JSON}
    schemas, compatible = compatible_pairs(node, "JSON")
    sets = list(map(accepted, schemas))
    assert [(schemas[reader], schemas[writer]) for reader, writer in compatible if not sets[reader] >= sets[writer]] == []
    print(f"JSON Schema: {len(compatible)} of {len(schemas) ** 2} pairs are compatible, with {len(values)} values")


def fill(message, choices, depth=0):
    """Its numbers fit into all types."""
    for field in message.DESCRIPTOR.fields:
        if not field.is_required and (choices.random() < 0.3 or depth > 2):
            continue
        own, scalar = getattr(message, field.name), {field.TYPE_STRING: "tëxt", field.TYPE_BYTES: b"\xff"}
        if field.message_type and field.message_type.GetOptions().map_entry:
            own["key"] = scalar.get(field.message_type.fields[1].type, 1)
        elif field.message_type:
            fill(own.add() if field.is_repeated else own, choices, depth + 1)
        elif field.is_repeated:
            own.extend([scalar.get(field.type, 1)] * 2)
        else:
            setattr(message, field.name, True if field.type == field.TYPE_BOOL else scalar.get(field.type, 1))
    return message


def assert_readable(reader, written):
    """It parses, and each field that the reader knows has arrived."""
    read = reader.FromString(written.SerializeToString())
    known = {it.number for it, _ in written.ListFields()} & set(reader.DESCRIPTOR.fields_by_number)
    assert read.IsInitialized() and known == {it.number for it, _ in read.ListFields()}
    assert not known & {it.field_number for it in UnknownFieldSet(read)}


@pytest.mark.long
def test_compatible_protobuf_schemas_read_the_records_of_their_writers(node):
    schemas, compatible = compatible_pairs(node, "PROTOBUF")
    classes = [message_class({"m.proto": it}, "q.M" if "package q" in it else "p.M") for it in schemas]
    choices = random.Random(1)
    for reader, writer in sorted(compatible):
        for _ in range(20):
            assert_readable(classes[reader], fill(classes[writer](), choices))
    assert len(compatible) > len(PROTOBUF)
    print(f"Protobuf: {len(compatible)} of {len(schemas) ** 2} pairs are compatible, with 20 records each")
