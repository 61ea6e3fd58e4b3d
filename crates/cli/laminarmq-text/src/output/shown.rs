//! Escapes untrusted text for terminals, tables and messages.
//!
//! Group ids, client ids, header names, file names and messages of other brokers may contain escape sequences, line
//! ends and bidirectional control characters. These are escaped (`\n`, `\x1b`, `\u{202e}`), so that they cannot move
//! the cursor, change colours or forge lines.

use std::borrow::Cow;
use std::fmt::Write as _;

pub use laminarmq_query::quoting::acts;

/// The control characters that are not escaped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keep {
    Nothing,
    /// Line ends and tabs.
    Lines,
}

fn is_hidden(c: char, keep: Keep) -> bool {
    acts(c) && !(keep == Keep::Lines && matches!(c, '\n' | '\t'))
}

fn escape(c: char, out: &mut String) {
    match c {
        '\n' => out.push_str("\\n"),
        '\r' => out.push_str("\\r"),
        '\t' => out.push_str("\\t"),
        c if c.is_ascii() => {
            let _ = write!(out, "\\x{:02x}", u32::from(c));
        }
        c => {
            let _ = write!(out, "\\u{{{:x}}}", u32::from(c));
        }
    }
}

/// Escapes all characters in `text` that are not displayed, except those in `keep`.
pub fn text(text: &str, keep: Keep) -> Cow<'_, str> {
    if !text.contains(|c| is_hidden(c, keep)) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        if is_hidden(c, keep) {
            escape(c, &mut shown);
        } else {
            shown.push(c);
        }
    }
    Cow::Owned(shown)
}

/// Appends `bytes`, escaped like [`text`]. Invalid UTF-8 is written as `\xNN`.
pub fn bytes(bytes: &[u8], keep: Keep, out: &mut Vec<u8>) {
    for chunk in bytes.utf8_chunks() {
        out.extend_from_slice(text(chunk.valid(), keep).as_bytes());
        for byte in chunk.invalid() {
            out.extend_from_slice(format!("\\x{byte:02x}").as_bytes());
        }
    }
}

/// Escapes such characters in a JSON text with JSON escapes, which keeps its values: they only occur in strings.
pub fn json(json: &str) -> Cow<'_, str> {
    if !json.contains(acts) {
        return Cow::Borrowed(json);
    }
    let mut shown = String::with_capacity(json.len() + 8);
    for c in json.chars() {
        if acts(c) {
            for unit in c.encode_utf16(&mut [0; 2]) {
                let _ = write!(shown, "\\u{unit:04x}");
            }
        } else {
            shown.push(c);
        }
    }
    Cow::Owned(shown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        for (given, shown) in [
            ("plain w\u{f6}rld \u{4e16} \u{1f468}\u{200d}\u{1f469}", None),
            ("a\nb\r\tc", Some("a\\nb\\r\\tc")),
            ("\x1b[31mred\x07", Some("\\x1b[31mred\\x07")),
            ("\u{9b}31m", Some("\\u{9b}31m")),
            ("a\u{202e}b", Some("a\\u{202e}b")),
            ("a\u{2028}b\u{feff}", Some("a\\u{2028}b\\u{feff}")),
        ] {
            assert_eq!(text(given, Keep::Nothing), shown.unwrap_or(given));
        }
        assert_eq!(text("a\n\tb\r", Keep::Lines), "a\n\tb\\r");
    }

    #[test]
    fn invalid_utf8_is_escaped_as_hex() {
        let mut out = Vec::new();
        bytes(b"w\xc3\xb6\xff\x1b[m\n", Keep::Lines, &mut out);
        assert_eq!(out, "w\u{f6}\\xff\\x1b[m\n".as_bytes());
    }

    #[test]
    fn json_keeps_its_values() {
        let value = serde_json::json!({ "a\u{9b}": "b\u{202e}\u{e0001}\u{7f}\n" });
        let text = value.to_string();
        let shown = json(&text);
        assert!(!shown.contains(acts), "{shown}");
        let back: serde_json::Value = serde_json::from_str(&shown).expect("JSON");
        assert_eq!(back, value);
    }
}
