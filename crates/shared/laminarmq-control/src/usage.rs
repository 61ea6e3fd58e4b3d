//! Asks a node for the sizes and rates of what it leads and coordinates.

use crate::losses::ConfigChange;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The responses leave out the topics and groups that the caller may not describe.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum UsageRequest {
    /// Returns a [`NodeUsage`].
    Node,
    /// Returns the sum of the [`LogUsage`] of each topic, by its name.
    Topics {
        first: String,
        last: String,
        search: String,
    },
    /// Returns the [`LogUsage`] of the partitions of a topic, by their numbers.
    Partitions(String),
    /// Returns the first [`GroupUsage`]s in the order of their names.
    Groups {
        after: Option<String>,
        search: String,
        limit: usize,
    },
    /// Returns the [`GroupUsage`]s of the groups that read a topic, with their lag in it.
    GroupsOfTopic(String),
    /// Returns the [`FreedSpace`] that these deletions would have on this node, by topic. It deletes nothing.
    FreedBy(Vec<Deletion>),
    /// Returns the [`Recording`] of a subject.
    Recording(HistorySubject, HistoryRange),
    /// Returns a [`GroupReport`].
    SortedGroups(GroupQuery),
    /// Returns the [`GroupStalls`] of a group that the node coordinates.
    Stalls(String),
    /// Returns the [`Resources`] of the node.
    Resources,
    /// Returns the first [`ReplicaUsage`]s of the node that match.
    Replicas(ReplicaQuery),
    /// Returns the [`ConfigLosses`](crate::losses::ConfigLosses) of the topics whose configs the caller may describe. It changes
    /// nothing.
    LostBy(ConfigChange),
    /// Returns the [`OffsetGaps`](crate::losses::OffsetGaps) of the partitions of a topic, by their numbers.
    Gaps(String),
    /// Returns the [`ReadPositions`] of the consumer groups that the node coordinates.
    ReadPositions,
}

/// How far some consumer groups have read the queues. Partitions are named by the ids of their Raft groups.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ReadPositions {
    /// The partitions of `__consumer_offsets` whose groups count.
    pub coordinated: Vec<u64>,
    /// For each partition of a queue, the first offset that one of those groups has not read; `u64::MAX` if none reads the queue.
    pub unread_from: BTreeMap<u64, u64>,
}

/// What a command is about to delete.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Deletion {
    Topic(String),
    Records {
        topic: String,
        partition: i32,
        /// The first offset that is kept.
        before: u64,
    },
}

/// What becomes of the space of deleted records, in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FreedSpace {
    /// They return to the file system.
    pub freed_bytes: u64,
    /// A hard link or another program holds their files.
    pub held_bytes: u64,
    /// They are in a segment whose deleted part is below the threshold for a rewrite.
    pub shared_bytes: u64,
    /// They share a segment with other records, and the disk has no room for a copy of those.
    pub waiting_bytes: u64,
    /// They share a segment with other records, which are not copied while a transaction is open.
    pub unstable_bytes: u64,
    /// The number of deleted offsets that are in a tier. Their objects stay until the restore points with them expire.
    pub remote_records: u64,
}

impl std::ops::AddAssign for FreedSpace {
    fn add_assign(&mut self, other: Self) {
        self.freed_bytes = self.freed_bytes.saturating_add(other.freed_bytes);
        self.held_bytes = self.held_bytes.saturating_add(other.held_bytes);
        self.shared_bytes = self.shared_bytes.saturating_add(other.shared_bytes);
        self.waiting_bytes = self.waiting_bytes.saturating_add(other.waiting_bytes);
        self.unstable_bytes = self.unstable_bytes.saturating_add(other.unstable_bytes);
        self.remote_records = self.remote_records.saturating_add(other.remote_records);
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NodeUsage {
    pub version: String,
    pub disk_free_bytes: u64,
    pub disk_total_bytes: u64,
    pub accepts_writes: bool,
    pub replicas: usize,
    pub leaders: usize,
}

/// Of partitions that the node leads.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct LogUsage {
    pub partitions: usize,
    /// The difference between the end offset and the start offset.
    pub records: u64,
    /// The size on the disk of the leader.
    pub bytes: u64,
    pub records_per_second: f64,
    /// The size of the tier. Its newest records may be on the disk too.
    pub remote_bytes: u64,
    /// The part of `records` that only the tier has.
    pub evicted_records: u64,
    /// The part of `remote_bytes` that these records have, by their share of the offsets of the tier.
    pub evicted_bytes: u64,
    /// The first offset on the disk of the leader. `None` in a sum.
    pub local_start_offset: Option<u64>,
}

impl LogUsage {
    /// The size of all records. Those that are both on the disk and in the tier count once.
    pub fn total_bytes(&self) -> u64 {
        // The evicted bytes are an estimate, and all records take at least as much as the tier.
        (self.bytes.saturating_add(self.evicted_bytes)).max(self.remote_bytes)
    }
}

impl std::ops::AddAssign for LogUsage {
    fn add_assign(&mut self, other: Self) {
        self.partitions = self.partitions.saturating_add(other.partitions);
        self.records = self.records.saturating_add(other.records);
        self.bytes = self.bytes.saturating_add(other.bytes);
        self.records_per_second += other.records_per_second;
        self.remote_bytes = self.remote_bytes.saturating_add(other.remote_bytes);
        self.evicted_records = self.evicted_records.saturating_add(other.evicted_records);
        self.evicted_bytes = self.evicted_bytes.saturating_add(other.evicted_bytes);
        self.local_start_offset = None;
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct GroupUsage {
    pub name: String,
    pub state: String,
    pub members: usize,
    /// `None` if an end offset is unknown.
    pub lag: Option<u64>,
    /// Also in the partitions without a committed offset.
    pub unread: Option<u64>,
    /// The longest [`StalledPartition::seconds`]. `None` if no partition is stalled.
    pub stalled_seconds: Option<u64>,
    /// See [`GroupStalls::is_complete`].
    pub is_progress_known: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct GroupReport {
    /// The first groups that match.
    pub groups: Vec<GroupUsage>,
    /// Whether the progress of all groups with a matching name is known, also of those that are left out.
    pub is_progress_known: bool,
}

impl From<Vec<GroupUsage>> for GroupReport {
    fn from(groups: Vec<GroupUsage>) -> Self {
        Self {
            is_progress_known: groups.iter().all(|group| group.is_progress_known),
            groups,
        }
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct GroupQuery {
    pub order: GroupOrder,
    /// The unread records and the name of the last group of the previous page.
    pub after: Option<(u64, String)>,
    pub search: String,
    /// Only groups that have been stalled for this long.
    pub stalled_seconds_min: Option<u64>,
    pub limit: usize,
}

impl GroupQuery {
    /// Keeps the first groups that follow the previous page and are stalled for long enough, in the order of the query.
    pub fn select(&self, groups: &mut Vec<GroupUsage>) {
        let order = self.order;
        let after = self.after.as_ref();
        let after = after.map(|(unread, name)| order.key(Some(*unread), name));
        groups.retain(|group| {
            after < Some(order.key(group.unread, &group.name))
                && group.stalled_seconds >= self.stalled_seconds_min
        });
        groups.sort_unstable_by(|one, other| {
            let key = order.key(one.unread, &one.name);
            key.cmp(&order.key(other.unread, &other.name))
        });
        groups.truncate(self.limit);
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupOrder {
    #[default]
    Name,
    /// The most unread records first. An unknown number counts as 0.
    Lag,
}

impl GroupOrder {
    /// The key by which groups are sorted.
    pub fn key(self, unread: Option<u64>, name: &str) -> (Reverse<u64>, &str) {
        let unread = unread.filter(|_| self == Self::Lag);
        (Reverse(unread.unwrap_or(0)), name)
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct GroupStalls {
    pub partitions: Vec<StalledPartition>,
    /// False if the coordinator does not watch all partitions in which the group has unread records.
    pub is_complete: bool,
}

/// A partition in which a group has had unread records and the same committed offset for some time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StalledPartition {
    pub topic: String,
    pub partition: i32,
    pub seconds: u64,
}

/// Each variant lists the [`Point::values`] by position. Later versions may append values. Rates are per second.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum HistorySubject {
    /// Records in, bytes in, bytes out, lag, used disk space, resident memory, connections.
    Node,
    /// Records in, bytes in, size.
    Topic(String),
    /// Ready, held, delayed and unfinished jobs.
    Queue(String),
    /// Unread records.
    Group(String),
}

/// A period that ends now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum HistoryRange {
    QuarterHour,
    Hour,
    SixHours,
    Day,
}

impl HistoryRange {
    pub const fn span_ms(self) -> i64 {
        let minutes = match self {
            Self::QuarterHour => 15,
            Self::Hour => 60,
            Self::SixHours => 6 * 60,
            Self::Day => 24 * 60,
        };
        minutes * 60_000
    }

    pub const fn resolution(self) -> Resolution {
        match self {
            Self::QuarterHour | Self::Hour => Resolution::Fine,
            Self::SixHours | Self::Day => Resolution::Coarse,
        }
    }
}

/// All nodes take their samples when the clock is a multiple of the interval, so that the samples can be added.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resolution {
    Fine,
    Coarse,
}

impl Resolution {
    pub const ALL: [Self; 2] = [Self::Fine, Self::Coarse];

    pub const fn interval_ms(self) -> i64 {
        match self {
            Self::Fine => 10_000,
            Self::Coarse => 240_000,
        }
    }
}

/// The samples that one node has of a subject.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Recording {
    /// The oldest first.
    pub points: Vec<Point>,
    /// Whether the node lacks the subject, and has had to leave out subjects of its kind.
    pub is_left_out: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Point {
    pub time_ms: i64,
    /// The part of the whole that the values cover, up to 1: of the partitions of a topic or a queue, or of the nodes.
    pub coverage: f64,
    /// `None` if a value is unknown.
    pub values: Vec<Option<f64>>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Resources {
    /// The setting `memory`.
    pub memory_bytes: u64,
    pub resident_bytes: Option<u64>,
    pub shares: Vec<MemoryShare>,
    pub connections: usize,
    pub connections_max: usize,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct MemoryShare {
    pub name: String,
    pub limit_bytes: u64,
    /// `None` if the node does not count it.
    pub used_bytes: Option<u64>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ReplicaQuery {
    /// The topic and the partition of the last replica of the previous page.
    pub after: Option<(String, i32)>,
    pub search: String,
    pub limit: usize,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ReplicaUsage {
    pub topic: String,
    pub partition: i32,
    pub leader: Option<i32>,
    pub is_in_sync: bool,
    /// Only the node of the replica knows it.
    pub bytes: Option<u64>,
}
