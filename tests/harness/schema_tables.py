"""The tables of the crate laminarmq-schema, and builders of small schemas."""

import json
import tomllib

from tests.harness.programs import ROOT


def table(name):
    return tomllib.loads((ROOT / f"crates/shared/laminarmq-schema/tables/{name}.toml").read_text())


def changes(name, parse):
    """Each has a name, the old and the new schema, and the directions in which they are compatible."""
    return [(title, parse(row["old"]), parse(row["new"]), row["compatible"]) for title, row in table(name).items()]


AVRO = changes("avro", json.loads)
PROTOBUF = changes("protobuf", str)
JSON = changes("json", json.loads)
TABLES = {"AVRO": AVRO, "PROTOBUF": PROTOBUF, "JSON": JSON}


def enum(symbols, name="E", **more):
    return {"type": "enum", "name": name, "symbols": list(symbols), **more}


def fixed(size, name="X"):
    return {"type": "fixed", "name": name, "size": size}


def message(members, more="", syntax=3, package="p"):
    return f'syntax = "proto{syntax}"; package {package}; message M {{ {members} }} {more}'


def of(kind, **more):
    return {"type": kind, **more}


def opened(required=(), **properties):
    return of("object", properties=properties, required=list(required))


def closed(required=(), **properties):
    return {**opened(required, **properties), "additionalProperties": False}
