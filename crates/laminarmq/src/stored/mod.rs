//! Read-only inspection of a stored log without opening it, for tools.
//!
//! Nothing here holds a lock, creates a file, or changes a byte. So a log that is in use can be inspected
//! too; a verification may then report its last record as a partial write.
//!
//! The rules are the same as for opening the log (see `log/recover.rs`). A record that cannot be read is
//! *corrupt* if it was durable; otherwise it is a *partial write*, which the next open truncates.

mod cursor;
mod facts;
mod lookup;
mod neighbours;
mod records;
mod source;
mod store;
mod verify;

use std::panic::RefUnwindSafe;
use std::path::Path;
use std::sync::{Arc, Mutex};

use crate::env::{LogFile, MemEnv, Part, ReadAt, SegmentEnv, poll_ready};
use crate::error::{Damage, OpenError, OutOfBounds, ReadError};
use crate::format::StartFile;
use crate::limits::READ_RETRIES_MAX;
use crate::log::open::io;
use crate::log::segment_probe::SegmentProbe;

pub(crate) use cursor::{Chunks, Cursor};
use neighbours::Listing;
pub use records::StoredRecords;
use source::{Overlay, Source, StoredFile};
pub use verify::{Finding, Progress, Report, Severity};

/// A stored log that is inspected without opening it.
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let dir = tempfile::tempdir()?;
/// # let dir = dir.path();
/// use laminarmq::{Append, Log, StoredLog, poll_ready};
///
/// let mut log = Log::open(dir)?;
/// poll_ready(log.append(Append { value: &[b"hello"], ..Append::default() }))?;
///
/// let stored = StoredLog::in_dir(dir)?; // concurrently with the writer
/// let report = stored.verify(&mut |_| {})?;
/// assert!(report.is_sound() && report.end_index == 1);
/// let values = stored.records(0)?.map(|record| record.map(|record| record.value));
/// assert_eq!(values.collect::<Result<Vec<_>, _>>()?, ["hello"]);
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct StoredLog {
    source: Source,
    /// Segments with a lower base index are skipped.
    first_segment: u64,
    /// The latest one, because making one reads the header of each segment.
    listing: Arc<Mutex<Listing>>,
}

/// Result of [`StoredLog::inspect`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inspection {
    /// Index of the first record.
    pub start_index: u64,
    /// One past the last record that can be reached without a gap.
    pub end_index: u64,
    /// Whether a reset of the log was interrupted; the next open completes it.
    pub resetting: bool,
    /// All existing segments, ordered by index, except those that were merged into another one.
    pub segments: Vec<StoredSegment>,
}

/// A stored segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredSegment {
    /// Index of its first record, also part of its file names.
    pub base_index: u64,
    /// One past its last record: from the footer if it fits the store, otherwise from the headers of all
    /// records.
    pub end_index: u64,
    /// Length of the store file in bytes.
    pub store_bytes: u64,
    /// Length of the index file in bytes; 0 if there is none.
    pub index_bytes: u64,
    /// Creation time in milliseconds since the Unix epoch; `None` if the file header is lost.
    pub created_ms: Option<i64>,
    /// Largest timestamp of its records; `None` if there are no records.
    pub max_timestamp: Option<i64>,
    /// State of the footer of its index file.
    pub footer: FooterState,
    /// All of its records were truncated, or a reset made them void: the next open removes the segment.
    pub is_removed: bool,
    /// Corruption of its file header, in which case the other fields are unknown.
    pub damage: Option<Damage>,
}

/// State of the footer at the end of an index file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FooterState {
    /// There is no footer: the segment is being written, or its writer was killed.
    Missing,
    /// The footer belongs to exactly this store.
    Fits,
    /// The store has more or fewer records than the footer says.
    Differs,
}

impl StoredLog {
    /// Inspects the log in a directory.
    ///
    /// # Errors
    ///
    /// [`OpenError::Io`] if the directory does not exist.
    pub fn in_dir(dir: impl AsRef<Path>) -> Result<Self, OpenError> {
        let dir = dir.as_ref();
        let found = std::fs::read_dir(dir);
        found.map_err(io(&format!("read the directory {}", dir.display())))?;
        Ok(Self::of(Source::Dir(dir.to_path_buf())))
    }

    /// Inspects the log on a disk in memory.
    #[must_use]
    pub fn in_memory(disk: &MemEnv) -> Self {
        Self::of(Source::Memory(disk.clone()))
    }

    /// Reads the store of a segment from `content`, which has `length` bytes: for a log whose end is in a
    /// [journal](crate::SyncTicket::journaled).
    #[must_use]
    pub fn with_store(
        self,
        base_index: u64,
        content: impl ReadAt + Send + Sync + RefUnwindSafe + 'static,
        length: u64,
    ) -> Self {
        let overlay = Overlay {
            content: Arc::new(content),
            length,
        };
        Self {
            source: Source::Overlaid(Box::new(self.source), base_index, overlay),
            ..self
        }
    }

    /// Whether [`Self::with_store`] has replaced the store of this segment.
    #[must_use]
    pub fn has_other_store(&self, base_index: u64) -> bool {
        self.source.has_overlay(base_index)
    }

    fn of(source: Source) -> Self {
        Self {
            source,
            first_segment: 0,
            listing: Arc::default(),
        }
    }

    /// Returns segments, bounds and sizes. Reads headers and footers. For segments without a valid footer it
    /// also reads the header of every record, but no values.
    ///
    /// # Errors
    ///
    /// I/O errors, a corrupt start file, and formats of a newer version.
    pub fn inspect(&self) -> Result<Inspection, OpenError> {
        let (start, bases) = self.list()?;
        let removed = removed(start, &bases);
        let mut segments = Vec::with_capacity(bases.len());
        for number in 0..bases.len() {
            let mut segment = self.look(&bases, number)?.info;
            segment.is_removed = number < removed;
            segments.push(segment);
        }
        let floor = start.map_or(0, |said| said.start);
        let mut left = segments[removed..].iter();
        let first = left.next();
        let mut end = first.map_or(floor, |segment| segment.end_index);
        let start_index = floor.max(first.map_or(0, |segment| segment.base_index));
        for segment in left.take_while(|segment| segment.damage.is_none()) {
            if segment.base_index > end {
                break;
            }
            end = segment.end_index;
        }
        Ok(Inspection {
            start_index,
            end_index: end.max(start_index),
            resetting: start.is_some_and(|said| said.resetting),
            segments,
        })
    }

    /// Reads the start file and the headers of all segments. It begins again if the writer has deleted one of them meanwhile.
    fn look_at_all(&self) -> Result<(Option<StartFile>, Vec<Look>), OpenError> {
        let mut attempts = 0;
        loop {
            let (start, bases) = self.list()?;
            let looks = (0..bases.len()).map(|number| self.look(&bases, number));
            let looks = looks.collect::<Result<Vec<_>, _>>()?;
            attempts += 1;
            let empty = looks.iter().find(|look| look.info.store_bytes == 0);
            match empty {
                Some(look)
                    if attempts < READ_RETRIES_MAX
                        && !self.list()?.1.contains(&look.info.base_index) => {}
                _ => return Ok((start, looks)),
            }
        }
    }

    /// Replaces the error of a read if the writer has deleted that record meanwhile.
    fn unless_deleted(&self, index: u64, error: ReadError) -> ReadError {
        self.deletion_of(index)
            .ok()
            .flatten()
            .map_or(error, ReadError::from)
    }

    /// Returns the bounds of the log if a record is below its start. Their end is only that of the sealed segments.
    fn deletion_of(&self, index: u64) -> Result<Option<OutOfBounds>, OpenError> {
        let (start, bases) = self.list()?;
        let first = bases.get(removed(start, &bases)).copied();
        let start = start.map(|file| file.start).max(first).unwrap_or(0);
        let end = bases.last().map_or(start, |last| start.max(*last));
        Ok((index < start).then_some(OutOfBounds { index, start, end }))
    }

    /// Whether the store of a segment is certainly missing, or shorter than `length`.
    pub(crate) fn lacks_store(&self, base_index: u64, length: u64) -> bool {
        (self.source.file(base_index, Part::Store)).is_ok_and(|store| store.len() < length)
    }

    /// Reads the start file, and lists the base indices of all segments.
    fn list(&self) -> Result<(Option<StartFile>, Vec<u64>), OpenError> {
        let mut source = self.source.clone();
        let bytes = poll_ready(source.read_start()).map_err(io("read the start file"))?;
        let start = match bytes {
            None => None,
            Some(bytes) => Some(
                StartFile::decode(&bytes)
                    .map_err(|source| OpenError::StartFormat { source })?
                    .ok_or(OpenError::StartDamaged)?,
            ),
        };
        let stored = poll_ready(source.list()).map_err(io("list the segments"))?;
        let mut bases = self.without_absorbed(stored)?;
        bases.retain(|base| *base >= self.first_segment);
        Ok((start, bases))
    }
}

/// Number of segments at the front that the next open removes because they were truncated.
fn removed(start: Option<StartFile>, bases: &[u64]) -> usize {
    match start {
        None => 0,
        Some(said) if said.resetting => bases.len(),
        Some(said) => {
            let below = bases.partition_point(|base| *base <= said.start);
            below.saturating_sub(1)
        }
    }
}

/// A segment and its properties, as far as its file header is valid.
struct Look {
    found: Option<SegmentProbe<StoredFile>>,
    info: StoredSegment,
}
