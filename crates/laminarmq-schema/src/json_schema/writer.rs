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
    let named = |name: &Value| NAMES.iter().find(|it| name == it.0).map_or(ALL, |it| it.1);
    match &node.value["type"] {
        _ if node.value == false => 0,
        Value::Array(names) => names.iter().fold(0, |all, it| all | named(it)),
        name => named(name),
    }
}

/// The name of one of them.
pub(super) fn type_name(types: Types) -> &'static str {
    NAMES
        .iter()
        .find(|it| {
            if types & NUMBER == INTEGER {
                it.1 == INTEGER
            } else {
                it.1 & types != 0
            }
        })
        .map_or("none", |it| it.0)
}

pub(super) fn type_of(value: &Value) -> Types {
    match value {
        Value::Null => NULL,
        Value::Bool(_) => BOOLEAN,
        Value::Number(it) if it.as_f64().is_some_and(|it| it.fract() == 0.0) => INTEGER,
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
    it: &mut Comparison<'_>,
    values: &[&'a Value],
    others: &[Value],
    are_among: bool,
) -> Result<Vec<&'a Value>, TooComplex> {
    let texts = HashSet::<String>::from_iter(others.iter().map(Value::to_string));
    let own = Vec::from_iter(values.iter().map(|it| it.to_string()));
    it.budget
        .charge(texts.iter().chain(&own).map(|it| 1 + it.len() / 8).sum())?;
    Ok(values
        .iter()
        .zip(own)
        .filter(|it| texts.contains(&it.1) == are_among)
        .map(|it| *it.0)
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
        it: &mut Comparison<'_>,
        nodes: impl IntoIterator<Item = Node<'a>>,
    ) -> Result<Self, TooComplex> {
        let mut writer = Self {
            nodes: Vec::new(),
            types: ALL,
            values: None,
            choices: Vec::new(),
            excluded: Vec::new(),
        };
        writer.add(it, nodes.into_iter().collect())?;
        Ok(writer)
    }

    fn add(&mut self, it: &mut Comparison<'_>, mut pending: Vec<Node<'a>>) -> Step {
        let mut known = HashSet::<usize>::from_iter(self.nodes.iter().map(|it| it.address()));
        while let Some(node) = pending.pop() {
            it.budget.charge(8)?;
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
                    .filter(|it| node.value[it].is_array())
                    .map(|it| (node, it)),
            );
            self.types &= types_of(node);
            if let Some(listed) = values_of(node) {
                it.budget.charge(listed.len())?;
                self.values = Some(self.values.take().map_or_else(
                    || Ok(listed.iter().collect()),
                    |values| select(it, &values, listed, true),
                )?);
            }
            self.nodes.push(node);
        }
        if let Some(values) = &mut self.values {
            values.retain(|it| type_of(it) & self.types != 0);
            self.types = values.iter().fold(0, |all, it| all | type_of(it));
        }
        Ok(())
    }

    /// Differs between writers that differ.
    pub(super) fn key(&self) -> impl Iterator<Item = usize> {
        let only = self
            .values
            .iter()
            .filter(|it| it.len() == 1)
            .map(|it| std::ptr::from_ref(it[0]).addr());
        [self.types.into(), self.choices.len()]
            .into_iter()
            .chain(only)
            .chain(
                self.nodes
                    .iter()
                    .chain(&self.excluded)
                    .map(|it| it.address()),
            )
    }

    fn copy(&self, it: &mut Comparison<'_>) -> Result<Self, TooComplex> {
        it.budget.charge(
            8 + 4 * (self.nodes.len() + self.excluded.len() + self.choices.len())
                + self.values.as_ref().map_or(0, Vec::len),
        )?;
        Ok(self.clone())
    }

    /// Calls `check` for each branch of one of its choices. Returns false if it has none.
    pub(super) fn each_case(
        &self,
        it: &mut Comparison<'_>,
        mut check: impl FnMut(&mut Comparison<'_>, &Self) -> Step,
    ) -> Result<bool, TooComplex> {
        let Some((node, keyword)) = self.choices.last() else {
            return Ok(false);
        };
        let branches = node.list(keyword);
        for branch in &branches {
            let mut case = self.copy(it)?;
            case.choices.pop();
            if *keyword == "oneOf" {
                case.excluded.extend(
                    branches
                        .iter()
                        .filter(|it| it.address() != branch.address()),
                );
            }
            case.add(it, vec![*branch])?;
            check(it, &case)?;
        }
        Ok(true)
    }

    /// Calls `check` for each of its values, or else for each of its types. Returns false if it has only one.
    pub(super) fn each_part(
        &self,
        it: &mut Comparison<'_>,
        mut check: impl FnMut(&mut Comparison<'_>, &Self) -> Step,
    ) -> Result<bool, TooComplex> {
        let parts = match &self.values {
            Some(values) => Vec::from_iter(values.iter().map(|it| (type_of(it), Some(vec![*it])))),
            None => (0..Types::BITS)
                .map(|bit| (self.types & 1 << bit, None))
                .filter(|it| it.0 != 0)
                .collect(),
        };
        if parts.len() < 2 {
            return Ok(false);
        }
        for (types, values) in parts {
            let part = Self {
                types,
                values,
                ..self.copy(it)?
            };
            check(it, &part)?;
        }
        Ok(true)
    }
}
