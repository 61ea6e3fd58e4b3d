//! The work that waits for the writer. No lock of it is held while the disk is used.
//!
//! A request is in the queue from its call on, so its future can be dropped. Callers that await their requests are slowed down by that.
//! The other requests are bounded:
//!
//! ```text
//! a request is accepted only if   queued bytes < bytes of requests whose future exists + 2 * buffer_bytes + max_record_bytes
//! an append is accepted only if   unconsumed bytes, stored and queued < max_unconsumed_bytes
//! ```

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, MutexGuard};

use super::error::Error;
use super::failures::{Failures, Generation, Witness};
use super::group::Group;
use super::limits::{GROUP_BYTES_MAX, OVERHEAD_BYTES, STORED_OVERHEAD_BYTES};
use super::pending::{Receiver, Sender};
use super::process::ProcessMutex;
use super::round::{Phase, Request, Round, Work};
use super::task::Task;
use super::usage::Usage;
use super::workers::Urgency;

/// The settings of the builder with these names, in bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    pub(super) buffer: usize,
    pub(super) record: u64,
    pub(super) unconsumed: u64,
}

/// One call that appends records.
pub(super) struct Append<'a> {
    pub(super) witness: &'a Witness,
    pub(super) records: u64,
    pub(super) value_bytes: u64,
    /// The share of the buffer that the call takes.
    pub(super) buffer_bytes: usize,
    pub(super) expected_index: Option<u64>,
}

impl<'a> Append<'a> {
    pub(super) fn of_value(witness: &'a Witness, length: usize) -> Self {
        Self {
            witness,
            records: 1,
            value_bytes: length as u64,
            buffer_bytes: length + OVERHEAD_BYTES,
            expected_index: None,
        }
    }
}

#[derive(Default)]
struct State {
    next: Round,
    /// The sums over the requests of the next round and of the one that is being written.
    buffer_bytes: usize,
    stored_bytes: u64,
    /// The index of the next record that is accepted.
    next_index: u64,
    usage: Usage,
    /// Is notified when [`Queue::obstacle`] may have gone.
    room: Option<Sender<()>>,
    has_work: bool,
    /// The error for all further calls.
    rejection: Option<Error>,
    failures: Failures,
}

impl State {
    fn unconsumed_bytes(&self) -> u64 {
        self.usage.unconsumed_bytes + self.stored_bytes
    }
}

pub(super) struct Queue {
    state: ProcessMutex<State>,
    pub(super) writer: Arc<Task>,
    pub(super) limits: Limits,
    /// The size of the requests whose future exists.
    awaited_bytes: AtomicUsize,
}

/// A caller's share of a request.
pub(super) struct Receipt {
    queue: Arc<Queue>,
    done: Receiver<u64>,
    bytes: usize,
    /// The number of records of the request before those of this caller.
    offset: u64,
    /// Only for an append.
    accepted_in: Option<Generation>,
}

impl Receipt {
    /// For an append, returns the index of the caller's first record.
    pub(super) async fn result(mut self) -> Result<u64, Error> {
        let result = (&mut self.done).await;
        if let (Err(_), Some(generation)) = (&result, self.accepted_in) {
            self.queue.state.lock()?.failures.awaited(generation);
        }
        Ok(result? + self.offset)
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
    pub(super) fn new(limits: Limits, end_index: u64) -> Result<Arc<Self>, Error> {
        Ok(Arc::new(Self {
            state: ProcessMutex::new(State {
                next_index: end_index,
                ..State::default()
            }),
            writer: Task::new()?,
            limits,
            awaited_bytes: AtomicUsize::new(0),
        }))
    }

    /// Adds the records that `add` puts into a group.
    pub(super) fn append(
        self: &Arc<Self>,
        append: &Append<'_>,
        add: impl FnOnce(&mut Group),
    ) -> Result<Receipt, Error> {
        self.admit_append(append, |requests| {
            if let Some(Work::Append(group)) = requests.last_mut().map(|last| &mut last.work)
                && group.bytes() + append.buffer_bytes <= GROUP_BYTES_MAX
            {
                let offset = group.len();
                add(group);
                return offset;
            }
            let mut group = Group::default();
            add(&mut group);
            requests.push(Request::new(Work::Append(group)));
            0
        })
    }

    /// Adds an append that shares its request with no other.
    pub(super) fn append_alone(
        self: &Arc<Self>,
        append: &Append<'_>,
        work: Work,
    ) -> Result<Receipt, Error> {
        self.admit_append(append, |requests| {
            requests.push(Request::new(work));
            0
        })
    }

    /// `add` puts the records into the last request, and returns the number of records before them.
    fn admit_append(
        self: &Arc<Self>,
        append: &Append<'_>,
        add: impl FnOnce(&mut Vec<Request>) -> u64,
    ) -> Result<Receipt, Error> {
        let mut state = self.lock_if_open()?;
        state.failures.check_append(append.witness)?;
        let next = state.next_index;
        if let Some(expected) = append.expected_index.filter(|index| *index != next) {
            return Err(Error::Conflict { expected, next });
        }
        let (bytes, max) = (state.unconsumed_bytes(), self.limits.unconsumed);
        if bytes >= max {
            return Err(Error::Full { bytes, max });
        }
        self.check_buffer(&state)?;
        let offset = add(&mut state.next.requests);
        let stored_bytes = append.value_bytes + append.records * STORED_OVERHEAD_BYTES;
        let request = (state.next.requests.last_mut()).expect("the append has a request");
        request.appends += 1;
        request.stored_bytes += stored_bytes;
        state.stored_bytes += stored_bytes;
        state.next_index += append.records;
        let mut receipt = self.charge_last_request(&mut state, append.buffer_bytes);
        (receipt.offset, receipt.accepted_in) = (offset, Some(state.failures.generation()));
        state.failures.accepted(append.witness, &receipt.done);
        self.wake_writer(state);
        Ok(receipt)
    }

    /// Adds a request that appends nothing, and holds this many bytes of a value.
    pub(super) fn submit(self: &Arc<Self>, bytes: usize, work: Work) -> Result<Receipt, Error> {
        let mut state = self.lock_if_open()?;
        self.check_buffer(&state)?;
        state.next.requests.push(Request::new(work));
        let receipt = self.charge_last_request(&mut state, bytes + OVERHEAD_BYTES);
        self.wake_writer(state);
        Ok(receipt)
    }

    fn check_buffer(&self, state: &State) -> Result<(), Error> {
        let awaited = self.awaited_bytes.load(Ordering::Relaxed);
        let unawaited = state.buffer_bytes.saturating_sub(awaited);
        let max = (self.limits.buffer as u64)
            .saturating_mul(2)
            .saturating_add(self.limits.record);
        if unawaited as u64 >= max {
            return Err(Error::BufferFull);
        }
        Ok(())
    }

    fn charge_last_request(self: &Arc<Self>, state: &mut State, bytes: usize) -> Receipt {
        state.buffer_bytes += bytes;
        self.awaited_bytes.fetch_add(bytes, Ordering::Relaxed);
        let request = (state.next.requests.last_mut()).expect("the call has a request");
        request.buffer_bytes += bytes;
        Receipt {
            queue: Arc::clone(self),
            done: request.done.subscribe(),
            bytes,
            offset: 0,
            accepted_in: None,
        }
    }

    /// What the next append through a handle should wait for, if anything.
    pub(super) fn obstacle(&self, witness: &Witness) -> Result<Option<Receiver<()>>, Error> {
        let mut state = self.lock_if_open()?;
        state.failures.check_append(witness)?;
        Ok((!self.has_room(&state)).then(|| state.room.get_or_insert_default().subscribe()))
    }

    fn has_room(&self, state: &State) -> bool {
        state.buffer_bytes < self.limits.buffer.max(1)
            && state.unconsumed_bytes() < self.limits.unconsumed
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

    pub(super) fn enter(&self, phase: Phase) -> Result<(), Error> {
        let mut state = self.state.lock()?;
        state.next.phase = state.next.phase.max(phase);
        if phase == Phase::Closing {
            state.rejection.get_or_insert(Error::Closed);
        }
        self.wake_writer(state);
        Ok(())
    }

    pub(super) fn check_open(&self) -> Result<(), Error> {
        self.lock_if_open().map(drop)
    }

    pub(super) fn with_failures<T>(
        &self,
        ask: impl FnOnce(&mut Failures) -> T,
    ) -> Result<T, Error> {
        Ok(ask(&mut self.state.lock()?.failures))
    }

    /// The unconsumed bytes include those of queued appends.
    pub(super) fn usage(&self) -> Usage {
        let usage = self.state.lock().map(|state| Usage {
            unconsumed_bytes: state.unconsumed_bytes(),
            ..state.usage
        });
        usage.unwrap_or_default()
    }

    fn lock_if_open(&self) -> Result<MutexGuard<'_, State>, Error> {
        let state = self.state.lock()?;
        state.rejection.clone().map_or(Ok(state), Err)
    }

    fn wake_writer(&self, mut state: MutexGuard<'_, State>) {
        if !std::mem::replace(&mut state.has_work, true) {
            drop(state);
            self.writer.schedule(Urgency::Urgent);
        }
    }
}

/// For the writer.
impl Queue {
    pub(super) fn has_work(&self) -> bool {
        self.state.lock_in_task().has_work
    }

    pub(super) fn take_round(&self) -> Round {
        let mut state = self.state.lock_in_task();
        let round = std::mem::take(&mut state.next);
        (state.next.phase, state.has_work) = (round.phase, false);
        round
    }

    /// Publishes the usage after these requests, and sends their results. If an append has failed, so do all that are queued.
    pub(super) fn complete(&self, mut done: Vec<(Request, Result<u64, Error>)>, usage: Usage) {
        let mut state = self.state.lock_in_task();
        let failure = (done.iter())
            .filter(|(request, _)| request.appends > 0)
            .find_map(|(_, result)| result.clone().err());
        if let Some(error) = &failure {
            let queued = (state.next.requests).extract_if(.., |request| request.appends > 0);
            done.extend(queued.map(|request| (request, Err(error.clone()))));
            state.next_index = usage.end_index;
        }
        for (request, result) in &done {
            state.buffer_bytes -= request.buffer_bytes;
            state.stored_bytes -= request.stored_bytes;
            if let (Err(error), 1..) = (result, request.appends) {
                state.failures.failed(request.appends, error);
            }
        }
        state.usage = usage;
        let has_news = failure.is_some() || state.rejection.is_some() || self.has_room(&state);
        let room = state.room.take_if(|_| has_news);
        drop(state);
        for (request, result) in done {
            request.done.send(result);
        }
        if let Some(room) = room {
            room.send(Ok(()));
        }
    }

    /// Fails what remains of the last round, and all later work.
    pub(super) fn stop(&self, last: Round, error: &Error) {
        let mut state = self.state.lock_in_task();
        state.rejection = Some(error.clone());
        let (next, usage) = (std::mem::take(&mut state.next), state.usage);
        drop(state);
        for round in [last, next] {
            let results = std::iter::repeat(Err(error.clone()));
            self.complete(round.requests.into_iter().zip(results).collect(), usage);
            for sender in [round.flushed, round.committed].into_iter().flatten() {
                sender.send(Err(error.clone()));
            }
        }
    }
}
