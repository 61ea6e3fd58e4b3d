//! The settings of the registry, and of a subject.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Compatibility {
    None,
    #[default]
    Backward,
    BackwardTransitive,
    Forward,
    ForwardTransitive,
    Full,
    FullTransitive,
}

impl Compatibility {
    /// Whether a new version must read the records of earlier ones.
    pub(super) fn is_backward(self) -> bool {
        !matches!(self, Self::None | Self::Forward | Self::ForwardTransitive)
    }

    /// Whether earlier versions must read the records of a new one.
    pub(super) fn is_forward(self) -> bool {
        !matches!(self, Self::None | Self::Backward | Self::BackwardTransitive)
    }

    /// The number of earlier versions that count.
    pub(super) fn reach(self) -> usize {
        match self {
            Self::None => 0,
            Self::Backward | Self::Forward | Self::Full => 1,
            Self::BackwardTransitive | Self::ForwardTransitive | Self::FullTransitive => usize::MAX,
        }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Mode {
    #[default]
    Readwrite,
    Readonly,
    /// For the registry, it also applies to the subjects that have a mode of their own.
    ReadonlyOverride,
    /// Schemas come with their ids, and their compatibility is not checked.
    Import,
}

/// What a subject does not set is taken from the registry.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    pub compatibility: Option<Compatibility>,
    /// Whether schemas are stored in their normal form.
    pub normalize: Option<bool>,
    pub mode: Option<Mode>,
    /// `None` if none of them is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extended: Option<Box<ExtendedSettings>>,
}

/// The settings of feature level 14. Their names in JSON are those of Confluent's API.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ExtendedSettings {
    /// The subject that serves the requests for this one. The registry itself has none.
    pub alias: Option<String>,
    /// A property of the metadata. Only versions with the same value of it are compared.
    pub compatibility_group: Option<String>,
    /// Whether a new schema that Java cannot use is rejected, as it is by default.
    pub validate_new_schemas: Option<bool>,
    pub default_metadata: Option<Arc<Value>>,
    pub override_metadata: Option<Arc<Value>>,
    pub default_rule_set: Option<Arc<Value>>,
    pub override_rule_set: Option<Arc<Value>>,
}

impl ExtendedSettings {
    /// The default and overriding metadata and rule sets.
    pub(super) fn annexes(&self) -> impl Iterator<Item = &Value> {
        [
            &self.default_metadata,
            &self.override_metadata,
            &self.default_rule_set,
            &self.override_rule_set,
        ]
        .into_iter()
        .filter_map(Option::as_deref)
    }

    fn or(self, global: Self) -> Self {
        Self {
            alias: self.alias,
            compatibility_group: self.compatibility_group.or(global.compatibility_group),
            validate_new_schemas: self.validate_new_schemas.or(global.validate_new_schemas),
            default_metadata: self.default_metadata.or(global.default_metadata),
            override_metadata: self.override_metadata.or(global.override_metadata),
            default_rule_set: self.default_rule_set.or(global.default_rule_set),
            override_rule_set: self.override_rule_set.or(global.override_rule_set),
        }
    }
}

impl Settings {
    pub fn extended(&self) -> ExtendedSettings {
        self.extended.as_deref().cloned().unwrap_or_default()
    }

    #[must_use]
    pub fn with_extended(self, extended: ExtendedSettings) -> Self {
        let is_set = extended != ExtendedSettings::default();
        Self {
            extended: is_set.then(|| Box::new(extended)),
            ..self
        }
    }

    pub(super) fn or(&self, global: &Self) -> Self {
        let overriding = global.mode.filter(|mode| *mode == Mode::ReadonlyOverride);
        let basic = Self {
            compatibility: self.compatibility.or(global.compatibility),
            normalize: self.normalize.or(global.normalize),
            mode: overriding.or(self.mode).or(global.mode),
            extended: None,
        };
        basic.with_extended(self.extended().or(global.extended()))
    }
}
