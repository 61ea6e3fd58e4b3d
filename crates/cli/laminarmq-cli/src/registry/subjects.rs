//! Lists, checks and registers the schemas of subjects. A `body` is the JSON of a [`Definition`].

use std::collections::BTreeMap;

use laminarmq_schema::{Definition, Format, Reference};
use serde::Deserialize;
use serde_json::Value;

use super::{Registered, Registry, RegistryError, segment};

/// Unlike a [`Definition`], it has an order, by which the pages of a list are joined.
#[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize)]
struct Listed {
    subject: String,
    version: i32,
    #[serde(rename = "schemaType", default)]
    format: Format,
    schema: String,
    #[serde(default)]
    references: Vec<Reference>,
}

impl Registry {
    /// By subject, and without their metadata and rules.
    pub(crate) fn latest_versions(&self) -> Result<BTreeMap<String, Definition>, RegistryError> {
        let mut latest = BTreeMap::new();
        for listed in self.list::<Listed>("schemas?latestOnly=true")? {
            let definition = Definition {
                format: listed.format,
                text: listed.schema,
                references: listed.references,
                ..Definition::default()
            };
            latest.insert(listed.subject, definition);
        }
        Ok(latest)
    }

    pub(crate) fn look_up(&self, subject: &str, body: &Value) -> Result<Registered, RegistryError> {
        self.send(
            "POST",
            &format!("subjects/{}", segment(subject)),
            Some(body),
        )
    }

    /// Returns `is_compatible` and `messages`.
    pub(crate) fn check(&self, subject: &str, body: &Value) -> Result<Value, RegistryError> {
        let path = format!(
            "compatibility/subjects/{}/versions?verbose=true",
            segment(subject)
        );
        self.send("POST", &path, Some(body))
    }

    pub(crate) fn register(
        &self,
        subject: &str,
        body: &Value,
    ) -> Result<Registered, RegistryError> {
        let path = format!("subjects/{}/versions", segment(subject));
        self.send::<Value>("POST", &path, Some(body))?;
        // Other registries respond with the id alone.
        self.look_up(subject, body)
    }
}
