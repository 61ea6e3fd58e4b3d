//! Parses a schema that a client sends, finds it, checks its compatibility, and plans its registration.

use super::catalog::Catalog;
use super::command::{Applied, Change, Plan};
use super::error::Error;
use super::ids::ID_MAX;
use super::settings::Mode;
use super::state::{Deleted, Registry, Version, Which, schema_bytes, unknown_reference};
use crate::limits::{ANNEX_BYTES_MAX, FINDINGS_MAX, IMPORTS_MAX, NAME_BYTES_MAX, VERSIONS_MAX};
use crate::schema::{Texts, check_size};
use crate::{Budget, Definition, Fingerprint, Schema, SchemaId, TooManyReferences, json_text};
use std::sync::Arc;

#[derive(Debug, Clone, Default)]
pub struct Registration {
    pub subject: String,
    pub definition: Definition,
    /// Whether the normal form is stored. The identity of a schema is always that of its normal form.
    pub normalize: bool,
    pub id: Option<u32>,
    pub version: Option<i32>,
    pub guid: Option<Fingerprint>,
}

/// The versions that a schema is compared with.
#[derive(Debug, Clone, Copy)]
pub enum Against {
    /// Those that the level of the subject names.
    Level,
    Version(Which),
}

struct Draft {
    /// With the numbers of its references, and the text as it was sent.
    definition: Definition,
    schema: Schema,
    texts: Texts,
    fingerprint: Fingerprint,
}

/// These need a thread with [`STACK_BYTES`](crate::limits::STACK_BYTES).
impl Catalog {
    /// Finds the version of a subject that has a schema.
    pub fn look_up(&self, request: &Registration, deleted: Deleted) -> Result<Version, Error> {
        self.read()
            .version(&request.subject, Which::Latest, deleted)?;
        let fingerprint = self.draft(request)?.fingerprint;
        self.read().find(&request.subject, fingerprint, deleted)
    }

    /// Returns the incompatibilities of a schema.
    pub fn check(&self, request: &Registration, against: Against) -> Result<Vec<String>, Error> {
        self.compare(&request.subject, &self.draft(request)?.schema, against)
    }

    pub fn plan_registration(&self, request: &Registration) -> Result<Plan, Error> {
        // The state may advance between the steps below. That makes the command stale only if it matters.
        let (seen, subject) = (self.read().position(), &request.subject);
        let Draft {
            mut definition,
            schema,
            texts,
            fingerprint,
        } = self.draft(request)?;
        let registry = self.read();
        if let Some(found) = existing(&registry, request, fingerprint) {
            return Ok(Plan::Done(Applied::Registered {
                id: found.id,
                version: found.number,
            }));
        }
        let mode = registry.writable_mode(Some(subject))?;
        let version = new_version(&registry, request, mode)?;
        registry.id_for(fingerprint, request.id)?;
        definition.text =
            if request.normalize || registry.settings(Some(subject)).normalize == Some(true) {
                texts.normal
            } else {
                texts.given
            };
        check_size(&definition.text).map_err(Error::InvalidSchema)?;
        if registry.bytes() + schema_bytes(&definition) > self.bytes_max() {
            return Err(Error::Full);
        }
        if let Some(reference) = definition.references.iter().find(|it| {
            mode != Mode::Import
                && registry
                    .version(&it.subject, Which::Number(it.version), Deleted::Hide)
                    .is_err()
        }) {
            return Err(unknown_reference(reference));
        }
        drop(registry);
        let findings = if mode == Mode::Import {
            Vec::new()
        } else {
            self.compare(subject, &schema, Against::Level)?
        };
        if !findings.is_empty() {
            return Err(Error::Incompatible(findings));
        }
        let guid = request.guid.filter(|_| mode == Mode::Import);
        Ok(Plan::Append {
            seen,
            change: Change::Register {
                subject: subject.clone(),
                version,
                id: request.id,
                fingerprint,
                guid,
                definition: Arc::new(definition),
            },
        })
    }

    fn draft(&self, request: &Registration) -> Result<Draft, Error> {
        let mut definition = request.definition.clone();
        check_limits(&definition)?;
        for annex in [&mut definition.metadata, &mut definition.rule_set] {
            annex.take_if(|it| {
                it.as_object()
                    .is_some_and(|members| members.values().all(serde_json::Value::is_null))
            });
        }
        let registry = self.read();
        for reference in definition
            .references
            .iter_mut()
            .filter(|it| it.version == -1)
        {
            reference.version = registry
                .version(&reference.subject, Which::Latest, Deleted::Hide)
                .map_err(|_| unknown_reference(reference))?
                .number;
        }
        // A reference whose name is repeated is not imported, and must exist as well.
        if let Some(reference) = definition
            .references
            .iter()
            .find(|it| registry.numbered(&it.subject, it.version).is_none())
        {
            return Err(unknown_reference(reference));
        }
        let source = registry.source(Arc::new(definition.clone()))?;
        drop(registry);
        let (schema, texts) = Schema::with_texts(&source).map_err(Error::InvalidSchema)?;
        Ok(Draft {
            fingerprint: definition.fingerprint(&texts.normal),
            definition,
            schema,
            texts,
        })
    }

    fn compare(&self, subject: &str, new: &Schema, against: Against) -> Result<Vec<String>, Error> {
        let registry = self.read();
        let level = registry
            .settings(Some(subject))
            .compatibility
            .unwrap_or_default();
        let versions = match against {
            Against::Level => Vec::from_iter(
                registry
                    .versions_if_any(subject, Deleted::Hide)
                    .rev()
                    .take(level.reach()),
            ),
            Against::Version(Which::Latest) => {
                Vec::from_iter(registry.versions_if_any(subject, Deleted::Hide).next_back())
            }
            Against::Version(which) => vec![registry.version(subject, which, Deleted::Hide)?],
        };
        let earlier = versions
            .iter()
            .map(|it| Ok((it.number, registry.schema(SchemaId::Number(it.id))?.clone())))
            .collect::<Result<Vec<_>, Error>>()?;
        drop(registry);
        let (mut budget, mut findings) = (Budget::default(), Vec::new());
        for (number, stored) in earlier {
            let (old, parsed_bytes) = self.parsed(&stored)?;
            budget.charge(parsed_bytes)?;
            if level.is_backward() {
                findings.extend(
                    new.incompatibilities(&old, &mut budget)?
                        .iter()
                        .map(|it| format!("reading version {number} with the new schema: {it}")),
                );
            }
            if level.is_forward() {
                findings.extend(
                    old.incompatibilities(new, &mut budget)?
                        .iter()
                        .map(|it| format!("reading the new schema with version {number}: {it}")),
                );
            }
            if !findings.is_empty() {
                break;
            }
        }
        findings.truncate(FINDINGS_MAX);
        Ok(findings)
    }
}

fn check_limits(definition: &Definition) -> Result<(), Error> {
    if definition.references.len() > IMPORTS_MAX {
        return Err(TooManyReferences.into());
    }
    if definition
        .references
        .iter()
        .any(|it| !(1..=NAME_BYTES_MAX).contains(&it.name.len()))
    {
        return Err(Error::InvalidSchema(format!(
            "the name of a reference must have 1 to {NAME_BYTES_MAX} bytes"
        )));
    }
    // An entry of the log has them some levels deeper, and every node must be able to parse it.
    if definition
        .metadata
        .iter()
        .chain(&definition.rule_set)
        .map(ToString::to_string)
        .any(|it| it.len() > ANNEX_BYTES_MAX || json_text::parse(&it).is_err())
    {
        return Err(Error::InvalidSchema(format!(
            "its metadata or its rule set is nested too deeply, or larger than {ANNEX_BYTES_MAX} bytes"
        )));
    }
    Ok(())
}

/// The version that makes the request a repetition. An import may be repeated after its version was deleted.
fn existing(
    registry: &Registry,
    request: &Registration,
    fingerprint: Fingerprint,
) -> Option<Version> {
    let found = match request.id.and(request.version) {
        Some(number) => registry
            .numbered(&request.subject, number)
            .filter(|it| registry.id_for(fingerprint, Some(it.id)).is_ok()),
        None => registry
            .find(&request.subject, fingerprint, Deleted::Hide)
            .ok(),
    };
    found.filter(|found| {
        request.id.is_none_or(|id| id == found.id)
            && request.version.is_none_or(|it| it == found.number)
    })
}

fn new_version(registry: &Registry, request: &Registration, mode: Mode) -> Result<i32, Error> {
    let all = Vec::from_iter(registry.versions_if_any(&request.subject, Deleted::Include));
    let next = all
        .last()
        .map_or(Some(1), |it| it.number.checked_add(1))
        .filter(|_| all.len() < VERSIONS_MAX)
        .ok_or(Error::TooManyVersions)?;
    let version = request.version.unwrap_or(next);
    Err(Error::NotPermitted(match (mode, request.id) {
        (Mode::Import, None) => {
            "the mode is IMPORT, so a new schema needs an id; change the mode at /mode"
        }
        (Mode::Import, Some(0)) => "an id must be at least 1",
        (Mode::Import, Some(id)) if id > ID_MAX => "an id must be at most 2147483647",
        (Mode::Import, _) if all.iter().any(|it| it.number == version) => {
            "the subject has another schema or id with this version; import into an empty registry"
        }
        (Mode::Import, _) => return Ok(version),
        (_, Some(_)) => "a schema can only be given its id in the mode IMPORT",
        _ if version != next => "the version is not the next one of the subject",
        _ => return Ok(version),
    }))
}
