//! The task that owns the log. It works in rounds:
//!
//! 1. It writes all queued requests, and syncs once.
//! 2. It publishes the new end to readers, and then acknowledges the requests.
//! 3. It stores the positions of consumers, so a position is never durable before an earlier append has its result.
//! 4. It applies retention, after a roll and once a second.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::descriptors::Shortage;
use super::error::Error;
use super::files::Files;
use super::limits::{
    IDLE_MAINTENANCE_INTERVAL, MAINTENANCE_INTERVAL, REOPEN_TIME_MAX, REOPEN_WAIT,
};
use super::process::lock;
use super::queue::Queue;
use super::reads::Reads;
use super::registry::Registry;
use super::reserve;
use super::retention::{Retainer, Retention};
use super::round::{Phase, Request, Round, Work};
use super::task::{Next, Runner};
use super::usage::{Suffix, Usage, bytes_from};
use crate::env::{LogEnv, poll_ready};
use crate::error::is_out_of_room;

pub(super) struct Writer<E: LogEnv> {
    files: Files<E>,
    retainer: Retainer,
    queue: Arc<Queue>,
    registry: Arc<Registry>,
    reads: Arc<Reads>,
    /// The uptime at the last maintenance; `None` if it is due now.
    maintained_at: Option<Duration>,
    /// The uptime at the last round for a caller.
    called_at: Option<Duration>,
    shortage: Option<Shortage>,
    all: Suffix,
    unconsumed: Suffix,
}

impl<E: LogEnv> Writer<E> {
    pub(super) fn new(
        files: Files<E>,
        retention: Retention,
        queue: &Arc<Queue>,
        registry: &Arc<Registry>,
        reads: &Arc<Reads>,
    ) -> Self {
        Self {
            files,
            retainer: Retainer::new(retention),
            queue: Arc::clone(queue),
            registry: Arc::clone(registry),
            reads: Arc::clone(reads),
            maintained_at: None,
            called_at: None,
            shortage: None,
            all: Suffix::default(),
            unconsumed: Suffix::default(),
        }
    }

    /// Runs the next round, or only the maintenance. After an error, `round` has the work that was not completed.
    pub(super) fn step(&mut self, round: &mut Round) -> Result<Next, Error> {
        if self.queue.has_work() {
            if self.must_wait_for_descriptors()? {
                return Ok(Next::Within(REOPEN_WAIT, Runner::Worker));
            }
            *round = self.queue.take_round();
            self.called_at = Some(self.files.uptime());
        }
        let callers: usize = round.requests.iter().map(|request| request.appends).sum();
        self.files.check_closed_files()?;
        self.write(round)?;
        self.commit(round)?;
        if round.phase == Phase::Closing {
            self.maintained_at = None;
        }
        self.maintain()?;
        if let Some(flushed) = round.flushed.take() {
            flushed.send(Ok(()));
        }
        match round.phase {
            Phase::Open => {}
            Phase::Draining => self.reads.finish(Ok(())),
            Phase::Closing => return Ok(Next::End),
        }
        self.rest(callers)
    }

    /// After the longest wait, the round runs without them, and its requests fail.
    fn must_wait_for_descriptors(&mut self) -> Result<bool, Error> {
        if !self.files.reopen()? {
            let uptime = self.files.uptime();
            let shortage = self.shortage.get_or_insert_with(|| Shortage::begin(uptime));
            if uptime.saturating_sub(shortage.since) < REOPEN_TIME_MAX {
                return Ok(true);
            }
        }
        self.shortage = None;
        Ok(false)
    }

    /// Closes the files unless the stream is busy, and may keep them.
    fn rest(&mut self, callers: usize) -> Result<Next, Error> {
        let is_busy = self.is_recent(self.called_at);
        let keeps_files = is_busy && self.files.descriptors.keep();
        if !keeps_files {
            self.files.close_files()?;
        }
        // Workers bound the number of streams that reopen their files, and let concurrent appends gather for one sync.
        let runner = if keeps_files && callers <= 1 {
            Runner::WorkerOrCaller
        } else {
            Runner::Worker
        };
        let has_duties =
            is_busy || self.files.positions.has_unstored() || self.retainer.needs_time(&self.files);
        let interval = if has_duties {
            MAINTENANCE_INTERVAL
        } else {
            IDLE_MAINTENANCE_INTERVAL
        };
        Ok(Next::Within(interval, runner))
    }

    fn is_recent(&self, uptime: Option<Duration>) -> bool {
        uptime.is_some_and(|then| self.files.uptime().saturating_sub(then) < MAINTENANCE_INTERVAL)
    }

    pub(super) fn close(self) -> Result<(), Error> {
        self.files.close()
    }

    fn write(&mut self, round: &mut Round) -> Result<(), Error> {
        if round.requests.is_empty() {
            return Ok(());
        }
        let stored_bytes = round.requests.iter().map(|it| it.stored_bytes).sum();
        self.files.grow_reserve(stored_bytes)?;
        let mut failure = None;
        let results = Vec::from_iter(
            (round.requests.iter()).map(|request| self.perform_in_order(request, &mut failure)),
        );
        if results
            .iter()
            .any(|result| matches!(result, Err(Error::Io(error)) if is_out_of_room(error)))
        {
            let free_bytes = reserve::free_bytes(&self.files.dir).unwrap_or(0);
            self.retainer.ran_out_of_room(free_bytes);
        }
        self.sync()?;
        let done = Vec::from_iter(std::mem::take(&mut round.requests).into_iter().zip(results));
        let stored = done.iter().filter(|(_, result)| result.is_ok());
        let usage = self.usage(stored.map(|(request, _)| request.stored_bytes).sum());
        self.queue.complete(done, usage);
        Ok(())
    }

    /// No append is stored after one that has failed.
    fn perform_in_order(
        &mut self,
        request: &Request,
        failure: &mut Option<Error>,
    ) -> Result<u64, Error> {
        if request.appends == 0 {
            return self.perform(&request.work);
        }
        failure.clone().map_or(Ok(()), Err)?;
        let appended = self.perform(&request.work);
        match &appended {
            Ok(_) => self.retainer.appended(&self.files),
            Err(error) => *failure = Some(error.clone()),
        }
        appended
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

    /// `appended_bytes` is the growth of the log since the last call.
    fn usage(&mut self, appended_bytes: u64) -> Usage {
        let Files { log, positions, .. } = &self.files;
        let start = self.files.bounds().start;
        let slowest = positions.iter().map(|stored| stored.next_index).min();
        let first_unconsumed = slowest.unwrap_or(0).max(start);
        Usage {
            end_index: log.end_index(),
            size_bytes: self.all.measure(log, start, appended_bytes),
            unconsumed_bytes: (self.unconsumed).measure(log, first_unconsumed, appended_bytes),
        }
    }

    fn publish_usage(&mut self) {
        let usage = self.usage(0);
        self.queue.complete(Vec::new(), usage);
    }

    /// Returns what [`Request::done`] receives.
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
            Work::Measure(index) => {
                let log = &self.files.log;
                Ok(bytes_from(log, log.start_index().max(*index)))
            }
        }
    }

    /// Rolls only between groups, so that each batch is in one segment. A long round must not outrun retention.
    fn roll_if_full(&mut self) -> Result<(), Error> {
        if self.files.log.write_segment_bytes() >= self.retainer.segment_bytes() {
            self.files.check_names()?;
            poll_ready(self.files.log.roll())?;
            self.retainer.apply(&mut self.files, &self.registry);
            self.maintained_at = None;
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
        self.files.refill_reserve();
        Ok(trimmed?)
    }

    fn commit(&mut self, round: &mut Round) -> Result<(), Error> {
        let Some(committed) = round.committed.take() else {
            return Ok(());
        };
        let stored = self
            .files
            .positions
            .store(std::mem::take(&mut round.commits));
        if matches!(stored, Err(Error::Stopped(_))) {
            round.committed = Some(committed);
            return stored;
        }
        self.publish_usage();
        committed.send(stored);
        Ok(())
    }

    fn maintain(&mut self) -> Result<(), Error> {
        if self.is_recent(self.maintained_at) {
            return Ok(());
        }
        self.maintained_at = Some(self.files.uptime());
        self.files.check_names()?;
        if let Err(error @ Error::Stopped(_)) = self.files.positions.store(BTreeMap::new()) {
            return Err(error);
        }
        self.retainer.apply(&mut self.files, &self.registry);
        self.sync()?;
        self.publish_usage();
        Ok(())
    }
}
