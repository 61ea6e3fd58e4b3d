//! The parsers, comparisons, encoders and decoders of schemas.
//!
//! Input: a schema, another one to compare it with, and a record, separated by zero bytes.

use std::sync::Arc;

use laminarmq_schema::registry::{Catalog, Change, Plan, Registration, Registry};
use laminarmq_schema::{Budget, Definition, Fingerprint, Format, Schema, TopLevelBytes};
use serde_json::value::RawValue;

/// The magic byte and the id.
const PREFIX_BYTES: usize = 5;

/// Panics if a schema changes when it is stored, or if a decoded record is no JSON.
pub fn check(format: Format, input: &[u8]) {
    let mut parts = input.splitn(3, |byte| *byte == 0);
    let [first, second, record] = [(); 3].map(|()| parts.next().unwrap_or_default());
    let [first, second] = [first, second].map(|text| Definition {
        format,
        text: String::from_utf8_lossy(text).into_owned(),
        ..Definition::default()
    });
    let Some(schema) = parse(&first) else { return };
    check_stored_forms(&first, &schema);
    if let Some(other) = parse(&second) {
        let _ = schema.incompatibilities(&other, &mut Budget::default());
    }
    check_decoding(&schema, record);
    // The encoder of JSON Schema is the validator of a library.
    if format != Format::Json
        && let Some(encoded) = encode(&first, &String::from_utf8_lossy(record))
    {
        check_decoding(&schema, &encoded[PREFIX_BYTES..]);
    }
}

fn parse(definition: &Definition) -> Option<Schema> {
    let source = Registry::default().source(Arc::new(definition.clone()));
    Schema::parse(&source.ok()?).ok()
}

fn encode(definition: &Definition, json: &str) -> Option<Vec<u8>> {
    parse(definition)?
        .into_encoder(1, None)
        .ok()?
        .encode(json)
        .ok()
}

fn check_decoding(schema: &Schema, record: &[u8]) {
    if let Ok(json) = schema.decode([record, &[]], TopLevelBytes::Raw) {
        RawValue::from_string(json).expect("a decoded record is JSON");
    }
}

fn check_stored_forms(definition: &Definition, schema: &Schema) {
    for normalize in [false, true] {
        let Some((fingerprint, stored)) = register(definition, normalize) else {
            continue;
        };
        let again = register(&stored, normalize).map(|(fingerprint, _)| fingerprint);
        assert_eq!(again, Some(fingerprint), "{}", stored.text);
        let reader = parse(&stored).expect("it was registered");
        let findings = reader.incompatibilities(schema, &mut Budget::default());
        assert_eq!(findings.unwrap_or_default(), [""; 0], "{}", stored.text);
    }
}

fn register(definition: &Definition, normalize: bool) -> Option<(Fingerprint, Arc<Definition>)> {
    let request = Registration {
        definition: definition.clone(),
        normalize,
        ..Registration::default()
    };
    match Catalog::new(1 << 30).plan_registration(&request) {
        Ok(Plan::Append {
            change:
                Change::Register {
                    fingerprint,
                    definition,
                    ..
                },
            ..
        }) => Some((fingerprint, definition)),
        _ => None,
    }
}

/// The rows of the tables for Avro.
pub fn avro_seeds() -> Vec<Vec<u8>> {
    let decimal =
        r#"["float", {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}]"#;
    let mut all = seeds(
        "AVRO",
        include_str!("../../crates/shared/laminarmq-schema/tables/avro.toml"),
    );
    all.push(format!("{decimal}\0\0-1.01e1").into());
    all
}

/// The rows of the tables for Protobuf.
pub fn protobuf_seeds() -> Vec<Vec<u8>> {
    seeds(
        "PROTOBUF",
        include_str!("../../crates/shared/laminarmq-schema/tables/protobuf.toml"),
    )
}

/// The rows of the tables for JSON Schema.
pub fn json_schema_seeds() -> Vec<Vec<u8>> {
    seeds(
        "JSON",
        include_str!("../../crates/shared/laminarmq-schema/tables/json.toml"),
    )
}

fn seeds(format: &str, changes: &str) -> Vec<Vec<u8>> {
    let syntax = include_str!("../../crates/shared/laminarmq-schema/tables/syntax.toml");
    let [changes, syntax] =
        [changes, syntax].map(|text| text.parse::<toml::Table>().expect("it is valid"));
    let syntax = syntax[format].as_table().expect("each format has rows");
    let seed = |row: &toml::Value| {
        let text = |name: &str| row.get(name).and_then(toml::Value::as_str);
        let parts = [text("schema").or(text("new")), text("old"), text("record")];
        parts
            .map(|part| part.unwrap_or(r#"{"a":1}"#))
            .join("\0")
            .into()
    };
    changes.values().chain(syntax.values()).map(seed).collect()
}
