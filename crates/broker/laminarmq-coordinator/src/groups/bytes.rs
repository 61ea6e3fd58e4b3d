//! Primitives of the command encoding: little-endian numbers, and texts and bytes with a length
//! prefix.
//!
//! ```text
//! text     u16 length, UTF-8          bytes    u32 length, bytes
//! option   u8 0, or u8 1 and the value
//! list     u32 count, elements: each takes a byte at least
//! id       16 bytes
//! ```

use super::decode_error::CommandError;
use bytes::Bytes;
use laminarmq_replica::wire::{Decode, Short};

/// Appends values to a buffer.
#[derive(Debug, Default)]
pub(crate) struct Encoder(pub(super) Vec<u8>);

impl Encoder {
    pub(crate) fn u8(&mut self, value: u8) {
        self.0.push(value);
    }

    pub(super) fn u32(&mut self, value: u32) {
        self.0.extend_from_slice(&value.to_le_bytes());
    }

    pub(super) fn u64(&mut self, value: u64) {
        self.0.extend_from_slice(&value.to_le_bytes());
    }

    pub(super) fn i32(&mut self, value: i32) {
        self.0.extend_from_slice(&value.to_le_bytes());
    }

    pub(super) fn i64(&mut self, value: i64) {
        self.0.extend_from_slice(&value.to_le_bytes());
    }

    pub(crate) fn raw(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    pub(super) fn text(&mut self, text: &str) {
        let length =
            u16::try_from(text.len()).expect("the length of texts is validated in requests");
        self.0.extend_from_slice(&length.to_le_bytes());
        self.raw(text.as_bytes());
    }

    pub(super) fn option(&mut self, text: Option<&str>) {
        self.optional(text, Self::text);
    }

    pub(super) fn optional<T>(&mut self, value: Option<T>, encode: impl FnOnce(&mut Self, T)) {
        self.u8(value.is_some().into());
        if let Some(value) = value {
            encode(self, value);
        }
    }

    pub(super) fn bytes(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.raw(bytes);
    }

    pub(crate) fn list<T>(
        &mut self,
        elements: impl ExactSizeIterator<Item = T>,
        mut element: impl FnMut(&mut Self, T),
    ) {
        self.count(elements.len());
        elements.for_each(|one| element(self, one));
    }

    fn count(&mut self, count: usize) {
        self.u32(u32::try_from(count).expect("a command is far below 4 GiB"));
    }
}

/// Reads values from bytes that may be invalid.
#[derive(Debug)]
pub(crate) struct Decoder<'a>(pub(super) &'a [u8]);

impl From<Short> for CommandError {
    fn from(Short: Short) -> Self {
        Self::Short
    }
}

impl<'a> Decode<'a> for Decoder<'a> {
    type Error = CommandError;

    fn rest(&mut self) -> &mut &'a [u8] {
        &mut self.0
    }
}

impl Decoder<'_> {
    pub(super) fn text(&mut self) -> Result<String, CommandError> {
        String::from_utf8(self.short_bytes()?.to_vec()).map_err(|_| CommandError::Text)
    }

    pub(crate) fn boolean(&mut self) -> Result<bool, CommandError> {
        Ok(self.optional(|_| Ok(()))?.is_some())
    }

    pub(super) fn option(&mut self) -> Result<Option<String>, CommandError> {
        self.optional(Self::text)
    }

    pub(super) fn optional<T>(
        &mut self,
        decode: impl FnOnce(&mut Self) -> Result<T, CommandError>,
    ) -> Result<Option<T>, CommandError> {
        match self.u8()? {
            0 => Ok(None),
            1 => decode(self).map(Some),
            other => Err(CommandError::Option(other)),
        }
    }

    /// Copies the bytes, so that the state does not keep the buffer of the log alive.
    pub(super) fn bytes(&mut self) -> Result<Bytes, CommandError> {
        let length = self.u32()?;
        let length = usize::try_from(length).map_err(|_| CommandError::Short)?;
        Ok(Bytes::copy_from_slice(self.take(length)?))
    }

    pub(super) fn end(&self) -> Result<(), CommandError> {
        if self.0.is_empty() {
            Ok(())
        } else {
            Err(CommandError::Long(self.0.len()))
        }
    }
}
