//! Spaces the deliveries of a queue that has a rate.
//!
//! - Credit grows with the steady time, from zero at the start of a leadership.
//! - A delivery is paid for after its commit, which is when its worker gets it. Until then it counts against the burst, so a slow disk
//!   cannot release many at once.
//! - A little credit beyond the burst is kept, at most one interval, so the time that a worker takes to ask does not lower the rate.
//!   Any period therefore has at most its share of the rate, rounded up, plus the burst.

use laminarmq_replica::LogIndex;
use laminarmq_types::queues::rate::Pace;
use std::collections::VecDeque;
use std::time::Duration;

/// A delivery that is later than this gives the next one no credit.
const LATENESS_MAX: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct Pacer {
    /// The steady time at which the credit was zero.
    empty_at: Duration,
    /// Deliveries that are in no entry yet.
    unproposed: u32,
    /// Deliveries by their entries, oldest first.
    uncommitted: VecDeque<(LogIndex, u32)>,
    /// Deliveries that the next reading of the clock pays for.
    committed: u32,
}

impl Pacer {
    pub(super) fn new(now: Duration) -> Self {
        Self {
            empty_at: now,
            unproposed: 0,
            uncommitted: VecDeque::new(),
            committed: 0,
        }
    }

    fn unpaid(&self) -> u32 {
        let uncommitted = self.uncommitted.iter().map(|(_, count)| count);
        self.unproposed + uncommitted.sum::<u32>() + self.committed
    }

    /// The number of jobs that may be delivered now.
    pub(super) fn credit(&self, pace: Pace, now: Duration) -> usize {
        let earned = now.saturating_sub(self.empty_at).as_nanos() / pace.interval.as_nanos();
        let saved = u32::try_from(earned).unwrap_or(u32::MAX).min(pace.burst);
        saved.saturating_sub(self.unpaid()) as usize
    }

    pub(super) fn record_deliveries(&mut self, count: usize) {
        self.unproposed += u32::try_from(count).expect("at most the burst");
    }

    pub(super) fn record_proposal(&mut self, index: LogIndex) {
        if let count @ 1.. = std::mem::take(&mut self.unproposed) {
            self.uncommitted.push_back((index, count));
        }
    }

    pub(super) fn record_commits(&mut self, is_committed: impl Fn(LogIndex) -> bool) {
        while let Some((_, count)) = self
            .uncommitted
            .pop_front_if(|(index, _)| is_committed(*index))
        {
            self.committed += count;
        }
    }

    /// Pays for the deliveries that are committed.
    pub(super) fn set_time(&mut self, pace: Pace, now: Duration) {
        if self.committed == 0 {
            return;
        }
        let full = pace.interval * pace.burst;
        if now.saturating_sub(self.empty_at) > full + pace.interval.min(LATENESS_MAX) {
            self.empty_at = now - full;
        }
        self.empty_at += pace.interval * std::mem::take(&mut self.committed);
    }

    /// The steady time at which it needs a reading of the clock. `is_needed`: a job and a worker wait for credit.
    pub(super) fn timer(&self, pace: Pace, now: Duration, is_needed: bool) -> Option<Duration> {
        if self.committed > 0 {
            return Some(now);
        }
        let unpaid = self.unpaid();
        let next = self.empty_at + pace.interval * (unpaid + 1);
        (is_needed && unpaid < pace.burst && next > now).then_some(next)
    }
}
