//! The files of the journal, and its replay at a start.
//!
//! Both files exist from before `boot.json` first records a start. They stay after a clean shutdown, in case that record is lost. While they are not in use, they are
//! *blank*: one sector of zeros. So a file that is missing or shorter than that after a crash was lost, perhaps with the only copy of
//! acknowledged records.

use super::names::{TOPICS, segment_paths};
use super::{DataDir, DataDirError, PartitionName, stored_level};
use crate::base::parallel::in_parallel;
use crate::disk::space::Space;
use bytes::Bytes;
use laminarmq::{DirectFile, FailedSync, ReadAt, is_out_of_room, sync_directory};
use laminarmq_replica::journal::{
    JOURNAL_FILES, JournalContents, JournalFile, JournalFs, JournaledLog, Replayed,
};
use laminarmq_replica::{RaftStateFile, StateDir};
use laminarmq_security::permissions::FILE_MODE;
use laminarmq_shard::space::DiskSpace;
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids::METADATA_GROUP;
use std::collections::BTreeSet;
use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind, IoSlice};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The length of a blank file. One in use is longer, because a frame follows its header.
const BLANK_BYTES: u64 = 512;

/// Programs below this level created the files only when they needed them.
const PERMANENT_FILES_LEVEL: FeatureLevel = FeatureLevel(19);

/// The header and the first sector of a frame. If both are zeros, a replay ignores the file.
const ERASED_BYTES: usize = 1024;

/// A data directory as the place of a journal.
#[derive(Debug)]
pub struct JournalDir {
    /// See [`Removals::deletions`](crate::disk::removals::Removals::deletions).
    deletions: Arc<AtomicU64>,
    root: PathBuf,
    /// `None`: it is only read.
    space: Option<Arc<Space>>,
}

#[derive(Debug)]
pub struct DiskFile(Arc<File>, DirectFile);

impl JournalDir {
    pub fn new(root: &Path, space: Arc<Space>) -> Self {
        Self {
            deletions: Arc::default(),
            root: root.to_owned(),
            space: Some(space),
        }
    }

    /// Lets the journal know when records were deleted, whose copies it must erase.
    #[must_use]
    pub fn with_deletions(self, deletions: Arc<AtomicU64>) -> Self {
        Self { deletions, ..self }
    }

    pub fn deletions(&self) -> u64 {
        self.deletions.load(Ordering::Relaxed)
    }
}

impl DiskFile {
    /// `None`: the file does not exist.
    pub(super) fn open(path: &Path, options: &mut OpenOptions) -> io::Result<Option<Self>> {
        match options.read(true).open(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            opened => Ok(Some(Self(Arc::new(opened?), DirectFile::default()))),
        }
    }
}

impl ReadAt for DiskFile {
    fn read_at(&self, position: u64, length: usize) -> io::Result<Bytes> {
        ReadAt::read_at(&self.0, position, length)
    }
}

impl JournalFile for DiskFile {
    fn length(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn write_at(&mut self, position: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all_at(bytes, position)
    }

    fn write_blocks(&mut self, position: u64, blocks: &[u8], _head: usize) -> io::Result<()> {
        self.1
            .write_at(&self.0, position, &mut [IoSlice::new(blocks)])
    }

    fn sync(&mut self) -> io::Result<()> {
        self.0.sync_data().map_err(not_synced)
    }
}

/// A store on a nearly full disk. If its file system copies on write, even a write of the same bytes takes space.
struct SparingFile<'a>(DiskFile, &'a Space);

impl ReadAt for SparingFile<'_> {
    fn read_at(&self, position: u64, length: usize) -> io::Result<Bytes> {
        self.0.read_at(position, length)
    }
}

impl JournalFile for SparingFile<'_> {
    fn length(&self) -> io::Result<u64> {
        self.0.length()
    }

    /// The start has dropped the cached pages of the file, so what is read here is on the disk.
    fn write_at(&mut self, position: u64, bytes: &[u8]) -> io::Result<()> {
        let stored = usize::try_from(self.length()? - position).unwrap_or(usize::MAX);
        let stored = self.read_at(position, stored.min(bytes.len()))?;
        let pairs = stored.iter().zip(bytes);
        let same = pairs.take_while(|(old, new)| old == new).count();
        let write = || self.0.write_at(position + same as u64, &bytes[same..]);
        with_reserve(Some(self.1), write)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.0.sync()
    }
}

/// Repeats a write that finds no space, with a further step of the reserve each time. The last attempt follows the end of the reserve,
/// because another thread may just have released that.
fn with_reserve(
    space: Option<&Space>,
    mut write: impl FnMut() -> io::Result<()>,
) -> io::Result<()> {
    let mut may_repeat = true;
    loop {
        match write() {
            Err(error) if is_out_of_room(&error) && may_repeat => {
                may_repeat = space.is_some_and(Space::release_step);
            }
            written => return written,
        }
    }
}

#[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn not_synced(error: io::Error) -> io::Error {
    let message = format!("cannot sync the file: {error}");
    FailedSync::mark(io::Error::new(error.kind(), message))
}

impl JournalFs for JournalDir {
    type File = DiskFile;

    fn open(&self, name: &str) -> io::Result<Option<DiskFile>> {
        DiskFile::open(&self.root.join(name), &mut File::options())
    }

    fn create(&mut self, name: &str) -> io::Result<Option<DiskFile>> {
        let path = self.root.join(name);
        let opened = File::open(&self.root).and_then(|root| Ok((root, open_or_create(&path)?)));
        // The logs are synced instead, and report a disk that has failed.
        let Ok((root, file)) = opened else {
            return Ok(None);
        };
        make_blank(&file)?;
        sync_directory(&root).map_err(not_synced)?;
        let direct = DirectFile::open(&path, &file);
        Ok(Some(DiskFile(Arc::new(file), direct)))
    }

    fn clear(&mut self, name: &str) -> io::Result<()> {
        let path = self.root.join(name);
        let Some(file) = DiskFile::open(&path, File::options().write(true))? else {
            return Ok(());
        };
        // A power loss after a truncation would leave a file that looks lost. Without room for a new one, there is no other way.
        let new = path.with_added_extension("new");
        let is_blank = file.length()? == BLANK_BYTES;
        let Some(Ok(blank)) = (!is_blank).then(|| open_or_create(&new)) else {
            return make_blank(&file.0);
        };
        blank.set_len(BLANK_BYTES)?;
        blank.sync_data().map_err(not_synced)?;
        std::fs::rename(new, path)?;
        sync_directory(&File::open(&self.root)?).map_err(not_synced)
    }

    fn erase_header(&mut self, DiskFile(file, _): &mut DiskFile) -> io::Result<()> {
        with_reserve(self.space.as_deref(), || zero_first_block(file))?;
        file.sync_all().map_err(not_synced)
    }

    fn has_room(&self, bytes: u64) -> bool {
        self.space
            .as_ref()
            .is_some_and(|space| space.takes_spare(bytes))
    }
}

fn open_or_create(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options.write(true).create(true).truncate(false);
    options.mode(FILE_MODE).open(path)
}

/// Makes a file blank, durably. That needs no free space.
fn make_blank(file: &File) -> io::Result<()> {
    if file.metadata()?.len() == BLANK_BYTES {
        return Ok(());
    }
    file.set_len(0)?;
    file.set_len(BLANK_BYTES)?;
    file.sync_data().map_err(not_synced)
}

/// A hole needs no space for data, and one of a single block is atomic. The file keeps its length, which [`super::FileWatch`] checks.
fn zero_first_block(file: &File) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{FallocateFlags, fallocate};
        use rustix::io::Errno;
        use std::os::unix::fs::MetadataExt;
        let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        let block_bytes = file.metadata()?.blksize().max(ERASED_BYTES as u64);
        match rustix::io::retry_on_intr(|| fallocate(file, flags, 0, block_bytes)) {
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => {}
            punched => return Ok(punched?),
        }
    }
    file.write_all_at(&[0; ERASED_BYTES], 0)
}

/// 0 for a file that is missing.
fn length(path: &Path) -> u64 {
    path.metadata().map_or(0, |file| file.len())
}

/// Whether a file is missing that the last process had. The journal of a partial copy was left out, whatever its level is.
pub(super) fn is_lost(root: &Path, is_partial_copy: bool) -> bool {
    let is_missing = |name: &&str| length(&root.join(name)) < BLANK_BYTES;
    let is_expected = || stored_level(root).is_none_or(|level| level >= PERMANENT_FILES_LEVEL);
    JOURNAL_FILES.iter().any(is_missing) && (is_partial_copy || is_expected())
}

/// Creates the files that are missing; the next sync of the directory covers them. A failure only causes a needless doubt after a crash.
pub(super) fn create_blank(root: &Path) {
    for path in JOURNAL_FILES.map(|name| root.join(name)) {
        if length(&path) == 0 {
            let _ = open_or_create(&path).and_then(|file| make_blank(&file));
        }
    }
}

pub(super) fn read(root: &Path) -> Result<JournalContents<DiskFile>, DataDirError> {
    let dir = JournalDir {
        deletions: Arc::default(),
        root: root.to_owned(),
        space: None,
    };
    JournalContents::read(&dir)
        .map_err(|error| DataDirError::io("read the journal in", root, error))
}

/// The file in the directory of a partition that the copies of its log belong to.
pub(super) fn store_path(folder: &Path, log: &JournaledLog) -> PathBuf {
    let [store, _] = segment_paths(folder, log.segment);
    store
}

impl DataDir {
    /// Completes the segments from the journal of the last process, and empties it. No log may be open.
    pub fn replay_journal(&self, states: &mut RaftStateFile<StateDir>) -> Result<(), DataDirError> {
        let journal = read(&self.root)?;
        let logs: Vec<_> = journal.logs().collect();
        self.space.make_room(logs.len());
        let mut incomplete = BTreeSet::new();
        for (log, replayed) in logs
            .iter()
            .zip(in_parallel(&logs, |log| self.replay_log(&journal, log)))
        {
            if replayed? == Replayed::Incomplete {
                tracing::warn!(
                    partition = ?log.name,
                    "the journal has records that do not continue the segment: the replica compares its log with the others; if there \
                     are none, see `laminarmq cluster health`"
                );
                incomplete.insert(log.group);
            }
        }
        if let Some(reason) = journal.corruption() {
            tracing::error!(
                reason,
                "the journal is corrupt: replicas copy their latest records from other nodes; partitions without another replica \
                 may have lost them; check the disk"
            );
        } else if !logs.is_empty() {
            tracing::info!(partitions = logs.len(), "replayed the journal");
        }
        let is_cut_short = journal.is_cut_short() && !self.shutdown_state.was_unclean();
        let is_lost = is_cut_short || self.lacks_journal.load(Ordering::Relaxed);
        // The partial copy of a running node has no journal.
        if is_lost && !self.is_partial_copy {
            tracing::warn!(
                path = %self.root.display(),
                "journal-0 or journal-1 is missing after a crash, or was shortened: replicas copy their latest records from other nodes; partitions \
                 without another replica may have lost them; never remove or shorten these files"
            );
        }
        let is_damaged = is_lost || journal.corruption().is_some();
        self.was_journal_damaged
            .store(is_damaged, Ordering::Relaxed);
        let may_lack =
            |group| (is_damaged && group != METADATA_GROUP) || incomplete.contains(&group);
        let mut dir = JournalDir::new(&self.root, Arc::clone(&self.space));
        journal
            .finish(&mut dir, states, may_lack)
            .map_err(|error| DataDirError::io("empty the journal in", &self.root, error))?;
        self.lacks_journal.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Whether the replay has found the journal missing or corrupt. The replicas that have a saved state are in doubt then.
    pub fn was_journal_damaged(&self) -> bool {
        self.was_journal_damaged.load(Ordering::Relaxed)
    }

    fn replay_log(
        &self,
        journal: &JournalContents<DiskFile>,
        log: &JournaledLog,
    ) -> Result<Replayed, DataDirError> {
        if log.name.contains('/') || PartitionName::parse(&log.name).is_none() {
            return Ok(Replayed::Incomplete);
        }
        let path = store_path(&self.root.join(TOPICS).join(&log.name), log);
        let replay = || match DiskFile::open(&path, File::options().write(true))? {
            Some(mut store) if !self.space.is_nearly_full() => journal.replay(log, &mut store),
            Some(file) => journal.replay(log, &mut SparingFile(file, &self.space)),
            None => Ok(Replayed::Incomplete),
        };
        replay().map_err(|error| DataDirError::io("replay the journal into", &path, error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::space::tests::half_empty;

    #[test]
    fn write_gets_the_space_that_another_thread_has_just_released() {
        let root = tempfile::tempdir().unwrap();
        let space = half_empty(root.path());
        let write = || {
            if space.numbers().reserve == 0 {
                return Ok(());
            }
            while space.release_step() {}
            Err(ErrorKind::StorageFull.into())
        };
        assert!(space.numbers().reserve > 0);
        with_reserve(Some(&space), write).unwrap();
        with_reserve(Some(&space), || Err(ErrorKind::StorageFull.into())).unwrap_err();
    }

    #[test]
    fn erased_file_keeps_its_length_and_is_not_corrupt() {
        let root = tempfile::tempdir().unwrap();
        let mut dir = JournalDir::new(root.path(), half_empty(root.path()));
        let mut file = dir.create(JOURNAL_FILES[0]).unwrap().unwrap();
        file.write_at(0, &vec![1; 100_000]).unwrap();
        assert!(read(root.path()).unwrap().corruption().is_some());
        dir.erase_header(&mut file).unwrap();
        assert_eq!(read(root.path()).unwrap().corruption(), None);
        assert_eq!(file.length().unwrap(), 100_000);
    }
}
