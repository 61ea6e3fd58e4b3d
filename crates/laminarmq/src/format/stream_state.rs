//! The blocks of `stream.end` and `stream.positions`. Each is one sector, and is overwritten in place.
//!
//! ```text
//!  0       8     10            12     16         24         32     40           508   512
//!  | magic | ver | zero               | id       | start    | end  | zero       | crc |    bounds
//!  | magic | ver | name length | zero | sequence | position | zero | name, zero | crc |    position
//! ```
//!
//! `crc` is the CRC-32C of the bytes before it.

use super::{FORMAT_VERSION, FormatError, field, u16_at, u32_at, u64_at};
use crate::checksum;

pub(crate) const END_FILE: &str = "stream.end";
pub(crate) const POSITIONS_FILE: &str = "stream.positions";

pub(crate) const BLOCK_LENGTH: usize = 512;
pub(crate) const PAIR_LENGTH: usize = 2 * BLOCK_LENGTH;
/// Maximum length of a consumer's name in bytes.
pub(crate) const NAME_BYTES_MAX: usize = 255;

const BOUNDS_MAGIC: [u8; 8] = *b"LAMQSEND";
const POSITION_MAGIC: [u8; 8] = *b"LAMQSPOS";
const AT_VERSION: usize = 8;
const AT_NAME_LENGTH: usize = AT_VERSION + 2;
const AT_NUMBERS: usize = 16;
const AT_NAME: usize = AT_NUMBERS + 3 * 8;
const AT_CRC: usize = BLOCK_LENGTH - 4;
const _: () = assert!(AT_NAME + NAME_BYTES_MAX <= AT_CRC);

/// The records of a stream that readers may see.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Bounds {
    /// A random number that distinguishes the stream from an earlier one in the same directory.
    pub(crate) id: u64,
    pub(crate) start: u64,
    /// All records below it are durable, and it is the end of a batch.
    pub(crate) end: u64,
}

impl Bounds {
    pub(crate) fn encode(&self) -> [u8; BLOCK_LENGTH] {
        encode(BOUNDS_MAGIC, [self.id, self.start, self.end], "")
    }

    /// Returns `Ok(None)` if the bytes are corrupt.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Option<Self>, FormatError> {
        Ok(decode(BOUNDS_MAGIC, bytes)?.map(|([id, start, end], _)| Self { id, start, end }))
    }
}

/// One of the two copies of a consumer's position.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Position {
    /// The copy with the higher number is the current one.
    pub(crate) sequence: u64,
    pub(crate) next_index: u64,
    /// Empty if the consumer was removed.
    pub(crate) name: String,
}

impl Position {
    /// The current copy of a pair of blocks. Returns `Ok(None)` if both were written, and neither is valid.
    pub(crate) fn current_of(pair: &[u8]) -> Result<Option<Self>, FormatError> {
        let mut copies = Vec::new();
        for block in pair.chunks(BLOCK_LENGTH) {
            copies.extend(Self::decode(block)?.or_else(|| is_blank(block).then(Self::default)));
        }
        Ok(copies.into_iter().max_by_key(|copy| copy.sequence))
    }

    pub(crate) fn encode(&self) -> [u8; BLOCK_LENGTH] {
        encode(
            POSITION_MAGIC,
            [self.sequence, self.next_index, 0],
            &self.name,
        )
    }

    /// Returns `Ok(None)` if the bytes are corrupt.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Option<Self>, FormatError> {
        Ok(
            decode(POSITION_MAGIC, bytes)?.map(|([sequence, next_index, _], name)| Self {
                sequence,
                next_index,
                name: name.to_owned(),
            }),
        )
    }
}

/// Whether no write has reached these bytes.
pub(crate) fn is_blank(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}

fn encode(magic: [u8; 8], numbers: [u64; 3], name: &str) -> [u8; BLOCK_LENGTH] {
    let mut out = [0; BLOCK_LENGTH];
    out[..AT_VERSION].copy_from_slice(&magic);
    out[AT_VERSION..AT_NAME_LENGTH].copy_from_slice(&FORMAT_VERSION.to_le_bytes());
    out[AT_NAME_LENGTH] = u8::try_from(name.len()).expect("the length of a name is checked");
    out[AT_NUMBERS..AT_NAME].copy_from_slice(numbers.map(u64::to_le_bytes).as_flattened());
    out[AT_NAME..][..name.len()].copy_from_slice(name.as_bytes());
    let crc = checksum::crc32c(&out[..AT_CRC]);
    out[AT_CRC..].copy_from_slice(&crc.to_le_bytes());
    out
}

fn decode(magic: [u8; 8], bytes: &[u8]) -> Result<Option<([u64; 3], &str)>, FormatError> {
    if bytes.len() != BLOCK_LENGTH
        || field(bytes, 0) != magic
        || u32_at(bytes, AT_CRC) != checksum::crc32c(&bytes[..AT_CRC])
    {
        return Ok(None);
    }
    let found = u16_at(bytes, AT_VERSION);
    if found != FORMAT_VERSION {
        return Err(FormatError::Version {
            found,
            supported: FORMAT_VERSION,
        });
    }
    let numbers = [0, 8, 16].map(|offset| u64_at(bytes, AT_NUMBERS + offset));
    let name = str::from_utf8(&bytes[AT_NAME..][..bytes[AT_NAME_LENGTH].into()]);
    Ok(name.ok().map(|name| (numbers, name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_have_their_documented_bytes_and_every_flipped_byte_is_noticed() {
        let bounds = Bounds {
            id: 1,
            start: 2,
            end: 3,
        };
        let position = Position {
            sequence: 4,
            next_index: 5,
            name: "ab".into(),
        };
        assert_eq!(
            &bounds.encode()[..33],
            b"LAMQSEND\x01\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x03"
        );
        assert_eq!(
            &position.encode()[..25],
            b"LAMQSPOS\x01\0\x02\0\0\0\0\0\x04\0\0\0\0\0\0\0\x05"
        );
        assert_eq!(&position.encode()[40..43], b"ab\0");
        assert_eq!(Bounds::decode(&bounds.encode()), Ok(Some(bounds)));
        for at in 0..BLOCK_LENGTH {
            let mut bytes = position.encode();
            bytes[at] ^= 1;
            assert_eq!(Position::decode(&bytes), Ok(None));
        }
        assert_eq!(Position::decode(&position.encode()), Ok(Some(position)));
    }
}
