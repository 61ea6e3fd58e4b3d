//! Validation on the command line. It may take any time, but has the broker's limit of the depth, because the library
//! recurses for each subschema that it applies.

use std::collections::HashMap;

use jsonschema::Validator;
use serde_json::Value;

use super::documents::{Schema, describe};
use super::node::Node;
use crate::TooComplex;
use crate::limits::DEPTH_MAX;

#[derive(Debug)]
pub(crate) struct DepthLimitedValidator {
    /// `None`: it has no references, so the limit of its own nesting is enough.
    schema: Option<Schema>,
    validator: Validator,
}

impl DepthLimitedValidator {
    pub(crate) fn new(schema: Schema) -> Result<Self, String> {
        let validator = schema.clone().validator()?;
        let is_linked = schema.documents.iter().any(|it| has_reference(&it.root));
        Ok(Self {
            schema: is_linked.then_some(schema),
            validator,
        })
    }

    pub(crate) fn validate(&self, value: &Value) -> Result<(), String> {
        if let Some(schema) = &self.schema {
            check(vec![(Node::root(schema), 0)], value).map_err(|TooComplex| {
                format!(
                    "it leads through more than {DEPTH_MAX} nested subschemas; \
                     nest the value less deeply, or shorten the chains of $ref in the schema"
                )
            })?;
        }
        self.validator
            .validate(value)
            .map_err(|error| describe(&error))
    }
}

fn has_reference(value: &Value) -> bool {
    match value {
        Value::Object(members) => members.iter().any(|(name, member)| {
            ["$ref", "$dynamicRef", "$recursiveRef"].contains(&name.as_str())
                || has_reference(member)
        }),
        Value::Array(items) => items.iter().any(has_reference),
        _ => false,
    }
}

/// Subschemas, each with the number of those that lead to it.
type Reached<'a> = Vec<(Node<'a>, usize)>;

/// Visits each part of the value once, with all its subschemas. To follow each path, as a broker does, can take exponential time.
fn check(reached: Reached<'_>, value: &Value) -> Result<(), TooComplex> {
    if reached.is_empty() {
        return Ok(());
    }
    let reached = with_those_in_place(reached)?;
    for (index, item) in value.as_array().into_iter().flatten().enumerate() {
        check(below(&reached, |node| node.applied_to_item(index)), item)?;
    }
    if let Value::Object(members) = value {
        check(
            below(&reached, |node| node.get("propertyNames")),
            &Value::Null,
        )?;
        for (name, member) in members {
            check(below(&reached, |node| node.applied_to_member(name)), member)?;
        }
    }
    Ok(())
}

fn below<'a, Children: IntoIterator<Item = Node<'a>>>(
    reached: &[(Node<'a>, usize)],
    children_of: impl Fn(Node<'a>) -> Children,
) -> Reached<'a> {
    let mut children = Vec::new();
    for &(node, depth) in reached {
        children.extend(
            children_of(node)
                .into_iter()
                .map(|child| (child, depth + 1)),
        );
    }
    children
}

/// Adds the subschemas that apply to the same value, and keeps the longest path to each.
fn with_those_in_place(mut pending: Reached<'_>) -> Result<Reached<'_>, TooComplex> {
    let mut deepest = HashMap::new();
    while let Some((node, depth)) = pending.pop() {
        if depth > DEPTH_MAX {
            return Err(TooComplex);
        }
        if deepest
            .get(&node.address())
            .is_none_or(|&(_, known)| known < depth)
        {
            deepest.insert(node.address(), (node, depth));
            let children = node.applied_in_place().chain(node.dynamic_targets());
            pending.extend(children.map(|child| (child, depth + 1)));
        }
    }
    Ok(deepest.into_values().collect())
}
