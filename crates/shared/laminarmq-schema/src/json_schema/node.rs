//! A subschema, with what is needed to follow its `$ref`.

use super::documents::{Document, Schema};
use crate::comparison::{Comparison, TooComplex};
use jsonschema::Draft;
use serde_json::Value;
use std::collections::HashSet;

#[derive(Clone, Copy)]
pub(super) struct Node<'a> {
    schema: &'a Schema,
    document: &'a Document,
    pub(super) value: &'a Value,
}

impl<'a> Node<'a> {
    pub(super) fn root(schema: &'a Schema) -> Self {
        Self {
            schema,
            document: schema.own(),
            value: &schema.own().root,
        }
    }

    pub(super) fn address(self) -> usize {
        std::ptr::from_ref(self.value).addr()
    }

    fn with(self, value: &'a Value) -> Self {
        Self { value, ..self }
    }

    pub(super) fn get(self, name: &str) -> Option<Self> {
        Some(self.with(self.value.get(name)?))
    }

    pub(super) fn list(self, keyword: &str) -> Vec<Self> {
        self.value[keyword]
            .as_array()
            .into_iter()
            .flatten()
            .map(|item| self.with(item))
            .collect()
    }

    pub(super) fn members(self, keyword: &str) -> impl Iterator<Item = (&'a str, Self)> + use<'a> {
        self.value[keyword]
            .as_object()
            .into_iter()
            .flatten()
            .map(move |(name, member)| (name.as_str(), self.with(member)))
    }

    pub(super) fn combined(self) -> impl Iterator<Item = Self> {
        ["allOf", "anyOf", "oneOf"]
            .into_iter()
            .flat_map(move |keyword| self.list(keyword))
    }

    /// The subschemas that may apply to the same value as this one.
    pub(super) fn applied_in_place(self) -> impl Iterator<Item = Self> {
        let single = ["not", "if", "then", "else"]
            .into_iter()
            .filter_map(move |keyword| self.get(keyword));
        let dependent = self
            .members("dependencies")
            .chain(self.members("dependentSchemas"))
            .map(|(_, child)| child);
        single
            .chain(self.combined())
            .chain(dependent)
            .chain(self.target())
    }

    /// The subschemas that may apply to an item of an array.
    pub(super) fn applied_to_item(self, index: usize) -> impl Iterator<Item = Self> {
        let own = self.item(index).or_else(|| self.get("unevaluatedItems"));
        own.into_iter().chain(self.get("contains"))
    }

    /// The subschemas that may apply to a member of an object.
    pub(super) fn applied_to_member(self, name: &str) -> impl Iterator<Item = Self> + use<'a> {
        let named = self.get("properties").and_then(|all| all.get(name));
        let own = named
            .or_else(|| self.additional())
            .or_else(|| self.get("unevaluatedProperties"));
        self.members("patternProperties")
            .map(|(_, child)| child)
            .chain(own)
    }

    /// What a `$dynamicRef` or a `$recursiveRef` may lead to. The schemas around it decide between these.
    pub(super) fn dynamic_targets(self) -> impl Iterator<Item = Self> {
        let references = ["$dynamicRef", "$recursiveRef"]
            .into_iter()
            .filter_map(move |keyword| self.value[keyword].as_str());
        references.flat_map(move |reference| {
            let (_, fragment) = reference.split_once('#').unwrap_or_default();
            self.schema.documents.iter().filter_map(move |document| {
                Some(Self {
                    document,
                    value: document.at_fragment(fragment)?,
                    ..self
                })
            })
        })
    }

    pub(super) fn required(self) -> impl Iterator<Item = &'a str> {
        self.value["required"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str)
    }

    pub(super) fn allows_all(self) -> bool {
        self.value == true
            || self
                .value
                .as_object()
                .is_some_and(serde_json::Map::is_empty)
    }

    pub(super) fn target(self) -> Option<Self> {
        let (at, path) = self.document.targets.get(self.value["$ref"].as_str()?)?;
        let document = &self.schema.documents[*at];
        Some(Self {
            document,
            value: document.root.pointer(path)?,
            ..self
        })
    }

    /// Before 2019, the keywords beside a `$ref` have no effect.
    pub(super) fn is_only_reference(self) -> bool {
        self.value["$ref"].is_string() && !self.is_modern()
    }

    pub(super) fn is_modern(self) -> bool {
        matches!(self.document.draft, Draft::Draft201909 | Draft::Draft202012)
    }

    /// The keywords for the first items of an array, and for the others.
    fn item_keywords(self) -> [&'static str; 2] {
        if self.value["items"].is_array() {
            ["items", "additionalItems"]
        } else if self.document.draft == Draft::Draft202012 {
            ["prefixItems", "items"]
        } else {
            ["", "items"]
        }
    }

    pub(super) fn prefix_length(self) -> usize {
        self.value[self.item_keywords()[0]]
            .as_array()
            .map_or(0, Vec::len)
    }

    pub(super) fn item(self, at: usize) -> Option<Self> {
        let [first, others] = self.item_keywords();
        self.value[first]
            .get(at)
            .map(|item| self.with(item))
            .or_else(|| self.get(others))
            .or_else(|| self.unevaluated("unevaluatedItems"))
    }

    /// The schema of the properties that it has neither a name nor a pattern for.
    pub(super) fn additional(self) -> Option<Self> {
        self.get("additionalProperties")
            .or_else(|| self.unevaluated("unevaluatedProperties"))
    }

    /// The schema of `unevaluatedProperties` or `unevaluatedItems`, if no subschema evaluates any.
    pub(super) fn unevaluated(self, keyword: &str) -> Option<Self> {
        let has_contains = keyword == "unevaluatedItems" && self.get("contains").is_some();
        self.get(keyword)
            .filter(|_| self.is_modern() && !self.has_applicators() && !has_contains)
    }

    pub(super) fn draft(self) -> Draft {
        self.document.draft
    }

    fn has_applicators(self) -> bool {
        [
            "$ref",
            "$dynamicRef",
            "$recursiveRef",
            "allOf",
            "anyOf",
            "oneOf",
            "if",
            "dependentSchemas",
        ]
        .iter()
        .any(|keyword| self.get(keyword).is_some())
    }

    /// Whether both are written alike, and so is all that they refer to.
    pub(super) fn is_same(
        self,
        other: Self,
        comparison: &mut Comparison<'_>,
    ) -> Result<bool, TooComplex> {
        let mut pending = vec![(self, other)];
        let mut followed = HashSet::new();
        while let Some((own, other)) = pending.pop() {
            let before = pending.len();
            match (own.value, other.value) {
                _ if own.document.draft != other.document.draft && own.value.is_object() => {
                    return Ok(false);
                }
                (Value::Object(a), Value::Object(b)) if a.keys().eq(b.keys()) => pending.extend(
                    a.values()
                        .zip(b.values())
                        .map(|(a, b)| (own.with(a), other.with(b))),
                ),
                (Value::Array(a), Value::Array(b)) if a.len() == b.len() => {
                    pending.extend(a.iter().zip(b).map(|(a, b)| (own.with(a), other.with(b))));
                }
                (Value::Object(_) | Value::Array(_), _) => return Ok(false),
                (a, b) if a != b => return Ok(false),
                _ => {}
            }
            pending.extend(
                own.target()
                    .zip(other.target())
                    .filter(|(a, b)| followed.insert((a.address(), b.address()))),
            );
            comparison.budget.charge(
                1 + pending.len() - before + own.value.as_str().map_or(0, |text| text.len() / 64),
            )?;
        }
        Ok(true)
    }
}
