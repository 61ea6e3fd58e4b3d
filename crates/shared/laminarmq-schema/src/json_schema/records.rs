//! Records with a JSON Schema are JSON text.

use super::documents::{Schema, describe};
use super::node::Node;
use super::tidy::escape_hyphens;
use crate::cells::TypedColumns;
use crate::{Budget, TooComplex, json_text};
use jsonschema::{PatternOptions, PatternSyntax, Retrieve, Uri, Validator};
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use std::collections::HashSet;
use std::error::Error;

/// By this, the validator retrieves the schema itself.
const OWN_URI: &str = "json-schema:///laminarmq-root";

pub(crate) fn decode(bytes: Vec<u8>) -> Result<String, String> {
    serde_json::from_slice::<IgnoredAny>(&bytes)
        .map_err(|error| format!("it is not JSON: {error}"))?;
    String::from_utf8(bytes)
        .map(|text| json_text::compact(&text))
        .map_err(|_| "it is not UTF-8".to_owned())
}

/// A subschema, and those that it refers to, combines or chooses from.
fn parts<'a>(node: Node<'a>, budget: &mut Budget) -> Result<Vec<Node<'a>>, TooComplex> {
    let mut seen = HashSet::new();
    let mut pending = vec![node];
    let mut found = Vec::new();
    while let Some(part) = pending.pop() {
        budget.charge(32)?;
        if seen.insert(part.address()) {
            pending.extend(part.combined().chain(part.target()));
            found.push(part);
        }
    }
    Ok(found)
}

impl Schema {
    pub(crate) fn typed_columns(&self) -> TypedColumns {
        // The cells of a schema that is too complex for this stay text.
        TypedColumns::of_literals(self.typed_properties().unwrap_or_default())
    }

    fn typed_properties(&self) -> Result<HashSet<String>, TooComplex> {
        let mut budget = Budget::default();
        let mut typed = HashSet::new();
        let mut textual = HashSet::new();
        let objects = parts(Node::root(self), &mut budget)?;
        for (name, property) in objects.iter().flat_map(|it| it.members("properties")) {
            for part in parts(property, &mut budget)? {
                let declared = &part.value["type"];
                let types = declared
                    .as_array()
                    .map_or(std::slice::from_ref(declared), Vec::as_slice);
                budget.charge(types.len())?;
                for kind in types.iter().filter_map(Value::as_str) {
                    match kind {
                        "integer" | "number" | "boolean" => typed.insert(name),
                        "string" => textual.insert(name),
                        _ => continue,
                    };
                }
            }
        }
        Ok(typed
            .difference(&textual)
            .map(|name| (*name).to_owned())
            .collect())
    }

    pub(crate) fn validator(self) -> Result<Validator, String> {
        self.validator_with(PatternOptions::fancy_regex)
    }

    pub(super) fn validator_with<E>(
        self,
        patterns: impl Fn() -> PatternOptions<E>,
    ) -> Result<Validator, String> {
        let root = self.own().root.clone();
        let options = jsonschema::options()
            .with_draft(self.own().draft)
            .should_validate_formats(false)
            .with_pattern_options(patterns())
            .with_retriever(self);
        // The library checks only the root against its meta-schema, which forbids some liberties.
        let wrapper = json!({ "$ref": OWN_URI });
        // The engine's own syntax is close to Java's, with flags such as `(?i)`.
        let like_java = patterns().syntax(PatternSyntax::Engine);
        options
            .build(&root)
            .or_else(|_| options.with_pattern_options(like_java).build(&wrapper))
            .map_err(|error| describe(&error))
    }
}

impl Retrieve for Schema {
    fn retrieve(&self, uri: &Uri<String>) -> Result<Value, Box<dyn Error + Send + Sync>> {
        if uri.as_str() == OWN_URI {
            let mut root = self.own().root.clone();
            escape_hyphens(&mut root);
            return Ok(root);
        }
        let found = self
            .resource(uri.as_str())
            .and_then(|(at, path)| self.documents[at].root.pointer(path));
        Ok(found.ok_or("it is not among the references")?.clone())
    }
}
