//! Messages between the replicas of a group.
//!
//! An append holds the bytes of its batches as two shared buffers each, so sending a batch to
//! several peers does not copy it. The transport encodes the messages. A received message is
//! validated before it is processed; see [`PeerError`](crate::PeerError).

use bytes::Bytes;

use crate::{EntryKind, LogIndex, MembershipAt, Offset, Term};

/// A message between two replicas. The connection identifies the sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerMessage {
    /// The sender's term. In a [`PeerBody::PreVote`] and a reply that grants it: the term of the
    /// election.
    pub term: Term,
    /// The content.
    pub body: PeerBody,
}

/// A position in the log: an index and the term of the entry there. Index 0 has term 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogPoint {
    /// Index of the entry.
    pub index: LogIndex,
    /// Term of the entry.
    pub term: Term,
}

/// The content of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerBody {
    /// Pre-vote request: asks whether the receiver would vote for the sender in that term. It does
    /// not change the receiver's state.
    PreVote {
        /// The candidate's last entry.
        last: LogPoint,
        /// The last entry that the candidate knows to be committed.
        commit: LogPoint,
    },
    /// The reply to [`PeerBody::PreVote`].
    PreVoteReply(VoteReply),
    /// Vote request.
    Vote {
        /// The candidate's last entry.
        last: LogPoint,
        /// The last entry that the candidate knows to be committed.
        commit: LogPoint,
        /// The leader requested this election (leadership transfer), so its lease does not prevent
        /// votes.
        transfer: bool,
    },
    /// The reply to [`PeerBody::Vote`].
    VoteReply(VoteReply),
    /// Entries to append, or none (a probe).
    Append {
        /// The entry before the first one.
        prev: LogPoint,
        /// The leader's commit index; may be far past the entries of this message.
        commit: LogIndex,
        /// Entries from `prev.index + 1` on, without gaps.
        entries: Vec<PeerEntry>,
    },
    /// The reply to [`PeerBody::Append`].
    AppendReply {
        /// The result.
        result: AppendResult,
        /// The sender's commit index.
        commit: LogIndex,
    },
    /// Snapshot: the leader no longer has the entries that the receiver needs next, so the receiver
    /// must reset its log to start after `at`. It contains only metadata, a few hundred bytes at
    /// most; the entries after it follow as appends. The producer state and the state of a state
    /// machine are in those entries. The reply is an [`AppendResult::Matched`].
    Snapshot {
        /// The last entry that the snapshot covers: the one before the start of the sender's log.
        at: LogPoint,
        /// The offset of the first data entry after the snapshot.
        offset: Offset,
        /// The members, with the entry that set them, which may be before or after `at`.
        members: MembershipAt,
    },
    /// The leader's heartbeat.
    Heartbeat {
        /// The commit index, limited to entries that the receiver is known to have.
        commit: LogIndex,
    },
    /// The reply to [`PeerBody::Heartbeat`].
    HeartbeatReply {
        /// The sender's commit index.
        commit: LogIndex,
    },
    /// A heartbeat that also proposes to quiesce the group (idle, no heartbeats): from then on the leader counts as
    /// alive as long as its node does.
    Quiesce {
        /// As in the heartbeat.
        commit: LogIndex,
    },
    /// The reply to [`PeerBody::Quiesce`] of a member that has quiesced. Others send a
    /// [`PeerBody::HeartbeatReply`].
    QuiesceReply {
        /// As in [`PeerBody::HeartbeatReply`].
        commit: LogIndex,
    },
    /// Leadership transfer: the receiver must start an election immediately.
    TimeoutNow,
    /// Log status request of a replica in doubt: it may be missing acknowledged entries, and does
    /// not vote until it has recovered them. The message's term has no meaning.
    LogStatusRequest {
        /// Identifies the current run of the sender, since it was opened.
        nonce: u64,
        /// The sender's last entry; index 0 if its log is empty.
        last: LogPoint,
        /// Whether its last segment was missing. Only a tiered partition sets it.
        has_lost_files: bool,
    },
    /// The reply to [`PeerBody::LogStatusRequest`]: the status of the sender's log.
    LogStatusReply {
        /// As in the request.
        nonce: u64,
        /// The sender's last entry.
        last: LogPoint,
        /// Whether the sender is the leader of the message's term.
        leads: bool,
    },
    /// A member tells the leader how far it has compacted its log. Does not wake a quiesced group.
    CompactionReport {
        /// The entries below this index are compacted, durably.
        compacted: LogIndex,
    },
    /// The leader's reply to [`PeerBody::CompactionReport`].
    CompactionReply {
        /// All members have compacted the entries below this index.
        compacted: LogIndex,
    },
    /// The sender's log is damaged. The message's term has no meaning, and it does not wake a quiesced group.
    RepairRequest(RepairRequest),
    /// The reply to [`PeerBody::RepairRequest`].
    RepairReply(Box<RepairReply>),
}

/// Asks for copies of lost entries. With no entries, it only reports the damage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RepairRequest {
    /// Identifies the current run of the sender, since it was opened.
    pub nonce: u64,
    /// The first lost entry.
    pub first: LogIndex,
    /// The index after the last one.
    pub end: LogIndex,
    /// The last lost entry or a later one of the sender's log, whose term it knows; index 0 if there is none. A log that has it
    /// has the same entries before it.
    pub anchor: LogPoint,
    /// Whether the lost entries are committed, so that the receiver's committed entries are copies of them.
    pub is_committed: bool,
}

/// The reply to a [`RepairRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RepairReply {
    /// As in the request.
    pub nonce: u64,
    /// As in the request.
    pub first: LogIndex,
    /// Whether the sender is the leader of the message's term.
    pub leads: bool,
    /// Whether the sender knows of no damage in its own log.
    pub is_whole: bool,
    /// What the sender has.
    pub copies: Copies,
}

/// What a replica has of the entries that another one has lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Copies {
    /// Entries from the first one on, without gaps; at least one.
    Entries(Vec<StoredEntry>),
    /// None before this index.
    NoneBefore(LogIndex),
    /// None: its log does not have the anchor.
    OtherLog,
    /// The first entry was deleted by a committed trim.
    Trimmed {
        /// As in [`PeerBody::Snapshot`].
        at: LogPoint,
        /// Likewise.
        offset: Offset,
        /// Likewise.
        members: MembershipAt,
        /// Whether its log has the anchor.
        has_anchor: bool,
    },
}

/// An entry with the offset under which a log stores it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredEntry {
    /// The entry.
    pub entry: PeerEntry,
    /// The offset of its first record. For an internal entry: that of the next record.
    pub base_offset: Offset,
}

impl PeerBody {
    /// Whether the message belongs to the repair of a corrupt log.
    #[must_use]
    pub fn is_repair(&self) -> bool {
        matches!(self, Self::RepairRequest(_) | Self::RepairReply(_))
    }
}

/// The reply to a vote or pre-vote request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VoteReply {
    /// Whether the vote is granted.
    pub granted: bool,
    /// If not granted: the last entry that the sender knows to be committed.
    pub commit: LogPoint,
}

/// The result of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendResult {
    /// Everything up to this index is persisted on the sender and matches the leader's log.
    Matched(LogIndex),
    /// The entry before the first one does not match.
    Rejected {
        /// `prev.index` of the append.
        at: LogIndex,
        /// The entry that the leader should try next.
        hint: LogPoint,
    },
}

/// One log entry in a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerEntry {
    /// Index in the log.
    pub index: LogIndex,
    /// Term of the leader that created it.
    pub term: Term,
    /// The kind of entry.
    pub kind: EntryKind,
    /// [`FLAG_ROLL`](crate::FLAG_ROLL) or 0.
    pub flags: u8,
    /// The bytes. For a data entry: the batch, with its offset and epoch set.
    pub payload: Payload,
}

/// The bytes of an entry in up to two shared buffers: a small one that the leader wrote, and a
/// large one that is never copied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Payload {
    /// The first buffer: the header of a batch, or empty if `body` holds all bytes.
    pub head: Bytes,
    /// The remaining bytes.
    pub body: Bytes,
}

impl Payload {
    /// A payload in one buffer.
    #[must_use]
    pub fn whole(body: Bytes) -> Self {
        Self {
            head: Bytes::new(),
            body,
        }
    }

    /// The total length in bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.head.len() + self.body.len()
    }

    /// Whether the length is 0.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// All bytes in one buffer, which is a copy unless they were in one already.
    #[must_use]
    pub fn joined(self) -> Bytes {
        if self.head.is_empty() {
            self.body
        } else {
            self.pieces().concat().into()
        }
    }

    /// The first buffer that is not empty. That of a batch has its whole header.
    #[inline]
    pub(crate) fn front(&self) -> &[u8] {
        if self.head.is_empty() {
            &self.body
        } else {
            &self.head
        }
    }

    /// The buffers in order.
    #[must_use]
    pub fn pieces(&self) -> [&[u8]; 2] {
        [&self.head, &self.body]
    }
}
