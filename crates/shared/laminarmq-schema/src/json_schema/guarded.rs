//! Validation on a broker. The library has no limit of its work or its stack, so both are estimated
//! first, as if every subschema applied.

use jsonschema::{PatternOptions, Validator};
use serde_json::Value;

use super::documents::{Schema, describe};
use super::node::Node;
use crate::limits::DEPTH_MAX;
use crate::{Budget, TooComplex};

/// The most objects in a schema and its references. A pattern counts as several.
const OBJECTS_MAX: usize = 3000;
const OBJECTS_OF_PATTERN: usize = 25;
const PATTERN_BYTES_MAX: usize = 128 << 10;
const TOO_COMPLEX: &str = "it is too complex for the broker; use `laminarmq produce --schema`";

#[derive(Debug)]
pub(crate) struct GuardedValidator {
    schema: Schema,
    validator: Validator,
}

impl GuardedValidator {
    pub(crate) fn new(schema: Schema) -> Result<Self, String> {
        let objects: usize = schema
            .documents
            .iter()
            .map(|document| weight(&document.root, true))
            .sum();
        if objects > OBJECTS_MAX {
            return Err(TOO_COMPLEX.to_owned());
        }
        // This engine takes linear time.
        let patterns = || {
            PatternOptions::regex()
                .size_limit(PATTERN_BYTES_MAX)
                .dfa_size_limit(PATTERN_BYTES_MAX)
        };
        let validator = schema.clone().validator_with(patterns)?;
        Ok(Self { schema, validator })
    }

    pub(crate) fn validate(&self, value: &Value) -> Result<(), String> {
        estimate(Node::root(&self.schema), value, 0, &mut Budget::default())
            .map_err(|_| TOO_COMPLEX)?;
        self.validator
            .validate(value)
            .map_err(|error| describe(&error))
    }
}

/// The estimate cannot follow what depends on the schemas around it, so that exceeds the limit.
fn weight(value: &Value, is_root: bool) -> usize {
    let of_member = |(name, member): (&String, &Value)| {
        weight(member, false)
            + match (name.as_str(), member) {
                ("pattern", Value::String(_)) => OBJECTS_OF_PATTERN,
                ("patternProperties", Value::Object(patterns)) => {
                    OBJECTS_OF_PATTERN * patterns.len()
                }
                ("$id" | "id", Value::String(id)) if !is_root && !id.starts_with('#') => {
                    OBJECTS_MAX
                }
                (
                    "$dynamicRef" | "$recursiveRef" | "unevaluatedProperties" | "unevaluatedItems",
                    _,
                ) => OBJECTS_MAX,
                _ => 0,
            }
    };
    match value {
        Value::Object(members) => 1 + members.iter().map(of_member).sum::<usize>(),
        Value::Array(items) => items.iter().map(|item| weight(item, false)).sum(),
        _ => 0,
    }
}

fn estimate(
    node: Node<'_>,
    value: &Value,
    depth: usize,
    budget: &mut Budget,
) -> Result<(), TooComplex> {
    if depth > DEPTH_MAX {
        return Err(TooComplex);
    }
    let size = |value: &Value| match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.len(),
        Value::Object(members) => members.len(),
        _ => 0,
    };
    budget.charge(32 + size(value) + size(&node.value["enum"]) + size(&node.value["required"]))?;
    let mut apply = |child, value: &Value| estimate(child, value, depth + 1, budget);

    for child in node.applied_in_place() {
        apply(child, value)?;
    }
    for (index, item) in value.as_array().into_iter().flatten().enumerate() {
        for child in node.applied_to_item(index) {
            apply(child, item)?;
        }
    }
    for (name, member) in value.as_object().into_iter().flatten() {
        for child in node.applied_to_member(name) {
            apply(child, member)?;
        }
        if let Some(child) = node.get("propertyNames") {
            apply(child, &name.as_str().into())?;
        }
    }
    Ok(())
}
