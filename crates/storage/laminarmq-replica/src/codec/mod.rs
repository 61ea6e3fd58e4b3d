//! The wire encoding of messages between replicas, independent of the transport.
//!
//! - Decoding accepts untrusted input: it returns a value or an error, never panics, and does not
//!   allocate memory for a count that exceeds the input.
//! - Each value has exactly one encoding: a decoded message encodes to the same bytes.
//! - Payloads of entries are not copied: a [`GatherWriter`] shares them, and a decoded payload is a
//!   slice of the input buffer.
//! - Decoding does not check whether a message is consistent with the replica.
//!   [`Replica::step`](crate::Replica::step) does.
//!
//! All numbers are little-endian. The format is described in `docs/formats/peer-frames.md`; this is
//! version 1.

mod gather_writer;
mod heartbeats;
mod input;
mod message;
mod repair;

#[cfg(test)]
mod tests;

pub use gather_writer::{GatherWriter, SHARED_BYTES_MIN};
pub use heartbeats::{HEARTBEAT_BYTES_MAX, HeartbeatReader, HeartbeatWriter, PackedHeartbeat};
pub use message::{APPEND_ENTRIES_MAX, MESSAGE_OVERHEAD_MAX};

use thiserror::Error;

use crate::MembershipError;

/// Why a message cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum CodecError {
    /// The input is too short.
    #[error("ends too early")]
    Short,
    /// There are bytes after the end.
    #[error("{0} bytes after the end")]
    Trailing(usize),
    /// An unknown value of an enumeration.
    #[error("unknown {what} {value}")]
    Unknown {
        /// The name of the field.
        what: &'static str,
        /// The value.
        value: u8,
    },
    /// Too many entries in an append.
    #[error("{0} entries in one append, at most {APPEND_ENTRIES_MAX} are allowed")]
    Entries(usize),
    /// The membership is invalid.
    #[error("members: {0}")]
    Members(#[from] MembershipError),
    /// A varint that is not in its shortest form, or too large.
    #[error("a number that is not in its shortest form")]
    Number,
}

/// The message cannot be encoded; replicas do not create such messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the message cannot be encoded")]
pub struct Unencodable;
