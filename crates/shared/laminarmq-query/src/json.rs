//! Reads parts of a JSON document without converting them, so that digits, the order of fields and repeated fields stay
//! as they were written.

use std::borrow::Cow;
use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer as _, MapAccess, Visitor};
use serde_json::value::RawValue;

use crate::quoting::quoted;

/// The reason for rejecting text in another encoding.
pub const NOT_UTF_8: &str =
    "it is not UTF-8 (--encoding names another encoding, e.g. --encoding windows-1252)";

/// A string that is borrowed unless it has escapes.
#[derive(Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

/// The text of a document, without surrounding white space.
pub fn text(bytes: &[u8]) -> Result<&str, String> {
    str::from_utf8(bytes.trim_ascii()).map_err(|_| String::from(NOT_UTF_8))
}

/// Checks that `text` is one document.
pub fn validate(text: &str) -> Result<(), String> {
    let parsed = serde_json::from_str::<&RawValue>(text);
    parsed.map(drop).map_err(|error| describe(&error, text))
}

/// Checks that `text` is one document, and passes each field to `visit` if it is an object.
pub fn fields<'a>(text: &'a str, visit: impl FnMut(Cow<'a, str>, &'a str)) -> Result<(), String> {
    struct Fields<F>(F);

    impl<'a, F: FnMut(Cow<'a, str>, &'a str)> Visitor<'a> for Fields<F> {
        type Value = ();

        fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
            formatter.write_str("an object")
        }

        fn visit_map<A: MapAccess<'a>>(mut self, mut map: A) -> Result<(), A::Error> {
            while let Some((Text(name), value)) = map.next_entry::<_, &RawValue>()? {
                (self.0)(name, value.get());
            }
            Ok(())
        }
    }

    if !text.starts_with('{') {
        return validate(text);
    }
    let mut parser = serde_json::Deserializer::from_str(text);
    let parsed = parser.deserialize_map(Fields(visit));
    parsed
        .and_then(|()| parser.end())
        .map_err(|error| describe(&error, text))
}

/// The value of the last field of this name.
pub fn field<'a>(text: &'a str, wanted: &str) -> Result<Option<&'a str>, String> {
    let mut found = None;
    fields(text, |name, value| {
        if name == wanted {
            found = Some(value);
        }
    })?;
    Ok(found)
}

/// The elements of an array.
pub fn elements(text: &str) -> Result<Vec<&str>, String> {
    let elements: Vec<&RawValue> =
        serde_json::from_str(text).map_err(|error| describe(&error, text))?;
    Ok(elements.into_iter().map(RawValue::get).collect())
}

/// The content of a string; `None`: `value` is something else.
pub fn string(value: &str) -> Option<Cow<'_, str>> {
    serde_json::from_str(value).ok().map(|Text(text)| text)
}

/// A valid value as bytes of a record: strings without quotes, null as `None`, everything else as JSON.
pub fn plain(value: &str) -> Result<Option<Cow<'_, [u8]>>, String> {
    if !value.starts_with('"') {
        return Ok((value != "null").then(|| compact(value)));
    }
    match string(value) {
        Some(Cow::Borrowed(text)) => Ok(Some(Cow::Borrowed(text.as_bytes()))),
        Some(Cow::Owned(text)) => Ok(Some(Cow::Owned(text.into_bytes()))),
        None => Err(String::from(
            "a string has half of a surrogate pair as a \\u escape",
        )),
    }
}

/// A valid value without the white space between its tokens.
pub fn compact(value: &str) -> Cow<'_, [u8]> {
    let mut is_quoted = false;
    let mut is_escaped = false;
    let mut is_token = move |byte: &u8| {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_quoted = !is_quoted,
            _ => return is_quoted || !byte.is_ascii_whitespace(),
        }
        true
    };
    let bytes = value.as_bytes();
    let Some(first) = bytes.iter().position(|byte| !is_token(byte)) else {
        return Cow::Borrowed(bytes);
    };
    let mut compact = Vec::with_capacity(bytes.len());
    compact.extend_from_slice(&bytes[..first]);
    compact.extend(bytes[first..].iter().copied().filter(is_token));
    Cow::Owned(compact)
}

/// The length of the first line of `text`, if that line starts and ends like an object, and no second document can start in it.
/// Strings are not tracked, so this is much faster than a parser, but one that contains `}{` also gives `None`.
pub fn line_of_one_object(text: &[u8]) -> Option<usize> {
    if !text.starts_with(b"{") {
        return None;
    }
    for at in memchr::memchr3_iter(b'\n', b'{', b'[', text) {
        let previous = text[..at].trim_ascii_end().last();
        if text[at] == b'\n' {
            return (previous == Some(&b'}')).then_some(at);
        }
        if matches!(previous, Some(b'}' | b']')) {
            return None;
        }
    }
    None
}

/// Shows the text at the error: the parser's position counts from the start of the document, not of the file.
fn describe(error: &serde_json::Error, document: &str) -> String {
    let message = error.to_string();
    let why = message
        .rsplit_once(" at line ")
        .map_or(&*message, |(why, _)| why);
    let line = document
        .split('\n')
        .nth(error.line().saturating_sub(1))
        .unwrap_or("");
    let rest = &line[line.floor_char_boundary(error.column().saturating_sub(1))..];
    if error.is_eof() {
        String::from("it is not JSON: it ends inside a value")
    } else {
        format!("it is not JSON: {why} at {}", quoted(rest.trim_ascii_end()))
    }
}
