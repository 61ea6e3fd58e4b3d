//! The outputs of a shard.

use super::backup::BackupOutput;
use super::{
    Appended, CompactableReply, CompactableSegments, DescribeReply, InstalledReply, NextScrub,
    PartitionStatus, ScrubReply, ShardTypeConfig,
};
use crate::envelope::Envelope;
use crate::queues::{Answer, ReadJob};
use bytes::Bytes;
use laminarmq::{PrefixRemoval, SyncError};
use laminarmq_replica::{
    DiskJob, Fatal, FetchPlan, GroupId, GroupState, LogIndex, Offset, OffsetAnswer, PersistJob,
    ReplicaDescription, ReplicaId, Term,
};
use laminarmq_types::ShardError;
use laminarmq_types::moves::MoveCommand;
use laminarmq_types::transactions::Inquiry;
use std::sync::Arc;
use std::time::Duration;

/// An action that the caller must perform for a shard.
pub enum Output<O: ShardTypeConfig> {
    /// Run this job on another thread and return its result as [`Input::Persisted`](super::Input::Persisted).
    Persist {
        /// The partition.
        group: GroupId,
        /// The job.
        job: Box<PersistJob<O::Env>>,
        /// Number of log entries that it makes durable.
        entries: u64,
    },
    /// [Deliver](BackupOutput::deliver) it.
    Backup(Box<BackupOutput<O::Env>>),
    /// Run this job on another thread. It includes the work of earlier jobs of the partition. An error is fatal.
    RemoveSegments {
        /// The partition.
        group: GroupId,
        /// The job.
        job: PrefixRemoval,
    },
    /// Run this job on another thread, and return its result as [`Input::JobDone`](super::Input::JobDone).
    Job {
        /// The partition.
        group: GroupId,
        /// The job.
        job: DiskJob<O::Env>,
    },
    /// Send this message to another replica. It may be lost. Messages to one replica keep their order
    /// within a lane.
    Send(Envelope),
    /// Another replica sent an invalid message. It was ignored.
    Misbehaved {
        /// The partition.
        group: GroupId,
        /// The sender.
        from: ReplicaId,
        /// Human-readable description of the error.
        what: String,
    },
    /// An append was accepted or rejected.
    Appended {
        /// Reply handle.
        reply: O::AppendReply,
        /// The result.
        result: Result<Appended, ShardError>,
    },
    /// Planned reads, in the order of the request.
    Read {
        /// Reply handle.
        reply: O::ReadReply,
        /// The results.
        results: Vec<Result<FetchPlan<O::Env>, ShardError>>,
    },
    /// The result of an offset lookup.
    Lookup {
        /// Reply handle.
        reply: O::LookupReply,
        /// The result.
        result: Result<OffsetAnswer<O::Env>, ShardError>,
    },
    /// Log sizes of partitions in bytes, in the order of the request.
    Measured {
        /// Reply handle.
        reply: O::MeasureReply,
        /// The results.
        results: Vec<Result<u64, ShardError>>,
    },
    /// The description of a replica.
    Described {
        /// Receives the result.
        reply: DescribeReply,
        /// The result.
        result: Box<Result<ReplicaDescription, ShardError>>,
    },
    /// The segments of which a trim would delete entries.
    TrimPreview {
        /// Receives the result.
        reply: super::TrimPreviewReply,
        /// The result.
        result: Result<Vec<super::TrimmedSegment>, ShardError>,
    },
    /// The segments of a partition that may be compacted.
    Compactable {
        /// Receives the result.
        reply: CompactableReply<O::Env>,
        /// The result.
        result: Box<Result<CompactableSegments<O::Env>, ShardError>>,
    },
    /// The next segment to scrub.
    Scrub {
        /// Receives the result.
        reply: ScrubReply<O::Env>,
        /// The result.
        result: Box<Result<NextScrub<O::Env>, ShardError>>,
    },
    /// Whether a compacted segment is in use. It is not if the segment was deleted or changed meanwhile.
    Installed {
        /// Receives the result.
        reply: InstalledReply,
        /// The result.
        result: Result<bool, ShardError>,
    },
    /// A command that this shard proposed was committed or rejected. Its effect is reported as
    /// [`Output::Command`].
    Proposed {
        /// Reply handle.
        reply: O::CommandReply,
        /// Log index of the committed command.
        result: Result<LogIndex, ShardError>,
    },
    /// The log of a group was replaced by a snapshot. Its state machine must reset its state and then apply
    /// the commands that follow.
    Reset {
        /// The group.
        group: GroupId,
    },
    /// A committed command, in log order. Precedes the [`Output::Proposed`] of the same index.
    Command {
        /// The group.
        group: GroupId,
        /// Its log index.
        index: LogIndex,
        /// The command.
        command: Bytes,
    },
    /// This replica became the leader of a group with a state machine, or lost the leadership. It becomes
    /// the leader only after all commands of earlier leaders have been delivered. Also sent when the group
    /// is assigned.
    LeadershipChanged {
        /// The group.
        group: GroupId,
        /// Whether this replica is the leader.
        leads: bool,
    },
    /// The result of moving the log start of a partition.
    Trimmed {
        /// Reply handle.
        reply: O::TrimReply,
        /// The current log start offset.
        result: Result<Offset, ShardError>,
    },
    /// The status of a partition changed.
    Status {
        /// The partition.
        group: GroupId,
        /// The new status.
        status: PartitionStatus,
    },
    /// The in-sync replicas of a partition that this replica leads. Sent on each change, after the
    /// [`Output::Status`] that reports the term.
    InSync {
        /// The partition.
        group: GroupId,
        /// The leader's term.
        term: Term,
        /// The in-sync voters, the leader included.
        replicas: Vec<ReplicaId>,
    },
    /// The final state of a partition that was closed cleanly. Saving it avoids a scan of the log at the
    /// next start.
    Final {
        /// The state.
        state: GroupState,
    },
    /// A partition was opened, configured or removed, or the shard was closed.
    Changed {
        /// Reply handle.
        reply: O::ChangeReply,
        /// The result.
        result: Result<(), ShardError>,
    },
    /// Propose this to the metadata group. It may be lost: it is repeated until the target of the partition changes.
    Move(Box<MoveCommand>),
    /// Take this question of a partition to its coordinator, and return the result as
    /// [`TransactionInput::Verdict`](super::TransactionInput::Verdict).
    Inquire(GroupId, Box<Inquiry>),
    /// An action for the share groups of a partition.
    Queue(GroupId, Box<QueueOutput<O>>),
    /// Nothing. The caller may leave it in the place of an output that it has taken, which is cheaper than closing the gap.
    Taken,
    /// A tick was processed.
    Ticked,
    /// At that tick, a partition had work that needs further ticks even without other nodes.
    NeedsTicks,
    /// The data directory failed and must not be used any longer.
    Failed(Box<ShardFailure>),
}

/// Why a shard has stopped.
#[derive(Debug, thiserror::Error)]
pub enum ShardFailure {
    /// A replica cannot continue.
    #[error("partition group {0}: {1}")]
    Replica(GroupId, #[source] Fatal),
    /// A log could not be closed.
    #[error("closing group {0}: {1}")]
    Close(GroupId, #[source] SyncError),
    /// No replica of the metadata is intact.
    #[error(
        "the log of the metadata is corrupt, and no other node has it: find the corrupt segment in \
         topics/__cluster_metadata-0 with `laminarmq log verify`, and restore its files from a backup"
    )]
    LostMetadata,
}

/// See [`QueueInput`](super::QueueInput).
pub enum QueueOutput<O: ShardTypeConfig> {
    Reply(O::QueueReply, Result<Answer<O::Env>, ShardError>),
    /// Run this on another thread, and return its result.
    Read(ReadJob<O::Env>),
    /// Send the time once the steady clock has reached this. It replaces a later one of the partition.
    ClockAt(Duration),
    /// This group has failed jobs, whose dead letters are to be stored.
    Failed(Arc<str>),
}
