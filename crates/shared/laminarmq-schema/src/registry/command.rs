//! The entries of the log. Each is the value of a record, as JSON (`docs/formats/schema-log.md`).

use super::settings::Settings;
use super::state::Part;
use crate::limits::{RECOVERED_IDS, SKIPPED_ID_MS, SKIPPED_IDS_MAX};
use crate::{Definition, Fingerprint};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Entry {
    Command(Command),
    /// A part of the checkpoint with this token.
    Part {
        checkpoint: u64,
        part: Part,
    },
    /// All parts of a checkpoint are before it. They have the state of the entries before the offset `at`.
    End {
        checkpoint: u64,
        at: i64,
    },
}

impl Entry {
    pub fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("plain fields")
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// Its writer recognizes it by this.
    pub token: u64,
    /// It was planned with the entries before this offset.
    pub seen: i64,
    /// The id of the cluster, which changes with a recovery.
    pub cluster: String,
    pub change: Change,
}

impl Command {
    /// Skips ids after a restore, by a margin that grows with the clock, so that two restores of one backup differ.
    pub fn skip_ids(cluster: &str, wall_ms: i64) -> Self {
        let steps = (wall_ms.unsigned_abs() / SKIPPED_ID_MS) % u64::from(SKIPPED_IDS_MAX);
        let count = RECOVERED_IDS + u32::try_from(steps).expect("below the maximum");
        Self {
            token: 0,
            seen: 0,
            cluster: cluster.to_owned(),
            change: Change::SkipIds { count },
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    Register {
        subject: String,
        version: i32,
        /// Without it, the id of an equal schema, or else the next.
        id: Option<u32>,
        fingerprint: Fingerprint,
        /// From another registry. Without it, the fingerprint.
        guid: Option<Fingerprint>,
        definition: Arc<Definition>,
    },
    Delete {
        subject: String,
        /// Without it, all versions and the settings.
        version: Option<i32>,
        deletion: Deletion,
    },
    /// Replaces the settings of a subject, or of the registry.
    Configure {
        subject: Option<String>,
        settings: Settings,
    },
    /// Skips ids that may have been assigned before a restore. It is never stale, and has no result.
    SkipIds { count: u32 },
    /// Gives new schemas only ids above `last`, except in imports.
    ReserveIds { last: u32 },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Deletion {
    /// The schema can still be found by its id.
    Soft,
    Permanent,
}

/// The result of a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Applied {
    Registered { id: u32, version: i32 },
    Deleted(Vec<i32>),
    Configured { before: Settings },
    Reserved,
}

#[derive(Debug)]
pub enum Plan {
    /// There is nothing to change.
    Done(Applied),
    Append {
        seen: i64,
        change: Change,
    },
}
