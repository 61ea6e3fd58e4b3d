//! Writes a damaged segment again, with copies of its lost records from elsewhere.
//!
//! - Intact records are copied from the old store, and verified.
//! - A lost record without a copy stays lost. If its header is known, it is written with an empty value and a checksum that
//!   does not match; otherwise it is left out. The new index then has no footer, so that the next open finds the damage.
//! - A lost record below the start of the log becomes a placeholder, as with [`Rewrite::Remove`](super::Rewrite::Remove).
//! - The new segment does not count as compacted, since the copies may not be.

use std::fmt;
use std::io::{self, IoSlice};
use std::sync::Arc;

use super::{Old, RewriteError, RewrittenSegment, SegmentRewrite};
use crate::env::{LogEnv, LogFile, poll_ready};
use crate::error::ReadError;
use crate::format::{CHUNK_HEADER_LENGTH, ChunkHeader, FileHeader, IndexEntry, chunk};
use crate::limits::REWRITE_SYNC_BYTES;
use crate::log::Log;
use crate::log::lookup::Segments;
use crate::log::new_part::NewPart;
use crate::log::roll::write_headers;
use crate::record::{Append, LostRecords, SegmentInfo};
use crate::segment::{Block, Extent, Lenient, Piece, Segment, Survey, Token, Window};

/// If more placeholders than this are needed, the new segment is sparse.
const PLACEHOLDERS_MAX: u64 = 1 << 20;

/// Lost records that are deleted.
#[derive(Clone, Copy)]
struct Deleted {
    below: u64,
    /// The kind of their placeholders.
    kind: u8,
}

/// A damaged segment that can be repaired on any thread while the log is in use. See [`Log::repair`].
pub struct SegmentRepair<E: LogEnv> {
    rewrite: SegmentRewrite<E>,
    lost: Arc<[LostRecords]>,
    deleted: Deleted,
    key: u64,
}

/// The new files of a [`SegmentRepair`] while they are written. Dropping it removes them.
pub struct RepairWriter<E: LogEnv> {
    old: Old<E>,
    lost: Arc<[LostRecords]>,
    deleted: Deleted,
    output: Output,
    token: Token,
    window: Window,
    block: Block,
}

struct Output {
    segment: Segment<NewPart>,
    survey: Survey,
    /// Checksum of the last chunk header.
    link: u32,
    /// Term of the last chunk.
    term: u32,
    synced: u64,
}

impl<E: LogEnv> fmt::Debug for SegmentRepair<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SegmentRepair").field(self.info()).finish()
    }
}

impl<E: LogEnv> fmt::Debug for RepairWriter<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RepairWriter").field(&self.old.info).finish()
    }
}

impl<E: LogEnv> Log<E> {
    /// Prepares to repair one of the [damaged segments](Log::damaged_segments). Returns `None` if there is no such segment, or
    /// if the storage does not support it. `placeholder` is the kind that lost records below the start of the log get.
    #[must_use]
    pub fn repair(&self, base_index: u64, placeholder: u8) -> Option<SegmentRepair<E>> {
        let number = self
            .segments
            .iter()
            .position(|it| it.base() == base_index)?;
        let segment = &self.segments[number];
        let previous = number.checked_sub(1);
        let damage = segment.damage.as_ref()?;
        let mut rewrite = self.rewrite_of(number)?;
        let records = u32::try_from(segment.end() - base_index).ok()?;
        let header = segment.header;
        let deleted = damage.lost.iter().map(|lost| {
            lost.records
                .end
                .min(self.start)
                .saturating_sub(lost.records.start)
        });
        let next = self.segments.get(number + 1);
        let is_merged = next.is_some_and(|next| next.header.previous_base > base_index);
        let is_sparse = is_merged || damage.has_gaps || deleted.sum::<u64>() > PLACEHOLDERS_MAX;
        rewrite.old.header = FileHeader {
            previous_base: previous.map_or(header.previous_base, |it| self.segments[it].base()),
            compacted: 0,
            sparse: records * u32::from(is_sparse),
            ..header
        };
        Some(SegmentRepair {
            rewrite,
            lost: damage.lost.as_slice().into(),
            deleted: Deleted {
                below: self.start,
                kind: placeholder,
            },
            key: self.key_before(number),
        })
    }
}

impl<E: LogEnv> SegmentRepair<E> {
    /// The segment as it was when this was created.
    #[must_use]
    pub fn info(&self) -> &SegmentInfo {
        self.rewrite.info()
    }

    /// Creates the new files. Blocks.
    ///
    /// # Errors
    ///
    /// See [`RewriteError`].
    pub fn begin(self) -> Result<RepairWriter<E>, RewriteError> {
        let (old, files, token) = self.rewrite.create()?;
        let mut segment = Segment::new(files, old.header, old.values);
        poll_ready(write_headers(&mut segment)).map_err(|source| old.io(source))?;
        Ok(RepairWriter {
            output: Output {
                survey: Survey::new(segment.base(), self.key),
                link: segment.header_crc,
                segment,
                term: 1,
                synced: 0,
            },
            old,
            lost: self.lost,
            deleted: self.deleted,
            token,
            window: Window::default(),
            block: Block::default(),
        })
    }
}

impl<E: LogEnv> RepairWriter<E> {
    /// Copies the records before `index`, and writes this copy of the lost record `index`. Blocks. If its key is below that of
    /// the record before it, it gets that one.
    ///
    /// # Errors
    ///
    /// See [`RewriteError`]. The writer is then of no use.
    ///
    /// # Panics
    ///
    /// If the record is not lost, or a later one was already written.
    pub fn put(&mut self, index: u64, record: &Append<'_>) -> Result<(), RewriteError> {
        assert!(
            self.lost_at(index).is_some() && index >= self.output.survey.end(),
            "only lost records are replaced, in order"
        );
        self.copy_below(index)?;
        let bytes = record.value_len();
        let max = self.old.value_bytes_max;
        let length = u32::try_from(bytes).ok().filter(|_| bytes <= max);
        let header = ChunkHeader {
            flags: chunk::FIRST | chunk::LAST,
            length: length.ok_or(RewriteError::TooLarge { index, bytes, max })?,
            checksum: self.old.values.of_pieces(record.value),
            ..record.chunk_header(index, index, 0)
        };
        let position = self.output.segment.files.store.length;
        let written = self.output.write_chunk(header, record.value);
        let pushed = written.and_then(|(header, crc)| {
            self.output
                .survey
                .push_intact(&Extent::begin(header, crc), position)
        });
        pushed.map_err(|source| self.old.io(source))?;
        self.sync_if_due()
    }

    /// Copies the remaining records and syncs the new files, for [`Log::install`]. Blocks.
    ///
    /// # Errors
    ///
    /// See [`RewriteError`].
    pub fn finish(mut self) -> Result<RewrittenSegment, RewriteError> {
        self.copy_below(self.old.info.end_index)?;
        let Output {
            mut segment,
            survey,
            ..
        } = self.output;
        if !survey.damage.lost.is_empty() {
            return self.old.finish(segment, self.token, Some(survey));
        }
        segment.set_scanned(survey.into_scan(segment.framing));
        self.old.finish(segment, self.token, None)
    }

    fn lost_at(&self, index: u64) -> Option<&LostRecords> {
        let at = self.lost.partition_point(|it| it.records.end <= index);
        self.lost.get(at).filter(|it| it.records.contains(&index))
    }

    fn copy_below(&mut self, end: u64) -> Result<(), RewriteError> {
        while self.output.survey.end() < end {
            let index = self.output.survey.end();
            let view = self.old.segment.view(0);
            let span = poll_ready(view.sparse_span(index, &mut self.block))?;
            match self.lost_at(index) {
                None => self.copy_intact(index, span.entry.position)?,
                Some(_) if index < self.deleted.below => {
                    let end = span.records.end.min(self.deleted.below);
                    let removed = self.output.remove(span.entry.term, self.deleted.kind, end);
                    removed.map_err(|source| self.old.io(source))?;
                }
                Some(lost) => {
                    let is_single = lost.kind.is_some() && span.records == (index..index + 1);
                    let left = self
                        .output
                        .leave_lost(is_single.then_some(span.entry), span.records.end.min(end));
                    left.map_err(|source| self.old.io(source))?;
                }
            }
            self.sync_if_due()?;
        }
        Ok(())
    }

    /// Copies a record or a gap, chunk by chunk.
    fn copy_intact(&mut self, index: u64, mut position: u64) -> Result<(), RewriteError> {
        let view = self.old.segment.view(0);
        let piece = Piece::one(&view, index, position, 0);
        let corrupt = || {
            piece.damaged(
                index,
                piece.position,
                "the record became corrupt during a repair",
            )
        };
        let store = Lenient {
            file: view.store,
            length: view.bounds.store_length,
        };
        let mut read = |position, length| -> Result<_, ReadError> {
            poll_ready(self.window.forward(&store, position, length))
                .map_err(|error| piece.error(error))
        };
        let start = self.output.segment.files.store.length;
        let mut extent = None::<Extent>;
        while !extent.is_some_and(|it| it.is_whole()) {
            let decoded =
                ChunkHeader::decode(&read(position, CHUNK_HEADER_LENGTH)?, view.framing.seed);
            let (header, _) = decoded
                .filter(|(it, _)| it.index == index)
                .ok_or_else(corrupt)?;
            let value = read(
                position + CHUNK_HEADER_LENGTH as u64,
                header.length as usize,
            )?;
            if self.old.values.of(&value) != header.checksum {
                return Err(corrupt().into());
            }
            position += header.stored_length();
            let written = self.output.write_chunk(header, &[&value]);
            let (header, crc) = written.map_err(|source| self.old.io(source))?;
            match &mut extent {
                None => extent = Some(Extent::begin(header, crc)),
                Some(extent) => extent.push(&header, crc),
            }
        }
        let pushed = self
            .output
            .survey
            .push_intact(&extent.expect("it is whole"), start);
        pushed.map_err(|source| self.old.io(source))
    }

    /// Limits the unsynced data, so that other syncs on the disk do not wait long.
    fn sync_if_due(&mut self) -> Result<(), RewriteError> {
        let store = &mut self.output.segment.files.store;
        if store.length - self.output.synced >= REWRITE_SYNC_BYTES {
            self.old.sync_store(store, &self.token)?;
            self.output.synced = store.length;
        }
        Ok(())
    }
}

impl Output {
    /// Links a chunk to the previous one, and writes it. Returns its new header with the checksum.
    fn write_chunk(
        &mut self,
        mut header: ChunkHeader,
        value: &[&[u8]],
    ) -> io::Result<(ChunkHeader, u32)> {
        header.link = self.link;
        header.key = header.key.max(self.survey.last_key());
        if !header.is_gap() {
            // Everything before it is durable.
            header.behind = 0;
        }
        let (bytes, crc) = header.encode(self.segment.framing.seed);
        for piece in [&bytes[..]].iter().chain(value) {
            poll_ready(self.segment.files.store.append(&mut [IoSlice::new(piece)]))?;
        }
        (self.link, self.term) = (crc, header.term);
        Ok((header, crc))
    }

    /// Writes a gap up to `end`, or a placeholder for the next record if the segment is not sparse.
    fn remove(&mut self, term: u32, kind: u8, end: u64) -> io::Result<()> {
        let index = self.survey.end();
        let position = self.segment.files.store.length;
        let record = Append {
            term: term.max(self.term),
            kind,
            timestamp: i64::MIN,
            ..Append::default()
        };
        let mut header = ChunkHeader {
            flags: chunk::FIRST | chunk::LAST,
            length: 0,
            checksum: self.segment.framing.values.of(&[]),
            ..record.chunk_header(index, index, 0)
        };
        if self.segment.framing.is_sparse && end - index > 1 {
            header.flags = chunk::GAP;
            header.behind = u32::try_from(end - index).map_err(io::Error::other)?;
        }
        let (header, crc) = self.write_chunk(header, &[])?;
        self.survey
            .push_intact(&Extent::begin(header, crc), position)
    }

    /// The records up to `end` stay lost. `known` is the entry of a single one.
    fn leave_lost(&mut self, known: Option<IndexEntry>, end: u64) -> io::Result<()> {
        let Some(entry) = known else {
            return self.survey.push_lost(None, end, 0);
        };
        let record = Append {
            term: entry.term,
            kind: entry.kind,
            flags: entry.flags,
            key: entry.key,
            timestamp: entry.max_timestamp,
            value: &[],
        };
        let header = ChunkHeader {
            flags: chunk::FIRST | chunk::LAST,
            length: 0,
            checksum: self.segment.framing.values.of(&[]) ^ 1,
            ..record.chunk_header(end - 1, end - 1, 0)
        };
        self.write_chunk(header, &[])?;
        self.survey
            .push_lost(known, end, CHUNK_HEADER_LENGTH as u64)
    }
}
