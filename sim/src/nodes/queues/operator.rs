//! An operator who purges, pauses and redrives queues, shows, cancels and replaces jobs, and transfers leaderships. The operator
//! also starts, resets and deletes a further group on their partitions.

use std::ops::Range;

use laminarmq_replica::Offset;
use laminarmq_replica::queues::Fate;
use laminarmq_shard::Input;
use laminarmq_shard::queues::Request;
use laminarmq_types::queues::{JobAction, Kind, Policy, Position, RemovedIds};

use super::QueueEvent;
use super::checker::Exchange;
use super::host::{Caller, Target};
use super::setup::ORDERED;
use crate::checkers::Broken;
use crate::nodes::world::{Event, World};

pub(super) const PURGED_JOBS_MAX: u64 = 12;

impl World {
    pub(super) fn operate_queues(&mut self) {
        for share in &mut self.queues.shares {
            share.policy.is_paused = false;
            share.checker.paused_since = None;
        }
        if self.is_calm() {
            return;
        }
        self.within(500, Event::Queue(QueueEvent::Operate));
        let shares = Vec::from_iter(0..self.queues.shares.len());
        let share = self.random.pick(&shares);
        let Some(target) = self.connect_to_share(share) else {
            return;
        };
        let is_queue = self.queues.shares[share].policy.kind == Kind::Queue;
        if is_queue {
            self.show_jobs(target);
        }
        match self.random.below(100) {
            0..6 => self.purge(target),
            6..16 => self.begin_redrive(),
            16..24 if is_queue => self.pause_queue(target),
            24..50 if is_queue => (0..3).for_each(|_| self.act_on_job(target)),
            50..60 if is_queue => (0..3).for_each(|_| self.prepare_replacement(target)),
            50..75 => self.transfer_share(target),
            _ => self.change_other_group(target),
        }
    }

    /// Purges a few jobs, because the promise no longer covers them. Workers have finished later ones, as during a slow purge.
    fn purge(&mut self, target: Target) {
        let committed = self
            .replica(target.node, target.group)
            .map_or(0, |replica| replica.high_watermark().get());
        let share = &mut self.queues.shares[target.share];
        let oldest = share
            .progress
            .map_or(0, |progress| progress.start_offset.get());
        let end = committed.min(oldest + self.random.below(PURGED_JOBS_MAX));
        share.checker.allow_removal(end);
        let ids = self.random.pick(&[RemovedIds::Keep, RemovedIds::Free]);
        if ids == RemovedIds::Free {
            share.checker.freeing_requested(0..end);
        }
        self.note(format_args!(
            "an operator purges g{} before {end}: {ids:?}",
            target.group
        ));
        self.ask_share(
            target,
            Request::Purge(Offset(end), ids),
            Caller::Purger(end, ids),
        );
    }

    /// A producer sends some of the removed jobs again, whether their ids are free or not.
    pub(super) fn on_removed(
        &mut self,
        target: Target,
        offsets: Range<u64>,
        ids: RemovedIds,
        by: Exchange,
    ) {
        let share = &mut self.queues.shares[target.share];
        if share.topic != ORDERED {
            return;
        }
        if ids == RemovedIds::Free {
            share.checker.freed(offsets.clone(), by);
            self.counts.freed_ids += 1;
        }
        let producers = self.queues.producers.iter_mut();
        for producer in producers.filter(|producer| producer.topic == ORDERED) {
            // Several copies, because it repeats only some.
            for _ in 0..3 {
                producer
                    .to_repeat
                    .extend(share.checker.contents(offsets.clone()).cloned());
            }
        }
    }

    fn show_jobs(&mut self, target: Target) {
        let known = self.queues.shares[target.share].checker.known_jobs();
        for _ in 0..known.len().min(4) {
            let offset = self.random.pick(&known);
            let request = Request::Job(Offset(offset), JobAction::Show);
            self.ask_share(target, request, Caller::Viewer(offset));
        }
    }

    pub(super) fn on_shown_finished(
        &mut self,
        target: Target,
        offset: u64,
        fate: Option<Fate>,
    ) -> Result<(), Broken> {
        self.counts.shown_accepted += u64::from(fate == Some(Fate::Accepted));
        self.counts.shown_cancelled += u64::from(fate == Some(Fate::Cancelled));
        self.counts.shown_dead += u64::from(matches!(fate, Some(Fate::Dead { .. })));
        self.queues.shares[target.share].check(|checker| checker.shown_finished(offset, fate))
    }

    fn act_on_job(&mut self, target: Target) {
        let checker = &mut self.queues.shares[target.share].checker;
        let unfinished = checker.unfinished();
        if unfinished.is_empty() {
            return;
        }
        let offset = self.random.pick(&unfinished);
        let (action, caller) = if self.random.per_mille(700) {
            checker.cancellation_requested(offset);
            let ids = self.random.pick(&[RemovedIds::Keep, RemovedIds::Free]);
            if ids == RemovedIds::Free {
                checker.freeing_requested(offset..offset + 1);
            }
            (ids.cancellation(), Caller::Canceller(offset, ids))
        } else {
            checker.allow_early_delivery(offset);
            (JobAction::RunNow, Caller::Nobody)
        };
        self.note(format_args!(
            "an operator asks to {action:?} job {offset} of g{}",
            target.group
        ));
        self.ask_share(target, Request::Job(Offset(offset), action), caller);
    }

    /// The pause lasts until the next operation.
    fn pause_queue(&mut self, target: Target) {
        self.counts.queue_pauses += 1;
        let share = &mut self.queues.shares[target.share];
        share.policy.is_paused = true;
        share.checker.paused_since = Some(self.clock.now());
    }

    fn transfer_share(&mut self, target: Target) {
        self.counts.transfers += 1;
        let (group, to) = (target.group, self.random.pick(&self.ids));
        self.running(target.node)
            .inputs
            .push(Input::TransferLeader { group, to });
    }

    /// It has no workers. Its entries are among those of the checked groups, which must not notice.
    fn change_other_group(&mut self, target: Target) {
        let offset = self.random.below(300).cast_signed();
        let position = self
            .random
            .pick(&[Position::Oldest, Position::End, Position::At(offset)]);
        let request = match self.random.below(3) {
            0 => Request::Start(position),
            1 => Request::Reset(position),
            _ => Request::Delete,
        };
        let policy = Policy {
            id_window: super::setup::ID_WINDOW,
            ..Policy::PLAIN
        };
        self.ask_as("other", policy, target, request, Caller::Nobody);
    }
}
