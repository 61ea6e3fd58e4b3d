//! What a backup needs from its node.

use crate::format::catalog::TopicLogs;
use bytes::Bytes;
use futures_util::future::{BoxFuture, Either, select};
use laminarmq::Record;
use laminarmq_core::host::Now;
use laminarmq_core::ids::NodeId;
use laminarmq_core::metadata::{BackupClaims, BackupCommand, Topic};
use laminarmq_core::shard::ShardError;
use laminarmq_core::shard::backup::{Export, Exported, ShardAnswer, ShardRequest};
use laminarmq_replica::GroupId;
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
    pub fn include(&mut self, topic: &Topic) {
        let logs = TopicLogs {
            id: topic.id.to_string(),
            groups: topic.partitions.iter().map(|it| it.group).collect(),
        };
        self.topics.insert(topic.name.clone(), logs);
    }

    /// Adds a topic whose records are not backed up.
    pub fn exempt(&mut self, topic: &Topic) {
        self.exempt
            .extend(topic.partitions.iter().map(|it| it.group));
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
