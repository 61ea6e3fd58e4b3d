//! Writes and reads the JSON strings that hold keys and values, several bytes at a time. `serde_json` writes them byte by byte,
//! and needs two passes to read one as a part of a document. The results are the same as its own.

use std::borrow::Cow;

/// The bytes that [`write()`] examines at once.
const BLOCK_BYTES: usize = 32;
/// The length of `\u001f`.
const ESCAPE_BYTES_MAX: usize = 6;
const _: () = assert!(BLOCK_BYTES * ESCAPE_BYTES_MAX <= u8::MAX as usize);

/// The bytes that [`read`] examines at once.
const WORD_BYTES: usize = size_of::<u64>();
/// The most that [`read`] allocates for a string before it knows the length.
const GUESSED_BYTES_MAX: usize = 64 << 10;

/// How a byte is written in a string: up to [`ESCAPE_BYTES_MAX`] bytes, and their number in the last place.
type Spelling = [u8; 8];

static SPELLINGS: [Spelling; 256] = {
    let mut all = [spelling(0); 256];
    let mut byte = u8::MAX;
    while byte > 0 {
        all[byte as usize] = spelling(byte);
        byte -= 1;
    }
    all
};

const fn spelling(byte: u8) -> Spelling {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let letter = match byte {
        b'"' | b'\\' => byte,
        0x08 => b'b',
        b'\t' => b't',
        b'\n' => b'n',
        0x0c => b'f',
        b'\r' => b'r',
        b' '..=u8::MAX => return [byte, 0, 0, 0, 0, 0, 0, 1],
        _ => {
            let high = DIGITS[byte as usize / 16];
            let low = DIGITS[byte as usize % 16];
            return [b'\\', b'u', b'0', b'0', high, low, 0, 6];
        }
    };
    [b'\\', letter, 0, 0, 0, 0, 0, 2]
}

/// Appends `text` as a string, with its quotes.
pub fn write(text: &str, out: &mut Vec<u8>) {
    out.reserve(text.len() + 2);
    out.push(b'"');
    let mut buffer = [0; 256 + size_of::<Spelling>()];
    // Without a branch for each byte, since the places of the quotes in a JSON value cannot be predicted.
    let mut escape = |block: &[u8], out: &mut Vec<u8>| {
        let mut length = 0_u8;
        for byte in block {
            let spelling = &SPELLINGS[usize::from(*byte)];
            let start = usize::from(length);
            buffer[start..start + spelling.len()].copy_from_slice(spelling);
            length += spelling[7];
        }
        out.extend_from_slice(&buffer[..usize::from(length)]);
    };
    let (blocks, rest) = text.as_bytes().as_chunks::<BLOCK_BYTES>();
    for block in blocks {
        if needs_escapes(block) {
            escape(block, out);
        } else {
            out.extend_from_slice(block);
        }
    }
    escape(rest, out);
    out.push(b'"');
}

/// It has no early exit, so that the compiler uses vector instructions.
fn needs_escapes(block: &[u8; BLOCK_BYTES]) -> bool {
    let mut is_needed = false;
    for &byte in block {
        is_needed |= (byte < b' ') | (byte == b'"') | (byte == b'\\');
    }
    is_needed
}

/// Returns the content of the string with which `text` starts, and the bytes after the string.
///
/// `None`: it is invalid, or has a `\u` escape beyond ASCII, which [`write()`] never uses. [`crate::json::string`] reads all strings.
pub fn read(text: &[u8]) -> Option<(Cow<'_, [u8]>, &[u8])> {
    let text = text.strip_prefix(b"\"")?;
    let (head, mut rest) = text.split_at(literal_prefix(text));
    if let Some(after) = rest.strip_prefix(b"\"") {
        return Some((Cow::Borrowed(head), after));
    }
    let mut content = Vec::with_capacity(text.len().min(GUESSED_BYTES_MAX) + WORD_BYTES);
    content.extend_from_slice(head);
    loop {
        let word = first_word(rest);
        let literals = literal_bytes(word);
        // A copy of a fixed size is a single instruction.
        content.extend_from_slice(&word);
        if literals == WORD_BYTES {
            rest = &rest[WORD_BYTES..];
            continue;
        }
        content.truncate(content.len() - WORD_BYTES + literals);
        let (byte, after) = match &rest[literals..] {
            [b'"', after @ ..] => return Some((Cow::Owned(content), after)),
            [b'\\', escape @ ..] => unescape(escape)?,
            _ => return None,
        };
        content.push(byte);
        rest = after;
    }
}

/// Returns the byte that the text after a backslash stands for, and the rest of the text.
fn unescape(text: &[u8]) -> Option<(u8, &[u8])> {
    let (&letter, rest) = text.split_first()?;
    let byte = match letter {
        b'"' | b'\\' | b'/' => letter,
        b'b' => 0x08,
        b't' => b'\t',
        b'n' => b'\n',
        b'f' => 0x0c,
        b'r' => b'\r',
        b'u' => {
            let (digits, rest) = rest.strip_prefix(b"00")?.split_at_checked(2)?;
            let mut byte = [0_u8];
            hex::decode_to_slice(digits, &mut byte).ok()?;
            return byte[0].is_ascii().then_some((byte[0], rest));
        }
        _ => return None,
    };
    Some((byte, rest))
}

/// The number of bytes before the first quote, backslash or control character.
fn literal_prefix(text: &[u8]) -> usize {
    let mut length = 0;
    loop {
        let literals = literal_bytes(first_word(&text[length..]));
        if literals < WORD_BYTES {
            return length + literals;
        }
        length += WORD_BYTES;
    }
}

/// A short text is padded with zeros, which are no literals.
#[inline]
fn first_word(text: &[u8]) -> [u8; WORD_BYTES] {
    text.first_chunk().copied().unwrap_or_else(|| {
        let mut word = [0; WORD_BYTES];
        word[..text.len()].copy_from_slice(text);
        word
    })
}

/// As [`literal_prefix`], for one word.
#[inline]
fn literal_bytes(word: [u8; WORD_BYTES]) -> usize {
    let each = |byte: u8| u64::from_le_bytes([byte; WORD_BYTES]);
    // Sets the highest bit of the first byte below the limit. The borrow can also mark later bytes, but no earlier one.
    let below = |word: u64, limit: u8| word.wrapping_sub(each(limit)) & !word & each(0x80);
    let word = u64::from_le_bytes(word);
    let marks = below(word, b' ') | below(word ^ each(b'"'), 1) | below(word ^ each(b'\\'), 1);
    (marks.trailing_zeros() / u8::BITS) as usize
}

#[cfg(test)]
mod tests {
    use super::{BLOCK_BYTES, read, write};

    fn check(text: &str) {
        let mut json = Vec::new();
        write(text, &mut json);
        assert_eq!(json, serde_json::to_vec(text).expect("a string"));
        assert_eq!(read(&json[..json.len() - 1]), None, "{text:?}");
        for after in ["", r#","next":"field"}"#] {
            let document = [json.as_slice(), after.as_bytes()].concat();
            let (content, rest) = read(&document).expect("a string");
            assert_eq!((&*content, rest), (text.as_bytes(), after.as_bytes()));
        }
    }

    #[test]
    fn each_character_is_written_as_by_serde_and_read_back_in_any_place() {
        check("");
        for character in ('\0'..='\u{ff}').chain(['€', '\u{1f980}']) {
            for before in 0..=BLOCK_BYTES + 1 {
                let before = "x".repeat(before);
                check(&format!("{before}{character}"));
                check(&format!("\n{before}{character}{before}"));
            }
            check(&character.to_string().repeat(3 * BLOCK_BYTES + 1));
        }
    }

    #[test]
    fn invalid_strings_and_escapes_beyond_ascii_are_not_read() {
        for text in [
            "",
            "null",
            "\"a\nb\"",
            "\"\\\"\tb\"",
            r#""\x""#,
            r#""\u00""#,
            r#""\u00+1""#,
            r#""\u00e9""#,
            r#""\ud83e""#,
            r#""\"#,
        ] {
            assert_eq!(read(text.as_bytes()), None, "{text}");
        }
        let (content, _) = read(br#""\/\u004A""#).expect("a string");
        assert_eq!(&*content, b"/J");
    }
}
