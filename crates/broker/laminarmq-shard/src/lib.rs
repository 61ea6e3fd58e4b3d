//! A shard owns partitions. Only its own thread accesses them, so they need no locks.
//!
//! [`Shard::step`] is a pure state machine: it applies the inputs, lets the affected partitions run until
//! they have nothing left to do, and appends the required actions to a list. It does not block, sync, read
//! a clock or depend on an async runtime. Time is passed in as an argument where it is needed.
//!
//! - Inputs of one partition take effect in the order in which they arrive.
//! - Each reply handle is returned exactly once, with its result.
//! - At most one [`Output::Persist`] job per partition is in flight.
//! - After a failure no partition of the shard acknowledges anything.
//!
//! This crate is internal: its interface may change in any release.

#![expect(
    missing_docs,
    reason = "an internal crate: only what a name does not say is documented"
)]

pub mod backup;
mod caches;
mod delayed_appends;
mod doubtful_time;
pub mod envelope;
mod import;
mod in_memory;
mod in_sync;
pub mod link;
mod log_size;
mod output;
mod partition;
mod partitions;
mod producer_share;
pub mod queues;
mod reclaim;
mod reconfiguration;
mod replica_replacement;
mod retention;
pub mod space;
mod step;
mod tiering;
mod transactions;
mod watched_trims;

#[cfg(test)]
mod cache_tests;
#[cfg(test)]
mod failover_tests;
#[cfg(test)]
mod fencing_tests;
#[cfg(test)]
mod in_memory_tests;
#[cfg(test)]
mod min_insync_tests;
#[cfg(test)]
mod producer_tests;
#[cfg(test)]
mod rest_tests;
#[cfg(test)]
mod room_tests;
#[cfg(test)]
mod slow_disk_tests;
#[cfg(test)]
mod test_cluster;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod transfer_tests;
#[cfg(test)]
mod write_behind_tests;

pub use caches::CacheLimits;
pub use in_memory::Remainder;
use laminarmq_types::ShardError;
use laminarmq_types::retention::Retention;
pub use output::{Output, QueueOutput, ShardFailure};
pub use producer_share::{ProducerShare, ProducerUsage};
pub use reclaim::{Scarcity, TrimPreviewReply, TrimmedSegment};
pub use replica_replacement::next_step as next_membership_change;
pub use step::Shard;

use crate::envelope::Envelope;
use crate::queues::{QueueRequest, QueueTime, ReadDone};
use bytes::Bytes;
use laminarmq::{LogEnv, RewrittenSegment, SegmentRewrite, SegmentScrub, SyncDone, SyncTicket};
use laminarmq_kafka::batch::CheckedBatch;
use laminarmq_replica::import::Import;
use laminarmq_replica::queues::BatchIds;
use laminarmq_replica::{
    AbortSearch, Corruption, FetchQuery, GroupId, JobDone, LogIndex, Offset, OffsetQuery,
    OpenTransaction, PersistDone, PointRef, Replica, ReplicaDescription, ReplicaId, Term, TrimTo,
    Tuning,
};
use laminarmq_types::ids::NodeId;
use laminarmq_types::moves::Target;
use laminarmq_types::transactions::{Ending, Join, Ticket, TransactionError, Verdict};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// The types that a shard is generic over: its storage, and the reply handles that route results back to
/// the requester. The shard treats a handle as opaque and returns it with the result.
pub trait ShardTypeConfig {
    /// Storage of the partitions' logs.
    type Env: LogEnv;
    /// Reply handle of an append.
    type AppendReply;
    /// Reply handle of a read.
    type ReadReply;
    /// Reply handle of an offset lookup.
    type LookupReply;
    /// Reply handle of a request for partition sizes.
    type MeasureReply;
    /// Reply handle of a proposed command.
    type CommandReply;
    /// Reply handle of a request that moves the start of a partition.
    type TrimReply;
    /// Reply handle of a request that opens, configures or removes a partition, or closes the shard.
    type ChangeReply;
    /// Reply handle of a request of a share group.
    type QueueReply;

    /// Called once the batch of an append is in the log. Its wait for the replicas needs no memory of its client.
    fn release_memory(_reply: &mut Self::AppendReply) {}

    /// Called at each tick while a batch has long waited for the replicas before it can be written. Returns whether other clients need
    /// its memory, in which case it is written nevertheless, or else rejected.
    fn record_backlog(_reply: &Self::AppendReply) -> bool {
        false
    }
}

/// Called each time that a replica in doubt has recovered its entries, and when any replica is reopened without a doubt, or removed.
pub type OnRecovered = Box<dyn FnMut(laminarmq_replica::DoubtOutcome) + Send>;

/// Receives the description of a replica.
pub type DescribeReply = Box<dyn FnOnce(Result<ReplicaDescription, ShardError>) + Send>;

/// The segments of a partition that may be compacted.
#[derive(Debug)]
pub struct CompactableSegments<E: LogEnv> {
    /// Full segments whose entries are committed, applied and durable on this replica, oldest first.
    pub segments: Vec<SegmentRewrite<E>>,
    /// The start of the log, which the state of the replica has saved.
    pub start: LogIndex,
    /// False while a later start is committed and not saved yet.
    pub is_start_final: bool,
    /// Finds the aborted transactions in them.
    pub aborts: AbortSearch<E>,
    /// All members have compacted the entries below this index.
    pub compacted_by_all: LogIndex,
    /// The producer state does not depend on the entries before this index.
    pub checkpoint: LogIndex,
    /// Set if more segments can be compacted after this sync. Return its result as [`Input::SealedSynced`].
    pub unsynced: Option<SyncTicket<E>>,
}

/// Receives the segments that may be compacted.
pub type CompactableReply<E> = Box<dyn FnOnce(Result<CompactableSegments<E>, ShardError>) + Send>;

/// Receives whether a compacted segment is in use.
pub type InstalledReply = Box<dyn FnOnce(Result<bool, ShardError>) + Send>;

/// The next segment to scrub, if there is one, and the end index of its log.
pub type NextScrub<E> = Option<(SegmentScrub<E>, u64)>;

/// Receives the next segment to scrub.
pub type ScrubReply<E> = Box<dyn FnOnce(Result<NextScrub<E>, ShardError>) + Send>;

/// An input of a shard.
pub enum Input<O: ShardTypeConfig> {
    /// Takes ownership of a partition. [`AssignedPartition::answer`] says when to reply.
    Assign(Box<AssignedPartition<O>>),
    /// Removes a partition. Its pending requests get an error. The reply waits for its job in flight, after which the group
    /// may be assigned again.
    Remove {
        /// The partition.
        group: GroupId,
        /// Reply handle.
        reply: O::ChangeReply,
    },
    /// Inputs that were handed over together, in their order.
    Several(Vec<Self>),
    /// Appends a batch.
    Append(Append<O>),
    /// Appends to a partition that is being restored or mirrored. The result is an [`Output::Appended`], after the commit.
    Import(GroupId, Box<Import>, Ack, O::AppendReply),
    /// Takes part in a transaction.
    Transaction(GroupId, Box<TransactionInput<O>>),
    /// Serves share groups.
    Queue(GroupId, Box<QueueInput<O>>),
    /// Takes part in a backup.
    Backup(backup::BackupInput<O::Env>),
    /// Plans reads.
    Read {
        /// The reads.
        reads: Vec<Read>,
        /// Reply handle.
        reply: O::ReadReply,
    },
    /// Looks up an offset.
    Lookup {
        /// The partition and the query.
        lookup: Lookup,
        /// Reply handle.
        reply: O::LookupReply,
    },
    /// Returns the log sizes of partitions, in bytes.
    Measure {
        /// The partitions.
        groups: Vec<GroupId>,
        /// Reply handle.
        reply: O::MeasureReply,
    },
    /// Describes a replica.
    Describe {
        /// The partition.
        group: GroupId,
        /// Receives the description.
        reply: DescribeReply,
    },
    /// Prepares the verification of a segment.
    Scrub {
        /// The partition.
        group: GroupId,
        /// Selects the first segment that has entries at or after this index.
        index: u64,
        /// Receives the segment.
        reply: ScrubReply<O::Env>,
    },
    /// Returns the segments of which a trim would delete entries. Any replica answers.
    PreviewTrim {
        /// The partition.
        group: GroupId,
        /// The first offset that would be kept.
        before: Offset,
        /// Receives the segments.
        reply: TrimPreviewReply,
    },
    /// Returns the segments of a partition that may be compacted.
    Compactable {
        /// The partition.
        group: GroupId,
        /// Receives the segments.
        reply: CompactableReply<O::Env>,
    },
    /// Reports the progress of compaction to the leader of a partition.
    ReportCompaction {
        /// The partition.
        group: GroupId,
    },
    /// A sync from [`CompactableSegments::unsynced`] has finished.
    SealedSynced {
        /// The partition.
        group: GroupId,
        /// Its result.
        done: SyncDone,
    },
    /// Replaces a segment with its compacted version.
    InstallCompacted {
        /// The partition.
        group: GroupId,
        /// The new files.
        segment: Box<RewrittenSegment>,
        /// Receives the result.
        reply: InstalledReply,
    },
    /// Changes the settings of a partition. They apply to all later inputs.
    Tune {
        /// The partition.
        group: GroupId,
        /// The settings.
        tuning: Tuning,
        /// Reply handle.
        reply: O::ChangeReply,
    },
    /// Sets the members that a group should have.
    Target(GroupId, Box<Target>),
    /// Proposes a command to a group with a state machine.
    Command {
        /// The group.
        group: GroupId,
        /// The command.
        command: Bytes,
        /// Reply handle.
        reply: O::CommandReply,
    },
    /// Moves the log start of a partition forward.
    Trim {
        /// The partition.
        group: GroupId,
        /// The new log start.
        to: TrimTo,
        /// Reply handle.
        reply: O::TrimReply,
    },
    /// Deletes expired records of a partition. The result is that of a trim, also if nothing has expired.
    Retain {
        /// The partition.
        group: GroupId,
        /// The retention limits.
        retention: Retention,
        /// Set for a declared queue, whose unfinished jobs stay. The limit of size then rejects producers.
        queue: Option<queues::QueueRetention>,
        /// The current time for retention, in milliseconds since the Unix epoch.
        now_ms: i64,
        /// Upper bound of the current time. Later timestamps are invalid and are ignored for retention.
        latest_ms: i64,
        /// Monotonic time.
        steady: Duration,
        /// Reply handle.
        reply: O::TrimReply,
    },
    /// Charges the idempotent producers of all partitions to the share of the node, and evicts idle ones that exceed it. Send it
    /// periodically, always with the same share. A partition has no such limit before the first one.
    LimitProducers {
        /// The share.
        share: Arc<ProducerShare>,
        /// Monotonic time.
        now: Duration,
    },
    /// A message from another replica of a partition. The connection has already verified the sender. A
    /// message for a partition that this shard does not own is dropped.
    Peer(Box<Envelope>),
    /// A share of a memory budget for the inputs before it, which the shard drops when it has taken those.
    Release(Box<dyn Send>),
    /// The messages last sent to the replicas on this node may be lost.
    Unreachable {
        /// The node.
        node: NodeId,
    },
    /// The connection to this node was lost, and a new one has failed: its process has probably ended. The partitions that it leads
    /// elect new leaders without the election timeout.
    NodeDown {
        /// The node.
        node: NodeId,
    },
    /// A tick of the clock for heartbeats and elections. The tick length is the same on all nodes. The
    /// reply is [`Output::Ticked`].
    Tick {
        /// Unreachable nodes.
        unreachable: Arc<[NodeId]>,
    },
    /// Transfers the leadership of a partition. Has no effect unless this replica is the leader, and the other node has an in-sync
    /// voter and free disk space.
    TransferLeader {
        /// The partition.
        group: GroupId,
        /// The node that should lead it.
        to: NodeId,
    },
    /// The nodes whose disks are slow, this one included. They hand their leaderships over, and get none.
    SlowDisks(Arc<[NodeId]>),
    /// A read on another thread has found corruption in the log of a partition.
    Corrupt(GroupId, Corruption),
    /// A job from [`Output::Job`] has finished.
    JobDone(GroupId, JobDone<O::Env>),
    /// Starts to discard lost records; see [`Replica::discard_lost`].
    DiscardLost {
        /// The partition.
        group: GroupId,
        /// The offsets that may be discarded.
        listed: Vec<Range<Offset>>,
        /// Reply handle.
        reply: O::ChangeReply,
    },
    /// No consumer group is beyond the end that the leader of this term has published with [`PartitionStatus::awaits_groups`].
    GroupsLowered(GroupId, Term),
    /// Disk space may be available again, on this node or on others.
    Room,
    /// A job from [`Output::Persist`] has finished.
    Persisted {
        /// The partition.
        group: GroupId,
        /// Its result.
        done: PersistDone,
    },
    /// Syncs and closes every log. The reply is sent when all are closed.
    Close {
        /// Reply handle.
        reply: O::ChangeReply,
    },
}

/// What a partition gets as a [participant](laminarmq_types::transactions) of transactions.
pub enum TransactionInput<O: ShardTypeConfig> {
    /// Appends a batch of a transaction.
    Append(Append<O>, Join),
    /// The result of an [`Output::Inquire`].
    Verdict(Ticket, Result<Verdict, TransactionError>),
    /// Ends a transaction. The result is an [`Output::Appended`].
    Mark(Ending, O::AppendReply),
}

/// What a partition gets for its [share groups](crate::queues).
pub enum QueueInput<O: ShardTypeConfig> {
    Request(QueueRequest, O::QueueReply),
    /// Lists the groups that the partition knows.
    Groups(O::QueueReply),
    /// The answer is `Answer::Mirror`.
    Mirror(queues::MirrorRequest, O::QueueReply),
    Schedules(queues::ScheduleRequest, O::QueueReply),
    /// The response to [`QueueOutput::ClockAt`].
    Clock(QueueTime),
    /// The result of [`QueueOutput::Read`].
    Read(ReadDone),
}

/// A partition that a shard takes ownership of.
pub struct AssignedPartition<O: ShardTypeConfig> {
    /// The opened replica.
    pub replica: Replica<O::Env>,
    /// Its group.
    pub group: GroupId,
    /// A doubt may also begin later, when the replica drops the corrupt end of its log.
    pub doubt: Option<OnRecovered>,
    /// When to reply.
    pub answer: Readiness,
    /// Reply handle.
    pub reply: O::ChangeReply,
}

/// When a partition counts as ready, and the reply to [`Input::Assign`] is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Readiness {
    /// When this replica leads and knows the commit index. For partitions without other replicas.
    Leads,
    /// Immediately: the replicas elect their leader later.
    Taken,
}

/// A batch to append.
pub struct Append<O: ShardTypeConfig> {
    /// The partition.
    pub group: GroupId,
    /// The validated batch.
    pub batch: CheckedBatch,
    /// When to acknowledge it.
    pub ack: Ack,
    /// The batch starts a new segment if the write segment was created before this time, in milliseconds since the Unix epoch.
    pub roll_before_ms: Option<i64>,
    /// The ids of its records, if they are jobs of a queue.
    pub ids: Option<Box<BatchIds>>,
    /// Reply handle.
    pub reply: O::AppendReply,
}

/// When an append is acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ack {
    /// Never (`acks=0`). The reply only reports errors, and comes once the batch is in the leader's log, so that the connection
    /// reads on while the batch waits for its commit.
    None,
    /// Once it is committed: persisted on a quorum. `acks=1` and `acks=all` differ only in `min_in_sync`.
    Quorum {
        /// Minimum number of replicas that must have persisted it. As many must be in sync when the batch
        /// arrives. Values up to the size of a quorum, such as 1, add no further condition.
        min_in_sync: u32,
    },
}

/// An appended batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Appended {
    /// Offset of its first record.
    pub base_offset: Offset,
    /// The log start offset.
    pub start_offset: Offset,
    /// Set if the batch is a duplicate: the max timestamp of the original, in milliseconds.
    pub repeated: Option<i64>,
    pub duplicates: Box<[Duplicate]>,
}

/// A job that is not stored, because an earlier one has its id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Duplicate {
    /// Of its record in the batch.
    pub index: u32,
    /// `None`: the id has expired, or has a later job by now.
    pub original: Option<laminarmq_replica::queues::StoredId>,
}

/// A read request for one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Read {
    /// The partition.
    pub group: GroupId,
    /// The query.
    pub query: FetchQuery,
    pub from: ReadFrom,
    /// The leader epoch that the client expects.
    pub epoch: Option<i32>,
}

/// The replicas that serve a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadFrom {
    Leader,
    /// A follower returns committed records, but may not have the latest ones.
    AnyVoter,
    /// The leader, for the upload to the tier. It does not wait for the tier where the log has lost records.
    LeaderLog,
}

/// An offset lookup in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lookup {
    /// The partition.
    pub group: GroupId,
    /// The query.
    pub query: OffsetQuery,
    /// The leader epoch that the client expects.
    pub epoch: Option<i32>,
}

/// Status of a partition, published to readers whenever a field other than `log_bytes` changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PartitionStatus {
    /// The log start offset, which may be in the tier.
    pub start_offset: Offset,
    /// The first offset of the local log.
    pub local_start_offset: Offset,
    /// The first offset that consumers read from there.
    pub first_local_read: Offset,
    /// Whether consumers wait for the tier of the last restore point, because the log has lost records.
    pub awaits_tier: bool,
    /// Whether it is a mirror that may have lost its end, and the last restore point is unknown.
    pub has_unknown_end: bool,
    /// See [`Tier::dropped_from`](laminarmq_replica::Tier::dropped_from).
    pub tier_dropped_from: Option<PointRef>,
    /// The offset after the records in the tier; 0 if there are none.
    pub tier_end: Offset,
    /// Their size in the bucket, in bytes.
    pub tier_bytes: u64,
    /// The part of `log_bytes` that may be evicted now.
    pub evictable_bytes: u64,
    /// The high watermark: the first offset that is not committed. `None` while it is unknown.
    pub high_watermark: Option<Offset>,
    /// The end offset for consumers. Differs from the high watermark in a log of commands.
    pub readable_end: Offset,
    /// The open transaction that holds back consumers with `read_committed`.
    pub oldest_transaction: Option<OpenTransaction>,
    /// The current leader epoch.
    pub epoch: Term,
    /// Whether this replica is the leader.
    pub leads: bool,
    /// The leader, if this replica knows it.
    pub leader: Option<ReplicaId>,
    /// Number of in-sync replicas, the leader included; 0 unless this replica is the leader.
    pub in_sync: u32,
    /// Whether this replica may be missing acknowledged entries.
    pub in_doubt: bool,
    /// Number of segments of this replica that are known to be corrupt.
    pub corrupt_segments: u32,
    /// Whether it leads, and its last check of the retention has kept expired records because the time is in doubt.
    pub holds_expired_records: bool,
    /// Whether it leads or knows no leader, and would take no batches before an [`Input::GroupsLowered`].
    pub awaits_groups: bool,
    pub has_share_groups: bool,
    /// Whether its log has the unfinished mark of a mirror.
    pub is_mirror: bool,
    /// Size of the local log in bytes. A change of this field alone is not published.
    pub log_bytes: u64,
}

impl PartitionStatus {
    /// Whether the tier of the last restore point may have records that the partition has lost, and will get back.
    pub fn may_regain_records(&self) -> bool {
        self.awaits_tier || self.has_unknown_end
    }
}
