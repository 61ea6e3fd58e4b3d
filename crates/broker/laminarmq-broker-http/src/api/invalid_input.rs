//! Words the errors of parsing a body or a query for the sender, who knows neither Rust's types nor serde's terms.

use std::fmt::Display;

/// The types that serde names as expected, and the values that they have.
const TYPES: [(&str, &str); 14] = [
    ("u8", "a whole number from 0 to 255"),
    ("u16", "a whole number from 0 to 65535"),
    ("u32", "a whole number from 0 to 4294967295"),
    ("u64", "a whole number from 0"),
    ("usize", "a whole number from 0"),
    ("i16", "a whole number up to 32767"),
    ("i32", "a whole number up to 2147483647"),
    ("i64", "a whole number"),
    ("f64", "a number"),
    ("a nonzero u16", "a whole number from 1 to 65535"),
    ("a nonzero u32", "a whole number from 1 to 4294967295"),
    ("a boolean", "true or false"),
    ("a sequence", "a list"),
    ("a map", "an object"),
];

/// The errors of the standard library for the text of a parameter.
const UNPARSED: [(&str, &str); 6] = [
    (
        "invalid digit found in string",
        "must be a whole number in its range",
    ),
    (
        "cannot parse integer from empty string",
        "must not be empty",
    ),
    ("number too large to fit in target type", "is too large"),
    ("number too small to fit in target type", "is too small"),
    ("invalid float literal", "must be a number"),
    (
        "provided string was not `true` or `false`",
        "must be true or false",
    ),
];

/// An error of syntax keeps its position, which is all that locates it.
pub(super) fn of_json(error: &serde_path_to_error::Error<serde_json::Error>) -> String {
    let cause = error.inner();
    let message = cause.to_string();
    if !cause.is_data() {
        return format!("it is not JSON: {message}");
    }
    let position = format!(" at line {} column {}", cause.line(), cause.column());
    explain(error.path(), message.trim_end_matches(position.as_str()))
}

pub(super) fn of_query(error: &serde_path_to_error::Error<impl Display>) -> String {
    explain(error.path(), &error.inner().to_string())
}

fn explain(path: &serde_path_to_error::Path, message: &str) -> String {
    if let Some((found, expected)) = mismatch(message) {
        return format!(
            "{path} must be {}, not {}",
            values_of(expected),
            shown(found)
        );
    }
    if let Some((_, reason)) = UNPARSED.iter().find(|(known, _)| *known == message) {
        return format!("{path} {reason}");
    }
    let message = message.replace('`', "\"");
    if path.iter().len() == 0 {
        message
    } else {
        format!("{path}: {message}")
    }
}

/// The value that was found, and what was expected.
fn mismatch(message: &str) -> Option<(&str, &str)> {
    let starts = ["invalid type: ", "invalid value: ", "unknown variant "];
    let rest = starts
        .iter()
        .find_map(|start| message.strip_prefix(start))?;
    rest.rsplit_once(", expected ")
}

fn values_of(expected: &str) -> String {
    match TYPES.iter().find(|(name, _)| *name == expected) {
        Some((_, values)) => (*values).to_owned(),
        None if expected.starts_with("struct ") => String::from("an object"),
        None if expected.starts_with("a nonzero ") => String::from("a whole number from 1"),
        None => expected.replace('`', ""),
    }
}

fn shown(found: &str) -> &str {
    match found {
        "sequence" => "a list",
        "map" => "an object",
        _ => match found.strip_prefix("string ") {
            Some(in_quotes) => in_quotes,
            None => found.split('`').nth(1).unwrap_or(found),
        },
    }
}
