//! Text from records in messages.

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
