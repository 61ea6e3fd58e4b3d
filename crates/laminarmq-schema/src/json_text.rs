//! Reads and writes JSON within the limits.

use crate::limits::{DECODED_BYTES_MAX, NESTING_MAX};
use serde::Serialize;
use serde_json::Value;
use std::io;

/// Returns the characters, each with whether it belongs to a string.
fn scan(text: &str) -> impl Iterator<Item = (char, bool)> {
    let (mut in_string, mut is_escaped) = (false, false);
    text.chars().map(move |it| {
        in_string ^= it == '"' && !is_escaped;
        is_escaped = in_string && it == '\\' && !is_escaped;
        (it, in_string)
    })
}

pub(crate) fn parse(text: &str) -> Result<Value, String> {
    let mut depth = 0_usize;
    for (bracket, _) in scan(text).filter(|it| !it.1) {
        depth = (depth + usize::from(matches!(bracket, '{' | '[')))
            .saturating_sub(usize::from(matches!(bracket, '}' | ']')));
        if depth > NESTING_MAX {
            return Err(too_deep());
        }
    }
    serde_json::from_str(text).map_err(|error| format!("it is not JSON: {error}"))
}

pub(crate) fn too_deep() -> String {
    format!("it is nested more than {NESTING_MAX} levels deep")
}

/// Removes the white space of valid JSON.
pub(crate) fn compact(text: &str) -> String {
    scan(text)
        .filter(|(it, in_string)| *in_string || !it.is_ascii_whitespace())
        .map(|it| it.0)
        .collect()
}

/// The JSON of a record. A few bytes can describe a large value, or a deep one.
#[derive(Default)]
pub(crate) struct Output(Vec<u8>);

impl Output {
    pub(crate) fn text(&mut self, text: &str) -> Result<(), String> {
        io::Write::write_all(self, text.as_bytes()).map_err(|it| it.to_string())
    }

    pub(crate) fn value(&mut self, value: &(impl Serialize + ?Sized)) -> Result<(), String> {
        serde_json::to_writer(self, value).map_err(|it| it.to_string())
    }

    pub(crate) fn serializer(&mut self) -> serde_json::Serializer<&mut Self, Depth> {
        serde_json::Serializer::with_formatter(self, Depth(0))
    }

    pub(crate) fn finish(self) -> String {
        String::from_utf8(self.0).expect("JSON is text")
    }
}

impl io::Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.len() + bytes.len() > DECODED_BYTES_MAX {
            return Err(io::Error::other(format!(
                "its JSON is larger than {DECODED_BYTES_MAX} bytes"
            )));
        }
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Counts the open objects.
pub(crate) struct Depth(usize);

impl serde_json::ser::Formatter for Depth {
    fn begin_object<W: io::Write + ?Sized>(&mut self, writer: &mut W) -> io::Result<()> {
        self.0 += 1;
        if self.0 > NESTING_MAX {
            return Err(io::Error::other(too_deep()));
        }
        writer.write_all(b"{")
    }

    fn end_object<W: io::Write + ?Sized>(&mut self, writer: &mut W) -> io::Result<()> {
        self.0 -= 1;
        writer.write_all(b"}")
    }
}
