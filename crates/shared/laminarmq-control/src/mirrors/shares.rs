//! The state of the share groups in a partition, as a mirror copies it. Only brokers decode its jobs.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Range;

/// Bytes in a format of the log. Equal contents have equal bytes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Encoded(String);

impl Encoded {
    pub fn of(bytes: &[u8]) -> Self {
        Self(STANDARD.encode(bytes))
    }

    pub fn bytes(&self) -> Option<Vec<u8>> {
        STANDARD.decode(&self.0).ok()
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ShareState {
    /// That of the leader. The indexes of entries hold only in this term.
    pub term: u32,
    /// The offset after the last record.
    pub end: u64,
    /// By share group.
    pub ledgers: BTreeMap<String, LedgerState>,
    /// The number of ids that the partition remembers.
    pub id_count: u64,
    /// The offset after the newest job with an id.
    pub ids_end: u64,
    /// It grows when the job of such an id is removed, or the id is freed.
    pub id_removals: u64,
    /// Empty without details.
    pub ids: Encoded,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LedgerState {
    /// The index of the entry of its last change.
    pub updated: u64,
    /// The number of offsets that are no unfinished jobs, up to the last one that was taken up or cancelled.
    pub finished: u64,
    /// The sum for the unfinished jobs.
    pub deliveries: u64,
    /// Whether a worker holds a job, or waits for one.
    pub has_workers: bool,
    /// All but the timetables and the endings. Empty without details.
    pub jobs: Encoded,
    /// How its recent jobs have ended. Empty without details.
    pub endings: Encoded,
    /// By the index of the entry that lists their jobs.
    pub timetables: Vec<(u64, TimetableSummary)>,
}

/// The jobs of a timetable are the last ones of its list. Times are milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TimetableSummary {
    pub first_offset: u64,
    pub end_offset: u64,
    pub remaining: u32,
    pub first_due_ms: i64,
    pub last_due_ms: i64,
}

/// The change of a ledger has no effect unless the partition has the `expected` state.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ShareChange {
    /// Stores the list of a timetable.
    Timetable(Encoded),
    Ledger {
        group: String,
        /// [`LedgerState::updated`].
        expected: Option<u64>,
        /// `None` removes the ledger.
        jobs: Option<Encoded>,
        endings: Encoded,
        /// By the index of an entry of the target.
        timetables: Vec<(u64, TimetableSummary)>,
    },
    Ids {
        /// [`ShareState::ids_end`]. Version 0.5.0 cannot decode a change without it, but does not use it.
        #[serde(default)]
        expected: u64,
        ids: Encoded,
        /// The offsets of which `ids` has all ids. The target drops the others that it has taken from those records.
        compared: Range<u64>,
    },
}
