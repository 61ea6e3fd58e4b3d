//! Selects keys by their bytes, or by the text with which the console shows them.

use std::borrow::Cow;
use std::collections::HashSet;

use crate::search::{is_json, normalize, unescape};

/// Ends the text of a key that is shown only in part.
const ELLIPSIS: char = '…';

/// The keys that a filter accepts. Without any, it accepts all records.
#[derive(Debug, Default)]
pub struct Keys {
    exact: HashSet<Vec<u8>>,
    shown: Option<Box<KeyText>>,
}

impl FromIterator<Vec<u8>> for Keys {
    fn from_iter<I: IntoIterator<Item = Vec<u8>>>(keys: I) -> Self {
        Self {
            exact: HashSet::from_iter(keys),
            shown: None,
        }
    }
}

impl Keys {
    /// The keys that may be shown as this text. `null` also selects the records without a key.
    pub fn shown_as(text: &str) -> Self {
        Self {
            exact: HashSet::new(),
            shown: Some(Box::new(KeyText::new(text))),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.exact.is_empty() && self.shown.is_none()
    }

    pub(crate) fn add_quoted(&mut self) {
        let quoted = self
            .exact
            .iter()
            .map(|key| [b"\"", &key[..], b"\""].concat());
        self.exact.extend(Vec::from_iter(quoted));
    }

    /// `decoded` is the JSON of a key that has a schema.
    pub(crate) fn accept(&self, stored: Option<&[u8]>, decoded: Option<&[u8]>) -> bool {
        if self.is_empty() {
            return true;
        }
        let shown = self.shown.as_deref();
        if stored.is_none() && shown.is_some_and(|shown| shown.typed == b"null") {
            return true;
        }
        // A decoded key that is a string also matches without its quotes.
        let unquoted = decoded.and_then(|key| key.strip_prefix(b"\"")?.strip_suffix(b"\""));
        let mut keys = [stored, decoded, unquoted].into_iter().flatten();
        keys.any(|key| self.exact.contains(key) || shown.is_some_and(|shown| shown.names(key)))
    }
}

/// The readings of a text as a key: itself, with `\uXXXX` escapes, as JSON with any spacing, as a
/// big-endian number (`42`, `int64 42`), or as bytes (`00 2a`, `hex 00 2a`).
#[derive(Debug)]
pub(crate) struct KeyText {
    typed: Vec<u8>,
    unescaped: Vec<u8>,
    normal: Vec<u8>,
    binary: Vec<Vec<u8>>,
    is_prefix: bool,
}

impl KeyText {
    pub(crate) fn new(text: &str) -> Self {
        let prefix = text.strip_suffix(ELLIPSIS).filter(|rest| !rest.is_empty());
        let text = prefix.unwrap_or(text);
        let unescaped = resolve_escapes(text.as_bytes()).into_owned();
        Self {
            typed: text.into(),
            normal: normalize(unescaped.trim_ascii()),
            unescaped,
            binary: binary_readings(text.trim()),
            is_prefix: prefix.is_some(),
        }
    }

    pub(crate) fn names(&self, key: &[u8]) -> bool {
        let fits = |key: &[u8], reading: &[u8]| {
            if self.is_prefix {
                key.starts_with(reading)
            } else {
                key == reading
            }
        };
        fits(key, &self.typed)
            || fits(key, &self.unescaped)
            || self.binary.iter().any(|reading| fits(key, reading))
            || (key.contains(&b'\\') && fits(&resolve_escapes(key), &self.unescaped))
            || (is_json(&self.normal) && is_json(key) && fits(&normalize(key), &self.normal))
    }

    /// Also true for a part of the key that has escapes.
    pub(crate) fn is_in(&self, key: &[u8]) -> bool {
        let has_escapes = self.unescaped != self.typed;
        self.names(key) || (has_escapes && memchr::memmem::find(key, &self.unescaped).is_some())
    }
}

/// Resolves only `\uXXXX`, because any other backslash is shown as it is stored.
fn resolve_escapes(mut rest: &[u8]) -> Cow<'_, [u8]> {
    if !rest.contains(&b'\\') {
        return rest.into();
    }
    let mut resolved = Vec::with_capacity(rest.len());
    while let [byte, tail @ ..] = rest {
        if rest.starts_with(b"\\u")
            && let Some((character, after)) = unescape(rest)
        {
            resolved.extend_from_slice(character.as_bytes());
            rest = after;
        } else {
            resolved.push(*byte);
            rest = tail;
        }
    }
    resolved.into()
}

fn binary_readings(text: &str) -> Vec<Vec<u8>> {
    let int32 = |text: &str| Some(text.parse::<i32>().ok()?.to_be_bytes().to_vec());
    let int64 = |text: &str| Some(text.parse::<i64>().ok()?.to_be_bytes().to_vec());
    let double = |text: &str| Some(text.parse::<f64>().ok()?.to_be_bytes().to_vec());
    // Otherwise `42` would find the key `B`.
    let is_binary = |bytes: &Vec<u8>| {
        str::from_utf8(bytes).map_or(true, |text| text.contains(char::is_control))
    };
    match text.split_once(' ') {
        Some(("int32", number)) => Vec::from_iter(int32(number)),
        Some(("int64", number)) => Vec::from_iter(int64(number)),
        Some(("double", number)) => Vec::from_iter(double(number)),
        Some(("hex", digits)) => Vec::from_iter(from_hex(digits)),
        None if text == r#""""# => vec![Vec::new()],
        _ => {
            let bytes = from_hex(text).filter(is_binary);
            let readings = [int32(text), int64(text), double(text), bytes];
            readings.into_iter().flatten().collect()
        }
    }
}

fn from_hex(text: &str) -> Option<Vec<u8>> {
    let bytes = hex::decode(text.replace(' ', "")).ok();
    bytes.filter(|bytes| !bytes.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_found_by_each_text_that_may_stand_for_it() {
        let cases: [(&str, &[u8], bool); 16] = [
            ("42", b"42", true),
            ("42", b"\0\0\0\x2a", true),
            ("42", b"B", false),
            ("int64 -1", &[255; 8], true),
            ("int64 -1", &[255; 4], false),
            ("double 1.5", b"\x3f\xf8\0\0\0\0\0\0", true),
            ("00 ff 01", b"\0\xff\x01", true),
            ("hex 00 ff", b"\0\xff\x01", false),
            ("hex 00 ff…", b"\0\xff\x01", true),
            ("…", b"a", false),
            (r"C:\new\u0020", br"C:\new ", true),
            (r"\u0041\u0009", b"\\u0041\t", true),
            ("a b", b"a  b", false),
            (r#"{ "id": 7 }"#, br#"{"id":7}"#, true),
            (r#""""#, b"", true),
            ("null", b"", false),
        ];
        for (text, key, is_found) in cases {
            let keys = Keys::shown_as(text);
            assert_eq!(keys.accept(Some(key), None), is_found, "{text}");
            assert_eq!(keys.accept(None, None), text == "null", "{text}");
        }
    }
}
