//! Brings versions back from an earlier state of a registry, with their ids. It replaces nothing.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::catalog::Catalog;
use super::command::{Applied, Change, Plan};
use super::error::Error;
use super::state::{Deleted, Registry, Stored, Version, schema_bytes, unknown_reference};
use crate::{Fingerprint, Part, Reference, SchemaId};

/// A version of an earlier state.
#[derive(Debug, Clone)]
pub struct SavedVersion {
    /// The subject that is to have it.
    pub subject: String,
    pub version: Version,
    stored: Stored,
    /// The schema of each of its references.
    referred: Vec<Option<Fingerprint>>,
}

impl Registry {
    /// The versions of a subject under the name `target`, each after those that it refers to.
    pub fn saved_versions(&self, subject: &str, target: &str) -> Vec<SavedVersion> {
        let subject = self.alias(subject).unwrap_or(subject);
        let own = self.history(subject, Deleted::Include);
        let mut stack =
            Vec::from_iter(own.map(|(version, stored)| self.saved(target, version, stored)));
        let mut visited = BTreeSet::new();
        let mut ordered = Vec::new();
        while let Some(last) = stack.last() {
            let mut references = last.stored.definition.references.iter();
            let next = references
                .find(|it| visited.insert((it.subject.clone(), it.version)))
                .cloned();
            match next {
                Some(reference) => {
                    let referred = self.referred(&reference);
                    stack.extend(referred.map(|(version, stored)| {
                        self.saved(&reference.subject, version, stored.clone())
                    }));
                }
                None => ordered.extend(stack.pop()),
            }
        }
        ordered
    }

    /// A subject that is named after no topic, and of which `now` lacks a schema under its id. The records of any topic can name it.
    pub fn lost_shared_subject<'a>(&'a self, now: &Self) -> Option<&'a str> {
        let is_kept = |stored: &Stored| {
            (now.schema(SchemaId::Number(stored.id)))
                .is_ok_and(|it| it.fingerprint == stored.fingerprint)
        };
        self.subjects("", Deleted::Include).find(|subject| {
            Part::topic_of(subject).is_none()
                && !(self.history(subject, Deleted::Include)).all(|(_, stored)| is_kept(&stored))
        })
    }

    fn saved(&self, subject: &str, version: Version, stored: Stored) -> SavedVersion {
        let references = stored.definition.references.iter();
        SavedVersion {
            subject: subject.to_owned(),
            version,
            referred: references
                .map(|it| Some(self.referred(it)?.1.fingerprint))
                .collect(),
            stored,
        }
    }

    fn referred(&self, reference: &Reference) -> Option<(Version, &Stored)> {
        let version = self.numbered(&reference.subject, reference.version)?;
        Some((version, self.schema(SchemaId::Number(version.id)).ok()?))
    }

    /// Whether the version is missing. Fails if its id or its number has another meaning by now.
    pub fn lacks(&self, saved: &SavedVersion) -> Result<bool, Error> {
        self.id_for(saved.stored.fingerprint, Some(saved.version.id))?;
        match self.numbered(&saved.subject, saved.version.number) {
            None => self.writable_mode(Some(&saved.subject)).map(|_| true),
            Some(present) if present.id == saved.version.id => Ok(false),
            Some(_) => Err(Error::NotPermitted(
                "the subject has another schema with this version",
            )),
        }
    }
}

impl Catalog {
    /// The version is not deleted afterwards, even if it was.
    pub fn plan_restoration(&self, saved: &SavedVersion) -> Result<Plan, Error> {
        let registry = self.read();
        let stored = &saved.stored;
        let version = saved.version.number;
        if !registry.lacks(saved)? {
            return Ok(Plan::Done(Applied::Registered {
                id: stored.id,
                version,
            }));
        }
        for (reference, expected) in stored.definition.references.iter().zip(&saved.referred) {
            let (_, present) = registry
                .referred(reference)
                .ok_or_else(|| unknown_reference(reference))?;
            if Some(present.fingerprint) != *expected {
                return Err(Error::NotPermitted(
                    "a version that it refers to has another schema by now",
                ));
            }
        }
        if registry.bytes() + schema_bytes(&stored.definition) > self.bytes_max() {
            return Err(Error::Full);
        }
        let change = Change::Register {
            subject: saved.subject.clone(),
            version,
            id: Some(stored.id),
            fingerprint: stored.fingerprint,
            guid: Some(stored.guid),
            definition: Arc::clone(&stored.definition),
        };
        Ok(Plan::Append {
            seen: registry.position(),
            change,
        })
    }
}
