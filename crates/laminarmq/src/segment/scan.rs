//! Scans a store from its start and determines which part is valid.
//!
//! A store ends at the first position without a valid next record: an invalid header, a wrong index, a
//! broken link, or a value whose checksum does not match. The log decides whether that is a partial write,
//! which may be truncated, or corruption, which must not be. The scan collects the evidence: it searches
//! the rest of the store for chunks. Each chunk contains the durable index at the time when it was written,
//! and so proves that those records were durable.
//!
//! The search finds chunks by their seeded header checksum. It tries millions of positions, and each one matches by
//! chance once in 2^32, so a chunk counts only if the store is long enough for its index. A user who knows a segment's base index can
//! store a copy of a valid chunk inside a value. If a crash then tears the header of that record, the log
//! reports corruption instead of truncating it. This never loses or invents a record.

use std::io;

use bytes::Bytes;

use super::read::{Extent, check_chunk};
use super::{Framing, Summary, stored_entry};
use crate::checksum::{self, ValueChecksum};
use crate::env::LogFile;
use crate::format::{CHUNK_HEADER_LENGTH, ChunkHeader, FILE_HEADER_LENGTH, IndexEntry, chunk};
use crate::limits::SCAN_WINDOW_BYTES;

/// Result of a scan.
#[derive(Debug)]
pub(crate) struct Scan {
    /// Number of valid records and gaps.
    pub(crate) count: u64,
    /// The entries of the last ones: all, unless there are more than the scan was to keep.
    pub(crate) entries: Vec<IndexEntry>,
    pub(crate) summary: Summary,
    /// Length of the store in bytes up to the end of the last valid record.
    pub(crate) valid_length: u64,
    /// The reason why the scan stopped, if bytes follow the last valid record.
    pub(crate) stop: Option<&'static str>,
    /// Records below this index were durable, as chunks anywhere in the store prove.
    pub(crate) proven: u64,
    /// Only zeros follow the last record: preallocated and never used.
    pub(crate) is_unused: bool,
}

impl Scan {
    /// The state before the first record of a store whose file header has this checksum, if it has one.
    pub(super) fn new(header_crc: Option<u32>) -> Self {
        Self {
            count: 0,
            entries: Vec::new(),
            summary: Summary::empty(header_crc.unwrap_or_default()),
            valid_length: header_crc.map_or(0, |_| FILE_HEADER_LENGTH as u64),
            stop: header_crc.is_none().then_some("no file header"),
            proven: 0,
            is_unused: false,
        }
    }

    /// The position, the index and the link of the next record.
    pub(super) fn next_place(&self, base: u64) -> (u64, u64, u32) {
        let index = base + self.count + self.summary.skipped;
        (self.valid_length, index, self.summary.last_chunk_crc)
    }

    #[inline]
    pub(super) fn push(&mut self, extent: &Extent, base: u64, framing: Framing) {
        let (position, index, _) = self.next_place(base);
        let entry = entry_of(extent, position, self.summary.max_timestamp);
        let last_chunk = (position + extent.last_at, extent.last_crc);
        self.summary.push(self.count == 0, &entry, last_chunk);
        self.summary.extra_chunks += extent.extra;
        self.summary.skipped += extent.head.end() - index - 1;
        self.count += 1;
        self.entries
            .push(stored_entry(entry, index - base, framing));
        self.proven = self.proven.max(extent.head.durable_index());
        self.valid_length = position + extent.stored;
    }
}

/// A buffered part of a file that moves forward.
#[derive(Debug, Default)]
pub(crate) struct Window {
    start: u64,
    bytes: Bytes,
}

impl Window {
    /// Returns the bytes from `position`: at least `least` of them, or all up to the end of the file.
    pub(crate) async fn at<F: LogFile>(
        &mut self,
        file: &F,
        position: u64,
        least: usize,
    ) -> io::Result<&[u8]> {
        let left = file.len().saturating_sub(position);
        if left == 0 {
            return Ok(&[]);
        }
        let need = left.min(least as u64);
        let end = self.start + self.bytes.len() as u64;
        if position < self.start || position + need > end {
            let length = left.min(SCAN_WINDOW_BYTES as u64);
            let length = usize::try_from(length).map_err(io::Error::other)?;
            self.bytes = file.read_at(position, length).await?;
            self.start = position;
        }
        let from = usize::try_from(position - self.start).map_err(io::Error::other)?;
        Ok(self.bytes.get(from..).unwrap_or_default())
    }

    /// Returns exactly `length` bytes from `position`, from the window if it contains them.
    pub(crate) async fn exactly<F: LogFile>(
        &mut self,
        file: &F,
        position: u64,
        length: usize,
    ) -> io::Result<Bytes> {
        let from = position.checked_sub(self.start);
        let from = from.and_then(|from| usize::try_from(from).ok());
        if let Some(from) = from
            && let Some(end) = from.checked_add(length)
            && end <= self.bytes.len()
        {
            return Ok(self.bytes.slice(from..end));
        }
        file.read_at(position, length).await
    }

    /// Returns exactly `length` bytes from `position`, and moves the window forward.
    pub(crate) async fn forward<F: LogFile>(
        &mut self,
        file: &F,
        position: u64,
        length: usize,
    ) -> io::Result<Bytes> {
        self.at(file, position, length).await?;
        self.exactly(file, position, length).await
    }

    /// Computes the checksum of the `length` payload bytes at `position`.
    async fn checksum<F: LogFile>(
        &mut self,
        file: &F,
        mut position: u64,
        length: u64,
        values: ValueChecksum,
    ) -> io::Result<u64> {
        if values != ValueChecksum::CRC32C {
            let length = usize::try_from(length).map_err(io::Error::other)?;
            return Ok(values.of(&self.forward(file, position, length).await?));
        }
        let end = position + length;
        let mut crc = 0;
        while position < end {
            let bytes = self.at(file, position, 1).await?;
            let take = bytes
                .len()
                .min(usize::try_from(end - position).unwrap_or(usize::MAX));
            if take == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            crc = checksum::crc32c_append(crc, &bytes[..take]);
            position += take as u64;
        }
        Ok(u64::from(crc))
    }
}

/// Result of decoding the next record of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    /// The next record.
    Record(Extent),
    /// The end of the file.
    End,
    /// Not a valid record. Further chunks may exist from `search_from`.
    Stop { why: &'static str, search_from: u64 },
}

/// Decodes the record `index` at `position`, after a chunk with the checksum `link`. Without `values`, the
/// value is not verified.
pub(crate) async fn step<F: LogFile>(
    window: &mut Window,
    store: &F,
    (position, index, link): (u64, u64, u32),
    framing: Framing,
    values: bool,
) -> io::Result<Step> {
    if position >= store.len() {
        return Ok(Step::End);
    }
    let mut extent: Option<Extent> = None;
    loop {
        let stored = extent.map_or(0, |extent| extent.stored);
        let at = position + stored;
        let is_first = extent.is_none();
        let link = extent.map_or(link, |extent| extent.last_crc);
        let left = store.len().saturating_sub(at);
        let bytes = window.at(store, at, CHUNK_HEADER_LENGTH).await?;
        let decoded = ChunkHeader::decode(bytes, framing.seed)
            .filter(|(it, _)| !it.is_gap() || (framing.is_sparse && it.index == index));
        let (header, crc) = match check_chunk(decoded, index, is_first, Some(link), left) {
            Ok(found) => found,
            Err(_) if left == 0 => {
                let why = "the last chunk of the record is missing";
                return Ok(Step::Stop {
                    why,
                    search_from: at,
                });
            }
            Err(why) => {
                return Ok(Step::Stop {
                    why,
                    search_from: at,
                });
            }
        };
        if values {
            let value_at = at + CHUNK_HEADER_LENGTH as u64;
            let length = u64::from(header.length);
            let checksum = window
                .checksum(store, value_at, length, framing.values)
                .await?;
            if checksum != header.checksum {
                return Ok(Step::Stop {
                    why: "the checksum of the value does not match",
                    search_from: at + header.stored_length(),
                });
            }
        }
        let so_far = match extent {
            None => Extent::begin(header, crc),
            Some(mut extent) => {
                extent.push(&header, crc);
                extent
            }
        };
        if so_far.is_whole() {
            return Ok(Step::Record(so_far));
        }
        extent = Some(so_far);
    }
}

/// Scans the store of the segment `base`, whose file header has the checksum `header_crc`. Without a header
/// no record is valid, and the scan only searches for chunks that prove a durable index.
pub(crate) async fn scan<F: LogFile>(
    store: &F,
    base: u64,
    framing: Framing,
    header_crc: Option<u32>,
    entries_max: usize,
) -> io::Result<Scan> {
    let mut found = Scan::new(header_crc);
    let mut window = Window::default();
    let mut search_from = 0;
    if header_crc.is_some() {
        search_from = walk(&mut window, store, &mut found, base, framing, entries_max).await?;
    }
    if found.valid_length < store.len() {
        let behind = search(&mut window, store, search_from, base).await?;
        found.proven = found.proven.max(behind.proven);
        found.is_unused = behind.only_zeros && search_from == found.valid_length;
    }
    Ok(found)
}

/// Adds valid records one by one; returns the position at which the search for further chunks must start.
async fn walk<F: LogFile>(
    window: &mut Window,
    store: &F,
    found: &mut Scan,
    base: u64,
    framing: Framing,
    entries_max: usize,
) -> io::Result<u64> {
    loop {
        let place = found.next_place(base);
        let extent = match step(window, store, place, framing, true).await? {
            Step::Record(extent) => extent,
            Step::End => return Ok(found.valid_length),
            Step::Stop { why, search_from } => {
                found.stop = Some(why);
                return Ok(search_from);
            }
        };
        if found.entries.len() == entries_max {
            found.entries.clear();
        }
        found.push(&extent, base, framing);
    }
}

/// Index entry of the record at `position`. `max_timestamp` is the largest timestamp of the records before
/// it.
pub(crate) fn entry_of(extent: &Extent, position: u64, max_timestamp: i64) -> IndexEntry {
    let header = &extent.head;
    IndexEntry {
        position,
        length: extent.value,
        checksum: extent.checksum,
        key: header.key,
        max_timestamp: max_timestamp.max(header.timestamp),
        term: header.term,
        kind: header.kind,
        flags: header.entry_flags,
    }
}

/// Cheap check that avoids computing a checksum at nearly every position.
fn looks_whole(place: &[u8]) -> bool {
    u16::from_le_bytes([place[4], place[5]]) <= chunk::FIRST | chunk::LAST
}

/// The bytes after the last record of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Behind {
    /// Records below this index were durable, as chunks in these bytes prove.
    pub(crate) proven: u64,
    /// All of them are zero.
    pub(crate) only_zeros: bool,
}

/// Searches for chunks of the segment `base` at every position from `position`.
pub(crate) async fn search<F: LogFile>(
    window: &mut Window,
    store: &F,
    mut position: u64,
    base: u64,
) -> io::Result<Behind> {
    let seed = chunk::seed(base);
    // Each record has at least one header.
    let possible = base..base.saturating_add(store.len() / CHUNK_HEADER_LENGTH as u64);
    let mut behind = Behind {
        proven: 0,
        only_zeros: true,
    };
    loop {
        let bytes = window.at(store, position, CHUNK_HEADER_LENGTH).await?;
        let is_zero = bytes.iter().all(|byte| *byte == 0);
        behind.only_zeros &= is_zero;
        if bytes.len() < CHUNK_HEADER_LENGTH {
            return Ok(behind);
        }
        let mut step = bytes.len() - CHUNK_HEADER_LENGTH + 1;
        let mut skip = 0;
        // A header has non-zero bytes, so it can only begin close to the end of these.
        let places = if is_zero { &[] } else { bytes };
        for (at, place) in places.windows(CHUNK_HEADER_LENGTH).enumerate() {
            let decoded = looks_whole(place)
                .then(|| ChunkHeader::decode(place, seed))
                .flatten()
                .filter(|(header, _)| possible.contains(&header.index));
            if let Some((header, _)) = decoded {
                behind.proven = behind.proven.max(header.durable_index());
                (step, skip) = (at, header.stored_length());
                break;
            }
        }
        position = position.saturating_add(step as u64).saturating_add(skip);
    }
}
