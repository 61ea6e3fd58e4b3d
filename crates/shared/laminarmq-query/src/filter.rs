//! Selects records by their content.

use laminarmq_kafka::batch::{Header, Record};
use regex::bytes::Regex;

use crate::field_path::FieldPath;
use crate::json;
use crate::keys::Keys;
use crate::quoting::quoted;
use crate::search::{Case, Search};

/// An estimate of the memory of a record or a header, apart from its bytes.
pub const OVERHEAD_BYTES: usize = 128;

/// Conditions that a record must all meet. An empty list is no condition.
#[derive(Debug, Default)]
pub struct Filter {
    pub keys: Keys,
    /// The value has a match of one of these.
    pub patterns: Vec<Regex>,
    /// It has each of these. They are as typed, because a name may contain the separator.
    pub headers: Vec<Vec<u8>>,
    /// In the key, the value or a header.
    pub text: Option<Box<Search>>,
    pub fields: Vec<FieldCondition>,
}

/// The JSON of the parts of a record that have a schema.
#[derive(Debug, Clone, Copy, Default)]
pub struct Decoded<'a> {
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
}

impl Filter {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
            && self.patterns.is_empty()
            && self.headers.is_empty()
            && self.text.is_none()
            && self.fields.is_empty()
    }

    #[inline]
    pub fn matches(&self, record: &Record) -> bool {
        self.is_empty() || self.matches_decoded(record, Decoded::default())
    }

    pub fn matches_decoded(&self, record: &Record, decoded: Decoded<'_>) -> bool {
        let has_text = |text: &Search| {
            let mut keys = record.key.as_deref().into_iter().chain(decoded.key);
            decoded.parts_with(record).any(|part| text.is_in(part))
                || keys.any(|key| text.key.is_in(key))
        };
        let has_header =
            |typed: &Vec<u8>| record.headers.iter().any(|header| is_header(header, typed));
        self.keys.accept(record.key.as_deref(), decoded.key)
            && self.headers.iter().all(has_header)
            && self.matches_value(decoded.value.or(record.value.as_deref()))
            && self.text.as_deref().is_none_or(has_text)
    }

    /// For records whose keys are replaced by their JSON: a string also matches without its quotes.
    pub fn add_quoted_keys(&mut self) {
        self.keys.add_quoted();
    }

    pub fn matches_key(&self, key: Option<&[u8]>) -> bool {
        self.keys.accept(key, None)
    }

    fn matches_value(&self, value: Option<&[u8]>) -> bool {
        let Some(value) = value else {
            return self.patterns.is_empty() && self.fields.is_empty();
        };
        (self.patterns.is_empty() || self.patterns.iter().any(|pattern| pattern.is_match(value)))
            && self.fields.iter().all(|field| field.holds_for(value))
    }
}

impl<'a> Decoded<'a> {
    /// An estimate of the memory of the record and its JSON, in bytes.
    #[inline]
    pub fn size_with(self, record: &'a Record) -> usize {
        let length = |part: Option<&[u8]>| part.map_or(0, <[u8]>::len);
        let mut bytes = OVERHEAD_BYTES + length(self.key) + length(self.value);
        bytes += length(record.key.as_deref()) + length(record.value.as_deref());
        for header in &record.headers {
            bytes += OVERHEAD_BYTES + header.key.len() + length(header.value.as_deref());
        }
        bytes
    }

    fn parts_with(self, record: &'a Record) -> impl Iterator<Item = &'a [u8]> {
        let headers = record
            .headers
            .iter()
            .flat_map(|header| header.value.iter().chain([&header.key]));
        let stored = record.key.iter().chain(&record.value).chain(headers);
        stored.map(AsRef::as_ref).chain(self.key).chain(self.value)
    }
}

/// `typed` is `NAME`, `NAME=VALUE`, or `NAME:VALUE` as for `produce`.
fn is_header(header: &Header, typed: &[u8]) -> bool {
    match typed.strip_prefix(&header.key[..]) {
        Some([]) => true,
        Some([b'=' | b':', value @ ..]) => header.value.as_deref() == Some(value),
        _ => false,
    }
}

/// A field that a JSON value must have.
#[derive(Debug)]
pub struct FieldCondition {
    path: FieldPath,
    /// As text and as JSON. `None`: any value.
    wanted: Option<[Vec<u8>; 2]>,
    case: Case,
}

impl FieldCondition {
    /// Takes `PATH`, or `PATH=VALUE`. A string needs no quotes.
    pub fn parse(typed: &str, case: Case) -> Result<Self, String> {
        let (path, wanted) = match typed.split_once('=') {
            Some((path, wanted)) => (
                path,
                Some(wanted.strip_prefix('=').unwrap_or(wanted).trim()),
            ),
            None => (typed, None),
        };
        let has_operator = ["!", "<", ">", "[*]", "[]"]
            .iter()
            .any(|operator| path.contains(operator));
        if has_operator && !path.contains(['"', '\'']) {
            return Err(format!(
                "{} can only name one field and its value, as in .items[0].id=7",
                quoted(typed)
            ));
        }
        // A name may have a colon, as in `dc:title`, but hardly a space or a number after it.
        let is_value = |text: &str| text.starts_with([' ', '"']) || text.parse::<i64>().is_ok();
        let colon = path.split_once(':').filter(|(name, value)| {
            wanted.is_none() && is_value(value) && name.matches(['"', '\'']).count() % 2 == 0
        });
        if let Some((name, value)) = colon {
            return Err(format!(
                "{} has a colon before the value; write it as {}={}",
                quoted(typed),
                name.trim(),
                value.trim()
            ));
        }
        let path = FieldPath::parse_bare(path.trim()).ok_or_else(|| {
            format!(
                "{} names no field; write it as in .customer.id=7",
                quoted(typed)
            )
        })?;
        let wanted = wanted.map(|text| {
            let typed = case.fold(text.as_bytes()).into_owned();
            let parsed = json::validate(text).map(|()| comparable(text, case));
            [typed.clone(), parsed.unwrap_or(typed)]
        });
        Ok(Self { path, wanted, case })
    }

    fn holds_for(&self, document: &[u8]) -> bool {
        let Some(found) = self.path.get(document) else {
            return false;
        };
        self.wanted
            .as_ref()
            .is_none_or(|wanted| wanted.contains(&comparable(found, self.case)))
    }
}

fn comparable(value: &str, case: Case) -> Vec<u8> {
    let is_fraction = value.contains('.')
        && value
            .bytes()
            .all(|byte| byte.is_ascii_digit() || b"-.".contains(&byte));
    if is_fraction {
        return value.trim_end_matches('0').trim_end_matches('.').into();
    }
    let plain = json::plain(value).ok().flatten();
    case.fold(plain.as_deref().unwrap_or(value.as_bytes()))
        .into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_found_in_its_usual_spellings_and_operators_are_rejected() {
        let document = br#"{"a": 10.0, "version": "1.10", "items": [{"to": "K\u00f6ln"}]}"#;
        let holds = |typed| {
            FieldCondition::parse(typed, Case::Match).map(|condition| condition.holds_for(document))
        };
        for typed in [
            "a",
            "$.a=10",
            ".a == 10.00",
            "version=1.10",
            "items[0].to=Köln",
        ] {
            assert_eq!(holds(typed), Ok(true), "{typed}");
        }
        for typed in [
            "b",
            "dc:title",
            ".\"a: 1\"",
            "a=1",
            "version=1.1",
            "items[0].to=köln",
        ] {
            assert_eq!(holds(typed), Ok(false), "{typed}");
        }
        for typed in [
            "a!=1",
            "a>0",
            "items[*].to=x",
            "=1",
            "a: 10",
            "a:10",
            "a:\"x\"",
        ] {
            assert!(holds(typed).is_err(), "{typed}");
        }
    }
}
