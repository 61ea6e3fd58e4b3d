//! Finds text in a part of a record. In JSON, spacing and escapes do not count, so that what was
//! copied from a formatted view is found.

use std::borrow::Cow;

use memchr::memmem::Finder;

use crate::json;
use crate::keys::KeyText;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Case {
    Match,
    Ignore,
}

impl Case {
    pub(crate) fn fold(self, text: &[u8]) -> Cow<'_, [u8]> {
        match self {
            Self::Match => text.into(),
            Self::Ignore if text.is_ascii() => text.to_ascii_lowercase().into(),
            Self::Ignore => {
                // By way of capitals, which both forms of the Greek sigma have in common.
                let capitals = String::from_utf8_lossy(text).to_uppercase();
                String::from_iter(capitals.chars().flat_map(char::to_lowercase))
                    .into_bytes()
                    .into()
            }
        }
    }
}

#[derive(Debug)]
pub struct Search {
    case: Case,
    typed: Finder<'static>,
    normal: Finder<'static>,
    /// Whether JSON without escapes can have the text in another spelling.
    has_spellings: bool,
    /// The text may also stand for a key that is shown with escapes, as a number or as hex.
    pub(crate) key: KeyText,
}

impl Search {
    pub fn new(text: &str, case: Case) -> Self {
        let typed = text.as_bytes();
        let is_fragment = typed
            .iter()
            .any(|byte| is_punctuation(*byte) || b"\"\\".contains(byte));
        // A copied line has its indentation.
        let normal = normalize(if is_fragment {
            typed.trim_ascii()
        } else {
            typed
        });
        let finder = |text| Finder::new(&case.fold(text)).into_owned();
        Self {
            case,
            typed: finder(typed),
            normal: finder(&normal),
            has_spellings: is_fragment,
            key: KeyText::new(text),
        }
    }

    pub(crate) fn is_in(&self, part: &[u8]) -> bool {
        if self.typed.find(&self.case.fold(part)).is_some() {
            return true;
        }
        if !is_json(part) || !(self.has_spellings || part.contains(&b'\\')) {
            return false;
        }
        let normal = normalize(part);
        let normal = self.case.fold(&normal);
        self.normal.find(&normal).is_some() || self.typed.find(&normal).is_some()
    }
}

pub(crate) fn is_json(part: &[u8]) -> bool {
    matches!(part.trim_ascii_start(), [b'{' | b'[' | b'"', ..])
}

fn is_punctuation(byte: u8) -> bool {
    matches!(byte, b'{' | b'}' | b'[' | b']' | b':' | b',')
}

/// Resolves escapes, and removes the white space around punctuation. A fragment may begin within a
/// string, so strings are not told apart.
pub(crate) fn normalize(mut rest: &[u8]) -> Vec<u8> {
    let mut normal = Vec::with_capacity(rest.len());
    while let [byte, tail @ ..] = rest {
        if is_punctuation(*byte) {
            normal.truncate(normal.trim_ascii_end().len());
            normal.push(*byte);
            rest = tail.trim_ascii_start();
        } else if *byte == b'\\'
            && let Some((character, after)) = unescape(rest)
        {
            normal.extend_from_slice(character.as_bytes());
            rest = after;
        } else {
            normal.push(*byte);
            rest = tail;
        }
    }
    normal
}

/// The character of the escape that `text` starts with, and the text after it.
pub(crate) fn unescape(text: &[u8]) -> Option<(String, &[u8])> {
    let length = match text {
        [
            _,
            b'u',
            b'd' | b'D',
            b'8' | b'9' | b'a' | b'b' | b'A' | b'B',
            ..,
        ] => r"\ud83d\ude00".len(),
        [_, b'u', ..] => r"\u00e4".len(),
        _ => r"\n".len(),
    };
    let (escape, after) = text.split_at_checked(length)?;
    let quoted = ["\"", str::from_utf8(escape).ok()?, "\""].concat();
    Some((json::string(&quoted)?.into_owned(), after))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spacing_and_escapes_count_only_outside_of_json() {
        for (text, part, is_found) in [
            (
                r#"  "status": "FAILED","#,
                r#"{"status":"FAILED","id":7}"#,
                true,
            ),
            (r#""id":7"#, "{\n  \"id\" : 7\n}", true),
            ("Köln 😀", r#"{"to":"K\u00f6ln \ud83d\ude00"}"#, true),
            (r"K\u00f6ln", r#"["Köln"]"#, true),
            ("http://a/b", r#"["http:\/\/a\/b"]"#, true),
            (r"C:\new", r#"["C:\\new"]"#, true),
            ("new york", r#"["newyork"]"#, false),
            (" ", r#"["\n"]"#, false),
            ("a: b", "a:b", false),
            ("köln", r#"["K\u00d6LN"]"#, false),
        ] {
            assert_eq!(
                Search::new(text, Case::Match).is_in(part.as_bytes()),
                is_found,
                "{text}"
            );
        }
        assert!(Search::new("köln", Case::Ignore).is_in(br#"["K\u00d6LN"]"#));
    }
}
