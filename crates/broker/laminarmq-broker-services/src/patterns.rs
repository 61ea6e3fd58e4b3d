//! Regular expressions from clients. They have the syntax of RE2, must match a whole name, and take linear time.

mod re2;

use laminarmq_broker_node::limits::TRANSACTION_PATTERN_BYTES_MAX;
use regex::bytes::{Regex, RegexBuilder};

/// The names that a pattern is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Alphabet {
    /// Classes such as `.` then compile to a small fraction of their size for Unicode.
    Ascii,
    Unicode,
}

/// The error says in one line why the pattern is invalid or too large.
pub fn whole_name(pattern: &str, alphabet: Alphabet) -> Result<Regex, String> {
    if pattern.len() > TRANSACTION_PATTERN_BYTES_MAX {
        return Err(format!(
            "it has more than {TRANSACTION_PATTERN_BYTES_MAX} bytes"
        ));
    }
    let translated = re2::translate(pattern);
    // It must be valid by itself, or it could close the group around it.
    match compile(&translated, alphabet) {
        Ok(_) => compile(&format!("^(?:{translated})$"), alphabet),
        // It may name a class of Unicode.
        Err(_) if alphabet == Alphabet::Ascii => whole_name(pattern, Alphabet::Unicode),
        Err(reason) => Err(reason),
    }
}

fn compile(pattern: &str, alphabet: Alphabet) -> Result<Regex, String> {
    let mut builder = RegexBuilder::new(pattern);
    builder
        .unicode(alphabet == Alphabet::Unicode)
        .size_limit(TRANSACTION_PATTERN_BYTES_MAX);
    builder.build().map_err(|error| {
        let text = error.to_string();
        text.lines()
            .last()
            .unwrap_or_default()
            .trim_start_matches("error: ")
            .to_owned()
    })
}
