//! The bytes of the journal; see `docs/formats/journal.md`.

use std::hash::Hasher;

use laminarmq::{Crc32cHasher, LogEnv, SyncTicket, TailPosition};

use crate::GroupId;
use crate::wire::{Cursor, Decode, Short};

/// Headers and frames begin at multiples of this, so that no write changes a sector of an earlier one.
pub(super) const SECTOR: usize = 512;
pub(super) const FRAME_HEADER_BYTES: usize = 16;
/// Maximum size of a frame, and so of the writer's buffer.
pub(super) const FRAME_BYTES_MAX: usize = 2 << 20;
/// Size of a copy without its name and its bytes.
pub(super) const COPY_HEADER_BYTES: usize = 43;
pub(super) const REVOCATION_BYTES: usize = 9;
pub(super) const VERSION: u32 = 1;

const MAGIC: &[u8; 8] = b"LMQ-JRNL";
const HEADER_FIELDS_BYTES: usize = 36;
const COPY: u8 = 1;
const REVOCATION: u8 = 2;

/// The first sector of a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    /// Counts the parts of one process, from 1.
    pub(super) generation: u64,
    /// Random. It distinguishes frames from what the file had before, which includes the values of records.
    pub(super) salt: u64,
    /// The end of the part before this one; 0 if that had been released.
    pub(super) previous_end: u64,
}

pub(super) enum BadHeader {
    Version(u32),
    Corrupt,
}

impl From<Short> for BadHeader {
    fn from(Short: Short) -> Self {
        Self::Corrupt
    }
}

impl Header {
    pub(super) const RELEASED: Self = Self {
        generation: 0,
        salt: 0,
        previous_end: 0,
    };

    pub(super) fn encode(self) -> Vec<u8> {
        let mut out = [&MAGIC[..], &VERSION.to_le_bytes()].concat();
        for field in [self.generation, self.salt, self.previous_end] {
            out.extend(field.to_le_bytes());
        }
        out.extend(crc32c::crc32c(&out).to_le_bytes());
        out.resize(SECTOR, 0);
        out
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, BadHeader> {
        let mut cursor = Cursor::new(bytes);
        let magic = cursor.array()?;
        let version = cursor.u32()?;
        let header = Self {
            generation: cursor.u64()?,
            salt: cursor.u64()?,
            previous_end: cursor.u64()?,
        };
        if magic != *MAGIC || cursor.u32()? != crc32c::crc32c(&bytes[..HEADER_FIELDS_BYTES]) {
            return Err(BadHeader::Corrupt);
        }
        if version != VERSION {
            return Err(BadHeader::Version(version));
        }
        Ok(header)
    }
}

/// The first bytes of the frame with these records at this position.
pub(super) fn frame_header(salt: u64, position: u64, records: &[u8]) -> [u8; FRAME_HEADER_BYTES] {
    let mut crc = Crc32cHasher::default();
    crc.write(&position.to_le_bytes());
    crc.write(records);
    (u128::from(salt) | (records.len() as u128) << 64 | u128::from(crc.finish()) << 96)
        .to_le_bytes()
}

/// The length of the records, if these bytes may begin a frame.
pub(super) fn records_length(salt: u64, header: &[u8]) -> Option<usize> {
    let mut cursor = Cursor::new(header);
    let found = cursor.u64().ok()?;
    let length = cursor.u32().ok()? as usize;
    (found == salt && (1..=FRAME_BYTES_MAX).contains(&length)).then_some(length)
}

/// Appends a [`Record::Copy`] with the tail of a ticket. Returns false, without a change, if that cannot be read.
pub(super) fn put_copy<E: LogEnv>(
    out: &mut Vec<u8>,
    group: GroupId,
    name: &str,
    ticket: &SyncTicket<E>,
) -> bool {
    let Some((at, length)) = ticket.tail_position().zip(ticket.tail_bytes()) else {
        return false;
    };
    let before = out.len();
    out.push(COPY);
    for field in [group.get(), at.segment, at.position, at.previous_at] {
        out.extend_from_slice(&field.to_le_bytes());
    }
    out.extend_from_slice(&at.previous_crc.to_le_bytes());
    let name_length = u16::try_from(name.len()).expect("the name of a directory");
    out.extend_from_slice(&name_length.to_le_bytes());
    out.extend_from_slice(name.as_bytes());
    let length = u32::try_from(length).expect("it fits into a frame");
    out.extend_from_slice(&length.to_le_bytes());
    let is_read = ticket.read_tail_into(out);
    if !is_read {
        out.truncate(before);
    }
    is_read
}

/// Appends a [`Record::Revocation`].
pub(super) fn put_revocation(out: &mut Vec<u8>, group: GroupId) {
    out.push(REVOCATION);
    out.extend_from_slice(&group.get().to_le_bytes());
}

pub(super) enum Record<'a> {
    Copy {
        group: GroupId,
        name: &'a str,
        at: TailPosition,
        bytes: &'a [u8],
    },
    /// The earlier copies of this group are void.
    Revocation(GroupId),
}

impl<'a> Record<'a> {
    pub(super) fn decode(cursor: &mut Cursor<'a>) -> Result<Self, Short> {
        let kind = cursor.u8()?;
        let group = GroupId(cursor.u64()?);
        match kind {
            COPY => Ok(Self::Copy {
                group,
                at: TailPosition {
                    segment: cursor.u64()?,
                    position: cursor.u64()?,
                    previous_at: cursor.u64()?,
                    previous_crc: cursor.u32()?,
                },
                name: str::from_utf8(cursor.short_bytes()?).map_err(|_| Short)?,
                bytes: cursor
                    .u32()
                    .and_then(|length| cursor.take(length as usize))?,
            }),
            REVOCATION => Ok(Self::Revocation(group)),
            _ => Err(Short),
        }
    }
}
