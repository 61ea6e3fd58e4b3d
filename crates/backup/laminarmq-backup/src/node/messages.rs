//! The requests between the agents of a cluster. Each request and response is one [document](crate::format::document).
//!
//! Errors travel as texts for the operator.

use crate::format::catalog::{LogChange, LogHead, Pack};
use crate::format::names::HistoryId;
use crate::format::point::{Period, Summary};
use crate::history::others::OtherHistory;
use crate::store::StoreError;
use laminarmq_replica::{GroupId, LogIndex, Offset};
use laminarmq_types::backup::{Bounds, ShardRequest};
use laminarmq_types::ids::NodeId;
use laminarmq_types::tiering::{SecuredTier, TierCheck, TierReport};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) type Reports = BTreeMap<GroupId, TierReport>;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Returns a `ShardAnswer` for each shard.
    Shards(ShardRequest),
    /// Replaces the upload in progress, if this process has taken part in the round. Returns nothing.
    Upload(Upload),
    /// Replaces the upload in progress by that of the tiers. Returns nothing.
    UploadTiers(Upload),
    /// Returns the [`Progress`] of an upload, with what was [`Uploaded`].
    AwaitUpload { round: u64 },
    /// Returns whether the node is short of disk space.
    Announce(Box<Announcement>),
    /// Asks the leader of the metadata for a round. Returns a [`Ticket`].
    Demand,
    /// Returns the [`Progress`] of that round, with its [`Summary`].
    AwaitPoint(Ticket),
    /// Asks the leader of the metadata for a run of the maintenance. Returns nothing.
    CheckTiers,
    /// The result of such a run, which must not wait for the end of a round. Returns nothing.
    AnnounceTierCheck(TierCheck),
    /// As [`Self::Demand`], for a round that is as short as possible.
    DemandBeforeDeletion,
    /// Tells the leader of the metadata that a nearly full disk waits for the next point. Returns nothing.
    ReportShortage,
    /// Ends the upload of this round after the writes in progress. Returns nothing.
    EndSlice { round: u64 },
    /// Returns whether the store responds to the node.
    ProbeStore,
    /// Says whether the sender is cut off from the store. Returns nothing.
    AnnounceReach { node: NodeId, is_cut_off: bool },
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
pub(crate) struct Upload {
    pub(crate) round: u64,
    pub(crate) history: HistoryId,
    pub(crate) point: u64,
    pub(crate) time_ms: i64,
    pub(crate) orders: Vec<Order>,
    /// Whether a command waits for the point. Its operator may have added space, so no needed upload is postponed.
    pub(crate) is_demanded: bool,
    /// Set for the upload of the tiers, which has no orders: those of the last point.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) tiers: Option<BTreeMap<GroupId, SecuredTier>>,
}

/// Brings the backup of one log up to its bounds.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Order {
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
pub(crate) struct Uploaded {
    pub(crate) logs: BTreeMap<GroupId, LogChange>,
    pub(crate) packs: Vec<Pack>,
    /// The first log that is incomplete because of an error, and that error.
    pub(crate) failure: Option<(GroupId, String)>,
    /// It has ended the upload. The other fields have what was stored before.
    pub(crate) store_error: Option<StoreError>,
    /// The tiers that have taken all records that they should.
    pub(crate) current_tiers: BTreeSet<GroupId>,
    /// Those that would have taken more if the upload had continued.
    pub(crate) growing_tiers: BTreeSet<GroupId>,
    /// Why the retention of a tier has failed.
    pub(crate) retention_error: Option<String>,
    /// Set for the upload of the tiers if the store responds to this node, but lacks the history or rejects it. `store_error` says which.
    pub(crate) lacks_history: bool,
}

/// The leader sends it to all nodes after each round.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Announcement {
    pub(super) status: Status,
    /// The ends of all logs in the new point, if there is one.
    pub(super) ends: Option<BTreeMap<GroupId, (LogIndex, Offset)>>,
    /// Its tiers.
    pub(super) tiers: BTreeMap<GroupId, SecuredTier>,
    /// The logs that lack entries in it.
    pub(super) incomplete: BTreeSet<GroupId>,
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
    /// Why the last round has written no point, or a partial one.
    pub error: Option<String>,
    pub error_subject: ErrorSubject,
    /// Since when all rounds have ended so, in milliseconds since 1970.
    pub failing_since_ms: Option<i64>,
    /// Whether the last point is partial only because the time for its uploads was over, and the backlog shrinks.
    pub is_catching_up: bool,
    /// The error of the last maintenance, which includes missing objects and damaged points.
    #[serde(rename = "upkeep_error")]
    pub maintenance_error: Option<String>,
    /// Points that lack an object, and that cannot be pruned because intact ones build on them.
    pub superseded_damage: Option<String>,
    /// The size of the history, as of the last maintenance and the uploads since.
    pub stored_bytes: Option<u64>,
    /// The last period in which records were deleted that no point has.
    pub unprotected: Option<Period>,
    pub tier_check: TierCheck,
    /// As of the last maintenance.
    pub other_histories: Vec<OtherHistory>,
}

/// What an error reveals, and so who may see it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ErrorSubject {
    /// It names no topic.
    Cluster,
    Topic(String),
    /// It may name any topic.
    #[default]
    Unknown,
}
