//! File formats, version 1. Each submodule has one format: diagram, encoding, decoding, tests.
//!
//! All numbers are little-endian. All checksums are CRC-32C, except those of values if the store's header names
//! another one.

pub(crate) mod chunk;
pub(crate) mod file_header;
pub(crate) mod footer;
pub(crate) mod index_entry;
pub(crate) mod index_header;
pub(crate) mod start_file;
pub(crate) mod stream_state;

pub(crate) use chunk::{CHUNK_HEADER_LENGTH, ChunkHeader};
pub(crate) use file_header::{FILE_HEADER_LENGTH, FileHeader};
pub(crate) use footer::{FOOTER_LENGTH, Footer};
pub(crate) use index_entry::{INDEX_ENTRY_LENGTH, IndexEntry};
pub(crate) use index_header::{INDEX_HEADER_LENGTH, IndexHeader};
pub(crate) use start_file::StartFile;

use crate::checksum::ChecksumKind;

/// Version of the formats in this module. All later versions keep the position of magic number, version and
/// checksum in the headers, so that an older program can report the version that it found.
pub(crate) const FORMAT_VERSION: u16 = 1;

/// Position of entry number `number` in an index file.
pub(crate) fn index_entry_position(number: u64) -> u64 {
    INDEX_HEADER_LENGTH as u64 + number * INDEX_ENTRY_LENGTH as u64
}

/// The reason why this version cannot read a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    /// The file has another format version.
    #[error(
        "the file has format version {found}, this build reads version {supported}; \
         use a build that knows version {found}"
    )]
    Version {
        /// Version of the file.
        found: u16,
        /// The supported version.
        supported: u16,
    },
    /// The checksum type of the values does not match.
    #[error(
        "the file's values have the checksum {found}, this log was opened with {expected}; \
         open it with the checksum that it was written with"
    )]
    ChecksumType {
        /// Checksum type of the file.
        found: ChecksumKind,
        /// Checksum type of the log that opens it.
        expected: ChecksumKind,
    },
    /// The encoding of the records is not supported.
    #[error(
        "the file's encoding is {found}, this build reads {expected} (plain); use a newer build"
    )]
    Encoding {
        /// Encoding of the file.
        found: u8,
        /// The only supported encoding.
        expected: u8,
    },
    /// The file requires a feature that is not supported.
    #[error(
        "the file needs features {unknown:#06x}, which this build does not have; use a newer build"
    )]
    RequiredFlags {
        /// The flags of the unsupported features.
        unknown: u16,
    },
}

/// Copies `N` bytes out of a slice that is long enough.
#[inline]
pub(crate) fn field<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    let mut out = [0; N];
    out.copy_from_slice(&bytes[at..at + N]);
    out
}

#[inline]
pub(crate) fn u16_at(bytes: &[u8], at: usize) -> u16 {
    u16::from_le_bytes(field(bytes, at))
}

#[inline]
pub(crate) fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(field(bytes, at))
}

#[inline]
pub(crate) fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(field(bytes, at))
}

#[inline]
pub(crate) fn i64_at(bytes: &[u8], at: usize) -> i64 {
    i64::from_le_bytes(field(bytes, at))
}
