//! Reads and writes JSON within the limits.

use crate::limits::{DECODED_BYTES_MAX, NESTING_MAX};
use serde::Serialize;
use serde_json::Value;
use std::io;

/// Returns the characters, each with whether it belongs to a string.
fn scan(text: &str) -> impl Iterator<Item = (char, bool)> {
    let mut strings = Strings::default();
    text.chars()
        .map(move |character| (character, strings.contains(character)))
}

/// Follows the quotes of a text, one character at a time.
#[derive(Default)]
struct Strings {
    is_open: bool,
    is_escaped: bool,
}

impl Strings {
    fn contains(&mut self, next: char) -> bool {
        self.is_open ^= next == '"' && !self.is_escaped;
        self.is_escaped = self.is_open && next == '\\' && !self.is_escaped;
        self.is_open
    }
}

/// Replaces `//` and `/* */` comments by spaces, so that errors keep their lines and columns.
pub(crate) fn blank_comments(text: &str) -> String {
    let mut strings = Strings::default();
    let mut blanked = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(next) = rest.chars().next() {
        let comment_bytes = match rest.as_bytes() {
            _ if strings.contains(next) => 0,
            [b'/', b'/', ..] => rest.find(['\n', '\r']).unwrap_or(rest.len()),
            [b'/', b'*', ..] => match rest[2..].find("*/") {
                Some(inner_bytes) => inner_bytes + "/**/".len(),
                None => return blanked + rest,
            },
            _ => 0,
        };
        if comment_bytes == 0 {
            blanked.push(next);
            rest = &rest[next.len_utf8()..];
        } else {
            let comment = rest[..comment_bytes].bytes();
            blanked.extend(comment.map(|byte| if byte == b'\n' { '\n' } else { ' ' }));
            rest = &rest[comment_bytes..];
        }
    }
    blanked
}

pub(crate) fn parse(text: &str) -> Result<Value, String> {
    check_nesting(text)?;
    serde_json::from_str(text).map_err(|error| not_json(&error))
}

pub(crate) fn check_nesting(text: &str) -> Result<(), String> {
    let mut depth = 0_usize;
    for scanned in scan(text) {
        match scanned {
            ('{' | '[', false) if depth == NESTING_MAX => return Err(too_deep()),
            ('{' | '[', false) => depth += 1,
            ('}' | ']', false) => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    Ok(())
}

pub(crate) fn not_json(error: &serde_json::Error) -> String {
    format!("it is not JSON: {error}")
}

pub(crate) fn too_deep() -> String {
    format!("it is nested more than {NESTING_MAX} levels deep")
}

/// Removes the white space of valid JSON.
pub(crate) fn compact(text: &str) -> String {
    scan(text)
        .filter(|(character, in_string)| *in_string || !character.is_ascii_whitespace())
        .map(|(character, _)| character)
        .collect()
}

/// The JSON of a record. A few bytes can describe a large value, or a deep one.
#[derive(Default)]
pub(crate) struct Output(Vec<u8>);

impl Output {
    pub(crate) fn text(&mut self, text: &str) -> Result<(), String> {
        io::Write::write_all(self, text.as_bytes()).map_err(|error| error.to_string())
    }

    pub(crate) fn value(&mut self, value: &(impl Serialize + ?Sized)) -> Result<(), String> {
        serde_json::to_writer(self, value).map_err(|error| error.to_string())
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
