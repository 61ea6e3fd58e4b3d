//! Acknowledgement of appends, and the replicas that count for it.
//!
//! - No append is acknowledged before its commit, whatever `acks` its producer has asked for.
//! - Appends with `acks=all` are rejected while fewer replicas are in sync than `min.insync.replicas`.
//! - An append is acknowledged once it is committed and that many replicas have persisted it. Only the
//!   leader of the term in which it was written can tell: in a later term its log index may hold another
//!   entry.
//! - If the number of in-sync replicas falls below `min.insync.replicas` meanwhile, the append fails
//!   without further waiting. It also fails if the leader loses its quorum.

use super::{Outputs, Partition, Waiting};
use crate::delayed_appends::DelayedAppend;
use crate::{Ack, Output, ShardTypeConfig, replica_replacement};
use laminarmq_replica::ReplicaId;
use laminarmq_types::ShardError;
use laminarmq_types::limits::DELAYED_APPENDS_MAX;

impl<O: ShardTypeConfig> Partition<O> {
    /// Checks that enough replicas are in sync for the append, and that the limit of delayed appends is not
    /// reached. A replica that is not the leader returns `Ok`: the proposal then fails with that error.
    pub(crate) fn check_in_sync(&self, ack: Ack) -> Result<(), ShardError> {
        let Ack::Quorum { min_in_sync } = ack else {
            return Ok(());
        };
        if !self.replica.is_leader() {
            return Ok(());
        }
        if self.delayed.len() >= DELAYED_APPENDS_MAX {
            return Err(ShardError::TooManyDelayed);
        }
        if min_in_sync <= 1 {
            return Ok(());
        }
        // A new leader knows that a follower is in sync before the next tick updates `self.in_sync`.
        let in_sync = |id| self.in_sync.contains(id) || self.is_in_sync(id);
        let in_sync = replica_replacement::taking_part(self.replica.members(), in_sync);
        if in_sync < min_in_sync {
            let wanted = min_in_sync;
            return Err(ShardError::NotEnoughReplicas { in_sync, wanted });
        }
        Ok(())
    }

    /// Acknowledges an append that is in the log, or delays it until enough replicas have persisted it.
    pub(super) fn delay(&mut self, mut delayed: DelayedAppend<O>, out: &mut Outputs<O>) {
        O::release_memory(&mut delayed.reply);
        if delayed.is_over(&self.replica) {
            self.answer(delayed, out);
        } else {
            self.delayed.push(delayed);
        }
    }

    #[inline]
    pub(super) fn answer(&self, delayed: DelayedAppend<O>, out: &mut Outputs<O>) {
        out.push(Output::Appended {
            result: Ok(self.placed(delayed.base_offset, delayed.repeated, &delayed.duplicates)),
            reply: delayed.reply,
        });
    }

    /// Number of in-sync replicas, as published.
    pub(super) fn in_sync(&self) -> u32 {
        replica_replacement::taking_part(self.replica.members(), |id| self.in_sync.contains(id))
    }

    pub(super) fn see_in_sync(&mut self) -> bool {
        let mut in_sync = std::mem::take(&mut self.in_sync);
        let non_voting: Vec<_> = self.non_voting().copied().collect();
        let is_news = in_sync.see(self.replica.members(), &non_voting, |id| {
            self.is_in_sync(id)
        });
        self.in_sync = in_sync;
        self.in_sync_moved |= is_news;
        self.must_align_starts |= is_news;
        is_news
    }

    /// Whether a replica is in sync right now, according to the leader.
    pub(super) fn is_in_sync(&self, id: ReplicaId) -> bool {
        let replica = &self.replica;
        if id == replica.id() {
            return replica.is_leader();
        }
        // A replica that does not know the current membership might need a vote from a lost replica.
        let is_active = replica.progress(id).is_some_and(|it| it.active);
        let is_informed = replica.knows_members(id) || replica.lacks_members_entry();
        is_active && is_informed && !replica.is_behind(id)
    }

    /// Acknowledges the delayed appends that enough replicas have persisted, and fails those whose outcome
    /// this replica can no longer determine.
    #[inline(never)]
    pub(super) fn answer_delayed(&mut self, out: &mut Outputs<O>) {
        let replica = &self.replica;
        let term = replica.is_leader().then(|| replica.leader_epoch());
        // After a leader change the log index may hold another entry, and only the leader knows which
        // replicas have persisted it.
        for delayed in self.delayed.take(|delayed| Some(delayed.term) != term) {
            delayed.refuse(ShardError::Unconfirmed, out);
        }
        for delayed in self.delayed.take_over(replica) {
            self.answer(delayed, out);
        }
    }

    /// Fails the appends that wait for their commit. An isolated replica would learn their outcome only after its links return,
    /// while the producers could write to the new leader.
    pub(super) fn refuse_uncommitted(&mut self, out: &mut Outputs<O>) {
        for waiting in self.waiting.values_mut() {
            if matches!(waiting, Waiting::Append { .. }) {
                std::mem::replace(waiting, Waiting::Answered).refuse(ShardError::Unconfirmed, out);
            }
        }
    }

    /// The number of in-sync replicas has decreased: fails pending appends that require more.
    #[cold]
    pub(super) fn refuse_out_of_sync(&mut self, out: &mut Outputs<O>) {
        let in_sync = self.in_sync();
        for delayed in self.delayed.take(|delayed| delayed.min_in_sync > in_sync) {
            let wanted = delayed.min_in_sync;
            delayed.refuse(
                ShardError::NotEnoughReplicasAfterAppend { in_sync, wanted },
                out,
            );
        }
        for waiting in self.waiting.values_mut() {
            let wanted = match waiting {
                Waiting::Append { ack, .. } => match ack {
                    Ack::Quorum { min_in_sync } if *min_in_sync > in_sync => *min_in_sync,
                    _ => continue,
                },
                _ => continue,
            };
            let waiting = std::mem::replace(waiting, Waiting::Answered);
            waiting.refuse(
                ShardError::NotEnoughReplicasAfterAppend { in_sync, wanted },
                out,
            );
        }
    }
}
