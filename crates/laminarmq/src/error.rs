//! One error type per operation. Each message names the place of the error, and the next step.

use std::io;
use std::path::PathBuf;

use crate::format::FormatError;

/// A corrupt place in a log's files.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "segment {segment:020}, record {index}, position {position}: {what}; \
     restore this segment's files from a copy"
)]
pub struct Damage {
    /// Base index of the segment.
    pub segment: u64,
    /// Index of the first record that cannot be read.
    pub index: u64,
    /// Byte position in the segment's file.
    pub position: u64,
    /// Description of the corruption.
    pub what: &'static str,
}

/// Whether the process (`EMFILE`) or the system (`ENFILE`) has too many files open.
pub(crate) fn is_out_of_descriptors(error: &io::Error) -> bool {
    use rustix::io::Errno;
    matches!(
        Errno::from_io_error(error),
        Some(Errno::MFILE | Errno::NFILE)
    )
}

/// Whether an I/O error means that there is no space: the disk is full, a quota is exceeded, or the file has
/// reached its maximum size. The same operation can succeed later.
///
/// Does not apply to a sync. A failed sync is final, whatever its error.
#[must_use]
pub fn is_out_of_room(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull
            | io::ErrorKind::QuotaExceeded
            | io::ErrorKind::FileTooLarge
            | io::ErrorKind::WriteZero
    )
}

/// Whether the error of a read means that stored bytes are lost: the file is missing or too short, or the disk cannot read them.
pub(crate) fn shows_damage(error: &io::Error) -> bool {
    /// `EIO` on all systems; `EBADMSG` and `EUCLEAN` of Linux, whose file systems use them for their own checksums.
    const CODES: &[i32] = if cfg!(target_os = "linux") {
        &[5, 74, 117]
    } else {
        &[5]
    };
    matches!(
        error.kind(),
        io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof
    ) || error
        .raw_os_error()
        .is_some_and(|code| CODES.contains(&code))
}

/// The payload of an [`io::Error`] that a sync has returned. It stays in the chain of sources, whatever operation the sync was a part of.
#[doc(hidden)]
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct FailedSync(#[source] io::Error);

impl FailedSync {
    /// Marks the error of a sync. Its kind and its message stay the same.
    #[must_use]
    pub fn mark(error: io::Error) -> io::Error {
        io::Error::new(error.kind(), Self(error))
    }
}

/// The error of a failed sync. It is wrapped, so that it is not mistaken for a temporary lack of space.
pub(crate) fn sync_failed(error: io::Error) -> io::Error {
    if is_out_of_room(&error) {
        io::Error::other(error)
    } else {
        error
    }
}

/// The log has stopped because the state of its files is unknown after an I/O error. It rejects all
/// changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the log stopped after {during} failed ({kind}); close it, check the disk, and open the log again"
)]
pub struct Poisoned {
    /// The operation that failed.
    pub during: &'static str,
    /// Error kind of the failure.
    pub kind: io::ErrorKind,
}

/// An index that is not in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("index {index} is outside the log, which holds [{start}, {end})")]
pub struct OutOfBounds {
    /// The requested index.
    pub index: u64,
    /// First index of the log.
    pub start: u64,
    /// One past its last index.
    pub end: u64,
}

/// The reason why options are invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum OptionsError {
    /// The segment size is smaller than a segment's header.
    #[error("segment_bytes is {given}, must be at least {min}")]
    SegmentBytes {
        /// The configured value.
        given: u64,
        /// The minimum.
        min: u64,
    },
    /// A flush policy with a limit of 0 records or bytes.
    #[error(
        "invalid flush policy: the limit is 0 records or bytes; use 1 to sync with every append"
    )]
    FlushEveryNothing,
    /// The maximum length of a record does not fit into a chunk header.
    #[error("record_bytes_max is {given}, must be from 1 to {max}")]
    RecordBytes {
        /// The configured value.
        given: u64,
        /// The maximum.
        max: u64,
    },
}

/// The reason why a log cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The options are invalid.
    #[error(transparent)]
    Options(#[from] OptionsError),
    /// An I/O error.
    #[error("cannot {what}: {source}")]
    Io {
        /// The failed operation.
        what: String,
        /// The error of the storage.
        source: io::Error,
    },
    /// Another process, or another `Log` in this process, has locked the directory, or it is a partition of a running broker.
    #[error("{} is in use by another log or by a broker; close or stop that one first", dir.display())]
    InUse {
        /// The directory.
        dir: PathBuf,
    },
    /// The stored log starts before the configured `initial_index`.
    #[error("the stored log starts at {base}, below initial_index {initial}; lower initial_index")]
    BelowInitialIndex {
        /// First stored base index.
        base: u64,
        /// The configured initial index.
        initial: u64,
    },
    /// A segment is missing between two others.
    #[error(
        "records [{end}, {next}) are missing between segments {before:020} and {next:020}; \
         restore the missing segment's files"
    )]
    SegmentMissing {
        /// Base index of the segment before the gap.
        before: u64,
        /// One past the last record before the gap.
        end: u64,
        /// Base index of the segment after the gap.
        next: u64,
    },
    /// Durable records are corrupt or missing.
    #[error(
        "{0}, or open the log with `Log::open_damaged` and delete the record with `truncate_prefix` or `truncate_suffix`"
    )]
    Damaged(#[from] Damage),
    /// The start file is corrupt.
    #[error(
        "the start file is corrupt, so the start of the log is unknown;  \
         restore log.start from a copy, or remove it to get back what the segments still hold"
    )]
    StartDamaged,
    /// The format of the start file is not supported by this version.
    #[error("log.start: {source}")]
    StartFormat {
        /// The unsupported property.
        source: FormatError,
    },
    /// The format of a file is not supported by this version.
    #[error("segment {segment:020}: {source}")]
    Format {
        /// Base index of the segment.
        segment: u64,
        /// The unsupported property.
        source: FormatError,
    },
}

/// The reason why an append or a roll failed. The log is unchanged, unless the error is `Poisoned`.
#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    /// The value is longer than `record_bytes_max`.
    #[error("the record has {bytes} bytes, more than record_bytes_max, {max}")]
    TooLarge {
        /// Length of the value.
        bytes: u64,
        /// The limit.
        max: u64,
    },
    /// The key is smaller than that of the previous record.
    #[error("key {given} is below {last}, the key of the previous record")]
    KeyWentBack {
        /// Key of the previous record.
        last: u64,
        /// The key of the rejected record.
        given: u64,
    },
    /// There are no more indices.
    #[error("the log is full: {end} is the last index")]
    Full {
        /// The end index.
        end: u64,
    },
    /// An earlier chunk of the streamed record could not be written, so the record was aborted.
    #[error("an earlier chunk of this record could not be written; write the whole record again")]
    GivenUp,
    /// An I/O error. The partial write was undone.
    #[error("segment {segment:020}: {source}")]
    Io {
        /// Base index of the write segment.
        segment: u64,
        /// The error of the storage.
        source: io::Error,
    },
    /// An earlier failure stopped the log.
    #[error(transparent)]
    Poisoned(#[from] Poisoned),
}

impl AppendError {
    /// Whether the append failed for lack of space. The log is unchanged, and the same append can succeed later.
    #[must_use]
    pub fn is_out_of_room(&self) -> bool {
        matches!(self, Self::Io { source, .. } if is_out_of_room(source))
    }
}

/// The reason why records cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The index is not in the log.
    #[error(transparent)]
    OutOfBounds(#[from] OutOfBounds),
    /// The stored bytes are corrupt.
    #[error("{0}")]
    Damaged(#[from] Damage),
    /// The value is longer than one read may keep in memory.
    #[error(
        "record {index} has {bytes} bytes, more than record_bytes_max, {max}; read it in chunks"
    )]
    TooLarge {
        /// Index of the record.
        index: u64,
        /// Length of its value.
        bytes: u64,
        /// The limit.
        max: u64,
    },
    /// The log was truncated after the read was planned; plan it again.
    #[error("the log was truncated after this read was planned; plan it again")]
    Truncated,
    /// An I/O error.
    #[error("segment {segment:020}, position {position}: {source}")]
    Io {
        /// Base index of the segment.
        segment: u64,
        /// Byte position in its file.
        position: u64,
        /// The error of the storage.
        source: io::Error,
    },
}

impl ReadError {
    /// The base index of the segment whose files are corrupt, missing or unreadable, if that is the cause.
    #[must_use]
    pub fn damaged_segment(&self) -> Option<u64> {
        match self {
            Self::Damaged(damage) => Some(damage.segment),
            Self::Io {
                segment, source, ..
            } if shows_damage(source) => Some(*segment),
            _ => None,
        }
    }
}

/// The reason why a truncation failed. After `Io` the log is poisoned, because the truncation may be
/// incomplete.
#[derive(Debug, thiserror::Error)]
pub enum TruncateError {
    /// The index is not in the log.
    #[error(transparent)]
    OutOfBounds(#[from] OutOfBounds),
    /// A record next to the point of truncation cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The new start cannot be stored; the log is unchanged. `Unsupported` if the storage does not support
    /// start files: then a log can only start at the base index of a segment.
    #[error("cannot store the new start of the log, nothing was changed: {source}")]
    StartFile {
        /// The error of the storage.
        source: io::Error,
    },
    /// There is no space for the new files that the change needs. After a failed truncation the log is unchanged. A
    /// failed reset is incomplete, and the log accepts only another reset.
    #[error("segment {segment:020}: {source}; free some space and retry")]
    NoRoom {
        /// Base index of the segment that was to be written.
        segment: u64,
        /// The error of the storage.
        source: io::Error,
    },
    /// An I/O error.
    #[error("segment {segment:020}: {source}; the log stopped, open it again")]
    Io {
        /// Base index of the affected segment.
        segment: u64,
        /// The error of the storage.
        source: io::Error,
    },
    /// An earlier failure stopped the log.
    #[error(transparent)]
    Poisoned(#[from] Poisoned),
    /// The end of the log cannot be truncated into a [sparse](crate::SegmentRewrite::sparse) segment. The log is unchanged.
    #[error(
        "cannot truncate segment {segment:020}, from which records were removed; truncate after it, or reset the log"
    )]
    Sparse {
        /// Base index of the segment.
        segment: u64,
    },
}

impl TruncateError {
    /// Whether the call failed for lack of space. The same call can succeed later.
    #[must_use]
    pub fn is_out_of_room(&self) -> bool {
        match self {
            Self::NoRoom { .. } => true,
            Self::StartFile { source } => is_out_of_room(source),
            _ => false,
        }
    }
}

/// The reason why the log could not be synced. The log is then poisoned.
#[derive(Debug, thiserror::Error)]
pub enum SyncError {
    /// An I/O error.
    #[error("segment {segment:020}: {source}; the log stopped, open it again")]
    Io {
        /// Base index of the segment.
        segment: u64,
        /// The error of the operating system.
        source: io::Error,
    },
    /// An earlier failure stopped the log.
    #[error(transparent)]
    Poisoned(#[from] Poisoned),
}
