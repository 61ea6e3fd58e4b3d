//! How far the schedules of a queue have come (`docs/adr/0055-schedules.md`).
//!
//! - The move that belongs to a job is in the [claim](super::Claim) before its batch, so it counts exactly if the log has the job.
//! - A proposal names the position that it replaces, so a late or repeated one has no effect.
//! - Times are milliseconds since the Unix epoch.

use std::collections::BTreeMap;
use std::sync::Arc;

use laminarmq::LogEnv;
use laminarmq_kafka::batch::CheckedBatch;

use super::{Change, Claim, IdHash, POSITIONS_MAX, Update};
use crate::replica::Replica;
use crate::{LogIndex, Offset, ProposeError, Token};

/// By the hash of the name of each schedule.
pub type Positions = BTreeMap<IdHash, SchedulePosition>;

/// The progress of one schedule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SchedulePosition {
    /// The start of the schedule when this was written. Another start means that it has been changed or resumed since.
    pub since_ms: i64,
    /// No time up to this one gives a further job.
    pub done_ms: i64,
    /// The number of due times without a job.
    pub skipped: u64,
    /// Its newest job.
    pub last_job: Option<ScheduledJob>,
    /// Set while jobs may have been made before their time.
    pub early: Option<EarlyTimes>,
}

/// A job that a schedule has made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScheduledJob {
    /// Its record.
    pub offset: Offset,
    /// The time for which it was made.
    pub due_ms: i64,
}

/// The due times of the jobs that a clock has made which may have been ahead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EarlyTimes {
    /// The earliest of them.
    pub first_ms: i64,
    /// The latest of them.
    pub last_ms: i64,
}

impl EarlyTimes {
    /// Clocks that differ by less than this number of milliseconds agree.
    pub const TOLERANCE_MS: i64 = 60_000;
    /// The jobs of a clock that was ahead silence a schedule for at most this number of milliseconds.
    pub const SILENCE_MAX_MS: i64 = 86_400_000;

    /// The shortest range that has this time, and the times of `range`.
    #[must_use]
    pub fn with(range: Option<Self>, time_ms: i64) -> Self {
        Self {
            first_ms: range.map_or(time_ms, |early| early.first_ms.min(time_ms)),
            last_ms: range.map_or(time_ms, |early| early.last_ms.max(time_ms)),
        }
    }
}

/// A new position. In a claim, the offset of its last job counts from the start of the batch.
pub type Move = (IdHash, Option<SchedulePosition>);

/// A move that the leader is asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PositionChange {
    /// The hash of the name of the schedule.
    pub key: IdHash,
    /// It has no effect unless this is the present position.
    pub expected: Option<SchedulePosition>,
    /// As in a [`Move`]. `None` removes the position.
    pub new: Option<SchedulePosition>,
}

/// Applies the moves, and returns those that undo them in reverse order. `base` is added to the offsets of their jobs.
pub(super) fn apply(positions: &mut Positions, moves: &[Move], base: Offset) -> Vec<Move> {
    let mut former = Vec::with_capacity(moves.len());
    for &(key, new) in moves {
        let before = match new {
            // Only a mirror gets here, which cannot reject the headers of its records.
            Some(_) if positions.len() >= POSITIONS_MAX && !positions.contains_key(&key) => {
                continue;
            }
            Some(mut position) => {
                if let Some(job) = &mut position.last_job {
                    job.offset = Offset(base.get().saturating_add(job.offset.get()));
                }
                positions.insert(key, position)
            }
            None => positions.remove(&key),
        };
        former.push((key, before));
    }
    former
}

impl<E: LogEnv> Replica<E> {
    /// The positions of the schedules, as of the last entry of the log.
    pub fn positions(&self) -> &Positions {
        &self.derived.outcomes.table.positions
    }

    /// Proposes moves that make no job. Returns their entry.
    pub fn propose_positions(
        &mut self,
        changes: &[PositionChange],
    ) -> Result<LogIndex, ProposeError> {
        self.may_propose_outcomes()?;
        let update = Update {
            group: Arc::default(),
            change: Change::Positions(self.accept_moves(changes)?),
        };
        self.propose_outcomes(&update)
    }

    /// Proposes a checked batch together with the moves of the schedules that have made its jobs.
    pub(super) fn propose_scheduled(
        &mut self,
        batch: CheckedBatch,
        changes: &[PositionChange],
        token: Token,
    ) -> Result<(), ProposeError> {
        let claim = Claim {
            moves: self.accept_moves(changes)?,
            ..Claim::default()
        };
        self.propose_claim(claim, batch.crc())?;
        self.enqueue_batch(batch, token)
    }

    /// Checks all changes, and keeps other ones from their schedules until they are in the log.
    fn accept_moves(&mut self, changes: &[PositionChange]) -> Result<Vec<Move>, ProposeError> {
        let proposed = &self.derived.outcomes.proposed_moves;
        let is_current = |change: &PositionChange| {
            self.positions().get(&change.key) == change.expected.as_ref()
                && !proposed.contains(&change.key)
        };
        let added = changes.iter().filter(|change| change.expected.is_none());
        let added = added.count();
        let fits = added == 0 || self.positions().len() + proposed.len() + added <= POSITIONS_MAX;
        if self.awaits_ledgers() || !fits || !changes.iter().all(is_current) {
            return Err(ProposeError::Outdated);
        }
        let keys = changes.iter().map(|change| change.key);
        self.derived.outcomes.proposed_moves.extend(keys);
        Ok(Vec::from_iter(
            changes.iter().map(|change| (change.key, change.new)),
        ))
    }
}
