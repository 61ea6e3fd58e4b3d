//! The state of the registry: a function of the entries of its log.
//!
//! - Each version has its schema, and each schema has a version.
//! - The version that a schema refers to exists for as long as the schema does, so every id can be parsed.

use super::command::{Applied, Change, Command, Deletion};
use super::error::Error;
use super::ids::{Counter, Ids};
use super::settings::Settings;
use crate::{Definition, Fingerprint, Reference, SchemaId, Source};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// Estimates of the memory beside the texts, in bytes.
const SCHEMA_BYTES: usize = 320;
const SUBJECT_BYTES: usize = 220;
const VERSION_BYTES: usize = 80;
const REFERENCE_BYTES: usize = 200;
const ID_BYTES: usize = 40;
/// Of parsed JSON, for each byte of its text.
const ANNEX_FACTOR: usize = 64;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Registry {
    /// The offset of the next entry.
    pub(super) position: i64,
    pub(super) global: Settings,
    /// Commands that have seen less than this offset are stale, whatever their subject.
    revision: i64,
    pub(super) ids: Ids,
    schemas: BTreeMap<u32, Stored>,
    subjects: BTreeMap<Arc<str>, Subject>,
    /// Fingerprints and GUIDs, with their ids.
    keys: BTreeSet<(Fingerprint, u32)>,
    /// Ids, with their subjects and versions.
    uses: BTreeSet<(u32, Arc<str>, i32)>,
    /// Subjects and versions, with the ids that refer to them.
    referrers: BTreeSet<(String, i32, u32)>,
    bytes: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    pub id: u32,
    pub(super) fingerprint: Fingerprint,
    pub guid: Fingerprint,
    pub definition: Arc<Definition>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subject {
    /// Ascending.
    versions: Vec<Version>,
    settings: Settings,
    /// The offset after its last change.
    revision: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    pub number: i32,
    pub id: u32,
    pub is_deleted: bool,
}

/// Whether a query sees what was deleted softly.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Deleted {
    Hide,
    Include,
    Only,
}

impl Deleted {
    fn admits(self, is_deleted: bool) -> bool {
        self == Self::Include || is_deleted == (self == Self::Only)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Which {
    Latest,
    Number(i32),
}

/// A piece of a checkpoint. Loading one twice has no effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Part {
    Head {
        settings: Settings,
        revision: i64,
        counter: Counter,
    },
    Used(u32, u32),
    Retired(u32, Fingerprint),
    Schema(Stored),
    Subject(Arc<str>, Subject),
}

/// Queries.
impl Registry {
    pub fn position(&self) -> i64 {
        self.position
    }

    /// An estimate of its memory.
    pub fn bytes(&self) -> usize {
        self.bytes + ID_BYTES * (self.ids.used.len() + self.ids.retired.len())
    }

    pub fn schema_count(&self) -> usize {
        self.schemas.len()
    }

    pub fn schema(&self, id: SchemaId) -> Result<&Stored, Error> {
        self.named(id).next().ok_or(Error::UnknownSchema)
    }

    /// After an import, several ids can have one GUID.
    fn named(&self, id: SchemaId) -> impl Iterator<Item = &Stored> {
        let (number, guid) = match id {
            SchemaId::Number(id) => (Some(id), None),
            SchemaId::Guid(guid) => (None, Some(guid)),
        };
        number
            .and_then(|it| self.schemas.get(&it))
            .into_iter()
            .chain(guid.into_iter().flat_map(|it| self.with_key(it)))
    }

    fn with_key(&self, key: Fingerprint) -> impl Iterator<Item = &Stored> {
        self.keys
            .range((key, 0)..=(key, u32::MAX))
            .filter_map(|it| self.schemas.get(&it.1))
    }

    fn all_versions(&self, subject: &str) -> &[Version] {
        self.subjects.get(subject).map_or(&[], |it| &it.versions)
    }

    pub(super) fn versions_if_any(
        &self,
        subject: &str,
        deleted: Deleted,
    ) -> impl DoubleEndedIterator<Item = Version> + use<'_> {
        self.all_versions(subject)
            .iter()
            .copied()
            .filter(move |it| deleted.admits(it.is_deleted))
    }

    fn check_subject(&self, subject: &str, deleted: Deleted) -> Result<(), Error> {
        let deleted = if deleted == Deleted::Hide {
            deleted
        } else {
            Deleted::Include
        };
        self.versions_if_any(subject, deleted)
            .next_back()
            .map(drop)
            .ok_or_else(|| Error::UnknownSubject(subject.to_owned()))
    }

    pub fn versions(&self, subject: &str, deleted: Deleted) -> Result<Vec<Version>, Error> {
        self.check_subject(subject, deleted)
            .map(|()| self.versions_if_any(subject, deleted).collect())
    }

    pub fn version(&self, subject: &str, which: Which, deleted: Deleted) -> Result<Version, Error> {
        self.check_subject(subject, deleted)?;
        let found = match which {
            Which::Latest => self.versions_if_any(subject, deleted).next_back(),
            Which::Number(number) => self
                .numbered(subject, number)
                .filter(|it| deleted.admits(it.is_deleted)),
        };
        found.ok_or(Error::UnknownVersion)
    }

    pub(super) fn numbered(&self, subject: &str, number: i32) -> Option<Version> {
        let versions = self.all_versions(subject);
        versions
            .binary_search_by_key(&number, |it| it.number)
            .ok()
            .map(|at| versions[at])
    }

    /// The newest version of a subject that has this schema.
    pub(super) fn find(
        &self,
        subject: &str,
        fingerprint: Fingerprint,
        deleted: Deleted,
    ) -> Result<Version, Error> {
        self.check_subject(subject, deleted)?;
        let uses = self
            .with_key(fingerprint)
            .filter(|it| it.fingerprint == fingerprint)
            .flat_map(|it| self.uses_in(it.id, subject));
        uses.filter(|it| deleted.admits(it.is_deleted))
            .max_by_key(|it| it.number)
            .ok_or(Error::UnknownSchema)
    }

    fn uses_in(&self, id: u32, subject: &str) -> impl Iterator<Item = Version> {
        let name = self.subjects.get_key_value(subject).map(|it| it.0);
        let uses = name.into_iter().flat_map(move |it| {
            self.uses
                .range((id, Arc::clone(it), 0)..=(id, Arc::clone(it), i32::MAX))
        });
        uses.filter_map(|(_, subject, number)| self.numbered(subject, *number))
    }

    /// Whether a version of the subject that is not deleted has this id.
    pub fn has(&self, subject: &str, id: SchemaId) -> bool {
        self.named(id)
            .flat_map(|it| self.uses_in(it.id, subject))
            .any(|it| !it.is_deleted)
    }

    /// The subjects and versions that have this id.
    pub fn uses(&self, id: u32, deleted: Deleted) -> impl Iterator<Item = (&str, i32)> {
        let all = self
            .uses
            .range((id, Arc::default(), 0)..)
            .take_while(move |it| it.0 == id)
            .map(|it| (&*it.1, it.2));
        all.filter(move |(subject, number)| {
            self.numbered(subject, *number)
                .is_some_and(|it| deleted.admits(it.is_deleted))
        })
    }

    /// The ids of the schemas that refer to a version.
    pub fn referrers(&self, subject: &str, version: i32) -> impl Iterator<Item = u32> {
        self.referrers
            .range((subject.to_owned(), version, 0)..=(subject.to_owned(), version, u32::MAX))
            .map(|it| it.2)
    }

    /// In the order of their names.
    pub fn subjects<'a>(
        &'a self,
        prefix: &'a str,
        deleted: Deleted,
    ) -> impl Iterator<Item = &'a str> {
        let all = self
            .subjects
            .range::<str, _>((Bound::Included(prefix), Bound::Unbounded))
            .take_while(move |it| it.0.starts_with(prefix));
        all.filter(move |(_, it)| {
            !it.versions.is_empty()
                && deleted.admits(it.versions.iter().rev().all(|it| it.is_deleted))
        })
        .map(|it| &**it.0)
    }

    /// Those that a subject, or else the registry, sets itself.
    pub fn own_settings(&self, subject: Option<&str>) -> Settings {
        subject.map_or(self.global, |it| {
            self.subjects
                .get(it)
                .map(|it| it.settings)
                .unwrap_or_default()
        })
    }

    pub fn settings(&self, subject: Option<&str>) -> Settings {
        self.own_settings(subject).or(self.global)
    }

    pub fn source(&self, definition: Arc<Definition>) -> Result<Source, Error> {
        Source::resolve(definition, |reference| {
            let version = self
                .numbered(&reference.subject, reference.version)
                .ok_or_else(|| unknown_reference(reference))?;
            Ok(Arc::clone(
                &self.schema(SchemaId::Number(version.id))?.definition,
            ))
        })
    }

    /// Fails if a schema that would stay refers to one of these versions. Their numbers are ascending.
    pub(super) fn check_unreferenced(
        &self,
        subject: &str,
        numbers: &[i32],
        deletion: Deletion,
    ) -> Result<(), Error> {
        let counted = if deletion == Deletion::Soft {
            Deleted::Hide
        } else {
            Deleted::Include
        };
        let stays = |id: &u32| {
            self.uses(*id, counted)
                .any(|(other, number)| other != subject || numbers.binary_search(&number).is_err())
        };
        numbers
            .iter()
            .flat_map(|it| self.referrers(subject, *it))
            .find(stays)
            .map_or(Ok(()), |id| Err(Error::Referenced(id)))
    }

    /// The versions that a deletion affects.
    pub(super) fn deleted_by(
        &self,
        subject: &str,
        version: Option<i32>,
        deletion: Deletion,
    ) -> Vec<i32> {
        let affected = self.versions_if_any(
            subject,
            if deletion == Deletion::Soft {
                Deleted::Hide
            } else {
                Deleted::Include
            },
        );
        affected
            .map(|it| it.number)
            .filter(|it| version.is_none_or(|only| *it == only))
            .collect()
    }

    /// The id that a schema gets.
    pub(super) fn id_for(
        &self,
        fingerprint: Fingerprint,
        imported: Option<u32>,
    ) -> Result<u32, Error> {
        let Some(id) = imported else {
            let equal = self
                .with_key(fingerprint)
                .find(|it| it.fingerprint == fingerprint)
                .map(|it| it.id);
            return equal.or(self.ids.next()).ok_or(Error::NotPermitted(
                "the highest id is in use, so only imports are possible",
            ));
        };
        let fits = self.schemas.get(&id).map_or_else(
            || self.ids.is_free_for(id, fingerprint),
            |it| it.fingerprint == fingerprint,
        );
        fits.then_some(id).ok_or(Error::IdInUse(id))
    }
}

pub(super) fn unknown_reference(reference: &Reference) -> Error {
    Error::InvalidSchema(format!(
        "it refers to version {} of {:?}, which does not exist; register that first",
        reference.version, reference.subject
    ))
}

/// Changes.
impl Registry {
    /// `None`: the command is stale, and has no effect.
    pub(super) fn apply(&mut self, offset: i64, command: Command) -> Option<Applied> {
        self.ids.enter(&command.cluster);
        let (subject, references) = match &command.change {
            Change::Register {
                subject,
                definition,
                ..
            } => (Some(subject.clone()), &definition.references[..]),
            Change::Delete { subject, .. } => (Some(subject.clone()), &[][..]),
            Change::Configure { subject, .. } => (subject.clone(), &[][..]),
            Change::SkipIds { count } => {
                self.ids.skip(*count);
                return None;
            }
        };
        let read = subject
            .iter()
            .chain(references.iter().map(|it| &it.subject));
        if read
            .filter_map(|it| self.subjects.get(it.as_str()))
            .map(|it| it.revision)
            .fold(self.revision, i64::max)
            > command.seen
        {
            return None;
        }
        let applied = match command.change {
            Change::SkipIds { .. } => return None,
            Change::Register {
                subject,
                version,
                id,
                fingerprint,
                guid,
                definition,
            } => {
                let id = self.id_for(fingerprint, id).ok()?;
                self.ids.assign(id);
                self.add_schema(Stored {
                    id,
                    fingerprint,
                    guid: guid.unwrap_or(fingerprint),
                    definition,
                });
                self.add_version(
                    &subject,
                    Version {
                        number: version,
                        id,
                        is_deleted: false,
                    },
                );
                Applied::Registered { id, version }
            }
            Change::Delete {
                subject,
                version,
                deletion,
            } => Applied::Deleted(self.delete(&subject, version, deletion)?),
            Change::Configure { subject, settings } => {
                let own = match &subject {
                    Some(name) => &mut self.subject_mut(name).settings,
                    None => &mut self.global,
                };
                Applied::Configured {
                    before: std::mem::replace(own, settings),
                }
            }
        };
        self.mark_changed(subject.as_deref(), offset + 1);
        Some(applied)
    }

    /// A subject that has nothing left is removed. Its revision then passes to the registry.
    fn mark_changed(&mut self, name: Option<&str>, revision: i64) {
        match name.and_then(|it| self.subjects.get_mut(it)) {
            Some(subject)
                if !subject.versions.is_empty() || subject.settings != Settings::default() =>
            {
                subject.revision = revision;
            }
            _ => {
                self.bytes -= name
                    .and_then(|it| self.subjects.remove_entry(it))
                    .map_or(0, |it| SUBJECT_BYTES + it.0.len());
                self.revision = revision;
            }
        }
    }

    fn subject_mut(&mut self, name: &str) -> &mut Subject {
        self.subjects.entry(name.into()).or_insert_with(|| {
            self.bytes += SUBJECT_BYTES + name.len();
            Subject::default()
        })
    }

    fn add_schema(&mut self, stored: Stored) {
        if !self.schemas.contains_key(&stored.id) {
            self.bytes += schema_bytes(&stored.definition);
            self.keys
                .extend([(stored.fingerprint, stored.id), (stored.guid, stored.id)]);
            self.referrers.extend(
                stored
                    .definition
                    .references
                    .iter()
                    .map(|it| (it.subject.clone(), it.version, stored.id)),
            );
            self.schemas.insert(stored.id, stored);
        }
    }

    fn remove_schema(&mut self, id: u32) {
        let Some(stored) = self.schemas.remove(&id) else {
            return;
        };
        self.bytes -= schema_bytes(&stored.definition);
        self.keys.remove(&(stored.fingerprint, id));
        self.keys.remove(&(stored.guid, id));
        for it in &stored.definition.references {
            self.referrers.remove(&(it.subject.clone(), it.version, id));
        }
        self.ids.retire(id, stored.fingerprint);
    }

    fn add_version(&mut self, subject: &str, version: Version) {
        let versions = &mut self.subject_mut(subject).versions;
        if let Err(at) = versions.binary_search_by_key(&version.number, |it| it.number) {
            versions.insert(at, version);
            self.bytes += VERSION_BYTES;
            self.uses.extend(
                self.subjects
                    .get_key_value(subject)
                    .map(|(name, _)| (version.id, Arc::clone(name), version.number)),
            );
        }
    }

    fn delete(&mut self, name: &str, version: Option<i32>, deletion: Deletion) -> Option<Vec<i32>> {
        let numbers = self.deleted_by(name, version, deletion);
        // A schema that refers to a version does not change the subject of that.
        self.check_unreferenced(name, &numbers, deletion).ok()?;
        let (subject, is_affected) = (self.subjects.get_mut(name)?, |it: &Version| {
            numbers.binary_search(&it.number).is_ok()
        });
        if version.is_none() {
            subject.settings = Settings::default();
        }
        subject
            .versions
            .iter_mut()
            .for_each(|it| it.is_deleted |= is_affected(it));
        for removed in Vec::from_iter(
            subject
                .versions
                .extract_if(.., |it| deletion == Deletion::Permanent && is_affected(it)),
        ) {
            self.bytes -= VERSION_BYTES;
            self.uses.remove(&(removed.id, name.into(), removed.number));
            if self.uses(removed.id, Deleted::Include).next().is_none() {
                self.remove_schema(removed.id);
            }
        }
        Some(numbers)
    }

    pub(super) fn parts(&self) -> Vec<Part> {
        let mut parts = vec![Part::Head {
            settings: self.global,
            revision: self.revision,
            counter: self.ids.counter.clone(),
        }];
        parts.extend(
            self.ids
                .used
                .iter()
                .map(|(first, last)| Part::Used(*first, *last)),
        );
        parts.extend(
            self.ids
                .retired
                .iter()
                .map(|(id, it)| Part::Retired(*id, *it)),
        );
        parts.extend(self.schemas.values().cloned().map(Part::Schema));
        parts.extend(
            self.subjects
                .iter()
                .map(|(name, it)| Part::Subject(Arc::clone(name), it.clone())),
        );
        parts
    }

    pub(super) fn load(&mut self, part: Part) {
        match part {
            Part::Head {
                settings,
                revision,
                counter,
            } => (self.global, self.revision, self.ids.counter) = (settings, revision, counter),
            Part::Used(first, last) => _ = self.ids.used.insert(first, last),
            Part::Retired(id, fingerprint) => self.ids.retire(id, fingerprint),
            Part::Schema(stored) => self.add_schema(stored),
            Part::Subject(
                name,
                Subject {
                    versions,
                    settings,
                    revision,
                },
            ) => {
                versions
                    .into_iter()
                    .for_each(|it| self.add_version(&name, it));
                let subject = self.subject_mut(&name);
                (subject.settings, subject.revision) = (settings, revision);
            }
        }
    }
}

pub(super) fn schema_bytes(definition: &Definition) -> usize {
    let references = definition
        .references
        .iter()
        .map(|it| REFERENCE_BYTES + it.name.len() + 2 * it.subject.len());
    let annexes = definition
        .metadata
        .iter()
        .chain(&definition.rule_set)
        .map(|it| ANNEX_FACTOR * it.to_string().len());
    SCHEMA_BYTES + definition.text.len() + references.chain(annexes).sum::<usize>()
}
