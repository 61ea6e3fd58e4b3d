//! The memory and the disk space that the share groups of a node need together.

use super::limits::QueueLimits;
use super::request::Stall;
use laminarmq_replica::queues::Ledger;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Approximate memory in bytes, with the unused parts of the trees: of a job or a timetable in a ledger, and in a dispatcher.
const STORED_BYTES: u64 = 96;
const DISPATCHED_BYTES: u64 = 160;
/// The same for a note, for the longest reason in a note, and for the id of a job.
const NOTE_BYTES: u64 = 64;
const REASON_BYTES: u64 = 256;
const ID_BYTES: u64 = 128;
/// The same for a run of endings, with its copy in a dispatcher, and for the position of a schedule.
const ENDING_BYTES: u64 = 192;
const POSITION_BYTES: u64 = 192;
/// The number of ids that a partition may have, whatever the others use.
const IDS_GUARANTEED: usize = 1000;

/// Shared by all shards. Followers count too, but only leaders can take up fewer jobs.
#[derive(Debug)]
pub struct QueueBudget {
    memory_max: u64,
    memory: AtomicU64,
    /// The part of `memory` that ids use.
    id_memory: AtomicU64,
    /// Free disk space that is needed to work off all queues, in bytes.
    headroom: AtomicU64,
}

impl QueueBudget {
    pub fn new(memory_max: u64) -> Arc<Self> {
        Arc::new(Self {
            memory_max,
            memory: AtomicU64::new(0),
            id_memory: AtomicU64::new(0),
            headroom: AtomicU64::new(0),
        })
    }

    /// The number of ids that a partition may have, if it has `count` now. Ids leave half of the memory to the jobs.
    pub(crate) fn ids_max(&self, count: usize) -> usize {
        let free = (self.memory_max / 2).saturating_sub(self.id_memory.load(Relaxed));
        count
            .saturating_add(usize::try_from(free / ID_BYTES).unwrap_or(usize::MAX))
            .max(IDS_GUARANTEED)
    }

    /// Whether the producers of queues must stop, if the disk has space for so many more bytes.
    pub fn needs_all_of(&self, spare_bytes: u64) -> bool {
        spare_bytes < self.headroom.load(Relaxed)
    }
}

/// What groups of a partition keep in memory.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Usage {
    jobs: usize,
    timetables: usize,
    bytes: u64,
}

impl Usage {
    pub(crate) fn of_ledger(ledger: &Ledger) -> Self {
        Self::of(ledger.jobs.len(), ledger.timetables.len(), STORED_BYTES)
            .with_notes(ledger.notes.len())
            .with_endings(ledger.endings.runs.len())
    }

    /// Including the ledger.
    pub(super) fn of_dispatcher(jobs: usize, timetables: usize) -> Self {
        Self::of(jobs, timetables, STORED_BYTES + DISPATCHED_BYTES)
    }

    pub(super) fn with_notes(self, count: usize) -> Self {
        Self {
            // Only a job in memory has a reason.
            bytes: self.bytes
                + count as u64 * NOTE_BYTES
                + count.min(self.jobs) as u64 * REASON_BYTES,
            ..self
        }
    }

    pub(super) fn with_endings(self, runs: usize) -> Self {
        Self {
            bytes: self.bytes + runs as u64 * ENDING_BYTES,
            ..self
        }
    }

    pub(super) fn with_positions(self, count: usize) -> Self {
        Self {
            bytes: self.bytes + count as u64 * POSITION_BYTES,
            ..self
        }
    }

    pub(crate) fn of_ids(count: usize) -> Self {
        Self {
            bytes: count as u64 * ID_BYTES,
            ..Self::default()
        }
    }

    fn of(jobs: usize, timetables: usize, bytes_each: u64) -> Self {
        Self {
            jobs,
            timetables,
            bytes: (jobs + timetables) as u64 * bytes_each,
        }
    }

    pub(crate) fn plus(self, other: Self) -> Self {
        Self {
            jobs: self.jobs + other.jobs,
            timetables: self.timetables + other.timetables,
            bytes: self.bytes + other.bytes,
        }
    }
}

/// How much one group may have now, given what the others have.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Room {
    pub(super) jobs: usize,
    /// What limits the jobs.
    pub(super) cause: Stall,
    pub(super) timetables: usize,
}

/// The part of the budget that one partition uses, until this is dropped.
#[derive(Debug)]
pub(crate) struct Charge {
    budget: Arc<QueueBudget>,
    memory: u64,
    id_memory: u64,
    headroom: u64,
}

impl Charge {
    pub(crate) fn new(budget: &Arc<QueueBudget>) -> Self {
        Self {
            budget: Arc::clone(budget),
            memory: 0,
            id_memory: 0,
            headroom: 0,
        }
    }

    pub(crate) fn set_usage(&mut self, usage: Usage) {
        replace_part(&self.budget.memory, &mut self.memory, usage.bytes);
    }

    pub(crate) fn set_id_count(&mut self, count: usize) {
        replace_part(
            &self.budget.id_memory,
            &mut self.id_memory,
            Usage::of_ids(count).bytes,
        );
    }

    pub(crate) fn set_headroom(&mut self, bytes: u64) {
        replace_part(&self.budget.headroom, &mut self.headroom, bytes);
    }

    pub(crate) fn budget(&self) -> &QueueBudget {
        &self.budget
    }

    /// The room of a group, if the other groups of this partition use so much. It gets half of the free memory at most, so that
    /// some is left for the next one.
    pub(crate) fn room(&self, limits: &QueueLimits, others: Usage) -> Room {
        let used = self.budget.memory.load(Relaxed) - self.memory + others.bytes;
        let affordable =
            self.budget.memory_max.saturating_sub(used) / 2 / (STORED_BYTES + DISPATCHED_BYTES);
        let affordable = usize::try_from(affordable).unwrap_or(usize::MAX);
        let allowed = limits
            .shared_jobs()
            .saturating_sub(others.jobs)
            .min(limits.jobs_max);
        Room {
            jobs: allowed.min(affordable).max(limits.jobs_guaranteed),
            cause: if affordable < allowed {
                Stall::Memory
            } else {
                Stall::TooManyUnfinished
            },
            timetables: limits.timetables_max.saturating_sub(others.timetables),
        }
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set_usage(Usage::default());
        self.set_headroom(0);
        self.set_id_count(0);
    }
}

fn replace_part(sum: &AtomicU64, part: &mut u64, new: u64) {
    if new != *part {
        sum.fetch_add(new.wrapping_sub(std::mem::replace(part, new)), Relaxed);
    }
}
