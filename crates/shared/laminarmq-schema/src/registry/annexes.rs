//! The metadata and the rule set of a schema, merged and compared as in Confluent's registry.

use std::collections::HashSet;

use serde_json::Value;

use super::settings::ExtendedSettings;
use crate::limits::ANNEX_BYTES_MAX;
use crate::{Definition, json_text};

/// A property that has the number of its version, which makes each version a schema of its own.
const VERSION_PROPERTY: &str = "confluent:version";

#[derive(Debug, Clone, Copy)]
pub enum Annex {
    Metadata,
    RuleSet,
}

impl Annex {
    /// Checks the size before it parses, because parsed JSON takes much more memory. An entry of the
    /// log has the annex some levels deeper, and every node must be able to parse that.
    pub fn parse(text: &str) -> Result<Value, String> {
        if text.len() > ANNEX_BYTES_MAX || !text.starts_with('{') {
            return Err(format!(
                "it must be an object of at most {ANNEX_BYTES_MAX} bytes"
            ));
        }
        json_text::parse(text)
    }

    /// Rejects a member that clients would ignore, such as a misspelled list of rules.
    pub fn check_names(self, annex: &Value) -> Result<(), String> {
        let known: &[&str] = match self {
            Self::Metadata => &["tags", "properties", "sensitive"],
            Self::RuleSet => &["migrationRules", "domainRules", "encodingRules", "enableAt"],
        };
        let mut members = annex.as_object().into_iter().flatten();
        match members.find(|(name, value)| !value.is_null() && !known.contains(&name.as_str())) {
            Some((name, _)) => Err(format!("its member {name:?} is unknown")),
            None => Ok(()),
        }
    }

    /// Rejects a member that clients would fail on.
    pub fn check_forms(annex: &Value) -> Result<(), String> {
        for (name, value) in annex.as_object().into_iter().flatten() {
            let (is_valid, form) = match name.as_str() {
                _ if value.is_null() => continue,
                "tags" => (
                    value
                        .as_object()
                        .is_some_and(|tags| tags.values().all(Value::is_array)),
                    "an object of lists",
                ),
                "properties" => (value.is_object(), "an object"),
                "sensitive" => (value.is_array(), "a list"),
                "migrationRules" | "domainRules" | "encodingRules" => (
                    are_rules(value),
                    "a list of rules with different names, and valid kinds and modes",
                ),
                _ => continue,
            };
            if !is_valid {
                return Err(format!("{name} must be {form}"));
            }
        }
        Ok(())
    }
}

impl Definition {
    /// A property of the metadata, as text.
    pub(super) fn property(&self, name: &str) -> Option<String> {
        match &self.metadata.as_deref()?["properties"][name] {
            Value::Null => None,
            Value::String(text) => Some(text.clone()),
            other => Some(other.to_string()),
        }
    }

    /// Takes each annex that it lacks from `latest`, and applies the defaults and the overrides.
    pub(super) fn inheriting(&self, latest: Option<&Self>, settings: &ExtendedSettings) -> Self {
        let metadata = self
            .metadata
            .as_deref()
            .or_else(|| latest?.metadata.as_deref());
        let rule_set = self
            .rule_set
            .as_deref()
            .or_else(|| latest?.rule_set.as_deref());
        Self {
            metadata: merge([
                settings.default_metadata.as_deref(),
                metadata,
                settings.override_metadata.as_deref(),
            ]),
            rule_set: merge([
                settings.default_rule_set.as_deref(),
                rule_set,
                settings.override_rule_set.as_deref(),
            ]),
            ..self.clone()
        }
    }

    /// An annex without members only prevents inheritance, and is no part of the identity.
    pub(super) fn without_empty_annexes(mut self) -> Self {
        for annex in [&mut self.metadata, &mut self.rule_set] {
            annex.take_if(|annex| {
                annex
                    .as_object()
                    .is_some_and(|members| members.values().all(Value::is_null))
            });
        }
        self
    }

    pub(super) fn has_annexes(&self) -> bool {
        self.metadata.is_some() || self.rule_set.is_some()
    }

    pub(super) fn version_property(&self) -> Option<String> {
        self.property(VERSION_PROPERTY)
    }

    /// Changes nothing if the metadata lacks that property.
    pub(super) fn update_version_property(&mut self, number: i32) {
        if let Some(property) = self.metadata.as_deref_mut().and_then(version_property) {
            *property = number.to_string().into();
        }
    }

    /// The annexes without the version, and without the defaults that only some clients spell out.
    pub(super) fn comparable_annexes(&self) -> [Value; 2] {
        [&self.metadata, &self.rule_set].map(|annex| {
            let mut annex = annex.as_deref().cloned().unwrap_or_default();
            version_property(&mut annex).map(Value::take);
            remove_defaults(&mut annex);
            annex
        })
    }
}

fn version_property(metadata: &mut Value) -> Option<&mut Value> {
    metadata.get_mut("properties")?.get_mut(VERSION_PROPERTY)
}

/// Leaves null in place of an empty object or array.
fn remove_defaults(value: &mut Value) {
    let is_empty = match value {
        Value::Object(members) => {
            members.retain(|name, member| {
                remove_defaults(member);
                !(member.is_null() || (name == "disabled" && member == false))
            });
            members.is_empty()
        }
        Value::Array(items) => {
            items.iter_mut().for_each(remove_defaults);
            items.is_empty()
        }
        _ => false,
    };
    if is_empty {
        *value = Value::Null;
    }
}

/// A later layer replaces the properties, tags and rules that have the same names.
fn merge(layers: [Option<&Value>; 3]) -> Option<Box<Value>> {
    let mut layers = layers.into_iter().flatten().filter_map(Value::as_object);
    let mut merged = layers.next()?.clone();
    for (name, later) in layers.flatten() {
        match (merged.get_mut(name), later) {
            (_, Value::Null) => {}
            (Some(Value::Object(earlier)), Value::Object(later)) => earlier.extend(later.clone()),
            (Some(Value::Array(earlier)), Value::Array(later)) => {
                let replaced: HashSet<_> = later.iter().map(item_name).collect();
                earlier.retain(|item| !replaced.contains(item_name(item)));
                earlier.extend_from_slice(later);
            }
            _ => _ = merged.insert(name.clone(), later.clone()),
        }
    }
    Some(Box::new(Value::Object(merged)))
}

/// An item is a rule, or the name of a sensitive property.
fn item_name(item: &Value) -> &Value {
    item.get("name").unwrap_or(item)
}

fn are_rules(list: &Value) -> bool {
    const KINDS: [&str; 2] = ["TRANSFORM", "CONDITION"];
    const MODES: [&str; 6] = [
        "WRITE",
        "READ",
        "WRITEREAD",
        "UPGRADE",
        "DOWNGRADE",
        "UPDOWN",
    ];
    let is_among =
        |value: &Value, known: &[&str]| value.is_null() || known.iter().any(|name| value == name);
    let mut names = HashSet::new();
    let Some(rules) = list.as_array() else {
        return false;
    };
    rules.iter().all(|rule| {
        rule["name"].as_str().is_some_and(|name| names.insert(name))
            && is_among(&rule["kind"], &KINDS)
            && is_among(&rule["mode"], &MODES)
    })
}
