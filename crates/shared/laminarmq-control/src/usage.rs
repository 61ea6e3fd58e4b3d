//! Asks a node for the sizes and rates of what it leads and coordinates. Nodes know it from feature level 11.

use laminarmq_core::features::Feature;
pub use laminarmq_core::groups::read_position;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The first feature level whose nodes know [`UsageRequest::FreedBy`].
pub const FREED_SPACE_LEVEL: i16 = Feature::Detours.level().0.cast_signed();

/// The first feature level with tiered topics.
pub const TIERING_LEVEL: i16 = Feature::Tiering.level().0.cast_signed();

/// The responses leave out the topics and groups that the caller may not describe.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum UsageRequest {
    /// Returns a [`NodeUsage`].
    Node,
    /// Returns the [`Sample`]s of the last hour.
    History,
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
    /// Returns the lag of a group in the last hour, by the time of the sample.
    GroupHistory(String),
    /// Returns the [`GroupUsage`]s of the groups that read a topic, with their lag in it. From level 15.
    GroupsOfTopic(String),
    /// Returns the [`FreedSpace`] that these deletions would have on this node, by topic. It deletes nothing. From level 20.
    FreedBy(Vec<Deletion>),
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
    #[serde(default)]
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

/// Rates are per second, in the interval before `time_ms`.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Sample {
    pub time_ms: i64,
    pub records_in: f64,
    pub bytes_in: f64,
    pub bytes_out: f64,
    pub lag: u64,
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
    #[serde(default)]
    pub remote_bytes: u64,
    /// The part of `records` that only the tier has.
    #[serde(default)]
    pub evicted_records: u64,
    /// The first offset on the disk of the leader. `None` in a sum, and from earlier versions.
    #[serde(default)]
    pub local_start_offset: Option<u64>,
}

impl std::ops::AddAssign for LogUsage {
    fn add_assign(&mut self, other: Self) {
        self.partitions = self.partitions.saturating_add(other.partitions);
        self.records = self.records.saturating_add(other.records);
        self.bytes = self.bytes.saturating_add(other.bytes);
        self.records_per_second += other.records_per_second;
        self.remote_bytes = self.remote_bytes.saturating_add(other.remote_bytes);
        self.evicted_records = self.evicted_records.saturating_add(other.evicted_records);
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
    /// Also in the partitions without a committed offset. Missing in the responses of earlier versions.
    #[serde(default)]
    pub unread: Option<u64>,
}

/// Lag by milliseconds since 1970.
pub type LagHistory = BTreeMap<i64, u64>;
