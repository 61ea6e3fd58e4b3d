//! The body of `PUT /config`. A setting that is not implemented is rejected by its name.

use std::collections::BTreeMap;

use laminarmq_schema::limits::NAME_BYTES_MAX;
use laminarmq_schema::registry::{Annex, Compatibility, Error, Settings};
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};

use super::query;

#[derive(Default)]
pub(super) struct Update {
    compatibility: Option<Compatibility>,
    normalize: Option<bool>,
    /// Members of the extended settings. Null removes one.
    extended: Map<String, Value>,
}

impl Update {
    pub(super) fn parse(members: &BTreeMap<String, Box<RawValue>>) -> Result<Self, Error> {
        let mut update = Self::default();
        if members.is_empty() {
            return Err(Error::NotPermitted("the request has no setting"));
        }
        for (name, raw) in members {
            match (name.as_str(), raw.get()) {
                // Some clients send the name that responses have, alone or beside the other.
                ("compatibility" | "compatibilityLevel", text) if text != "null" => {
                    let level = serde_json::from_str::<String>(text)
                        .ok()
                        .and_then(|level| named(&level));
                    update
                        .compatibility
                        .get_or_insert(level.ok_or(Error::InvalidCompatibility)?);
                }
                (name, text) => update
                    .add(name, text)
                    .map_err(|why| Error::InvalidSetting(format!("cannot set {name:?}: {why}")))?,
            }
        }
        Ok(update)
    }

    fn add(&mut self, name: &str, text: &str) -> Result<(), String> {
        let value = match (name, text) {
            ("normalize", _) => {
                self.normalize = flag(text)?;
                return Ok(());
            }
            ("alias", _) => {
                let given = name_or_none(text)?;
                let subject = given.as_deref().map(query::subject).transpose();
                subject.map_err(|error| error.to_string())?.into()
            }
            ("compatibilityGroup", _) => name_or_none(text)?.into(),
            ("validateNewSchemas", _) => flag(text)?.into(),
            ("defaultMetadata" | "overrideMetadata", _) => annex(Annex::Metadata, text)?,
            ("defaultRuleSet" | "overrideRuleSet", _) => annex(Annex::RuleSet, text)?,
            // These ask for what the registry does anyway.
            (_, "null")
            | ("validateFields" | "validateRules", "false")
            | ("compatibilityPolicy", "\"STRICT\"") => return Ok(()),
            _ => return Err("this registry does not implement it; leave it out".to_owned()),
        };
        self.extended.insert(name.to_owned(), value);
        Ok(())
    }

    pub(super) fn alias(&self) -> Option<&str> {
        self.extended.get("alias")?.as_str()
    }

    pub(super) fn apply(&self, own: Settings) -> Settings {
        let mut extended = json!(own.extended());
        for (name, value) in &self.extended {
            extended[name] = value.clone();
        }
        let basic = Settings {
            compatibility: self.compatibility.or(own.compatibility),
            normalize: self.normalize.or(own.normalize),
            ..own
        };
        basic.with_extended(serde_json::from_value(extended).expect("each member was checked"))
    }

    pub(super) fn to_json(&self) -> Map<String, Value> {
        let mut members = self.extended.clone();
        members.extend(
            self.compatibility
                .map(|level| ("compatibility".to_owned(), json!(level))),
        );
        members.extend(
            self.normalize
                .map(|flag| ("normalize".to_owned(), json!(flag))),
        );
        members
    }

    /// For the audit log: without the content of metadata and rules, which may have secrets.
    pub(super) fn summary(&self) -> String {
        let mut members = self.to_json();
        for annex in members.values_mut().filter(|value| value.is_object()) {
            *annex = "...".into();
        }
        format!("set {}", Value::Object(members))
    }
}

/// A level or a mode, in any case.
pub(super) fn named<T: DeserializeOwned>(name: &str) -> Option<T> {
    serde_json::from_value(name.trim().to_uppercase().into()).ok()
}

fn flag(text: &str) -> Result<Option<bool>, &'static str> {
    serde_json::from_str(text).map_err(|_| "it must be true or false")
}

fn name_or_none(text: &str) -> Result<Option<String>, String> {
    match serde_json::from_str::<Option<String>>(text).map(Option::unwrap_or_default) {
        Ok(name) if name.is_empty() => Ok(None),
        Ok(name) if name.len() <= NAME_BYTES_MAX => Ok(Some(name)),
        _ => Err(format!(
            "it must be a string of at most {NAME_BYTES_MAX} bytes"
        )),
    }
}

fn annex(kind: Annex, text: &str) -> Result<Value, String> {
    if text == "null" {
        return Ok(Value::Null);
    }
    let value = Annex::parse(text)?;
    kind.check_names(&value)?;
    Annex::check_forms(&value)?;
    Ok(value)
}
