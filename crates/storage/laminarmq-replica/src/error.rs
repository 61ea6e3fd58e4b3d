//! Error types, one per operation.
//!
//! [`ProposeError::is_retriable`] and [`FetchError::is_retriable`] say whether a client may retry.
//! A [`PeerError`] closes the connection to that peer and does not affect this replica. [`Fatal`]
//! stops the replica: the state of its disk is unknown, so nothing is retried.

use std::ops::Range;

use laminarmq::{AppendError, Poisoned, ReadError, RewriteError, SyncError, TruncateError};
use thiserror::Error;

use crate::config::ConfigError;
use crate::{Corruption, GroupId, LogIndex, Offset, ReplicaId, StateWriteError, Term};

/// Why a replica cannot be opened.
#[derive(Debug, Error)]
pub enum OpenError {
    /// A setting is out of bounds.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The saved state belongs to another group or replica.
    #[error("the saved state belongs to another replica: group {group}, replica {replica}")]
    Foreign {
        /// The group in the saved state.
        group: GroupId,
        /// The replica in the saved state.
        replica: ReplicaId,
    },
    /// There is no saved state, the group has other voters, and this is not the first start or the
    /// log is not empty. The replica may have voted or acknowledged entries, and has no record of
    /// it.
    #[error(
        "the log has {entries} entries, but raft-state has no vote or term for the group: it must not vote as this replica; \
         start the node with an empty data directory to copy the data from the other nodes (partitions without another \
         replica are then lost)"
    )]
    StateLost {
        /// Number of entries in the log.
        entries: u64,
    },
    /// The log does not start at the index in the saved state.
    #[error("the log starts at index {found}, but at index {saved} in the saved state")]
    Start {
        /// The first index of the log.
        found: u64,
        /// The start index in the saved state.
        saved: u64,
    },
    /// The log of the only voter has lost committed entries that its learners may have. They would not accept others in their place.
    #[error(
        "the end of the log is missing, and this node is its only voter: restore the files, or stop the cluster and use `laminarmq \
         cluster recover` with the data directories of all nodes, which takes the entries from their copies"
    )]
    EndLost,
    /// The log contains an entry that no replica writes.
    #[error("entry {index}: {what}")]
    Entry {
        /// Index of the entry.
        index: LogIndex,
        /// Reason.
        what: &'static str,
    },
    /// The log cannot be read.
    #[error("reading the log: {0}")]
    Read(#[from] ReadError),
    /// The log cannot be synced, so it is unknown which entries are durable.
    #[error("syncing the log: {0}")]
    Sync(#[from] SyncError),
    /// The entries before the saved start cannot be deleted.
    #[error("truncating the start of the log: {0}")]
    Truncate(#[from] TruncateError),
    /// The entries that skip lost offsets cannot be written.
    #[error("skipping the lost offsets: {0}")]
    Skip(#[source] AppendError),
    /// The write segment is corrupt. It is inspected only once another segment follows it.
    #[error("creating a segment after the corrupt last one: {0}")]
    Seal(#[source] AppendError),
    /// The Raft module rejected the state.
    #[error("{0}")]
    Consensus(String),
}

/// Why a proposal was rejected. A rejected proposal never reaches the log.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ProposeError {
    /// A schedule is not at the position that the proposal expects, or its position does not fit.
    #[error("the position of a schedule has changed")]
    Outdated,
    /// The new ids of the batch do not fit beside those that the partition remembers.
    #[error("the partition can remember only {max} ids of jobs")]
    TooManyIds {
        /// The limit.
        max: usize,
    },
    /// The batch is of a transaction that is not open in this partition.
    #[error("the transaction of the batch is not open")]
    NoTransaction,
    /// The partition has [`OPEN_TRANSACTIONS_MAX`](crate::OPEN_TRANSACTIONS_MAX) open transactions.
    #[error("too many transactions are open")]
    TooManyTransactions,
    /// Only the leader accepts proposals.
    #[error("not the leader")]
    NotLeader {
        /// The leader, if known.
        leader: Option<ReplicaId>,
    },
    /// The leader is transferring the leadership, or would if another replica were whole.
    #[error("a leadership transfer is in progress")]
    HandingOver,
    /// Too many uncommitted bytes.
    #[error("{uncommitted} bytes are not committed yet, the limit is {max}")]
    Full {
        /// Uncommitted bytes.
        uncommitted: u64,
        /// The limit.
        max: u64,
    },
    /// The disk of this replica is full: earlier entries are waiting to be written.
    #[error("the disk is full; delete records or topics, or enlarge the disk")]
    NoRoom,
    /// The entry is larger than the maximum of the group.
    #[error("{bytes} bytes, the limit is {max}")]
    TooLarge {
        /// Size of the entry in bytes.
        bytes: u64,
        /// The limit.
        max: u32,
    },
    /// Out-of-order sequence number: the batch does not follow the last batch of the producer.
    #[error("the producer's next sequence number is {expected}, the batch has {given}")]
    SequenceGap {
        /// The next sequence number of the producer.
        expected: i32,
        /// The sequence number of the batch.
        given: i32,
    },
    /// The producer is fenced: a later epoch of it is known.
    #[error("the producer's epoch is {current}, the batch has {given}")]
    OldProducerEpoch {
        /// The latest epoch.
        current: i16,
        /// The epoch of the batch.
        given: i16,
    },
    /// It is not known yet whether the batch is a duplicate. Call [`Replica::advance`](crate::Replica::advance), then
    /// propose it again.
    #[error("earlier batches of the same producer are not in the log yet; retry")]
    Unsettled,
    /// Another membership change is in progress.
    #[error("another membership change is in progress")]
    MembershipBusy,
    /// The change is invalid for the current members.
    #[error("{0}")]
    Membership(String),
    /// The replica has stopped; see [`Fatal`].
    #[error("the replica has stopped after a fatal error")]
    Ended,
}

impl ProposeError {
    /// Whether the same proposal may succeed later, on this replica or another.
    #[must_use]
    pub fn is_retriable(&self) -> bool {
        !matches!(
            self,
            Self::TooLarge { .. }
                | Self::Membership(_)
                | Self::SequenceGap { .. }
                | Self::OldProducerEpoch { .. }
        )
    }
}

/// Why a trim was not proposed.
#[derive(Debug, Error)]
pub enum TrimError {
    /// Same reasons as for any proposal.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// The offset is past the high watermark.
    #[error("offset {offset} is past the high watermark {high_watermark}")]
    OutOfRange {
        /// The requested offset.
        offset: Offset,
        /// The high watermark: the maximum.
        high_watermark: Offset,
    },
    /// The entry before the requested index is not committed.
    #[error("the entry before {index} is not committed")]
    Uncommitted {
        /// The requested index.
        index: LogIndex,
    },
    /// A new leader does not know the commit index yet; retry.
    #[error("the new leader does not know the high watermark yet; retry")]
    NotAvailable,
    /// The log cannot be read.
    #[error("reading the log: {0}")]
    Read(#[from] ReadError),
}

/// Why a message from a peer was rejected. A rejected message has no effect.
///
/// Unless [`PeerError::is_harmless`] returns true, the peer or the connection is faulty.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum PeerError {
    /// The sender is not a member of the group, according to this replica.
    #[error("replica {0} is not a member of the group")]
    NotMember(ReplicaId),
    /// The term is 0 or above [`Term::MAX`].
    #[error("invalid term {0}")]
    Term(Term),
    /// Fields of the message are inconsistent.
    #[error("{0}")]
    Malformed(&'static str),
    /// An entry of an append is invalid.
    #[error("entry {index}: {what}")]
    Entry {
        /// Index of the entry.
        index: LogIndex,
        /// Reason.
        what: &'static str,
    },
    /// The index is past the end of this log.
    #[error("index {index} where the log ends at {last}")]
    PastEnd {
        /// The index in the message.
        index: LogIndex,
        /// This replica's last index.
        last: LogIndex,
    },
    /// A reply to a request that was not sent.
    #[error("a reply to a request that was not sent")]
    Unasked,
    /// Too many bytes are waiting to be written. The message counts as lost; the peer sends it
    /// again.
    #[error("too many bytes are waiting to be written")]
    Busy,
    /// The replica has stopped; see [`Fatal`].
    #[error("the replica has stopped after a fatal error")]
    Ended,
}

impl PeerError {
    /// Whether the peer may be healthy: the message counts as lost, and the connection stays open.
    /// (During a membership change, replicas may send messages to others that do not know them yet,
    /// or no longer do.)
    #[must_use]
    pub fn is_harmless(&self) -> bool {
        matches!(
            self,
            Self::NotMember(_) | Self::Busy | Self::Ended | Self::Unasked
        )
    }
}

/// A fatal error: the replica has stopped. It keeps its last state, still serves reads from memory,
/// and accepts nothing new. The process must stop using its directory.
#[derive(Debug, Error)]
pub enum Fatal {
    /// An append to the log failed.
    #[error("appending to the log: {0}")]
    Append(#[from] AppendError),
    /// Truncating the end of the log failed.
    #[error("truncating the log: {0}")]
    Truncate(#[from] TruncateError),
    /// An entry could not be read.
    #[error("reading the log: {0}")]
    Read(#[from] ReadError),
    /// A sync failed. It must not be retried: the state of the disk is unknown.
    #[error("syncing the log: {0}")]
    Sync(#[from] Poisoned),
    /// Writing the raft-state file failed.
    #[error(transparent)]
    State(#[from] StateWriteError),
    /// A committed entry is inconsistent with the log.
    #[error("entry {index}: {what}")]
    Entry {
        /// Index of the entry.
        index: LogIndex,
        /// Reason.
        what: &'static str,
    },
    /// The log could not be opened again after a repair.
    #[error("reopening the log: {0}")]
    Reopen(#[from] OpenError),
    /// A sync of a repaired segment failed, or it could not be put in place.
    #[error("repairing the log: {0}")]
    Repair(#[source] RewriteError),
    /// This replica has stopped before.
    #[error("the replica has stopped after a fatal error")]
    Ended,
}

impl Fatal {
    /// The corruption that caused the error, if any. A replica recovers from that.
    pub(crate) fn corruption(&self) -> Option<Corruption> {
        match self {
            Self::Read(error) | Self::Truncate(TruncateError::Read(error)) => Corruption::of(error),
            _ => None,
        }
    }
}

impl OpenError {
    pub(crate) fn corruption(&self) -> Option<Corruption> {
        match self {
            Self::Read(error) | Self::Truncate(TruncateError::Read(error)) => Corruption::of(error),
            _ => None,
        }
    }
}

/// Why lost records cannot be discarded.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum DiscardError {
    /// Only the leader discards records; the others copy the result.
    #[error("this replica is not the leader")]
    NotLeader,
    /// They are not the records that the caller has listed.
    #[error("other records are lost than those that were listed; list them again")]
    Changed,
    /// A replica has not responded, or is sending copies.
    #[error(
        "another replica may have a copy; start all nodes of the partition, and wait for the repair"
    )]
    MayHaveCopy,
    /// Replicas would not agree about their state without them.
    #[error(
        "the lost entries include the state of the cluster or of groups; restore the segment's files from a backup"
    )]
    NotRecords,
    /// More transactions may have ended among the lost entries than these can hold markers.
    #[error(
        "the records of a transaction whose marker is lost cannot be marked as aborted; delete the records before offset {0}, or restore the segment's files from a backup"
    )]
    CannotAbort(Offset),
    /// The partition is tiered, and cannot write the checkpoint that precedes a discard.
    #[error("the partition cannot store the loss: {0}")]
    CannotStore(ProposeError),
}

/// Why a fetch or an offset lookup failed.
#[derive(Debug, Error)]
pub enum FetchError {
    /// The offset is before the start or past the end of the log.
    #[error("offset {offset} is outside [{start}, {end}]")]
    OutOfRange {
        /// The requested offset.
        offset: Offset,
        /// The first readable offset.
        start: Offset,
        /// The end offset (exclusive).
        end: Offset,
    },
    /// A new leader does not know the high watermark yet; retry.
    #[error("the new leader does not know the high watermark yet; retry")]
    NotAvailable,
    /// The log cannot be read.
    #[error("reading the log: {0}")]
    Read(#[from] ReadError),
    /// The records at the requested offset are corrupt on this replica.
    #[error("the records from offset {} to {} are corrupt; see `laminarmq cluster health`", .0.start, .0.end.get() - 1)]
    Lost(Range<Offset>),
    /// A stored batch is invalid, although it was validated when it was received.
    #[error("batch at offset {offset}: {what}")]
    Batch {
        /// Base offset of the batch.
        offset: Offset,
        /// Reason.
        what: String,
    },
}

impl FetchError {
    /// Whether the same request may succeed later.
    #[must_use]
    pub fn is_retriable(&self) -> bool {
        matches!(self, Self::NotAvailable)
    }
}
