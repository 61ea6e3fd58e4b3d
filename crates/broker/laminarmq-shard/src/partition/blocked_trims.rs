//! Frees full disks although the entries that would do it wait behind batches that they cannot store (`docs/adr/0016-full-disks.md`).

use super::Partition;
use super::room::has_room;
use crate::ShardTypeConfig;
use crate::space::Level;
use crate::watched_trims::{Stall, TrimCause};
use laminarmq_replica::{EarlyTrim, TrimTo};
use laminarmq_types::limits::{STALLED_TRIM_TICKS, START_ANNOUNCEMENT_TICKS};

impl<O: ShardTypeConfig> Partition<O> {
    /// Remembers a trim, in case it cannot be committed.
    pub(crate) fn watch_trim(&mut self, to: TrimTo, cause: TrimCause) {
        if !self.leads_batches_of_others() {
            return;
        }
        self.forget_outdated_trims();
        let watched = self.watched_trims.get_or_insert_default();
        watched.term = self.replica.leader_epoch();
        let countdown = match cause {
            TrimCause::Request => &mut watched.requested,
            TrimCause::Retention => &mut watched.expired,
        };
        countdown.next = countdown.next.max(self.replica.plan_early_trim(to));
    }

    fn leads_batches_of_others(&self) -> bool {
        self.replica.is_leader()
            && !self.replica.is_only_member()
            && !self.replica.has_state_machine()
    }

    fn forget_outdated_trims(&mut self) {
        self.watched_trims.take_if(|watched| {
            watched.is_idle()
                || !self.replica.is_leader()
                || self.replica.leader_epoch() != watched.term
        });
    }

    /// Runs at each tick. Returns whether the partition has work to do.
    pub(crate) fn unblock_trims(&mut self) -> bool {
        let aligns = std::mem::take(&mut self.must_align_starts) && self.replica.align_starts();
        aligns | self.apply_blocked_trim() | self.end_stall() | self.tend_full_nodes()
    }

    /// Discards the batches that full disks have kept from being committed for long. None of them is acknowledged. If this leader cannot
    /// withdraw them, it leaves the election to the others. The log of the winner ends with a batch that it could store.
    fn end_stall(&mut self) -> bool {
        if self.stands_aside && self.replica.leader().is_some() {
            self.set_standing_aside(false);
        }
        let high_watermark = self.replica.high_watermark();
        if !self.leads_batches_of_others() || !self.replica.has_uncommitted_data() {
            self.stall = Stall::default();
            return false;
        }
        if self.stall.tick(high_watermark) < STALLED_TRIM_TICKS || !self.lacks_room_to_commit() {
            return false;
        }
        self.stall = Stall::default();
        if !self.replica.withdraw_uncommitted() {
            if !self.has_quorum_of_others() {
                return false;
            }
            self.set_standing_aside(true);
            self.replica.step_down();
        }
        tracing::warn!(
            group = self.group.get(),
            high_watermark = high_watermark.get(),
            end_offset = self.replica.end_offset().get(),
            "stepping down, because batches that full disks cannot store hold up deletions; the next leader discards them"
        );
        true
    }

    fn has_quorum_of_others(&self) -> bool {
        let can_vote = |id| {
            id != self.replica.id() && self.replica.progress(id).is_some_and(|peer| peer.responds)
        };
        self.replica.members().has_quorum(can_vote)
    }

    fn set_standing_aside(&mut self, stands_aside: bool) {
        self.stands_aside = stands_aside;
        self.update_reluctance();
    }

    fn tend_full_nodes(&mut self) -> bool {
        if !self.space.has_full_nodes() && self.space.level() == Level::Open {
            return false;
        }
        self.announcement_ticks = (self.announcement_ticks + 1) % START_ANNOUNCEMENT_TICKS;
        if self.announcement_ticks > 0 {
            return false;
        }
        let full = self.space.full_nodes();
        self.replica.announce_start(|peer| !has_room(peer, &full))
    }

    pub(super) fn batches_wait_for_room(&self) -> bool {
        self.replica.has_uncommitted_data() && self.lacks_room_to_commit()
    }

    fn lacks_room_to_commit(&self) -> bool {
        !self.quorum_has_room() || self.replica.has_unwritten_data()
    }

    fn apply_blocked_trim(&mut self) -> bool {
        self.forget_outdated_trims();
        let Some(watched) = &mut self.watched_trims else {
            return false;
        };
        let requested = watched.requested.tick();
        let expired = watched.expired.tick();
        if !self.lacks_room_to_commit() {
            return false;
        }
        let due = requested.max(expired.and_then(|trim| self.without_unfinished_jobs(trim)));
        let has_trimmed = due.is_some_and(|trim| self.replica.trim_early(trim));
        if has_trimmed {
            tracing::warn!(
                group = self.group.get(),
                start_offset = self.replica.local_start_offset().get(),
                "deleting records before their trim is committed, because it waits behind batches that full disks cannot store"
            );
        }
        has_trimmed
    }

    /// The retention of a queue has counted outcomes that may never be committed, and the queue may have been reset since.
    fn without_unfinished_jobs(&self, trim: EarlyTrim) -> Option<EarlyTrim> {
        let Some(queue) = &self.queue_capacity else {
            return Some(trim);
        };
        let oldest_job = self.replica.committed_ledger_start(queue.name())?;
        Some(trim.min(self.replica.plan_early_trim(TrimTo::Offset(oldest_job))?))
    }
}
