//! Group commit: many threads append, and one sync makes the records of all waiting threads durable.
//!
//! Invariants:
//!
//! ```text
//! an append holds the log's lock, a sync does not
//! at most one sync runs at a time; an append that arrives during a sync waits for the next one, which covers it
//! after a failed sync every wait fails, and so does every append
//! ```

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};

use super::{Log, LogReader};
use crate::env::{FileEnv, LogEnv, poll_ready};
use crate::error::{AppendError, Poisoned, SyncError};
use crate::record::Append;

/// A log to which many threads append. Clones are handles of the same log.
///
/// ```
/// use laminarmq::{Append, Log, LogOptions, MemEnv, SharedLog, poll_ready};
///
/// let log = poll_ready(Log::open_with(MemEnv::new(), LogOptions::default()))?;
/// let log = SharedLog::new(log);
/// std::thread::scope(|threads| {
///     for value in ["a", "b", "c"] {
///         let log = &log;
///         threads.spawn(move || {
///             let record = Append { value: &[value.as_bytes()], ..Append::default() };
///             let commit = log.append(record).expect("an append to memory succeeds");
///             commit.wait().expect("a sync of memory succeeds"); // now it survives a power loss
///         });
///     }
/// });
/// assert_eq!(log.durable_index(), 3);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct SharedLog<E: LogEnv = FileEnv> {
    group: Arc<Group<E>>,
}

struct Group<E: LogEnv> {
    state: Mutex<State<E>>,
    /// Notified when a sync has ended.
    synced: Condvar,
}

struct State<E: LogEnv> {
    log: Log<E>,
    is_syncing: bool,
    /// The epochs that still have commits. New commits belong to the last one.
    epochs: Vec<Arc<Epoch>>,
}

/// The time between two truncations. Indexes are used again after a truncation, so they do not identify the records of a commit.
struct Epoch {
    /// The records of this epoch from this index on were truncated.
    truncated_from: AtomicU64,
}

impl Epoch {
    fn new() -> Arc<Self> {
        Arc::new(Self {
            truncated_from: AtomicU64::new(u64::MAX),
        })
    }
}

impl<E: LogEnv> State<E> {
    fn epoch(&self) -> Arc<Epoch> {
        Arc::clone(self.epochs.last().expect("there is a current epoch"))
    }

    fn end_epoch(&mut self, truncated_from: u64) {
        self.epochs.retain(|epoch| Arc::strong_count(epoch) > 1);
        for epoch in &self.epochs {
            epoch
                .truncated_from
                .fetch_min(truncated_from, Ordering::Relaxed);
        }
        self.epochs.push(Epoch::new());
    }
}

impl<E: LogEnv> Clone for SharedLog<E> {
    fn clone(&self) -> Self {
        let group = Arc::clone(&self.group);
        Self { group }
    }
}

impl<E: LogEnv> fmt::Debug for SharedLog<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SharedLog").field(&self.lock().log).finish()
    }
}

/// A pending commit: appended records whose durability can be awaited. Dropping it does not undo the
/// append.
#[must_use = "the records are durable only after `wait` has returned"]
pub struct Commit<E: LogEnv = FileEnv> {
    group: Arc<Group<E>>,
    epoch: Arc<Epoch>,
    first: u64,
    end: u64,
}

impl<E: LogEnv> fmt::Debug for Commit<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Commit")
            .field("first", &self.first)
            .field("end", &self.end)
            .finish_non_exhaustive()
    }
}

/// The reason why records did not become durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CommitError {
    /// This sync or an earlier one failed.
    #[error(transparent)]
    Poisoned(#[from] Poisoned),
    /// The records were truncated before the wait ended.
    #[error("the log was truncated to {end} before record {index} was durable")]
    Truncated {
        /// Index of the first record of the commit.
        index: u64,
        /// End of the log after the truncation; 0 after a reset.
        end: u64,
    },
}

impl<E: LogEnv> SharedLog<E> {
    /// Shares a log between threads.
    #[must_use]
    pub fn new(log: Log<E>) -> Self {
        let is_syncing = false;
        Self {
            group: Arc::new(Group {
                state: Mutex::new(State {
                    log,
                    is_syncing,
                    epochs: vec![Epoch::new()],
                }),
                synced: Condvar::new(),
            }),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State<E>> {
        self.group.lock()
    }

    /// Appends one record without waiting for the disk.
    ///
    /// # Errors
    ///
    /// As [`Log::append`].
    pub fn append(&self, record: Append<'_>) -> Result<Commit<E>, AppendError> {
        self.append_many(std::slice::from_ref(&record))
    }

    /// Appends consecutive records without waiting for the disk.
    ///
    /// # Errors
    ///
    /// As [`Log::append_many`].
    pub fn append_many(&self, records: &[Append<'_>]) -> Result<Commit<E>, AppendError> {
        let mut state = self.lock();
        let range = poll_ready(state.log.append_many(records))?;
        Ok(Commit {
            epoch: state.epoch(),
            group: Arc::clone(&self.group),
            first: range.start,
            end: range.end,
        })
    }

    /// Calls `work` with exclusive access to the log. Syncs of other threads may be in progress.
    ///
    /// # Panics
    ///
    /// If an earlier `work` panicked in another thread.
    pub fn with<T>(&self, work: impl FnOnce(&mut Log<E>) -> T) -> T {
        let mut state = self.lock();
        // A failed append may have truncated its own records, which have no commit.
        state.log.truncated_from = None;
        let result = work(&mut state.log);
        if let Some(from) = state.log.truncated_from {
            state.end_epoch(from);
        }
        result
    }

    /// Returns a reader that does not need the lock.
    #[must_use]
    pub fn reader(&self) -> LogReader<E> {
        self.lock().log.reader()
    }

    /// Records below this index are durable: they survive a power loss.
    #[must_use]
    pub fn durable_index(&self) -> u64 {
        self.lock().log.durable_index()
    }

    /// Makes all appended records durable.
    ///
    /// # Errors
    ///
    /// If a sync failed.
    pub fn sync(&self) -> Result<(), CommitError> {
        let (epoch, first, end) = {
            let state = self.lock();
            (
                state.epoch(),
                state.log.durable_index(),
                state.log.end_index(),
            )
        };
        self.group.wait_for(&epoch, first, end).map(|_| ())
    }

    /// Closes the log as [`Log::close`] does. If other handles or commits exist, only syncs it; the
    /// last handle to be closed closes the log.
    ///
    /// # Errors
    ///
    /// As [`Log::close`].
    pub fn close(self) -> Result<(), SyncError> {
        match Arc::try_unwrap(self.group) {
            Ok(group) => {
                let state = group.state.into_inner();
                let state = state.expect("no code panics while it holds this lock");
                poll_ready(state.log.close())
            }
            Err(group) => poll_ready(group.lock().log.sync()),
        }
    }
}

impl<E: LogEnv> Commit<E> {
    /// Index of the first record of the commit.
    #[must_use]
    pub fn first(&self) -> u64 {
        self.first
    }

    /// Waits until the records are durable, and returns the index of the first one.
    ///
    /// If no sync is running, the calling thread starts one for all records that were appended until
    /// then.
    ///
    /// # Errors
    ///
    /// If a sync failed, or the records were truncated in the meantime.
    pub fn wait(self) -> Result<u64, CommitError> {
        self.group.wait_for(&self.epoch, self.first, self.end)
    }
}

impl<E: LogEnv> Group<E> {
    fn lock(&self) -> MutexGuard<'_, State<E>> {
        self.state
            .lock()
            .expect("no code panics while it holds this lock")
    }

    fn wait_for(&self, epoch: &Epoch, first: u64, end: u64) -> Result<u64, CommitError> {
        let mut state = self.lock();
        loop {
            let truncated_from = epoch.truncated_from.load(Ordering::Relaxed);
            if truncated_from < end {
                return Err(CommitError::Truncated {
                    index: first,
                    end: truncated_from,
                });
            }
            if state.log.durable_index() >= end {
                return Ok(first);
            }
            state.log.check_poisoned()?;
            if state.log.end_index() < end {
                let end = state.log.end_index();
                return Err(CommitError::Truncated { index: first, end });
            }
            if state.is_syncing {
                state = self
                    .synced
                    .wait(state)
                    .expect("no code panics while it holds this lock");
                continue;
            }
            let Some(ticket) = state.log.sync_ticket() else {
                unreachable!("a log that is not durable has something to sync");
            };
            state.is_syncing = true;
            drop(state);
            let done = ticket.run();
            state = self.lock();
            state.is_syncing = false;
            let completed = state.log.complete(done);
            self.synced.notify_all();
            completed?;
        }
    }
}
