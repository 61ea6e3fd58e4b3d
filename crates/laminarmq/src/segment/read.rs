//! Decodes the bytes of a store into records and verifies everything.

use std::ops::Range;

use bytes::{Buf, Bytes};

use super::Framing;
use super::view::View;
use crate::checksum;
use crate::error::{Damage, ReadError};
use crate::format::{CHUNK_HEADER_LENGTH, ChunkHeader};
use crate::record::Record;

/// A byte range of one store with consecutive records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Piece {
    /// Base index of the segment.
    pub(crate) segment: u64,
    pub(crate) framing: Framing,
    pub(crate) first_index: u64,
    pub(crate) count: u64,
    pub(crate) position: u64,
    pub(crate) length: u64,
}

impl Piece {
    pub(crate) fn of<R>(view: &View<'_, R>, range: Range<u64>, position: u64, length: u64) -> Self {
        Self {
            segment: view.base,
            framing: view.framing,
            first_index: range.start,
            count: range.end - range.start,
            position,
            length,
        }
    }

    /// The byte range of one record.
    pub(crate) fn one<R>(view: &View<'_, R>, index: u64, position: u64, length: u64) -> Self {
        Self {
            segment: view.base,
            framing: view.framing,
            first_index: index,
            count: 1,
            position,
            length,
        }
    }

    /// Maximum number of records that a read returns: one per gap.
    pub(crate) fn results_max(&self) -> u64 {
        self.count.min(self.length / CHUNK_HEADER_LENGTH as u64)
    }

    /// Number of bytes to read. A range larger than the address space cannot have been planned.
    pub(crate) fn byte_count(&self) -> usize {
        usize::try_from(self.length).unwrap_or(usize::MAX)
    }

    pub(crate) fn damaged(&self, index: u64, position: u64, what: &'static str) -> ReadError {
        ReadError::from(Damage {
            segment: self.segment,
            index,
            position,
            what,
        })
    }

    /// Converts an I/O error of this read. A file that is too short is corrupt.
    pub(crate) fn error(&self, source: std::io::Error) -> ReadError {
        if source.kind() == std::io::ErrorKind::UnexpectedEof {
            let what = "the store file is shorter than its records";
            return self.damaged(self.first_index, self.position, what);
        }
        ReadError::Io {
            segment: self.segment,
            position: self.position,
            source,
        }
    }
}

/// Checks that a chunk header belongs to record `index`, is the first or a later one as expected, and that
/// the chunk fits into `bytes_left`.
#[inline(always)]
pub(crate) fn check_chunk(
    header: Option<(ChunkHeader, u32)>,
    index: u64,
    is_first: bool,
    link: Option<u32>,
    bytes_left: u64,
) -> Result<(ChunkHeader, u32), &'static str> {
    let Some((header, crc)) = header else {
        return Err("no valid chunk header");
    };
    // The last index is never assigned, so that the index after any record is a valid number.
    if (header.index != index && !(header.index..header.end()).contains(&index))
        || index == u64::MAX
    {
        return Err("the chunk belongs to another record");
    }
    if header.is_first() != is_first {
        return Err(if is_first {
            "the first chunk of the record is missing"
        } else {
            "the last chunk of the record is missing"
        });
    }
    if link.is_some_and(|link| link != header.link) {
        return Err("the chunk does not link to the previous one");
    }
    if header.stored_length() > bytes_left {
        return Err("the chunk is longer than the rest of the store");
    }
    Ok((header, crc))
}

/// Summary of the chunk headers of one record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Extent {
    /// The first header, which has the caller's fields.
    pub(crate) head: ChunkHeader,
    /// Length of the value in bytes.
    pub(crate) value: u64,
    /// Length in the store in bytes, headers included.
    pub(crate) stored: u64,
    /// As in the index: the payload checksum of a single chunk, or the CRC-32C of the payload checksums of
    /// several.
    pub(crate) checksum: u64,
    /// Checksum of the last header; the next chunk header contains it.
    pub(crate) last_crc: u32,
    /// Position of the last header, relative to the start of the record.
    pub(crate) last_at: u64,
    /// Number of chunks after the first.
    pub(crate) extra: u64,
    is_whole: bool,
}

impl Extent {
    pub(crate) fn begin(head: ChunkHeader, crc: u32) -> Self {
        Self {
            head,
            value: u64::from(head.length),
            stored: head.stored_length(),
            checksum: head.checksum,
            last_crc: crc,
            last_at: 0,
            extra: 0,
            is_whole: head.is_last(),
        }
    }

    /// Adds the header of the next chunk.
    pub(crate) fn push(&mut self, header: &ChunkHeader, crc: u32) {
        let sum = if self.last_at == 0 {
            checksum::crc32c(&self.checksum.to_le_bytes())
        } else {
            u32::try_from(self.checksum).expect("the checksum of several chunks is a CRC-32C")
        };
        let sum = checksum::crc32c_append(sum, &header.checksum.to_le_bytes());
        self.checksum = u64::from(sum);
        self.last_at = self.stored;
        self.extra += 1;
        self.last_crc = crc;
        self.value += u64::from(header.length);
        self.stored += header.stored_length();
        self.is_whole = header.is_last();
    }

    /// Whether the last chunk of the record has been added.
    pub(crate) fn is_whole(&self) -> bool {
        self.is_whole
    }
}

/// A record decoded from a buffer.
pub(crate) struct Parsed {
    pub(crate) head: ChunkHeader,
    /// Position of the value in the buffer, for a record with a single chunk.
    pub(crate) value: Range<usize>,
    /// The value of a record with several chunks.
    pub(crate) joined: Option<Vec<u8>>,
    /// Start of the next record.
    pub(crate) end: usize,
    pub(crate) last_crc: u32,
}

impl Parsed {
    /// Returns the record. Its value is a slice of `bytes`, unless it has several chunks.
    pub(crate) fn into_record(self, bytes: &Bytes, index: u64) -> Record {
        let value = match self.joined {
            Some(joined) => joined.into(),
            None => bytes.slice(self.value),
        };
        with_value(&self.head, index, value)
    }
}

#[inline]
pub(crate) fn with_value(head: &ChunkHeader, index: u64, value: Bytes) -> Record {
    Record {
        index,
        term: head.term,
        kind: head.kind,
        flags: head.entry_flags,
        key: head.key,
        timestamp: head.timestamp,
        value,
    }
}

/// Returns a record with a single chunk, whose value is at `value` of `bytes`. The buffer was read for this
/// record only, so the record takes it over: a slice would need an allocation for a reference count.
pub(crate) fn record_of(
    head: &ChunkHeader,
    index: u64,
    mut bytes: Bytes,
    value: Range<usize>,
) -> Record {
    bytes.truncate(value.end);
    bytes.advance(value.start);
    with_value(head, index, bytes)
}

/// Verifies the record `index` that begins at `at` of `bytes`, after a chunk with the checksum `link`. An
/// error has the position in `bytes` and the reason.
pub(crate) fn parse_record(
    bytes: &[u8],
    at: usize,
    index: u64,
    link: Option<u32>,
    framing: Framing,
) -> Result<Parsed, (usize, &'static str)> {
    let (head, crc, value) = parse_chunk(bytes, at, index, true, link, framing)?;
    let mut parsed = Parsed {
        head,
        end: value.end,
        value,
        joined: None,
        last_crc: crc,
    };
    if head.is_last() {
        return Ok(parsed);
    }
    let mut joined = bytes[parsed.value.clone()].to_vec();
    loop {
        let link = Some(parsed.last_crc);
        let (header, crc, value) = parse_chunk(bytes, parsed.end, index, false, link, framing)?;
        joined.extend_from_slice(&bytes[value.clone()]);
        (parsed.end, parsed.last_crc) = (value.end, crc);
        if header.is_last() {
            parsed.joined = Some(joined);
            return Ok(parsed);
        }
    }
}

/// Verifies one chunk; returns the position of its payload.
// Always inlined, so that the header stays in registers.
#[inline(always)]
pub(crate) fn parse_chunk(
    bytes: &[u8],
    at: usize,
    index: u64,
    is_first: bool,
    link: Option<u32>,
    framing: Framing,
) -> Result<(ChunkHeader, u32, Range<usize>), (usize, &'static str)> {
    let rest = bytes.get(at..).unwrap_or_default();
    let found = ChunkHeader::decode(rest, framing.seed);
    let (header, crc) =
        check_chunk(found, index, is_first, link, rest.len() as u64).map_err(|what| (at, what))?;
    let start = at + CHUNK_HEADER_LENGTH;
    let length = usize::try_from(header.length).expect("the length is at most that of the buffer");
    let value = start..start + length;
    if framing.values.of(&bytes[value.clone()]) != header.checksum {
        return Err((at, "the checksum of the value does not match"));
    }
    Ok((header, crc, value))
}

/// Decodes the records in `bytes`, the byte range that `piece` describes, and appends them to `out`. Values
/// are slices, except for records with several chunks. Of a gap, only the last record is appended.
pub(crate) fn parse_records(
    piece: &Piece,
    bytes: &Bytes,
    out: &mut Vec<Record>,
) -> Result<(), ReadError> {
    let mut at = 0;
    let mut link = None;
    let mut index = piece.first_index;
    let end = piece.first_index + piece.count;
    while index < end {
        let parsed = parse_record(bytes, at, index, link, piece.framing)
            .map_err(|(at, what)| piece.damaged(index, piece.position + at as u64, what))?;
        (at, link) = (parsed.end, Some(parsed.last_crc));
        index = parsed.head.end().min(end);
        out.push(parsed.into_record(bytes, index - 1));
    }
    Ok(())
}
