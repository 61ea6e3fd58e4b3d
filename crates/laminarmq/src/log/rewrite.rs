//! Rewrites a sealed segment, for instance to remove values that later records supersede.
//!
//! ```text
//! rewrite   the owner creates a `SegmentRewrite`; nothing is written yet
//! run       any thread copies the segment record by record to `<base>.log.new` and `<base>.index.new`, syncs both, then
//!           the directory
//! install   the owner renames the new files over the old ones, without waiting for the disk
//! ```
//!
//! - Indices, terms, kinds, flags, keys and timestamps stay; only values change. A removed record keeps its index and term.
//! - A crash leaves the old store or the new one, complete in both cases. An index of the other one is detected by its
//!   footer, which contains the checksum of the last chunk, and is rebuilt.
//! - Rewritten segments become durable in the order in which they were installed, as long as each is installed before the
//!   next one is run: `run` syncs the directory last. Otherwise, `install` waits for that sync. A caller may rely on it: what
//!   a rewrite removed does not return after a crash if a later rewrite did not.
//! - If the segment is truncated, removed or rewritten by another one, the rewrite is outdated, and has no effect.

mod copy;
mod merge;
mod reclaim;
mod repair;

pub use reclaim::ReclaimError;
pub use repair::{RepairWriter, SegmentRepair};

use std::fmt;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;

use self::copy::Gap;
use super::Log;
use super::lookup::Segments;
use super::new_part::NewPart;
use super::reader::Snapshot;
use super::stream::{Cursor, RecordRef};
use crate::checksum::ValueChecksum;
use crate::env::{
    InstallError, LogEnv, LogFile, NewFile, Part, ReadAt, ReaderOf, SegmentFiles, SyncNow,
    poll_ready,
};
use crate::error::{Poisoned, ReadError, is_out_of_room};
use crate::format::{FileHeader, Footer};
use crate::record::{EntryInfo, SegmentInfo};
use crate::segment::{Block, Segment, Survey, Token, Tokens, describe};

/// What becomes of a record when its segment is rewritten.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Rewrite {
    /// It keeps its value.
    Keep,
    /// It gets this value.
    Replace(Bytes),
    /// The rewrite ends here, without an effect.
    Stop,
    /// It becomes a placeholder with the same index and term, no value, no flags, and the timestamp `i64::MIN`.
    ///
    /// In a [sparse](SegmentRewrite::sparse) segment, consecutive placeholders of one term and kind take the space of one, and
    /// have the key of the first one. Each can be read by its index. Reads of ranges, and later rewrites, get only the last one;
    /// they stay removed.
    Remove {
        /// The kind of the placeholder.
        kind: u8,
    },
}

/// Result of [`Log::install`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Installed {
    /// The log uses the rewritten segment.
    Yes,
    /// The segment was truncated, removed or rewritten meanwhile. The log is unchanged.
    Outdated,
}

/// The reason why a segment was not rewritten. The log is unchanged, unless the error is `Poisoned`.
#[derive(Debug, thiserror::Error)]
pub enum RewriteError {
    /// The caller returned [`Rewrite::Stop`].
    #[error("the rewrite of segment {segment:020} was stopped")]
    Stopped {
        /// Base index of the segment.
        segment: u64,
    },
    /// The segment was truncated, removed or rewritten meanwhile.
    #[error("segment {segment:020} was changed while it was being rewritten")]
    Outdated {
        /// Base index of the segment.
        segment: u64,
    },
    /// A record cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// A new value is longer than `record_bytes_max`.
    #[error("the new value of record {index} has {bytes} bytes, more than record_bytes_max, {max}")]
    TooLarge {
        /// Index of the record.
        index: u64,
        /// Length of its new value.
        bytes: u64,
        /// The limit.
        max: u64,
    },
    /// The new files cannot be written or put in place.
    #[error("cannot rewrite segment {segment:020}, it stays as it is: {source}")]
    Io {
        /// Base index of the segment.
        segment: u64,
        /// The error of the storage.
        source: io::Error,
    },
    /// A sync failed. The log is unchanged, but writes that it made may be lost: stop the process.
    #[error("cannot sync the new files of segment {segment:020}: {source}")]
    Sync {
        /// Base index of the segment.
        segment: u64,
        /// The error of the operating system.
        source: io::Error,
    },
    /// A failure stopped the log.
    #[error(transparent)]
    Poisoned(#[from] Poisoned),
}

impl RewriteError {
    /// Whether there was no space for the new files. The same rewrite can succeed later.
    #[must_use]
    pub fn is_out_of_room(&self) -> bool {
        matches!(self, Self::Io { source, .. } if is_out_of_room(source))
    }
}

/// A sealed segment that can be read and rewritten on any thread while the log is in use.
///
/// ```
/// use bytes::Bytes;
/// use laminarmq::{Append, Installed, Log, LogOptions, MemEnv, Rewrite, poll_ready};
///
/// let mut log = poll_ready(Log::open_with(MemEnv::new(), LogOptions::default()))?;
/// for value in ["old", "new"] {
///     poll_ready(log.append(Append { value: &[value.as_bytes()], ..Append::default() }))?;
/// }
/// poll_ready(log.roll())?;
/// poll_ready(log.sync())?;
///
/// let rewrite = log.rewrite(0).expect("the segment is sealed and durable");
/// let rewritten = rewrite.run(true, |record| match record.value {
///     b"old" => Rewrite::Replace(Bytes::new()),
///     _ => Rewrite::Keep,
/// })?;
/// assert_eq!(log.install(rewritten)?, Installed::Yes);
/// assert_eq!(poll_ready(log.read(0))?.value, "");
/// assert_eq!(poll_ready(log.read(1))?.value, "new");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct SegmentRewrite<E: LogEnv> {
    old: Old<E>,
    tokens: Tokens,
    /// Those of the later segments that become part of this one.
    absorbed: Vec<Tokens>,
    new: SegmentFiles<Box<dyn NewFile>>,
}

/// The segment that is rewritten.
struct Old<E: LogEnv> {
    info: SegmentInfo,
    segment: Snapshot<ReaderOf<E>>,
    header: FileHeader,
    values: ValueChecksum,
    value_bytes_max: u64,
    installs: Arc<AtomicU64>,
}

/// The synced new files of a segment, for [`Log::install`]. Dropping it removes them.
#[must_use = "pass it to `Log::install` to put the new files in place"]
pub struct RewrittenSegment {
    base: u64,
    header: FileHeader,
    header_crc: u32,
    footer: Footer,
    token: Token,
    absorbed: Vec<Tokens>,
    /// Number of installs that were durable before this one.
    durable_installs: u64,
    /// Set if records are still lost after a repair. The index file is then empty.
    damage: Option<Survey>,
    _files: SegmentFiles<NewPart>,
}

impl<E: LogEnv> fmt::Debug for SegmentRewrite<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SegmentRewrite")
            .field(&self.old.info)
            .finish()
    }
}

impl fmt::Debug for RewrittenSegment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RewrittenSegment")
            .field("base_index", &self.base)
            .field("store_bytes", &self.store_bytes())
            .finish_non_exhaustive()
    }
}

impl RewrittenSegment {
    /// Index of the segment's first record.
    #[must_use]
    pub fn base_index(&self) -> u64 {
        self.base
    }

    /// Length of the new store in bytes, headers included.
    #[must_use]
    pub fn store_bytes(&self) -> u64 {
        self.footer.store_length
    }
}

/// Streams the records of a segment in order. See [`SegmentRewrite::records`].
pub struct SegmentRecords<'a, E: LogEnv> {
    segment: &'a Snapshot<ReaderOf<E>>,
    cursor: Cursor,
}

impl<E: LogEnv> fmt::Debug for SegmentRecords<'_, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SegmentRecords").finish_non_exhaustive()
    }
}

impl<E: LogEnv> SegmentRecords<'_, E> {
    /// Returns the next record, or `None` after the last one. Blocks.
    ///
    /// # Errors
    ///
    /// As [`Log::read`].
    #[expect(
        clippy::should_implement_trait,
        reason = "a record is borrowed from the stream, which Iterator cannot express"
    )]
    pub fn next(&mut self) -> Result<Option<RecordRef<'_>>, ReadError> {
        poll_ready(self.cursor.next(self.segment))
    }
}

impl<E: LogEnv> SegmentRewrite<E> {
    /// The segment as it was when this was created.
    #[must_use]
    pub fn info(&self) -> &SegmentInfo {
        &self.old.info
    }

    /// Streams all records of the segment, including those below the start of the log. Keeps one window of 256 KiB in
    /// memory, or one record if that is longer.
    ///
    /// # Errors
    ///
    /// Never for a segment that exists.
    pub fn records(&self) -> Result<SegmentRecords<'_, E>, ReadError> {
        self.old.records()
    }

    /// Calls `visit` with the index entries in order, without reading the store. Of consecutive removed records, it visits the
    /// first one. Blocks.
    ///
    /// # Errors
    ///
    /// As [`Log::entry`].
    pub fn visit_entries(&self, mut visit: impl FnMut(&EntryInfo)) -> Result<(), ReadError> {
        (0..self.old.segment.count())
            .try_for_each(|number| self.visit_entries_of(number, &mut visit))
    }

    fn visit_entries_of(
        &self,
        number: usize,
        visit: &mut impl FnMut(&EntryInfo),
    ) -> Result<(), ReadError> {
        let view = self.old.segment.view(number);
        let mut block = Block::default();
        let mut index = view.base;
        let end = view.end();
        while index < end {
            let (entry, next) = if view.framing.is_sparse {
                let span = poll_ready(view.sparse_span(index, &mut block))?;
                (span.entry, span.records.end)
            } else {
                (
                    poll_ready(view.entry_and_next(index, end, &mut block))?,
                    index + 1,
                )
            };
            visit(&describe(index, &entry));
            index = next;
        }
        Ok(())
    }

    /// Makes the new segment sparse: consecutive [removed](Rewrite::Remove) records take the space of one. Has no effect on a
    /// segment with 2^32 or more records.
    ///
    /// A sparse segment stays sparse, and [`Log::truncate_suffix`] rejects its records. Versions without this function cannot
    /// open the log.
    #[must_use]
    pub fn sparse(mut self) -> Self {
        let records = self.old.info.end_index - self.old.info.base_index;
        self.old.header.sparse = u32::try_from(records).unwrap_or(0);
        self
    }

    /// Keeps the old store and its index open until the result is dropped, if the limit of open files permits it. The system frees a replaced
    /// file on the thread that closes it last, which takes long for a large one: drop the result after [`Log::install`] to spare
    /// the owner of the log that.
    #[must_use]
    pub fn hold_old_store(&self) -> impl Sized + use<E> {
        self.old_files(0)
            .map(|mut file| file.hold().ok().map(|()| file))
    }

    /// Leaves the segment as it is, and closes its files. Reading all segments of many logs would otherwise leave all of them open.
    pub fn skip(self) {
        let files = (0..self.old.segment.count()).flat_map(|number| self.old_files(number));
        files.for_each(|file| file.close_idle());
    }

    fn old_files(&self, number: usize) -> [ReaderOf<E>; 2] {
        let view = self.old.segment.view(number);
        [view.store.0.clone(), view.index.0.clone()]
    }

    /// Writes and syncs the new files. Blocks. Calls `change` with each record in order, and keeps one of them in memory;
    /// the caller can limit the rate there. `is_compacted` is stored in the new file, see [`SegmentInfo::is_compacted`].
    ///
    /// # Errors
    ///
    /// See [`RewriteError`]. The new files are removed.
    pub fn run(
        self,
        is_compacted: bool,
        change: impl FnMut(&RecordRef<'_>) -> Rewrite,
    ) -> Result<RewrittenSegment, RewriteError> {
        self.run_after(None, is_compacted, change)
    }

    /// As [`Self::run`]. The records of `gap` are removed without being read.
    fn run_after(
        mut self,
        gap: Option<Gap>,
        is_compacted: bool,
        change: impl FnMut(&RecordRef<'_>) -> Rewrite,
    ) -> Result<RewrittenSegment, RewriteError> {
        let absorbed = std::mem::take(&mut self.absorbed);
        let (old, files, token) = self.create()?;
        let written = old.write(files, token.clone(), gap, is_compacted, change);
        let is_changed = !token.is_valid() || absorbed.iter().any(Tokens::is_closed);
        match written {
            // The error may be due to the change.
            Err(RewriteError::Read(_)) if is_changed => Err(RewriteError::Outdated {
                segment: old.info.base_index,
            }),
            written => Ok(RewrittenSegment {
                absorbed,
                ..written?
            }),
        }
    }

    /// Creates the new files. Those of earlier rewrites become outdated.
    fn create(self) -> Result<(Old<E>, SegmentFiles<NewPart>, Token), RewriteError> {
        let Self {
            old,
            tokens,
            mut new,
            ..
        } = self;
        let segment = old.info.base_index;
        // The files become a `NewPart` later, because dropping one needs the lock that is held here.
        let created = tokens.issue(|token| {
            let created = new.store.create().and_then(|()| new.index.create());
            (token, created)
        });
        let Some((token, created)) = created else {
            return Err(RewriteError::Outdated { segment });
        };
        let files = SegmentFiles {
            store: NewPart::new(new.store, &token),
            index: NewPart::new(new.index, &token),
        };
        created.map_err(|source| old.io(source))?;
        Ok((old, files, token))
    }
}

impl<E: LogEnv> Log<E> {
    /// Prepares to rewrite a sealed segment, whose records are all durable. Returns `None` if there is no such segment,
    /// or if the storage does not support it. See [`SegmentRewrite`].
    #[must_use]
    pub fn rewrite(&self, base_index: u64) -> Option<SegmentRewrite<E>> {
        let number = self.sealed_and_durable(base_index)?;
        self.segments[number]
            .damage
            .is_none()
            .then(|| self.rewrite_of(number))?
    }

    /// The number of the segment with this base index, if it is sealed and durable.
    pub(super) fn sealed_and_durable(&self, base_index: u64) -> Option<usize> {
        let number = self
            .segments
            .partition_point(|segment| segment.base() < base_index);
        let segment = self.segments.get(number)?;
        let is_sealed = segment.base() == base_index && number + 1 < self.segments.len();
        let is_durable = segment.end() <= self.durable && segment.changed_at <= self.synced;
        (is_sealed && is_durable && self.poisoned.is_none()).then_some(number)
    }

    fn rewrite_of(&self, number: usize) -> Option<SegmentRewrite<E>> {
        let segment = &self.segments[number];
        let base_index = segment.base();
        let value_bytes_max = self.options.record_bytes_max;
        Some(SegmentRewrite {
            old: Old {
                info: segment.info(false),
                segment: Snapshot::of_segment(segment, value_bytes_max),
                header: segment.header,
                values: segment.framing.values,
                value_bytes_max,
                installs: Arc::clone(&self.installs),
            },
            tokens: segment.fence.tokens(),
            absorbed: Vec::new(),
            new: SegmentFiles {
                store: self.env.new_file(base_index, Part::Store)?,
                index: self.env.new_file(base_index, Part::Index)?,
            },
        })
    }

    /// Whether a crash may still bring back the old files of a rewritten segment. The next sync ends that.
    #[must_use]
    pub fn has_unsynced_install(&self) -> bool {
        self.installed_at > self.synced
    }

    /// Puts a rewritten segment in place. Does not wait for the disk, unless another segment was installed since this one
    /// was run, or the next segment is not durable. A crash before the next sync may bring the old files back.
    ///
    /// # Errors
    ///
    /// See [`RewriteError`]. The log is unchanged, unless the error is [`RewriteError::Poisoned`].
    pub fn install(&mut self, mut rewritten: RewrittenSegment) -> Result<Installed, RewriteError> {
        self.check_poisoned()?;
        let segment = rewritten.base;
        let mut segments = self.segments.iter();
        let number = segments.position(|segment| segment.fence.accepts(&rewritten.token));
        let Some(number) = number.filter(|it| self.has_absorbed_segments(*it, &rewritten)) else {
            return Ok(Installed::Outdated);
        };
        self.prepare_merge(&rewritten)?;
        let installs = self.installs.load(Ordering::SeqCst);
        let is_out_of_order = rewritten.durable_installs != installs && self.has_unsynced_install();
        let is_last_on_disk = number + rewritten.absorbed.len() + 1 >= self.durable_names();
        if (is_out_of_order || is_last_on_disk)
            && let Err(error) = self.env.names_sync_handle().sync()
        {
            return Err(self.poison("syncing the directory", error.kind()).into());
        }
        self.installs.fetch_add(1, Ordering::SeqCst); // odd: the files are being replaced
        let installed = self.exchange_files(number, &mut rewritten);
        self.installs.fetch_add(1, Ordering::SeqCst);
        match installed {
            Ok(()) => {}
            Err(InstallError {
                source,
                is_unchanged: true,
            }) => return Err(RewriteError::Io { segment, source }),
            Err(InstallError { source, .. }) => {
                return Err(self.poison("replacing a segment", source.kind()).into());
            }
        }
        self.changes += 1;
        self.installed_at = self.changes;
        Ok(Installed::Yes)
    }

    /// Replaces the files of segment `number`, and its state in memory.
    fn exchange_files(
        &mut self,
        number: usize,
        rewritten: &mut RewrittenSegment,
    ) -> Result<(), InstallError> {
        let old = &mut self.segments[number];
        let mut set_replaced = |replaced| {
            old.files.store.set_replaced(replaced);
            old.files.index.set_replaced(replaced);
        };
        set_replaced(true);
        let files = match self.env.install(rewritten.base) {
            Ok(files) => files,
            Err(error) => {
                set_replaced(!error.is_unchanged);
                return Err(error);
            }
        };
        let header = rewritten.header;
        let header_crc = rewritten.header_crc;
        let mut new = Segment::found(files, header, header_crc, old.framing.values);
        if let Some(survey) = rewritten.damage.take() {
            new.set_damaged(survey);
        } else {
            new.set_sealed(&rewritten.footer);
            new.verified_from.store(0, Ordering::Relaxed);
        }
        // A ticket that is in progress may refer to writes to the old index.
        (new.index_writes, new.index_synced) = (old.index_writes, old.index_writes);
        new.used_at = AtomicU64::new(old.used_at.load(Ordering::Relaxed));
        new.rest();
        self.segments[number] = new;
        self.drop_absorbed(number, rewritten.absorbed.len());
        self.raise_keys_after(number);
        self.segments_changed();
        Ok(())
    }
}
