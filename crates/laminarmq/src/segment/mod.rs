//! One segment: a store, its index, and their state in memory.
//!
//! Invariants:
//!
//! ```text
//! store.len() == store_length          except while an append or a truncation runs, or a record is unfinished
//! index.len() == header + entries_written * entry (+ footer)
//! entries.range().start <= entries_written <= count == entries.range().end
//! footer => everything in the store was synced before the footer was written
//! footer == Sealed => neither file is ever changed again
//! ```

mod chunked_append;
mod entries;
mod entry_block;
mod entry_list;
mod fence;
mod index;
mod lenient;
mod read;
mod scan;
mod scratch;
mod search;
mod sparse;
mod survey;
mod view;
mod write;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::checksum::ValueChecksum;
use crate::env::{LogFile, SegmentFiles};
use crate::format::{FILE_HEADER_LENGTH, FileHeader, Footer, IndexEntry, chunk};
use crate::record::SegmentInfo;

pub(crate) use entries::{Bounds, Entries, Place};
pub(crate) use fence::{Fence, Token, Tokens};
pub(crate) use index::IndexCut;
pub(crate) use lenient::Lenient;
pub(crate) use read::{
    Extent, Parsed, Piece, parse_chunk, parse_record, parse_records, record_of, with_value,
};
pub(crate) use scan::{Scan, Step, Window, entry_of, scan, search, step};
pub(crate) use search::{Block, Wanted};
pub(crate) use sparse::stored_entry;
pub(crate) use survey::{SegmentDamage, Survey, Surveyor};
pub(crate) use view::{ReadFile, ReaderFile, View, describe};
pub(crate) use write::Run;

/// Summary of a segment's records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Summary {
    /// `i64::MIN` if there are no records.
    pub(crate) max_timestamp: i64,
    pub(crate) first_key: u64,
    pub(crate) last_key: u64,
    /// Checksum of the last chunk header; the next chunk header contains it.
    pub(crate) last_chunk_crc: u32,
    /// Position of the last chunk's header; 0 if there are no records.
    pub(crate) last_chunk_at: u64,
    /// Number of chunks in addition to one per record. Also 0 for a segment that was opened by its footer, which
    /// does not contain this number.
    pub(crate) extra_chunks: u64,
    /// Number of records without an index entry: all but the first one of each gap.
    pub(crate) skipped: u64,
}

/// Parameters for verifying the chunks of one segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Framing {
    /// Initial value of the checksums of chunk headers.
    pub(crate) seed: u32,
    /// Checksum type of payloads.
    pub(crate) values: ValueChecksum,
    /// Whether the segment may have gaps.
    pub(crate) is_sparse: bool,
}

impl Framing {
    pub(crate) fn new(base_index: u64, values: ValueChecksum) -> Self {
        let seed = chunk::seed(base_index);
        Self {
            seed,
            values,
            is_sparse: false,
        }
    }

    pub(crate) fn of(header: &FileHeader, values: ValueChecksum) -> Self {
        Self {
            is_sparse: header.sparse > 0,
            ..Self::new(header.base_index, values)
        }
    }
}

impl Summary {
    pub(crate) fn empty(header_crc: u32) -> Self {
        Self {
            max_timestamp: i64::MIN,
            first_key: 0,
            last_key: 0,
            last_chunk_crc: header_crc,
            last_chunk_at: 0,
            extra_chunks: 0,
            skipped: 0,
        }
    }

    /// Summarises a segment from the entries of its first and last records, the position and checksum of its last
    /// chunk header, and the number of chunks in addition to one per record.
    pub(crate) fn of(
        first: &IndexEntry,
        last: &IndexEntry,
        last_chunk: (u64, u32),
        extra_chunks: u64,
    ) -> Self {
        Self {
            max_timestamp: last.max_timestamp,
            first_key: first.key,
            last_key: last.key,
            last_chunk_crc: last_chunk.1,
            last_chunk_at: last_chunk.0,
            extra_chunks,
            skipped: 0,
        }
    }

    /// Adds the next record. `last_chunk` is the position and checksum of its last chunk header.
    pub(crate) fn push(&mut self, is_first: bool, entry: &IndexEntry, last_chunk: (u64, u32)) {
        if is_first {
            self.first_key = entry.key;
        }
        self.last_key = entry.key;
        self.max_timestamp = entry.max_timestamp;
        (self.last_chunk_at, self.last_chunk_crc) = last_chunk;
    }
}

/// State of the end of an index file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SegmentEnd {
    /// No footer: entries may be missing.
    Open,
    /// A footer: the log was closed cleanly. The next append removes it.
    Closed,
    /// A permanent footer: another segment follows.
    Sealed,
}

/// A store and its index.
#[derive(Debug)]
pub struct Segment<F> {
    pub(crate) files: SegmentFiles<F>,
    pub(crate) header: FileHeader,
    pub(crate) header_crc: u32,
    pub(crate) framing: Framing,
    /// Number of index entries: one per record or gap.
    pub(crate) count: u64,
    pub(crate) store_length: u64,
    /// From this position on, this process has written the store's bytes, or has compared them with their checksums.
    /// Shared with scrubs of the segment, which the other bytes need most. Reads verify all bytes.
    pub(crate) verified_from: Arc<AtomicU64>,
    pub(crate) summary: Summary,
    /// The entries in memory, shared with concurrent readers.
    pub(crate) entries: Entries,
    pub(crate) entries_written: u64,
    /// CRC-32C of the entries in the index file.
    pub(crate) entries_crc: u32,
    pub(crate) footer: SegmentEnd,
    /// Number of the last change to the store, as [`Log`](crate::Log) counts them.
    pub(crate) changed_at: u64,
    /// Number of failed or partial writes that were removed from the store.
    pub(crate) undone_writes: u64,
    /// Number of writes to the index file, and how many of them are synced.
    pub(crate) index_writes: u64,
    pub(crate) index_synced: u64,
    /// Number of the last lookup that used this segment.
    pub(crate) used_at: AtomicU64,
    /// Number of entries at which the next block is written to the index file.
    next_block_at: u64,
    /// Rewrites of the segment that are in progress.
    pub(crate) fence: Fence,
    /// Set if the files are known to be corrupt. All entries are then in memory, and the files are not written.
    pub(crate) damage: Option<SegmentDamage>,
}

impl<F> Segment<F> {
    /// Creates a segment without records, whose files are empty.
    pub(crate) fn new(files: SegmentFiles<F>, header: FileHeader, values: ValueChecksum) -> Self {
        let (_, header_crc) = header.encode();
        Self {
            verified_from: Arc::default(),
            ..Self::found(files, header, header_crc, values)
        }
    }

    /// As [`Self::new`], for a store that already has a file header with this checksum. It is the checksum of the
    /// stored bytes, which may contain fields that this version does not know.
    pub(crate) fn found(
        files: SegmentFiles<F>,
        header: FileHeader,
        header_crc: u32,
        values: ValueChecksum,
    ) -> Self {
        let bounds = Bounds {
            count: 0,
            store_length: FILE_HEADER_LENGTH as u64,
            summary: Summary::empty(header_crc),
        };
        Self {
            files,
            header,
            header_crc,
            framing: Framing::of(&header, values),
            count: 0,
            store_length: bounds.store_length,
            verified_from: Arc::new(AtomicU64::new(u64::MAX)),
            summary: bounds.summary,
            entries: Entries::new(bounds),
            entries_written: 0,
            entries_crc: 0,
            footer: SegmentEnd::Open,
            changed_at: 0,
            undone_writes: 0,
            index_writes: 0,
            index_synced: 0,
            used_at: AtomicU64::new(0),
            next_block_at: 0,
            fence: Fence::default(),
            damage: None,
        }
    }

    /// Resets the state in memory to an empty segment with another header. The files are not changed.
    pub(crate) fn restart(&mut self, header: FileHeader) {
        let (_, header_crc) = header.encode();
        (self.header, self.header_crc) = (header, header_crc);
        self.framing = Framing::of(&header, self.framing.values);
        self.set_cut(0, FILE_HEADER_LENGTH as u64, Summary::empty(header_crc));
        self.changed_at = 0;
        self.damage = None;
    }

    /// Sets the state from a scan of the store: no entry is in the file. Unless the scan has kept all entries,
    /// none is in memory either, and [`Segment::reindex`] must follow.
    pub(crate) fn set_scanned(&mut self, scan: Scan) {
        self.count = scan.count;
        self.store_length = scan.valid_length;
        self.verified_from.store(0, Ordering::Relaxed);
        self.summary = scan.summary;
        if scan.entries.len() as u64 == scan.count {
            self.entries.restart_with(scan.entries, self.bounds());
        } else {
            self.entries.restart(self.bounds());
        }
        (self.entries_written, self.entries_crc) = (0, 0);
        self.footer = SegmentEnd::Open;
    }

    /// Sets the state from a footer: all entries are in the file.
    pub(crate) fn set_sealed(&mut self, footer: &Footer) {
        self.count = footer.count;
        self.store_length = footer.store_length;
        self.verified_from
            .store(footer.store_length, Ordering::Relaxed);
        self.summary = Summary {
            max_timestamp: footer.max_timestamp,
            first_key: footer.first_key,
            last_key: footer.last_key,
            last_chunk_crc: footer.last_chunk_crc,
            last_chunk_at: footer.last_chunk_at,
            extra_chunks: 0,
            skipped: u64::from(self.header.sparse).saturating_sub(footer.count),
        };
        self.entries.restart(self.bounds());
        self.entries_written = footer.count;
        self.entries_crc = footer.entries_crc;
        self.footer = if footer.is_sealed {
            SegmentEnd::Sealed
        } else {
            SegmentEnd::Closed
        };
        self.block_written();
    }

    /// Sets the state after a truncation to `kept` records, which has shortened the store to that length and
    /// emptied the index.
    pub(crate) fn set_cut(&mut self, kept: u64, store_length: u64, summary: Summary) {
        (self.count, self.store_length, self.summary) = (kept, store_length, summary);
        self.verified_from
            .fetch_min(store_length, Ordering::Relaxed);
        self.entries.truncate(self.bounds());
    }

    fn bounds(&self) -> Bounds {
        Bounds {
            count: self.count,
            store_length: self.store_length,
            summary: self.summary,
        }
    }

    pub(crate) fn has_footer(&self) -> bool {
        self.footer != SegmentEnd::Open
    }

    pub(crate) fn base(&self) -> u64 {
        self.header.base_index
    }

    /// One past the last record.
    pub(crate) fn end(&self) -> u64 {
        self.base() + self.count + self.summary.skipped
    }

    /// Returns the files, which are about to be removed.
    pub(crate) fn into_files(self) -> SegmentFiles<F> {
        // Dropping the rest fences off rewrites before their files are removed too.
        self.files
    }

    pub(crate) fn info(&self, is_write: bool) -> SegmentInfo {
        SegmentInfo {
            base_index: self.base(),
            end_index: self.end(),
            store_bytes: self.store_length,
            created_ms: self.header.created_ms,
            max_timestamp: (self.count > 0).then_some(self.summary.max_timestamp),
            is_write,
            is_compacted: self.count > 0
                && u64::from(self.header.compacted) == self.end() - self.base(),
        }
    }

    /// Read-only view of the current state, for lookups.
    pub(crate) fn view(&self) -> View<'_, F> {
        View {
            base: self.base(),
            framing: self.framing,
            bounds: self.bounds(),
            entries: &self.entries,
            store: &self.files.store,
            index: &self.files.index,
        }
    }
}

impl<F: LogFile> Segment<F> {
    /// Releases preallocated space after the last record, and writes the rest of the index. Returns whether the
    /// store has to be synced for that.
    pub(crate) async fn complete(&mut self) -> std::io::Result<bool> {
        let is_longer = self.give_back().await?;
        self.flush_index().await?;
        Ok(is_longer)
    }

    /// Releases preallocated space after the last record. Returns whether the store has to be synced for that.
    pub(crate) async fn give_back(&mut self) -> std::io::Result<bool> {
        let is_longer = self.has_spare_blocks();
        if is_longer {
            self.files.store.truncate(self.store_length).await?;
        }
        Ok(is_longer)
    }

    /// Whether the store takes space after its last record.
    pub(crate) fn has_spare_blocks(&self) -> bool {
        let store = &self.files.store;
        store.reserved() > self.store_length || store.has_spare_blocks()
    }

    /// Notifies the files that no appends are expected for now.
    pub(crate) fn rest(&mut self) {
        self.files.store.rest();
        self.files.index.rest();
    }
}
