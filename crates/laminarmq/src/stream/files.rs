//! Opens the files of a stream, and removes a batch that a crash has left incomplete.

use std::collections::BTreeMap;
use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rustix::io::Errno;

use super::descriptors::Descriptors;
use super::dir_lock::DirLock;
use super::error::Error;
use super::group::BATCH_CONTINUES;
use super::limits::SPARE_DESCRIPTORS;
use super::positions::Positions;
use super::reserve;
use super::state_file::{END_FILE, POSITIONS_FILE, StateFile};
use crate::env::{LogEnv, LogFile, OpenFiles, Part, file_name, poll_ready};
use crate::error::{Damage, Poisoned, is_out_of_descriptors};
use crate::format::StartFile;
use crate::format::stream_state::{Bounds, is_blank};
use crate::log::segment_probe::OnDamage;
use crate::log::{Log, LogOptions};
use crate::stored::StoredLog;

const LOST: Poisoned = Poisoned {
    during: "finding its files",
    kind: ErrorKind::NotFound,
};

/// Returns the time since some start, by a monotonic clock.
pub(super) type Uptime = Box<dyn Fn() -> Duration + Send>;

/// Where a stream is stored.
pub(super) struct Disk<E> {
    pub(super) env: E,
    pub(super) open_files: OpenFiles,
    /// The same segments, for readers.
    pub(super) stored: StoredLog,
    pub(super) end_file: Box<dyn StateFile>,
    pub(super) positions_file: Box<dyn StateFile>,
    pub(super) dir: PathBuf,
    pub(super) lock: Arc<DirLock>,
    pub(super) uptime: Uptime,
}

pub(super) struct Files<E: LogEnv> {
    pub(super) log: Log<E>,
    pub(super) positions: Positions,
    pub(super) stored: StoredLog,
    pub(super) dir: PathBuf,
    end_file: Box<dyn StateFile>,
    pub(super) descriptors: Arc<Descriptors>,
    /// Whether the files were closed, and not checked since.
    are_closed: bool,
    uptime: Uptime,
    /// The size of each reserve file at the last attempt to fill it.
    reserve_bytes: u64,
    /// The base index and the inode of the write segment at the last check.
    written_store: Option<(u64, u64)>,
    /// The content of the end file.
    published: Bounds,
    /// It is the last field, so that it is dropped after the files.
    pub(super) lock: Arc<DirLock>,
}

impl<E: LogEnv> Files<E> {
    pub(super) fn open(
        disk: Disk<E>,
        options: LogOptions,
        on_damage: OnDamage,
    ) -> Result<Self, Error> {
        let Disk {
            env,
            open_files,
            stored,
            mut end_file,
            positions_file,
            dir,
            lock,
            uptime,
        } = disk;
        let failed = || Error::cannot(format!("open {END_FILE}"));
        let block = end_file.read().map_err(failed())?;
        let known = decode_bounds(&block)?;
        if known.is_some() && on_damage == OnDamage::Fail && positions_file.read()?.is_empty() {
            let advice = "restore it, or open the stream with `allow_corruption`: all consumers then start again";
            return Err(Error::of_kind(
                ErrorKind::InvalidData,
                format!("{POSITIONS_FILE} is missing or empty; {advice}"),
            ));
        }
        let positions = Positions::open(positions_file, on_damage)?;
        // Both files have only indexes up to which the log had been synced.
        let durable = positions
            .iter()
            .map(|position| position.next_index)
            .fold(known.map_or(0, |bounds| bounds.end), u64::max);
        let mut log = open_log(env, options, durable, on_damage)?;
        // Without the file, a `Log` has written the records, whose flags can have any meaning.
        if !is_blank(&block) {
            remove_partial_batch(&mut log, durable)?;
        }
        let published = Bounds {
            id: known.map_or_else(
                || RandomState::new().hash_one(log.now_ms()),
                |bounds| bounds.id,
            ),
            start: log.start_index(),
            end: log.end_index(),
        };
        if known != Some(published) {
            end_file.write(0, &published.encode()).map_err(failed())?;
        }
        end_file.sync().map_err(failed())?;
        Ok(Self {
            log,
            positions,
            stored,
            dir,
            end_file,
            published,
            descriptors: Arc::new(Descriptors::new(open_files)),
            are_closed: false,
            uptime,
            reserve_bytes: 0,
            written_store: None,
            lock,
        })
    }

    pub(super) fn uptime(&self) -> Duration {
        (self.uptime)()
    }

    pub(super) fn store_bytes(&self) -> u64 {
        self.log.segments().map(|segment| segment.store_bytes).sum()
    }

    /// Precedes appends of this size, because they may fill the disk.
    pub(super) fn grow_reserve(&mut self, appended_bytes: u64) -> Result<(), Poisoned> {
        if appended_bytes > 0 && self.reserve_bytes < reserve::file_bytes_for(u64::MAX) {
            let wanted = reserve::file_bytes_for(self.store_bytes() + appended_bytes);
            if wanted > self.reserve_bytes {
                self.check_names()?;
                self.reserve_bytes = wanted;
                self.refill_reserve();
            }
        }
        Ok(())
    }

    /// An incomplete reset needs the space first.
    pub(super) fn refill_reserve(&mut self) {
        if self.log.start_index() < self.log.end_index() {
            let wanted = reserve::file_bytes_for(self.store_bytes());
            self.reserve_bytes = self.reserve_bytes.max(wanted);
        }
        if !self.log.is_reset_due() {
            reserve::refill(&self.dir, self.reserve_bytes);
        }
    }

    /// The indexes of the durable records.
    pub(super) fn bounds(&self) -> Bounds {
        let log = &self.log;
        let (start, end) = if log.is_reset_due() {
            (log.end_index(), log.end_index())
        } else {
            (log.start_index(), log.durable_index())
        };
        Bounds {
            start,
            end,
            ..self.published
        }
    }

    /// Shows the durable records to other processes, and returns their bounds. The file is not synced: the next open corrects an old end.
    pub(super) fn publish(&mut self) -> Bounds {
        let bounds = self.bounds();
        if bounds != self.published {
            match self.end_file.write(0, &bounds.encode()) {
                Ok(()) => self.published = bounds,
                Err(error) => {
                    tracing::warn!(%error, dir = %self.dir.display(), "cannot write {END_FILE}; followers see the new records later");
                }
            }
        }
        bounds
    }

    /// Precedes each acknowledgement, because writes and syncs succeed for a file that another program has removed or replaced.
    pub(super) fn check_written(&mut self) -> Result<(), Poisoned> {
        let write = self.log.all_segments().back().expect("a log has a segment");
        let named = inode_of(&self.dir.join(file_name(write.base(), Part::Store)))
            .map(|inode| (write.base(), inode));
        match (self.written_store, named) {
            (Some((base, known)), Some((_, inode))) if base == write.base() => {
                (inode == known).then_some(()).ok_or(LOST)
            }
            _ => {
                // A reset replaces the file of an empty segment.
                self.written_store = named.filter(|_| write.count > 0);
                self.check_names()
            }
        }
    }

    /// Checks that the directory is still that of this stream, before files in it are created or deleted by name.
    pub(super) fn check_names(&self) -> Result<(), Poisoned> {
        let write = self.log.all_segments().back().expect("a log has a segment");
        if self.lock.is_lost(&self.dir)
            || !self.descriptors.files.lost_stores().is_empty()
            || self.end_file.is_lost()
            || self.positions.is_lost()
            || (!self.log.is_reset_due()
                && self.stored.lacks_store(write.base(), write.store_length))
        {
            return Err(LOST);
        }
        Ok(())
    }

    /// Frees all descriptors but that of the lock. Each file is opened again when it is used.
    pub(super) fn close_files(&mut self) -> Result<(), Poisoned> {
        // This remembers both ends of the write segment, for the next check.
        self.check_last_store()?;
        // Some file systems give a closed file a new inode.
        (self.are_closed, self.written_store) = (true, None);
        self.release_descriptors()
    }

    fn release_descriptors(&mut self) -> Result<(), Poisoned> {
        self.descriptors.give_up();
        self.end_file.close();
        self.positions.file().close();
        (self.descriptors.files.close_all()).map_err(|error| Poisoned {
            during: "syncing",
            kind: error.kind(),
        })
    }

    /// Opens the files for a round. If the process lacks descriptors, it keeps none and returns false. The round reports other errors.
    pub(super) fn reopen(&mut self) -> Result<bool, Poisoned> {
        let is_short =
            self.are_closed && self.open_all().is_err_and(|it| is_out_of_descriptors(&it));
        if is_short {
            self.release_descriptors()?;
        }
        Ok(!is_short)
    }

    fn open_all(&mut self) -> io::Result<()> {
        self.end_file.reopen()?;
        self.positions.file().reopen()?;
        let write = self.log.all_segments().back().expect("a log has a segment");
        let open = |file: &E::File| poll_ready(file.read_at(0, usize::from(file.len() > 0)));
        open(&write.files.store)?;
        open(&write.files.index)?;
        // The index has taken the descriptor of the store if there was no other.
        if self.descriptors.files.open_now() == 1 && write.files.index.len() > 0 {
            return Err(Errno::MFILE.into());
        }
        let spare = std::iter::repeat_with(|| File::open(&self.dir)).take(SPARE_DESCRIPTORS);
        spare.collect::<io::Result<Vec<_>>>().map(drop)
    }

    /// Precedes the use of closed files, whose names may now be those of another stream, or of an older copy.
    pub(super) fn check_closed_files(&mut self) -> Result<(), Poisoned> {
        if std::mem::take(&mut self.are_closed) {
            self.check_names()?;
            self.check_last_store()?;
        }
        Ok(())
    }

    fn check_last_store(&self) -> Result<(), Poisoned> {
        let is_found =
            self.log.is_reset_due() || self.descriptors.files.lost_last_stores().is_empty();
        is_found.then_some(()).ok_or(LOST)
    }

    pub(super) fn close(mut self) -> Result<(), Error> {
        self.check_names()?;
        self.end_file
            .sync()
            .map_err(Error::cannot(format!("sync {END_FILE}")))?;
        let stored = self.positions.store(BTreeMap::new());
        poll_ready(self.log.close())?;
        stored
    }
}

/// Asks for no times if it can: Linux would then update them with the next write, which makes its sync slower.
fn inode_of(path: &Path) -> Option<u64> {
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
        if let Ok(file) = statx(CWD, path, AtFlags::empty(), StatxFlags::INO) {
            return Some(file.stx_ino);
        }
    }
    path.metadata().ok().map(|file| file.ino())
}

pub(super) fn decode_bounds(block: &[u8]) -> Result<Option<Bounds>, Error> {
    Bounds::decode(block)
        .map_err(|error| Error::of_kind(ErrorKind::InvalidData, format!("{END_FILE}: {error}")))
}

/// Never returns a log that ends below `durable`: consumers would skip the records that get those indexes again.
fn open_log<E: LogEnv>(
    mut env: E,
    mut options: LogOptions,
    durable: u64,
    on_damage: OnDamage,
) -> Result<Log<E>, Error> {
    if poll_ready(env.list())?.is_empty() {
        // An interrupted reset leaves only the start file.
        let start_file =
            poll_ready(env.read_start())?.and_then(|bytes| StartFile::decode(&bytes).ok()?);
        let index = start_file.map_or(0, |file| file.start);
        if index < durable && on_damage == OnDamage::Fail {
            return Err(missing(index));
        }
        options.initial_index = durable;
    }
    let log = match on_damage {
        OnDamage::Fail => poll_ready(Log::open_durable(env, options, durable))?,
        OnDamage::Keep => poll_ready(Log::open_damaged_durable(env, options, None, durable))?,
    };
    if log.end_index() < durable {
        return Err(missing(log.end_index()));
    }
    Ok(log)
}

fn missing(index: u64) -> Error {
    Error::Corrupt(Damage {
        segment: index,
        index,
        position: 0,
        what: "the segments are missing",
    })
}

fn remove_partial_batch<E: LogEnv>(log: &mut Log<E>, durable: u64) -> Result<(), Error> {
    let mut end = log.end_index();
    while end > durable.max(log.start_index())
        && poll_ready(log.entry(end - 1))?.flags & BATCH_CONTINUES != 0
    {
        end -= 1;
    }
    if end < log.end_index() {
        tracing::warn!(
            index = end,
            records = log.end_index() - end,
            "removing a batch that was not written completely"
        );
        // A batch is in one segment. Truncating that one, even to nothing, needs no copy of the sealed segment before it.
        let segment = log
            .segments()
            .skip(1)
            .take_while(|segment| segment.base_index <= end)
            .count();
        poll_ready(log.cut_segment(segment, end))?;
    }
    Ok(())
}
