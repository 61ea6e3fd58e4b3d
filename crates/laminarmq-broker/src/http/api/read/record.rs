//! A record as JSON, and the filter for records.

use super::decoding::{Decoded, Parts};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use bytes::Bytes;
use laminarmq_kafka::batch::{Header, Record};
use memchr::memmem::Finder;
use schemars::JsonSchema;
use serde::Serialize;
use std::borrow::Cow;

/// What a record or a header needs in memory apart from its bytes.
const OVERHEAD_BYTES: usize = 128;

/// A key or a value is a string, or null. Binary data is in the field with `_base64` instead.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Record")]
pub(in crate::http::api) struct RecordView<'a> {
    partition: i32,
    offset: i64,
    timestamp: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Text<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    #[serde(flatten)]
    value: Value<'a>,
    headers: Vec<RecordHeader<'a>>,
    /// With `decode=true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_decoded: Option<&'a Decoded>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_decoded: Option<&'a Decoded>,
}

/// `None`: the bytes are in the other field. `Some(None)`: they are null.
type Text<'a> = Option<Option<&'a str>>;

#[derive(Serialize, JsonSchema)]
struct Value<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Text<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct RecordHeader<'a> {
    key: Cow<'a, str>,
    #[serde(flatten)]
    value: Value<'a>,
}

impl<'a> Value<'a> {
    fn of(bytes: Option<&'a [u8]>) -> Self {
        // JSON needs six bytes for a control character.
        let is_text = |text: &&str| {
            text.bytes()
                .filter(|it| *it < b' ' && !it.is_ascii_whitespace())
                .count()
                <= text.len() / 8
        };
        match bytes
            .map(|it| str::from_utf8(it).ok().filter(is_text).ok_or(it))
            .transpose()
        {
            Ok(text) => Self {
                value: Some(text),
                value_base64: None,
            },
            Err(bytes) => Self {
                value: None,
                value_base64: Some(STANDARD.encode(bytes)),
            },
        }
    }
}

impl<'a> RecordView<'a> {
    pub(super) fn of(partition: i32, record: &'a Found) -> Self {
        let Value {
            value: key,
            value_base64: key_base64,
        } = Value::of(record.key.as_deref());
        let headers = record
            .headers
            .iter()
            .map(|it| RecordHeader {
                key: it.key_text(),
                value: Value::of(it.value.as_deref()),
            })
            .collect();
        Self {
            partition,
            offset: record.offset,
            timestamp: record.timestamp,
            key,
            key_base64,
            value: Value::of(record.value.as_deref()),
            headers,
            key_decoded: record.decoded[0].as_deref(),
            value_decoded: record.decoded[1].as_deref(),
        }
    }
}

/// The bytes of the field `name`, or of `name_base64`. That may have either alphabet; a `+` in a URL has become a space.
pub(in crate::http::api) fn either(
    name: &str,
    bytes: Option<Vec<u8>>,
    base64: Option<&str>,
) -> Result<Option<Vec<u8>>, String> {
    match (bytes, base64) {
        (bytes, None) => Ok(bytes),
        (Some(_), Some(_)) => Err(format!("send {name} or {name}_base64, not both")),
        (None, Some(text)) => {
            let decoded = STANDARD_NO_PAD.decode(
                text.trim_end_matches('=')
                    .replace([' ', '-'], "+")
                    .replace('_', "/"),
            );
            decoded
                .map(Some)
                .map_err(|why| format!("{name}_base64 is not base64: {why}"))
        }
    }
}

pub(super) struct Found {
    pub(super) record: Record,
    pub(super) decoded: Parts,
}

impl Found {
    fn json(&self, at: usize) -> Option<&[u8]> {
        Some(self.decoded[at].as_ref()?.json.as_ref()?.as_bytes())
    }
}

impl std::ops::Deref for Found {
    type Target = Record;

    fn deref(&self) -> &Record {
        &self.record
    }
}

fn parts(record: &Found) -> impl Iterator<Item = &[u8]> {
    let headers = record
        .headers
        .iter()
        .flat_map(|it| it.value.iter().chain([&it.key]));
    record
        .key
        .iter()
        .chain(&record.value)
        .chain(headers)
        .map(AsRef::as_ref)
        .chain(record.json(0))
        .chain(record.json(1))
}

pub(super) fn size(record: &Found) -> usize {
    OVERHEAD_BYTES * (1 + record.headers.len()) + parts(record).map(<[u8]>::len).sum::<usize>()
}

/// Returns a record that does not keep its batch in memory.
pub(super) fn detach(record: &Record) -> Record {
    let copy = |bytes: &Option<Bytes>| bytes.as_deref().map(Bytes::copy_from_slice);
    let headers = record
        .headers
        .iter()
        .map(|it| Header {
            key: Bytes::copy_from_slice(&it.key),
            value: copy(&it.value),
        })
        .collect();
    Record {
        key: copy(&record.key),
        value: copy(&record.value),
        headers,
        ..*record
    }
}

#[derive(Clone, Default)]
pub(super) struct Filter {
    key: Option<Vec<u8>>,
    text: Option<Box<Finder<'static>>>,
}

impl Filter {
    pub(super) fn new(key: Option<Vec<u8>>, text: Option<&str>) -> Self {
        Self {
            key,
            text: text
                .filter(|it| !it.is_empty())
                .map(|it| Box::new(Finder::new(it).into_owned())),
        }
    }

    pub(super) fn is_set(&self) -> bool {
        self.key.is_some() || self.text.is_some()
    }

    pub(super) fn admits(&self, record: &Found) -> bool {
        // A decoded key that is a string also matches without its quotes.
        let decoded = record.json(0);
        self.key.as_deref().is_none_or(|key| {
            [
                record.key.as_deref(),
                decoded,
                decoded.and_then(|it| it.strip_prefix(b"\"")?.strip_suffix(b"\"")),
            ]
            .contains(&Some(key))
        }) && self
            .text
            .as_ref()
            .is_none_or(|text| parts(record).any(|it| text.find(it).is_some()))
    }
}
