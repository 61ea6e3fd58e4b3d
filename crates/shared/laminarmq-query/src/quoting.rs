//! Text from records and from users in messages, commands and settings.

use std::fmt::{Display, Write as _};

/// Limit of a name or a value from the input in a message, in characters.
const QUOTED_CHARS_MAX: usize = 40;

/// Limit of a list of names in a message.
const LISTED_MAX: usize = 8;

/// Text from the input, in backticks and shortened.
pub fn quoted(text: &str) -> String {
    match text.char_indices().nth(QUOTED_CHARS_MAX) {
        Some((end, _)) => format!("`{}...`", &text[..end]),
        None => format!("`{text}`"),
    }
}

/// `` `a`, `b`, ... ``
pub fn listed(names: impl IntoIterator<Item: AsRef<str>>) -> String {
    let mut names = names.into_iter();
    let first = names.by_ref().take(LISTED_MAX);
    let mut list: Vec<_> = first.map(|name| quoted(name.as_ref())).collect();
    list.extend(names.next().map(|_| String::from("...")));
    list.join(", ")
}

/// Whether a character affects its surroundings instead of being displayed.
pub fn acts(c: char) -> bool {
    c.is_control()
        || matches!(c,
            // Bidirectional control characters.
            '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
            // Line ends that are not control characters.
            | '\u{2028}' | '\u{2029}'
            // Zero-width characters, with which two different texts look the same.
            | '\u{200b}' | '\u{2060}'..='\u{2064}' | '\u{206a}'..='\u{206f}' | '\u{feff}'
            | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}')
}

/// The word that a shell reads as `text`. Every hint that repeats a user's text in a command needs it.
pub fn shell_word(text: impl Display) -> String {
    let text = text.to_string();
    let is_plain = |c: char| c.is_alphanumeric() || "-_./:=,@+%".contains(c);
    if text.contains(acts) {
        printed_word(&text)
    } else if text.is_empty() || text.starts_with('=') || !text.chars().all(is_plain) {
        // zsh replaces `=NAME` by the path of a program.
        format!("'{}'", text.replace('\'', r"'\''"))
    } else {
        text
    }
}

/// Messages escape the characters that [act](acts), and between quotes a shell would take those escapes literally.
fn printed_word(text: &str) -> String {
    let lines = text.trim_end_matches('\n');
    let mut format = String::new();
    for (at, character) in lines.char_indices() {
        match character {
            '\n' => format.push_str(r"\n"),
            _ if acts(character) || "'\\%!".contains(character) || (at, character) == (0, '-') => {
                for byte in character.encode_utf8(&mut [0; 4]).bytes() {
                    let _ = write!(format, "\\{byte:03o}");
                }
            }
            _ => format.push(character),
        }
    }
    // `$(...)` drops final line ends. Only they get `$'...'`, which older versions of dash lack.
    let line_ends = r"$'\n'".repeat(text.len() - lines.len());
    format!("\"$(printf '{format}')\"{line_ends}")
}

/// The last argument of a command, which must not be read as a flag.
pub fn shell_operand(text: &str) -> String {
    let end_of_flags = if text.starts_with('-') { "-- " } else { "" };
    format!("{end_of_flags}{}", shell_word(text))
}

/// A flag with its value, which must not be read as another flag.
pub fn shell_flag(flag: &str, value: &str) -> String {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    format!("{flag}{separator}{}", shell_word(value))
}

/// The value of a Java property. Java reads these files as ISO 8859-1, so only ASCII is safe.
pub fn java_property(value: &str) -> String {
    let mut escaped = String::new();
    for unit in value.encode_utf16() {
        match u8::try_from(unit) {
            Ok(b'\\') => escaped.push_str(r"\\"),
            Ok(byte @ b' '..=b'~') => escaped.push(char::from(byte)),
            _ => _ = write!(escaped, "\\u{unit:04x}"),
        }
    }
    escaped
}
