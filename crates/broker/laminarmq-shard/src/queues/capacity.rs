//! Retention of a declared queue. It never removes unfinished jobs, so limits of size reject producers instead.
//!
//! Finishing jobs takes disk space before it frees any: for outcomes, for dead letters, and for a checkpoint. So the producers of
//! queues stop while that much is still free.

use crate::queues::{Charge, QueueBudget, backlog};
use crate::space::{DiskSpace, Level};
use laminarmq::{LogEnv, SegmentInfo};
use laminarmq_kafka::batch::CheckedBatch;
use laminarmq_replica::queues::Ledger;
use laminarmq_replica::{LogIndex, Offset, Replica, TrimTo};
use laminarmq_types::ShardError;
use laminarmq_types::queues::dead_letter::TOPIC_PREFIX;
use std::sync::Arc;

/// Size in bytes of the entries for a job that is delivered and accepted alone.
const OUTCOME_BYTES_PER_JOB: u64 = 256;

/// So many bytes of jobs may become dead letters before the first segment can be deleted: two segments of `queue create`.
const DEAD_LETTER_BYTES_MAX: u64 = 32 << 20;

/// What the retention of a declared queue must know besides its limits.
#[derive(Debug, Clone)]
pub struct QueueRetention {
    /// The share group of the queue.
    pub name: Arc<str>,
    /// Every consumer group has read the records before this offset. It is 0 if their offsets are unknown.
    pub unread_from: Offset,
}

impl QueueBudget {
    /// Whether queues delete finished jobs before their retention ends, to keep space for finishing the others.
    pub fn is_short_of(&self, space: &dyn DiskSpace) -> bool {
        space.level() != Level::Open
            || space.has_full_nodes()
            || space.spare_bytes() < 2 * DEAD_LETTER_BYTES_MAX
            || self.needs_all_of(space.spare_bytes() / 2)
    }

    /// Whether queues may store the details of failures, each of which is written twice.
    pub(super) fn has_space_for_details(&self, space: &dyn DiskSpace) -> bool {
        space.level() == Level::Open && !self.needs_all_of(space.spare_bytes() / 2)
    }
}

/// The unfinished jobs.
#[derive(Debug, Clone, Copy, Default)]
struct Backlog {
    jobs: u64,
    /// See [`backlog::bytes`].
    bytes: u64,
}

pub(crate) struct QueueCapacity {
    /// The share group of the queue.
    name: Arc<str>,
    /// `retention.bytes`.
    bytes_max: Option<u64>,
    /// The last measurement, and what was appended since.
    backlog: Backlog,
    charge: Charge,
}

impl QueueCapacity {
    pub(crate) fn new<E: LogEnv>(
        name: Arc<str>,
        bytes_max: Option<u64>,
        budget: &Arc<QueueBudget>,
        replica: &Replica<E>,
    ) -> Self {
        let mut capacity = Self {
            name,
            bytes_max,
            backlog: Backlog::default(),
            charge: Charge::new(budget),
        };
        capacity.set_backlog(capacity.measure(replica));
        capacity
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Counts a batch of a producer, unless the queue is full.
    pub(crate) fn admit<E: LogEnv>(
        &mut self,
        batch: &CheckedBatch,
        replica: &Replica<E>,
        space: &dyn DiskSpace,
    ) -> Result<(), ShardError> {
        if self.check(space).is_err() {
            self.set_backlog(self.measure(replica));
            self.check(space)?;
        }
        self.set_backlog(Backlog {
            jobs: self.backlog.jobs + u64::from(batch.record_count()),
            bytes: self.backlog.bytes + batch.size() as u64,
        });
        Ok(())
    }

    pub(crate) fn check(&self, space: &dyn DiskSpace) -> Result<(), ShardError> {
        if let Some(max) = self
            .bytes_max
            .filter(|max| self.backlog.bytes >= (*max).max(1))
        {
            return Err(ShardError::QueueFull {
                bytes: self.backlog.bytes,
                max,
            });
        }
        if !self.has_dead_letters() && self.charge.budget().needs_all_of(space.spare_bytes()) {
            return Err(ShardError::NoRoomForJobs);
        }
        Ok(())
    }

    fn has_dead_letters(&self) -> bool {
        self.name.starts_with(TOPIC_PREFIX)
    }

    fn set_backlog(&mut self, backlog: Backlog) {
        self.backlog = backlog;
        if !self.has_dead_letters() {
            // Outcomes are at the end of the log, so they stay until the whole backlog is finished.
            let outcomes = (backlog.jobs * OUTCOME_BYTES_PER_JOB).saturating_sub(backlog.bytes);
            self.charge
                .set_headroom(outcomes + backlog.bytes.min(DEAD_LETTER_BYTES_MAX));
        }
    }

    /// By the last entry of the log: a trim follows that entry, so it is not committed without it.
    fn oldest_job<E: LogEnv>(&self, replica: &Replica<E>) -> Offset {
        let ledger = replica.ledgers().get(&self.name);
        ledger
            .map_or(Offset(0), |it| it.start_offset())
            .min(replica.high_watermark())
            .max(replica.start_offset())
    }

    fn measure<E: LogEnv>(&self, replica: &Replica<E>) -> Backlog {
        let ledger = replica.ledgers().get(&self.name);
        let (cursor, taken_up) = ledger.map_or((Offset(0), 0), |it| (it.cursor, it.unfinished()));
        let jobs = taken_up
            + replica
                .end_offset()
                .get()
                .saturating_sub(cursor.max(replica.start_offset()).get());
        let bytes = backlog::bytes(ledger, replica, self.bytes_max.unwrap_or(u64::MAX));
        Backlog {
            jobs,
            bytes: bytes + replica.proposed_bytes(),
        }
    }

    /// Limits the trim that retention has planned to finished jobs. If disk space is short, those that all groups have passed go
    /// too. Consumer groups have read the records before `unread_from`.
    pub(crate) fn limit<E: LogEnv>(
        &self,
        planned: Option<TrimTo>,
        unread_from: Offset,
        segments: &[SegmentInfo],
        replica: &Replica<E>,
        space: &dyn DiskSpace,
    ) -> Option<TrimTo> {
        let start_after = |to| replica.start_after(to).ok().map(|(_, offset)| offset);
        let passed = self.charge.budget().is_short_of(space).then(|| {
            let share_groups = replica.ledgers().values().map(Ledger::start_offset);
            share_groups.fold(unread_from, Offset::min)
        });
        let expired = planned.and_then(start_after).max(passed)?;
        let trim = TrimTo::Offset(expired.min(self.oldest_job(replica)));
        let (first, offset) = replica.start_after(trim).ok()?;
        // Queues are checked often, and each trim writes a checkpoint.
        let frees_segment = segments
            .get(1)
            .is_some_and(|second| LogIndex(second.base_index) <= first);
        (frees_segment || offset == replica.end_offset()).then_some(trim)
    }
}
