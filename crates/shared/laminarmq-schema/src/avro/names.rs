//! The names of types, and their namespaces.

use serde_json::{Map, Value};

use crate::limits::NAME_BYTES_MAX;

pub(super) fn name(object: &Map<String, Value>) -> Result<&str, &'static str> {
    object
        .get("name")
        .and_then(Value::as_str)
        .ok_or("a record, a field, an enum or a fixed type has no name")
}

/// The full name of the type that `object` defines within the namespace `enclosing`.
pub(super) fn full_name(object: &Map<String, Value>, enclosing: &str) -> Result<String, String> {
    let namespace = object.get("namespace").and_then(Value::as_str);
    let full = qualify(name(object)?, namespace.unwrap_or(enclosing));
    let (_, short) = split(&full);
    check_name(short)?;
    if full.len() > NAME_BYTES_MAX {
        return Err(format!(
            "{short:?} has more than {NAME_BYTES_MAX} bytes with its namespace"
        ));
    }
    Ok(full)
}

/// Returns the namespace, which may be empty, and the short name.
pub(super) fn split(full: &str) -> (&str, &str) {
    full.rsplit_once('.').unwrap_or(("", full))
}

pub(super) fn qualify(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        name.trim_start_matches('.').to_owned()
    } else {
        format!("{namespace}.{name}")
    }
}

pub(super) fn check_name(name: &str) -> Result<(), String> {
    let is_valid = name.starts_with(|first: char| !first.is_numeric())
        && name
            .chars()
            .all(|letter| letter.is_alphanumeric() || letter == '_')
        && name.len() <= NAME_BYTES_MAX;
    if is_valid {
        return Ok(());
    }
    Err(format!(
        "invalid name {name:?}: a name has letters, digits and underscores, no digit first, \
         and at most {NAME_BYTES_MAX} bytes"
    ))
}
