//! Applies a trim before its entry, where that entry waits behind batches that a full disk cannot store
//! (`docs/adr/0016-full-disks.md`).
//!
//! - Only applied entries are deleted, which Raft allows each replica at any time.
//! - The newest applied checkpoint stays, because the derived state is rebuilt from it.
//! - The leader tells a follower its start with a snapshot message. A follower that has those entries does not install it.
//! - A state machine never trims early: only its owner knows which commands it needs.

use laminarmq::{LogEnv, ReadError};

use crate::derived::newest_checkpoint;
use crate::replica::Replica;
use crate::replica::snapshot::snapshot;
use crate::trim::Trim;
use crate::{Effects, Fatal, LogIndex, Offset, PeerMessage, PeerProgress, ReplicaId, TrimTo};

/// The part of a requested trim that may be applied before it is committed. Of two, the greater deletes more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EarlyTrim(Trim);

impl<E: LogEnv> Replica<E> {
    /// As leader: plans the early part of a trim, if it has one. Of a trim to an offset, that keeps the last record,
    /// so a repeated request still has something to propose, and reaches all replicas.
    pub fn plan_early_trim(&self, to: TrimTo) -> Option<EarlyTrim> {
        if !self.is_leader() || self.is_only_member() || self.config.state_machine {
            return None;
        }
        let to = match to {
            TrimTo::Index(first) => TrimTo::Index(first.min(LogIndex(self.visible.get() + 1))),
            TrimTo::Offset(_) | TrimTo::HighWatermark => {
                let end = self.resolve_visible(to).ok()?.offset;
                TrimTo::Offset(Offset(end.get().checked_sub(1)?))
            }
        };
        let early = self.resolve_visible(to).ok()?;
        (early.first > self.start.index).then_some(EarlyTrim(early))
    }

    /// The offset before which a share group has finished all records, whatever becomes of the uncommitted entries. `None`: unknown.
    pub fn committed_ledger_start(&self, group: &str) -> Option<Offset> {
        self.derived.outcomes.start_at(group, self.visible)
    }

    /// Deletes the planned entries on this replica, as far as possible. Returns whether its start has moved; call
    /// [`Replica::advance`] then.
    pub fn trim_early(&mut self, EarlyTrim(trim): EarlyTrim) -> bool {
        self.trim_applied(trim)
    }

    pub(super) fn trim_applied(&mut self, wanted: Trim) -> bool {
        let is_possible = self.takes_part()
            && !self.config.state_machine
            && !self.is_damaged()
            && !self.is_in_doubt();
        if !is_possible || wanted.first <= self.start.index {
            return false;
        }
        match self.limit_to_checkpoint(wanted) {
            Ok(None) => false,
            Ok(Some(trim)) => {
                self.persisting.save_state_now();
                self.move_start(trim).is_some()
            }
            Err(error) => {
                self.consensus.store().suspect(&error);
                false
            }
        }
    }

    fn limit_to_checkpoint(&self, wanted: Trim) -> Result<Option<Trim>, ReadError> {
        if self.derived.first_needed() == self.start.index {
            return Ok(None);
        }
        let applied = self.start.index.get() + 1..self.applied.get() + 1;
        let Some(checkpoint) = newest_checkpoint(self.log(), applied)? else {
            return Ok(None);
        };
        let first = wanted.first.min(checkpoint);
        let offset = self.base_offset_of(first)?.min(wanted.offset);
        Ok(Some(Trim { first, offset }))
    }

    /// As leader: tells the start of the log to those followers that lack entries and have a full disk. Returns whether there
    /// are any; call [`Replica::advance`] then.
    pub fn announce_start(&mut self, is_full: impl Fn(ReplicaId) -> bool) -> bool {
        let last = self.last_index();
        self.announce_start_to(|peer, progress| progress.matched < last && is_full(peer))
    }

    /// Whether the log starts after the last committed trim that this replica has applied since it was opened.
    pub fn has_trimmed_early(&self) -> bool {
        self.start.offset > self.committed_start
    }

    /// As [`Self::announce_start`], for the followers that have that start. Theirs is earlier if they have missed an early trim that was never committed.
    pub fn align_starts(&mut self) -> bool {
        let start = self.start;
        self.has_trimmed_early()
            && self.announce_start_to(|_, progress| progress.matched >= start.index)
    }

    fn announce_start_to(&mut self, is_chosen: impl Fn(ReplicaId, PeerProgress) -> bool) -> bool {
        if self.config.state_machine || self.consensus.store().start().index.get() <= 1 {
            return false;
        }
        let is_recipient = |peer: &ReplicaId| {
            (self.progress(*peer))
                .is_some_and(|progress| progress.responds && is_chosen(*peer, progress))
        };
        let members = self.members();
        let peers = (members.voters.iter())
            .chain(&members.outgoing)
            .chain(&members.learners);
        let recipients = Vec::from_iter(peers.copied().filter(is_recipient));
        self.start_recipients.extend(recipients);
        !self.start_recipients.is_empty()
    }

    pub(super) fn send_start(&mut self, effects: &mut Effects<E>) -> Result<(), Fatal> {
        while let Some(to) = self.start_recipients.pop() {
            if self.is_leader() && self.persisting.is_vote_saved() && self.can_describe_start() {
                let body = snapshot(&self.consensus, self.end_offset, &self.members)?;
                let term = self.leader_epoch();
                effects.messages.push((to, PeerMessage { term, body }));
            }
        }
        Ok(())
    }
}
