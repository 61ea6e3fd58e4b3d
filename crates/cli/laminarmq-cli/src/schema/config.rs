//! `laminarmq schema config`: the compatibility level, the mode and the other settings.

use clap::Args;
use laminarmq_text::failure::Failure;
use serde_json::{Map, Value, json};

use crate::registry::{Registry, or_empty, segment};
use crate::values::typed;

const LEVELS: [&str; 7] = [
    "NONE",
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
];
const MODES: [&str; 4] = ["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"];

#[derive(Debug, Args)]
pub(crate) struct ConfigArgs {
    /// The subject [default: the whole registry]
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    subject: Option<String>,
    /// Set the level: NONE, or BACKWARD, FORWARD or FULL with or without _TRANSITIVE
    #[arg(long, value_name = "LEVEL", value_parser = |text: &str| one_of(&LEVELS, text))]
    compatibility: Option<&'static str>,
    /// Set the mode: READWRITE, READONLY, READONLY_OVERRIDE or IMPORT
    #[arg(long, value_name = "MODE", value_parser = |text: &str| one_of(&MODES, text))]
    mode: Option<&'static str>,
    /// Allow the mode IMPORT beside existing schemas
    #[arg(long, requires = "mode")]
    force: bool,
    /// Remove all settings of the subject, so that it has those of the registry
    #[arg(long, requires = "subject", conflicts_with_all = ["compatibility", "mode"])]
    reset: bool,
}

fn one_of(names: &[&'static str], text: &str) -> Result<&'static str, String> {
    let plain = |name: &str| name.to_uppercase().replace(['-', '_'], "");
    let given = plain(typed::clean(text));
    names
        .iter()
        .copied()
        .find(|name| plain(name) == given)
        .ok_or_else(|| format!("it must be one of {}", names.join(", ")))
}

/// `root` is `config` or `mode`.
pub(super) fn path_of(root: &str, subject: Option<&str>) -> String {
    subject.map_or(root.to_owned(), |name| format!("{root}/{}", segment(name)))
}

impl ConfigArgs {
    /// Returns the settings that apply afterwards.
    pub(super) fn apply(&self, registry: &Registry) -> Result<Map<String, Value>, Failure> {
        let config_path = path_of("config", self.subject.as_deref());
        let mode_path = path_of("mode", self.subject.as_deref());
        let forced_path = format!("{mode_path}?force={}", self.force);
        let mut changes = [
            self.mode
                .map(|mode| (&forced_path, json!({ "mode": mode }))),
            self.compatibility
                .map(|level| (&config_path, json!({ "compatibility": level }))),
        ];
        // The level cannot change in a read-only mode.
        if self.mode.is_some_and(|mode| mode.starts_with("READONLY")) {
            changes.reverse();
        }
        for (path, body) in changes.into_iter().flatten() {
            registry.send::<Value>("PUT", path, Some(&body))?;
        }
        if self.reset {
            or_empty(registry.send::<Value>("DELETE", &mode_path, None))?;
            or_empty(registry.send::<Value>("DELETE", &config_path, None))?;
        }
        let mut settings = Map::new();
        for path in [config_path, mode_path] {
            settings.append(&mut registry.get(&format!("{path}?defaultToGlobal=true"))?);
        }
        if let Some(level) = settings.remove("compatibilityLevel") {
            settings.insert("compatibility".to_owned(), level);
        }
        Ok(settings)
    }
}
