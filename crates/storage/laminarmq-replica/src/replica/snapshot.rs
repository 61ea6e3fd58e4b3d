//! Installs a snapshot: resets the log of a follower that needs entries which the leader no longer has.
//!
//! A snapshot contains only the log start and the members. All other state is in the entries after it, because a leader
//! never moves its log start past its last committed checkpoint of the producer state. The steps, in this order:
//!
//! ```text
//! came     the raft crate accepted it: other messages are rejected until it is installed
//! saving   its start, members and commit index are being saved, together with the vote state
//! saved    the log is reset, durably; then the `Ready` is processed, and the snapshot is acknowledged
//! ```
//!
//! - The state is saved first. If the log were reset first, the term before its start would be unknown after a crash.
//!   If the state is saved and the log is not reset, opening the replica detects this (see [`is_snapshot`]) and resets
//!   the log: the entry before the saved start is missing or has another term, and the saved commit index is not after
//!   the start.
//! - The reset deletes only obsolete entries. Those up to the snapshot are committed, and the leader's trim has deleted
//!   them. Those after it do not match the leader's log.

use laminarmq::{Log, LogEnv, TruncateError, poll_ready};

use crate::consensus::{Consensus, RaftReady};
use crate::derived::Derived;
use crate::membership::MembershipAt;
use crate::replica::Replica;
use crate::replica::reopen::Change;
use crate::replica::trim::drop_segments_before;
use crate::state::LogStart;
use crate::trim::Trim;
use crate::{
    DropReason, Effects, Fatal, GroupState, LogIndex, LogPoint, Offset, PeerBody, PeerError,
    PeerMessage, ReplicaId, Term,
};

/// A snapshot that is being installed.
pub(crate) struct SnapshotInstall {
    start: LogStart,
    members: MembershipAt,
    step: Step,
    /// The `Ready` that contains the snapshot; it waits until the log is reset.
    ready: Option<RaftReady>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Came,
    Saving,
    Saved,
}

impl<E: LogEnv> Replica<E> {
    /// Processes a snapshot message whose fields were validated.
    pub(super) fn step_snapshot(
        &mut self,
        from: ReplicaId,
        mut message: PeerMessage,
    ) -> Result<(), PeerError> {
        let PeerBody::Snapshot {
            at,
            offset,
            members,
        } = &mut message.body
        else {
            return self.consensus.step(from, &message);
        };
        let at = *at;
        let start_offset = *offset;
        // Among removed batches, the leader knows only where their offsets begin.
        *offset = self.high_watermark.max(*offset);
        if members.index < self.members.index {
            // A replica that joins was started with members that are newer than the log it
            // receives.
            members.clone_from(&self.members);
        }
        let install = SnapshotInstall {
            start: LogStart {
                index: LogIndex(at.index.get() + 1),
                prev_term: at.term,
                offset: *offset,
            },
            members: members.clone(),
            step: Step::Came,
            ready: None,
        };
        // The leader repeats its start while the disk is full, and each reply would wait in memory for the unwritten entries.
        let is_answered_later = self.consensus.store().unwritten().is_some()
            && message.term == self.leader_epoch()
            && at.index <= self.consensus.commit();
        if !is_answered_later {
            self.consensus.step(from, &message)?;
        }
        if self.consensus.has_snapshot() {
            self.install = Some(install);
        } else if is_answered_later && at.index > self.last_written() {
            // Only entries in memory keep this snapshot from replacing the log. Without them, the next one does.
            self.halt(Change::None);
        } else {
            self.trim_applied(Trim {
                first: install.start.index,
                offset: start_offset,
            });
        }
        Ok(())
    }

    /// Whether processing of `Ready`s must wait for a snapshot.
    pub(super) fn waits_for_snapshot(&self) -> bool {
        self.install
            .as_ref()
            .is_some_and(|install| install.ready.is_some())
    }

    /// Keeps the `Ready` that contains the snapshot.
    #[cold]
    pub(super) fn hold_ready(&mut self, ready: RaftReady) {
        assert!(ready.entries == 0, "nothing was heard since it came");
        self.install.as_mut().expect("a snapshot has come").ready = Some(ready);
    }

    /// Whether there is a snapshot to be saved.
    pub(super) fn wants_snapshot_saved(&self) -> bool {
        self.install
            .as_ref()
            .is_some_and(|install| install.ready.is_some() && install.step == Step::Came)
    }

    /// The state that is about to be saved includes the snapshot, if there is one.
    pub(super) fn saving_snapshot(&mut self) {
        if let Some(install) = &mut self.install {
            install.step = Step::Saving;
        }
    }

    /// Marks the snapshot as saved if it was part of the state that was saved.
    pub(super) fn saved_snapshot(&mut self) {
        if let Some(install) = &mut self.install
            && install.step == Step::Saving
        {
            install.step = Step::Saved;
        }
    }

    /// The disk was too full to save the state: the snapshot must be saved again.
    pub(super) fn snapshot_was_refused(&mut self) {
        if let Some(install) = &mut self.install
            && install.step == Step::Saving
        {
            install.step = Step::Came;
        }
    }

    /// Adds the snapshot to a state that is to be saved.
    pub(super) fn with_snapshot(&self, state: GroupState) -> GroupState {
        match &self.install {
            Some(install) if install.ready.is_some() => GroupState {
                commit: LogIndex(install.start.index.get() - 1),
                membership: install.members.clone(),
                start: install.start,
                ..state
            },
            _ => state,
        }
    }

    /// Resets the log if the snapshot is saved; returns its `Ready`, which can then
    /// continue.
    ///
    /// If the disk is too full for that, it is retried after [`Replica::retry`].
    pub(super) fn install_snapshot(
        &mut self,
        effects: &mut Effects<E>,
    ) -> Result<Option<RaftReady>, Fatal> {
        if self.start_waits {
            return Ok(None);
        }
        let Some(install) = self.install.take_if(|it| it.step == Step::Saved) else {
            return Ok(None);
        };
        let start = install.start;
        if !self.consensus.store_mut().reset(start)? {
            self.start_waits = true;
            self.install = Some(install);
            return Ok(None);
        }
        let before = LogIndex(start.index.get() - 1);
        tracing::info!(
            group = self.config.group.get(),
            start = start.index.get(),
            offset = start.offset.get(),
            "replaced the local log with a snapshot: the leader no longer has the entries that this replica is missing"
        );
        self.start = start;
        self.members = install.members;
        self.consensus.snapshot_installed(&self.members.members);
        self.tail_cache.clear();
        self.tail_cache_changed();
        for gone in self.applying.drain(..).chain(self.tracked.drain(..)) {
            effects
                .dropped
                .extend(gone.token.map(|token| (token, DropReason::Overwritten)));
        }
        self.tracked_bytes = 0;
        self.end_offset = start.offset;
        self.derived = Derived::default();
        self.own_noop = None;
        self.persisting.forget_starts();
        // In doubt: save the state again, since the one with the snapshot had to say that no entry
        // after the start is committed.
        self.persisting.state |= self.doubt.is_some();
        self.applied = before;
        self.delivered = LogIndex(0);
        self.visible = before;
        self.high_watermark = self.high_watermark.max(start.offset);
        effects.commands.clear();
        effects.reset = Some(start);
        let mut ready = install
            .ready
            .expect("it was saved, so its `Ready` was taken");
        ready.has_vote_state = false;
        Ok(Some(ready))
    }
}

/// The snapshot for a follower that needs entries before the start of this log.
pub(super) fn snapshot<E: LogEnv>(
    consensus: &Consensus<E>,
    end_offset: Offset,
    members: &MembershipAt,
) -> Result<PeerBody, Fatal> {
    let start = consensus.store().start();
    let unwritten = consensus.store().unwritten();
    // Not the start offset: that may be inside the first entry, and is determined by the trim.
    let offset = if start.index < consensus.store().written_end() {
        match consensus.store().losses.range_at(start.index.get()) {
            Some(lost) => lost.offsets.start,
            None => Offset(poll_ready(consensus.log().entry(start.index.get()))?.key),
        }
    } else if let Some(first) = unwritten.and_then(|it| it.get(start.index)) {
        first.cached.base_offset
    } else {
        end_offset
    };
    Ok(PeerBody::Snapshot {
        at: LogPoint {
            index: LogIndex(start.index.get() - 1),
            term: start.prev_term,
        },
        offset,
        members: members.clone(),
    })
}

/// Whether a saved start that is ahead of the log came with a snapshot, not from a trim.
///
/// A trim is a committed entry after the start that it sets. If `commit` is before the start, there was no such trim.
pub(super) fn is_snapshot(state: &GroupState, term_before: Option<Term>) -> bool {
    state.commit.get() + 1 == state.start.index.get() && term_before != Some(state.start.prev_term)
}

/// Resets the log to start at `index`. Returns false if the disk is too full.
///
/// If the start file cannot be written, for instance on a full disk, whole segments are deleted to make room for it.
pub(crate) fn reset_log<E: LogEnv>(
    log: &mut Log<E>,
    index: LogIndex,
) -> Result<bool, TruncateError> {
    let mut result = poll_ready(log.reset(index.get()));
    if matches!(result, Err(TruncateError::StartFile { .. })) && drop_segments_before(log, index)? {
        result = poll_ready(log.reset(index.get()));
    }
    match result {
        Ok(()) => Ok(true),
        Err(error @ (TruncateError::StartFile { .. } | TruncateError::NoRoom { .. })) => {
            tracing::warn!(%error, "cannot reset a log now, retrying later");
            Ok(false)
        }
        Err(error) => Err(error),
    }
}
