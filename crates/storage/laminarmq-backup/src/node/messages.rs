//! The requests between the agents of a cluster. Each request and response is one [document](crate::format::document).

use crate::format::catalog::{LogChange, LogHead, Pack};
use crate::format::names::HistoryId;
use crate::format::point::{Period, Summary};
use laminarmq_core::shard::backup::{Bounds, ShardRequest};
use laminarmq_replica::{GroupId, LogIndex, Offset};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// Returns a `ShardAnswer` for each shard.
    Shards(ShardRequest),
    /// Replaces the upload in progress, if this process has taken part in the round. Returns nothing.
    Upload(Upload),
    /// Returns the [`Progress`] of an upload, with what was [`Uploaded`].
    AwaitUpload { round: u64 },
    /// Returns whether the node is short of disk space.
    Announce(Announcement),
    /// Asks the leader of the metadata for a round. Returns a [`Ticket`].
    Demand,
    /// Returns the [`Progress`] of that round, with its [`Summary`].
    AwaitPoint(Ticket),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Progress<T> {
    Running,
    Ended(Result<T, String>),
    /// The node has restarted, or has another task now.
    Unknown,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Ticket {
    pub process: u64,
    pub number: u64,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Upload {
    pub(super) round: u64,
    pub(super) history: HistoryId,
    pub(super) point: u64,
    pub(super) time_ms: i64,
    pub(super) orders: Vec<Order>,
}

/// Brings the backup of one log up to its bounds.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Order {
    pub(super) group: GroupId,
    pub(super) bounds: Bounds,
    /// What the backup has, if the log may continue that.
    pub(super) known: Option<LogHead>,
    /// What to try first.
    pub(super) method: Method,
    /// Where runs that replace the tail would begin. `None`: the replica has compacted such entries.
    pub(super) rewrite_from: Option<LogIndex>,
    /// Whether a first part of it is of any use.
    pub(super) is_divisible: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Method {
    /// Adds the new entries.
    Append,
    /// Writes them and the tail as runs.
    Rewrite,
    /// Copies the whole log.
    Base,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Uploaded {
    pub(super) logs: BTreeMap<GroupId, LogChange>,
    pub(super) packs: Vec<Pack>,
    /// The first log that could not be read, and why.
    pub(super) failure: Option<(GroupId, String)>,
}

/// The leader sends it to all nodes after each round.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Announcement {
    pub(super) status: Status,
    /// The ends of all logs in the new point, if there is one.
    pub(super) ends: Option<BTreeMap<GroupId, (LogIndex, Offset)>>,
    /// Whether any node is. Only leaders trim, also for the disks of their followers.
    pub(super) is_short_of_space: bool,
}

/// The state of the backup, as a node has last heard it. It is empty after a start.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    pub history: Option<HistoryId>,
    pub last_point: Option<Summary>,
    /// The time of the last complete point, in milliseconds since 1970.
    pub last_complete_ms: Option<i64>,
    /// Why the last round has written no point, or a partial one. It may name a topic.
    pub error: Option<String>,
    /// Since when all rounds have ended so, in milliseconds since 1970.
    pub failing_since_ms: Option<i64>,
    /// Whether the last point is partial only because the time for its uploads was over.
    pub is_catching_up: bool,
    /// The error of the last expiry, which includes missing objects.
    pub upkeep_error: Option<String>,
    /// The last period in which records were deleted that no point has.
    pub unprotected: Option<Period>,
}
