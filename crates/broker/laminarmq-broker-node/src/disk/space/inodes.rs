//! The free inodes of the file system, and the directory `reserve.inodes`: empty files that are removed when there are none.
//!
//! A log whose roll has failed takes no further entry, not even a trim, until its next segment can be created.

use crate::limits::{COPY_INODES, FREE_INODES_MIN};
use laminarmq_security::permissions::DIRECTORY_MODE;
use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

pub(in crate::disk) const DIRECTORY: &str = "reserve.inodes";

/// The reserve has this fraction (1/n) of all inodes, and at most [`RESERVED_MAX`].
const RESERVED_PART: u64 = 16;
const RESERVED_MAX: u64 = 256;

/// The reserve is created below this number of free inodes, so most nodes have none. No program takes as many between two checks.
const SCARCE_INODES: u64 = 100_000;

/// The number of inodes that one release makes available.
const RELEASED_INODES: u64 = 2 * COPY_INODES;

struct Inodes {
    free: u64,
    total: u64,
}

impl Inodes {
    /// Some file systems have no limit, and report a total of 0.
    fn of(path: &Path) -> Option<Self> {
        let stat = rustix::fs::statvfs(path).ok()?;
        (stat.f_files > 0).then_some(Self {
            free: stat.f_favail,
            total: stat.f_files,
        })
    }
}

/// Whether the file system of a path has too few inodes for an internal topic.
pub(crate) fn lacks_inodes(path: &Path) -> bool {
    free_inodes(path) < FREE_INODES_MIN
}

pub(super) fn free_inodes(path: &Path) -> u64 {
    Inodes::of(path).map_or(u64::MAX, |inodes| inodes.free)
}

/// Its files are numbered from 0 on. A later check repeats what has failed.
#[derive(Debug)]
pub(super) struct InodeReserve {
    root: PathBuf,
    files: u64,
}

impl InodeReserve {
    pub(super) fn open(root: &Path) -> Self {
        let files = fs::read_dir(root.join(DIRECTORY)).map_or(0, Iterator::count);
        Self {
            root: root.to_owned(),
            files: files as u64,
        }
    }

    /// It leaves enough free inodes for a healthy node.
    pub(super) fn refill(&mut self) {
        let Some(inodes) = Inodes::of(&self.root).filter(|inodes| inodes.free < SCARCE_INODES)
        else {
            return;
        };
        let affordable = self.files + inodes.free.saturating_sub(2 * FREE_INODES_MIN);
        let wanted = (inodes.total / RESERVED_PART)
            .min(RESERVED_MAX)
            .min(affordable);
        if self.files < wanted {
            // It may exist. A data directory that was removed must not return, so its parents are not created.
            let _ = DirBuilder::new()
                .mode(DIRECTORY_MODE)
                .create(self.root.join(DIRECTORY));
        }
        while self.files < wanted && File::create(self.path(self.files)).is_ok() {
            self.files += 1;
        }
    }

    /// Frees a few inodes if there are hardly any.
    pub(super) fn release(&mut self) {
        let missing =
            Inodes::of(&self.root).map_or(0, |inodes| RELEASED_INODES.saturating_sub(inodes.free));
        for _ in 0..missing.min(self.files) {
            self.files -= 1;
            if let Err(error) = fs::remove_file(self.path(self.files)) {
                tracing::warn!(%error, "cannot release a reserved inode; delete other files of the file system");
            }
        }
    }

    fn path(&self, number: u64) -> PathBuf {
        self.root.join(DIRECTORY).join(number.to_string())
    }
}
