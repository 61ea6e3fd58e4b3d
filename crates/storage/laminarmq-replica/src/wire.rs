//! Reads little-endian numbers and lists from untrusted bytes: Raft state, log entries, commands, and messages between nodes.
//!
//! A format implements [`Decode`] to get its own error type, and adds its own fields. [`Cursor`] serves those that need neither.

/// The input ended before the value was complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Short;

/// Bytes that are read from the front.
pub trait Decode<'a>: Sized {
    /// The error of the format.
    type Error: From<Short>;

    /// The bytes that are not read yet.
    fn rest(&mut self) -> &mut &'a [u8];

    /// The number of bytes that are not read yet.
    fn remaining(&mut self) -> usize {
        self.rest().len()
    }

    /// Reads this many bytes.
    fn take(&mut self, length: usize) -> Result<&'a [u8], Self::Error> {
        Ok(self.rest().split_off(..length).ok_or(Short)?)
    }

    /// Reads `N` bytes.
    fn array<const N: usize>(&mut self) -> Result<[u8; N], Self::Error> {
        let (head, rest) = self.rest().split_first_chunk().ok_or(Short)?;
        *self.rest() = rest;
        Ok(*head)
    }

    /// Reads a `u8`.
    fn u8(&mut self) -> Result<u8, Self::Error> {
        self.array().map(u8::from_le_bytes)
    }

    /// Reads a `u16`.
    fn u16(&mut self) -> Result<u16, Self::Error> {
        self.array().map(u16::from_le_bytes)
    }

    /// Reads a `u32`.
    fn u32(&mut self) -> Result<u32, Self::Error> {
        self.array().map(u32::from_le_bytes)
    }

    /// Reads a `u64`.
    fn u64(&mut self) -> Result<u64, Self::Error> {
        self.array().map(u64::from_le_bytes)
    }

    /// Reads an `i32`.
    fn i32(&mut self) -> Result<i32, Self::Error> {
        self.array().map(i32::from_le_bytes)
    }

    /// Reads an `i64`.
    fn i64(&mut self) -> Result<i64, Self::Error> {
        self.array().map(i64::from_le_bytes)
    }

    /// Reads a `u16` length and that many bytes.
    fn short_bytes(&mut self) -> Result<&'a [u8], Self::Error> {
        let length = self.u16()?;
        self.take(length.into())
    }

    /// Reads a `u32` count and that many elements. Each element must take at least one byte: a wrong count then reaches the
    /// end of the input, and the memory of the list stays in proportion to the input.
    fn list<T, C: FromIterator<T>>(
        &mut self,
        mut element: impl FnMut(&mut Self) -> Result<T, Self::Error>,
    ) -> Result<C, Self::Error> {
        let count = self.u32()?;
        (0..count).map(|_| element(self)).collect()
    }
}

/// A decoder whose only error is [`Short`].
#[derive(Debug)]
pub struct Cursor<'a>(&'a [u8]);

impl<'a> Cursor<'a> {
    /// Starts at the first byte.
    #[must_use]
    pub fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    /// Decodes a message that fills `bytes`. `None`: they are too short or too long.
    pub fn whole<T>(
        bytes: &'a [u8],
        read: impl FnOnce(&mut Self) -> Result<T, Short>,
    ) -> Option<T> {
        let mut cursor = Self(bytes);
        read(&mut cursor).ok().filter(|_| cursor.0.is_empty())
    }
}

impl<'a> Decode<'a> for Cursor<'a> {
    type Error = Short;

    #[inline]
    fn rest(&mut self) -> &mut &'a [u8] {
        &mut self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_message_is_decoded() {
        let read = |bytes: &[u8]| Cursor::whole(bytes, |it| it.list::<_, Vec<_>>(Cursor::u16));
        let bytes = [2, 0, 0, 0, 1, 2, 3, 4, 5];
        assert_eq!(read(&bytes[..8]), Some(vec![0x0201, 0x0403]));
        for length in (0..8).chain([9]) {
            assert_eq!(read(&bytes[..length]), None, "{length} bytes");
        }
        assert_eq!(read(&[255; 8]), None);
    }
}
