//! Converts bytes to text. A byte-order mark determines the encoding, and is not part of the text. Without one, the text has the
//! encoding that the user has given, or UTF-8. An encoding is never guessed.

use encoding_rs::{UTF_8, UTF_16BE, UTF_16LE};

pub type Encoding = &'static encoding_rs::Encoding;

/// Number of bytes at the start of an input that are examined.
pub const HEAD_BYTES: usize = 4096;

/// Parses a label of the WHATWG Encoding Standard.
pub fn parse(label: &str) -> Result<Encoding, String> {
    encoding_rs::Encoding::for_label_no_replacement(label.as_bytes()).ok_or_else(|| {
        format!(
            "`{label}` is not a supported encoding (want e.g. utf-8, utf-16le, windows-1252, \
             latin1, iso-8859-2, shift_jis, gbk); `iconv -f ENCODING -t UTF-8` converts others"
        )
    })
}

pub fn is_utf_16(encoding: Encoding) -> bool {
    encoding == UTF_16LE || encoding == UTF_16BE
}

/// The encoding of the text that starts with `head`, and the length of its byte-order mark.
pub fn select(head: &[u8], given: Option<Encoding>) -> (Encoding, usize) {
    encoding_rs::Encoding::for_bom(head).unwrap_or((given.unwrap_or(UTF_8), 0))
}

/// Why bytes are not text in an encoding.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    #[error("has zero bytes, as binary data, UTF-32 and UTF-16 without a byte-order mark have")]
    Zeros,
    #[error("is not {}, or has the other byte order", .0.name())]
    NotUtf16(Encoding),
    #[error("is not {} in line {line}", encoding.name())]
    Malformed { line: usize, encoding: Encoding },
}

/// Rejects an input whose start a decoder would accept, and turn into other text than was meant.
pub fn check_head(bytes: &[u8], given: Option<Encoding>) -> Result<(), NotText> {
    /// A line end in the other byte order. Unicode has no such character.
    const SWAPPED_LINE_END: char = '\u{a00}';
    let (encoding, mark) = select(bytes, given);
    let (text, ..) = encoding.decode(&bytes[..bytes.len().min(HEAD_BYTES)]);
    // A log line may have a stray zero. Wide text has one in each character of ASCII.
    let zeros = text.matches('\0').count();
    if zeros > text.len() / 4 || text.contains("\n\0") || text.contains("\0\n") {
        return Err(NotText::Zeros);
    }
    // Almost any bytes are valid UTF-16, but a text in it with more than a few words has a line end or a space.
    let is_short = bytes.len() <= 16 && !bytes.ends_with(b"\n");
    let is_utf_8 =
        || !is_short && !text.bytes().any(|byte| byte.is_ascii()) && !UTF_8.decode(bytes).2;
    if is_utf_16(encoding) && mark == 0 && (is_utf_8() || text.contains(SWAPPED_LINE_END)) {
        return Err(NotText::NotUtf16(encoding));
    }
    Ok(())
}

/// Converts a complete text to UTF-8.
pub fn decode(bytes: &[u8], given: Option<Encoding>) -> Result<String, NotText> {
    check_head(bytes, given)?;
    let (text, encoding, is_malformed) = given.unwrap_or(UTF_8).decode(bytes);
    if is_malformed {
        let valid = text
            .chars()
            .take_while(|c| *c != char::REPLACEMENT_CHARACTER);
        let line = valid.filter(|c| *c == '\n').count() + 1;
        return Err(NotText::Malformed { line, encoding });
    }
    Ok(text.into_owned())
}

/// Converts a complete text file to UTF-8.
///
/// # Errors
///
/// Describes the problem and how to fix it.
pub fn decode_file(bytes: &[u8]) -> Result<String, String> {
    decode(bytes, None).map_err(|why| format!("it {why}; save the file as UTF-8"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf_16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn a_byte_order_mark_overrides_the_given_encoding() {
        let marked = "\u{feff}\u{e4}\n";
        for bytes in [
            marked.into(),
            utf_16(marked, u16::to_le_bytes),
            utf_16(marked, u16::to_be_bytes),
        ] {
            for given in [None, Some(UTF_16BE), Some(encoding_rs::WINDOWS_1252)] {
                assert_eq!(decode(&bytes, given).as_deref(), Ok("\u{e4}\n"));
            }
        }
    }

    #[test]
    fn utf_16_without_a_mark_needs_its_name() {
        let word = "\u{4f60}\u{597d}";
        assert_eq!(
            decode(&utf_16(word, u16::to_le_bytes), Some(UTF_16LE)).as_deref(),
            Ok(word)
        );
        for text in ["k=v\n", "\u{4e00}\u{4e16}\n"] {
            let bytes = utf_16(text, u16::to_le_bytes);
            assert_eq!(decode(&bytes, Some(UTF_16LE)).as_deref(), Ok(text));
            assert_eq!(decode(&bytes, None), Err(NotText::Zeros));
            for wrong in [&bytes, text.as_bytes()] {
                let error = decode(wrong, Some(UTF_16BE));
                assert_eq!(error, Err(NotText::NotUtf16(UTF_16BE)));
            }
        }
    }

    #[test]
    fn a_stray_zero_in_a_line_is_text() {
        assert_eq!(check_head(b"GET /\0 HTTP/1.1\nGET /\n", None), Ok(()));
    }

    #[test]
    fn a_file_in_another_encoding_is_rejected() {
        for (bytes, says) in [
            (&b"\xff\xfe\0\0a\0\0\0"[..], "UTF-32"),
            (b"\0\0\xfe\xff\0\0\0a", "UTF-32"),
            (b"a = 1\nb = '\xf6'\n", "not UTF-8 in line 2"),
        ] {
            let error = decode_file(bytes).expect_err(says);
            assert!(error.contains(says), "{error}");
        }
    }
}
