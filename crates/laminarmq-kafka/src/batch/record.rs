//! A record inside a batch.
//!
//! ```text
//!   length (varint) | attributes (1 byte, unused) | timestamp delta (varlong) | offset delta (varint)
//!   | key length (varint, -1 = null) | key | value length (varint, -1 = null) | value
//!   | number of headers (varint) | { key length (varint) | key | value length (varint) | value } ...
//! ```
//!
//! `length` is the length of the bytes that follow it, and must match the fields exactly.

use std::hint::cold_path;
use std::ops::Range;

use super::error::{BatchError, RecordFault};
use super::input::Input;
use crate::primitives::varint::{self, VarintError};

/// Receives the positions of a record's fields in order. Ranges are relative to the start of the input.
pub(super) trait Fields {
    fn key(&mut self, at: Option<Range<u64>>);
    fn value(&mut self, at: Option<Range<u64>>);
    fn header_count(&mut self, _: u32) {}
    fn header(&mut self, key: Range<u64>, value: Option<Range<u64>>);
}

/// Offset and timestamp of a record, relative to the batch.
pub(super) struct Deltas {
    pub(super) offset: i32,
    pub(super) timestamp: i64,
}

/// The length -1 in its zigzag encoding.
const NULL: u32 = 1;

/// Minimum length of a header in bytes: two length fields.
const HEADER_BYTES_MIN: u64 = 2;

/// Decodes and validates the next record of the input, which has this `index` in the batch.
// Only a loop that contains all of this keeps its position in registers.
#[inline(always)]
pub(super) fn scan(
    input: &mut impl Input,
    index: u32,
    fields: &mut impl Fields,
) -> Result<Deltas, BatchError> {
    let mut scan = Scan {
        input,
        index,
        end: u64::MAX,
        error: None,
    };
    match scan_fields(&mut scan, fields) {
        Ok(deltas) => Ok(deltas),
        Err(Failed) => Err(scan.error.expect("each failure sets it")),
    }
}

#[inline(always)]
fn scan_fields(
    scan: &mut Scan<'_, impl Input>,
    fields: &mut impl Fields,
) -> Result<Deltas, Failed> {
    let length = scan.length(RecordFault::Length)?;
    scan.end = scan.input.position() + u64::from(length);

    scan.skip(1)?;
    let timestamp = varint::unzigzag_i64(scan.zigzag(varint::get_u64)?);
    let offset = varint::unzigzag_i32(scan.zigzag(varint::get_u32)?);
    let key = scan.nullable(RecordFault::Key)?;
    fields.key(key);
    let value = scan.nullable(RecordFault::Value)?;
    fields.value(value);

    let headers = scan.length(RecordFault::HeaderCount)?;
    if headers > 0 && u64::from(headers) > scan.left() / HEADER_BYTES_MIN {
        return Err(scan.fault(RecordFault::HeaderCount));
    }
    fields.header_count(headers);
    for _ in 0..headers {
        let Some(key) = scan.nullable(RecordFault::HeaderKey)? else {
            return Err(scan.fault(RecordFault::HeaderKey));
        };
        let value = scan.nullable(RecordFault::HeaderValue)?;
        fields.header(key, value);
    }
    if scan.input.position() != scan.end {
        return Err(scan.fault(RecordFault::Length));
    }
    Ok(Deltas { offset, timestamp })
}

/// The reason is in [`Scan::error`]. Results that contained it would not fit into registers.
struct Failed;

struct Scan<'i, I> {
    input: &'i mut I,
    index: u32,
    /// End of the record, according to its length field.
    end: u64,
    error: Option<BatchError>,
}

impl<I: Input> Scan<'_, I> {
    #[inline(always)]
    fn fault(&mut self, fault: RecordFault) -> Failed {
        let index = self.index;
        fail(&mut self.error, BatchError::Record { index, fault })
    }

    /// Number of bytes left in the record, according to its length field.
    #[inline]
    fn left(&self) -> u64 {
        self.end.saturating_sub(self.input.position())
    }

    /// Reads a number in its zigzag encoding. `decode` is for one with more than two bytes, which few records have.
    #[inline(always)]
    fn zigzag<T: From<u32>>(
        &mut self,
        decode: impl FnOnce(&[u8]) -> Result<(T, usize), VarintError>,
    ) -> Result<T, Failed> {
        match *self.input.peek().map_err(|it| fail(&mut self.error, it))? {
            [low @ ..0x80, ..] => {
                self.input.advance(1);
                Ok(u32::from(low).into())
            }
            [low, high @ ..0x80, ..] => {
                self.input.advance(2);
                Ok((u32::from(low & 0x7f) | u32::from(high) << 7).into())
            }
            ref bytes => {
                cold_path();
                match decode(bytes) {
                    Ok((zigzag, used)) => {
                        self.input.advance(used);
                        Ok(zigzag)
                    }
                    Err(VarintError::Truncated) => Err(self.fault(RecordFault::Truncated)),
                    Err(VarintError::TooLarge) => Err(self.fault(RecordFault::Number)),
                }
            }
        }
    }

    /// Reads a 32-bit number that must not be negative.
    #[inline(always)]
    fn length(&mut self, fault: RecordFault) -> Result<u32, Failed> {
        let zigzag = self.zigzag(varint::get_u32)?;
        self.length_of(zigzag, fault)
    }

    #[inline(always)]
    fn length_of(&mut self, zigzag: u32, fault: RecordFault) -> Result<u32, Failed> {
        if zigzag & 1 == 1 {
            return Err(self.fault(fault));
        }
        Ok(zigzag >> 1)
    }

    #[inline(always)]
    fn skip(&mut self, bytes: u64) -> Result<(), Failed> {
        if self
            .input
            .skip(bytes)
            .map_err(|it| fail(&mut self.error, it))?
        {
            Ok(())
        } else {
            Err(self.fault(RecordFault::Truncated))
        }
    }

    /// Reads a length, -1 for null, skips that many bytes, and returns their position.
    #[inline(always)]
    fn nullable(&mut self, fault: RecordFault) -> Result<Option<Range<u64>>, Failed> {
        let zigzag = self.zigzag(varint::get_u32)?;
        if zigzag == NULL {
            return Ok(None);
        }
        let length = u64::from(self.length_of(zigzag, fault)?);
        if length > self.left() {
            return Err(self.fault(fault));
        }
        let start = self.input.position();
        self.skip(length)?;
        Ok(Some(start..start + length))
    }
}

#[inline(always)]
fn fail(reason: &mut Option<BatchError>, error: BatchError) -> Failed {
    cold_path();
    *reason = Some(error);
    Failed
}
