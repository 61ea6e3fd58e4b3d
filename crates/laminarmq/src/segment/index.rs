//! The index file of a segment, written in blocks and with a delay. If there is no space for it, entries stay in
//! memory.

use std::io::{self, IoSlice};

use super::scratch::Scratch;
use super::{Scan, Segment, SegmentEnd, Step, Window, scan, step};
use crate::checksum;
use crate::env::LogFile;
use crate::error::{ReadError, is_out_of_room};
use crate::format::{
    FOOTER_LENGTH, Footer, INDEX_ENTRY_LENGTH, INDEX_HEADER_LENGTH, IndexHeader,
    index_entry_position,
};
use crate::limits::INDEX_BLOCK_BYTES;

/// Number of entries in a block.
const BLOCK_ENTRIES: u64 = (INDEX_BLOCK_BYTES / INDEX_ENTRY_LENGTH) as u64;

/// State of an index file after a truncation.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct IndexCut {
    /// Number of entries.
    written: u64,
    /// CRC-32C of the entries.
    crc: u32,
}

impl<F> Segment<F> {
    /// Schedules the next block after another block's worth of entries.
    pub(super) fn block_written(&mut self) {
        self.next_block_at = self.count + BLOCK_ENTRIES;
    }
}

impl<F: LogFile> Segment<F> {
    fn index_header(&self) -> IndexHeader {
        IndexHeader {
            base_index: self.base(),
            store_header_crc: self.header_crc,
            created_ms: self.header.created_ms,
        }
    }

    /// Truncates the index file to its header. Entries in memory are kept, and all of them will be written again.
    /// If there is no space for the header, it is written with them.
    pub(crate) async fn reset_index(&mut self) -> io::Result<()> {
        self.index_writes += 1;
        self.entries_written = 0;
        self.entries_crc = 0;
        self.footer = SegmentEnd::Open;
        self.next_block_at = BLOCK_ENTRIES;
        self.files.index.truncate(0).await?;
        match self.write_index_header().await {
            Err(error) if is_out_of_room(&error) => Ok(()),
            written => written,
        }
    }

    /// Writes the header if the file does not have a complete one.
    async fn write_index_header(&mut self) -> io::Result<()> {
        if self.files.index.len() >= INDEX_HEADER_LENGTH as u64 {
            return Ok(());
        }
        let header = self.index_header().encode();
        self.files.index.truncate(0).await?;
        self.files.index.append(&mut [IoSlice::new(&header)]).await
    }

    /// Computes the state of the index file after a truncation to the entries below number `kept`. Reads those
    /// entries if the file has more, which may detect corruption. Call it before anything is changed.
    pub(crate) async fn index_cut(&self, kept: u64) -> Result<IndexCut, ReadError> {
        let written = self.entries_written.min(kept);
        let crc = if written < self.entries_written {
            self.crc_of_entries(written).await?
        } else {
            self.entries_crc
        };
        Ok(IndexCut { written, crc })
    }

    /// Removes what a failed write of the footer has left, which may be all of it. Returns whether there was anything.
    pub(crate) async fn remove_failed_footer(&mut self) -> io::Result<bool> {
        let end = index_entry_position(self.count);
        let is_left = self.footer == SegmentEnd::Open && self.files.index.len() > end;
        if is_left {
            self.index_writes += 1;
            self.files.index.truncate(end).await?;
        }
        Ok(is_left)
    }

    /// Truncates the index file and removes the footer. Entries in memory are kept.
    pub(crate) async fn cut_index(&mut self, cut: IndexCut) -> io::Result<()> {
        let IndexCut { written, crc } = cut;
        let position = index_entry_position(written);
        self.index_writes += 1;
        self.footer = SegmentEnd::Open;
        if self.files.index.len() > position {
            self.files.index.truncate(position).await?;
        }
        (self.entries_written, self.entries_crc) = (written, crc);
        self.next_block_at = written + BLOCK_ENTRIES;
        Ok(())
    }

    /// CRC-32C of the first `count` entries in the file.
    async fn crc_of_entries(&self, count: u64) -> Result<u32, ReadError> {
        let mut crc = 0;
        let mut number = 0;
        while number < count {
            let block = BLOCK_ENTRIES.min(count - number);
            let entries = self.view().read_entries(number, block).await?;
            for (entry, index) in entries.iter().zip(self.base() + number..) {
                crc = checksum::crc32c_append(crc, &entry.encode(index));
            }
            number += block;
        }
        Ok(crc)
    }

    /// Whether the index file begins with the header of exactly this store.
    pub(crate) async fn has_index_header(&self) -> io::Result<bool> {
        if self.files.index.len() < INDEX_HEADER_LENGTH as u64 {
            return Ok(false);
        }
        let bytes = self.files.index.read_at(0, INDEX_HEADER_LENGTH).await?;
        Ok(IndexHeader::decode(&bytes) == Some(self.index_header()))
    }

    /// Returns the footer of the index file, if it has one that belongs to this store. If `has_header` is false,
    /// the store has lost its header, and the footer may belong to any store with this base index.
    pub(crate) async fn read_footer(&self, has_header: bool) -> io::Result<Option<Footer>> {
        let length = self.files.index.len();
        let least = (INDEX_HEADER_LENGTH + FOOTER_LENGTH) as u64;
        if length < least {
            return Ok(None);
        }
        let header = self.files.index.read_at(0, INDEX_HEADER_LENGTH).await?;
        let belongs = |header: &IndexHeader| {
            header.base_index == self.base() && (!has_header || *header == self.index_header())
        };
        if !IndexHeader::decode(&header).is_some_and(|header| belongs(&header)) {
            return Ok(None);
        }
        let at = length - FOOTER_LENGTH as u64;
        let footer = Footer::decode(&self.files.index.read_at(at, FOOTER_LENGTH).await?);
        let entries = (length - least) / INDEX_ENTRY_LENGTH as u64;
        let aligned = (length - least).is_multiple_of(INDEX_ENTRY_LENGTH as u64);
        Ok(footer.filter(|footer| aligned && footer.count == entries))
    }

    /// Writes the entries that are not in the file yet, one block at a time. After a failure the file ends with a
    /// complete block, or the next open ignores it.
    pub(crate) async fn flush_index(&mut self) -> io::Result<()> {
        while self.entries_written < self.count {
            // The index never has the entry of a record that the store lacks.
            self.files.store.write_buffer()?;
            self.index_writes += 1;
            self.write_index_header().await?;
            let end = index_entry_position(self.entries_written);
            if self.files.index.len() > end {
                self.footer = SegmentEnd::Open;
                // Also removes a partial write of an earlier attempt.
                self.files.index.truncate(end).await?;
            }
            let block = self.entries_written..self.count.min(self.entries_written + BLOCK_ENTRIES);
            let base = self.header.base_index;
            let mut scratch = Scratch::take();
            let bytes = &mut scratch.bytes;
            self.entries.for_each(block.clone(), |number, entry| {
                let at = bytes.len();
                bytes.extend_from_slice(&[0; INDEX_ENTRY_LENGTH]);
                let place = bytes[at..].first_chunk_mut();
                entry.encode_into(base + number, place.expect("the buffer was just resized"));
            });
            let crc = checksum::crc32c_append(self.entries_crc, bytes);
            self.files.index.append(&mut [IoSlice::new(bytes)]).await?;
            (self.entries_crc, self.entries_written) = (crc, block.end);
            scratch.recycle();
        }
        self.block_written();
        Ok(())
    }

    /// Drops entries from memory that are in the index file, except the newest ones, which are read most.
    pub(crate) fn forget_written(&self) {
        let recent = self.count.saturating_sub(BLOCK_ENTRIES);
        self.entries.forget_below(self.entries_written.min(recent));
    }

    /// Loads all entries into memory.
    pub(crate) async fn load_entries(&self) -> Result<(), ReadError> {
        let missing = self.entries.range().start;
        let mut entries = Vec::new();
        let mut crc = 0;
        // In blocks, so that their encoded bytes do not double the memory that this needs.
        while (entries.len() as u64) < missing {
            let number = entries.len() as u64;
            let count = BLOCK_ENTRIES.min(missing - number);
            entries.append(&mut self.view().read_entries(number, count).await?);
        }
        for (entry, index) in entries.iter().zip(self.base()..) {
            crc = checksum::crc32c_append(crc, &entry.encode(index));
        }
        if self.has_footer() && crc != self.entries_crc && missing == self.count {
            let what = "the checksum of the index does not match its footer;  \
                        close the log and delete the index file, opening rebuilds it";
            let segment = self.base();
            let index = self.base();
            let position = index_entry_position(0);
            return Err(crate::error::Damage {
                segment,
                index,
                position,
                what,
            }
            .into());
        }
        self.entries.prepend(entries);
        Ok(())
    }

    /// Rebuilds all entries in memory from the store, after the index was found corrupt. Returns whether the store
    /// has all of them. The index file of the write segment is rewritten with the next entries.
    pub(crate) async fn rebuild_entries(&mut self) -> io::Result<bool> {
        let scanned = scan(
            &self.files.store,
            self.base(),
            self.framing,
            Some(self.header_crc),
            usize::MAX,
        );
        let scanned = scanned.await?;
        let is_whole =
            scanned.entries.len() as u64 == self.count && scanned.valid_length == self.store_length;
        if !is_whole {
            return Ok(false);
        }
        self.summary = scanned.summary;
        self.entries.restart_with(scanned.entries, self.bounds());
        if self.footer != SegmentEnd::Sealed {
            self.reset_index().await?;
        }
        Ok(true)
    }

    /// Writes the index again from the headers in a valid store. It keeps few entries in memory, unless the disk is full.
    pub(crate) async fn reindex(&mut self) -> io::Result<()> {
        let base = self.base();
        let count = self.count;
        let mut scan = Scan::new(Some(self.header_crc));
        let mut window = Window::default();
        self.set_cut(0, scan.valid_length, scan.summary);
        self.reset_index().await?;
        while scan.count < count {
            let next = step(
                &mut window,
                &self.files.store,
                scan.next_place(base),
                self.framing,
                false,
            );
            let Step::Record(extent) = next.await? else {
                return Err(io::Error::other(
                    "the store has changed since it was verified",
                ));
            };
            scan.push(&extent, base, self.framing);
            if scan.entries.len() as u64 == BLOCK_ENTRIES || scan.count == count {
                self.appended(&scan.entries, scan.valid_length, scan.summary);
                scan.entries.clear();
                if self.flush_index().await.is_ok() {
                    self.forget_written();
                }
            }
        }
        Ok(())
    }

    /// Whether some entries are neither in memory nor in the file, as after the scan of a long store.
    pub(crate) fn lacks_entries(&self) -> bool {
        self.entries.range().start > self.entries_written
    }

    /// Whether enough entries are pending for [`Segment::flush_index_block`]. Always false if the files are in
    /// memory as well.
    #[inline]
    pub(crate) fn is_index_block_due(&self) -> bool {
        !F::IN_MEMORY && self.count >= self.next_block_at
    }

    /// Whether this many more records make an index block due.
    #[inline]
    pub(crate) fn is_index_block_due_after(&self, records: u64) -> bool {
        !F::IN_MEMORY && self.count + records >= self.next_block_at
    }

    /// Writes a block of entries once enough are pending. A failure only costs memory: the next block retries, and
    /// a roll fails if the entries cannot be written. Returns whether a block was written.
    pub(crate) async fn flush_index_block(&mut self) -> bool {
        if !self.is_index_block_due() {
            return false;
        }
        if let Err(error) = self.flush_index().await {
            tracing::warn!(segment = self.base(), %error, "cannot write index entries; retrying with the next block");
            self.block_written();
            return false;
        }
        true
    }

    /// Describes the segment in a footer.
    pub(crate) fn footer_as(&self, end: SegmentEnd) -> Footer {
        Footer {
            is_sealed: end == SegmentEnd::Sealed,
            count: self.count,
            store_length: self.store_length,
            entries_crc: self.entries_crc,
            last_chunk_crc: self.summary.last_chunk_crc,
            max_timestamp: self.summary.max_timestamp,
            first_key: self.summary.first_key,
            last_key: self.summary.last_key,
            last_chunk_at: self.summary.last_chunk_at,
        }
    }

    /// Writes a footer, which marks the segment as complete. Call it only after everything in its store was synced.
    pub(crate) async fn write_footer(&mut self, end_as: SegmentEnd) -> io::Result<()> {
        assert_ne!(end_as, SegmentEnd::Open, "an open segment has no footer");
        self.flush_index().await?;
        self.write_index_header().await?;
        assert_eq!(
            self.entries_written, self.count,
            "a footer follows all entries"
        );
        let end = index_entry_position(self.count);
        self.footer = SegmentEnd::Open;
        if self.files.index.len() > end {
            self.files.index.truncate(end).await?;
        }
        let footer = self.footer_as(end_as);
        self.index_writes += 1;
        self.files
            .index
            .append(&mut [IoSlice::new(&footer.encode())])
            .await?;
        self.footer = end_as;
        Ok(())
    }
}
