//! Compact encoding for the heartbeats of many groups in one frame.
//!
//! ```text
//! heartbeat  v group, minus that of the previous heartbeat (zigzag; for the first: minus 0)
//!       v from, v to
//!       v term << 2 | 1 for a reply | 2 if it is a quiesce or quiesce reply
//!       v commit
//! ```
//! A `v` is a varint: seven bits per byte, lowest first; the top bit is set if more bytes follow. Groups, replicas and
//! terms are small numbers or close together, so most values need one or two bytes.

use crate::wire::Decode;
use bytes::Buf;
use bytes::Bytes;

use super::input::Input;
use super::{CodecError, GatherWriter};
use crate::{GroupId, LogIndex, PeerBody, PeerMessage, ReplicaId, Term};

/// Maximum size in bytes of one heartbeat.
pub const HEARTBEAT_BYTES_MAX: usize = 4 * 10 + 5;

/// A [`PeerBody::Heartbeat`] or [`PeerBody::Quiesce`], or the reply to one, with its group, sender and
/// receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PackedHeartbeat {
    /// The group.
    pub group: GroupId,
    /// The sender.
    pub from: ReplicaId,
    /// The receiver.
    pub to: ReplicaId,
    /// The sender's term.
    pub term: Term,
    /// The commit index in the message.
    pub commit: LogIndex,
    /// Whether it is a reply.
    pub reply: bool,
    /// Whether it is a [`PeerBody::Quiesce`], or the reply to one.
    pub quiesce: bool,
}

const REPLY: u64 = 1;
const QUIESCE: u64 = 2;
const FLAG_BITS: u32 = 2;

impl PackedHeartbeat {
    /// Converts a message; `None` if it is not a heartbeat.
    #[must_use]
    pub fn of(
        group: GroupId,
        from: ReplicaId,
        to: ReplicaId,
        message: &PeerMessage,
    ) -> Option<Self> {
        let (commit, reply, quiesce) = match message.body {
            PeerBody::Heartbeat { commit } => (commit, false, false),
            PeerBody::HeartbeatReply { commit } => (commit, true, false),
            PeerBody::Quiesce { commit } => (commit, false, true),
            PeerBody::QuiesceReply { commit } => (commit, true, true),
            _ => return None,
        };
        Some(Self {
            group,
            from,
            to,
            term: message.term,
            commit,
            reply,
            quiesce,
        })
    }

    /// Converts the heartbeat to a message.
    #[must_use]
    pub fn message(self) -> PeerMessage {
        let commit = self.commit;
        let body = match (self.quiesce, self.reply) {
            (false, false) => PeerBody::Heartbeat { commit },
            (false, true) => PeerBody::HeartbeatReply { commit },
            (true, false) => PeerBody::Quiesce { commit },
            (true, true) => PeerBody::QuiesceReply { commit },
        };
        PeerMessage {
            term: self.term,
            body,
        }
    }
}

/// Encodes the heartbeats of one frame.
#[derive(Debug, Default)]
pub struct HeartbeatWriter {
    before: u64,
}

impl HeartbeatWriter {
    /// Appends a heartbeat.
    pub fn write(&mut self, heartbeat: PackedHeartbeat, out: &mut GatherWriter) {
        let group = heartbeat.group.get();
        out.varint(zigzag(group.wrapping_sub(self.before).cast_signed()));
        self.before = group;
        out.varint(heartbeat.from.get());
        out.varint(heartbeat.to.get());
        let reply = if heartbeat.reply { REPLY } else { 0 };
        let quiesce = if heartbeat.quiesce { QUIESCE } else { 0 };
        out.varint(u64::from(heartbeat.term.get()) << FLAG_BITS | quiesce | reply);
        out.varint(heartbeat.commit.get());
    }
}

/// Decodes the heartbeats of one frame.
#[derive(Debug, Default)]
pub struct HeartbeatReader {
    before: u64,
}

impl HeartbeatReader {
    /// Reads the next heartbeat, or `None` at the end.
    pub fn read(&mut self, bytes: &mut Bytes) -> Result<Option<PackedHeartbeat>, CodecError> {
        if bytes.is_empty() {
            return Ok(None);
        }
        let mut input = Input::new(bytes);
        let step = unzigzag(input.varint()?).cast_unsigned();
        self.before = self.before.wrapping_add(step);
        let (from, to) = (input.varint()?, input.varint()?);
        let term = input.varint()?;
        let commit = input.varint()?;
        let rest = input.remaining();
        bytes.advance(bytes.len() - rest);
        Ok(Some(PackedHeartbeat {
            group: GroupId(self.before),
            from: ReplicaId(from),
            to: ReplicaId(to),
            term: Term(u32::try_from(term >> FLAG_BITS).map_err(|_| CodecError::Number)?),
            commit: LogIndex(commit),
            reply: term & REPLY != 0,
            quiesce: term & QUIESCE != 0,
        }))
    }
}

/// Maps numbers close to 0, negative or positive, to small unsigned ones.
fn zigzag(value: i64) -> u64 {
    (value << 1 ^ value >> 63).cast_unsigned()
}

fn unzigzag(value: u64) -> i64 {
    (value >> 1).cast_signed() ^ -(value & 1).cast_signed()
}
