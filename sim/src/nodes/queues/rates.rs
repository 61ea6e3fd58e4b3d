//! A queue with a rate, and the trial in which 20 workers must reach that rate after its leaders were killed.

use std::ops::Range;
use std::time::Duration;

use laminarmq_replica::GroupId;
use laminarmq_shard::PartitionStatus;
use laminarmq_shard::queues::Jobs;
use laminarmq_types::queues::rate::Pace;

use super::host::Target;
use super::rate_checker::RateChecker;
use super::records::numbers;
use super::{QueueClients, SharePartition};
use crate::checkers::Broken;
use crate::clock::Time;
use crate::disk::Disk;
use crate::nodes::world::World;

/// The queue with a rate.
pub(super) const PACED: &str = "paced";

pub(super) const TRIAL_PER_SECOND: u32 = 10;
pub(super) const TRIAL_WORKERS: usize = 20;
/// More jobs than the rate allows in the whole trial.
pub(super) const TRIAL_BACKLOG: u64 = 600;
/// A leader is killed once it has delivered for more than a second.
const DELIVERIES_BEFORE_KILL: u64 = 15;
/// The undisturbed time begins so long after the faults, when a leader is elected.
const RECOVERY_MILLIS: u64 = 5_000;
const UNDISTURBED_MILLIS: u64 = 30_000;
/// 95 % of what the rate allows in the undisturbed time.
const UNDISTURBED_DELIVERIES_MIN: u64 = 285;

impl SharePartition {
    pub(super) fn with_rate(mut self, per_second: u32, burst: u32) -> Self {
        let interval = Duration::from_secs(1) / per_second;
        self.policy.pace = Some(Pace { interval, burst });
        self.rate = Some(RateChecker::new(per_second.into(), burst.into()));
        self
    }
}

impl QueueClients {
    /// The share partition with a rate, until that is lifted.
    fn paced(&mut self) -> Option<&mut SharePartition> {
        self.shares.iter_mut().find(|share| share.rate.is_some())
    }

    pub(super) fn has_rate(&self) -> bool {
        self.shares.iter().any(|share| share.rate.is_some())
    }
}

impl World {
    pub(super) fn observe_term(&mut self, group: GroupId, status: &PartitionStatus) {
        if self.queues.has_rate()
            && self.group_of(PACED, 0) == Some(group)
            && let Some(rate) = self.queues.paced().and_then(|share| share.rate.as_mut())
        {
            rate.term_seen(status.epoch.get(), status.leads, self.clock.now());
        }
    }

    /// These jobs count even if their worker no longer waits for them.
    pub(super) fn check_rate(&mut self, from: Target, jobs: &Jobs<Disk>) -> Result<(), Broken> {
        let Some(rate) = &mut self.queues.shares[from.share].rate else {
            return Ok(());
        };
        for _ in jobs.runs.iter().flat_map(|run| numbers(&run.offsets)) {
            self.counts.paced_deliveries += 1;
            self.counts.paced_takeovers += u64::from(rate.delivered(from.term, self.clock.now())?);
        }
        Ok(())
    }

    /// Lifts the rate when it has been checked, so that the backlog does not prolong the run.
    pub(super) fn end_rate(&mut self) -> Result<(), Broken> {
        let trial = self.queues.is_rate_trial.then(|| self.undisturbed_time());
        let end = trial.as_ref().map_or(self.calm_at, |period| period.end);
        let Some(share) = self.queues.paced().filter(|_| self.clock.now() >= end) else {
            return Ok(());
        };
        share.policy.pace = None;
        let rate = share.rate.take().expect("it was found by its rate");
        let Some(count) = trial.map(|period| rate.deliveries_in(&period)) else {
            return Ok(());
        };
        self.counts.undisturbed_deliveries += count;
        if count < UNDISTURBED_DELIVERIES_MIN {
            return Err(format!(
                "{UNDISTURBED_MILLIS} undisturbed ms have only {count} deliveries"
            ));
        }
        Ok(())
    }

    fn undisturbed_time(&self) -> Range<Time> {
        let start = self.calm_at.after_millis(RECOVERY_MILLIS);
        start..start.after_millis(UNDISTURBED_MILLIS)
    }

    /// Whether no sync may be slow.
    pub(in crate::nodes) fn is_undisturbed(&self) -> bool {
        self.queues.is_rate_trial && self.is_calm()
    }

    /// The only fault of the trial.
    pub(in crate::nodes) fn kill_paced_leader(&mut self) {
        let rate = self.queues.paced().and_then(|share| share.rate.as_ref());
        if rate.is_none_or(|rate| rate.deliveries_of_last_leader() < DELIVERIES_BEFORE_KILL) {
            return;
        }
        let leads = |id: &_| !self.shares_led_by(*id).is_empty();
        if let Some(id) = self.ids.iter().copied().find(leads) {
            self.kill_process(id);
        }
    }
}
