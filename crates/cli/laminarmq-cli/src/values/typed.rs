//! Cleans up values from unit files, `.env` files, shells, editors and clipboards.
//!
//! White space, line ends, byte-order marks and one pair of quotes around a value are ignored. Docker's `--env-file`
//! keeps the quotes, `$(cat FILE)` keeps the `\r` of a Windows file, and copied text may begin with invisible
//! characters.

/// Pairs of quotes, including the typographic ones of word processors.
const QUOTES: [(char, char); 5] = [
    ('"', '"'),
    ('\'', '\''),
    ('`', '`'),
    ('\u{201c}', '\u{201d}'),
    ('\u{2018}', '\u{2019}'),
];

/// The value without surrounding white space and quotes.
pub fn clean(text: &str) -> &str {
    let text = text.trim_matches(is_padding);
    let inside = QUOTES.iter().find_map(|(open, close)| {
        let inside = text.strip_prefix(*open)?.strip_suffix(*close)?;
        // In `'a','b'` each item has its own quotes.
        (!inside.contains([*open, *close])).then_some(inside)
    });
    inside.map_or(text, |inside| inside.trim_matches(is_padding))
}

/// The items of a list. They are separated by commas, semicolons, white space and line ends; repeated and trailing
/// separators are ignored. So are brackets around a list with quotes or commas, as in JSON.
pub fn items(text: &str) -> impl Iterator<Item = &str> {
    let text = clean(text);
    let list = text.strip_prefix('[').and_then(|t| t.strip_suffix(']'));
    let list = list.filter(|inside| !inside.contains(']') && inside.contains([',', '"', '\'']));
    list.unwrap_or(text)
        .split(|c| matches!(c, ',' | ';') || is_padding(c))
        .map(clean)
        .filter(|item| !item.is_empty())
}

/// Parses a boolean in the spellings of YAML, systemd and shells, case-insensitive.
pub fn switch(text: &str) -> Option<bool> {
    match clean(text).to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" | "t" | "y" | "enable" | "enabled" => Some(true),
        "false" | "no" | "off" | "0" | "f" | "n" | "disable" | "disabled" => Some(false),
        _ => None,
    }
}

/// Parses an integer. YAML and Helm may have converted it to a float (`3.0`, `1e+06`), and `_` may group its digits. A
/// comma is rejected: depending on the locale it groups digits or separates the fraction.
pub fn whole(text: &str) -> Option<u64> {
    let digits = clean(text).replace('_', "");
    if let Ok(number) = digits.parse() {
        return Some(number);
    }
    if !digits.starts_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    let float: f64 = digits.parse().ok()?;
    // Above this, a float cannot represent every integer.
    let exact = float.fract() == 0.0 && (0.0..=9_007_199_254_740_992.0).contains(&float);
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a whole number between 0 and 2^53"
    )]
    exact.then_some(float as u64)
}

fn is_padding(c: char) -> bool {
    c.is_whitespace()
        || c.is_control()
        // A byte-order mark, and zero-width characters.
        || matches!(c, '\u{feff}' | '\u{200b}'..='\u{200f}' | '\u{2060}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_spaces_and_marks_around_a_value_are_removed() {
        for text in [
            "a b",
            " a b\t",
            "a b\r\n",
            "\u{feff}a b",
            "\"a b\"",
            "'a b'\r",
            " \" a b \" ",
            "\u{201c}a b\u{201d}",
            "\u{a0}a b\u{200b}",
        ] {
            assert_eq!(clean(text), "a b", "{text:?}");
        }
        for text in ["\"", "\"a", "a'", "'a\"", ""] {
            assert_eq!(clean(text), text);
        }
    }

    #[test]
    fn lists_have_many_forms() {
        for text in [
            "a:1,b:2",
            "a:1, b:2",
            " a:1 ,b:2 , ",
            "a:1,,b:2,",
            "a:1\r\nb:2\r\n",
            "a:1;b:2",
            "'a:1','b:2'",
            "\"a:1, b:2\"",
            "[\"a:1\", \"b:2\"]",
            "[a:1, b:2]",
        ] {
            assert_eq!(items(text).collect::<Vec<_>>(), ["a:1", "b:2"], "{text:?}");
        }
        assert_eq!(items("[::1]").collect::<Vec<_>>(), ["[::1]"]);
        let two = "[::1]:1,[::2]";
        assert_eq!(items(two).collect::<Vec<_>>(), ["[::1]:1", "[::2]"]);
        assert_eq!(items(" , ").count(), 0);
    }

    #[test]
    fn switches_and_numbers() {
        for text in ["true", "True", "YES\r\n", " on", "1", "'y'"] {
            assert_eq!(switch(text), Some(true), "{text:?}");
        }
        assert_eq!(switch("Off"), Some(false));
        assert_eq!(switch("maybe"), None);
        for (text, number) in [
            ("3", Some(3)),
            ("3.0", Some(3)),
            ("1e+06", Some(1_000_000)),
            ("1_000", Some(1000)),
            ("1000\r\n", Some(1000)),
            ("1 000", None),
            ("18446744073709551615", Some(u64::MAX)),
            ("1.5", None),
            ("1,000", None),
            ("-1", None),
            ("nan", None),
            ("inf", None),
            ("1e300", None),
            ("", None),
        ] {
            assert_eq!(whole(text), number, "{text:?}");
        }
    }
}
