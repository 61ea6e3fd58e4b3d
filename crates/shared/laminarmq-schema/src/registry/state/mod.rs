//! The state of the registry: a function of the entries of its log.
//!
//! - Each version has its schema, and each schema has a version.
//! - The version that a schema refers to exists for as long as the schema does, so every id can be parsed.

mod changes;
mod parts;
mod queries;

pub(super) use parts::Part;

use super::error::Error;
use super::ids::Ids;
use super::settings::Settings;
use crate::{Definition, Fingerprint, Reference};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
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

impl fmt::Display for Which {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Latest => f.write_str("latest"),
            Self::Number(number) => number.fmt(f),
        }
    }
}

pub(super) fn unknown_reference(reference: &Reference) -> Error {
    Error::InvalidSchema(format!(
        "it refers to version {} of {:?}, which does not exist; register that first",
        reference.version, reference.subject
    ))
}

pub(super) fn schema_bytes(definition: &Definition) -> usize {
    let references = definition
        .references
        .iter()
        .map(|reference| REFERENCE_BYTES + reference.name.len() + 2 * reference.subject.len());
    let annexes = definition
        .metadata
        .iter()
        .chain(&definition.rule_set)
        .map(|annex| ANNEX_FACTOR * annex.to_string().len());
    SCHEMA_BYTES + definition.text.len() + references.chain(annexes).sum::<usize>()
}

pub(super) fn settings_bytes(settings: &Settings) -> usize {
    let Some(extended) = settings.extended.as_deref() else {
        return 0;
    };
    let names = extended
        .alias
        .iter()
        .chain(&extended.compatibility_group)
        .map(String::len);
    let annexes = extended
        .annexes()
        .map(|annex| ANNEX_FACTOR * annex.to_string().len());
    size_of_val(extended) + names.chain(annexes).sum::<usize>()
}
