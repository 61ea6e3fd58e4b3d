//! A JSON value whose numbers keep their text, because only the schema says how to read them.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::value::RawValue;

use crate::json_text;

/// Errors do not repeat a longer string or number.
const SHOWN_BYTES_MAX: usize = 40;

#[derive(Debug)]
pub(super) enum Datum {
    Null,
    Boolean(bool),
    Number(String),
    String(String),
    Array(Vec<Datum>),
    Object(BTreeMap<String, Datum>),
}

impl Datum {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        json_text::check_nesting(text)?;
        serde_json::from_str(text)
            .and_then(Self::from_raw)
            .map_err(|error| json_text::not_json(&error))
    }

    fn from_raw(raw: &RawValue) -> serde_json::Result<Self> {
        let text = raw.get();
        Ok(match text.as_bytes() {
            b"null" => Self::Null,
            b"true" => Self::Boolean(true),
            b"false" => Self::Boolean(false),
            [b'"', ..] => Self::String(serde_json::from_str(text)?),
            [b'[', ..] => {
                let items: Vec<&RawValue> = serde_json::from_str(text)?;
                let items = items.into_iter().map(Self::from_raw);
                Self::Array(items.collect::<Result<_, _>>()?)
            }
            [b'{', ..] => {
                let mut members = BTreeMap::new();
                for (name, raw) in serde_json::from_str::<BTreeMap<String, &RawValue>>(text)? {
                    members.insert(name, Self::from_raw(raw)?);
                }
                Self::Object(members)
            }
            _ => Self::Number(text.to_owned()),
        })
    }
}

/// A short description for errors.
impl fmt::Display for Datum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Boolean(value) => value.fmt(f),
            Self::Number(text) if text.len() > SHOWN_BYTES_MAX => f.write_str("this number"),
            Self::Number(text) => f.write_str(text),
            Self::String(text) if text.len() > SHOWN_BYTES_MAX => f.write_str("this string"),
            Self::String(text) => write!(f, "{text:?}"),
            Self::Array(_) => f.write_str("an array"),
            Self::Object(_) => f.write_str("an object"),
        }
    }
}
