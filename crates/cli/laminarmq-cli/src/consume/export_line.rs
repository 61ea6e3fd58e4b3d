//! Reads a line of an export, to compare it with the record that the topic has at its offset.

use bytes::Bytes;
use laminarmq_client::{Landmark, record_digest};
use laminarmq_kafka::batch::{Header, Record};
use laminarmq_text::output::base64;
use serde_json::Value;

/// `None` if the line is not a whole record.
pub(super) fn landmark(line: &[u8]) -> Option<Landmark> {
    let object: Value = serde_json::from_slice(line).ok()?;
    let header = |header: &Value| {
        Some(Header {
            key: field(header, "key")?,
            value: field(header, "value"),
        })
    };
    let headers = object["headers"].as_array()?.iter().map(header);
    let record = Record {
        offset: object["offset"].as_i64()?,
        timestamp: object["timestamp"].as_i64()?,
        key: field(&object, "key"),
        value: field(&object, "value"),
        headers: headers.collect::<Option<_>>()?,
    };
    Some(Landmark {
        offset: record.offset,
        digest: record_digest(&record),
        leader_epoch: None,
    })
}

fn field(object: &Value, name: &str) -> Option<Bytes> {
    if let Some(text) = object[name].as_str() {
        return Some(Bytes::copy_from_slice(text.as_bytes()));
    }
    let encoded = object[format!("{name}_base64")].as_str()?;
    base64::decode(encoded).map(Bytes::from)
}
