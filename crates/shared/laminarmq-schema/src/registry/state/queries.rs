//! What requests and plans read from the state.

use std::ops::Bound;
use std::sync::Arc;

use super::{Deleted, ID_BYTES, Registry, Stored, Version, Which, unknown_reference};
use crate::registry::command::Deletion;
use crate::registry::error::Error;
use crate::registry::settings::Settings;
use crate::{Definition, Fingerprint, SchemaId, Source};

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
        self.named(id).next().ok_or(Error::UnknownId(id))
    }

    /// After an import, several ids can have one GUID.
    fn named(&self, id: SchemaId) -> impl Iterator<Item = &Stored> {
        let (number, guid) = match id {
            SchemaId::Number(id) => (Some(id), None),
            SchemaId::Guid(guid) => (None, Some(guid)),
        };
        number
            .and_then(|id| self.schemas.get(&id))
            .into_iter()
            .chain(guid.into_iter().flat_map(|guid| self.with_key(guid)))
    }

    fn with_key(&self, key: Fingerprint) -> impl Iterator<Item = &Stored> {
        self.keys
            .range((key, 0)..=(key, u32::MAX))
            .filter_map(|(_, id)| self.schemas.get(id))
    }

    pub(in crate::registry) fn all_versions(&self, subject: &str) -> &[Version] {
        self.subjects
            .get(subject)
            .map_or(&[], |subject| &subject.versions)
    }

    pub(in crate::registry) fn versions_if_any(
        &self,
        subject: &str,
        deleted: Deleted,
    ) -> impl DoubleEndedIterator<Item = Version> + use<'_> {
        self.all_versions(subject)
            .iter()
            .copied()
            .filter(move |version| deleted.admits(version.is_deleted))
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
                .filter(|version| deleted.admits(version.is_deleted)),
        };
        found.ok_or(Error::UnknownVersion(which))
    }

    pub(in crate::registry) fn numbered(&self, subject: &str, number: i32) -> Option<Version> {
        let versions = self.all_versions(subject);
        versions
            .binary_search_by_key(&number, |version| version.number)
            .ok()
            .map(|at| versions[at])
    }

    /// The newest version of a subject that has this schema.
    pub(in crate::registry) fn find(
        &self,
        subject: &str,
        fingerprint: Fingerprint,
        deleted: Deleted,
    ) -> Option<Version> {
        self.with_key(fingerprint)
            .filter(|stored| stored.fingerprint == fingerprint)
            .flat_map(|stored| self.uses_in(stored.id, subject))
            .filter(|version| deleted.admits(version.is_deleted))
            .max_by_key(|version| version.number)
    }

    /// The versions of a subject with their schemas, the newest first.
    pub(in crate::registry) fn history(
        &self,
        subject: &str,
        deleted: Deleted,
    ) -> impl Iterator<Item = (Version, Stored)> + use<'_> {
        self.versions_if_any(subject, deleted)
            .rev()
            .filter_map(|version| Some((version, self.schemas.get(&version.id)?.clone())))
    }

    /// The newest version whose metadata has all of these names and values.
    pub fn with_properties(
        &self,
        subject: &str,
        properties: &[(&str, &str)],
        deleted: Deleted,
    ) -> Result<Version, Error> {
        self.check_subject(subject, deleted)?;
        let has_all = |definition: &Definition| {
            definition.metadata.is_some()
                && properties
                    .iter()
                    .all(|(name, value)| definition.property(name).as_deref() == Some(value))
        };
        self.history(subject, deleted)
            .find(|(_, stored)| has_all(&stored.definition))
            .map(|(version, _)| version)
            .ok_or(Error::UnknownSchema)
    }

    /// The subject that serves the requests for this one. Its own alias does not count.
    pub fn alias(&self, subject: &str) -> Option<&str> {
        self.subjects
            .get(subject)?
            .settings
            .extended
            .as_ref()?
            .alias
            .as_deref()
    }

    /// The highest id that was assigned, skipped or reserved.
    pub fn max_id(&self) -> u32 {
        self.ids.last()
    }

    pub(in crate::registry) fn id_of(&self, fingerprint: Fingerprint) -> Option<u32> {
        self.with_key(fingerprint)
            .find(|stored| stored.fingerprint == fingerprint)
            .map(|stored| stored.id)
    }

    fn uses_in(&self, id: u32, subject: &str) -> impl Iterator<Item = Version> {
        let name = self.subjects.get_key_value(subject).map(|(name, _)| name);
        let uses = name.into_iter().flat_map(move |name| {
            self.uses
                .range((id, Arc::clone(name), 0)..=(id, Arc::clone(name), i32::MAX))
        });
        uses.filter_map(|(_, subject, number)| self.numbered(subject, *number))
    }

    /// Whether a version of the subject that is not deleted has this id.
    pub fn has(&self, subject: &str, id: SchemaId) -> bool {
        let subject = self.alias(subject).unwrap_or(subject);
        self.named(id)
            .flat_map(|stored| self.uses_in(stored.id, subject))
            .any(|version| !version.is_deleted)
    }

    /// The subjects and versions that have this id.
    pub fn uses(&self, id: u32, deleted: Deleted) -> impl Iterator<Item = (&str, i32)> {
        let all = self
            .uses
            .range((id, Arc::default(), 0)..)
            .take_while(move |(used, ..)| *used == id)
            .map(|(_, subject, number)| (&**subject, *number));
        all.filter(move |(subject, number)| {
            self.numbered(subject, *number)
                .is_some_and(|version| deleted.admits(version.is_deleted))
        })
    }

    /// The ids of the schemas that refer to a version.
    pub fn referrers(&self, subject: &str, version: i32) -> impl Iterator<Item = u32> {
        self.referrers
            .range((subject.to_owned(), version, 0)..=(subject.to_owned(), version, u32::MAX))
            .map(|(_, _, id)| *id)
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
            .take_while(move |(name, _)| name.starts_with(prefix));
        all.filter(move |(_, subject)| {
            !subject.versions.is_empty()
                && deleted.admits(
                    subject
                        .versions
                        .iter()
                        .rev()
                        .all(|version| version.is_deleted),
                )
        })
        .map(|(name, _)| &**name)
    }

    /// Those that a subject, or else the registry, sets itself.
    pub fn own_settings(&self, subject: Option<&str>) -> Settings {
        let Some(name) = subject else {
            return self.global.clone();
        };
        self.subjects
            .get(name)
            .map(|subject| subject.settings.clone())
            .unwrap_or_default()
    }

    pub fn settings(&self, subject: Option<&str>) -> Settings {
        self.own_settings(subject).or(&self.global)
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
    pub(in crate::registry) fn check_unreferenced(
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
            .flat_map(|number| self.referrers(subject, *number))
            .find(stays)
            .map_or(Ok(()), |id| Err(Error::Referenced(id)))
    }

    /// The versions that a deletion affects.
    pub(in crate::registry) fn deleted_by(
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
            .map(|version| version.number)
            .filter(|number| version.is_none_or(|only| *number == only))
            .collect()
    }

    /// The id that a schema gets.
    pub(in crate::registry) fn id_for(
        &self,
        fingerprint: Fingerprint,
        imported: Option<u32>,
    ) -> Result<u32, Error> {
        let Some(id) = imported else {
            return self
                .id_of(fingerprint)
                .or(self.ids.next())
                .ok_or(Error::NotPermitted(
                    "the highest id is in use, so only imports are possible",
                ));
        };
        let fits = self.schemas.get(&id).map_or_else(
            || self.ids.is_free_for(id, fingerprint),
            |stored| stored.fingerprint == fingerprint,
        );
        fits.then_some(id).ok_or(Error::IdInUse(id))
    }
}
