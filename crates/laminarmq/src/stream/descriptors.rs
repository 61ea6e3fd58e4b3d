//! Decides which streams keep their files open between two rounds, so that a process needs little more than one descriptor for each.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::process::{Resource, getrlimit};

use super::limits::DESCRIPTORS_FOR_EACH_OPEN_STREAM;
use super::process::{STREAMS_WITH_OPEN_FILES, STREAMS_WITHOUT_DESCRIPTORS};
use crate::env::OpenFiles;

/// The files of one stream's segments. Streams share no [`OpenFiles`], because one would then wait for the sync of another.
pub(super) struct Descriptors {
    pub(super) files: OpenFiles,
    are_kept: AtomicBool,
}

impl Descriptors {
    pub(super) fn new(files: OpenFiles) -> Self {
        Self {
            files,
            are_kept: AtomicBool::new(false),
        }
    }

    pub(super) fn are_kept(&self) -> bool {
        self.are_kept.load(Ordering::Relaxed)
    }

    /// For the writer. Returns whether the stream may keep its files open, which none may while another one waits for descriptors.
    pub(super) fn keep(&self) -> bool {
        if STREAMS_WITHOUT_DESCRIPTORS.load(Ordering::Relaxed) > 0 {
            return false;
        }
        if !self.are_kept() {
            let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
            let most = limit / DESCRIPTORS_FOR_EACH_OPEN_STREAM;
            let add = |count| (count < most).then_some(count + 1);
            let counted =
                STREAMS_WITH_OPEN_FILES.try_update(Ordering::Relaxed, Ordering::Relaxed, add);
            self.are_kept.store(counted.is_ok(), Ordering::Relaxed);
        }
        self.are_kept()
    }

    /// For the writer.
    pub(super) fn give_up(&self) {
        if self.are_kept.swap(false, Ordering::Relaxed) {
            STREAMS_WITH_OPEN_FILES.fetch_sub(1, Ordering::Relaxed);
        }
    }

    /// Runs a lookup of a reader, and closes the files that it has opened.
    pub(super) fn look_up<T>(&self, lookup: impl FnOnce() -> T) -> T {
        let found = lookup();
        if !self.are_kept() {
            self.files.close_synced();
        }
        found
    }
}

impl Drop for Descriptors {
    fn drop(&mut self) {
        self.give_up();
    }
}

/// Exists while a stream waits for descriptors.
pub(super) struct Shortage {
    /// The uptime at its start.
    pub(super) since: Duration,
}

impl Shortage {
    pub(super) fn begin(since: Duration) -> Self {
        STREAMS_WITHOUT_DESCRIPTORS.fetch_add(1, Ordering::Relaxed);
        Self { since }
    }
}

impl Drop for Shortage {
    fn drop(&mut self) {
        STREAMS_WITHOUT_DESCRIPTORS.fetch_sub(1, Ordering::Relaxed);
    }
}
