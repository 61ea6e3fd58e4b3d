//! Header of a store file. It identifies the file and is checked before the rest.
//!
//! ```text
//!  0        8  10 11 12  14  16        24          32          40         48      56     60     64
//!  | magic  |ver|ck|en|req|opt| base    | created ms | durable   | previous | check | comp | crc |
//! ```
//!
//! - `ck`: checksum of values (1 = CRC-32C, 255 = a different one). `en`: encoding (0 = plain).
//! - `check`: if `ck` is 255, that checksum's value for the nine bytes `123456789`, otherwise 0.
//! - `req`/`opt`: feature flags. A reader rejects unknown required ones and ignores unknown optional ones.
//! - `durable`: the log's durable index when the file was created. Records below it must never be truncated by
//!   recovery.
//! - `previous`: base index of the previous segment, or the file's own base if there is none. It distinguishes a
//!   missing segment from one that lost its unsynced end.
//! - `comp`: if the optional feature `COMPACTED` is set, the number of records that the segment had when it was
//!   compacted, otherwise 0. Records that were appended since, after a truncation, are not compacted. If the required
//!   feature `SPARSE` is set, the number of its records, which never changes.
//! - `crc`: CRC-32C of the 60 bytes before it.

use std::ops::RangeInclusive;

use super::{FORMAT_VERSION, FormatError, field, i64_at, u16_at, u32_at, u64_at};
use crate::checksum::{self, ChecksumKind};

/// Length of the header in bytes.
pub(crate) const FILE_HEADER_LENGTH: usize = 64;

const MAGIC: [u8; 8] = *b"LAMQSTOR";
/// CRC-32C.
pub(crate) const CHECKSUM_CRC32C: u8 = 1;
/// A different one, see `check`.
const CHECKSUM_OTHER: u8 = 255;
/// Values are stored unchanged.
pub(crate) const ENCODING_PLAIN: u8 = 0;
/// Required feature: a chunk can represent several removed records.
const SPARSE: u16 = 1;
/// Required features that this build supports.
const REQUIRED_KNOWN: u16 = SPARSE;
/// Optional feature: the segment was compacted.
const COMPACTED: u16 = 1;

const AT_VERSION: usize = 8;
const AT_CHECKSUM: usize = AT_VERSION + 2;
const AT_ENCODING: usize = AT_CHECKSUM + 1;
const AT_REQUIRED: usize = AT_ENCODING + 1;
const AT_OPTIONAL: usize = AT_REQUIRED + 2;
const AT_BASE: usize = AT_OPTIONAL + 2;
const AT_CREATED: usize = AT_BASE + 8;
const AT_DURABLE: usize = AT_CREATED + 8;
const AT_PREVIOUS: usize = AT_DURABLE + 8;
const AT_CHECK: usize = AT_PREVIOUS + 8;
const AT_COMPACTED: usize = AT_CHECK + 8;
const AT_CRC: usize = FILE_HEADER_LENGTH - 4;
const _: () = assert!(AT_COMPACTED + 4 <= AT_CRC);

/// A decoded file header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FileHeader {
    pub(crate) base_index: u64,
    pub(crate) created_ms: i64,
    pub(crate) durable_index: u64,
    pub(crate) previous_base: u64,
    /// Never [`ChecksumKind::Unknown`].
    pub(crate) checksum: ChecksumKind,
    /// Number of records when the segment was compacted; 0 if it was not.
    pub(crate) compacted: u32,
    /// Number of records of a sparse segment, including removed ones; 0 for other segments.
    pub(crate) sparse: u32,
}

/// Result of decoding the first bytes of a store file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FoundHeader {
    /// A valid header and its checksum, which the first chunk links to.
    Whole(FileHeader, u32),
    /// Never written: the file is shorter, or the bytes are zero.
    Unwritten,
    /// A corrupt header.
    Damaged,
}

impl FileHeader {
    /// The indices that the header of the next segment may have as `previous_base`. A sparse segment may have absorbed the
    /// one that it names.
    pub(crate) fn bases(&self) -> RangeInclusive<u64> {
        self.base_index..=self.base_index + u64::from(self.sparse.saturating_sub(1))
    }

    /// Encodes the header. Also returns the checksum that the first chunk links to.
    pub(crate) fn encode(&self) -> ([u8; FILE_HEADER_LENGTH], u32) {
        let mut out = [0; FILE_HEADER_LENGTH];
        out[..8].copy_from_slice(&MAGIC);
        out[AT_VERSION..AT_CHECKSUM].copy_from_slice(&FORMAT_VERSION.to_le_bytes());
        let (number, check) = match self.checksum {
            ChecksumKind::Crc32c => (CHECKSUM_CRC32C, 0),
            ChecksumKind::Other(check) => (CHECKSUM_OTHER, check),
            ChecksumKind::Unknown(_) => {
                unreachable!("a log is never opened with an unknown checksum")
            }
        };
        out[AT_CHECKSUM] = number;
        out[AT_CHECK..AT_CHECK + 8].copy_from_slice(&check.to_le_bytes());
        out[AT_ENCODING] = ENCODING_PLAIN;
        out[AT_BASE..AT_CREATED].copy_from_slice(&self.base_index.to_le_bytes());
        out[AT_CREATED..AT_DURABLE].copy_from_slice(&self.created_ms.to_le_bytes());
        out[AT_DURABLE..AT_PREVIOUS].copy_from_slice(&self.durable_index.to_le_bytes());
        out[AT_PREVIOUS..AT_CHECK].copy_from_slice(&self.previous_base.to_le_bytes());
        if self.compacted > 0 {
            out[AT_OPTIONAL..AT_BASE].copy_from_slice(&COMPACTED.to_le_bytes());
            out[AT_COMPACTED..AT_CRC].copy_from_slice(&self.compacted.to_le_bytes());
        }
        if self.sparse > 0 {
            out[AT_REQUIRED..AT_OPTIONAL].copy_from_slice(&SPARSE.to_le_bytes());
            out[AT_COMPACTED..AT_CRC].copy_from_slice(&self.sparse.to_le_bytes());
        }
        let crc = checksum::crc32c(&out[..AT_CRC]);
        out[AT_CRC..].copy_from_slice(&crc.to_le_bytes());
        (out, crc)
    }

    /// Decodes the header at the start of a store file. `bytes` may be too short. The values must have the
    /// checksum type `expected`.
    ///
    /// A file of another format version is recognised by its magic number before the other fields are checked,
    /// because their layout may differ.
    pub(crate) fn decode(bytes: &[u8], expected: ChecksumKind) -> Result<FoundHeader, FormatError> {
        if bytes.len() < FILE_HEADER_LENGTH
            || bytes[..FILE_HEADER_LENGTH].iter().all(|byte| *byte == 0)
        {
            return Ok(FoundHeader::Unwritten);
        }
        if field(bytes, 0) != MAGIC {
            return Ok(FoundHeader::Damaged);
        }
        let crc = u32_at(bytes, AT_CRC);
        if crc != checksum::crc32c(&bytes[..AT_CRC]) {
            return Ok(FoundHeader::Damaged);
        }
        let found = u16_at(bytes, AT_VERSION);
        if found != FORMAT_VERSION {
            return Err(FormatError::Version {
                found,
                supported: FORMAT_VERSION,
            });
        }
        let checksum = match bytes[AT_CHECKSUM] {
            CHECKSUM_CRC32C => ChecksumKind::Crc32c,
            CHECKSUM_OTHER => ChecksumKind::Other(u64_at(bytes, AT_CHECK)),
            number => ChecksumKind::Unknown(number),
        };
        if checksum != expected {
            let found = checksum;
            return Err(FormatError::ChecksumType { found, expected });
        }
        let found = bytes[AT_ENCODING];
        if found != ENCODING_PLAIN {
            return Err(FormatError::Encoding {
                found,
                expected: ENCODING_PLAIN,
            });
        }
        let unknown = u16_at(bytes, AT_REQUIRED) & !REQUIRED_KNOWN;
        if unknown != 0 {
            return Err(FormatError::RequiredFlags { unknown });
        }
        let is_compacted = u16_at(bytes, AT_OPTIONAL) & COMPACTED != 0;
        let is_sparse = u16_at(bytes, AT_REQUIRED) & SPARSE != 0;
        let records = u32_at(bytes, AT_COMPACTED);
        let end = u64_at(bytes, AT_BASE).checked_add(records.into());
        if is_sparse && (records == 0 || end.is_none()) {
            return Ok(FoundHeader::Damaged);
        }
        let header = Self {
            base_index: u64_at(bytes, AT_BASE),
            created_ms: i64_at(bytes, AT_CREATED),
            durable_index: u64_at(bytes, AT_DURABLE),
            previous_base: u64_at(bytes, AT_PREVIOUS),
            checksum,
            compacted: if is_compacted { records } else { 0 },
            sparse: if is_sparse { records } else { 0 },
        };
        Ok(FoundHeader::Whole(header, crc))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: FileHeader = FileHeader {
        base_index: 7,
        created_ms: 1_700_000_000_123,
        durable_index: 5,
        previous_base: 3,
        checksum: ChecksumKind::Crc32c,
        compacted: 0,
        sparse: 0,
    };

    fn seal(bytes: &mut [u8; FILE_HEADER_LENGTH]) {
        let crc = checksum::crc32c(&bytes[..AT_CRC]);
        bytes[AT_CRC..].copy_from_slice(&crc.to_le_bytes());
    }

    #[test]
    fn round_trip() {
        let (bytes, crc) = HEADER.encode();
        assert_eq!(
            FileHeader::decode(&bytes, ChecksumKind::Crc32c),
            Ok(FoundHeader::Whole(HEADER, crc))
        );
    }

    #[test]
    fn the_number_of_compacted_records_is_an_optional_field() {
        let compacted = FileHeader {
            compacted: 9,
            ..HEADER
        };
        let (mut bytes, crc) = compacted.encode();
        let found = FileHeader::decode(&bytes, ChecksumKind::Crc32c);
        assert_eq!(found, Ok(FoundHeader::Whole(compacted, crc)));
        // Without the feature, a later version may use the bytes for something else.
        bytes[AT_OPTIONAL] = 0;
        seal(&mut bytes);
        let found = FileHeader::decode(&bytes, ChecksumKind::Crc32c);
        assert!(matches!(found, Ok(FoundHeader::Whole(HEADER, _))));
    }

    #[test]
    fn another_checksum_of_values_is_named() {
        let other = ChecksumKind::Other(0x1234);
        let header = FileHeader {
            checksum: other,
            ..HEADER
        };
        let (bytes, crc) = header.encode();
        let found = FileHeader::decode(&bytes, other);
        assert_eq!(found, Ok(FoundHeader::Whole(header, crc)));
        for expected in [ChecksumKind::Crc32c, ChecksumKind::Other(0x1235)] {
            let found = other;
            let refused = Err(FormatError::ChecksumType { found, expected });
            assert_eq!(FileHeader::decode(&bytes, expected), refused);
        }
    }

    #[test]
    fn every_flipped_bit_is_noticed() {
        let (bytes, _) = HEADER.encode();
        for bit in 0..FILE_HEADER_LENGTH * 8 {
            let mut wrong = bytes;
            wrong[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(
                FileHeader::decode(&wrong, ChecksumKind::Crc32c),
                Ok(FoundHeader::Damaged),
                "bit {bit}"
            );
        }
    }

    #[test]
    fn unwritten_and_corrupt_headers_are_distinguished() {
        let (bytes, _) = HEADER.encode();
        assert_eq!(
            FileHeader::decode(&[], ChecksumKind::Crc32c),
            Ok(FoundHeader::Unwritten)
        );
        assert_eq!(
            FileHeader::decode(&bytes[..63], ChecksumKind::Crc32c),
            Ok(FoundHeader::Unwritten)
        );
        assert_eq!(
            FileHeader::decode(&[0; 100], ChecksumKind::Crc32c),
            Ok(FoundHeader::Unwritten)
        );
        assert_eq!(
            FileHeader::decode(&[1; 64], ChecksumKind::Crc32c),
            Ok(FoundHeader::Damaged)
        );
    }

    #[test]
    fn unsupported_formats_are_named() {
        let (bytes, _) = HEADER.encode();
        let with = |at: usize, value: u8| {
            let mut changed = bytes;
            changed[at] = value;
            seal(&mut changed);
            FileHeader::decode(&changed, ChecksumKind::Crc32c)
        };
        assert_eq!(
            with(AT_VERSION, 9),
            Err(FormatError::Version {
                found: 9,
                supported: FORMAT_VERSION
            })
        );
        assert_eq!(
            with(AT_CHECKSUM, 2),
            Err(FormatError::ChecksumType {
                found: ChecksumKind::Unknown(2),
                expected: ChecksumKind::Crc32c
            })
        );
        assert_eq!(
            with(AT_ENCODING, 3),
            Err(FormatError::Encoding {
                found: 3,
                expected: 0
            })
        );
        assert_eq!(
            with(AT_REQUIRED, 4),
            Err(FormatError::RequiredFlags { unknown: 4 })
        );
        assert!(matches!(with(AT_OPTIONAL, 4), Ok(FoundHeader::Whole(..))));
    }
}
