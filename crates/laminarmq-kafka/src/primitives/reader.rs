//! Decodes protocol values from a frame.
//!
//! `position <= end <= frame length`. A read either consumes all of its bytes or fails. Lengths and counts
//! are compared with the number of remaining bytes before anything is allocated. Payloads are returned as
//! slices that share the frame, and so keep all of it in memory.

use std::mem::size_of;

use bytes::Bytes;

use super::varint::{self, VarintError};

/// Default limit on the memory for array elements of one message, in bytes.
///
/// The encoding of an element can be much smaller than the element in memory (a topic without a name and
/// without partitions takes 3 bytes), so the length of the frame alone is a weak limit.
pub const ELEMENT_BYTES_MAX: usize = 32 << 20;

/// Maximum length of a string in bytes. It follows from the 16-bit length, and also applies to compact
/// lengths.
pub const TEXT_BYTES_MAX: u64 = i16::MAX as u64;

/// The reason why a message cannot be decoded, and the position of the error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{part}.{field} at byte {offset}: {reason}")]
pub struct DecodeError {
    /// The innermost structure that was being decoded.
    pub part: &'static str,
    /// The field in that structure, or a description of the part.
    pub field: &'static str,
    /// Position of the invalid value in the frame, in bytes.
    pub offset: usize,
    /// The reason.
    pub reason: DecodeReason,
}

/// The reason why bytes cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DecodeReason {
    /// A value needs more bytes than remain.
    #[error("{needed} bytes are needed, but only {left} remain")]
    Truncated {
        /// Minimum number of bytes that the value needs.
        needed: u64,
        /// Number of remaining bytes.
        left: usize,
    },
    /// An array declares more elements than fit into the remaining bytes.
    #[error("the array declares {count} elements, but only {left} bytes remain")]
    TooManyElements {
        /// The declared number of elements.
        count: u64,
        /// Number of remaining bytes.
        left: usize,
    },
    /// The elements of the message's arrays need more memory than the budget allows.
    #[error("array elements need more than {limit} bytes of memory")]
    OverBudget {
        /// The limit in bytes.
        limit: usize,
    },
    /// The length is below -1.
    #[error("negative length {0}")]
    NegativeLength(i64),
    /// The string is longer than the protocol allows.
    #[error("the string has {0} bytes, more than the maximum of {max}", max = TEXT_BYTES_MAX)]
    TextTooLong(u64),
    /// Null in a version that does not allow it.
    #[error("null is not allowed here")]
    Null,
    /// The string is not valid UTF-8.
    #[error("not valid UTF-8")]
    NotUtf8,
    /// A variable-length integer exceeds its type.
    #[error("a variable-length integer exceeds its type")]
    VarintTooLarge,
    /// Bytes follow the last field.
    #[error("{0} bytes follow the end of the message")]
    TrailingBytes(usize),
    /// The API key is unknown to this codec.
    #[error("unknown API key {0}")]
    UnknownApi(i16),
    /// The version is not supported by this codec.
    #[error("version {0} is not supported")]
    UnsupportedVersion(i16),
}

impl DecodeError {
    /// Sets the position of the error, unless an inner structure has already set it.
    pub(crate) fn or_at(mut self, part: &'static str, field: &'static str) -> Self {
        if self.part.is_empty() {
            self.part = part;
            self.field = field;
        }
        self
    }
}

/// The size of a message in memory, in units that do not depend on its type.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Extent {
    /// Number of elements in all arrays, at any depth, without `byte_elements`.
    pub elements: usize,
    /// Number of elements that are a single byte, such as the types of acknowledgements.
    pub byte_elements: usize,
    /// Length of all strings, in bytes.
    pub text_bytes: usize,
}

/// A cursor over one frame.
#[derive(Debug, Clone)]
pub struct Reader {
    frame: Bytes,
    position: usize,
    end: usize,
    budget: usize,
    budget_left: usize,
    /// If it is set, arrays and strings are validated and counted here, and decoded as empty ones.
    measured: Option<Extent>,
}

impl Reader {
    /// Reads from the start of `frame`, with a budget of [`ELEMENT_BYTES_MAX`] for array elements.
    #[must_use]
    pub fn new(frame: Bytes) -> Self {
        Self::with_budget(frame, ELEMENT_BYTES_MAX)
    }

    /// Reads from the start of `frame`. The elements of all arrays together may take at most `budget` bytes
    /// of memory. Strings do not count, because they are at most as long as the frame.
    #[must_use]
    pub fn with_budget(frame: Bytes, budget: usize) -> Self {
        Self {
            end: frame.len(),
            frame,
            position: 0,
            budget,
            budget_left: budget,
            measured: None,
        }
    }

    /// Returns the extent of what `decode` would read from this position, without building its arrays and strings.
    pub(crate) fn measure<T>(
        &self,
        decode: impl FnOnce(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Extent, DecodeError> {
        let mut reader = Self {
            measured: Some(Extent::default()),
            ..self.clone()
        };
        decode(&mut reader)?;
        Ok(reader.measured.unwrap_or_default())
    }

    pub(crate) fn is_measuring(&self) -> bool {
        self.measured.is_some()
    }

    /// Number of bytes read so far.
    #[must_use]
    pub fn position(&self) -> usize {
        self.position
    }

    /// Number of remaining bytes.
    #[must_use]
    pub fn remaining(&self) -> usize {
        self.end - self.position
    }

    /// The remaining bytes, as a slice that shares the frame.
    #[must_use]
    pub fn rest(&self) -> Bytes {
        self.frame.slice(self.position..self.end)
    }

    /// Returns an error if there are remaining bytes.
    pub fn finish(&self) -> Result<(), DecodeError> {
        match self.remaining() {
            0 => Ok(()),
            n => Err(self.error(DecodeReason::TrailingBytes(n))),
        }
    }

    pub(crate) fn error(&self, reason: DecodeReason) -> DecodeError {
        DecodeError {
            part: "",
            field: "",
            offset: self.position,
            reason,
        }
    }

    fn ahead(&self) -> &[u8] {
        &self.frame[self.position..self.end]
    }

    fn check(&self, needed: u64) -> Result<usize, DecodeError> {
        let left = self.remaining();
        match usize::try_from(needed) {
            Ok(n) if n <= left => Ok(n),
            _ => Err(self.error(DecodeReason::Truncated { needed, left })),
        }
    }

    /// Reads `N` bytes by value.
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let Some(bytes) = self.ahead().first_chunk::<N>() else {
            return Err(self.error(DecodeReason::Truncated {
                needed: N as u64,
                left: self.remaining(),
            }));
        };
        let bytes = *bytes;
        self.position += N;
        Ok(bytes)
    }

    /// Reads a big-endian 8-bit number.
    pub fn i8(&mut self) -> Result<i8, DecodeError> {
        Ok(i8::from_be_bytes(self.array()?))
    }

    /// Reads a big-endian 16-bit number.
    pub fn i16(&mut self) -> Result<i16, DecodeError> {
        Ok(i16::from_be_bytes(self.array()?))
    }

    /// Reads a big-endian 32-bit number.
    pub fn i32(&mut self) -> Result<i32, DecodeError> {
        Ok(i32::from_be_bytes(self.array()?))
    }

    /// Reads a big-endian 64-bit number.
    pub fn i64(&mut self) -> Result<i64, DecodeError> {
        Ok(i64::from_be_bytes(self.array()?))
    }

    /// Reads an unsigned variable-length number.
    #[inline]
    pub fn uvarint(&mut self) -> Result<u32, DecodeError> {
        // Fast path: most lengths and counts have one byte.
        if let Some(&byte @ ..0x80) = self.ahead().first() {
            self.position += 1;
            return Ok(byte.into());
        }
        self.long_uvarint()
    }

    fn long_uvarint(&mut self) -> Result<u32, DecodeError> {
        match varint::get_u32(self.ahead()) {
            Ok((value, used)) => {
                self.position += used;
                Ok(value)
            }
            Err(VarintError::Truncated) => {
                let left = self.remaining();
                Err(self.error(DecodeReason::Truncated {
                    needed: left as u64 + 1,
                    left,
                }))
            }
            Err(VarintError::TooLarge) => Err(self.error(DecodeReason::VarintTooLarge)),
        }
    }

    /// Reads the length of a string: 16 bits, or a compact length (plus one, as a varint). `None` is null.
    pub(crate) fn string_len(&mut self, compact: bool) -> Result<Option<u64>, DecodeError> {
        let start = self.position;
        if compact {
            let len = self.compact_len()?;
            return match len {
                Some(n) if n > TEXT_BYTES_MAX => {
                    self.position = start;
                    Err(self.error(DecodeReason::TextTooLong(n)))
                }
                len => Ok(len),
            };
        }
        let raw = self.i16()?;
        self.signed_len(start, i64::from(raw))
    }

    /// Reads the length of bytes or of an array: 32 bits, or a compact length (plus one, as a varint).
    /// `None` is null.
    pub(crate) fn long_len(&mut self, compact: bool) -> Result<Option<u64>, DecodeError> {
        if compact {
            return self.compact_len();
        }
        let start = self.position;
        let raw = self.i32()?;
        self.signed_len(start, i64::from(raw))
    }

    fn compact_len(&mut self) -> Result<Option<u64>, DecodeError> {
        Ok(u64::from(self.uvarint()?).checked_sub(1))
    }

    fn signed_len(&mut self, start: usize, raw: i64) -> Result<Option<u64>, DecodeError> {
        if raw == -1 {
            return Ok(None);
        }
        u64::try_from(raw).map(Some).map_err(|_| {
            self.position = start;
            self.error(DecodeReason::NegativeLength(raw))
        })
    }

    /// Returns the next `len` bytes as a slice that shares the frame.
    pub(crate) fn shared(&mut self, len: u64) -> Result<Bytes, DecodeError> {
        let len = self.check(len)?;
        let slice = self.frame.slice(self.position..self.position + len);
        self.position += len;
        Ok(slice)
    }

    /// Reads a string of `len` bytes.
    pub(crate) fn text(&mut self, len: u64) -> Result<String, DecodeError> {
        let len = self.check(len)?;
        if let Some(extent) = &mut self.measured {
            extent.text_bytes += len;
            return self.skip_text(len as u64).map(|()| String::new());
        }
        let text = std::str::from_utf8(&self.ahead()[..len])
            .map_err(|_| self.error(DecodeReason::NotUtf8))?
            .to_owned();
        self.position += len;
        Ok(text)
    }

    /// Validates and skips a string of `len` bytes.
    pub(crate) fn skip_text(&mut self, len: u64) -> Result<(), DecodeError> {
        let len = self.check(len)?;
        std::str::from_utf8(&self.ahead()[..len]).map_err(|_| self.error(DecodeReason::NotUtf8))?;
        self.position += len;
        Ok(())
    }

    /// Returns the capacity to allocate for an array with `count` elements. Fails if the remaining bytes
    /// cannot contain that many elements of at least `element_min` bytes, or if the budget is exceeded.
    pub(crate) fn claim<T>(
        &mut self,
        count: u64,
        element_min: usize,
    ) -> Result<usize, DecodeError> {
        let left = self.remaining();
        let most = left / element_min.max(1);
        let count = match usize::try_from(count) {
            Ok(n) if n <= most => n,
            _ => return Err(self.error(DecodeReason::TooManyElements { count, left })),
        };
        let over = DecodeReason::OverBudget { limit: self.budget };
        self.budget_left = count
            .checked_mul(size_of::<T>())
            .and_then(|bytes| self.budget_left.checked_sub(bytes))
            .ok_or_else(|| self.error(over))?;
        if let Some(extent) = &mut self.measured {
            if size_of::<T>() == 1 {
                extent.byte_elements += count;
            } else {
                extent.elements += count;
            }
        }
        Ok(count)
    }

    /// Reads the tagged fields at the end of a structure. `read` decodes the value of a known tag and
    /// returns true, or returns false to skip it. It sees only the bytes of that value and must consume all
    /// of them.
    pub(crate) fn tagged(
        &mut self,
        read: &mut dyn FnMut(&mut Self, u32) -> Result<bool, DecodeError>,
    ) -> Result<(), DecodeError> {
        // Each iteration consumes at least two bytes or fails, so a wrong count does no harm.
        for _ in 0..self.uvarint()? {
            let tag = self.uvarint()?;
            let size = self.uvarint()?;
            let size = self.check(u64::from(size))?;
            let outer = self.end;
            self.end = self.position + size;
            if read(self, tag)? {
                self.finish()?;
            }
            self.position = self.end;
            self.end = outer;
        }
        Ok(())
    }
}
