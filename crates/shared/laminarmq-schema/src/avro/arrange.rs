//! Rewrites the JSON of a schema so that each named type is defined once, at its first use. The
//! specification requires that order, but Java also accepts forward references and repetitions.

use std::collections::{HashMap, HashSet};

use serde_json::Value;

use super::names::{full_name, qualify, split};
use super::parse::primitive;
use crate::json_text::{self, too_deep};
use crate::limits::NESTING_MAX;

/// Returns the schema in one piece, with the definitions that it uses from `imports`.
pub(crate) fn inline(text: &str, imports: &[(&str, &str)]) -> Result<String, String> {
    let mut definitions = Definitions::default();
    for (_, import) in imports {
        definitions.add_document(import)?;
    }
    let mut root = definitions.add_document(text)?;
    definitions.expand(&mut root, 0)?;
    Ok(root.to_string())
}

/// Leaves the types of references as names.
pub(super) fn arrange(text: &str) -> Result<String, String> {
    inline(text, &[])
}

#[derive(Default)]
struct Definitions {
    names: HashSet<String>,
    /// Those that are not placed yet. Within each, all named types are full names.
    pending: HashMap<String, Value>,
}

impl Definitions {
    /// Returns the root of the document. Its definitions replace those of earlier documents.
    fn add_document(&mut self, text: &str) -> Result<Value, String> {
        let mut root = json_text::parse(&json_text::blank_comments(text))?;
        self.declare(&mut root, "")?;
        let mut own = HashMap::new();
        self.extract(&mut root, "", &mut own)?;
        self.pending.extend(own);
        Ok(root)
    }

    fn declare(&mut self, json: &mut Value, enclosing: &str) -> Result<(), String> {
        let name = defined_name(json, enclosing)?;
        let namespace = name.as_deref().map_or(enclosing, |name| split(name).0);
        for child in children(json) {
            self.declare(child, namespace)?;
        }
        self.names.extend(name);
        Ok(())
    }

    /// Moves each definition to `found`, and leaves its full name.
    fn extract(
        &self,
        json: &mut Value,
        enclosing: &str,
        found: &mut HashMap<String, Value>,
    ) -> Result<(), String> {
        if let Value::String(name) = json {
            let full = qualify(name, enclosing);
            if primitive(name).is_none() && self.names.contains(&full) {
                *name = full;
            }
            return Ok(());
        }
        let name = defined_name(json, enclosing)?;
        let namespace = name.as_deref().map_or(enclosing, |name| split(name).0);
        for child in children(json) {
            self.extract(child, namespace, found)?;
        }
        let Some(name) = name else {
            let object = json.as_object().filter(|object| object.len() == 1);
            if let Some(only @ Value::String(_)) = object.and_then(|object| object.get("type")) {
                *json = only.clone();
            }
            return Ok(());
        };
        let mut definition = std::mem::replace(json, name.as_str().into());
        let (namespace, short) = split(&name);
        definition["namespace"] = namespace.into();
        definition["name"] = short.into();
        if found
            .get(&name)
            .is_some_and(|first| !is_repetition(first, &definition))
        {
            return Err(format!("{name} is defined twice, and differently"));
        }
        found.entry(name).or_insert(definition);
        Ok(())
    }

    fn expand(&mut self, json: &mut Value, depth: usize) -> Result<(), String> {
        if depth > NESTING_MAX {
            return Err(too_deep());
        }
        if let Some(definition) = json.as_str().and_then(|name| self.pending.remove(name)) {
            *json = definition;
        }
        children(json)
            .into_iter()
            .try_for_each(|child| self.expand(child, depth + 1))
    }
}

fn defined_name(json: &Value, enclosing: &str) -> Result<Option<String>, String> {
    match (json.as_object(), json["type"].as_str()) {
        (Some(object), Some("record" | "error" | "enum" | "fixed")) => {
            full_name(object, enclosing).map(Some)
        }
        _ => Ok(None),
    }
}

/// The types that a type consists of, in the order in which they are parsed.
fn children(json: &mut Value) -> Vec<&mut Value> {
    let member = match json["type"].as_str() {
        Some("record" | "error") => {
            let fields = json.get_mut("fields").and_then(Value::as_array_mut);
            return fields
                .into_iter()
                .flatten()
                .filter_map(|field| field.get_mut("type"))
                .collect();
        }
        Some("enum" | "fixed") => return Vec::new(),
        Some("array") => "items",
        Some("map") => "values",
        _ => "type",
    };
    match json {
        Value::Array(branches) => branches.iter_mut().collect(),
        other => other.get_mut(member).into_iter().collect(),
    }
}

/// Whether two definitions, or two fields, differ at most in their documentation.
fn is_repetition(first: &Value, second: &Value) -> bool {
    let (Some(own), Some(other)) = (first.as_object(), second.as_object()) else {
        return first == second;
    };
    own.keys().chain(other.keys()).all(|name| {
        match (name.as_str(), own.get(name), other.get(name)) {
            ("doc", ..) => true,
            ("fields", Some(Value::Array(own)), Some(Value::Array(other))) => {
                own.len() == other.len()
                    && own
                        .iter()
                        .zip(other)
                        .all(|(own, other)| is_repetition(own, other))
            }
            (_, own, other) => own == other,
        }
    })
}
