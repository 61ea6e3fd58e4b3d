//! The state as the parts of a checkpoint.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Registry, Stored, Subject};
use crate::Fingerprint;
use crate::registry::ids::Counter;
use crate::registry::settings::Settings;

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

impl Registry {
    pub(in crate::registry) fn parts(&self) -> Vec<Part> {
        let mut parts = vec![Part::Head {
            settings: self.global.clone(),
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
                .map(|(id, fingerprint)| Part::Retired(*id, *fingerprint)),
        );
        parts.extend(self.schemas.values().cloned().map(Part::Schema));
        parts.extend(
            self.subjects
                .iter()
                .map(|(name, subject)| Part::Subject(Arc::clone(name), subject.clone())),
        );
        parts
    }

    pub(in crate::registry) fn load(&mut self, part: Part) {
        match part {
            Part::Head {
                settings,
                revision,
                counter,
            } => {
                self.replace_settings(None, settings);
                self.revision = revision;
                self.ids.counter = counter;
            }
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
                    .for_each(|version| self.add_version(&name, version));
                self.replace_settings(Some(&name), settings);
                self.subject_mut(&name).revision = revision;
            }
        }
    }
}
