//! What a backup needs from its node.

use crate::format::catalog::TopicLogs;
use bytes::Bytes;
use futures_util::future::{BoxFuture, Either, select};
use laminarmq::{LogEnv, Record};
use laminarmq_replica::{AbortedTransaction, FetchError, FetchPlan, GroupId, Offset, Payload};
use laminarmq_types::ShardError;
use laminarmq_types::backup::{
    BackupClaims, BackupCommand, Export, Exported, ShardAnswer, ShardRequest, TopicLayout,
};
use laminarmq_types::ids::NodeId;
use laminarmq_types::retention::Retention;
use laminarmq_types::time::Now;
use laminarmq_types::transactions::SavedDecisions;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug, Clone)]
pub struct Config {
    /// The URL of the store, without secrets. Another one begins a new history.
    pub location: String,
    pub cluster_id: String,
    pub interval: Duration,
    /// `None`: the cluster deletes nothing.
    pub retention: Option<Duration>,
    /// The largest block, from 64 to [`BLOCK_BYTES_MAX`](crate::limits::BLOCK_BYTES_MAX); a slow link gets smaller ones. An upload has `2 + concurrent_writes` buffers of this size.
    pub block_bytes: usize,
    pub concurrent_writes: usize,
    /// Entries move from packs to runs after this time, usually a day. Compacted logs get a new base after seven times that.
    pub tail_age: Duration,
    /// A longer upload ends with a partial point, so that a failure does not undo it. Usually ten minutes.
    pub upload_time: Duration,
}

#[derive(Debug, thiserror::Error)]
pub enum AttachmentError {
    #[error("{0}")]
    Unreadable(String),
    #[error(
        "the cluster has users or keys, so its backup must be encrypted; add --backup-key-file"
    )]
    NeedsKey,
}

/// See [`Catalog::attachments`](crate::Catalog::attachments).
pub type AttachedFiles = BTreeMap<String, String>;

/// The data directory's file system, in bytes.
#[derive(Debug, Clone, Copy)]
pub struct FreeSpace {
    /// Zero while the node rejects records for lack of space.
    pub free: u64,
    pub total: u64,
    /// The number of partitions that can evict at the same time. Each writes before it frees space.
    pub evictions_max: usize,
}

/// What a `read_committed` consumer gets from the local log.
#[derive(Debug, Default)]
pub struct StableBatches {
    pub batches: Vec<Payload>,
    pub aborted: Vec<AbortedTransaction>,
}

impl StableBatches {
    /// Runs a planned fetch on the current thread.
    pub fn read<E: LogEnv>(plan: FetchPlan<E>) -> Result<Self, FetchError> {
        Ok(Self {
            aborted: plan.aborted.resolve()?,
            batches: plan.read_whole()?,
        })
    }
}

/// Any future may be dropped.
pub trait Host: Send + Sync {
    fn id(&self) -> NodeId;
    fn now(&self) -> Now;
    fn random(&self) -> u64;
    fn sleep(&self, time: Duration) -> BoxFuture<'_, ()>;

    fn metadata_leader(&self) -> Option<NodeId>;
    /// The other nodes that are reachable.
    fn peers(&self) -> Vec<NodeId>;
    /// Passes a request to [`Agent::respond`](crate::Agent::respond) of another node, at most once.
    fn call(&self, node: NodeId, request: Bytes) -> BoxFuture<'_, Option<Bytes>>;

    /// Returns once [`Self::layout`] and [`Self::claims`] have this command and all before it. It must not wait for ever.
    fn commit(&self, command: BackupCommand) -> BoxFuture<'_, Result<(), ShardError>>;
    fn layout(&self) -> Layout;
    fn claims(&self) -> BackupClaims;
    fn attachments(&self) -> BoxFuture<'_, Result<AttachedFiles, AttachmentError>>;

    /// Asks every shard that is not blocked.
    fn ask_shards(&self, request: Arc<ShardRequest>) -> BoxFuture<'_, Vec<ShardAnswer>>;
    /// Has the read planned, and runs it within the budget of the disk. Only [`run_uploads`](crate::run_uploads) calls it.
    fn export(&self, export: Export) -> BoxFuture<'_, Result<Exported<Vec<Record>>, ShardError>>;
    /// As leader: fetches with `read_committed` at least one batch, if there is one, within the budget of the disk.
    fn read_stable(
        &self,
        group: GroupId,
        offset: Offset,
        max_bytes: u64,
    ) -> BoxFuture<'_, Result<StableBatches, ShardError>>;
    /// Returns an empty state for the logs of the transaction coordinators.
    fn new_decisions(&self) -> Box<dyn SavedDecisions>;
    fn free_space(&self) -> FreeSpace;
    /// It is asked each second.
    fn has_tiered_topics(&self) -> bool {
        !self.layout().tiers.is_empty()
    }
    /// Whether retention and compaction must not wait for the backup any longer.
    fn is_short_of_space(&self) -> bool;

    /// The time in milliseconds since 1970 that was last saved on this node, also by an earlier process.
    fn saved_hold_start(&self) -> Option<i64>;
    /// Saves the time since which retention and compaction wait for a complete point. A failure only lets them wait longer.
    fn save_hold_start(&self, time_ms: i64) -> BoxFuture<'_, ()>;
}

/// The logs of all topics, the internal ones included.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Layout {
    pub topics: BTreeMap<String, TopicLogs>,
    pub(crate) exempt: BTreeSet<GroupId>,
    /// The points of the current history from which topics are being restored.
    pub points_in_use: BTreeSet<u64>,
    /// The partitions of tiered topics.
    pub(crate) tiers: BTreeMap<GroupId, TierRules>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TierRules {
    pub(crate) topic: [u8; 16],
    pub(crate) partition: u32,
    /// Whether the tier gets further records.
    pub(crate) is_copied: bool,
    pub(crate) retention: Retention,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum LogName {
    Metadata,
    Partition { topic: String, number: usize },
}

impl fmt::Display for LogName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Metadata => f.write_str("the metadata"),
            Self::Partition { topic, number } => write!(f, "{topic}/{number}"),
        }
    }
}

impl Layout {
    pub fn add(&mut self, topic: TopicLayout<'_>) {
        if let Some(policy) = topic.tier {
            for (partition, group) in (0..).zip(&topic.groups) {
                let rules = TierRules {
                    topic: topic.id.0,
                    partition,
                    is_copied: policy.is_copied,
                    retention: policy.retention,
                };
                self.tiers.insert(*group, rules);
            }
        }
        if topic.is_backed_up {
            let logs = TopicLogs {
                id: topic.id.to_string(),
                groups: topic.groups,
            };
            self.topics.insert(topic.name.to_owned(), logs);
        } else {
            self.exempt.extend(topic.groups);
        }
    }

    pub(crate) fn has(&self, group: GroupId) -> bool {
        self.exempt.contains(&group)
            || self
                .topics
                .values()
                .any(|topic| topic.groups.contains(&group))
    }

    pub(crate) fn groups_of(&self, is_wanted: impl Fn(&str) -> bool) -> BTreeSet<GroupId> {
        let topics = self.topics.iter().filter(|(name, _)| is_wanted(name));
        topics.flat_map(|(_, it)| &it.groups).copied().collect()
    }

    pub(crate) fn name_of(&self, group: GroupId) -> LogName {
        let name = self.topics.iter().find_map(|(name, topic)| {
            let number = topic.groups.iter().position(|other| *other == group)?;
            Some(LogName::Partition {
                topic: name.clone(),
                number,
            })
        });
        name.unwrap_or(LogName::Metadata)
    }
}

/// `None`: `end` came first.
pub(crate) async fn until<T>(end: impl Future, work: impl Future<Output = T>) -> Option<T> {
    match select(pin!(work), pin!(end)).await {
        Either::Left((result, _)) => Some(result),
        Either::Right(_) => None,
    }
}
