//! The thread that deletes and frees files, one step at a time.

use super::retired::Shortened;
use super::{Removals, entries};
use crate::base::failure::FailStop;
use crate::disk::budget::Urgency;
use crate::limits::{
    LARGE_FILE_BYTES, LARGE_FILE_BYTES_BEHIND, REMOVALS_BEHIND_AFTER, RETIRED_FILE_DELAY,
    RETIRED_FILE_WAIT_MAX, SPACE_RETRY_EVERY,
};
use laminarmq::{PrefixRemoval, TruncateError};
use laminarmq_replica::GroupId;
use laminarmq_shard::space::DiskSpace;
use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

#[derive(Debug, thiserror::Error)]
#[error("partition group {0}: {1}")]
struct TrimFailed(GroupId, #[source] TruncateError);

impl Removals {
    /// Runs until the broker stops. Blocks, so it needs a thread of its own.
    pub async fn run(self: Arc<Self>, failure: FailStop, mut stopping: watch::Receiver<bool>) {
        let mut worker = Worker::new(&self);
        while !*stopping.borrow() {
            let began = self.budget.now();
            let urgency = worker.urgency();
            match worker.step(urgency) {
                Err(error) => return failure.set(&error),
                Ok(true) => self.budget.pause_after(began, urgency),
                Ok(false) => {
                    let has_files = !self.pending().files.is_empty();
                    tokio::select! {
                        () = self.added.notified() => {}
                        () = crate::base::env::pause(SPACE_RETRY_EVERY), if has_files => {}
                        _ = stopping.wait_for(|stop| *stop) => break,
                    }
                }
            }
        }
        worker.finish();
    }
}

struct Worker<'a> {
    removals: &'a Removals,
    /// Those of this round. Later ones wait for the next, so that no partition starves.
    trims: BTreeMap<GroupId, PrefixRemoval>,
    /// The directory that is being removed, and its remaining files.
    directory: Option<(PathBuf, Vec<PathBuf>)>,
    busy_since: Option<Duration>,
}

impl<'a> Worker<'a> {
    fn new(removals: &'a Removals) -> Self {
        Self {
            removals,
            trims: BTreeMap::new(),
            directory: None,
            busy_since: None,
        }
    }

    fn urgency(&self) -> Urgency {
        let now = self.removals.budget.now();
        match self.busy_since {
            _ if self.removals.space.is_filling() => Urgency::Critical,
            Some(since) if now > since + REMOVALS_BEHIND_AFTER => Urgency::Behind,
            _ => Urgency::Normal,
        }
    }

    /// Returns false if nothing can be done now.
    fn step(&mut self, urgency: Urgency) -> Result<bool, TrimFailed> {
        if self.free_blocks(urgency) {
            return Ok(true);
        }
        if !self.removals.has_room() {
            return Ok(false);
        }
        let bytes_min = match urgency {
            Urgency::Normal => LARGE_FILE_BYTES,
            Urgency::Behind | Urgency::Critical => LARGE_FILE_BYTES_BEHIND,
        };
        let is_busy = self.delete_segment(bytes_min)? || self.delete_from_directory(bytes_min);
        self.busy_since = is_busy.then(|| self.busy_since.unwrap_or(self.removals.budget.now()));
        Ok(is_busy)
    }

    fn free_blocks(&self, urgency: Urgency) -> bool {
        let Some((file, deleted_at)) = self.removals.pending().files.pop_front() else {
            return false;
        };
        let age = self.removals.budget.now().saturating_sub(deleted_at);
        let result = match urgency {
            Urgency::Critical => Shortened::Done,
            _ if age < RETIRED_FILE_DELAY => Shortened::InUse,
            // Closing the file frees it, too.
            _ => file.shorten().unwrap_or(Shortened::Done),
        };
        let waits = result == Shortened::InUse && age < RETIRED_FILE_WAIT_MAX;
        if waits || result == Shortened::Partly {
            self.removals.pending().files.push_front((file, deleted_at));
        }
        !waits
    }

    fn delete_segment(&mut self, bytes_min: u64) -> Result<bool, TrimFailed> {
        if self.trims.is_empty() {
            self.trims = std::mem::take(&mut self.removals.pending().trims);
        }
        let Some((group, job)) = self.trims.pop_first() else {
            return Ok(false);
        };
        // The state of the replica has its start too. The files of many partitions would use up the reserve.
        if self.removals.space.is_nearly_full() {
            job.skip_start_file();
        }
        let files = self.removals.retire(&job.next_paths(), bytes_min);
        if job.step().map_err(|error| TrimFailed(group, error))? {
            self.removals.free(files);
            self.trims.insert(group, job);
        }
        Ok(true)
    }

    fn delete_from_directory(&mut self, bytes_min: u64) -> bool {
        let next = || {
            let path = self.removals.pending().directories.pop_front()?;
            let files = entries(&path).map(|entry| entry.path()).collect();
            Some((path, files))
        };
        let Some((directory, mut paths)) = self.directory.take().or_else(next) else {
            return false;
        };
        let Some(path) = paths.pop() else {
            remove_directory(&directory);
            return true;
        };
        let files = self.removals.retire(std::slice::from_ref(&path), bytes_min);
        // The removal of the directory tries again.
        let _ = fs::remove_file(path);
        self.removals.free(files);
        self.directory = Some((directory, paths));
        true
    }

    /// The logs have completed their trims when they were closed.
    fn finish(self) {
        let pending = std::mem::take(&mut *self.removals.pending());
        let current = self.directory.map(|(path, _)| path);
        for path in current.iter().chain(&pending.directories) {
            remove_directory(path);
        }
    }
}

fn remove_directory(path: &Path) {
    if let Err(error) = fs::remove_dir_all(path)
        && error.kind() != ErrorKind::NotFound
    {
        tracing::error!(path = %path.display(), %error, "cannot remove the directory of a deleted partition; remove it by hand to free its space");
    }
}

#[cfg(test)]
mod tests;
