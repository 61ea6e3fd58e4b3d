//! Parses a line of input into a record.
//!
//! | `--input` | content of a line |
//! |---|---|
//! | `text` | the value; with `-K` key and value |
//! | `json` | a record as printed by `consume --json`; a value, if the first document is not such a record |
//! | `json-values` | the value, a JSON document |
//! | `whole` | the value: all of the input is one line |
//! | `csv` | the value, a row that was converted to a JSON object |
//!
//! With `-k .id` the key is a field of the value, which must be JSON.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use super::envelope::Envelope;
use super::exported;
use super::field_path::FieldPath;
use super::json;
use super::warnings::{Warnings, listed};

const WHOLE_DOCUMENTS: &str = "--input json-values writes each whole document as a value";

/// The format of the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
pub enum Form {
    Text,
    Json,
    JsonValues,
    #[cfg_attr(feature = "clap", value(alias = "tsv"))]
    Csv,
    Whole,
}

/// The part of a line that is the key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Key {
    None,
    /// A field of the value.
    Field(FieldPath),
    /// The part of a line of text before this delimiter.
    Before(Vec<u8>),
}

/// Names and values.
pub type Headers = Vec<(String, Option<Vec<u8>>)>;

/// The fields of a record that its line contains.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Parsed<'a> {
    pub partition: Option<usize>,
    /// Milliseconds since the Unix epoch.
    pub timestamp: Option<i64>,
    pub key: Option<Cow<'a, [u8]>>,
    pub value: Option<Cow<'a, [u8]>>,
    pub headers: Headers,
}

impl<'a> Parsed<'a> {
    fn of(value: Cow<'a, [u8]>) -> Self {
        Self {
            value: Some(value),
            ..Self::default()
        }
    }
}

/// Parses lines into records.
#[derive(Debug)]
pub struct Parser {
    form: Form,
    key: Key,
    /// Whether the documents of [`Form::Json`] describe records. The first one decides for all, so that an optional
    /// field `value` does not change the meaning of some.
    has_envelopes: Option<bool>,
    warnings: Warnings,
}

impl Parser {
    pub fn new(form: Form, key: Key, warnings: Warnings) -> Self {
        Self {
            form,
            key,
            has_envelopes: None,
            warnings,
        }
    }

    /// Returns the record of `line`, if it has one. An error describes the problem with the line.
    pub fn parse<'a>(&mut self, line: &'a [u8]) -> Result<Option<Parsed<'a>>, String> {
        let mut parsed = match (self.form, &self.key) {
            (Form::Text | Form::Whole, Key::Before(delimiter)) => {
                let (key, value) = split_key(line, delimiter);
                Parsed {
                    key: key.map(Cow::Borrowed),
                    ..Parsed::of(Cow::Borrowed(value))
                }
            }
            (Form::Text, Key::None) | (Form::Whole, _) => Parsed::of(Cow::Borrowed(line)),
            _ if line.trim_ascii().is_empty() => return Ok(None),
            (Form::Text | Form::Csv, _) => Parsed::of(Cow::Borrowed(line)),
            (Form::Json, _) => self.document(json::text(line)?)?,
            (Form::JsonValues, _) => {
                let text = json::text(line)?;
                json::validate(text)?;
                Parsed::of(json::compact(text))
            }
        };
        if let Key::Field(path) = &self.key {
            parsed.key = match &parsed.value {
                Some(Cow::Borrowed(value)) => json::plain(path.find_key(value)?)?,
                value => {
                    let key = json::plain(path.find_key(value.as_deref().unwrap_or_default())?)?;
                    key.map(|key| Cow::Owned(key.into_owned()))
                }
            };
        }
        Ok(Some(parsed))
    }

    fn document<'a>(&mut self, text: &'a str) -> Result<Parsed<'a>, String> {
        if self.has_envelopes == Some(true)
            && let Some(record) = exported::record(text)
        {
            return Ok(record);
        }
        let mut envelope = Envelope::read(text)?;
        if !*self
            .has_envelopes
            .get_or_insert_with(|| envelope.describes_record())
        {
            if envelope.has_value() && envelope.dropped.is_empty() {
                self.warnings.once("values", format_args!(
                    "the first document has no `value`, so all are written whole, also those that \
                     look like records of `consume --json`: {WHOLE_DOCUMENTS} without this warning"
                ));
            }
            return Ok(Parsed::of(json::compact(text)));
        }
        let record = envelope.record();
        let record = record.map_err(|why| format!("{why} ({WHOLE_DOCUMENTS})"))?;
        if !envelope.dropped.is_empty() {
            return Err(format!(
                "it resembles a record of `consume --json`, which would lose its other fields: \
                 {} ({WHOLE_DOCUMENTS})",
                listed(&envelope.dropped)
            ));
        }
        if envelope.has_seconds() {
            return Err(format!(
                "its `timestamp` looks like seconds, and that of a record is in milliseconds \
                 ({WHOLE_DOCUMENTS})"
            ));
        }
        Ok(record)
    }
}

/// Splits a line into key and value at the first delimiter; without a delimiter, all of it is the
/// value.
pub fn split_key<'a>(line: &'a [u8], delimiter: &[u8]) -> (Option<&'a [u8]>, &'a [u8]) {
    match line.windows(delimiter.len()).position(|at| at == delimiter) {
        Some(at) => (Some(&line[..at]), &line[at + delimiter.len()..]),
        None => (None, line),
    }
}

#[cfg(test)]
#[path = "record_tests.rs"]
mod tests;
