//! Reads values from the front of a shared buffer of untrusted bytes.

use bytes::Bytes;

use super::CodecError;
use crate::wire::{Cursor, Decode, Short};
use crate::{LogIndex, LogPoint, Membership, MembershipError, Term};

pub(super) struct Input<'a> {
    buffer: &'a Bytes,
    rest: &'a [u8],
}

impl From<Short> for CodecError {
    fn from(Short: Short) -> Self {
        Self::Short
    }
}

impl<'a> Decode<'a> for Input<'a> {
    type Error = CodecError;

    fn rest(&mut self) -> &mut &'a [u8] {
        &mut self.rest
    }
}

impl<'a> Input<'a> {
    pub(super) fn new(buffer: &'a Bytes) -> Self {
        Self {
            buffer,
            rest: buffer,
        }
    }

    /// One byte, which must be 0 or 1.
    pub(super) fn bool(&mut self, what: &'static str) -> Result<bool, CodecError> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            value => Err(CodecError::Unknown { what, value }),
        }
    }

    /// The next `count` bytes, without copying them.
    pub(super) fn slice(&mut self, count: u32) -> Result<Bytes, CodecError> {
        Ok(self.buffer.slice_ref(self.take(count as usize)?))
    }

    pub(super) fn term(&mut self) -> Result<Term, CodecError> {
        self.u32().map(Term)
    }

    pub(super) fn index(&mut self) -> Result<LogIndex, CodecError> {
        self.u64().map(LogIndex)
    }

    pub(super) fn point(&mut self) -> Result<LogPoint, CodecError> {
        Ok(LogPoint {
            index: self.index()?,
            term: self.term()?,
        })
    }

    /// Decodes and checks a membership.
    pub(super) fn members(&mut self) -> Result<Membership, CodecError> {
        let mut cursor = Cursor::new(self.rest);
        let members = Membership::decode(&mut cursor).map_err(|error| match error {
            MembershipError::Short => CodecError::Short,
            other => CodecError::Members(other),
        })?;
        self.rest = cursor.rest();
        Ok(members)
    }

    /// A varint: seven bits per byte, lowest first; the top bit is set if more bytes follow.
    pub(super) fn varint(&mut self) -> Result<u64, CodecError> {
        let mut value = 0u64;
        for shift in (0..u64::BITS).step_by(7) {
            let byte = self.u8()?;
            let bits = u64::from(byte & 0x7f);
            // The tenth byte can hold only one bit.
            if bits > u64::MAX >> shift {
                return Err(CodecError::Number);
            }
            value |= bits << shift;
            if byte & 0x80 == 0 {
                // A last byte of zero is invalid, since there is a shorter encoding.
                return if byte == 0 && shift > 0 {
                    Err(CodecError::Number)
                } else {
                    Ok(value)
                };
            }
        }
        Err(CodecError::Number)
    }
}
