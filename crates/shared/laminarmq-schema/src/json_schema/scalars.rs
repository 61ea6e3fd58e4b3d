//! The keywords that have no subschemas: types, values, bounds and patterns.

use super::node::Node;
use super::writer::{
    ARRAY, INTEGER, NUMBER, OBJECT, STRING, Types, Writer, select, type_name, type_of, types_of,
    values_of,
};
use crate::comparison::{Comparison, Step};
use serde_json::Value;

/// The types that it applies to, the keyword, that of the exclusive bound, and -1 for a lower bound.
const BOUNDS: [(Types, &str, &str, f64); 8] = [
    (NUMBER, "minimum", "exclusiveMinimum", -1.0),
    (NUMBER, "maximum", "exclusiveMaximum", 1.0),
    (STRING, "minLength", "", -1.0),
    (STRING, "maxLength", "", 1.0),
    (ARRAY, "minItems", "", -1.0),
    (ARRAY, "maxItems", "", 1.0),
    (OBJECT, "minProperties", "", -1.0),
    (OBJECT, "maxProperties", "", 1.0),
];

pub(super) fn check(
    comparison: &mut Comparison<'_>,
    reader: Node<'_>,
    writer: &Writer<'_>,
) -> Step {
    comparison
        .budget
        .charge(8 * (writer.nodes.len() + writer.values.as_ref().map_or(0, Vec::len)))?;
    let lacking = writer.types & !types_of(reader);
    if lacking != 0 {
        comparison.fail(
            "TYPE_NARROWED",
            format_args!(
                "the writer allows the type {}, and the reader does not",
                type_name(lacking)
            ),
        );
        return Ok(());
    }
    match (values_of(reader), &writer.values) {
        (Some(_), None) => comparison.fail(
            "ENUM_ADDED",
            "the reader allows only the values that it lists",
        ),
        (Some(listed), Some(values)) => {
            select(comparison, values, listed, false)?
                .iter()
                .for_each(|value| {
                    comparison.fail(
                        "ENUM_NARROWED",
                        format_args!("the reader does not allow {value}"),
                    );
                });
        }
        (None, _) => {}
    }
    check_bounds(comparison, reader, writer);
    for (types, keyword, rule) in [
        (STRING, "pattern", "PATTERN_CHANGED"),
        (ARRAY, "uniqueItems", "UNIQUE_ITEMS_ADDED"),
    ] {
        let own = reader
            .value
            .get(keyword)
            .filter(|value| *value != false && writer.types & types != 0);
        if own.is_some_and(|own| !writer.nodes.iter().any(|node| node.value[keyword] == *own)) {
            comparison.fail(
                rule,
                format_args!("the writer does not have the {keyword} of the reader"),
            );
        }
    }
    Ok(())
}

fn check_bounds(comparison: &mut Comparison<'_>, reader: Node<'_>, writer: &Writer<'_>) {
    for (types, keyword, exclusive, sign) in BOUNDS
        .into_iter()
        .filter(|(types, ..)| writer.types & *types != 0)
    {
        let Some(limit) = bound(reader, keyword, exclusive, sign) else {
            continue;
        };
        let is_count = types != NUMBER && sign < 0.0;
        let mut limits = writer
            .nodes
            .iter()
            .filter_map(|node| bound(*node, keyword, exclusive, sign))
            .chain(is_count.then_some((0.0, true)));
        if !limits.any(|written| written <= limit)
            && !all_values(writer, types, |value| {
                (sign * measure(value), true) <= limit
            })
        {
            comparison.fail(
                "BOUND_NARROWED",
                format_args!("the {keyword} of the reader is stricter than that of the writer"),
            );
        }
    }
    if let Some(step) = reader.value["multipleOf"]
        .as_f64()
        .filter(|_| writer.types & NUMBER != 0)
    {
        let is_multiple = |number: f64| (number / step).fract() == 0.0;
        let mut steps = writer
            .nodes
            .iter()
            .filter_map(|node| node.value["multipleOf"].as_f64())
            .chain((writer.types & NUMBER == INTEGER).then_some(1.0));
        if !steps.any(is_multiple)
            && !all_values(writer, NUMBER, |value| is_multiple(measure(value)))
        {
            comparison.fail(
                "MULTIPLE_OF_CHANGED",
                format_args!("the reader allows only multiples of {step}"),
            );
        }
    }
}

/// Returns the limit times `sign`, and whether it is allowed itself. A stricter bound is less.
fn bound(node: Node<'_>, keyword: &str, exclusive: &str, sign: f64) -> Option<(f64, bool)> {
    // In draft 4, the exclusive keyword is a flag for the other.
    let own = node.value[keyword]
        .as_f64()
        .map(|limit| (sign * limit, node.value[exclusive] != true));
    let open = node.value[exclusive]
        .as_f64()
        .map(|limit| (sign * limit, false));
    own.into_iter()
        .chain(open)
        .reduce(|a, b| if a < b { a } else { b })
}

fn all_values(writer: &Writer<'_>, types: Types, test: impl Fn(&Value) -> bool) -> bool {
    writer.values.as_ref().is_some_and(|values| {
        values
            .iter()
            .all(|value| type_of(value) & types == 0 || test(value))
    })
}

/// What bounds apply to.
fn measure(value: &Value) -> f64 {
    match value {
        Value::String(text) => text.chars().count() as f64,
        Value::Array(items) => items.len() as f64,
        Value::Object(members) => members.len() as f64,
        other => other.as_f64().unwrap_or_default(),
    }
}
