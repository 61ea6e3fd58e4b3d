//! Stored data of a group: its last generation with the members, and its committed offsets.

use super::bytes::{Decoder, Encoder};
use super::decode_error::CommandError;
use bytes::Bytes;
use laminarmq_kafka::Uuid;
use laminarmq_replica::wire::Decode;
use std::collections::BTreeSet;

pub type Partitions = BTreeSet<OffsetKey>;

/// The type of groups with Kafka's classic protocol. New group types get their own numbers.
const TYPE_CLASSIC: u8 = 1;

/// A partition, identified by the topic id: a topic that is recreated under the same name does not get
/// the old offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OffsetKey {
    pub topic: Uuid,
    pub partition: i32,
}

/// Lower bounds of the start offsets of partitions. Those that are missing may have all their records.
pub type LogStarts = std::collections::BTreeMap<OffsetKey, i64>;

/// A committed offset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The next offset to read.
    pub offset: i64,
    /// Leader epoch of the last consumed record, or -1.
    pub leader_epoch: i32,
    /// Metadata from the client; null and empty are different.
    pub metadata: Option<String>,
    /// Time of the commit: milliseconds since 1970.
    pub committed_ms: i64,
    /// Retention time that the client requested, in milliseconds; `None`: that of the broker.
    pub retention_ms: Option<i64>,
}

/// State of a group after a rebalance: empty, or with an assignment for each member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct GroupRecord {
    pub generation: i32,
    /// When the group entered this state: milliseconds since 1970.
    pub since_ms: i64,
    pub protocol_type: String,
    /// `None` for an empty group.
    pub protocol: Option<String>,
    pub leader: Option<String>,
    /// In the order in which they first joined.
    pub members: Vec<MemberRecord>,
}

/// A member of a [`GroupRecord`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MemberRecord {
    pub id: String,
    pub instance: Option<String>,
    pub client_id: String,
    pub client_host: String,
    pub session_timeout_ms: u32,
    pub rebalance_timeout_ms: u32,
    /// Name and metadata, in the member's order of preference.
    pub protocols: Vec<(String, Bytes)>,
    pub assignment: Bytes,
}

impl OffsetKey {
    pub(super) fn encode(&self, out: &mut Encoder) {
        out.raw(&self.topic.0);
        out.i32(self.partition);
    }

    pub(super) fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        Ok(Self {
            topic: Uuid(input.array()?),
            partition: input.i32()?,
        })
    }
}

impl CommittedOffset {
    /// Encoding of `None`: the retention time of the broker applies.
    const BROKERS_RETENTION: i64 = -1;

    pub(super) fn encode(&self, out: &mut Encoder) {
        out.i64(self.offset);
        out.i32(self.leader_epoch);
        out.i64(self.committed_ms);
        out.i64(self.retention_ms.unwrap_or(Self::BROKERS_RETENTION));
        out.option(self.metadata.as_deref());
    }

    pub(super) fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        Ok(Self {
            offset: input.i64()?,
            leader_epoch: input.i32()?,
            committed_ms: input.i64()?,
            retention_ms: Some(input.i64()?).filter(|ms| *ms != Self::BROKERS_RETENTION),
            metadata: input.option()?,
        })
    }

    /// Approximate size in memory and in a command, key included.
    pub(super) fn size(&self) -> u64 {
        Self::size_with(self.metadata.as_deref())
    }

    pub(crate) fn size_with(metadata: Option<&str>) -> u64 {
        64 + metadata.map_or(0, str::len) as u64
    }
}

impl GroupRecord {
    pub(super) fn encode(&self, out: &mut Encoder) {
        out.u8(TYPE_CLASSIC);
        out.i32(self.generation);
        out.i64(self.since_ms);
        out.text(&self.protocol_type);
        out.option(self.protocol.as_deref());
        out.option(self.leader.as_deref());
        out.list(self.members.iter(), |out, member| member.encode(out));
    }

    pub(super) fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        match input.u8()? {
            TYPE_CLASSIC => {}
            other => return Err(CommandError::GroupType(other)),
        }
        Ok(Self {
            generation: input.i32()?,
            since_ms: input.i64()?,
            protocol_type: input.text()?,
            protocol: input.option()?,
            leader: input.option()?,
            members: input.list(MemberRecord::decode)?,
        })
    }

    /// Approximate size in memory and in a command.
    pub(super) fn size(&self) -> u64 {
        let members: u64 = self.members.iter().map(MemberRecord::size).sum();
        64 + self.protocol_type.len() as u64 + members
    }
}

impl MemberRecord {
    fn encode(&self, out: &mut Encoder) {
        out.text(&self.id);
        out.option(self.instance.as_deref());
        out.text(&self.client_id);
        out.text(&self.client_host);
        out.u32(self.session_timeout_ms);
        out.u32(self.rebalance_timeout_ms);
        out.list(self.protocols.iter(), |out, (name, metadata)| {
            out.text(name);
            out.bytes(metadata);
        });
        out.bytes(&self.assignment);
    }

    fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        Ok(Self {
            id: input.text()?,
            instance: input.option()?,
            client_id: input.text()?,
            client_host: input.text()?,
            session_timeout_ms: input.u32()?,
            rebalance_timeout_ms: input.u32()?,
            protocols: input.list(|input| Ok((input.text()?, input.bytes()?)))?,
            assignment: input.bytes()?,
        })
    }

    fn size(&self) -> u64 {
        let texts = [&self.id, &self.client_id, &self.client_host];
        let texts: usize = texts.iter().map(|text| text.len()).sum();
        let instance = self.instance.as_ref().map_or(0, String::len);
        let protocols = self.protocols.iter();
        let protocols: usize = protocols
            .map(|(name, data)| 8 + name.len() + data.len())
            .sum();
        (64 + texts + instance + protocols + self.assignment.len()) as u64
    }
}
