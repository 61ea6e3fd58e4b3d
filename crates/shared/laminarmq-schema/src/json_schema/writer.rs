//! What is known about the values that a writer may have at one place: they satisfy all of some subschemas.

use super::node::Node;
use crate::comparison::{Comparison, Step, TooComplex};
use serde_json::Value;
use std::collections::HashSet;

/// A set of types.
pub(super) type Types = u8;
pub(super) const NUMBER: Types = INTEGER | FRACTION;
pub(super) const INTEGER: Types = 1;
const FRACTION: Types = 2;
pub(super) const STRING: Types = 4;
pub(super) const ARRAY: Types = 8;
pub(super) const OBJECT: Types = 16;
const BOOLEAN: Types = 32;
const NULL: Types = 64;
const ALL: Types = 127;
const NAMES: [(&str, Types); 7] = [
    ("number", NUMBER),
    ("integer", INTEGER),
    ("string", STRING),
    ("array", ARRAY),
    ("object", OBJECT),
    ("boolean", BOOLEAN),
    ("null", NULL),
];

pub(super) fn types_of(node: Node<'_>) -> Types {
    let named = |name: &Value| {
        NAMES
            .iter()
            .find(|(known, _)| name == *known)
            .map_or(ALL, |(_, types)| *types)
    };
    match &node.value["type"] {
        _ if node.value == false => 0,
        Value::Array(names) => names.iter().fold(0, |all, name| all | named(name)),
        name => named(name),
    }
}

/// The name of one of them.
pub(super) fn type_name(types: Types) -> &'static str {
    NAMES
        .iter()
        .find(|(_, named)| {
            if types & NUMBER == INTEGER {
                *named == INTEGER
            } else {
                *named & types != 0
            }
        })
        .map_or("none", |(name, _)| name)
}

pub(super) fn type_of(value: &Value) -> Types {
    match value {
        Value::Null => NULL,
        Value::Bool(_) => BOOLEAN,
        Value::Number(number) if number.as_f64().is_some_and(|number| number.fract() == 0.0) => {
            INTEGER
        }
        Value::Number(_) => FRACTION,
        Value::String(_) => STRING,
        Value::Array(_) => ARRAY,
        Value::Object(_) => OBJECT,
    }
}

/// Those of `const` or `enum`.
pub(super) fn values_of(node: Node<'_>) -> Option<&[Value]> {
    node.value
        .get("const")
        .map(std::slice::from_ref)
        .or_else(|| Some(node.value["enum"].as_array()?.as_slice()))
}

/// Returns the values that are, or are not, among `others`.
pub(super) fn select<'a>(
    comparison: &mut Comparison<'_>,
    values: &[&'a Value],
    others: &[Value],
    are_among: bool,
) -> Result<Vec<&'a Value>, TooComplex> {
    let texts = HashSet::<String>::from_iter(others.iter().map(Value::to_string));
    let own = Vec::from_iter(values.iter().map(|value| value.to_string()));
    comparison.budget.charge(
        texts
            .iter()
            .chain(&own)
            .map(|text| 1 + text.len() / 8)
            .sum(),
    )?;
    Ok(values
        .iter()
        .zip(own)
        .filter(|(_, text)| texts.contains(text) == are_among)
        .map(|(value, _)| *value)
        .collect())
}

#[derive(Clone)]
pub(super) struct Writer<'a> {
    pub(super) nodes: Vec<Node<'a>>,
    /// None: the writer has no value here.
    pub(super) types: Types,
    /// All values, if they are listed.
    pub(super) values: Option<Vec<&'a Value>>,
    /// The nodes with `anyOf` or `oneOf` whose branches are not told apart yet.
    choices: Vec<(Node<'a>, &'static str)>,
    /// The other branches of a `oneOf`, which its values do not satisfy.
    pub(super) excluded: Vec<Node<'a>>,
}

impl<'a> Writer<'a> {
    pub(super) fn of(
        comparison: &mut Comparison<'_>,
        nodes: impl IntoIterator<Item = Node<'a>>,
    ) -> Result<Self, TooComplex> {
        let mut writer = Self {
            nodes: Vec::new(),
            types: ALL,
            values: None,
            choices: Vec::new(),
            excluded: Vec::new(),
        };
        writer.add(comparison, nodes.into_iter().collect())?;
        Ok(writer)
    }

    fn add(&mut self, comparison: &mut Comparison<'_>, mut pending: Vec<Node<'a>>) -> Step {
        let mut known = HashSet::<usize>::from_iter(self.nodes.iter().map(|node| node.address()));
        while let Some(node) = pending.pop() {
            comparison.budget.charge(8)?;
            if !known.insert(node.address()) {
                continue;
            }
            pending.extend(node.target());
            if node.is_only_reference() || node.allows_all() {
                continue;
            }
            pending.extend(node.list("allOf"));
            self.choices.extend(
                ["anyOf", "oneOf"]
                    .into_iter()
                    .filter(|keyword| node.value[keyword].is_array())
                    .map(|keyword| (node, keyword)),
            );
            self.types &= types_of(node);
            if let Some(listed) = values_of(node) {
                comparison.budget.charge(listed.len())?;
                self.values = Some(self.values.take().map_or_else(
                    || Ok(listed.iter().collect()),
                    |values| select(comparison, &values, listed, true),
                )?);
            }
            self.nodes.push(node);
        }
        if let Some(values) = &mut self.values {
            values.retain(|value| type_of(value) & self.types != 0);
            self.types = values.iter().fold(0, |all, value| all | type_of(value));
        }
        Ok(())
    }

    /// Differs between writers that differ.
    pub(super) fn key(&self) -> impl Iterator<Item = usize> {
        let only = self
            .values
            .iter()
            .filter(|values| values.len() == 1)
            .map(|values| std::ptr::from_ref(values[0]).addr());
        [self.types.into(), self.choices.len()]
            .into_iter()
            .chain(only)
            .chain(
                self.nodes
                    .iter()
                    .chain(&self.excluded)
                    .map(|node| node.address()),
            )
    }

    fn copy(&self, comparison: &mut Comparison<'_>) -> Result<Self, TooComplex> {
        comparison.budget.charge(
            8 + 4 * (self.nodes.len() + self.excluded.len() + self.choices.len())
                + self.values.as_ref().map_or(0, Vec::len),
        )?;
        Ok(self.clone())
    }

    /// Calls `check` for each branch of one of its choices. Returns false if it has none.
    pub(super) fn each_case(
        &self,
        comparison: &mut Comparison<'_>,
        mut check: impl FnMut(&mut Comparison<'_>, &Self) -> Step,
    ) -> Result<bool, TooComplex> {
        let Some((node, keyword)) = self.choices.last() else {
            return Ok(false);
        };
        let branches = node.list(keyword);
        for branch in &branches {
            let mut case = self.copy(comparison)?;
            case.choices.pop();
            if *keyword == "oneOf" {
                case.excluded.extend(
                    branches
                        .iter()
                        .filter(|other| other.address() != branch.address()),
                );
            }
            case.add(comparison, vec![*branch])?;
            check(comparison, &case)?;
        }
        Ok(true)
    }

    /// Calls `check` for each of its values, or else for each of its types. Returns false if it has only one.
    pub(super) fn each_part(
        &self,
        comparison: &mut Comparison<'_>,
        mut check: impl FnMut(&mut Comparison<'_>, &Self) -> Step,
    ) -> Result<bool, TooComplex> {
        let parts = match &self.values {
            Some(values) => Vec::from_iter(
                values
                    .iter()
                    .map(|value| (type_of(value), Some(vec![*value]))),
            ),
            None => (0..Types::BITS)
                .map(|bit| (self.types & 1 << bit, None))
                .filter(|(types, _)| *types != 0)
                .collect(),
        };
        if parts.len() < 2 {
            return Ok(false);
        }
        for (types, values) in parts {
            let part = Self {
                types,
                values,
                ..self.copy(comparison)?
            };
            check(comparison, &part)?;
        }
        Ok(true)
    }
}
