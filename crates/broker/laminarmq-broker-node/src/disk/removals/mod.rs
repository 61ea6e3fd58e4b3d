//! Deletes trimmed segments and removed partitions within the [budget](super::budget), so that no shard and no sync waits for it.

mod retired;
#[cfg(target_os = "linux")]
#[path = "linux.rs"]
mod system;
mod worker;

/// Other systems free a file at once.
#[cfg(not(target_os = "linux"))]
mod system {
    use std::fs::File;
    use std::io;

    pub(super) fn step_bytes(_file: &File) -> Option<u64> {
        None
    }

    pub(super) fn is_only_descriptor(_file: &File) -> io::Result<bool> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

use super::budget::DiskBudget;
use super::holders::entries;
use super::space::Space;
use crate::limits::{LARGE_FILE_BYTES, PARTITIONS_MAX, RETIRED_FILES_MAX, STEPWISE_FREE_BYTES_MIN};
use laminarmq::PrefixRemoval;
use laminarmq_replica::GroupId;
pub(crate) use retired::RetiredFile;
use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;

/// Accepts the work. One thread [runs](Self::run) it.
#[derive(Debug)]
pub struct Removals {
    pending: Mutex<Pending>,
    added: Notify,
    /// Counts the times at which files with records were given up.
    deletions: Arc<AtomicU64>,
    space: Arc<Space>,
    budget: Arc<DiskBudget>,
}

/// Its lock is never held while the disk is used, because shards take it.
#[derive(Debug, Default)]
struct Pending {
    /// At most one per partition.
    trims: BTreeMap<GroupId, PrefixRemoval>,
    directories: VecDeque<PathBuf>,
    /// With the times of their deletion, oldest first.
    files: VecDeque<(RetiredFile, Duration)>,
}

impl Removals {
    pub fn new(space: Arc<Space>, budget: Arc<DiskBudget>) -> Self {
        Self {
            pending: Mutex::default(),
            added: Notify::new(),
            deletions: Arc::default(),
            space,
            budget,
        }
    }

    pub fn deletions(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.deletions)
    }

    pub fn submit(&self, group: GroupId, job: PrefixRemoval) {
        self.deletions.fetch_add(1, Ordering::Relaxed);
        self.pending().trims.insert(group, job);
        self.added.notify_one();
    }

    /// Takes over the removal of directories that are durably out of use, unless they are small or the space is needed now.
    pub(crate) fn takes_directories(&self, directories: &[PathBuf]) -> bool {
        let mut bytes = 0;
        let is_large = directories.iter().flat_map(|it| entries(it)).any(|entry| {
            bytes += entry.metadata().map_or(0, |metadata| metadata.len());
            bytes >= LARGE_FILE_BYTES
        });
        if !is_large
            || self.space.is_filling()
            || self.pending().directories.len() >= PARTITIONS_MAX
        {
            return false;
        }
        self.pending()
            .directories
            .extend(directories.iter().cloned());
        self.added.notify_one();
        true
    }

    /// Opens those of the files that have at least `bytes_min`, and that can be freed in steps. Call it before they are deleted or replaced.
    pub fn retire(&self, paths: &[PathBuf], bytes_min: u64) -> Vec<RetiredFile> {
        self.deletions.fetch_add(1, Ordering::Relaxed);
        let suits = |bytes: u64| {
            let needed = bytes
                .saturating_mul(RETIRED_FILES_MAX as u64)
                .max(STEPWISE_FREE_BYTES_MIN);
            bytes >= bytes_min && !self.space.is_filling() && self.space.has_room_for_copy(needed)
        };
        paths
            .iter()
            .filter_map(|path| RetiredFile::open(path, suits))
            .collect()
    }

    /// Frees files whose deletion is durable. If too many are waiting, that happens at once.
    pub fn free(&self, mut files: Vec<RetiredFile>) {
        files.retain(RetiredFile::is_deleted);
        let now = self.budget.now();
        let mut pending = self.pending();
        let count = files
            .len()
            .min(RETIRED_FILES_MAX.saturating_sub(pending.files.len()));
        pending
            .files
            .extend(files.drain(..count).map(|file| (file, now)));
        drop(pending);
        self.added.notify_one();
    }

    /// Whether [`Self::free`] takes the two files of a segment.
    pub fn has_room(&self) -> bool {
        self.pending().files.len() + 2 <= RETIRED_FILES_MAX
    }

    fn pending(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
