//! Parses a line that describes a record. The lines of a read and of `laminarmq consume --json` are valid input.

use std::borrow::Cow;

use super::draft::{Common, Draft, Number};
use crate::api::operation::parse_object;
use crate::api::parameters::either;
use laminarmq_query::json;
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
    #[schemars(with = "Option<Value>")]
    topic: Option<IgnoredAny>,
    #[serde(borrow)]
    #[schemars(with = "Option<Value>")]
    offset: Option<&'a RawValue>,
    #[serde(rename = "key_decoded")]
    #[schemars(with = "Option<Value>")]
    _key_decoded: Option<IgnoredAny>,
    #[serde(rename = "value_decoded")]
    #[schemars(with = "Option<Value>")]
    _value_decoded: Option<IgnoredAny>,
}

impl Line<'_> {
    /// The name of a field that is not stored, unless the line says where its record was read.
    fn lost_field(&self) -> Option<&'static str> {
        let is_offset = |offset: &RawValue| offset.get().parse::<i64>().is_ok();
        if self.partition.is_some() && self.offset.is_some_and(is_offset) {
            return None;
        }
        self.topic
            .map(|_| "topic")
            .or(self.offset.map(|_| "offset"))
    }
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

pub(super) fn parse<'a>(
    text: &[u8],
    number: Number,
    common: &'a Common,
) -> Result<Draft<'a>, String> {
    let line: Line<'_> = parse_object(text)?;
    if line.value.is_none() && line.value_base64.is_none() {
        return Err(
            r#"it has no value; write {"value": ...}, with null for a tombstone"#.to_owned(),
        );
    }
    if let Some(name) = line.lost_field().filter(|_| !common.has_format) {
        return Err(format!(
            "it resembles a record, which would lose the field {name}; to accept that, add format=records"
        ));
    }
    let value = bytes_of("value", line.value, line.value_base64.as_deref())?;
    let mut draft = common.draft(Some(number), value.map(Cow::Owned));
    if line.key.is_some() || line.key_base64.is_some() {
        draft.key = bytes_of("key", line.key, line.key_base64.as_deref())?.map(Cow::Owned);
    }
    for LineHeader {
        key,
        value,
        value_base64,
    } in line.headers
    {
        let value = either(
            "value",
            value.map(String::into_bytes),
            value_base64.as_deref(),
        )?;
        draft.headers.push((key, value));
    }
    draft.partition = draft.partition.or(line.partition);
    draft.timestamp = line.timestamp.unwrap_or(draft.timestamp);
    Ok(draft)
}

/// Whether a line is an object that cannot be meant to describe a record.
pub(super) fn is_event(text: &[u8]) -> bool {
    let mut has_value = false;
    let parsed = json::text(text).and_then(|text| {
        json::fields(text, |name, _| {
            has_value |= matches!(&*name, "value" | "value_base64");
        })
    });
    parsed.is_ok()
        && !has_value
        && text.trim_ascii_start().starts_with(b"{")
        && parse_object::<Line<'_>>(text).is_err()
}
