//! Drops the cached pages that may differ from the disk, after a shutdown that was not clean.
//!
//! When a write-back fails, Linux marks the pages as clean and keeps them. A later process reads them, and its syncs succeed
//! without writing them, so it would acknowledge records that are not on the disk. The process that saw the failure may have been
//! unable to record it, so every start after a crash assumes one.
//!
//! Only files that are changed in place are affected: `raft-state`, the journal, and segments that are not sealed. All others get their name
//! after a successful sync.

use super::error::DataDirError;
use super::names::TOPICS;
use crate::base::parallel::in_parallel;
use laminarmq::FailedSync;
use laminarmq_replica::journal::JOURNAL_FILES;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

// The footer of an index file, see `docs/formats/log-index.md`.
const FOOTER_BYTES: usize = 128;
const FOOTER_START: &[u8] = b"LAMQFOOT\x01\0";
const FOOTER_FLAGS: usize = 10;
const FOOTER_STORE_BYTES: Range<usize> = 24..32;
const SEALED: u8 = 1;

/// Writes back and then drops the pages of all files that may have had unsynced writes. After an error, the pages of all files
/// are dropped nevertheless.
///
/// Files that cannot be listed or opened are skipped: recovery cannot read them either, and decides what follows.
pub(super) fn drop_unsynced(root: &Path) -> Result<(), DataDirError> {
    let partitions = in_parallel(&entries(&root.join(TOPICS)), |it| drop_partition(it));
    let state = drop_file(&root.join("raft-state"));
    let journal = JOURNAL_FILES.map(|name| drop_file(&root.join(name)));
    partitions
        .into_iter()
        .chain(journal)
        .fold(state, Result::and)
}

fn drop_partition(folder: &Path) -> Result<(), DataDirError> {
    let mut result = Ok(());
    for store in entries(folder) {
        let index = store.with_extension("index");
        if store.extension().is_some_and(|it| it == "log") && !is_sealed(&store, &index) {
            result = result.and(drop_file(&store)).and(drop_file(&index));
        }
    }
    result
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten();
    entries.map_while(Result::ok).map(|it| it.path()).collect()
}

/// A footer is written after its segment was synced, so it proves that also if the footer itself is only in the cache.
fn is_sealed(store: &Path, index: &Path) -> bool {
    let check = || -> io::Result<bool> {
        let index = File::open(index)?;
        let mut footer = [0; FOOTER_BYTES];
        let start = index.metadata()?.len().saturating_sub(FOOTER_BYTES as u64);
        index.read_exact_at(&mut footer, start)?;
        Ok(footer.starts_with(FOOTER_START)
            && footer[FOOTER_FLAGS] & SEALED != 0
            && footer[FOOTER_STORE_BYTES] == fs::metadata(store)?.len().to_le_bytes())
    };
    check().unwrap_or(false)
}

fn drop_file(path: &Path) -> Result<(), DataDirError> {
    let Ok(file) = File::open(path) else {
        return Ok(());
    };
    // Dirty pages cannot be dropped, and have records of topics with `flush=os`.
    let synced = file.sync_data().map_err(FailedSync::mark);
    let dropped = drop_clean_pages(&file);
    synced.map_err(|error| DataDirError::io("sync", path, error))?;
    dropped.map_err(|error| DataDirError::io("drop the cached pages of", path, error))
}

#[cfg(target_os = "linux")]
fn drop_clean_pages(file: &File) -> io::Result<()> {
    use rustix::io::Errno;
    match rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed) {
        // A kernel or a sandbox without this call must not prevent every start after a crash.
        Err(Errno::NOSYS | Errno::PERM | Errno::OPNOTSUPP) => Ok(()),
        advised => Ok(advised?),
    }
}

#[cfg(not(target_os = "linux"))]
fn drop_clean_pages(_: &File) -> io::Result<()> {
    Ok(())
}
