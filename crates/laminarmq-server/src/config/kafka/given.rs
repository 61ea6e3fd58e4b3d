//! Reads Kafka's settings from a `server.properties`, and from the variables of its images.

use std::collections::BTreeMap;
use std::path::Path;

use laminarmq_cli::Properties;
use laminarmq_cli::values::typed;

use super::table::{Treatment, row_of};
use crate::config::variables::Variables;

/// The variables of Bitnami's image that are no properties of Kafka, apart from those of Java.
const WITHOUT_PREFIX: [&str; 10] = [
    "client.listener.name",
    "client.passwords",
    "client.users",
    "controller.password",
    "controller.user",
    "enable.kraft",
    "inter.broker.password",
    "inter.broker.user",
    "kraft.cluster.id",
    "opts",
];

/// It has no `Debug`, because some values are secrets.
pub(super) struct Value {
    pub(super) text: String,
    /// The variable, or the name and its file. It is safe to print.
    pub(super) origin: String,
}

/// Values by Kafka's names. A later source replaces an earlier one.
#[derive(Default)]
pub(in crate::config) struct Given {
    values: BTreeMap<String, Value>,
    /// A warning for each setting whose two variables disagree.
    pub(super) conflicts: Vec<String>,
}

impl Given {
    pub(in crate::config) fn add_file(&mut self, path: &Path) -> Result<(), String> {
        let file = Properties::read(path)
            .map_err(|why| format!("cannot read {}: {why}", path.display()))?;
        for (name, text) in file.into_pairs() {
            let origin = format!("{} in {}", name.escape_debug(), path.display());
            self.add(&name, &text, origin);
        }
        Ok(())
    }

    pub(in crate::config) fn add_variables(&mut self, variables: &Variables) {
        if let Some(id) = variables.get("CLUSTER_ID") {
            self.add("cluster.id", id, String::from("CLUSTER_ID"));
        }
        let mut plain = Self::default();
        let mut of_bitnami = Self::default();
        for (name, text) in variables.with_prefix("KAFKA_") {
            let origin = format!("KAFKA_{}", name.escape_debug());
            match name.strip_prefix("CFG_") {
                Some(name) => of_bitnami.add(&property_name(name), text, origin),
                None => plain.add(&property_name(name), text, origin),
            }
        }
        // Each image ignores the other spelling, so the more frequent one shows which image the variables were written for.
        let (unused, used) = if plain.count_of_properties() > of_bitnami.count_of_properties() {
            (of_bitnami, plain)
        } else {
            (plain, of_bitnami)
        };
        for (name, value) in unused.iter() {
            if let Some(winner) = used.get(name).filter(|winner| winner.text != value.text) {
                self.conflicts.push(value.problem(format_args!(
                    "ignored, because {} has another value; remove one of them",
                    winner.origin
                )));
            }
        }
        self.values
            .extend(unused.values.into_iter().chain(used.values));
    }

    /// The number of settings that Bitnami's image spells with its prefix.
    fn count_of_properties(&self) -> usize {
        let is_property = |name: &&String| {
            !WITHOUT_PREFIX.contains(&name.as_str())
                && !matches!(row_of(name).treatment, Treatment::OfJava)
        };
        self.values.keys().filter(is_property).count()
    }

    fn add(&mut self, name: &str, text: &str, origin: String) {
        let name = name.to_ascii_lowercase();
        let text = typed::clean(text).to_owned();
        // In Kafka, an empty policy keeps all records, so it must not become the default.
        if !text.is_empty() || name == "log.cleanup.policy" {
            self.values.insert(name, Value { text, origin });
        }
    }

    pub(in crate::config) fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    pub(super) fn get(&self, name: &str) -> Option<&Value> {
        self.values.get(name)
    }

    pub(super) fn first_of(&self, names: &[&str]) -> Option<&Value> {
        names.iter().find_map(|name| self.get(name))
    }

    /// Sorted by name.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.values
            .iter()
            .map(|(name, value)| (name.as_str(), value))
    }
}

/// One underscore stands for a dot, two for an underscore, and three for a hyphen.
pub(super) fn property_name(variable: &str) -> String {
    variable
        .replace('_', ".")
        .replace("...", "-")
        .replace("..", "_")
}

impl Value {
    pub(super) fn items(&self) -> impl Iterator<Item = &str> {
        typed::items(&self.text)
    }

    pub(super) fn has(&self, item: &str) -> bool {
        self.items().any(|it| it.eq_ignore_ascii_case(item))
    }

    pub(super) fn number(&self) -> Result<i128, String> {
        let number = match self.text.strip_prefix('-') {
            Some(digits) => typed::whole(digits).map(|it| -i128::from(it)),
            None => typed::whole(&self.text).map(i128::from),
        };
        number.ok_or_else(|| self.problem(format_args!("{:?} is not a whole number", self.text)))
    }

    /// A message that names this setting.
    pub(super) fn problem(&self, what: impl std::fmt::Display) -> String {
        format!("{}: {what}", self.origin)
    }
}
