//! Parses JSON Lines. The lines of a read and of `laminarmq consume --json` are valid input.

use super::batches::Batches;
use crate::http::api::Problem;
use crate::http::api::operation::parse_object;
use crate::http::api::read::either;
use laminarmq_kafka::batch::NewRecord;
use schemars::JsonSchema;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use serde_json::value::RawValue;

/// A string stands for its text, and any other JSON for itself, as it is written.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Line<'a> {
    #[serde(borrow, default, deserialize_with = "present")]
    #[schemars(with = "Option<Value>")]
    key: Option<&'a RawValue>,
    key_base64: Option<String>,
    /// Null is a tombstone.
    #[serde(borrow, default, deserialize_with = "present")]
    #[schemars(with = "Option<Value>")]
    value: Option<&'a RawValue>,
    value_base64: Option<String>,
    #[serde(default)]
    headers: Vec<LineHeader>,
    timestamp: Option<i64>,
    partition: Option<i32>,
    #[serde(rename = "topic")]
    #[schemars(with = "Option<Value>")]
    _topic: Option<IgnoredAny>,
    #[serde(rename = "offset")]
    #[schemars(with = "Option<Value>")]
    _offset: Option<IgnoredAny>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct LineHeader {
    key: String,
    value: Option<String>,
    value_base64: Option<String>,
}

/// Tells a field that is null from one that is missing.
fn present<'a, D: Deserializer<'a>>(deserializer: D) -> Result<Option<&'a RawValue>, D::Error> {
    Deserialize::deserialize(deserializer).map(Some)
}

fn bytes_of(
    name: &str,
    json: Option<&RawValue>,
    base64: Option<&str>,
) -> Result<Option<Vec<u8>>, String> {
    let text = match json.map(RawValue::get) {
        None | Some("null") => None,
        Some(text) if text.starts_with('"') => {
            Some(serde_json::from_str(text).map_err(|why| format!("{name}: {why}"))?)
        }
        Some(text) => Some(text.to_owned()),
    };
    either(name, text.map(String::into_bytes), base64)
}

/// `common` has the partition, the key and the timestamp of the request.
pub(super) fn push_all(
    text: &[u8],
    common: (Option<i32>, &NewRecord<'_>),
    batches: &mut Batches<'_>,
) -> Result<(), Problem> {
    let mut lines = (1..)
        .zip(text.split(|it| *it == b'\n'))
        .filter(|(_, line)| !line.trim_ascii().is_empty())
        .peekable();
    if lines.peek().is_none() {
        return Err(Problem::invalid("the body has no lines"));
    }
    lines.try_for_each(|(number, line): (u32, _)| {
        push(line, common, batches)
            .map_err(|it| it.about(format_args!("nothing was stored, because of line {number}")))
    })
}

fn push(
    text: &[u8],
    (partition, common): (Option<i32>, &NewRecord<'_>),
    batches: &mut Batches<'_>,
) -> Result<(), Problem> {
    let line: Line<'_> = parse_object(text).map_err(Problem::invalid)?;
    if line.value.is_none() && line.value_base64.is_none() {
        return Err(Problem::invalid(
            r#"it has no value; write {"value": ...}, with null for a tombstone"#,
        ));
    }
    let key = bytes_of("key", line.key, line.key_base64.as_deref()).map_err(Problem::invalid)?;
    let value =
        bytes_of("value", line.value, line.value_base64.as_deref()).map_err(Problem::invalid)?;
    let values = line.headers.iter().map(|it| {
        either(
            "value",
            it.value.clone().map(String::into_bytes),
            it.value_base64.as_deref(),
        )
    });
    let values: Vec<_> = values.collect::<Result<_, _>>().map_err(Problem::invalid)?;
    let headers = Vec::from_iter(
        line.headers
            .iter()
            .zip(&values)
            .map(|(header, value)| (header.key.as_str(), value.as_deref())),
    );
    let key = if line.key.is_some() {
        key.as_deref()
    } else {
        key.as_deref().or(common.key)
    };
    batches.push(
        partition.or(line.partition),
        &NewRecord {
            timestamp: line.timestamp.unwrap_or(common.timestamp),
            key,
            value: value.as_deref(),
            headers: &headers,
        },
    )
}
