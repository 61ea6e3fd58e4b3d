//! Applies commands. The effect of a stored command must be the same in all versions.

use std::sync::Arc;

use super::{
    Deleted, Registry, SUBJECT_BYTES, Stored, Subject, VERSION_BYTES, Version, schema_bytes,
    settings_bytes,
};
use crate::registry::command::{Applied, Change, Command, Deletion};
use crate::registry::settings::Settings;

impl Registry {
    /// `None`: the command is stale, and has no effect.
    pub(in crate::registry) fn apply(&mut self, offset: i64, command: Command) -> Option<Applied> {
        self.ids.enter(&command.cluster);
        let is_stale = self.revision_for(&command.change) > command.seen;
        let (subject, applied) = match command.change {
            Change::SkipIds { count } => {
                self.ids.skip(count);
                return None;
            }
            _ if is_stale => return None,
            Change::ReserveIds { last } => {
                self.ids.reserve(last);
                (None, Applied::Reserved)
            }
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
                (Some(subject), Applied::Registered { id, version })
            }
            Change::Delete {
                subject,
                version,
                deletion,
            } => {
                let numbers = self.delete(&subject, version, deletion)?;
                (Some(subject), Applied::Deleted(numbers))
            }
            Change::Configure { subject, settings } => {
                let before = self.replace_settings(subject.as_deref(), settings);
                (subject, Applied::Configured { before })
            }
        };
        self.mark_changed(subject.as_deref(), offset + 1);
        Some(applied)
    }

    /// The offset after the last change of anything that the plan of this change has read.
    fn revision_for(&self, change: &Change) -> i64 {
        let read = match change {
            Change::Register {
                subject,
                definition,
                ..
            } => {
                let referred = definition
                    .references
                    .iter()
                    .map(|reference| &reference.subject);
                referred.chain([subject]).collect()
            }
            Change::Delete { subject, .. } => vec![subject],
            Change::Configure { subject, .. } => Vec::from_iter(subject),
            Change::SkipIds { .. } | Change::ReserveIds { .. } => Vec::new(),
        };
        read.into_iter()
            .filter_map(|name| self.subjects.get(name.as_str()))
            .map(|subject| subject.revision)
            .fold(self.revision, i64::max)
    }

    /// Returns the settings before.
    pub(super) fn replace_settings(
        &mut self,
        subject: Option<&str>,
        settings: Settings,
    ) -> Settings {
        self.bytes += settings_bytes(&settings);
        let own = match subject {
            Some(name) => &mut self.subject_mut(name).settings,
            None => &mut self.global,
        };
        let before = std::mem::replace(own, settings);
        self.bytes -= settings_bytes(&before);
        before
    }

    /// A subject that has nothing left is removed. Its revision then passes to the registry.
    fn mark_changed(&mut self, name: Option<&str>, revision: i64) {
        match name.and_then(|name| self.subjects.get_mut(name)) {
            Some(subject)
                if !subject.versions.is_empty() || subject.settings != Settings::default() =>
            {
                subject.revision = revision;
            }
            _ => {
                self.bytes -= name
                    .and_then(|name| self.subjects.remove_entry(name))
                    .map_or(0, |(name, _)| SUBJECT_BYTES + name.len());
                self.revision = revision;
            }
        }
    }

    pub(super) fn subject_mut(&mut self, name: &str) -> &mut Subject {
        self.subjects.entry(name.into()).or_insert_with(|| {
            self.bytes += SUBJECT_BYTES + name.len();
            Subject::default()
        })
    }

    pub(super) fn add_schema(&mut self, stored: Stored) {
        if !self.schemas.contains_key(&stored.id) {
            self.bytes += schema_bytes(&stored.definition);
            self.keys
                .extend([(stored.fingerprint, stored.id), (stored.guid, stored.id)]);
            self.referrers.extend(
                stored
                    .definition
                    .references
                    .iter()
                    .map(|reference| (reference.subject.clone(), reference.version, stored.id)),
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
        for reference in &stored.definition.references {
            self.referrers
                .remove(&(reference.subject.clone(), reference.version, id));
        }
        self.ids.retire(id, stored.fingerprint);
    }

    pub(super) fn add_version(&mut self, subject: &str, version: Version) {
        let versions = &mut self.subject_mut(subject).versions;
        if let Err(at) = versions.binary_search_by_key(&version.number, |other| other.number) {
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
        let subject = self.subjects.get_mut(name)?;
        let is_affected = |version: &Version| numbers.binary_search(&version.number).is_ok();

        subject
            .versions
            .iter_mut()
            .for_each(|version| version.is_deleted |= is_affected(version));
        for removed in Vec::from_iter(subject.versions.extract_if(.., |version| {
            deletion == Deletion::Permanent && is_affected(version)
        })) {
            self.bytes -= VERSION_BYTES;
            self.uses.remove(&(removed.id, name.into(), removed.number));
            if self.uses(removed.id, Deleted::Include).next().is_none() {
                self.remove_schema(removed.id);
            }
        }
        if version.is_none() {
            self.replace_settings(Some(name), Settings::default());
        }
        Some(numbers)
    }
}
