//! Frees full disks although the entry of a trim waits behind batches that they cannot store (`docs/adr/0016-full-disks.md`).

use super::Partition;
use super::room::has_room;
use crate::limits::{BLOCKED_TRIM_TICKS, START_ANNOUNCEMENT_TICKS};
use crate::shard::ShardTypeConfig;
use laminarmq_replica::{EarlyTrim, Term, TrimTo};

/// The trims that a leader was recently asked for.
#[derive(Debug, Clone, Copy)]
pub(super) struct WatchedTrim {
    /// The first of them. It is applied early when `ticks_left` have passed.
    first: EarlyTrim,
    ticks_left: u32,
    /// The greatest of the later ones, whose time begins afterwards.
    next: Option<EarlyTrim>,
    term: Term,
}

impl<O: ShardTypeConfig> Partition<O> {
    /// Remembers a requested trim, in case it cannot be committed.
    pub(super) fn watch_trim(&mut self, to: TrimTo) {
        if let Some(trim) = self.replica.plan_early_trim(to) {
            self.watch(trim);
        }
    }

    fn watch(&mut self, trim: EarlyTrim) {
        let term = self.replica.leader_epoch();
        match &mut self.watched_trim {
            Some(watched) if watched.term == term => watched.next = watched.next.max(Some(trim)),
            slot => {
                *slot = Some(Box::new(WatchedTrim {
                    first: trim,
                    ticks_left: BLOCKED_TRIM_TICKS,
                    next: None,
                    term,
                }));
            }
        }
    }

    /// Runs at each tick. Returns whether the partition has work to do.
    pub(in crate::shard) fn unblock_trims(&mut self) -> bool {
        self.apply_blocked_trim() | self.announce_start_to_full_nodes()
    }

    fn apply_blocked_trim(&mut self) -> bool {
        let Some(due) = self.watched_trim.take_if(|watched| {
            watched.ticks_left -= 1;
            watched.ticks_left == 0
        }) else {
            return false;
        };
        if !self.replica.is_leader() || self.replica.leader_epoch() != due.term {
            return false;
        }
        if let Some(next) = due.next {
            self.watch(next);
        }
        let lacks_room = !self.quorum_has_room() || self.replica.has_unwritten_data();
        let has_trimmed = lacks_room && self.replica.trim_early(due.first);
        if has_trimmed {
            tracing::warn!(
                group = self.group.get(),
                start_offset = self.replica.start_offset().get(),
                "deleting records before their trim is committed, because it waits behind batches that full disks cannot store"
            );
        }
        has_trimmed
    }

    fn announce_start_to_full_nodes(&mut self) -> bool {
        if !self.replica.is_leader() || !self.space.has_full_nodes() {
            return false;
        }
        self.announcement_ticks = (self.announcement_ticks + 1) % START_ANNOUNCEMENT_TICKS;
        if self.announcement_ticks > 0 {
            return false;
        }
        let full = self.space.full_nodes();
        self.replica.announce_start(|peer| !has_room(peer, &full))
    }
}
