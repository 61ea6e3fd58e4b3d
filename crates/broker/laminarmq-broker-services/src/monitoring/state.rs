//! What the background tasks of the monitoring keep. The context of the node has it, so it must not depend on that.

use super::series::{Series, Table};
use super::stalls::Stalls;
use super::start_file::StartFile;
use laminarmq_broker_node::cluster::LogBound;
use laminarmq_kafka::Uuid;
use laminarmq_replica::{GroupId, Offset};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Mutex;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

#[derive(Debug, Default)]
pub struct Monitoring {
    pub end_offsets: EndOffsets,
    pub catch_up: CatchUp,
    pub history: History,
    pub start_file: StartFile,
    /// The oldest first.
    pub(crate) topic_sizes: Mutex<VecDeque<TopicSizes>>,
    /// Whether active idempotent producers fill their share of the memory.
    pub(crate) rejects_producers: AtomicBool,
    /// The due partitions whose last compaction has failed, with the size of the copy if there was no space for that.
    pub(crate) failed_compactions: Mutex<BTreeMap<GroupId, Option<u64>>>,
}

/// The size of each topic on this node, at a time of the steady clock.
#[derive(Debug)]
pub(crate) struct TopicSizes {
    pub(crate) time: Duration,
    pub(crate) topics: BTreeMap<Uuid, TopicSize>,
}

/// The sums over the replicas of one topic on this node.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct TopicSize {
    /// Without those that may be evicted.
    pub(crate) bytes: u64,
    pub(crate) end_offsets: u64,
}

#[derive(Debug, Default)]
pub struct EndOffsets {
    /// What the leaders have reported; only of existing partitions.
    pub(super) reported: Mutex<BTreeMap<(GroupId, LogBound), Offset>>,
}

#[derive(Debug)]
pub struct CatchUp(pub(super) Mutex<Result<(), Behind>>);

/// What a node still waits for.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Behind {
    #[error("catching up with the cluster metadata, which needs a majority of the nodes")]
    Metadata,
    #[error("catching up with {count} of its partitions, such as {example}")]
    Partitions { count: usize, example: String },
}

#[derive(Debug, Default)]
pub struct History(pub(super) Mutex<Recorded>);

#[derive(Debug, Default)]
pub(super) struct Recorded {
    /// A row has the coverage and then the values of its `HistorySubject`.
    pub(super) node: Series<8>,
    pub(super) topics: Table<Uuid, 4>,
    pub(super) queues: Table<Uuid, 5>,
    /// Without a coverage, because a group has one coordinator.
    pub(super) groups: Table<String, 1>,
    pub(super) stalls: Stalls,
    /// The records per second of each local replica, in the last interval.
    pub(super) rates: BTreeMap<GroupId, f32>,
}
