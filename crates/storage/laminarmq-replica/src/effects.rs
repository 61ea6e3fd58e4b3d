//! Actions that the caller must perform for a replica.

use bytes::Bytes;
use laminarmq::LogEnv;

use crate::state::LogStart;
use crate::unwritten::Placed;
use crate::{DiskJob, LogIndex, Offset, PeerMessage, PersistJob, ReplicaId, Role, Term, Token};

/// The result of one [`Replica::advance`](crate::Replica::advance). The caller must perform all of
/// it.
///
/// Each proposal's token is returned at most once in `appended`, and exactly once in either
/// `committed` or `dropped`.
pub struct Effects<E: LogEnv> {
    /// Messages to send, in this order per peer. Losing some is allowed.
    pub messages: Vec<(ReplicaId, PeerMessage)>,
    /// Proposals that this replica has appended to its log, in log order. They may still be dropped.
    pub appended: Vec<Appended>,
    /// Proposals that are persisted on a quorum (acknowledgements wait for this), in log order. Trims, membership changes
    /// and commands are listed once this replica has applied them, so later reads from it reflect them.
    pub committed: Vec<Committed>,
    /// The log was replaced by an empty one that starts here, since the leader no longer has the entries that followed.
    /// The group's state machine must clear its state before it applies `commands`.
    pub reset: Option<LogStart>,
    /// Committed commands to apply to the group's state machine, in log order.
    pub commands: Vec<(LogIndex, Bytes)>,
    /// Proposals that were dropped.
    pub dropped: Vec<(Token, DropReason)>,
    /// A job to run on another thread. Pass its result to
    /// [`Replica::on_persisted`](crate::Replica::on_persisted). At most one job is in flight.
    pub persist: Option<Box<PersistJob<E>>>,
    /// Jobs to run on other threads, in any order. Pass each result to [`Replica::on_job_done`](crate::Replica::on_job_done).
    /// Only a few are in flight at a time.
    pub jobs: Vec<DiskJob<E>>,
    /// The log has changed beneath the replica, which has halted: call [`Replica::reopen`](crate::Replica::reopen).
    pub must_reopen: bool,
    /// The new high watermark, if it changed.
    pub high_watermark: Option<Offset>,
    /// The new role, term and leader, if any of them changed.
    pub leadership: Option<Leadership>,
    /// The replica has recovered all entries that it may have been missing, and this is saved; see
    /// [`ReplicaConfig::possible_data_loss`](crate::ReplicaConfig::possible_data_loss). The saved state of a tiered partition keeps
    /// the doubt a little longer, until a leader has committed.
    pub doubt_resolved: bool,
    /// More commands are ready: call `advance` again once these are applied.
    pub more: bool,
    /// Memory for the entries of an append, which is empty between them.
    pub(crate) placed: Vec<Placed>,
}

impl<E: LogEnv> Effects<E> {
    /// Resets what the caller has read. It has emptied the lists, and taken the job.
    pub(crate) fn reuse(&mut self) {
        debug_assert!(self.messages.is_empty() && self.commands.is_empty() && self.jobs.is_empty());
        debug_assert!(self.appended.is_empty() && self.committed.is_empty());
        debug_assert!(self.dropped.is_empty() && self.persist.is_none());
        (self.reset, self.high_watermark, self.leadership) = (None, None, None);
        (self.must_reopen, self.doubt_resolved, self.more) = (false, false, false);
    }
}

impl<E: LogEnv> Default for Effects<E> {
    fn default() -> Self {
        Self {
            messages: Vec::new(),
            appended: Vec::new(),
            committed: Vec::new(),
            reset: None,
            commands: Vec::new(),
            dropped: Vec::new(),
            persist: None,
            jobs: Vec::new(),
            must_reopen: false,
            high_watermark: None,
            leadership: None,
            doubt_resolved: false,
            more: false,
            placed: Vec::new(),
        }
    }
}

/// The role of a replica, and the leader that it knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leadership {
    /// The role of this replica.
    pub role: Role,
    /// The current term.
    pub term: Term,
    /// The leader of the term, if known.
    pub leader: Option<ReplicaId>,
}

/// A proposal that was appended to the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// The caller's id of the proposal.
    pub token: Token,
    /// Index of its entry.
    pub index: LogIndex,
    /// Offset of its first record; for a command, the offset of the next record.
    pub base_offset: Offset,
    /// The offset after its last record.
    pub next_offset: Offset,
}

/// A committed proposal: no failure that the flush setting covers can undo it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Committed {
    /// The caller's id of the proposal.
    pub token: Token,
    /// Index of its entry.
    pub index: LogIndex,
    /// Offset of its first record; for a command, the offset of the next record.
    pub base_offset: Offset,
    /// The offset after its last record.
    pub next_offset: Offset,
}

/// Why a proposal was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DropReason {
    /// It was never appended to a log, on any replica, so it is certainly not committed.
    NeverAppended,
    /// A newer leader replaced it in the local log, or the replica has halted. Another replica may still have it, so it may or
    /// may not be committed.
    Overwritten,
}
