use super::*;
use crate::Definition;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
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
    let (mut bytes, [at, from]) = (
        bytes.to_vec(),
        [(); 2].map(|()| random.random_range(0..bytes.len())),
    );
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
            (prefix, schema.decode([record, &[]]).as_deref()),
            (&[0, 0, 0, 0, 7][..], Ok(json))
        );
        for decoded in (0..2000).flat_map(|_| schema.decode([&mutate(record, &mut random), &[]])) {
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
        for (schema, Texts { given, normal }) in variants {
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
