//! Plans the registration of a schema.

use std::sync::Arc;

use super::annexes::Annex;
use super::catalog::Catalog;
use super::command::{Applied, Change, Plan};
use super::draft::{Draft, Registration};
use super::error::Error;
use super::evolution::Against;
use super::ids::ID_MAX;
use super::settings::Mode;
use super::state::{Deleted, Registry, Version, Which, schema_bytes, unknown_reference};
use crate::limits::VERSIONS_MAX;
use crate::schema::check_size;
use crate::{Budget, Definition, Schema};

impl Catalog {
    /// It needs a thread with [`STACK_BYTES`](crate::limits::STACK_BYTES).
    pub fn plan_registration(&self, request: &Registration) -> Result<Plan, Error> {
        // The state may advance between the steps below. That makes the command stale only if it matters.
        let seen = self.read().position();
        request.check_not_empty()?;
        let draft = self.draft(request)?;
        if let Some(found) = self.repeated(request, &draft) {
            return Ok(done(found));
        }
        let mode = self.read().writable_mode(Some(&request.subject))?;
        let version = new_version(&self.read(), request, mode)?;
        let definition = Arc::new(stored_definition(request, &draft, mode, version));
        let fingerprint = definition.fingerprint(&draft.texts.normal);
        self.read().id_for(fingerprint, request.id)?;
        self.check_storable(&draft, &definition)?;
        if mode != Mode::Import {
            for annex in draft.sent.metadata.iter().chain(&draft.sent.rule_set) {
                Annex::check_forms(annex).map_err(Error::InvalidSchema)?;
            }
            check_references_are_present(&self.read(), &definition)?;
            let findings = self.check_draft(&request.subject, &draft, Against::Level)?;
            if !findings.is_empty() {
                return self
                    .with_same_text(request, &draft)
                    .map(done)
                    .ok_or(Error::Incompatible(findings));
            }
        }
        let change = Change::Register {
            subject: request.subject.clone(),
            version,
            id: request.id,
            fingerprint,
            guid: request.guid.filter(|_| mode == Mode::Import),
            definition,
        };
        Ok(Plan::Append { seen, change })
    }

    /// The version that makes the request a repetition.
    fn repeated(&self, request: &Registration, draft: &Draft) -> Option<Version> {
        let subject = &request.subject;
        let find = |wanted| self.find(subject, draft, wanted, Deleted::Hide);
        let applies_defaults = draft.settings.mode.unwrap_or_default() == Mode::Readwrite
            && draft.settings.extended().annexes().next().is_some();
        let found = if let (Some(id), Some(number)) = (request.id, request.version) {
            // An import may be repeated after its version was deleted.
            let fingerprint = draft.sent.fingerprint(&draft.texts.normal);
            self.read().id_for(fingerprint, Some(id)).ok()?;
            self.read().numbered(subject, number)?
        } else if request.lacks_text() {
            // It changes the annexes of the latest version, also back to those of an earlier one.
            let (latest, stored) = self.read().history(subject, Deleted::Hide).next()?;
            let is_unchanged =
                stored.definition.comparable_annexes() == draft.inherited.comparable_annexes();
            is_unchanged.then_some(latest)?
        } else if applies_defaults {
            find(&draft.inherited)?
        } else {
            find(&draft.sent).or_else(|| find(&draft.inherited))?
        };
        let is_requested = request.id.is_none_or(|id| id == found.id)
            && request.version.is_none_or(|number| number == found.number);
        is_requested.then_some(found)
    }

    /// A serializer with an earlier text keeps working after the annexes of its subject have changed.
    fn with_same_text(&self, request: &Registration, draft: &Draft) -> Option<Version> {
        if request.definition.has_annexes() || request.version.is_some() {
            return None;
        }
        let history = Vec::from_iter(self.read().history(&request.subject, Deleted::Hide));
        let mut budget = Budget::default();
        let (found, _) = history
            .iter()
            .find(|(_, stored)| draft.has_text_of(stored, &mut budget))?;
        Some(*found)
    }

    /// Checks that the definition is within the limits, and that every node can parse it.
    fn check_storable(&self, draft: &Draft, definition: &Arc<Definition>) -> Result<(), Error> {
        check_size(&definition.text).map_err(Error::InvalidSchema)?;
        for annex in definition.metadata.iter().chain(&definition.rule_set) {
            Annex::parse(&annex.to_string()).map_err(|why| {
                Error::InvalidSchema(format!("its merged metadata or rule set: {why}"))
            })?;
        }
        if draft.texts.notes.extension.is_some() {
            let source = self.read().source(Arc::clone(definition))?;
            Schema::parse(&source).map_err(Error::InvalidSchema)?;
        }
        if self.read().bytes() + schema_bytes(definition) > self.bytes_max() {
            return Err(Error::Full);
        }
        Ok(())
    }
}

fn done(found: Version) -> Plan {
    Plan::Done(Applied::Registered {
        id: found.id,
        version: found.number,
    })
}

fn stored_definition(
    request: &Registration,
    draft: &Draft,
    mode: Mode,
    version: i32,
) -> Definition {
    let is_normalized = request.normalize || draft.settings.normalize == Some(true);
    let text = if is_normalized {
        draft.texts.normal.clone()
    } else {
        draft.texts.given.clone()
    };
    if mode == Mode::Import {
        return Definition {
            text,
            ..draft.sent.clone()
        };
    }
    let mut definition = Definition {
        text,
        ..draft.inherited.clone()
    };
    definition.update_version_property(version);
    definition
}

/// Only an import may refer to a deleted version.
fn check_references_are_present(registry: &Registry, definition: &Definition) -> Result<(), Error> {
    for reference in &definition.references {
        let which = Which::Number(reference.version);
        registry
            .version(&reference.subject, which, Deleted::Hide)
            .map_err(|_| unknown_reference(reference))?;
    }
    Ok(())
}

fn new_version(registry: &Registry, request: &Registration, mode: Mode) -> Result<i32, Error> {
    let all = registry.all_versions(&request.subject);
    let next = all
        .last()
        .map_or(Some(1), |last| last.number.checked_add(1))
        .filter(|_| all.len() < VERSIONS_MAX)
        .ok_or(Error::TooManyVersions)?;
    let version = request.version.unwrap_or(next);
    let objection = match (mode, request.id) {
        (Mode::Import, None) => {
            "the mode is IMPORT, so a new schema needs an id; change the mode at /mode"
        }
        (Mode::Import, Some(0)) => "an id must be at least 1",
        (Mode::Import, Some(id)) if id > ID_MAX => "an id must be at most 2147483647",
        (Mode::Import, _) if registry.numbered(&request.subject, version).is_some() => {
            "the subject has another schema or id with this version; import into an empty registry"
        }
        (Mode::Import, _) => return Ok(version),
        (_, Some(_)) => "a schema can only be given its id in the mode IMPORT",
        _ if version != next => "the version is not the next one of the subject",
        _ => return Ok(version),
    };
    Err(Error::NotPermitted(objection))
}
