//! The state of a reader. It fetches the next records while the caller handles the current ones.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use super::acks::Acks;
use super::error::Error;
use super::limits::READ_RETRY_WAIT;
use super::pending::Receiver;
use super::reads::Reads;
use super::tail::Tail;
use super::view::View;
use super::workers::{Alarm, now};
use crate::record::Record;
use crate::stored::Cursor;

/// The arguments of [`Reader::next_batch`](crate::Reader::next_batch).
#[derive(Debug, Clone, Copy)]
pub(super) struct BatchLimits {
    pub(super) records: usize,
    pub(super) bytes: u64,
    pub(super) wait: Duration,
}

enum Fetched {
    Records(Vec<Record>, Cursor),
    End(Result<(), Error>),
}

pub(super) struct Fetcher {
    reads: Arc<Reads>,
    tail: Arc<Tail>,
    /// Those of a consumer.
    acks: Option<Arc<Acks>>,
    /// The index of the next record that the caller gets. The reader shows it without a lock.
    position: Arc<AtomicU64>,
    /// The highest position so far.
    reached: u64,
    /// The place after `records`.
    cursor: Cursor,
    end: u64,
    has_ended: bool,
    records: VecDeque<Record>,
    /// The sum of the lengths of the values in `records`.
    value_bytes: u64,
    fetch: Option<Receiver<Fetched>>,
    /// The caller gets it after `records`.
    failure: Option<Error>,
    /// No fetch begins before this time, so that a loop which ignores an error does not spin.
    retry_at: Option<Instant>,
    /// When the wait for the next batch began. It outlives a future that is dropped.
    batch_began: Option<Instant>,
    alarm: Option<Alarm>,
}

impl Fetcher {
    /// Without a `start`, it begins with the oldest record.
    pub(super) fn new(
        reads: &Arc<Reads>,
        start: Option<u64>,
        end: u64,
        acks: Option<Arc<Acks>>,
    ) -> Self {
        let position = start.unwrap_or_else(|| reads.bounds().start);
        Self {
            reads: Arc::clone(reads),
            tail: reads.tail(),
            position: (acks.as_ref()).map_or_else(
                || Arc::new(position.into()),
                |acks| Arc::clone(&acks.reader_position),
            ),
            acks,
            reached: position,
            cursor: Cursor::at(position),
            end,
            has_ended: false,
            records: VecDeque::new(),
            value_bytes: 0,
            // The start that a follower knows can be old.
            fetch: (start.is_none() && reads.is_follower()).then(|| {
                reads.submit(None, |view| {
                    Ok(Fetched::Records(Vec::new(), Cursor::at(view.bounds.start)))
                })
            }),
            failure: None,
            retry_at: None,
            batch_began: None,
            alarm: None,
        }
    }

    pub(super) fn position(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.position)
    }

    pub(super) fn seek(&mut self, index: u64) {
        (self.cursor, self.has_ended) = (Cursor::at(index), false);
        (self.records, self.value_bytes) = (VecDeque::new(), 0);
        (self.fetch, self.failure, self.retry_at) = (None, None, None);
        self.jump_to(index);
    }

    /// Moves the position without returning records.
    #[inline]
    fn jump_to(&mut self, index: u64) {
        if index > self.reached {
            if let Some(acks) = &self.acks {
                acks.skip(self.reached..index);
            }
            self.reached = index;
        }
        self.position.store(index, Ordering::Relaxed);
    }

    #[inline]
    pub(super) fn take_record(&mut self) -> Option<Record> {
        let record = self.records.pop_front()?;
        self.value_bytes -= record.value.len() as u64;
        self.jump_to(record.index);
        if record.index == self.reached {
            self.reached += 1;
        } else if let Some(acks) = &self.acks {
            acks.repeat(record.index);
        }
        self.position.store(record.index + 1, Ordering::Relaxed);
        Some(record)
    }

    #[inline]
    pub(super) fn poll_record(
        &mut self,
        context: &Context<'_>,
    ) -> Poll<Option<Result<Record, Error>>> {
        if let Some(record) = self.take_record() {
            return Poll::Ready(Some(Ok(record)));
        }
        self.jump_to(self.cursor.next);
        ready!(self.poll_last(context));
        Poll::Ready(self.take_failure().map(Err))
    }

    pub(super) fn poll_batch(
        &mut self,
        context: &Context<'_>,
        limits: BatchLimits,
    ) -> Poll<Option<Result<Vec<Record>, Error>>> {
        let deadline = (self.batch_began.get_or_insert_with(now)).checked_add(limits.wait);
        let is_full = self.records.len() >= limits.records.max(1)
            || (!self.records.is_empty() && self.value_bytes >= limits.bytes);
        let is_last = !is_full && self.poll_last(context).is_ready();
        if !is_full && !is_last {
            // The wait is for appends, and not for the read of records that exist.
            let is_reading = self.fetch.is_some() && self.cursor.next < self.reads.bounds().end;
            match deadline.filter(|_| !is_reading) {
                Some(deadline) => ready!(self.poll_time(context, deadline)),
                None => return Poll::Pending,
            }
        }
        (self.batch_began, self.alarm) = (None, None);
        if is_last && self.records.is_empty() {
            self.jump_to(self.cursor.next);
            return Poll::Ready(self.take_failure().map(Err));
        }
        Poll::Ready(Some(Ok(self.take_batch(limits))))
    }

    fn take_batch(&mut self, limits: BatchLimits) -> Vec<Record> {
        let mut bytes = 0;
        let fitting = (self.records.iter().take(limits.records)).take_while(|record| {
            bytes += record.value.len() as u64;
            bytes <= limits.bytes
        });
        let count = fitting.count().max(1);
        Vec::from_iter(std::iter::from_fn(|| self.take_record()).take(count))
    }

    /// Is ready if only a failure or the end follows `records`. With new records it yields, so that a long backlog does not starve other tasks.
    fn poll_last(&mut self, context: &Context<'_>) -> Poll<()> {
        if self.failure.is_some() {
            return Poll::Ready(());
        }
        if let Some(time) = self.retry_at {
            ready!(self.poll_time(context, time));
            self.retry_at = None;
        }
        self.start_fetch();
        let Some(fetch) = &mut self.fetch else {
            return Poll::Ready(());
        };
        let fetched = ready!(fetch.poll_take(context));
        self.fetch = None;
        match fetched {
            Ok(Fetched::Records(records, cursor)) => {
                self.add(records, cursor);
                context.waker().wake_by_ref();
                return Poll::Pending;
            }
            Ok(Fetched::End(ending)) => (self.has_ended, self.failure) = (true, ending.err()),
            Err(error) => self.failure = Some(error),
        }
        Poll::Ready(())
    }

    fn add(&mut self, records: Vec<Record>, cursor: Cursor) {
        let lengths = records.iter().map(|record| record.value.len() as u64);
        self.value_bytes += lengths.sum::<u64>();
        if self.records.is_empty() {
            self.records = records.into();
        } else {
            self.records.extend(records);
        }
        self.cursor = cursor;
        self.start_fetch();
    }

    /// Also decides how the reader continues after the failure.
    fn take_failure(&mut self) -> Option<Error> {
        let failure = self.failure.take()?;
        match failure {
            Error::Deleted { start, .. } => self.seek(start),
            Error::Replaced | Error::Forked => self.has_ended = true,
            _ if self.has_ended => {}
            _ => self.retry_at = Some(now() + READ_RETRY_WAIT),
        }
        Some(failure)
    }

    /// If two times are awaited, the alarm has the earlier one.
    fn poll_time(&mut self, context: &Context<'_>, time: Instant) -> Poll<()> {
        if now() >= time {
            return Poll::Ready(());
        }
        let earliest = self.retry_at.map_or(time, |retry_at| retry_at.min(time));
        let waker = context.waker().clone();
        self.alarm = Some(self.reads.workers().wake_at(earliest, waker));
        Poll::Pending
    }

    fn start_fetch(&mut self) {
        let cursor = self.cursor;
        let end = self.end;
        if self.fetch.is_none() && !self.has_ended && cursor.next < end {
            let tail = Arc::clone(&self.tail);
            let read = move |view: &View| fetch(view, &tail, cursor, end);
            self.fetch = Some(self.reads.submit(Some(cursor.next), read));
        }
    }
}

fn fetch(view: &View, tail: &Arc<Tail>, mut cursor: Cursor, end: u64) -> Result<Fetched, Error> {
    if let Some(ending) = (view.ending.clone()).filter(|_| cursor.next >= view.bounds.end) {
        return Ok(Fetched::End(ending));
    }
    match tail.read(view, &mut cursor, end) {
        // The files can be ahead of the published end, beyond which a consumer cannot commit.
        Err(Error::Deleted { index, start }) => Err(Error::Deleted {
            index,
            start: start.min(view.bounds.end),
        }),
        read => Ok(Fetched::Records(read?, cursor)),
    }
}
