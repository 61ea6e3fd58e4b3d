//! Lists in messages.

/// Number of items that a message names.
const NAMED_MAX: usize = 10;

pub(super) fn named(items: &[String], separator: &str) -> String {
    match items.split_at_checked(NAMED_MAX) {
        Some((first, rest @ [_, ..])) => format!(
            "{}{separator}and {} more",
            first.join(separator),
            rest.len()
        ),
        _ => items.join(separator),
    }
}

/// Such as "`a`, `b`".
pub(super) fn quoted<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    named(
        &Vec::from_iter(names.into_iter().map(|name| format!("`{name}`"))),
        ", ",
    )
}
