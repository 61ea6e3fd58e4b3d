//! A record as JSON.

use super::decoding::{Decoded, Parts};
use base64::display::Base64Display;
use base64::engine::general_purpose::STANDARD;
use laminarmq_broker_node::base::budget::Reservation;
use laminarmq_kafka::batch::Record;
use laminarmq_query::{Filter, json_string};
use schemars::JsonSchema;
use serde::{Serialize, Serializer};
use std::borrow::Cow;
use std::io::Write as _;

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

/// `None` for binary data: it is not UTF-8, or has many control characters, for each of which JSON needs six bytes.
fn as_text(bytes: &[u8]) -> Option<&str> {
    let text = str::from_utf8(bytes).ok()?;
    let mut controls = 0;
    // With a counter of one byte and without branches, the compiler uses vector instructions.
    for block in bytes.chunks(128) {
        let mut count = 0_u8;
        for &byte in block {
            let is_space = (byte == b'\t') | (byte == b'\n') | (byte == 0x0c) | (byte == b'\r');
            count += u8::from((byte < b' ') & !is_space);
        }
        controls += usize::from(count);
    }
    (controls <= text.len() / 8).then_some(text)
}

impl<'a> ValueField<'a> {
    pub(in crate::api) fn of(bytes: Option<&'a [u8]>) -> Self {
        match bytes.map(|bytes| as_text(bytes).ok_or(bytes)).transpose() {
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
    pub(in crate::api) fn of(partition: i32, record: &'a Found) -> Self {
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
        filter.is_empty() || filter.matches_decoded(self, self.json())
    }

    /// Appends the same bytes as the serialization of its [`RecordView`], which escapes every name and value byte by byte.
    pub(super) fn write_json(&self, partition: i32, out: &mut Vec<u8>) {
        write_field(r#"{"partition":"#, &partition, out);
        write_field(r#","offset":"#, &self.offset, out);
        write_field(r#","timestamp":"#, &self.timestamp, out);
        write_bytes(r#","key"#, self.key.as_deref(), out);
        write_bytes(r#","value"#, self.value.as_deref(), out);
        out.extend_from_slice(br#","headers":["#);
        for (index, header) in self.headers.iter().enumerate() {
            if index > 0 {
                out.push(b',');
            }
            out.extend_from_slice(br#"{"key":"#);
            json_string::write(&header.key_text(), out);
            write_bytes(r#","value"#, header.value.as_deref(), out);
            out.push(b'}');
        }
        out.push(b']');
        if let Some(key) = &self.decoded[0] {
            write_field(r#","key_decoded":"#, key, out);
        }
        if let Some(value) = &self.decoded[1] {
            write_field(r#","value_decoded":"#, value, out);
        }
        out.push(b'}');
    }
}

#[inline]
fn write_field(start: &str, value: &impl Serialize, out: &mut Vec<u8>) {
    out.extend_from_slice(start.as_bytes());
    serde_json::to_writer(out, value).expect("plain fields");
}

/// `start` ends with the name of the field, which gets the suffix `_base64` unless the bytes are text or null.
#[inline]
fn write_bytes(start: &str, bytes: Option<&[u8]>, out: &mut Vec<u8>) {
    out.extend_from_slice(start.as_bytes());
    let Some(bytes) = bytes else {
        out.extend_from_slice(br#"":null"#);
        return;
    };
    if let Some(text) = as_text(bytes) {
        out.extend_from_slice(br#"":"#);
        json_string::write(text, out);
    } else {
        let digits = Base64Display::new(bytes, &STANDARD);
        _ = write!(out, r#"_base64":"{digits}""#);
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

#[cfg(test)]
mod tests {
    use super::{Found, RecordView, as_text};
    use bytes::Bytes;
    use laminarmq_kafka::batch::{Header, Record};

    #[test]
    fn text_has_at_most_one_control_character_in_eight_bytes() {
        for byte in 0..=0x7f_u8 {
            let is_text = byte >= b' ' || byte.is_ascii_whitespace();
            assert_eq!(as_text(&[byte; 300]).is_some(), is_text, "{byte}");
        }
        let text = "\0abcdefg".repeat(40);
        assert_eq!(as_text(text.as_bytes()), Some(text.as_str()));
        assert_eq!(as_text(&text.as_bytes()[..text.len() - 1]), None);
    }

    #[test]
    fn a_record_is_written_as_its_view_is_serialized() {
        let contents: [&'static [u8]; 5] = [b"", b"a", b"{\"a\":\t1}\x01", b"\0\0", b"\xff\xfe"];
        let contents = contents.map(Bytes::from_static);
        let headers = contents.iter().map(|content| Header {
            key: content.clone(),
            value: Some(content.clone()).filter(|value| !value.is_empty()),
        });
        let headers = Vec::from_iter(headers);
        for (index, content) in contents.into_iter().map(Some).chain([None]).enumerate() {
            let found = Found {
                record: Record {
                    offset: i64::MAX,
                    timestamp: -1,
                    key: content.clone(),
                    value: content,
                    headers: headers[..index].to_vec(),
                },
                decoded: [None, None],
                memory: None,
            };
            let mut json = Vec::new();
            found.write_json(3, &mut json);
            let view = RecordView::of(3, &found);
            assert_eq!(json, serde_json::to_vec(&view).expect("plain fields"));
        }
    }
}
