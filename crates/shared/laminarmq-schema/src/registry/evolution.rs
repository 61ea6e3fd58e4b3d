//! Checks whether a schema may become the next version of its subject.

use super::catalog::Catalog;
use super::draft::{Draft, Registration};
use super::error::Error;
use super::state::{Deleted, Stored, Version, Which};
use crate::Budget;
use crate::limits::FINDINGS_MAX;

/// The versions that a schema is compared with.
#[derive(Debug, Clone, Copy)]
pub enum Against {
    /// Those that the level of the subject names.
    Level,
    Version(Which),
}

/// These need a thread with [`STACK_BYTES`](crate::limits::STACK_BYTES).
impl Catalog {
    /// Returns the incompatibilities of a schema.
    pub fn check(&self, request: &Registration, against: Against) -> Result<Vec<String>, Error> {
        request.check_not_empty()?;
        self.check_draft(&request.subject, &self.draft(request)?, against)
    }

    pub(super) fn check_draft(
        &self,
        subject: &str,
        draft: &Draft,
        against: Against,
    ) -> Result<Vec<String>, Error> {
        self.check_defect(subject, draft)?;
        let level = draft.settings.compatibility.unwrap_or_default();
        let mut budget = Budget::default();
        let mut findings = Vec::new();
        for (Version { number, .. }, stored) in self.compared_versions(subject, draft, against)? {
            let (old, parsed_bytes) = self.parsed(&stored)?;
            budget.charge(parsed_bytes)?;
            if level.is_backward() {
                for why in draft.schema.incompatibilities(&old, &mut budget)? {
                    findings.push(format!(
                        "reading version {number} with the new schema: {why}"
                    ));
                }
            }
            if level.is_forward() {
                for why in old.incompatibilities(&draft.schema, &mut budget)? {
                    findings.push(format!(
                        "reading the new schema with version {number}: {why}"
                    ));
                }
            }
            if !findings.is_empty() {
                break;
            }
        }
        findings.truncate(FINDINGS_MAX);
        Ok(findings)
    }

    /// The newest first.
    fn compared_versions(
        &self,
        subject: &str,
        draft: &Draft,
        against: Against,
    ) -> Result<Vec<(Version, Stored)>, Error> {
        let group = draft.settings.extended().compatibility_group;
        let is_in_group = |(_, stored): &(Version, Stored)| {
            group.as_ref().is_none_or(|name| {
                stored.definition.property(name) == draft.inherited.property(name)
            })
        };
        let registry = self.read();
        let mut history = registry.history(subject, Deleted::Hide);
        let named = match against {
            Against::Level => {
                let reach = draft.settings.compatibility.unwrap_or_default().reach();
                return Ok(history.filter(is_in_group).take(reach).collect());
            }
            Against::Version(Which::Latest) => history.next(),
            Against::Version(which @ Which::Number(number)) => {
                let found = history.find(|(version, _)| version.number == number);
                Some(found.ok_or(Error::UnknownVersion(which))?)
            }
        };
        Ok(Vec::from_iter(named.filter(is_in_group)))
    }

    /// Serializers register at every start and for every topic, so a stored text always passes.
    fn check_defect(&self, subject: &str, draft: &Draft) -> Result<(), Error> {
        let Some(defect) = &draft.texts.notes.defect else {
            return Ok(());
        };
        let fingerprint = draft.sent.fingerprint(&draft.texts.normal);
        let history = Vec::from_iter(self.read().history(subject, Deleted::Include));
        let mut budget = Budget::default();
        let is_stored = self.read().id_of(fingerprint).is_some()
            || history
                .iter()
                .any(|(_, stored)| draft.has_text_of(stored, &mut budget));
        if is_stored || draft.settings.extended().validate_new_schemas == Some(false) {
            return Ok(());
        }
        Err(Error::InvalidSchema(format!(
            "{defect}. Java clients cannot use such a schema; \
             correct it, or set validateNewSchemas to false at /config"
        )))
    }
}
