//! Encodes a frame as a list of buffers.
//!
//! Small values are collected in the writer's own buffer. A shared buffer of at least [`LINK_BYTES_MIN`]
//! bytes is added to the list without being copied. The buffers in order are the frame.

use bytes::{BufMut, Bytes, BytesMut};

use super::varint;

/// Minimum length in bytes at which a shared buffer is referenced instead of copied. Copying a shorter one
/// costs less than an additional buffer.
pub const LINK_BYTES_MIN: usize = 1024;

/// The reason why a message cannot be encoded in a version, and the affected field.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{part}.{field}: {reason}")]
pub struct EncodeError {
    /// The innermost structure that was being encoded.
    pub part: &'static str,
    /// The field in that structure, or a description of the part.
    pub field: &'static str,
    /// The reason.
    pub reason: EncodeReason,
}

/// The reason why a value cannot be encoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EncodeReason {
    /// The version does not have this field, and omitting its value would change the meaning.
    #[error("version {0} does not have this field")]
    NotInVersion(i16),
    /// Null in a version that does not allow it.
    #[error("null is not allowed in version {0}")]
    Null(i16),
    /// The value is longer than its length field can represent.
    #[error("the length {0} exceeds the length field")]
    TooLong(usize),
    /// The version is not supported by this codec.
    #[error("version {0} is not supported")]
    UnsupportedVersion(i16),
    /// The API key in the header does not match the message.
    #[error("the API key in the header does not match the message")]
    WrongApi,
}

impl EncodeError {
    pub(crate) const fn new(reason: EncodeReason) -> Self {
        Self {
            part: "",
            field: "",
            reason,
        }
    }

    /// Sets the position of the error, unless an inner structure has already set it.
    pub(crate) fn or_at(mut self, part: &'static str, field: &'static str) -> Self {
        if self.part.is_empty() {
            self.part = part;
            self.field = field;
        }
        self
    }
}

#[derive(Debug)]
enum Piece {
    Own(BytesMut),
    Shared(Bytes),
}

/// Builds a frame.
#[derive(Debug, Default)]
pub struct Writer {
    pieces: Vec<Piece>,
    tail: BytesMut,
    /// Total length of `pieces` in bytes, without the tail.
    before: usize,
}

impl Writer {
    /// Creates an empty writer.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates a writer that reserves four bytes for the length field of a frame; [`Self::finish_frame`]
    /// sets it.
    #[must_use]
    pub fn frame() -> Self {
        let mut writer = Self::new();
        writer.tail.put_i32(0);
        writer
    }

    /// Number of bytes written so far.
    #[must_use]
    pub fn len(&self) -> usize {
        self.before + self.tail.len()
    }

    /// Whether nothing has been written.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the buffers in order; none of them is empty.
    #[must_use]
    pub fn finish(mut self) -> Vec<Bytes> {
        self.seal_tail();
        self.into_parts()
    }

    /// Returns the buffers of a frame that was started with [`Self::frame`], with its length field set.
    pub fn finish_frame(mut self) -> Result<Vec<Bytes>, EncodeError> {
        self.seal_tail();
        let body = self.before.saturating_sub(4);
        let body = i32::try_from(body)
            .map_err(|_| EncodeError::new(EncodeReason::TooLong(body)).or_at("Frame", "length"))?;
        let Some(Piece::Own(first)) = self.pieces.first_mut() else {
            unreachable!("a frame begins with its length field, in the writer's own buffer");
        };
        first[..4].copy_from_slice(&body.to_be_bytes());
        Ok(self.into_parts())
    }

    fn into_parts(self) -> Vec<Bytes> {
        let part = |piece| match piece {
            Piece::Own(bytes) => bytes.freeze(),
            Piece::Shared(bytes) => bytes,
        };
        self.pieces.into_iter().map(part).collect()
    }

    fn seal_tail(&mut self) {
        if !self.tail.is_empty() {
            self.before += self.tail.len();
            self.pieces.push(Piece::Own(self.tail.split()));
        }
    }

    /// Copies bytes into the frame.
    pub fn put(&mut self, bytes: &[u8]) {
        self.tail.extend_from_slice(bytes);
    }

    /// Adds a shared buffer: references it if it is long, copies it if it is short.
    pub fn link(&mut self, bytes: &Bytes) {
        if bytes.len() < LINK_BYTES_MIN {
            self.put(bytes);
        } else {
            self.seal_tail();
            self.before += bytes.len();
            self.pieces.push(Piece::Shared(bytes.clone()));
        }
    }

    /// Appends what another writer has encoded.
    fn add(&mut self, mut other: Self) {
        other.seal_tail();
        for piece in other.pieces {
            match piece {
                Piece::Own(bytes) => self.put(&bytes),
                Piece::Shared(bytes) => self.link(&bytes),
            }
        }
    }

    /// Writes an 8-bit number.
    pub fn i8(&mut self, value: i8) {
        self.tail.put_i8(value);
    }

    /// Writes a big-endian 16-bit number.
    pub fn i16(&mut self, value: i16) {
        self.tail.put_i16(value);
    }

    /// Writes a big-endian 32-bit number.
    pub fn i32(&mut self, value: i32) {
        self.tail.put_i32(value);
    }

    /// Writes a big-endian 64-bit number.
    pub fn i64(&mut self, value: i64) {
        self.tail.put_i64(value);
    }

    /// Writes an unsigned variable-length number.
    pub fn uvarint(&mut self, value: u32) {
        varint::put_u32(&mut self.tail, value);
    }

    /// Writes the length of a string; `None` is null.
    pub(crate) fn string_len(
        &mut self,
        len: Option<usize>,
        compact: bool,
    ) -> Result<(), EncodeError> {
        // Also in flexible versions: the limit belongs to the type, and other implementations enforce it.
        let short =
            len.map(|n| i16::try_from(n).map_err(|_| EncodeError::new(EncodeReason::TooLong(n))));
        let raw = short.transpose()?.unwrap_or(-1);
        if compact {
            self.compact_len(i32::from(raw));
        } else {
            self.i16(raw);
        }
        Ok(())
    }

    /// Writes the length of bytes or of an array; `None` is null.
    pub(crate) fn long_len(
        &mut self,
        len: Option<usize>,
        compact: bool,
    ) -> Result<(), EncodeError> {
        let long =
            len.map(|n| i32::try_from(n).map_err(|_| EncodeError::new(EncodeReason::TooLong(n))));
        let raw = long.transpose()?.unwrap_or(-1);
        if compact {
            self.compact_len(raw);
        } else {
            self.i32(raw);
        }
        Ok(())
    }

    /// Writes a compact length, which is one more than the length, so that null (-1) becomes 0.
    fn compact_len(&mut self, raw: i32) {
        varint::put_u64(
            &mut self.tail,
            i64::from(raw).wrapping_add(1).cast_unsigned(),
        );
    }

    pub(crate) fn tags(&mut self, tags: Tags) {
        self.uvarint(tags.count);
        self.add(tags.body);
    }
}

/// The tagged fields of one structure, collected in ascending order because they are preceded by their
/// count.
#[derive(Debug, Default)]
pub(crate) struct Tags {
    count: u32,
    last: Option<u32>,
    body: Writer,
}

impl Tags {
    /// Adds the field with this tag; `write` encodes its value.
    pub(crate) fn put(
        &mut self,
        tag: u32,
        write: impl FnOnce(&mut Writer) -> Result<(), EncodeError>,
    ) -> Result<(), EncodeError> {
        assert!(
            self.last < Some(tag),
            "tags are in ascending order within a schema"
        );
        self.last = Some(tag);
        self.count += 1;
        let mut value = Writer::new();
        write(&mut value)?;
        let len = u32::try_from(value.len())
            .map_err(|_| EncodeError::new(EncodeReason::TooLong(value.len())))?;
        self.body.uvarint(tag);
        self.body.uvarint(len);
        self.body.add(value);
        Ok(())
    }
}
