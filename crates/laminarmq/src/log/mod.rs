//! The log engine: a list of segments, of which the last one is the write segment.
//!
//! Invariants:
//!
//! ```text
//! segments is never empty; segments[i].end() == segments[i + 1].base()
//! start_index <= durable <= end_index
//! segments[0].base() <= start_index; only the first segment contains records below it, which are deleted
//! everything below `durable` is on disk, here or in the caller's journal; only a truncation lowers it, and is then itself durable
//! changes counts the changes of stores and names; those up to number `synced` are on disk
//! at most one segment, the last, has a name that is not on disk yet; a name may still refer to the old files of a
//!     rewritten segment
//! a partial record after the last one exists only until the next change, which truncates it first
//! ```
//!
//! After any failure that leaves the state of the storage unknown, the log is poisoned: it can still be
//! read, but rejects every change and every sync permanently.

mod append;
mod clear;
mod damage;
mod flush_scheduler;
mod group_commit;
mod index_cache;
mod journaling;
mod lookup;
mod new_part;
pub(crate) mod open;
mod open_damaged;
mod options;
mod read;
mod read_plan;
mod reader;
mod record_reader;
mod record_writer;
mod recover;
mod removal;
mod rewrite;
mod roll;
mod scrub;
pub(crate) mod segment_probe;
mod stream;
mod sync;
mod times;
mod truncate_prefix;
mod truncate_suffix;
mod write_behind;

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::env::{FileEnv, ReaderOf, SegmentEnv};
use crate::error::Poisoned;
use crate::record::{Recovery, SegmentInfo};
use crate::segment::{Run, Segment};
use flush_scheduler::FlushScheduler;
use reader::Shared;

pub use damage::{SegmentSurvey, SurveyedSegment};
pub use group_commit::{Commit, CommitError, SharedLog};
pub use journaling::{DeferredSync, TailPosition};
pub(crate) use lookup::locate;
pub use options::{FlushPolicy, IndexCache, LogOptions};
pub use read_plan::ReadPlan;
pub use reader::{LogReader, ReaderStream};
pub use record_reader::RecordReader;
pub use record_writer::RecordWriter;
pub use removal::PrefixRemoval;
pub use rewrite::{
    Installed, ReclaimError, RepairWriter, Rewrite, RewriteError, RewrittenSegment, SegmentRecords,
    SegmentRepair, SegmentRewrite,
};
pub use scrub::{ScrubStep, SegmentScrub};
pub use stream::{RecordRef, RecordStream};
pub use sync::{SyncDone, SyncTicket};

/// A segmented log.
///
/// All calls come from one owner. Concurrent work uses a [`ReadPlan`], a [`SyncTicket`] or a [`LogReader`].
/// With [`FileEnv`] and [`MemEnv`](crate::MemEnv) every future is ready at the first poll, so
/// [`poll_ready`](crate::poll_ready) is enough if there is no runtime.
///
/// ```
/// use laminarmq::{Append, Log, LogOptions, MemEnv, poll_ready};
///
/// let mut log = poll_ready(Log::open_with(MemEnv::new(), LogOptions::default()))?;
/// let batch = [b"a", b"b", b"c"].map(|value| [&value[..]]);
/// let batch = batch.each_ref().map(|value| Append { value, ..Append::default() });
/// assert_eq!(poll_ready(log.append_many(&batch))?, 0..3);
///
/// // A sync that does not block the writer: the ticket can run on another thread.
/// let ticket = log.sync_ticket().expect("something was appended");
/// let done = ticket.run();
/// assert_eq!(log.complete(done)?, 3);
///
/// let records = poll_ready(log.read_range(1..3, 1 << 20))?;
/// assert_eq!(records[1].value, "c");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Log<E: SegmentEnv = FileEnv> {
    /// Before `env`, so that it is dropped while the directory is locked.
    removals: Option<removal::Removals>,
    env: E,
    options: LogOptions,
    recovery: Recovery,
    segments: VecDeque<Segment<E::File>>,
    /// Start of the log. The first segment may still contain records below it, which are deleted.
    start: u64,
    durable: u64,
    /// Number of the last change.
    changes: u64,
    /// Number of the last change that is on disk.
    synced: u64,
    /// Numbers of the last changes of each kind.
    names_changed_at: u64,
    truncated_at: u64,
    /// The lowest index from which records were truncated since a [`SharedLog`] has taken this value.
    truncated_from: Option<u64>,
    /// Number of the last change that put the files of a rewritten segment in place.
    installed_at: u64,
    /// Whether segments may still need a footer.
    unsealed: bool,
    /// The durable index at the last check for segments to seal.
    sealed_for: u64,
    /// Truncation count, shared with plans and readers. Odd while bytes and entries that they refer to are
    /// being truncated, or after that failed.
    truncations: Arc<AtomicU64>,
    /// The same for rewritten segments that are put in place. Odd while that is in progress.
    installs: Arc<AtomicU64>,
    /// State that is published to concurrent readers.
    shared: Arc<Shared<ReaderOf<E>>>,
    /// Number of lookups so far, to find the most recently used segments.
    lookups: AtomicU64,
    flush_scheduler: FlushScheduler,
    journaling: journaling::Journaling,
    /// Whether a partial record follows the last one.
    unfinished: bool,
    poisoned: Option<Poisoned>,
    /// The log is poisoned because there was no space to complete a reset; another reset can complete it.
    is_reset_due: bool,
    /// Buffer for a single short record.
    short_record: Vec<u8>,
    /// Buffer for streamed records.
    buffer: Vec<u8>,
}

impl<E: SegmentEnv> fmt::Debug for Log<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Log")
            .field("start_index", &self.start_index())
            .field("durable_index", &self.durable)
            .field("end_index", &self.end_index())
            .field("segments", &self.segments.len())
            .field("poisoned", &self.poisoned)
            .finish_non_exhaustive()
    }
}

impl<E: SegmentEnv> Log<E> {
    /// Repairs that were made when the log was opened.
    #[must_use]
    pub fn recovery(&self) -> &Recovery {
        &self.recovery
    }

    /// Index of the first record of the log. The first segment may begin before it.
    #[must_use]
    pub fn start_index(&self) -> u64 {
        self.start
    }

    /// One past the last record: the index of the next append.
    #[must_use]
    pub fn end_index(&self) -> u64 {
        self.write_segment().end()
    }

    /// Records below this index are durable: they survive a power loss.
    #[must_use]
    pub fn durable_index(&self) -> u64 {
        self.durable
    }

    /// Length of the write segment's store in bytes, headers included.
    #[must_use]
    pub fn write_segment_bytes(&self) -> u64 {
        self.write_segment().store_length
    }

    /// Iterates over all segments in order of their indices, the write segment last.
    pub fn segments(&self) -> impl ExactSizeIterator<Item = SegmentInfo> {
        let last = self.segments.len() - 1;
        self.segments
            .iter()
            .enumerate()
            .map(move |(number, segment)| segment.info(number == last))
    }

    /// The options with which the log was opened.
    #[must_use]
    pub fn options(&self) -> &LogOptions {
        &self.options
    }

    /// The failure that stopped the log, if there was one.
    #[must_use]
    pub fn poisoned(&self) -> Option<Poisoned> {
        self.poisoned
    }

    /// The environment with which the log was opened.
    #[must_use]
    pub fn env(&self) -> &E {
        &self.env
    }

    /// The segments, with the write segment last.
    pub(crate) fn all_segments(&self) -> &VecDeque<Segment<E::File>> {
        &self.segments
    }

    /// The segments, for changes of the state in memory.
    pub(crate) fn all_segments_mut(&mut self) -> &mut VecDeque<Segment<E::File>> {
        &mut self.segments
    }

    /// Current time of the environment's clock.
    pub(crate) fn now_ms(&self) -> i64 {
        self.env.now_ms()
    }

    fn write_segment(&self) -> &Segment<E::File> {
        self.segments
            .back()
            .expect("a log has at least one segment")
    }

    fn write_segment_mut(&mut self) -> &mut Segment<E::File> {
        self.segments
            .back_mut()
            .expect("a log has at least one segment")
    }

    fn check_poisoned(&self) -> Result<(), Poisoned> {
        self.poisoned.map_or(Ok(()), Err)
    }

    /// Stops the log permanently.
    fn poison(&mut self, during: &'static str, kind: io::ErrorKind) -> Poisoned {
        if std::mem::take(&mut self.is_reset_due) {
            self.poisoned = None;
        }
        let poisoned = *self.poisoned.get_or_insert(Poisoned { during, kind });
        tracing::error!(
            end_index = self.end_index(),
            durable_index = self.durable,
            "{poisoned}"
        );
        poisoned
    }

    /// Prepares a change: checks that the log is not stopped, and truncates a partial record.
    async fn begin_change(&mut self) -> Result<(), Poisoned> {
        self.check_poisoned()?;
        if self.unfinished {
            let interrupted = io::ErrorKind::Interrupted.into();
            let undo = self.write_segment_mut().undo(interrupted);
            if let Run::Stuck(error) = Box::pin(undo).await {
                return Err(self.poison("undoing a partial record", error.kind()));
            }
            self.unfinished = false;
        }
        Ok(())
    }

    fn set_durable(&mut self, durable: u64) {
        self.durable = durable;
        self.shared.durable.store(durable, Ordering::Release);
    }

    fn set_start(&mut self, start: u64) {
        self.start = start;
        self.shared.start.store(start, Ordering::Release);
    }

    /// Publishes the segments to readers. Call it after segments were added, removed or replaced.
    fn segments_changed(&mut self) {
        debug_assert!(
            self.segments
                .iter()
                .is_sorted_by(|a, b| a.end() == b.base()),
            "each segment begins where the previous one ends"
        );
        if self.shared.has_readers() {
            self.shared.set(&self.segments);
        }
    }

    /// Counts a change to the write segment's store.
    fn changed(&mut self) {
        self.changes += 1;
        let changes = self.changes;
        self.write_segment_mut().changed_at = changes;
    }
}
