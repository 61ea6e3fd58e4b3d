//! Records to append, stored records, and information about records and segments.

use bytes::Bytes;

use crate::format::ChunkHeader;

/// A record to append. Use [`Default`] for fields that you do not need.
///
/// ```
/// use laminarmq::Append;
/// let record = Append { value: &[b"hello ", b"world"], ..Append::default() };
/// assert_eq!(record.value_len(), 11);
/// ```
#[derive(Debug, Clone, Copy, Default)]
pub struct Append<'a> {
    /// The caller's term (leader epoch); 0 if there is none.
    pub term: u32,
    /// The caller's kind of entry. The log stores it and can search by it.
    pub kind: u8,
    /// The caller's flags. The log only stores them.
    pub flags: u8,
    /// A number that never decreases from one record to the next, for
    /// [`Log::last_with_key_at_most`](crate::Log::last_with_key_at_most). Use 0 for all records if you do not need
    /// keys.
    pub key: u64,
    /// The record's timestamp in milliseconds; need not increase.
    pub timestamp: i64,
    /// The value, as a list of buffers that are written in order without being copied together first.
    pub value: &'a [&'a [u8]],
}

impl Append<'_> {
    /// Length of the whole value in bytes.
    #[must_use]
    #[inline]
    pub fn value_len(&self) -> u64 {
        self.value.iter().map(|piece| piece.len() as u64).sum()
    }

    /// The caller's fields in a chunk header. Flags, length and checksum are not set yet.
    #[inline]
    pub(crate) fn chunk_header(&self, index: u64, durable: u64, link: u32) -> ChunkHeader {
        ChunkHeader {
            flags: 0,
            kind: self.kind,
            entry_flags: self.flags,
            length: 0,
            behind: ChunkHeader::behind(index, durable),
            index,
            checksum: 0,
            key: self.key,
            timestamp: self.timestamp,
            term: self.term,
            link,
        }
    }
}

/// A record to append, in the caller's own type; see [`Log::append_from`](crate::Log::append_from).
pub trait Appendable {
    /// All but the value, which is ignored.
    fn fields(&self) -> Append<'_>;

    /// The buffers of the value, in order.
    fn pieces(&self) -> impl AsRef<[&[u8]]>;

    /// The first bytes of the value, and the CRC-32C of all others, which the log then need not compute. If it is wrong, a
    /// development build panics, and in any other build each read reports the record as corrupt.
    fn known_checksum(&self) -> Option<(&[u8], u32)> {
        None
    }

    /// Length of the whole value in bytes.
    fn value_bytes(&self) -> u64 {
        let pieces = self.pieces();
        pieces.as_ref().iter().map(|piece| piece.len() as u64).sum()
    }
}

impl Appendable for Append<'_> {
    #[inline]
    fn fields(&self) -> Append<'_> {
        *self
    }

    #[inline]
    fn pieces(&self) -> impl AsRef<[&[u8]]> {
        self.value
    }
}

/// A record that was read, with verified checksums.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// Index of the record in the log.
    pub index: u64,
    /// As appended.
    pub term: u32,
    /// As appended.
    pub kind: u8,
    /// As appended.
    pub flags: u8,
    /// As appended.
    pub key: u64,
    /// As appended, in milliseconds.
    pub timestamp: i64,
    /// The value: a slice of the buffer that all records of the same read share.
    pub value: Bytes,
}

/// The index entry of a record, available without reading its value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EntryInfo {
    /// Index of the record in the log.
    pub index: u64,
    /// Position of the record's first chunk header in its store, in bytes.
    pub position: u64,
    /// Length of the value in bytes, without headers.
    pub length: u64,
    /// Checksum of the value: CRC-32C in the low 32 bits. For a streamed record that is longer than one chunk, the
    /// CRC-32C of its chunks' checksums, each as 8 bytes, little-endian.
    pub checksum: u64,
    /// As appended.
    pub key: u64,
    /// Largest timestamp in this segment up to and including this record, in milliseconds.
    pub max_timestamp: i64,
    /// As appended.
    pub term: u32,
    /// As appended.
    pub kind: u8,
    /// As appended.
    pub flags: u8,
}

/// One segment of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SegmentInfo {
    /// Index of the segment's first record, also part of its file names. The log's start may be after it.
    pub base_index: u64,
    /// One past the segment's last record.
    pub end_index: u64,
    /// Length of the store file in bytes, headers included.
    pub store_bytes: u64,
    /// Creation time of the segment, in milliseconds since the Unix epoch.
    pub created_ms: i64,
    /// Largest timestamp of its records; `None` if there are no records.
    pub max_timestamp: Option<i64>,
    /// Whether it is the write segment (always the last one).
    pub is_write: bool,
    /// Whether a [rewrite](crate::Log::rewrite) has marked the segment as compacted, and it has the same number of records
    /// as then. It can be another one after a truncation of the log's end: truncate only what was never compacted, or do not
    /// rely on it.
    pub is_compacted: bool,
}

/// Consecutive records that cannot be read. See [`Log::damaged_segments`](crate::Log::damaged_segments).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostRecords {
    /// Their indexes.
    pub records: std::ops::Range<u64>,
    /// Their kind, if only their values are lost. Otherwise their entries have the term 0, the kind 0, and the key of the
    /// record before them.
    pub kind: Option<u8>,
}

/// The repairs of [`Log::open`](crate::Log::open). All fields are zero after a clean shutdown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Recovery {
    /// Bytes of partial writes that were truncated at the end of the log, including whole segments.
    pub bytes_cut: u64,
    /// Zero bytes after the last record that were released: either unused preallocated space, or space that the
    /// file system had allocated for an append of which no data reached the disk. Not counted in `bytes_cut`.
    pub zeros_cut: u64,
    /// Segments that were removed because they followed the point of truncation.
    pub segments_dropped: u64,
    /// Index files that were missing, too short, stale or from another log, and were rebuilt from the store.
    pub indexes_rebuilt: u64,
    /// Bytes of stores that recovery read and verified.
    pub bytes_scanned: u64,
    /// Whether the last segment was sealed, or there was none but an empty file. Unless the log is new, segments
    /// were deleted. Only set by [`Log::open_damaged`](crate::Log::open_damaged).
    pub lacks_last_segment: bool,
}

impl Recovery {
    /// Whether the log had been closed cleanly, or is new: nothing was scanned and nothing was changed.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        *self == Self::default()
    }
}
