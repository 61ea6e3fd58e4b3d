//! Parses a schema that a client sends, and finds the version of its subject that has it.

use std::sync::Arc;

use super::catalog::Catalog;
use super::error::Error;
use super::settings::Settings;
use super::state::{Deleted, Registry, Stored, Version, Which, unknown_reference};
use crate::limits::{IMPORTS_MAX, NAME_BYTES_MAX};
use crate::schema::{Texts, inlined_normal_form};
use crate::{Budget, Definition, Fingerprint, Format, Reference, Schema, TooManyReferences};

#[derive(Debug, Clone, Default)]
pub struct Registration {
    pub subject: String,
    /// With an empty text, it stands for the schema of the latest version.
    pub definition: Definition,
    /// Whether the normal form is stored. The identity of a schema is always that of its normal form.
    pub normalize: bool,
    pub id: Option<u32>,
    pub version: Option<i32>,
    pub guid: Option<Fingerprint>,
}

impl Registration {
    pub(super) fn lacks_text(&self) -> bool {
        self.definition.text.trim().is_empty()
    }

    /// A request with neither a text nor annexes is a mistake, such as an empty file.
    pub(super) fn check_not_empty(&self) -> Result<(), Error> {
        if self.lacks_text() && !self.definition.has_annexes() {
            return Err(Error::InvalidSchema("it is empty".to_owned()));
        }
        Ok(())
    }
}

pub(super) struct Draft {
    /// With the numbers of its references.
    pub(super) sent: Definition,
    /// The same with the annexes that a new version would get.
    pub(super) inherited: Definition,
    pub(super) schema: Schema,
    pub(super) texts: Texts,
    /// Those of the subject.
    pub(super) settings: Settings,
}

impl Draft {
    /// Whether the stored schema has the same normal form and references, whatever its annexes.
    pub(super) fn has_text_of(&self, stored: &Stored, budget: &mut Budget) -> bool {
        fn sorted(definition: &Definition) -> Vec<&Reference> {
            let mut references = Vec::from_iter(&definition.references);
            references.sort();
            references
        }
        stored.definition.format == self.sent.format
            && sorted(&stored.definition) == sorted(&self.sent)
            && budget
                .charge(self.texts.normal.len() / HASHED_BYTES_PER_STEP)
                .is_ok()
            && stored.definition.fingerprint(&self.texts.normal) == stored.fingerprint
    }
}

const HASHED_BYTES_PER_STEP: usize = 16;

/// These need a thread with [`STACK_BYTES`](crate::limits::STACK_BYTES).
impl Catalog {
    /// Finds the version of a subject that has a schema.
    pub fn look_up(&self, request: &Registration, deleted: Deleted) -> Result<Version, Error> {
        self.read()
            .version(&request.subject, Which::Latest, deleted)?;
        request.check_not_empty()?;
        let draft = self.draft(request)?;
        self.find(&request.subject, &draft, &draft.sent, deleted)
            .or_else(|| self.find(&request.subject, &draft, &draft.inherited, deleted))
            .ok_or(Error::UnknownSchema)
    }

    pub(super) fn draft(&self, request: &Registration) -> Result<Draft, Error> {
        let registry = self.read();
        let settings = registry.settings(Some(&request.subject));
        let latest = registry
            .history(&request.subject, Deleted::Hide)
            .next()
            .map(|(_, stored)| stored.definition);
        let mut sent = request.definition.clone();
        if request.lacks_text() {
            let latest = latest.as_deref().ok_or_else(|| {
                Error::InvalidSchema("it is empty, and the subject has no version".to_owned())
            })?;
            sent = Definition {
                metadata: sent.metadata,
                rule_set: sent.rule_set,
                ..latest.clone()
            };
        }
        resolve_references(&registry, &mut sent.references)?;
        let source = registry.source(Arc::new(sent.clone()))?;
        drop(registry);

        let (schema, texts) = Schema::with_texts(&source).map_err(Error::InvalidSchema)?;
        let inherited = sent.inheriting(latest.as_deref(), &settings.extended());
        Ok(Draft {
            sent: sent.without_empty_annexes(),
            inherited: inherited.without_empty_annexes(),
            schema,
            texts,
            settings,
        })
    }

    /// Finds `wanted`, one of the draft's definitions: by its identity, or else in another form.
    pub(super) fn find(
        &self,
        subject: &str,
        draft: &Draft,
        wanted: &Definition,
        deleted: Deleted,
    ) -> Option<Version> {
        let fingerprint = wanted.fingerprint(&draft.texts.normal);
        let registry = self.read();
        if let Some(found) = registry.find(subject, fingerprint, deleted) {
            return Some(found);
        }
        let has_other_forms = |definition: &Definition| {
            wanted.has_annexes() || definition.has_annexes() || !definition.references.is_empty()
        };
        let candidates = Vec::from_iter(
            registry
                .history(subject, deleted)
                .filter(|(_, stored)| has_other_forms(&stored.definition)),
        );
        drop(registry);

        let annexes = wanted.comparable_annexes();
        let number = draft.sent.version_property();
        let mut budget = Budget::default();
        let found = candidates.iter().find(|(version, stored)| {
            number
                .as_ref()
                .is_none_or(|number| *number == version.number.to_string())
                && stored.definition.comparable_annexes() == annexes
                && (draft.has_text_of(stored, &mut budget)
                    || self.is_inlined_form(draft, stored, &mut budget))
        });
        found.map(|(version, _)| *version)
    }

    /// A class that is generated from an Avro schema with references has it in one piece.
    fn is_inlined_form(&self, draft: &Draft, stored: &Stored, budget: &mut Budget) -> bool {
        let are_avro =
            draft.sent.format == Format::Avro && stored.definition.format == Format::Avro;
        if !are_avro || !draft.sent.references.is_empty() || stored.definition.references.is_empty()
        {
            return false;
        }
        let Ok(source) = self.read().source(Arc::clone(&stored.definition)) else {
            return false;
        };
        budget.charge(source.bytes()).is_ok()
            && inlined_normal_form(&source).is_ok_and(|normal| normal == draft.texts.normal)
    }
}

/// Replaces -1 by the latest version. Checks each reference, also one whose name is repeated and
/// that is therefore not imported.
fn resolve_references(registry: &Registry, references: &mut [Reference]) -> Result<(), Error> {
    if references.len() > IMPORTS_MAX {
        return Err(TooManyReferences.into());
    }
    for reference in references {
        if !(1..=NAME_BYTES_MAX).contains(&reference.name.len()) {
            return Err(Error::InvalidSchema(format!(
                "the name of a reference must have 1 to {NAME_BYTES_MAX} bytes"
            )));
        }
        let found = match reference.version {
            -1 => registry
                .version(&reference.subject, Which::Latest, Deleted::Hide)
                .ok(),
            number => registry.numbered(&reference.subject, number),
        };
        reference.version = found.ok_or_else(|| unknown_reference(reference))?.number;
    }
    Ok(())
}
