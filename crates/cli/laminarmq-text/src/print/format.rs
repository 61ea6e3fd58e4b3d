//! The `-f` format of `consume`: kcat's tokens.
//!
//! | token | prints | | token | prints |
//! |---|---|---|---|---|
//! | `%s` | value | | `%S` | length of the value, -1 for none |
//! | `%k` | key | | `%K` | length of the key, -1 for none |
//! | `%t` | topic | | `%T` | timestamp in milliseconds |
//! | `%p` | partition | | `%o` | offset |
//! | `%h` | headers as `key=value,...` | | `%%` | a percent sign |
//!
//! The names of `rpk` work too: `%v` for the value, `%V` for its length, `%d` for the timestamp.
//!
//! Escapes: `\n`, `\r`, `\t`, `\0`, `\\`, and `\xNN` for any byte. The format is compiled before
//! anything is read, so an invalid one fails immediately.

use std::io::Write as _;

use bytes::Bytes;

use crate::output::shown::{self, Keep};

/// How the fields of a record are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fields {
    /// Unchanged.
    Raw,
    /// For a terminal: control characters, except line ends and tabs, are escaped.
    Escaped,
}

impl Fields {
    fn write(self, bytes: &[u8], out: &mut Vec<u8>) {
        match self {
            Self::Raw => out.extend_from_slice(bytes),
            Self::Escaped => shown::bytes(bytes, Keep::Lines, out),
        }
    }
}

/// The fields of a record that can be printed.
#[derive(Debug, Clone, Copy)]
pub struct Printable<'a> {
    pub topic: &'a str,
    pub partition: i32,
    pub offset: i64,
    pub timestamp: i64,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub headers: &'a [(String, Option<Bytes>)],
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Piece {
    Literal(Vec<u8>),
    Value,
    ValueLength,
    Key,
    KeyLength,
    Topic,
    Partition,
    Offset,
    Timestamp,
    Headers,
}

/// A compiled format.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Format {
    pieces: Vec<Piece>,
    /// Printed for a key or value that is null.
    null: Vec<u8>,
}

impl Format {
    /// Compiles `text`.
    ///
    /// # Errors
    ///
    /// Names the unknown or incomplete token or escape.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut pieces = Vec::new();
        let mut literal = Vec::new();
        let mut rest = text.chars();
        while let Some(c) = rest.next() {
            match c {
                '\\' => literal.push(escape(&mut rest)?),
                '%' => match token(rest.next())? {
                    None => literal.push(b'%'),
                    Some(piece) => {
                        if !literal.is_empty() {
                            pieces.push(Piece::Literal(std::mem::take(&mut literal)));
                        }
                        pieces.push(piece);
                    }
                },
                c => literal.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes()),
            }
        }
        if !literal.is_empty() {
            pieces.push(Piece::Literal(literal));
        }
        // `-f csv` would print that word for each record.
        if text.len() > 1 && text.chars().all(|c| c.is_ascii_alphabetic()) {
            return Err(format!(
                "`{text}` has no token (known: {TOKENS}); --json prints JSON"
            ));
        }
        let null = Vec::new();
        Ok(Self { pieces, null })
    }

    /// The same format, with this text for null.
    pub fn with_null(self, text: &str) -> Self {
        let null = text.as_bytes().to_vec();
        Self { null, ..self }
    }

    /// Appends `record` in this format to `out`. Literal text of the format is written unchanged.
    pub fn render(&self, record: &Printable<'_>, fields: Fields, out: &mut Vec<u8>) {
        for piece in &self.pieces {
            match piece {
                Piece::Literal(bytes) => out.extend_from_slice(bytes),
                Piece::Value => fields.write(record.value.unwrap_or(&self.null), out),
                Piece::ValueLength => number(out, length(record.value)),
                Piece::Key => fields.write(record.key.unwrap_or(&self.null), out),
                Piece::KeyLength => number(out, length(record.key)),
                Piece::Topic => out.extend_from_slice(record.topic.as_bytes()),
                Piece::Partition => number(out, i64::from(record.partition)),
                Piece::Offset => number(out, record.offset),
                Piece::Timestamp => number(out, record.timestamp),
                Piece::Headers => headers(out, fields, record.headers),
            }
        }
    }
}

impl Default for Format {
    /// The value followed by a newline.
    fn default() -> Self {
        Self {
            pieces: vec![Piece::Value, Piece::Literal(vec![b'\n'])],
            null: Vec::new(),
        }
    }
}

const TOKENS: &str = "%s %S %k %K %t %p %o %T %h %%";

fn token(letter: Option<char>) -> Result<Option<Piece>, String> {
    Ok(Some(match letter {
        Some('s' | 'v') => Piece::Value,
        Some('S' | 'V') => Piece::ValueLength,
        Some('k') => Piece::Key,
        Some('K') => Piece::KeyLength,
        Some('t') => Piece::Topic,
        Some('p') => Piece::Partition,
        Some('o') => Piece::Offset,
        Some('T' | 'd') => Piece::Timestamp,
        Some('h') => Piece::Headers,
        Some('%') => return Ok(None),
        Some(other) => {
            return Err(format!("unknown token `%{other}` (known: {TOKENS})"));
        }
        None => {
            return Err(String::from(
                "`%` at the end (write `%%` for a percent sign)",
            ));
        }
    }))
}

/// Parses an escape after its backslash.
fn escape(rest: &mut std::str::Chars<'_>) -> Result<u8, String> {
    Ok(match rest.next() {
        Some('n') => b'\n',
        Some('r') => b'\r',
        Some('t') => b'\t',
        Some('0') => 0,
        Some('\\') => b'\\',
        Some('x') => {
            let mut digit = || rest.next().and_then(|c| c.to_digit(16));
            let byte = digit().zip(digit()).map(|(high, low)| high * 16 + low);
            byte.and_then(|byte| u8::try_from(byte).ok())
                .ok_or("`\\x` needs two hexadecimal digits, like `\\x1f`")?
        }
        Some(other) => {
            return Err(format!(
                "unknown escape `\\{other}` (known: \\n \\r \\t \\0 \\xNN \\\\)"
            ));
        }
        None => {
            return Err(String::from(
                "`\\` at the end (write `\\\\` for a backslash)",
            ));
        }
    })
}

/// Compiles a delimiter: literal text with the escapes of a format.
///
/// # Errors
///
/// The delimiter has an unknown escape, or is empty.
pub fn parse_delimiter(text: &str) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let mut rest = text.chars();
    while let Some(c) = rest.next() {
        match c {
            '\\' => bytes.push(escape(&mut rest)?),
            c => bytes.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    if bytes.is_empty() {
        return Err(String::from("the delimiter is empty"));
    }
    Ok(bytes)
}

fn number(out: &mut Vec<u8>, number: i64) {
    write!(out, "{number}").expect("writing to memory does not fail");
}

fn length(bytes: Option<&[u8]>) -> i64 {
    bytes.map_or(-1, |bytes| i64::try_from(bytes.len()).unwrap_or(i64::MAX))
}

fn headers(out: &mut Vec<u8>, fields: Fields, headers: &[(String, Option<Bytes>)]) {
    for (at, (key, value)) in headers.iter().enumerate() {
        if at > 0 {
            out.push(b',');
        }
        fields.write(key.as_bytes(), out);
        out.push(b'=');
        fields.write(value.as_deref().unwrap_or(b"NULL"), out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render(format: &str, record: &Printable<'_>) -> Vec<u8> {
        let mut out = Vec::new();
        Format::parse(format)
            .expect(format)
            .render(record, Fields::Raw, &mut out);
        out
    }

    fn sample(headers: &[(String, Option<Bytes>)]) -> Printable<'_> {
        Printable {
            topic: "events",
            partition: 2,
            offset: 41,
            timestamp: 1_700_000_000_123,
            key: Some(b"user-1"),
            value: Some(b"hello"),
            headers,
        }
    }

    #[test]
    fn every_token() {
        let headers = [
            (String::from("a"), Some(Bytes::from_static(b"1"))),
            (String::from("b"), None),
        ];
        assert_eq!(
            render("%t[%p]@%o %T %k(%K) %s(%S) %h %%", &sample(&headers)),
            b"events[2]@41 1700000000123 user-1(6) hello(5) a=1,b=NULL %"
        );
    }

    #[test]
    fn every_escape() {
        assert_eq!(
            render(r"a\n\r\t\0\\\x1f\xFFz", &sample(&[])),
            b"a\n\r\t\0\\\x1f\xffz"
        );
    }

    #[test]
    fn null_and_empty_differ_in_their_length() {
        let null = Printable {
            key: None,
            value: None,
            ..sample(&[])
        };
        let empty = Printable {
            key: Some(b""),
            value: Some(b""),
            ..sample(&[])
        };
        assert_eq!(render("[%k|%s] %K %S", &null), b"[|] -1 -1");
        let mut named = Vec::new();
        let format = Format::parse("%k %v").expect("a format").with_null("null");
        format.render(&null, Fields::Raw, &mut named);
        assert_eq!(named, b"null null");
        assert_eq!(render("[%k|%s] %K %S", &empty), b"[|] 0 0");
    }

    #[test]
    fn binary_values_are_printed_unchanged() {
        let binary = Printable {
            value: Some(b"\xff\x00\xfe"),
            ..sample(&[])
        };
        assert_eq!(render("%s", &binary), b"\xff\x00\xfe");
        assert_eq!(render("ä%s", &binary), b"\xc3\xa4\xff\x00\xfe");
    }

    #[test]
    fn on_a_terminal_records_are_text_and_the_format_may_colour_them() {
        let headers = [(String::from("a\x07"), Some(Bytes::from_static(b"\x1b[2J")))];
        let record = Printable {
            value: Some(b"one\n\ttwo\x1b[31m\xff"),
            ..sample(&headers)
        };
        let mut out = Vec::new();
        let format = Format::parse(r"\x1b[1m%s\x1b[0m %h").expect("a format");
        format.render(&record, Fields::Escaped, &mut out);
        assert_eq!(
            String::from_utf8(out).expect("text"),
            "\x1b[1mone\n\ttwo\\x1b[31m\\xff\x1b[0m a\\x07=\\x1b[2J"
        );
    }

    #[test]
    fn the_default_is_the_value_on_a_line() {
        assert_eq!(Format::parse(r"%s\n"), Ok(Format::default()));
    }

    #[test]
    fn unknown_or_truncated_escapes_are_rejected() {
        for (format, says) in [
            ("%q", "`%q`"),
            ("text", "no token"),
            ("100%", "`%%`"),
            (r"\q", r"`\q`"),
            ("\\", "backslash"),
            (r"\x1", "two hexadecimal digits"),
            (r"\xg0", "two hexadecimal digits"),
        ] {
            let error = Format::parse(format).expect_err(format);
            assert!(error.contains(says), "{format}: {error}");
        }
    }

    #[test]
    fn delimiters_accept_escapes() {
        assert_eq!(parse_delimiter(r"\0"), Ok(vec![0]));
        assert_eq!(parse_delimiter("--\\n"), Ok(b"--\n".to_vec()));
        assert!(parse_delimiter("").is_err());
        assert!(parse_delimiter(r"\q").is_err());
    }
}
