//! Generates codecs from message schemas.
//!
//! A message is defined once, in `messages/<api>.rs`, as a list of fields with the versions that have them.
//! The API table in [`crate::api`] defines the existing versions and the first flexible one. [`Wire`]
//! encodes and decodes a value in a [`Layout`]. The macro `schema!` implements it for structures; no other
//! code depends on versions.

mod macros;
mod wire;

pub(crate) use macros::{nullable_struct, schema};
pub(crate) use wire::{read_nullable, write_nullable};

use std::fmt::Debug;

use bytes::Bytes;

use crate::primitives::reader::{DecodeError, DecodeReason, Reader};
use crate::primitives::writer::{EncodeError, EncodeReason, Writer};
use crate::{ApiKey, ErrorCode};

/// Properties that determine the wire format of a value, in addition to its type.
#[derive(Debug, Clone, Copy)]
pub struct Layout {
    /// The message's version.
    pub version: i16,
    /// Whether lengths are compact and structures end with tagged fields.
    pub flexible: bool,
    /// Whether the current field may be null.
    pub nullable: bool,
}

impl Layout {
    pub(crate) const fn nullable(self, nullable: bool) -> Self {
        Self { nullable, ..self }
    }
}

/// A value in a message.
pub trait Wire: Sized {
    /// Minimum length of an encoded value in bytes, to validate the count of an array.
    fn min_len(layout: Layout) -> usize;
    /// Decodes a value.
    fn read(r: &mut Reader, layout: Layout) -> Result<Self, DecodeError>;
    /// Encodes the value.
    fn write(&self, w: &mut Writer, layout: Layout) -> Result<(), EncodeError>;
    /// Calls `found` with every error code in the value, including [`ErrorCode::NONE`].
    fn error_codes(&self, found: &mut dyn FnMut(ErrorCode)) {
        // Most types have none.
        let _ = found;
    }
    /// The field `throttle_time_ms` of a response, or 0 if it has none.
    fn throttle_time_ms(&self) -> i32 {
        0
    }
    /// Sets the field `throttle_time_ms` of a response, if it has one. Versions without the field omit it.
    fn set_throttle_time_ms(&mut self, milliseconds: i32) {
        let _ = milliseconds;
    }
}

/// A range of versions, both ends included.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Versions {
    /// The first version.
    pub min: i16,
    /// The last version.
    pub max: i16,
}

impl Versions {
    /// Whether the range contains `version`.
    #[must_use]
    pub const fn contains(self, version: i16) -> bool {
        self.min <= version && version <= self.max
    }

    /// The highest version in both ranges, which a client selects after it has received the range of the
    /// broker.
    #[must_use]
    pub fn highest_common(self, other: Self) -> Option<i16> {
        let max = self.max.min(other.max);
        (max >= self.min.max(other.min)).then_some(max)
    }
}

/// The body of a request or response.
pub trait Message: Wire + Default + Debug + Clone + PartialEq {
    /// The API of the message.
    const API: ApiKey;
    /// The versions from which a client can choose the highest without further changes: they name topics by their names, and
    /// have the same results.
    const VERSIONS: Versions;
    /// The versions that can be encoded and decoded. Those after [`Self::VERSIONS`] lack a field that earlier ones need; most of
    /// them have topic ids instead of names.
    const ALL_VERSIONS: Versions = Self::VERSIONS;
    /// The first version with compact lengths and tagged fields.
    const FLEXIBLE_FROM: i16;
    /// The message's name, for error messages.
    const NAME: &'static str;

    /// Decodes the body in this version and leaves any bytes after it; [`Self::decode_exact`] rejects them.
    fn decode(r: &mut Reader, version: i16) -> Result<Self, DecodeError> {
        if !Self::ALL_VERSIONS.contains(version) {
            return Err(r
                .error(DecodeReason::UnsupportedVersion(version))
                .or_at(Self::NAME, "version"));
        }
        Self::read(r, layout::<Self>(version))
    }

    /// Decodes `body` as a whole. Bytes after the last field are an error: the peer has a different
    /// definition of this version, or the input is malicious.
    fn decode_exact(body: Bytes, version: i16) -> Result<Self, DecodeError> {
        let mut r = Reader::new(body);
        let message = Self::decode(&mut r, version)?;
        r.finish().map_err(|e| e.or_at(Self::NAME, "end"))?;
        Ok(message)
    }

    /// Encodes the body in this version. Fails if a field has a value that the version cannot represent,
    /// unless the field is ignorable.
    fn encode(&self, w: &mut Writer, version: i16) -> Result<(), EncodeError> {
        if !Self::ALL_VERSIONS.contains(version) {
            return Err(EncodeError::new(EncodeReason::UnsupportedVersion(version))
                .or_at(Self::NAME, "version"));
        }
        self.write(w, layout::<Self>(version))
    }
}

pub(crate) fn layout<M: Message>(version: i16) -> Layout {
    Layout {
        version,
        flexible: version >= M::FLEXIBLE_FROM,
        nullable: false,
    }
}

/// The body of a request.
pub trait Request: Message {
    /// The API key in the request header.
    const KEY: ApiKey = Self::API;
    /// Type of the response, in the same version.
    type Response: Message;
}
