//! Decides what a schedule does at a time. It reads no clock.
//!
//! - Each due time up to the position has given one job, or is counted as skipped.
//! - A position returns only if every clock says that it is in the future. The times for which a wrong clock has already made jobs
//!   are then passed over, as far as they are within a day. Two errors that overlap can repeat a job (ADR 0055).

use super::{Calendar, Missed, Overlap, Schedule};
use laminarmq_replica::queues::{EarlyTimes, SchedulePosition};

/// A time is missed once a tenth of the interval to the next one has passed, within these bounds in milliseconds. So a change of
/// leader misses no nightly job.
const LATENESS_MS: (i64, i64) = (1000, 60_000);

/// What the time may be. All are equal unless a clock has jumped, or differs from those of other nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Clock {
    pub earliest_ms: i64,
    /// The time by which jobs become due.
    pub now_ms: i64,
    pub latest_ms: i64,
}

/// The next position, and the job that must be committed with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Step {
    /// Its last job is still the previous one. The log sets that when it has the new job.
    pub position: SchedulePosition,
    /// The due time of the new job.
    pub job_ms: Option<i64>,
}

impl Schedule {
    /// Where it continues, given what its partition has stored.
    pub fn position(&self, stored: Option<SchedulePosition>) -> SchedulePosition {
        let mut position = stored.unwrap_or_default();
        if stored.is_none() || position.since_ms != self.since_ms {
            position.since_ms = self.since_ms;
            position.done_ms = position.done_ms.max(self.since_ms);
        }
        position
    }

    /// The next due times, which may have passed. A paused schedule has none.
    pub fn due_times<'a>(
        &self,
        calendar: &'a Calendar,
        stored: Option<SchedulePosition>,
    ) -> impl Iterator<Item = i64> + use<'a> {
        let position = self.position(stored);
        let after = move |time_ms: &i64| next_due(calendar, position.early, *time_ms);
        let first = self.pause.is_none().then(|| after(&position.done_ms));
        std::iter::successors(first.flatten(), after)
    }

    /// The time from which [`Self::step`] returns a step, unless the clock goes back.
    pub fn next_step_ms(
        &self,
        calendar: &Calendar,
        stored: Option<SchedulePosition>,
        clock: Clock,
    ) -> Option<i64> {
        if self.pause.is_none() && is_in_future(&self.position(stored), clock) {
            return Some(clock.now_ms);
        }
        self.due_times(calendar, stored).next()
    }

    /// `is_busy`: its last job is unfinished. Call it again after the commit, because a long outage takes several steps.
    pub fn step(
        &self,
        calendar: &Calendar,
        stored: Option<SchedulePosition>,
        is_busy: bool,
        clock: Clock,
    ) -> Option<Step> {
        let first_ms = self.next_step_ms(calendar, stored, clock)?;
        let mut position = self.position(stored);
        if is_in_future(&position, clock) {
            return Some(rewind(position, clock.now_ms));
        }
        if first_ms > clock.now_ms {
            return None;
        }
        let coming = position.early.filter(|early| early.first_ms > first_ms);
        let end_ms = coming.map_or(clock.now_ms, |early| clock.now_ms.min(early.first_ms - 1));
        let times = calendar.times(first_ms, end_ms);
        let next_ms = next_due(calendar, position.early, times.last_ms);
        let is_latest = next_ms.is_none_or(|next_ms| next_ms > clock.now_ms);
        let is_missed = is_missed(times.last_ms, next_ms, clock.now_ms);
        let runs = is_latest
            && (self.spec.missed == Missed::Once || !is_missed)
            && (self.spec.overlap == Overlap::Allow || !is_busy);
        let job_ms = runs.then_some(times.last_ms);
        position.done_ms = times.last_ms;
        position.skipped = (position.skipped).saturating_add(times.count - u64::from(runs));
        position.early = early_times(&position, job_ms, clock);
        Some(Step { position, job_ms })
    }
}

fn next_due(calendar: &Calendar, early: Option<EarlyTimes>, time_ms: i64) -> Option<i64> {
    let next_ms = calendar.next_after(time_ms)?;
    match early {
        Some(early) if (early.first_ms..=early.last_ms).contains(&next_ms) => {
            calendar.next_after(early.last_ms)
        }
        _ => Some(next_ms),
    }
}

fn is_missed(due_ms: i64, next_ms: Option<i64>, now_ms: i64) -> bool {
    let interval_ms = next_ms.map_or(i64::MAX, |next_ms| next_ms - due_ms);
    now_ms - due_ms > (interval_ms / 10).clamp(LATENESS_MS.0, LATENESS_MS.1)
}

fn is_in_future(position: &SchedulePosition, clock: Clock) -> bool {
    let latest_ms = clock.latest_ms.max(clock.now_ms);
    position.done_ms > latest_ms.saturating_add(EarlyTimes::TOLERANCE_MS)
}

/// Drops the early times that have certainly passed, and adds that of a job whose time may not have come.
fn early_times(
    position: &SchedulePosition,
    job_ms: Option<i64>,
    clock: Clock,
) -> Option<EarlyTimes> {
    // A position that has not reached them still has to pass over them.
    let passed_ms = clock.earliest_ms.min(position.done_ms);
    let kept = (position.early).filter(|early| early.last_ms > passed_ms);
    let certain_ms = clock.earliest_ms.saturating_add(EarlyTimes::TOLERANCE_MS);
    let Some(job_ms) = job_ms.filter(|job_ms| *job_ms > certain_ms) else {
        return kept;
    };
    // One range for both would silence the schedule, although no time between them has a job. A job before the range is usually on
    // time: the earliest time is also unknown after each start in a cluster.
    let is_apart = |early: EarlyTimes| {
        job_ms < early.first_ms || job_ms.saturating_sub(early.last_ms) > EarlyTimes::SILENCE_MAX_MS
    };
    if kept.is_some_and(is_apart) {
        return kept;
    }
    Some(EarlyTimes::with(kept, job_ms))
}

/// Returns from a position that a clock has set which was ahead.
fn rewind(mut position: SchedulePosition, now_ms: i64) -> Step {
    let end_ms = now_ms.saturating_add(EarlyTimes::SILENCE_MAX_MS);
    // A clock that was wrong from its start has marked no job as early, so any time of the schedule up to its last job has had its turn.
    let unmarked = position.last_job.map(|job| EarlyTimes {
        first_ms: position.since_ms.max(now_ms),
        last_ms: job.due_ms,
    });
    let early = (position.early).or(unmarked.filter(|early| early.last_ms <= end_ms));
    let near = early.map(|early| EarlyTimes {
        last_ms: early.last_ms.min(end_ms),
        ..early
    });
    position.early = near.filter(|early| early.first_ms <= early.last_ms);
    position.done_ms = now_ms;
    Step {
        position,
        job_ms: None,
    }
}
