//! Input of the record decoder: a slice, or a decompressor with a small fixed buffer.
//!
//! The record decoder is written once, over this trait, so that validation and iteration always agree,
//! and so that scanning compressed records needs memory only for the buffer and not for all records.

use super::compression::Decompressor;
use super::error::BatchError;
use crate::primitives::varint::U64_BYTES_MAX;

/// Bytes that are read sequentially.
pub(super) trait Input {
    /// Number of bytes consumed so far.
    fn position(&self) -> u64;

    /// Returns the next bytes: enough for any variable-length integer unless the input ends before; empty
    /// at the end.
    fn peek(&mut self) -> Result<&[u8], BatchError>;

    /// Consumes bytes that `peek` returned.
    fn advance(&mut self, bytes: usize);

    /// Consumes any number of bytes; returns false if the input ends before.
    fn skip(&mut self, bytes: u64) -> Result<bool, BatchError>;
}

/// An input that is completely in memory.
pub(super) struct SliceInput<'a> {
    unread: &'a [u8],
    /// Of the whole input.
    length: usize,
}

impl<'a> SliceInput<'a> {
    /// Starts at byte `at` of `data`, which is at most its length.
    #[inline]
    pub(super) fn new(data: &'a [u8], at: usize) -> Self {
        Self {
            unread: &data[at..],
            length: data.len(),
        }
    }
}

impl Input for SliceInput<'_> {
    #[inline(always)]
    fn position(&self) -> u64 {
        (self.length - self.unread.len()) as u64
    }

    #[inline(always)]
    fn peek(&mut self) -> Result<&[u8], BatchError> {
        Ok(self.unread)
    }

    #[inline(always)]
    fn advance(&mut self, bytes: usize) {
        self.unread = &self.unread[bytes..];
    }

    #[inline(always)]
    fn skip(&mut self, bytes: u64) -> Result<bool, BatchError> {
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        Ok(self.unread.split_off(..bytes).is_some())
    }
}

const BUFFER_BYTES: usize = 8 * 1024;
const _: () = assert!(BUFFER_BYTES >= 2 * U64_BYTES_MAX);

/// The output of a decompressor, through a fixed buffer.
pub(super) struct StreamInput<'a> {
    source: Decompressor<'a>,
    buffer: [u8; BUFFER_BYTES],
    /// Start of the unread part of the buffer.
    start: usize,
    end: usize,
    consumed: u64,
    ended: bool,
}

impl<'a> StreamInput<'a> {
    pub(super) fn new(source: Decompressor<'a>) -> Self {
        Self {
            source,
            buffer: [0; BUFFER_BYTES],
            start: 0,
            end: 0,
            consumed: 0,
            ended: false,
        }
    }

    /// Reads once into the free space at the end of the buffer.
    fn fill(&mut self) -> Result<(), BatchError> {
        let read = self.source.read(&mut self.buffer[self.end..])?;
        self.ended = read == 0;
        self.end += read;
        Ok(())
    }
}

impl Input for StreamInput<'_> {
    fn position(&self) -> u64 {
        self.consumed
    }

    fn peek(&mut self) -> Result<&[u8], BatchError> {
        if self.end - self.start < U64_BYTES_MAX && !self.ended {
            self.buffer.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            self.start = 0;
            while self.end < U64_BYTES_MAX && !self.ended {
                self.fill()?;
            }
        }
        Ok(&self.buffer[self.start..self.end])
    }

    fn advance(&mut self, bytes: usize) {
        self.start += bytes;
        self.consumed += bytes as u64;
        debug_assert!(self.start <= self.end);
    }

    fn skip(&mut self, bytes: u64) -> Result<bool, BatchError> {
        let mut left = bytes;
        loop {
            let buffered = self.end - self.start;
            let step = usize::try_from(left).map_or(buffered, |left| left.min(buffered));
            self.advance(step);
            left -= step as u64;
            if left == 0 {
                return Ok(true);
            }
            if self.ended {
                return Ok(false);
            }
            self.start = 0;
            self.end = 0;
            self.fill()?;
        }
    }
}
