//! Deletes the files before the start of a log, and those of merged segments, on another thread.
//!
//! - The files stay a valid log at any time: segments are removed in the order in which the log dropped them, with a sync after each.
//! - The steps of the jobs of one log run one at a time, and each job does all the work that is pending.
//! - The owner completes the pending work before it changes the start itself, and before it closes the log. Once the log is
//!   dropped, no job touches the directory, so it may be deleted or used for another log.

use std::collections::VecDeque;
use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::env::Remover;
use crate::error::{TruncateError, is_out_of_room};
use crate::format::StartFile;

#[derive(Default)]
struct Work {
    /// Base indices.
    segments: VecDeque<u64>,
    /// Whether one of them was merged into a segment whose name may not be durable yet.
    has_unsynced_merge: bool,
    /// A start inside a segment, which the start file does not have yet.
    start: Option<u64>,
}

struct Shared {
    work: Mutex<Work>,
    /// Locked while files are changed. `None` after an error, and once the log is dropped.
    remover: Mutex<Option<Box<dyn Remover>>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The pending work of a log.
pub(super) struct Removals(Arc<Shared>);

/// Deletes the files of records that a log has dropped. See [`Log::detach_prefix`](crate::Log::detach_prefix).
#[must_use = "the files stay until this is run or the log is closed"]
pub struct PrefixRemoval(Arc<Shared>);

impl fmt::Debug for PrefixRemoval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PrefixRemoval").finish_non_exhaustive()
    }
}

impl Removals {
    pub(super) fn new(remover: Box<dyn Remover>) -> Self {
        let work = Mutex::default();
        let remover = Mutex::new(Some(remover));
        Self(Arc::new(Shared { work, remover }))
    }

    pub(super) fn add(&self, segments: Vec<u64>, start: Option<u64>) -> PrefixRemoval {
        let mut work = lock(&self.0.work);
        work.segments.extend(segments);
        work.start = start;
        PrefixRemoval(Arc::clone(&self.0))
    }

    pub(super) fn add_absorbed(&self, segments: impl Iterator<Item = u64>) {
        let mut work = lock(&self.0.work);
        work.segments.extend(segments);
        work.has_unsynced_merge = true;
    }

    pub(super) fn pending(&self) -> Option<PrefixRemoval> {
        let work = lock(&self.0.work);
        let has_work = !work.segments.is_empty() || work.start.is_some();
        has_work.then(|| PrefixRemoval(Arc::clone(&self.0)))
    }

    /// Does the pending work on this thread. Returns false if it fails, or has failed on another thread.
    pub(super) fn finish(self) -> bool {
        PrefixRemoval(Arc::clone(&self.0)).run().is_ok() && lock(&self.0.remover).is_some()
    }
}

impl Drop for Removals {
    fn drop(&mut self) {
        // First, so that a running job ends after its current file.
        *lock(&self.0.work) = Work::default();
        *lock(&self.0.remover) = None;
    }
}

impl PrefixRemoval {
    /// Deletes the files, durably. Blocks. On a full disk, the stored log may start at the base of its first segment.
    ///
    /// # Errors
    ///
    /// [`TruncateError::Io`] if a removal or a sync fails. Stop using the log then.
    pub fn run(self) -> Result<(), TruncateError> {
        while self.step()? {}
        Ok(())
    }

    /// Leaves out the file that records a start inside a segment, so that the pending work needs no free space. The stored log may
    /// then start at the base of its first segment, as on a full disk.
    pub fn skip_start_file(&self) {
        lock(&self.0.work).start = None;
    }

    /// The files that the next [step](Self::step) deletes. The system frees their blocks when they are closed, so a caller that
    /// opens them first decides when that happens.
    #[must_use]
    pub fn next_paths(&self) -> Vec<PathBuf> {
        let remover = lock(&self.0.remover);
        let base = lock(&self.0.work).segments.front().copied();
        let next = remover.as_ref().zip(base);
        next.map_or_else(Vec::new, |(remover, base)| remover.paths(base))
    }

    /// As [`Self::run`], for one segment. Returns false if nothing was left to do.
    ///
    /// # Errors
    ///
    /// As [`Self::run`].
    pub fn step(&self) -> Result<bool, TruncateError> {
        let mut held = lock(&self.0.remover);
        let Some(remover) = held.as_mut() else {
            return Ok(false);
        };
        let mut work = lock(&self.0.work);
        let base = work.segments.pop_front();
        let start = work.start.take_if(|_| base.is_none());
        let has_unsynced_merge = std::mem::take(&mut work.has_unsynced_merge);
        drop(work);
        let (segment, changed) = match (base, start) {
            (Some(base), _) if has_unsynced_merge => {
                let synced = remover.sync_directory();
                (base, synced.and_then(|()| remover.remove_segment(base)))
            }
            (Some(base), _) => (base, remover.remove_segment(base)),
            (None, Some(start)) => {
                let resetting = false;
                match remover.store_start(&StartFile { start, resetting }.encode()) {
                    Err(error) if is_out_of_room(&error) => return Ok(true),
                    stored => (start, stored),
                }
            }
            (None, None) => return Ok(false),
        };
        let synced = changed.and_then(|()| remover.sync_directory());
        if let Err(source) = synced {
            *held = None;
            return Err(TruncateError::Io { segment, source });
        }
        Ok(true)
    }
}
