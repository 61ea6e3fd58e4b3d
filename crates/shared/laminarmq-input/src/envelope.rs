//! A JSON object that describes a record, as `consume --json` and `topic export` write it. `kcat -J` uses other names for
//! some fields.

use std::borrow::Cow;

use laminarmq_query::is_in_seconds;

use super::json;
use super::record::{Headers, Parsed};
use crate::base64;

/// Fields that say where and how an exported record was stored. They are not part of it.
const SOURCE_FIELDS: [&str; 10] = [
    "topic",
    "offset",
    "tstype",
    "broker",
    "timestamp_type",
    "leader_epoch",
    "compression",
    "schemas",
    "key_decoded",
    "value_decoded",
];

/// The fields of a document, as they are written there.
#[derive(Debug, Default)]
pub(super) struct Envelope<'a> {
    partition: Option<&'a str>,
    timestamp: Option<&'a str>,
    key: Option<Field<'a>>,
    value: Option<Field<'a>>,
    headers: Option<&'a str>,
    /// The fields that the record does not keep.
    pub(super) dropped: Vec<Cow<'a, str>>,
    /// Whether it has a partition and an offset, as no ordinary data has.
    pub(super) is_export: bool,
}

/// A key or a value.
#[derive(Debug, Clone, Copy)]
struct Field<'a> {
    name: &'static str,
    value: &'a str,
}

impl<'a> Field<'a> {
    /// Fills `slot` if `name` is one of `names`, of which a later one takes precedence. Returns the name of the field
    /// that is dropped instead, if any.
    fn fill(
        slot: &mut Option<Self>,
        names: &[&'static str],
        name: &str,
        value: &'a str,
    ) -> Option<&'static str> {
        let rank = |name: &str| names.iter().position(|known| *known == name);
        let name = names[rank(name)?];
        match slot {
            Some(old) if rank(old.name) > rank(name) => Some(name),
            _ => slot.replace(Self { name, value }).map(|old| old.name),
        }
    }

    fn bytes(field: Option<Self>) -> Result<Option<Cow<'a, [u8]>>, String> {
        match field {
            None => Ok(None),
            Some(Self { name, value }) if name.ends_with("_base64") => {
                let decoded = json::string(value).and_then(|text| base64::decode(&text));
                let decoded = decoded.ok_or_else(|| format!("its `{name}` is not base64"))?;
                Ok(Some(Cow::Owned(decoded)))
            }
            Some(Self { value, .. }) => json::plain(value),
        }
    }
}

const KEY_NAMES: [&str; 2] = ["key", "key_base64"];
const VALUE_NAMES: [&str; 3] = ["payload", "value", "value_base64"];

impl<'a> Envelope<'a> {
    /// Fails only if `text` is not JSON.
    pub(super) fn read(text: &'a str) -> Result<Self, String> {
        let mut envelope = Self::default();
        let mut ts = None;
        let mut has_source = [false; SOURCE_FIELDS.len()];
        json::fields(text, |name, value| {
            let dropped = match &*name {
                "partition" => envelope.partition.replace(value).map(|_| name),
                "timestamp" => envelope.timestamp.replace(value).map(|_| name),
                "ts" => ts.replace(value).map(|_| name),
                "headers" => envelope.headers.replace(value).map(|_| name),
                "topic_config" => None,
                key if KEY_NAMES.contains(&key) => {
                    Field::fill(&mut envelope.key, &KEY_NAMES, key, value).map(Cow::from)
                }
                name if VALUE_NAMES.contains(&name) => {
                    Field::fill(&mut envelope.value, &VALUE_NAMES, name, value).map(Cow::from)
                }
                other => match SOURCE_FIELDS.iter().position(|known| *known == other) {
                    Some(at) => {
                        envelope.is_export |= other == "offset" && value.parse::<i64>().is_ok();
                        has_source[at] = true;
                        None
                    }
                    None => Some(name),
                },
            };
            envelope.dropped.extend(dropped);
        })?;
        match envelope.timestamp {
            None | Some("null") => envelope.timestamp = ts,
            Some(_) => envelope.dropped.extend(ts.map(|_| Cow::from("ts"))),
        }
        envelope.is_export &= envelope.partition.is_some();
        if !envelope.is_export {
            let source = SOURCE_FIELDS.iter().zip(has_source).filter(|(_, has)| *has);
            envelope
                .dropped
                .extend(source.map(|(name, _)| Cow::from(*name)));
        }
        Ok(envelope)
    }

    pub(super) fn has_value(&self) -> bool {
        self.value.is_some()
    }

    /// Whether the document is meant as a record, even if it lacks a value.
    pub(super) fn describes_record(&self) -> bool {
        self.has_value() || self.is_export || (self.key.is_some() && self.dropped.is_empty())
    }

    /// Whether the document can hardly be anything but a record, and loses no field as one.
    pub(super) fn is_clearly_record(&self) -> bool {
        self.has_value() && (self.is_export || (self.key.is_some() && self.dropped.is_empty()))
    }

    /// Whether the timestamp looks like a date between 2001 and 2286 in seconds.
    pub(super) fn has_seconds(&self) -> bool {
        !self.is_export
            && self
                .timestamp
                .is_some_and(|digits| digits.parse().is_ok_and(is_in_seconds))
    }

    /// The record. Adds the fields of headers that it does not keep to `dropped`.
    pub(super) fn record(&mut self) -> Result<Parsed<'a>, String> {
        if !self.has_value() {
            return Err(String::from("it has no `value`"));
        }
        let partition = number(self.partition, "partition", 0)?;
        Ok(Parsed {
            partition: partition.and_then(|partition| usize::try_from(partition).ok()),
            // -1 stands for a record without a timestamp.
            timestamp: number(self.timestamp, "timestamp", -1)?,
            key: Field::bytes(self.key)?,
            value: Field::bytes(self.value)?,
            headers: self.headers()?,
        })
    }

    fn headers(&mut self) -> Result<Headers, String> {
        let headers = match self.headers {
            None | Some("null" | "[]") => return Ok(Vec::new()),
            Some(list) if list.starts_with('[') => json::elements(list)?,
            Some(_) => return Err(String::from("its `headers` are not a list")),
        };
        // `kcat -J`: alternating names and values.
        if headers.iter().all(|header| !header.starts_with('{')) {
            let pairs = headers
                .chunks(2)
                .map(|pair| match (json::string(pair[0]), pair.get(1)) {
                    (Some(name), Some(value)) => {
                        Ok((name.into_owned(), json::plain(value)?.map(Cow::into_owned)))
                    }
                    _ => Err(String::from("a header has no name or no value")),
                });
            return pairs.collect();
        }
        let named = headers.into_iter().map(|header| {
            let mut key = None;
            let mut value = None;
            json::fields(header, |name, raw| match &*name {
                "key" => key = json::string(raw),
                "value" | "value_base64" => {
                    let dropped = Field::fill(&mut value, &VALUE_NAMES, &name, raw);
                    self.dropped.extend(dropped.map(Cow::from));
                }
                _ => self.dropped.push(format!("headers[].{name}").into()),
            })?;
            let key = key.ok_or("a header is not an object with a `key`")?;
            Ok((key.into_owned(), Field::bytes(value)?.map(Cow::into_owned)))
        });
        named.collect()
    }
}

fn number(value: Option<&str>, name: &str, from: i64) -> Result<Option<i64>, String> {
    match value.filter(|value| *value != "null").map(str::parse) {
        None => Ok(None),
        Some(Ok(number)) if number >= from => Ok(Some(number)),
        Some(_) => Err(format!("its `{name}` is not a whole number from {from}")),
    }
}

/// Whether a line has all fields that `consume --json` prints.
pub fn is_exported(line: &[u8]) -> bool {
    let mut missing = vec!["topic", "partition", "offset", "timestamp", "headers"];
    let read = json::text(line)
        .and_then(|text| json::fields(text, |name, _| missing.retain(|wanted| *wanted != name)));
    read.is_ok() && missing.is_empty()
}
