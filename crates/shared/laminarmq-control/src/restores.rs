//! Requests about the restore of a topic from the backup. They need Alter on the cluster.

use crate::topic_parts::TopicPart;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum RestoreRequest {
    /// Creates the topic, unless its restore from that point is running, or has skipped groups. Returns the [`RestorePlan`].
    Start(NewRestore),
    /// Returns the [`RestoreProgress`] of the topic with this id, on all nodes that respond.
    Progress([u8; 16]),
    /// The same for the node that responds.
    NodeProgress([u8; 16]),
    /// As `NodeProgress`, after the node has ended its pause after a failure.
    NodeRetry([u8; 16]),
    /// Gives a skipped group its offsets, in place of those that it has committed since. Returns the [`RestoreProgress`], which still
    /// names the group if that has failed.
    MoveGroup(GroupMove),
    /// As `NodeProgress`, after the node has removed the group from the skipped ones.
    NodeMoved(GroupMove),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct GroupMove {
    pub topic_id: [u8; 16],
    pub group: String,
}

/// A topic in a restore point.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedTopic {
    pub history: u64,
    pub point: u64,
    pub name: String,
}

/// A topic of dead letters that is restored with its queue.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RestoredLetters {
    pub topic: String,
    pub topic_id: [u8; 16],
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NewRestore {
    /// Its name in the backup.
    pub source: String,
    pub target: String,
    /// `None`: that of the cluster.
    pub history: Option<u64>,
    pub point: Option<u64>,
    pub at_ms: Option<i64>,
    pub allows_partial: bool,
    pub with_groups: bool,
    /// The parts without which the restore goes on, if it cannot restore them.
    #[serde(default)]
    pub without: Vec<TopicPart>,
    pub dry_run: bool,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct RestorePlan {
    pub topic_id: [u8; 16],
    /// Whether an earlier request has created the topic.
    pub continues: bool,
    /// Whether that restore has ended, and only skipped groups are left.
    pub is_complete: bool,
    pub history: String,
    pub point: u64,
    pub time_ms: i64,
    pub partitions: usize,
    /// Those that end before the time of a partial point.
    pub incomplete_partitions: usize,
    pub replicas: usize,
    /// About the size of one replica of each partition.
    pub bytes: u64,
    /// The size of the records that stay in the bucket, because they are in tiers.
    pub tier_bytes: u64,
    /// The number of versions that the schema registry gets.
    pub schemas: usize,
    /// They are complete when the queue is. The other fields do not count them.
    pub dead_letters: Vec<RestoredLetters>,
    /// What cannot be restored, and why.
    pub warnings: Vec<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct RestoreProgress {
    /// Whether the topic takes records.
    pub is_complete: bool,
    /// The partitions that have all their records.
    pub copied: BTreeSet<usize>,
    /// The size of the leaders' logs.
    pub bytes: u64,
    /// Why a node has paused.
    pub failure: Option<String>,
    /// Some or all of the groups that did not get their offsets, with the reasons.
    pub skipped_groups: BTreeMap<String, String>,
    /// Where the offsets of the skipped groups are.
    pub groups_source: Option<SavedTopic>,
}
