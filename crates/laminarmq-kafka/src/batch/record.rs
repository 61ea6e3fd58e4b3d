//! A record inside a batch.
//!
//! ```text
//!   length (varint) | attributes (1 byte, unused) | timestamp delta (varlong) | offset delta (varint)
//!   | key length (varint, -1 = null) | key | value length (varint, -1 = null) | value
//!   | number of headers (varint) | { key length (varint) | key | value length (varint) | value } ...
//! ```
//!
//! `length` is the length of the bytes that follow it, and must match the fields exactly.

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

/// Minimum length of a header in bytes: two length fields.
const HEADER_BYTES_MIN: u64 = 2;

/// Decodes and validates the next record of the input, which has this `index` in the batch.
#[inline]
pub(super) fn scan(
    input: &mut impl Input,
    index: u32,
    fields: &mut impl Fields,
) -> Result<Deltas, BatchError> {
    let mut scan = Scan {
        input,
        index,
        end: u64::MAX,
    };
    let length = scan.i32()?;
    let length = u64::try_from(length).map_err(|_| scan.fault(RecordFault::Length))?;
    scan.end = scan.input.position() + length;

    scan.skip(1)?;
    let timestamp = scan.i64()?;
    let offset = scan.i32()?;
    let key = scan.nullable(RecordFault::Key)?;
    fields.key(key);
    let value = scan.nullable(RecordFault::Value)?;
    fields.value(value);

    let headers = scan.i32()?;
    match u64::try_from(headers) {
        Ok(count) if count <= scan.left() / HEADER_BYTES_MIN => {}
        _ => return Err(scan.fault(RecordFault::HeaderCount)),
    }
    fields.header_count(headers.unsigned_abs());
    for _ in 0..headers {
        let key = scan
            .nullable(RecordFault::HeaderKey)?
            .ok_or(scan.fault(RecordFault::HeaderKey))?;
        let value = scan.nullable(RecordFault::HeaderValue)?;
        fields.header(key, value);
    }
    if scan.input.position() != scan.end {
        return Err(scan.fault(RecordFault::Length));
    }
    Ok(Deltas { offset, timestamp })
}

struct Scan<'i, I> {
    input: &'i mut I,
    index: u32,
    /// End of the record, according to its length field.
    end: u64,
}

impl<I: Input> Scan<'_, I> {
    fn fault(&self, fault: RecordFault) -> BatchError {
        BatchError::Record {
            index: self.index,
            fault,
        }
    }

    /// Number of bytes left in the record, according to its length field.
    #[inline]
    fn left(&self) -> u64 {
        self.end.saturating_sub(self.input.position())
    }

    /// Fast path: nearly all numbers of a record have one byte or two.
    #[inline(always)]
    fn short_number(&mut self) -> Result<Option<i32>, BatchError> {
        let (zigzag, used) = match *self.input.peek()? {
            [low @ ..0x80, ..] => (i32::from(low), 1),
            [low, high @ ..0x80, ..] => (i32::from(low & 0x7f) | i32::from(high) << 7, 2),
            _ => return Ok(None),
        };
        self.input.advance(used);
        Ok(Some((zigzag >> 1) ^ -(zigzag & 1)))
    }

    #[inline(always)]
    fn i32(&mut self) -> Result<i32, BatchError> {
        if let Some(number) = self.short_number()? {
            return Ok(number);
        }
        let read = varint::get_i32(self.input.peek()?);
        self.take(read)
    }

    #[inline(always)]
    fn i64(&mut self) -> Result<i64, BatchError> {
        if let Some(number) = self.short_number()? {
            return Ok(number.into());
        }
        let read = varint::get_i64(self.input.peek()?);
        self.take(read)
    }

    #[inline]
    fn take<T>(&mut self, read: Result<(T, usize), VarintError>) -> Result<T, BatchError> {
        match read {
            Ok((value, used)) => {
                self.input.advance(used);
                Ok(value)
            }
            Err(VarintError::Truncated) => Err(self.fault(RecordFault::Truncated)),
            Err(VarintError::TooLarge) => Err(self.fault(RecordFault::Number)),
        }
    }

    #[inline]
    fn skip(&mut self, bytes: u64) -> Result<(), BatchError> {
        if self.input.skip(bytes)? {
            Ok(())
        } else {
            Err(self.fault(RecordFault::Truncated))
        }
    }

    /// Reads a length, -1 for null, skips that many bytes, and returns their position.
    #[inline(always)]
    fn nullable(&mut self, fault: RecordFault) -> Result<Option<Range<u64>>, BatchError> {
        let length = self.i32()?;
        let Ok(length) = u64::try_from(length) else {
            return if length == -1 {
                Ok(None)
            } else {
                Err(self.fault(fault))
            };
        };
        if length > self.left() {
            return Err(self.fault(fault));
        }
        let start = self.input.position();
        self.skip(length)?;
        Ok(Some(start..start + length))
    }
}
