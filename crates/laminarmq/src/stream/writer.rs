//! The thread that owns the log. It works in rounds:
//!
//! 1. It writes all queued requests, and syncs once.
//! 2. It publishes the new end to readers, and then acknowledges the requests.
//! 3. It stores the positions of consumers, so a position is never durable before an earlier append has its result.
//! 4. It applies retention, after a roll and once a second.

use std::io::ErrorKind;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use super::error::Error;
use super::files::Files;
use super::limits::{
    MAINTENANCE_INTERVAL, SEGMENT_BYTES_FIRST, SEGMENT_BYTES_LEAST, SEGMENT_BYTES_MAX,
};
use super::pending::{Sender, lock};
use super::queue::{Phase, Queue, Round, Work};
use super::reads::Reads;
use super::registry::Registry;
use super::reserve;
use crate::env::{LogEnv, poll_ready};
use crate::error::{Poisoned, is_out_of_room};
use crate::limits::{RECLAIMED_BYTES_MIN, RETENTION_PARTS};
use crate::retention::Policy;

/// When segments are rolled and deleted.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Retention {
    pub(super) policy: Policy,
    pub(super) keeps_unconsumed: bool,
    pub(super) segment_bytes: Option<u64>,
}

pub(super) struct Writer<E: LogEnv> {
    pub(super) files: Files<E>,
    pub(super) retention: Retention,
    pub(super) queue: Arc<Queue>,
    pub(super) registry: Arc<Registry>,
    pub(super) reads: Arc<Reads>,
    /// The time of the last maintenance; `None` if it is due now.
    pub(super) maintained_ms: Option<i64>,
    /// The size at which the write segment is rolled. Maintenance adapts it.
    pub(super) segment_bytes: u64,
    /// The free bytes of the disk when a request has found no space, until retention has responded.
    pub(super) shortage: Option<u64>,
}

impl<E: LogEnv> Writer<E> {
    /// Runs until the stream is closed or fails. The directory is unlocked before a caller learns of either.
    pub(super) fn run(self, closed: Sender<()>) {
        let queue = Arc::clone(&self.queue);
        let reads = Arc::clone(&self.reads);
        let mut round = Round::default();
        let panicked = Poisoned {
            during: "its writer thread",
            kind: ErrorKind::Other,
        };
        let result = catch_unwind(AssertUnwindSafe(|| self.serve(&mut round)))
            .unwrap_or(Err(panicked.into()));
        if let Err(error) = &result {
            tracing::error!(%error, "a stream has stopped");
        }
        reads.finish(result.clone());
        queue.stop(round, result.as_ref().err().unwrap_or(&Error::Closed));
        closed.send(result);
    }

    /// After an error, `round` has the work that was not completed.
    fn serve(mut self, round: &mut Round) -> Result<(), Error> {
        while round.phase != Phase::Closing {
            *round = self.queue.take_round();
            self.write(round)?;
            self.commit(round)?;
            self.maintain()?;
            if let Some(flushed) = round.flushed.take() {
                flushed.send(Ok(()));
            }
            if round.phase == Phase::Draining {
                self.reads.finish(Ok(()));
            }
        }
        self.maintained_ms = None;
        self.maintain()?;
        self.files.close()
    }

    fn write(&mut self, round: &mut Round) -> Result<(), Error> {
        if round.requests.is_empty() {
            return Ok(());
        }
        let results = Vec::from_iter(
            round
                .requests
                .iter()
                .map(|request| self.perform(&request.work)),
        );
        if results
            .iter()
            .any(|result| matches!(result, Err(Error::Io(error)) if is_out_of_room(error)))
        {
            self.shortage = Some(reserve::free_bytes(&self.files.dir).unwrap_or(0));
        }
        self.sync()?;
        self.queue
            .complete(std::mem::take(&mut round.requests), results.into_iter());
        Ok(())
    }

    /// An incomplete reset has durably deleted all records, so it leaves nothing to sync.
    fn sync(&mut self) -> Result<(), Error> {
        if !self.files.log.is_reset_due() {
            poll_ready(self.files.log.sync())?;
        }
        self.files.check_written()?;
        self.reads.publish(self.files.publish());
        Ok(())
    }

    /// Returns the index of the first appended record, or 0 for other work.
    fn perform(&mut self, work: &Work) -> Result<u64, Error> {
        poll_ready(self.files.log.finish_clear())?;
        match work {
            Work::Append(group) => {
                self.roll_if_full()?;
                Ok(group.append_to(&mut self.files.log)?)
            }
            Work::AppendSpool(spool, rest) => {
                self.roll_if_full()?;
                lock(spool).append_to(&mut self.files.log, &self.files.dir, rest)
            }
            Work::Spool(spool, bytes) => lock(spool).write(&self.files.dir, bytes).map(|()| 0),
            Work::Trim(index) => self.trim(*index).map(|()| 0),
        }
    }

    /// Rolls only between groups, so that each batch is in one segment. A long round must not outrun retention.
    fn roll_if_full(&mut self) -> Result<(), Error> {
        if self.files.log.write_segment_bytes() >= self.segment_bytes {
            self.files.check_names()?;
            poll_ready(self.files.log.roll())?;
            self.apply_retention();
            self.maintained_ms = None;
        }
        Ok(())
    }

    fn trim(&mut self, index: u64) -> Result<(), Error> {
        self.files.check_names()?;
        let Files { log, dir, .. } = &mut self.files;
        let end = log.end_index();
        if index > end {
            return Err(Error::PastEnd { index, end });
        }
        log.delete_segments_below(index)?;
        let mut trimmed = Ok(());
        if index == end {
            trimmed = poll_ready(log.clear_safely(&|| reserve::release(dir)));
        } else if poll_ready(log.truncate_prefix(index)).is_err() {
            reserve::release(dir);
            trimmed = poll_ready(log.truncate_prefix(index));
        }
        self.refill_reserve();
        Ok(trimmed?)
    }

    /// An incomplete reset needs the space first.
    fn refill_reserve(&self) {
        if !self.files.log.is_reset_due() {
            reserve::refill(&self.files.dir);
        }
    }

    fn commit(&mut self, round: &mut Round) -> Result<(), Error> {
        let stored = self.files.positions.store(&round.commits);
        if matches!(stored, Err(Error::Stopped(_))) {
            return stored;
        }
        if let Some(committed) = round.committed.take() {
            committed.send(stored);
        }
        Ok(())
    }

    pub(super) fn maintain(&mut self) -> Result<(), Error> {
        let now_ms = self.files.log.now_ms();
        let is_recent =
            |last_ms| u128::from(now_ms.abs_diff(last_ms)) < MAINTENANCE_INTERVAL.as_millis();
        if self.maintained_ms.is_some_and(is_recent) {
            return Ok(());
        }
        self.maintained_ms = Some(now_ms);
        self.files.check_names()?;
        self.store_new_consumers()?;
        self.apply_retention();
        self.sync()?;
        Ok(())
    }

    /// A failure that stops the log is reported by its next sync.
    fn apply_retention(&mut self) {
        let needed = self.first_needed();
        let Files { log, dir, .. } = &mut self.files;
        let policy = &self.retention.policy;
        let make_room = &|| reserve::release(dir);
        let finished = poll_ready(log.finish_clear()).map_err(Into::into);
        if let Err(error) =
            finished.and_then(|()| log.apply_retention_below(policy, needed, make_room))
        {
            tracing::warn!(%error, dir = %dir.display(), "cannot apply the retention of a stream; retrying in a second");
        }
        if let Some(free_bytes) = self.shortage {
            let has_ended = reserve::free_bytes(&self.files.dir)
                > Some(free_bytes.saturating_add(RECLAIMED_BYTES_MIN));
            if has_ended || self.shed_excess(needed) {
                self.shortage = None;
            }
        }
        self.refill_reserve();
        self.segment_bytes = self
            .retention
            .segment_bytes
            .unwrap_or_else(|| self.fitting_segment_bytes());
    }

    /// Retention leaves up to one segment beyond `max_bytes`, which a full disk may not have space for. This deletes that segment, if half of
    /// `max_bytes` remains. Returns false if it must be tried again.
    fn shed_excess(&mut self, needed: u64) -> bool {
        let Files { log, dir, .. } = &mut self.files;
        let max_bytes = self.retention.policy.max_bytes.unwrap_or(u64::MAX);
        let total: u64 = log
            .sized_segments()
            .map(|segment| segment.store_bytes)
            .sum();
        let first = log.sized_segments().next().expect("a log has a segment");
        if total <= max_bytes || total - first.store_bytes < max_bytes / 2 {
            return true;
        }
        first.end_index <= needed
            && if first.is_write {
                poll_ready(log.clear_safely(&|| reserve::release(dir))).is_ok()
            } else {
                log.delete_segments_below(first.end_index).is_ok()
            }
    }

    /// A stream that has reached `max_bytes` or filled its disk must have several segments, so that deleting old records frees space.
    fn fitting_segment_bytes(&self) -> u64 {
        let total: u64 = self
            .files
            .log
            .segments()
            .map(|segment| segment.store_bytes)
            .sum();
        let possible =
            total.saturating_add(reserve::free_bytes(&self.files.dir).unwrap_or(u64::MAX));
        let largest = possible.min(self.retention.policy.max_bytes.unwrap_or(u64::MAX));
        let least = (largest / RETENTION_PARTS).clamp(SEGMENT_BYTES_LEAST, SEGMENT_BYTES_FIRST);
        (total / RETENTION_PARTS).clamp(least, SEGMENT_BYTES_MAX)
    }

    /// Stores the consumers whose creation has found no space.
    fn store_new_consumers(&mut self) -> Result<(), Error> {
        let mut missing = self.registry.positions();
        for stored in self.files.positions.iter() {
            missing.remove(&stored.name);
        }
        let start = self.files.log.start_index();
        let changes = missing
            .into_iter()
            .map(|(name, position)| (name, Some(position.min(start))));
        match self.files.positions.store(&changes.collect()) {
            Err(error @ Error::Stopped(_)) => Err(error),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// The first record that retention must keep. A position that is not durable yet counts if it is lower, as that of a new consumer is.
    fn first_needed(&self) -> u64 {
        if !self.retention.keeps_unconsumed {
            return u64::MAX;
        }
        let durable = self
            .files
            .positions
            .iter()
            .map(|position| position.next_index);
        durable
            .chain(self.registry.positions().into_values())
            .min()
            .unwrap_or(0)
    }
}
