//! Rewrites a document for comparison and validation, without changing the values that it accepts.
//! Confluent's registry checks no schema against its meta-schema, so schemas take small liberties.

use std::collections::HashSet;

use jsonschema::Draft;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use serde_json::{Map, Value};

use super::documents::describe;

type Keywords = Map<String, Value>;

/// Keywords whose content is no schema, whatever it looks like.
pub(super) const DATA_KEYWORDS: [&str; 4] = ["enum", "const", "default", "examples"];
/// Keywords whose members have arbitrary names, and are schemas.
pub(super) const MAP_KEYWORDS: [&str; 6] = [
    "properties",
    "patternProperties",
    "definitions",
    "$defs",
    "dependencies",
    "dependentSchemas",
];

/// Returns the first violation of the meta-schema, if it has tolerated any.
pub(super) fn tidy(root: &mut Value, draft: Draft) -> Result<Option<String>, String> {
    let violation = validate(root, draft).err();
    if violation.is_some() {
        visit(root, correct);
        let mut checked = root.clone();
        visit(&mut checked, remove_unchecked);
        validate(&checked, draft)?;
    }
    visit(root, make_comparable);
    Ok(violation)
}

fn validate(root: &Value, draft: Draft) -> Result<(), String> {
    let checked = match draft {
        Draft::Draft4 => jsonschema::draft4::meta::validate(root),
        Draft::Draft6 => jsonschema::draft6::meta::validate(root),
        Draft::Draft201909 => jsonschema::draft201909::meta::validate(root),
        Draft::Draft202012 => jsonschema::draft202012::meta::validate(root),
        _ => jsonschema::draft7::meta::validate(root),
    };
    checked.map_err(|error| describe(&error))
}

fn visit(root: &mut Value, edit: fn(&mut Keywords)) {
    let mut pending = vec![root];
    while let Some(schema) = pending.pop() {
        let Value::Object(keywords) = schema else {
            continue;
        };
        edit(keywords);
        for (keyword, value) in keywords {
            if DATA_KEYWORDS.contains(&keyword.as_str()) || keyword == "dependentRequired" {
                continue;
            }
            match (MAP_KEYWORDS.contains(&keyword.as_str()), value) {
                (true, Value::Object(members)) => pending.extend(members.values_mut()),
                (_, Value::Array(items)) => pending.extend(items),
                (_, other) => pending.push(other),
            }
        }
    }
}

/// Removes descriptions, and gives each `$ref` one spelling.
fn make_comparable(keywords: &mut Keywords) {
    keywords.retain(|keyword, value| match (keyword.as_str(), value) {
        ("title" | "description" | "$comment", Value::String(_)) => false,
        ("$ref", Value::String(reference)) => {
            *reference = escape_fragment(reference);
            true
        }
        _ => true,
    });
}

/// Makes a `$ref` such as `#/definitions/Page[Item]` a valid URI.
pub(super) fn escape_fragment(reference: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'/')
        .remove(b'~')
        .remove(b'$')
        .remove(b'-')
        .remove(b'_')
        .remove(b'.')
        .remove(b':');
    let Some((base, fragment)) = reference.split_once('#') else {
        return reference.to_owned();
    };
    let fragment = Vec::from_iter(percent_decode_str(fragment));
    format!("{base}#{}", percent_encode(&fragment, ESCAPED))
}

/// Removes what a meta-schema may forbid, and has no effect.
fn correct(keywords: &mut Keywords) {
    keywords.retain(|keyword, value| match (keyword.as_str(), value) {
        ("required" | "allOf" | "prefixItems", Value::Array(items)) if items.is_empty() => false,
        ("required" | "type" | "enum", Value::Array(items)) => {
            let mut seen = HashSet::new();
            items.retain(|item| seen.insert(item.to_string()));
            true
        }
        ("definitions" | "$defs", Value::Object(members)) => {
            members.retain(|_, member| member.is_object() || member.is_boolean());
            true
        }
        ("dependencies", Value::Object(members)) => {
            members.retain(|_, member| !member.as_array().is_some_and(Vec::is_empty));
            true
        }
        ("$id" | "id", Value::String(id)) => !id.contains("#/"),
        ("examples" | "$comment" | "deprecated", _) => false,
        _ => true,
    });
}

/// Removes what has an effect, but need not satisfy the meta-schema: patterns may have Java's
/// syntax, and ids need not be URIs.
fn remove_unchecked(keywords: &mut Keywords) {
    keywords.retain(|keyword, value| match (keyword.as_str(), value) {
        ("$ref" | "$id" | "id" | "$schema", Value::String(_)) => false,
        ("pattern", Value::String(pattern)) => !is_balanced(pattern),
        ("enum" | "items" | "anyOf" | "oneOf", Value::Array(items)) => !items.is_empty(),
        ("patternProperties", Value::Object(members)) => {
            for (index, (pattern, schema)) in std::mem::take(members).into_iter().enumerate() {
                members.insert(
                    if is_balanced(&pattern) {
                        index.to_string()
                    } else {
                        pattern
                    },
                    schema,
                );
            }
            true
        }
        _ => true,
    });
}

/// Whether a pattern starts with no quantifier and closes its groups and classes, as Java requires.
fn is_balanced(pattern: &str) -> bool {
    let mut open = Vec::new();
    let mut rest = pattern.chars();
    while let Some(next) = rest.next() {
        match (next, open.last()) {
            ('\\', _) => match rest.next() {
                Some('Q') => {
                    rest = rest
                        .as_str()
                        .split_once("\\E")
                        .unwrap_or_default()
                        .1
                        .chars();
                }
                Some(_) => {}
                None => return false,
            },
            ('[', _) | ('(', None | Some('(')) => open.push(next),
            (']', Some('[')) | (')', Some('(')) => _ = open.pop(),
            (')', None) => return false,
            _ => {}
        }
    }
    open.is_empty() && !pattern.starts_with(['*', '+', '?'])
}

/// In Java, the hyphen of `[\w-.]` stands for itself. Other engines see an invalid range.
pub(super) fn escape_hyphens(root: &mut Value) {
    visit(root, |keywords| {
        if let Some(Value::String(pattern)) = keywords.get_mut("pattern") {
            let escape = |piece: &str| {
                piece
                    .replace(r"\w-", r"\w\-")
                    .replace(r"\d-", r"\d\-")
                    .replace(r"\s-", r"\s\-")
            };
            *pattern = Vec::from_iter(pattern.split(r"\\").map(escape)).join(r"\\");
        }
    });
}
