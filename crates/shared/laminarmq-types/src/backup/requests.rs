//! What a backup asks of a shard (`docs/adr/0042-backups.md`).

use crate::ids::NodeId;
use crate::tiering::{Eviction, SecuredTier, StoreState, TierCheck, TierReport};
use laminarmq_replica::{
    GroupId, LogIndex, LogStart, Membership, ReplicaId, Term, Tier, TierChange,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// A round is one attempt to note the ends of all logs. Its number is random.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ShardRequest {
    /// Delays the commands of these coordinators and the requests of all share groups, for at most a second.
    Pause {
        round: u64,
        coordinators: BTreeSet<GroupId>,
    },
    Resume {
        round: u64,
    },
    /// Returns the reports of those groups that the shard leads.
    Report {
        round: u64,
        groups: BTreeSet<GroupId>,
    },
    /// Returns the terms of all followers that may vote.
    Terms,
    /// Retention and compaction stop at these entries, and at the start of every other log.
    Hold(BTreeMap<GroupId, LogIndex>),
    /// Ends the holds.
    Release,
    /// Returns the tiers of these groups, and all others that have records.
    Tiers(BTreeSet<GroupId>),
    /// Has the leaders propose these changes, one after the other.
    ChangeTiers(Vec<(GroupId, TierChange)>),
    /// The last restore point has these tiers.
    SecureTiers(BTreeMap<GroupId, SecuredTier>),
    /// Suspends the evictions that this check does not allow. A node sends it only to its own shards.
    LimitEvictions(TierCheck),
    /// A node sends it only to its own shards.
    SetStore(StoreState),
    /// Has the leaders of these partitions evict records, to free space on this node.
    Evict(NodeId, Eviction, BTreeSet<GroupId>),
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ShardAnswer {
    pub reports: Vec<(GroupId, LeaderReport)>,
    pub terms: Vec<(GroupId, ReplicaId, Term)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tiers: Vec<(GroupId, TierReport)>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LeaderReport {
    pub bounds: Bounds,
    pub leader: ReplicaId,
    pub term: Term,
    pub members: Membership,
    /// Whether the pause of the round has lasted until now, and began in this leadership.
    pub is_paused: bool,
    pub has_share_groups: bool,
    /// Set if the partition has ever had a tier. The bounds then begin at its end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tier: Option<Arc<Tier>>,
}

/// The committed part of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bounds {
    pub start: LogStart,
    /// Where a log without all of these entries would start.
    pub end: LogStart,
    /// The end of the last compacted segment of this replica; 0 if it has none.
    pub compacted_end: LogIndex,
    /// The size of its segments.
    pub bytes: u64,
    /// A checkpoint that has the tier, without which a copy is of no use; 0 if the partition has never had one.
    pub tier_checkpoint: LogIndex,
}

/// A read of committed entries. It returns at least the first.
#[derive(Debug, Clone)]
pub struct Export {
    pub group: GroupId,
    pub entries: Range<LogIndex>,
    /// Compaction pauses until the last entry of a base is planned, or the holds change.
    pub is_for_base: bool,
}

#[derive(Debug)]
pub struct Exported<T> {
    pub entries: T,
    /// The term of the entry before them.
    pub prev_term: Term,
    pub rewrites: Rewrites,
}

/// What compaction has done since the partition was opened.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Rewrites {
    pub segments: u64,
    /// No entry from this one on has superseded a record.
    pub end: LogIndex,
}
