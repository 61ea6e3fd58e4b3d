//! The task that reads for a stream or a follower, so that no future waits for the disk, and no read for a sync.
//!
//! A read of a record that is not durable yet waits in a list. The writer of a stream publishes each new end; a follower polls the end
//! file while a read waits.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::end_file::EndFile;
use super::error::Error;
use super::limits::{POLL_INTERVAL_MAX, POLL_INTERVAL_MIN};
use super::pending::{Pending, Receiver, Sender};
use super::process::ProcessMutex;
use super::tail::Tail;
use super::task::{Next, Runner, Task};
use super::view::View;
use super::workers::{Urgency, Workers};
use crate::format::stream_state::Bounds;
use crate::record::Record;
use crate::stored::Cursor;

trait Job: Send {
    /// The record that must be durable before the job runs.
    fn awaited(&self) -> Option<u64>;
    fn is_wanted(&self) -> bool;
    fn run(self: Box<Self>, view: Result<&View, &Error>);

    fn must_wait(&self, view: &View) -> bool {
        self.awaited().is_some_and(|index| view.lacks(index))
    }
}

struct Read<T, F> {
    awaited: Option<u64>,
    read: F,
    done: Sender<T>,
}

impl<T: Send, F: FnOnce(&View) -> Result<T, Error> + Send> Job for Read<T, F> {
    fn awaited(&self) -> Option<u64> {
        self.awaited
    }

    fn is_wanted(&self) -> bool {
        self.done.has_receivers()
    }

    fn run(self: Box<Self>, view: Result<&View, &Error>) {
        self.done
            .send(view.map_err(Error::clone).and_then(self.read));
    }
}

struct State {
    view: View,
    /// The jobs for the next step.
    due: Vec<Box<dyn Job>>,
    waiting: Vec<Box<dyn Job>>,
    /// It exists while a reader does.
    tail: Weak<Tail>,
}

impl State {
    /// Follows each change of the view.
    fn release_waiting(&mut self) {
        let view = &self.view;
        (self.due).extend(self.waiting.extract_if(.., |job| !job.must_wait(view)));
    }
}

pub(super) struct Reads {
    state: ProcessMutex<State>,
    task: Arc<Task>,
    /// Only a follower has it.
    end_file: Option<EndFile>,
}

impl Reads {
    pub(super) fn start(view: View, end_file: Option<EndFile>) -> Result<Arc<Self>, Error> {
        let reads = Arc::new(Self {
            state: ProcessMutex::new(State {
                view,
                due: Vec::new(),
                waiting: Vec::new(),
                tail: Weak::new(),
            }),
            task: Task::new()?,
            end_file,
        });
        let weak = Arc::downgrade(&reads);
        let mut interval = POLL_INTERVAL_MIN;
        let step = move || (weak.upgrade()).map_or(Next::End, |reads| reads.step(&mut interval));
        reads.task.start(step, Next::Idle);
        Ok(reads)
    }

    pub(super) fn workers(&self) -> &Workers {
        &self.task.workers
    }

    pub(super) fn is_follower(&self) -> bool {
        self.end_file.is_some()
    }

    pub(super) fn bounds(&self) -> Bounds {
        let bounds = self.state.lock().map(|state| state.view.bounds);
        bounds.unwrap_or_default()
    }

    /// The tail that all readers share.
    pub(super) fn tail(&self) -> Arc<Tail> {
        let Ok(mut state) = self.state.lock() else {
            return Arc::default();
        };
        let tail = state.tail.upgrade().unwrap_or_default();
        state.tail = Arc::downgrade(&tail);
        tail
    }

    pub(super) fn publish(&self, bounds: Bounds) {
        self.change_view(|view| view.bounds = bounds);
    }

    /// Reports that no more records follow, and releases the files of the writer.
    pub(super) fn finish(&self, ending: Result<(), Error>) {
        self.change_view(|view| {
            view.ending = Some(ending);
            view.locator.take()
        });
    }

    fn change_view<T>(&self, change: impl FnOnce(&mut View) -> T) -> T {
        let mut state = self.state.lock_in_task();
        let result = change(&mut state.view);
        state.release_waiting();
        if !state.due.is_empty() {
            drop(state);
            self.task.schedule(Urgency::Urgent);
        }
        result
    }

    /// Runs `read` once the record `awaited` is durable, or cannot follow any more. Dropping the receiver cancels it.
    pub(super) fn submit<T: Send + 'static>(
        &self,
        awaited: Option<u64>,
        read: impl FnOnce(&View) -> Result<T, Error> + Send + 'static,
    ) -> Receiver<T> {
        let done = Sender::default();
        let receiver = done.subscribe();
        let mut state = match self.state.lock() {
            Ok(state) => state,
            Err(error) => {
                done.send(Err(error));
                return receiver;
            }
        };
        let job = Box::new(Read {
            awaited,
            read,
            done,
        });
        // The view of a follower can be old.
        if !self.is_follower() && job.must_wait(&state.view) {
            push(&mut state.waiting, job);
        } else {
            push(&mut state.due, job);
            drop(state);
            self.task.schedule(Urgency::Urgent);
        }
        receiver
    }

    /// Runs `read` when the future is first polled.
    pub(super) fn query<T: Clone + Send + 'static>(
        self: &Arc<Self>,
        read: impl FnOnce(&View) -> Result<T, Error> + Send + Sync + 'static,
    ) -> Pending<T> {
        let reads = Arc::clone(self);
        Pending::new(async move { reads.submit(None, read).await })
    }

    pub(super) fn record(self: &Arc<Self>, index: u64) -> Pending<Record> {
        self.query(move |view| {
            let mut records =
                view.place(Cursor::at(index))?
                    .read(&view.log, index + 1, view.value_bytes_max)?;
            records.pop().ok_or(Error::Deleted {
                index,
                start: index + 1,
            })
        })
    }

    /// `interval` is the time between two looks of a follower at the end file.
    fn step(&self, interval: &mut Duration) -> Next {
        // The jobs are taken first, so that each sees all records that were acknowledged before its call.
        let mut jobs = std::mem::take(&mut self.state.lock_in_task().due);
        let view = self.refresh(&mut jobs);
        jobs.retain(|job| job.is_wanted());
        *interval = if jobs.is_empty() {
            POLL_INTERVAL_MAX.min(2 * *interval)
        } else {
            POLL_INTERVAL_MIN
        };
        // Readers that are behind others come first, because their read of the tail serves the others too.
        jobs.sort_by_key(|job| job.awaited());
        for job in jobs {
            // After a panic, the future of that job gets an error, and the other readers continue.
            let _ = catch_unwind(AssertUnwindSafe(|| job.run(view.as_ref())));
        }
        let has_waiting = || (self.state.lock_in_task().waiting.iter()).any(|job| job.is_wanted());
        if self.is_follower() && has_waiting() {
            return Next::Within(*interval, Runner::Worker);
        }
        Next::Idle
    }

    /// Returns the current view, and leaves in `jobs` all that can run with it.
    fn refresh(&self, jobs: &mut Vec<Box<dyn Job>>) -> Result<View, Error> {
        let known = self.state.lock_in_task().view.clone();
        let Some(end_file) = &self.end_file else {
            return Ok(known);
        };
        let read =
            (known.ending.clone().transpose()).and_then(|_| end_file.read_after(known.bounds));
        let mut state = self.state.lock_in_task();
        match read {
            Ok(bounds) => {
                state.view.bounds = bounds;
                if bounds != known.bounds {
                    jobs.append(&mut state.waiting);
                }
                for job in Vec::from_iter(jobs.extract_if(.., |job| job.must_wait(&state.view))) {
                    push(&mut state.waiting, job);
                }
                Ok(state.view.clone())
            }
            Err(error) => {
                if matches!(error, Error::Replaced) {
                    state.view.ending = Some(Err(Error::Replaced));
                }
                jobs.append(&mut state.waiting);
                Err(error)
            }
        }
    }
}

/// Cancelled jobs must not pile up while their record is missing, or the disk holds the task.
fn push(jobs: &mut Vec<Box<dyn Job>>, job: Box<dyn Job>) {
    if jobs.len() == jobs.capacity() {
        jobs.retain(|job| job.is_wanted());
        jobs.reserve(jobs.len());
    }
    jobs.push(job);
}
