//! Decodes text files as Windows, spreadsheets and shells write them: with a byte-order mark (BOM), in UTF-16, or in a
//! code page.
//!
//! A byte-order mark determines the encoding and is not part of the text. UTF-16 without a mark can only be guessed; the
//! caller decides whether to trust the guess. A code page must be named by the user.

use encoding_rs::{DecoderResult, UTF_8, UTF_16BE, UTF_16LE};

pub type Encoding = &'static encoding_rs::Encoding;

/// Parses a label of the WHATWG Encoding Standard, or a name that Python, PowerShell or iconv has for it.
pub fn parse(label: &str) -> Result<Encoding, String> {
    let letters = label.to_ascii_lowercase().replace(['-', '_', ' '], "");
    let standard = match letters.as_str() {
        "utf8sig" | "utf8bom" => "utf-8",
        "utf16" | "utf16le" => "utf-16le",
        "utf16be" => "utf-16be",
        "windows1252" | "win1252" | "1252" => "windows-1252",
        "latin9" => "iso-8859-15",
        "macroman" => "macintosh",
        "shiftjis" | "cp932" => "shift_jis",
        "cp936" => "gbk",
        "cp949" => "euc-kr",
        "cp950" => "big5",
        letters => letters,
    };
    let find = |label: &str| encoding_rs::Encoding::for_label_no_replacement(label.as_bytes());
    find(label).or_else(|| find(standard)).ok_or_else(|| {
        format!(
            "`{label}` is not a supported encoding (want e.g. utf-8, utf-16le, windows-1252, \
             iso-8859-2, shift_jis, gbk); `iconv -f ENCODING -t UTF-8` converts others"
        )
    })
}

pub fn is_utf_16(encoding: Encoding) -> bool {
    encoding == UTF_16LE || encoding == UTF_16BE
}

/// Result of detecting the encoding from the first bytes of a text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// More bytes are needed: these may be the start of a byte-order mark.
    Short,
    /// A byte-order mark of this length.
    Marked { encoding: Encoding, mark: usize },
    /// No mark, and no sign of UTF-16.
    Unmarked,
    /// No mark, but the text looks like UTF-16.
    Likely(Encoding),
    /// The byte-order mark of UTF-32, which is not supported.
    Utf32,
}

/// Number of bytes that [`detect`] examines.
pub(crate) const WINDOW_BYTES: usize = 4096;

/// Detects the encoding from the start of a text. `whole`: `start` is the complete text.
pub fn detect(start: &[u8], whole: bool) -> Start {
    if start.starts_with(b"\xff\xfe\0\0") || start.starts_with(b"\0\0\xfe\xff") {
        return Start::Utf32;
    }
    let begins_mark = [&b"\xef\xbb\xbf"[..], b"\xff\xfe\0\0", b"\xfe\xff"]
        .iter()
        .any(|mark| mark.len() > start.len() && mark.starts_with(start));
    if begins_mark && !whole {
        return Start::Short;
    }
    if let Some((encoding, mark)) = encoding_rs::Encoding::for_bom(start) {
        return Start::Marked { encoding, mark };
    }
    let window = &start[..start.len().min(WINDOW_BYTES)];
    let mut encodings = [UTF_16LE, UTF_16BE].into_iter();
    let likely = encodings.find(|encoding| looks_like(window, encoding));
    likely.map_or(Start::Unmarked, Start::Likely)
}

/// Whether `window` looks like UTF-16: three of four units are below U+0100 and hardly any ends in a zero byte, or (for
/// non-Latin scripts) it is valid UTF-16 and has several line ends.
fn looks_like(window: &[u8], encoding: Encoding) -> bool {
    let (pairs, _) = window.as_chunks::<2>();
    let units = || pairs.iter().map(|pair| unit(*pair, encoding));
    if pairs.len() < 2 {
        return false;
    }
    let small = units().filter(|unit| (1..0x100).contains(unit)).count();
    let swapped = units().filter(|unit| unit & 0xff == 0).count();
    let latin = small * 4 >= pairs.len() * 3 && swapped * 8 <= small;
    let lines = units().filter(|unit| *unit == 0x0a).count();
    latin
        || (lines >= 2
            // The last unit may be the first half of a surrogate pair.
            && char::decode_utf16(units().take(pairs.len() - 1)).all(|c| c.is_ok()))
}

fn unit(pair: [u8; 2], encoding: Encoding) -> u16 {
    if encoding == UTF_16BE {
        u16::from_be_bytes(pair)
    } else {
        u16::from_le_bytes(pair)
    }
}

/// The bytes are not valid in their encoding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Malformed;

/// Converts a text that arrives in chunks to UTF-8.
pub(crate) struct Decoder(encoding_rs::Decoder);

impl Decoder {
    pub(crate) fn new(encoding: Encoding) -> Self {
        Self(encoding.new_decoder_without_bom_handling())
    }

    pub(crate) fn encoding(&self) -> Encoding {
        self.0.encoding()
    }

    /// Appends the text of `bytes` to `out`, up to the first error. `is_last`: the text ends with them.
    pub(crate) fn decode(
        &mut self,
        bytes: &[u8],
        is_last: bool,
        out: &mut String,
    ) -> Result<(), Malformed> {
        let needed = self
            .0
            .max_utf8_buffer_length_without_replacement(bytes.len());
        out.reserve(needed.expect("a small multiple of a length in memory"));
        match self
            .0
            .decode_to_string_without_replacement(bytes, out, is_last)
        {
            (DecoderResult::InputEmpty, _) => Ok(()),
            (DecoderResult::Malformed(..), _) => Err(Malformed),
            (DecoderResult::OutputFull, _) => unreachable!("space for the worst case is reserved"),
        }
    }
}

/// Converts a complete text file to UTF-8.
///
/// # Errors
///
/// Describes the problem and how to fix it.
pub fn decode_file(bytes: &[u8]) -> Result<String, String> {
    let (encoding, mark) = match detect(bytes, true) {
        Start::Marked { encoding, mark } => (encoding, mark),
        Start::Unmarked => (UTF_8, 0),
        // A settings file is always text, so the guess is safe.
        Start::Likely(encoding) => (encoding, 0),
        Start::Utf32 | Start::Short => {
            return Err(String::from("it is UTF-32; save it as UTF-8"));
        }
    };
    decode(&bytes[mark..], encoding).map_err(|why| format!("{why}; save the file as UTF-8"))
}

/// A text has bytes that its encoding does not allow.
#[derive(Debug, thiserror::Error)]
#[error("line {line} is not {}", encoding.name())]
pub struct InvalidText {
    line: usize,
    encoding: Encoding,
}

/// Converts a complete text without a byte-order mark to UTF-8.
pub fn decode(bytes: &[u8], encoding: Encoding) -> Result<String, InvalidText> {
    let mut text = String::new();
    match Decoder::new(encoding).decode(bytes, true, &mut text) {
        Ok(()) => Ok(text),
        Err(Malformed) => Err(InvalidText {
            line: text.matches('\n').count() + 1,
            encoding,
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, encoding: Encoding) -> Vec<u8> {
        let bytes = |unit: u16| {
            if encoding == UTF_16BE {
                unit.to_be_bytes()
            } else {
                unit.to_le_bytes()
            }
        };
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn encodings_have_several_names() {
        for (name, labels) in [
            ("UTF-8", &["utf8", "UTF_8", "utf-8-sig"][..]),
            ("UTF-16LE", &["utf16le", "Unicode", "UTF-16"]),
            ("UTF-16BE", &["utf_16_be"]),
            ("windows-1252", &["Windows-1252", "cp1252", "latin-1"]),
            ("Shift_JIS", &["shift-jis", "cp932"]),
        ] {
            for label in labels {
                assert_eq!(parse(label).map(|found| found.name()), Ok(name));
            }
        }
        assert!(parse("utf-32").is_err() && parse("iso-2022-kr").is_err());
    }

    #[test]
    fn byte_order_mark_determines_the_encoding() {
        for (encoding, mark) in [
            (UTF_8, &b"\xef\xbb\xbf"[..]),
            (UTF_16LE, b"\xff\xfe"),
            (UTF_16BE, b"\xfe\xff"),
        ] {
            let text = [mark, b"a\0"].concat();
            let marked = Start::Marked {
                encoding,
                mark: mark.len(),
            };
            assert_eq!(detect(&text, false), marked);
            assert_eq!(detect(&mark[..1], false), Start::Short);
        }
        assert_eq!(detect(b"\xff\xfe", false), Start::Short);
        assert_eq!(detect(b"\xff\xfe\0\0a\0\0\0", false), Start::Utf32);
    }

    #[test]
    fn utf_16_without_a_mark_is_likely_and_other_bytes_are_not() {
        for encoding in [UTF_16LE, UTF_16BE] {
            for text in ["k=v\r\n", "{\"a\": \"\u{4e16}\u{754c}\"}\n", "ok"] {
                let start = detect(&utf16(text, encoding), false);
                assert_eq!(start, Start::Likely(encoding), "{text:?}");
            }
            let text = "\u{4e16}\u{754c}\u{4f60}\u{597d}\n".repeat(3);
            assert_eq!(
                detect(&utf16(&text, encoding), true),
                Start::Likely(encoding)
            );
        }
        for bytes in [
            &b""[..],
            b"a",
            b"plain\n",
            b"key\0value\n",
            b"a\0b\n",
            b"\x01\0\0\0\x02\0\0\0",
            b"w\xc3\xb6rld\n",
            b"latin \xf6\n",
            b"\0\0\0\0",
        ] {
            assert_eq!(detect(bytes, true), Start::Unmarked, "{bytes:?}");
        }
    }

    #[test]
    fn files_of_text() {
        assert_eq!(decode_file(b"\xef\xbb\xbfa\r\n"), Ok(String::from("a\r\n")));
        let le = [b"\xff\xfe", &utf16("a = 1\n", UTF_16LE)[..]].concat();
        assert_eq!(decode_file(&le), Ok(String::from("a = 1\n")));
        assert_eq!(decode_file(&le[2..]), Ok(String::from("a = 1\n")));
        let latin = decode_file(b"a = 1\nb = '\xf6'\n").expect_err("latin-1");
        assert!(latin.starts_with("line 2 is not UTF-8"), "{latin}");
    }
}
