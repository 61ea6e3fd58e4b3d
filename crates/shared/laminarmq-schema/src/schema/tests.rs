use super::*;
use crate::Definition;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A schema, and a record in the form that decoding gives.
const SAMPLES: [(Format, &str, &str); 3] = [
    (
        Format::Avro,
        r#"{"type": "record", "name": "n.R", "fields": [{"name": "a", "type": ["null", "R"]}, {"name": "b", "type": {"type": "map", "values":
        {"type": "fixed", "name": "F", "size": 3, "logicalType": "decimal", "scale": 2}}}, {"name": "c", "type": "float", "default": 1}]}"#,
        r#"{"a":{"a":null,"b":{},"c":"NaN"},"b":{"x":"-0.05","y":"1.28"},"c":0.1}"#,
    ),
    (
        Format::Protobuf,
        r#"syntax = "proto3"; import "confluent/meta.proto"; message M { oneof o { M a = 1; sint32 z = 4; } map<string, E> b = 2
        [(confluent.field_meta) = { doc: "d" }]; enum E { X = 0; Y = 1; } repeated bytes c = 3; reserved 7 to 9; }"#,
        r#"{"a":{"b":{},"c":[],"z":-1},"b":{"x":"Y"},"c":["AP8="]}"#,
    ),
    (
        Format::Json,
        r##"{"type": "object", "properties": {"a": {"oneOf": [{"$ref": "#"}, {"enum": [1, 2]}]}, "b": {"items": [{"minimum": 1}]}},
        "patternProperties": {"^c": {"multipleOf": 2}}, "required": ["a"]}"##,
        r#"{"b":[12345678901234567890],"a":{"a":2}}"#,
    ),
];

fn parse(format: Format, text: &str) -> Result<(Schema, Texts), String> {
    let definition = Arc::new(Definition {
        format,
        text: text.to_owned(),
        ..Definition::default()
    });
    Schema::with_texts(&Source {
        definition,
        imports: Vec::new(),
    })
}

fn mutate(bytes: &[u8], random: &mut ChaCha8Rng) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    let [at, from] = [(); 2].map(|()| random.random_range(0..bytes.len()));
    match random.random_range(0..4) {
        0 => bytes[at] = random.random(),
        1 => bytes[at] = bytes[from],
        2 => bytes.insert(at, bytes[from]),
        _ => drop(bytes.drain(at..bytes.len().min(at + 1 + from % 20))),
    }
    bytes
}

#[test]
fn records_are_decoded_as_they_were_written_and_damaged_ones_cause_no_panic() {
    let mut random = ChaCha8Rng::seed_from_u64(1);
    for (format, text, json) in SAMPLES {
        let [schema, other] = [(); 2].map(|()| parse(format, text).unwrap().0);
        let encoded = other.into_encoder(7, None).unwrap().encode(json).unwrap();
        let (prefix, record) = encoded.split_at(5);
        assert_eq!(
            (
                prefix,
                schema.decode([record, &[]], TopLevelBytes::Raw).as_deref()
            ),
            (&[0, 0, 0, 0, 7][..], Ok(json))
        );
        for decoded in (0..2000)
            .flat_map(|_| schema.decode([&mutate(record, &mut random), &[]], TopLevelBytes::Raw))
        {
            assert!(
                serde_json::from_str::<serde::de::IgnoredAny>(&decoded).is_ok(),
                "{decoded}"
            );
        }
    }
}

#[test]
fn a_schema_and_its_stored_texts_have_one_normal_form_and_read_each_other() {
    let mut random = ChaCha8Rng::seed_from_u64(1);
    let rounds = if std::env::var_os("LAMINARMQ_LONG").is_some() {
        20_000
    } else {
        400
    };
    for (format, text, _) in SAMPLES {
        let original = parse(format, text).unwrap().0;
        let variants = (0..rounds).flat_map(|_| {
            parse(
                format,
                &String::from_utf8_lossy(&mutate(text.as_bytes(), &mut random)),
            )
        });
        let mut count = 0;
        for (schema, Texts { given, normal, .. }) in variants {
            for stored in [&given, &normal] {
                let (again, texts) =
                    parse(format, stored).unwrap_or_else(|why| panic!("{why}: {stored}"));
                assert_eq!(texts.normal, normal);
                assert_eq!(
                    again.incompatibilities(&schema, &mut Budget::default()),
                    Ok(Vec::new()),
                    "{given}"
                );
            }
            assert!(
                schema
                    .incompatibilities(&original, &mut Budget::default())
                    .is_ok(),
                "{given}"
            );
            count += 1;
        }
        assert!(count > 10);
    }
}

#[derive(Deserialize)]
struct Change {
    old: String,
    new: String,
    compatible: String,
}

#[test]
fn each_change_has_the_verdict_of_its_table() {
    let tables = [
        (Format::Avro, include_str!("../../tables/avro.toml")),
        (Format::Protobuf, include_str!("../../tables/protobuf.toml")),
        (Format::Json, include_str!("../../tables/json.toml")),
    ];
    let reads = |reader: &Schema, writer: &Schema| {
        reader
            .incompatibilities(writer, &mut Budget::default())
            .unwrap()
            .is_empty()
    };
    for (format, table) in tables {
        let changes: BTreeMap<String, Change> = toml::from_str(table).unwrap();
        assert!(changes.len() > 30);
        for (name, change) in changes {
            let (old, _) = parse(format, &change.old).unwrap();
            let (new, _) = parse(format, &change.new).unwrap();
            let expected = ['B', 'F'].map(|direction| change.compatible.contains(direction));
            assert_eq!([reads(&new, &old), reads(&old, &new)], expected, "{name}");
        }
    }
}

#[derive(Deserialize)]
struct Syntax {
    schema: String,
    verdict: String,
    record: Option<String>,
}

#[test]
fn unusual_schemas_have_the_verdicts_of_the_table() {
    let table: BTreeMap<String, BTreeMap<String, Syntax>> =
        toml::from_str(include_str!("../../tables/syntax.toml")).unwrap();
    for (format, rows) in table {
        let format = serde_json::from_value(format.into()).unwrap();
        for (name, row) in rows {
            let parsed = parse(format, &row.schema).map(|(_, texts)| texts);
            let notes = parsed.as_ref().map(|texts| &texts.notes);
            let verdict = match notes {
                Err(_) => "invalid",
                Ok(notes) if notes.defect.is_some() => "defect",
                Ok(notes) if notes.extension.is_some() => "extension",
                Ok(_) => "standard",
            };
            assert_eq!(verdict, row.verdict, "{name}: {notes:?}");
            let Ok(texts) = parsed else { continue };
            for stored in [&texts.given, &texts.normal] {
                assert_eq!(parse(format, stored).unwrap().1.normal, texts.normal);
                if let Some(record) = &row.record {
                    assert_eq!(
                        round_trip(format, stored, record).as_ref(),
                        Ok(record),
                        "{name}"
                    );
                }
            }
        }
    }
}

/// Without the prefix that has the id.
fn encode(format: Format, text: &str, json: &str) -> Result<Vec<u8>, String> {
    let encoder = parse(format, text)?.0.into_encoder(1, None)?;
    Ok(encoder.encode(json)?.split_off(5))
}

fn round_trip(format: Format, text: &str, json: &str) -> Result<String, String> {
    let (schema, _) = parse(format, text)?;
    schema.decode([&encode(format, text, json)?, &[]], TopLevelBytes::Raw)
}

#[test]
fn a_union_takes_the_branch_that_holds_a_value_best() {
    let with_decimal = r#"["double", {"type": "bytes", "logicalType": "decimal", "scale": 20}]"#;
    for (union, json, branch) in [
        (r#"["float", "double"]"#, "0.1", 1),
        (r#"["float", "double"]"#, "0.5", 0),
        (r#"["float", "double"]"#, "1e300", 1),
        (r#"["float", "double"]"#, "0.12345678901234567891", 1),
        (r#"["double", "float"]"#, r#"{"float": 0.1}"#, 1),
        (r#"["double", "long"]"#, "9007199254740993", 1),
        (r#"["int", "float", "long"]"#, "2147483648", 2),
        (r#"["bytes", "double", "string"]"#, r#""Infinity""#, 2),
        (with_decimal, "0.12345678901234567891", 1),
    ] {
        let bytes = encode(Format::Avro, union, json).unwrap();
        assert_eq!(bytes[0], 2 * branch, "{json} in {union}");
    }
    assert!(encode(Format::Avro, r#""float""#, "1e300").is_err());
}

#[test]
fn a_value_that_fits_no_branch_of_a_union_gets_the_reason_of_the_closest() {
    let union = r#"["null",
        {"type": "record", "name": "A", "fields": [{"name": "x", "type": "int"}]},
        {"type": "record", "name": "B", "fields": [{"name": "z", "type": "string"}]}]"#;
    for json in [r#"{"x": "s"}"#, r#"{"A": {"x": "s"}}"#] {
        let reason = encode(Format::Avro, union, json).unwrap_err();
        assert!(reason.contains("x: expected int"), "{json}: {reason}");
    }
}

#[test]
fn decimals_keep_all_digits_within_their_precision() {
    let schema = r#"{"type": "bytes", "logicalType": "decimal", "precision": 60, "scale": 2}"#;
    let largest = format!("{}.99", "9".repeat(58));
    for (json, read) in [
        (largest.as_str(), largest.as_str()),
        ("-1.28", "-1.28"),
        ("5E-2", "0.05"),
        ("\"1.500\"", "1.50"),
        ("-0", "0.00"),
    ] {
        assert_eq!(
            round_trip(Format::Avro, schema, json),
            Ok(format!("\"{read}\""))
        );
    }
    for json in ["1e58", "0.001", "1e999999999999", "\"1_0\"", "\".\""] {
        let error = encode(Format::Avro, schema, json).unwrap_err();
        assert!(error.contains("60 digits"), "{json}: {error}");
    }
}

#[test]
fn a_missing_required_field_is_rejected_at_any_depth() {
    let schema = "message M { required int32 a = 1; repeated M more = 2; }";
    assert!(encode(Format::Protobuf, schema, r#"{"a": 0}"#).is_ok());
    let error = encode(Format::Protobuf, schema, r#"{"a": 0, "more": [{}]}"#).unwrap_err();
    assert_eq!(error, "more: a: it is missing, and required");
}

#[test]
fn repairs_change_neither_the_identity_nor_the_names_in_a_descriptor() {
    let normal = |text: &str| parse(Format::Protobuf, text).unwrap().1.normal;
    assert_ne!(
        normal("message M { option (a) = 1; }"),
        normal("message M { option (a) = 2; }")
    );
    let text = r#"syntax = "proto3"; package io.confluent.x;
        message M { int32 id = 1 [(confluent.field_meta).tags = ["a", "b"]]; int32 _id = 2; }"#;
    let (schema, _) = parse(Format::Protobuf, text).unwrap();
    assert_eq!(normal(&schema.serialized().unwrap()), normal(text));
}

#[test]
fn protobuf_numbers_are_neither_clamped_nor_rounded_to_other_integers() {
    let schema = "message M { repeated uint64 a = 1; optional float b = 2; map<int32, M> c = 3; }";
    for json in [
        r#"{"a": [18446744073709551616]}"#,
        r#"{"c": {"1": {"a": [9007199254740993.0]}}}"#,
        r#"{"b": "1e39"}"#,
    ] {
        assert!(encode(Format::Protobuf, schema, json).is_err(), "{json}");
    }
    let largest = r#"{"a":["18446744073709551615"],"b":3.4028235e+38,"c":{}}"#;
    assert_eq!(
        round_trip(Format::Protobuf, schema, largest).as_deref(),
        Ok(largest)
    );
}

#[test]
fn a_comparison_of_exponentially_many_alternatives_ends_with_its_budget() {
    let object =
        |required: &[String]| json!({"type": "object", "properties": {}, "required": required});
    let choice = |it| json!({"anyOf": [object(&[format!("a{it}")]), object(&[format!("b{it}")])]});
    let choices = json!({"allOf": Vec::from_iter((0..60).map(choice))});
    let [old, new] =
        [choices, object(&[])].map(|it| parse(Format::Json, &it.to_string()).unwrap().0);
    let mut budget = Budget::default();
    budget.charge(crate::limits::STEPS_MAX - 100_000).unwrap();
    assert_eq!(new.incompatibilities(&old, &mut budget), Err(TooComplex));
}
