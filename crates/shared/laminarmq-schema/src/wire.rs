//! How a record names its schema, as Confluent's serializers write it.
//!
//! ```text
//! prefix of the key or value   0, u32 id (big-endian)
//! or a header of the record    that, or 1 and a GUID of 16 bytes
//! ```
//!
//! With Protobuf, the indexes of the message follow in the same place.

use crate::Fingerprint;
use laminarmq_kafka::batch::Record;
use std::fmt;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    Key,
    Value,
}

impl Part {
    pub fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Value => "value",
        }
    }

    /// The header that has its id instead of a prefix.
    pub fn header(self) -> &'static [u8] {
        match self {
            Self::Key => b"__key_schema_id",
            Self::Value => b"__value_schema_id",
        }
    }

    #[inline]
    pub fn of(self, record: &Record) -> Option<&[u8]> {
        match self {
            Self::Key => record.key.as_deref(),
            Self::Value => record.value.as_deref(),
        }
    }

    pub fn subject(self, topic: &str) -> String {
        format!("{topic}-{}", self.name())
    }

    /// The topic after which a subject is named.
    pub fn topic_of(subject: &str) -> Option<&str> {
        (subject.strip_suffix("-key")).or_else(|| subject.strip_suffix("-value"))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SchemaId {
    Number(u32),
    Guid(Fingerprint),
}

impl SchemaId {
    /// Returns the id of a key or a value, and the two pieces of what follows it.
    #[inline]
    pub fn of(record: &Record, part: Part) -> Option<(Self, [&[u8]; 2])> {
        let data = part.of(record)?;
        let header = record
            .headers
            .iter()
            .rfind(|header| header.key == part.header())
            .and_then(|header| header.value.as_deref());
        Self::find(header, data)
    }

    /// As [`Self::of`], given the value of the [header](Part::header), and the key or the value.
    #[inline]
    pub fn find<'a>(header: Option<&'a [u8]>, data: &'a [u8]) -> Option<(Self, [&'a [u8]; 2])> {
        let (id, rest) = match (header, header.unwrap_or(data)) {
            (_, [0, rest @ ..]) => rest
                .split_first_chunk()
                .map(|(id, rest)| (Self::Number(u32::from_be_bytes(*id)), rest))?,
            (Some(_), [1, rest @ ..]) => rest
                .split_first_chunk()
                .map(|(id, rest)| (Self::Guid(Fingerprint(*id)), rest))?,
            _ => return None,
        };
        Some((id, [rest, if header.is_some() { data } else { &[] }]))
    }

    pub(crate) fn prefix(id: u32) -> Vec<u8> {
        [&[0], &id.to_be_bytes()[..]].concat()
    }
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(id) => id.fmt(f),
            Self::Guid(guid) => guid.fmt(f),
        }
    }
}

/// Takes a variable-length integer in zigzag encoding.
pub(crate) fn read_long(input: &mut &[u8]) -> Result<i64, String> {
    let zigzag = prost::encoding::decode_varint(input).map_err(|_| "a number is incomplete")?;
    Ok((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed())
}

pub(crate) fn write_long(number: i64, out: &mut Vec<u8>) {
    prost::encoding::encode_varint(((number << 1) ^ (number >> 63)).cast_unsigned(), out);
}

pub(crate) fn write_length(length: usize, out: &mut Vec<u8>) {
    write_long(i64::try_from(length).expect("it is in memory"), out);
}
