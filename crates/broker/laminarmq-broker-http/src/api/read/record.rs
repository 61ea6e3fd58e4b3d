//! A record as JSON.

use super::decoding::{Decoded, Parts};
use base64::display::Base64Display;
use base64::engine::general_purpose::STANDARD;
use laminarmq_broker_node::base::budget::Reservation;
use laminarmq_kafka::batch::Record;
use laminarmq_query::Filter;
use schemars::JsonSchema;
use serde::{Serialize, Serializer};
use std::borrow::Cow;

/// A key or a value is a string, or null. Binary data is in the field with `_base64` instead.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Record")]
pub(in crate::api) struct RecordView<'a> {
    partition: i32,
    offset: i64,
    timestamp: i64,
    #[serde(flatten)]
    key: KeyField<'a>,
    #[serde(flatten)]
    value: ValueField<'a>,
    headers: Vec<RecordHeader<'a>>,
    /// With `decode=true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_decoded: Option<&'a Decoded>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_decoded: Option<&'a Decoded>,
}

/// `None`: the bytes are in the other field. `Some(None)`: they are null.
type Text<'a> = Option<Option<&'a str>>;

/// It is encoded while it is written, so that a large value is not in memory once more.
struct Base64<'a>(&'a [u8]);

impl Serialize for Base64<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&Base64Display::new(self.0, &STANDARD))
    }
}

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct ValueField<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Text<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    value_base64: Option<Base64<'a>>,
}

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct KeyField<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Text<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    key_base64: Option<Base64<'a>>,
}

#[derive(Serialize, JsonSchema)]
struct RecordHeader<'a> {
    key: Cow<'a, str>,
    #[serde(flatten)]
    value: ValueField<'a>,
}

impl<'a> ValueField<'a> {
    pub(in crate::api) fn of(bytes: Option<&'a [u8]>) -> Self {
        // JSON needs six bytes for a control character.
        let is_text = |text: &&str| {
            text.bytes()
                .filter(|byte| *byte < b' ' && !byte.is_ascii_whitespace())
                .count()
                <= text.len() / 8
        };
        match bytes
            .map(|bytes| str::from_utf8(bytes).ok().filter(is_text).ok_or(bytes))
            .transpose()
        {
            Ok(text) => Self {
                value: Some(text),
                value_base64: None,
            },
            Err(bytes) => Self {
                value: None,
                value_base64: Some(Base64(bytes)),
            },
        }
    }
}

impl<'a> KeyField<'a> {
    pub(in crate::api) fn of(bytes: Option<&'a [u8]>) -> Self {
        let field = ValueField::of(bytes);
        Self {
            key: field.value,
            key_base64: field.value_base64,
        }
    }
}

impl<'a> RecordView<'a> {
    pub(super) fn of(partition: i32, record: &'a Found) -> Self {
        Self {
            key_decoded: record.decoded[0].as_deref(),
            value_decoded: record.decoded[1].as_deref(),
            ..Self::plain(partition, record)
        }
    }

    /// Without what schemas decode.
    pub(in crate::api) fn plain(partition: i32, record: &'a Record) -> Self {
        let headers = record
            .headers
            .iter()
            .map(|header| RecordHeader {
                key: header.key_text(),
                value: ValueField::of(header.value.as_deref()),
            })
            .collect();
        Self {
            partition,
            offset: record.offset,
            timestamp: record.timestamp,
            key: KeyField::of(record.key.as_deref()),
            value: ValueField::of(record.value.as_deref()),
            headers,
            key_decoded: None,
            value_decoded: None,
        }
    }
}

pub(in crate::api) struct Found {
    pub(super) record: Record,
    pub(super) decoded: Parts,
    /// Of a large record, for itself and its JSON.
    pub(super) memory: Option<Reservation>,
}

impl Found {
    fn json(&self) -> laminarmq_query::Decoded<'_> {
        let [key, value] = self
            .decoded
            .each_ref()
            .map(|part| Some(part.as_ref()?.json.as_ref()?.as_bytes()));
        laminarmq_query::Decoded { key, value }
    }

    pub(super) fn matches(&self, filter: &Filter) -> bool {
        filter.matches_decoded(self, self.json())
    }
}

impl std::ops::Deref for Found {
    type Target = Record;

    fn deref(&self) -> &Record {
        &self.record
    }
}

pub(super) fn size(record: &Found) -> usize {
    let further = record
        .decoded
        .iter()
        .flatten()
        .map(|part| part.further_bytes());
    record.json().size_with(record) + further.sum::<usize>()
}
