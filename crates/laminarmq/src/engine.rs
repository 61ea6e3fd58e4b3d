//! The types around [`Log`], for programs that build their own storage on it. Records are appended at the end, get dense
//! 64-bit indices, and are read by index, by key or by time. All names here can also be imported from the root of the crate.
//!
//! ```
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let dir = tempfile::tempdir()?;
//! # let dir = dir.path();
//! use laminarmq::Log;
//! use laminarmq::engine::{Append, poll_ready};
//!
//! let mut log = Log::open(dir)?;
//! let index = poll_ready(log.append(Append { value: &[b"hello"], ..Append::default() }))?;
//! poll_ready(log.sync())?; // from here on the record survives a power loss
//! assert_eq!(poll_ready(log.read(index))?.value, "hello");
//! poll_ready(log.close())?;
//! # Ok(())
//! # }
//! ```
//!
//! To use your own storage, hasher, metadata or cache, see
//! [`SegmentedLog`](crate::SegmentedLog), a generic interface to the same engine.
//!
//! # Invariants
//!
//! ```text
//! start_index <= durable_index <= end_index                 (both ends exclusive)
//! segments[i].end_index == segments[i + 1].base_index
//! a store file is never changed below its end, except by truncation; that of a sealed segment never
//! an index file is derived from its store and never trusted above it
//! ```
//!
//! # Durability
//!
//! [`Log::append`] writes the bytes to the page cache: killing the process loses nothing, but a power loss may.
//! Records are durable after one of these:
//!
//! - [`Log::sync`] has returned.
//! - A [`SyncTicket`] that was taken after the append has run, and was passed to [`Log::complete`].
//! - [`Commit::wait`] of a [`SharedLog`] has returned.
//! - An append that reached a limit of the [`FlushPolicy`] has returned.
//!
//! [`Log::truncate_prefix`] and [`Log::reset`] are durable when they return. So is [`Log::truncate_suffix`], as far
//! as it removes durable records. A ticket runs on any thread, so one writer can continue to append while another
//! thread waits for the disk. A failed sync stops the log permanently.
//!
//! # Memory
//!
//! The log keeps the index entries of the newest few thousand records in memory (48 bytes each; [`IndexCache`] can
//! select more), and the buffers of current appends and reads. Neither grows with the log. During the recovery of a
//! segment that was not closed cleanly, it needs about 12 MiB more. A corrupt segment, and one whose index does not fit on the
//! disk, takes 48 bytes per record.

#[cfg(doc)]
use crate::Log;
pub use crate::checksum::{ChecksumKind, Crc32cHasher, ValueChecksum};
#[doc(hidden)]
pub use crate::env::DiskBan;
pub use crate::env::{
    BufferWriter, Calls, CrashPoint, DirEnv, Direct, DirectFile, FileEnv, InstallError, LocalFile,
    LocalReader, LocalSync, LogEnv, LogFile, LostFile, MemEnv, MemFile, MemReader, MemSync,
    NewFile, OpenFiles, Part, ReadAt, Remover, SegmentEnv, SegmentFiles, StoreLoss, SyncNow,
    WriteBehind, create_dir_durably, poll_ready, sync_directory,
};
#[cfg(all(feature = "io_uring", target_os = "linux"))]
pub use crate::env::{Uring, UringEnv};
#[doc(hidden)]
pub use crate::error::FailedSync;
pub use crate::error::{
    AppendError, Damage, OpenError, OptionsError, OutOfBounds, Poisoned, ReadError, SyncError,
    TruncateError, is_out_of_room,
};
pub use crate::format::FormatError;
pub use crate::log::{
    Commit, CommitError, DeferredSync, FlushPolicy, IndexCache, Installed, LogOptions, LogReader,
    PrefixRemoval, ReadPlan, ReaderStream, ReclaimError, RecordReader, RecordRef, RecordStream,
    RecordWriter, RepairWriter, Rewrite, RewriteError, RewrittenSegment, ScrubStep, SegmentRecords,
    SegmentRepair, SegmentRewrite, SegmentScrub, SegmentSurvey, SharedLog, SurveyedSegment,
    SyncDone, SyncTicket, TailPosition,
};
pub use crate::record::{Append, Appendable, EntryInfo, LostRecords, Recovery, SegmentInfo};
pub use crate::stored::{
    Finding, FooterState, Inspection, Progress, Report, Severity, StoredLog, StoredRecords,
    StoredSegment,
};
