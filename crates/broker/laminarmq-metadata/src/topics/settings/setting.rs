//! A row of the table of topic configs.

use super::{SettingError, TopicSettings};

/// A topic config.
#[derive(Debug)]
pub struct Setting {
    pub name: &'static str,
    /// Name of the broker config that sets the default; empty if there is none.
    pub node_name: &'static str,
    pub value_type: ValueType,
    pub documentation: &'static str,
    pub(super) rule: Rule,
}

/// The type of a value, with its number in DescribeConfigs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueType {
    Boolean = 1,
    String = 2,
    Int = 3,
    Long = 5,
    Double = 6,
    List = 7,
}

/// The accepted values and their effect.
#[derive(Debug)]
pub(super) enum Rule {
    /// The value is a field of [`TopicSettings`].
    Field {
        get: fn(&TopicSettings) -> String,
        /// The error describes the valid values.
        set: fn(&mut TopicSettings, &str) -> Result<(), String>,
    },
    /// Valid values are stored and described, but no field has them.
    Stored {
        default: &'static str,
        /// The error describes the valid values.
        check: fn(&str) -> Result<(), String>,
    },
    /// Only this value is accepted.
    Only {
        value: &'static str,
        why: &'static str,
    },
}

/// A config with [`Rule::Stored`].
pub(super) const fn stored(
    name: &'static str,
    node_name: &'static str,
    value_type: ValueType,
    default: &'static str,
    check: fn(&str) -> Result<(), String>,
    documentation: &'static str,
) -> Setting {
    Setting {
        name,
        node_name,
        value_type,
        documentation,
        rule: Rule::Stored { default, check },
    }
}

impl Setting {
    /// Validates a value, and sets its field. `name` is the name that the client used.
    pub(super) fn apply(
        &self,
        settings: &mut TopicSettings,
        name: &str,
        value: &str,
    ) -> Result<(), SettingError> {
        let applied = match self.rule {
            Rule::Field { set, .. } => set(settings, value),
            Rule::Stored { check, .. } => check(value),
            Rule::Only { value: only, .. } if only.eq_ignore_ascii_case(value) => Ok(()),
            Rule::Only { value: only, why } => Err(format!("{only:?} ({why})")),
        };
        applied.map_err(|want| SettingError::Invalid {
            name: name.to_owned(),
            value: value.to_owned(),
            want,
        })
    }

    /// The value in effect as text. `given` is the value that the topic stores.
    pub(super) fn value(&self, settings: &TopicSettings, given: Option<&String>) -> String {
        match self.rule {
            Rule::Field { get, .. } => get(settings),
            Rule::Stored { default, .. } => {
                given.map_or(default, String::as_str).to_ascii_lowercase()
            }
            Rule::Only { value, .. } => value.to_owned(),
        }
    }
}
