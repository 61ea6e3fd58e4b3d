//! The requests about the continuous backup, and what nodes report of it. Times are milliseconds since 1970.

mod health;

use serde::{Deserialize, Serialize};
use std::fmt;

pub use laminarmq_types::retention::EXPIRY_SUSPENDED;

/// Any node serves them.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum BackupRequest {
    /// Asks for a restore point. Returns a [`PointTicket`].
    Point,
    /// Returns the [`PointProgress`], within seconds.
    AwaitPoint(PointTicket),
    /// Begins a new history, unless the current one is another than `previous`. Returns the id of the current one.
    Restart {
        previous: Option<String>,
        /// The store is lost, so the request fails while any topic is tiered.
        without_tiers: bool,
    },
    /// Confirms that the cluster is meant to have no backup. Returns the location of the one that it had, if any.
    End,
    /// Returns the names of the topics whose expiry can be resumed, as far as the caller may describe them. It needs no backup.
    SuspendedTopics,
    /// Returns the names of the topics that have lost records without a point on this node lately, as far as the caller may describe them.
    MissedPoints { within_ms: u64 },
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct PointTicket {
    pub process: u64,
    pub number: u64,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum PointProgress {
    Running,
    Complete {
        history: Option<String>,
        point: PointView,
    },
    /// The point is partial, because the time for its uploads was over. The next one continues them.
    CatchingUp(PointView),
    /// Why there is no point, or a partial one.
    Failed(String),
    /// The leader has changed, and the request must be repeated.
    Forgotten,
}

/// Also the form of a point in the output of `--json`.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct PointView {
    #[serde(rename = "point")]
    pub number: u64,
    pub time_ms: i64,
    pub bytes: u64,
    #[serde(rename = "complete")]
    pub is_complete: bool,
}

/// The backup, as one node knows it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct BackupReport {
    pub settings: BackupSettings,
    /// Whether the node leads the metadata. The others know only what they have heard since their start.
    pub is_leader: bool,
    /// Always false. Version 0.5.0 cannot decode a report without it.
    #[serde(default)]
    pub awaits_upgrade: bool,
    /// For how long the node has run.
    pub uptime_ms: u64,
    pub history: Option<String>,
    pub last_point: Option<PointView>,
    /// The age of the last complete point.
    pub age_ms: Option<u64>,
    /// Why the last round has written no complete point.
    pub error: Option<String>,
    /// For how long all rounds have ended so.
    pub failing_ms: u64,
    /// The size of the history in the store. It is measured with each expiry.
    pub stored_bytes: Option<u64>,
    /// The size of the tiers of the partitions that the node leads. The size of a point leaves them out.
    pub tier_bytes: u64,
    /// The error of the last expiry, or the missing or damaged object that it reported.
    pub upkeep_error: Option<String>,
    /// Points that lack an object, and that cannot be pruned because intact ones build on them.
    pub superseded_damage: Option<String>,
    /// The start and the end of the last period in which records were deleted that no point has.
    pub unprotected: Option<(i64, i64)>,
    /// Those with `backup.enable=false`.
    pub excluded: TopicSample,
    /// Whether the node cannot reach the store, although another one can.
    pub is_cut_off: bool,
    /// Whether the store responds, and has shown that it may lack objects.
    pub has_sign_of_loss: bool,
    pub other_histories: Vec<OtherHistory>,
}

/// A history in the same location that the cluster does not write. Also its form in the output of `--json`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct OtherHistory {
    pub id: String,
    pub bytes: u64,
    /// Whether some history still needs objects of its tiers.
    #[serde(rename = "borrowed")]
    pub is_borrowed: bool,
}

/// They must be equal on all nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSettings {
    pub location: String,
    /// It is no secret: each object has it.
    pub key_id: Option<u64>,
    pub interval_ms: u64,
    pub retention_ms: Option<u64>,
}

/// What restores have left for the operator to do.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct RestoredTopics {
    pub unfinished: TopicSample,
    /// The other ones with `expiry.suspended`.
    pub suspended: TopicSample,
}

/// A number of topics, and the first names that the caller may describe.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct TopicSample {
    pub count: usize,
    pub names: Vec<String>,
}

impl fmt::Display for TopicSample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = self.names.join(", ");
        match self.count.saturating_sub(self.names.len()) {
            0 => f.write_str(&names),
            all if names.is_empty() => write!(f, "{all} that this user may not describe"),
            more => write!(f, "{names}, {more} more"),
        }
    }
}
