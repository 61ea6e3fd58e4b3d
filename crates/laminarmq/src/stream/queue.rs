//! The work that waits for the writer's thread. No lock of it is held while the disk is used.
//!
//! A request is in the queue from its call on, so its future can be dropped. Callers that await their requests are slowed down by that.
//! The other requests are bounded:
//!
//! ```text
//! a request is accepted only if   queued bytes < bytes of requests whose future exists + 2 * buffer_bytes + max_record_bytes
//! ```

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use super::error::Error;
use super::group::Group;
use super::limits::{GROUP_BYTES_MAX, MAINTENANCE_INTERVAL, OVERHEAD_BYTES};
use super::pending::{Receiver, Sender, lock};
use super::spool::Spool;

pub(super) enum Work {
    Append(Group),
    /// Stores a part of a long value.
    Spool(Arc<Mutex<Spool>>, Vec<u8>),
    /// Appends a long value that ends with these bytes.
    AppendSpool(Arc<Mutex<Spool>>, Vec<u8>),
    Trim(u64),
}

pub(super) struct Request {
    pub(super) work: Work,
    /// The number of calls that have appended with this request.
    pub(super) appends: usize,
    /// Receives the index of the first appended record.
    pub(super) done: Sender<u64>,
}

/// What follows a round.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    #[default]
    Open,
    /// Only consumers remain.
    Draining,
    Closing,
}

/// All work that shares one sync.
#[derive(Default)]
pub(super) struct Round {
    pub(super) requests: Vec<Request>,
    pub(super) bytes: usize,
    /// Is notified when all requests have their results.
    pub(super) flushed: Option<Sender<()>>,
    /// The new position of each consumer; `None` removes the consumer.
    pub(super) commits: BTreeMap<String, Option<u64>>,
    pub(super) committed: Option<Sender<()>>,
    pub(super) phase: Phase,
}

#[derive(Default)]
struct State {
    next: Round,
    /// The size of the round that is being written.
    writing_bytes: usize,
    has_work: bool,
    is_writer_idle: bool,
    /// The error for all further calls.
    rejection: Option<Error>,
    /// The number of failed appends whose future has not returned its error, and the latest error of an append.
    unreported: usize,
    last_failure: Option<Error>,
}

impl State {
    fn queued_bytes(&self) -> usize {
        self.next.bytes + self.writing_bytes
    }
}

pub(super) struct Queue {
    state: Mutex<State>,
    has_work: Condvar,
    buffer_bytes: usize,
    unawaited_bytes_max: u64,
    /// The size of the requests whose future exists.
    awaited_bytes: AtomicUsize,
}

/// A caller's share of a request.
pub(super) struct Receipt {
    queue: Arc<Queue>,
    done: Receiver<u64>,
    bytes: usize,
    /// The number of records of the request before those of this caller. `None`: it appends nothing.
    offset: Option<u64>,
}

impl Receipt {
    /// Returns the index of the caller's first record.
    pub(super) async fn result(mut self) -> Result<u64, Error> {
        let result = (&mut self.done).await;
        if result.is_err() && self.offset.is_some() {
            let mut state = lock(&self.queue.state);
            state.unreported = state.unreported.saturating_sub(1);
        }
        Ok(result? + self.offset.unwrap_or(0))
    }
}

impl Drop for Receipt {
    fn drop(&mut self) {
        self.queue
            .awaited_bytes
            .fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl Queue {
    pub(super) fn new(buffer_bytes: usize, record_bytes_max: u64) -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::default(),
            has_work: Condvar::new(),
            buffer_bytes: buffer_bytes.max(1),
            unawaited_bytes_max: (buffer_bytes as u64)
                .saturating_mul(2)
                .saturating_add(record_bytes_max),
            awaited_bytes: AtomicUsize::new(0),
        })
    }

    /// Adds the records that `add` puts into a group, which count this many bytes.
    pub(super) fn append(
        self: &Arc<Self>,
        bytes: usize,
        add: impl FnOnce(&mut Group),
    ) -> Result<Receipt, Error> {
        self.admit(bytes, |requests| {
            if let Some(Request {
                work: Work::Append(group),
                appends,
                done,
            }) = requests.last_mut()
                && group.bytes() + bytes <= GROUP_BYTES_MAX
            {
                let offset = group.len();
                add(group);
                *appends += 1;
                return (done.subscribe(), Some(offset));
            }
            let mut group = Group::default();
            add(&mut group);
            push(requests, Work::Append(group))
        })
    }

    /// Adds a request that holds this many bytes of a value.
    pub(super) fn submit(self: &Arc<Self>, bytes: usize, work: Work) -> Result<Receipt, Error> {
        self.admit(bytes + OVERHEAD_BYTES, |requests| push(requests, work))
    }

    fn admit(
        self: &Arc<Self>,
        bytes: usize,
        add: impl FnOnce(&mut Vec<Request>) -> (Receiver<u64>, Option<u64>),
    ) -> Result<Receipt, Error> {
        let mut state = self.lock_if_open()?;
        let unawaited = state
            .queued_bytes()
            .saturating_sub(self.awaited_bytes.load(Ordering::Relaxed));
        if unawaited as u64 >= self.unawaited_bytes_max {
            return Err(Error::BufferFull);
        }
        state.next.bytes += bytes;
        self.awaited_bytes.fetch_add(bytes, Ordering::Relaxed);
        let (done, offset) = add(&mut state.next.requests);
        self.wake_writer(state);
        Ok(Receipt {
            queue: Arc::clone(self),
            done,
            bytes,
            offset,
        })
    }

    pub(super) fn is_full(&self) -> Result<bool, Error> {
        Ok(self.lock_if_open()?.queued_bytes() >= self.buffer_bytes)
    }

    /// The result arrives once all earlier requests have theirs.
    pub(super) fn flush(&self) -> Result<Receiver<()>, Error> {
        let mut state = self.lock_if_open()?;
        let flushed = state.next.flushed.get_or_insert_default().subscribe();
        self.wake_writer(state);
        Ok(flushed)
    }

    pub(super) fn commit(&self, name: &str, position: Option<u64>) -> Result<Receiver<()>, Error> {
        let mut state = self.lock_if_open()?;
        state.next.commits.insert(name.to_owned(), position);
        let committed = state.next.committed.get_or_insert_default().subscribe();
        self.wake_writer(state);
        Ok(committed)
    }

    pub(super) fn enter(&self, phase: Phase) {
        let mut state = lock(&self.state);
        state.next.phase = state.next.phase.max(phase);
        if phase == Phase::Closing {
            state.rejection.get_or_insert(Error::Closed);
        }
        self.wake_writer(state);
    }

    pub(super) fn check_open(&self) -> Result<(), Error> {
        self.lock_if_open().map(drop)
    }

    /// Fails if an append has failed, and its future has not reported that.
    pub(super) fn check_reported(&self) -> Result<(), Error> {
        let state = lock(&self.state);
        state
            .last_failure
            .clone()
            .filter(|_| state.unreported > 0)
            .map_or(Ok(()), Err)
    }

    fn lock_if_open(&self) -> Result<MutexGuard<'_, State>, Error> {
        let state = lock(&self.state);
        state.rejection.clone().map_or(Ok(state), Err)
    }

    fn wake_writer(&self, mut state: MutexGuard<'_, State>) {
        state.has_work = true;
        if std::mem::take(&mut state.is_writer_idle) {
            drop(state);
            self.has_work.notify_one();
        }
    }

    /// For the writer: waits for work. The round is empty if maintenance is due first.
    pub(super) fn take_round(&self) -> Round {
        let mut state = lock(&self.state);
        if !state.has_work {
            state.is_writer_idle = true;
            (state, _) = self
                .has_work
                .wait_timeout(state, MAINTENANCE_INTERVAL)
                .unwrap_or_else(PoisonError::into_inner);
        }
        (state.has_work, state.is_writer_idle) = (false, false);
        let round = std::mem::take(&mut state.next);
        (state.next.phase, state.writing_bytes) = (round.phase, round.bytes);
        round
    }

    /// For the writer: frees the round's share of the buffer, and sends the results of its requests.
    pub(super) fn complete(
        &self,
        requests: Vec<Request>,
        results: impl Iterator<Item = Result<u64, Error>>,
    ) {
        lock(&self.state).writing_bytes = 0;
        for (request, result) in requests.into_iter().zip(results) {
            if let (Err(error), 1..) = (&result, request.appends) {
                let mut state = lock(&self.state);
                state.unreported += request.appends;
                state.last_failure = Some(error.clone());
            }
            request.done.send(result);
        }
    }

    /// For the writer: fails what remains of its last round, and all later work.
    pub(super) fn stop(&self, last: Round, error: &Error) {
        let next = {
            let mut state = lock(&self.state);
            state.rejection = Some(error.clone());
            std::mem::take(&mut state.next)
        };
        for round in [last, next] {
            self.complete(round.requests, std::iter::repeat(Err(error.clone())));
            for sender in [round.flushed, round.committed].into_iter().flatten() {
                sender.send(Err(error.clone()));
            }
        }
    }
}

fn push(requests: &mut Vec<Request>, work: Work) -> (Receiver<u64>, Option<u64>) {
    let is_append = matches!(work, Work::Append(_) | Work::AppendSpool(..));
    let done = Sender::default();
    let receiver = done.subscribe();
    requests.push(Request {
        work,
        appends: is_append.into(),
        done,
    });
    (receiver, is_append.then_some(0))
}
