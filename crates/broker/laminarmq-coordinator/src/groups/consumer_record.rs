//! Stored data of a group with the consumer protocol, and its changes.
//!
//! A [`Delta`] sets and removes values without reading others, so it can be written between the chunks of a checkpoint.

use super::assignors::Assignor;
use super::bytes::{Decoder, Encoder};
use super::decode_error::CommandError;
use super::record::OffsetKey;
use bytes::Bytes;
use laminarmq_replica::wire::Decode;
use std::collections::BTreeMap;
use std::sync::Arc;

pub use super::record::Partitions;

/// Partitions, each with the epoch that its member had when it got it.
pub(super) type Grants = BTreeMap<OffsetKey, i32>;

/// Approximate size of a partition of a member, in memory and in a command.
pub(super) const PARTITION_BYTES: u64 = 32;

/// The epoch of a static member that has left and will return.
pub(super) const AWAY_EPOCH: i32 = -2;

/// Exceeds the number of epochs that a group may have used after the end of a recovered log.
const RECOVERED_EPOCHS: i32 = 1 << 20;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ConsumerRecord {
    pub(super) header: Header,
    members: BTreeMap<Arc<str>, ConsumerMember>,
    member_bytes: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Header {
    /// Raised by every change that needs a new target assignment. It continues the generations of the classic protocol.
    pub(super) epoch: i32,
    /// The epoch for which the targets were computed.
    pub(super) assignment_epoch: i32,
    pub(super) assignor: Assignor,
    /// Identifies the topics and partition counts for which the targets were computed.
    pub(super) topics_hash: u64,
    /// Time of the last change: milliseconds since 1970.
    pub(super) since_ms: i64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ConsumerMember {
    pub(super) profile: Profile,
    pub(super) current: Current,
    /// The partitions that it is to have.
    pub(super) target: Partitions,
}

/// What a member has said about itself.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Profile {
    pub(super) instance: Option<String>,
    pub(super) rack: Option<String>,
    pub(super) client_id: String,
    pub(super) client_host: String,
    pub(super) rebalance_timeout_ms: u32,
    pub(super) assignor: Option<Assignor>,
    /// In ascending order.
    pub(super) topics: Vec<String>,
    pub(super) pattern: Option<String>,
    /// The topics that match the pattern, and that the member may describe. In ascending order.
    pub(super) matches: Vec<String>,
    /// Set if the member speaks the classic protocol.
    pub(super) classic: Option<ClassicProfile>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ClassicProfile {
    pub(super) session_timeout_ms: u32,
    /// Name and metadata, in the member's order of preference.
    pub(super) protocols: Vec<(String, Bytes)>,
}

/// How far a member is on the way to its target. No other member has a partition of `assigned` or `revoking`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Current {
    pub(super) epoch: i32,
    /// The epoch in the request that led to `epoch`. A member that has missed the response still uses it.
    pub(super) previous_epoch: i32,
    /// Whether other members still have partitions of its target.
    pub(super) is_waiting: bool,
    pub(super) assigned: Grants,
    /// Partitions that it must release, until it confirms that it has.
    pub(super) revoking: Grants,
}

/// One transition of a group. Members are removed first.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Delta {
    pub(super) header: Header,
    pub(super) removed: Vec<Arc<str>>,
    pub(super) members: Vec<MemberDelta>,
}

/// The parts of a member that are replaced.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct MemberDelta {
    pub(super) id: Arc<str>,
    pub(super) profile: Option<Profile>,
    pub(super) current: Option<Current>,
    pub(super) target: Option<Partitions>,
}

impl ConsumerRecord {
    pub(super) fn members(&self) -> &BTreeMap<Arc<str>, ConsumerMember> {
        &self.members
    }

    /// Approximate size in memory and in a command.
    pub(super) fn size(&self) -> u64 {
        64 + self.member_bytes
    }

    pub(super) fn apply(&mut self, delta: Delta) {
        self.header = delta.header;
        for id in &delta.removed {
            self.remove(id);
        }
        delta.members.into_iter().for_each(|it| self.set(it));
    }

    /// Adds the member if necessary.
    pub(super) fn set(&mut self, delta: MemberDelta) {
        let mut member = self.remove(&delta.id).unwrap_or_default();
        member.profile = delta.profile.unwrap_or(member.profile);
        member.current = delta.current.unwrap_or(member.current);
        member.target = delta.target.unwrap_or(member.target);
        self.member_bytes += member.size(&delta.id);
        self.members.insert(delta.id, member);
    }

    pub(super) fn remove(&mut self, id: &str) -> Option<ConsumerMember> {
        let member = self.members.remove(id)?;
        self.member_bytes -= member.size(id);
        Some(member)
    }

    /// The change that creates this record.
    pub(super) fn to_delta(&self) -> Delta {
        let members = self.members.iter();
        Delta {
            header: self.header,
            removed: Vec::new(),
            members: members
                .map(|(id, it)| MemberDelta::whole(Arc::clone(id), it.clone()))
                .collect(),
        }
    }

    /// The change that removes all members of a recovered log. They may have seen later epochs and assignments than it has.
    pub(super) fn recovery(&self, now_ms: i64) -> Delta {
        let epoch = self.header.epoch.saturating_add(RECOVERED_EPOCHS);
        let since_ms = if self.members.is_empty() {
            self.header.since_ms
        } else {
            now_ms
        };
        Delta {
            header: Header {
                epoch,
                assignment_epoch: epoch,
                since_ms,
                ..self.header
            },
            removed: self.members.keys().cloned().collect(),
            members: Vec::new(),
        }
    }
}

impl ConsumerMember {
    fn size(&self, id: &str) -> u64 {
        let partitions =
            self.current.assigned.len() + self.current.revoking.len() + self.target.len();
        self.profile.size(id) + partitions as u64 * PARTITION_BYTES
    }

    /// Whether it has its target of this epoch, and nothing else.
    pub(super) fn is_reconciled(&self, assignment_epoch: i32) -> bool {
        let Current {
            epoch,
            is_waiting,
            revoking,
            ..
        } = &self.current;
        *epoch == assignment_epoch && !is_waiting && revoking.is_empty()
    }
}

impl Current {
    pub(super) fn held(&self) -> impl Iterator<Item = &OffsetKey> {
        self.assigned.keys().chain(self.revoking.keys())
    }

    /// The epoch in which the member got a partition that it still holds.
    pub(super) fn granted_in(&self, key: &OffsetKey) -> Option<i32> {
        self.assigned.get(key).or(self.revoking.get(key)).copied()
    }
}

impl Profile {
    /// The names of the topics that it is subscribed to, each once.
    pub(super) fn subscribed(&self) -> impl Iterator<Item = &String> {
        let matches = self.matches.iter();
        self.topics
            .iter()
            .chain(matches.filter(|it| self.topics.binary_search(it).is_err()))
    }

    /// Whether an assignor sees no difference.
    pub(super) fn is_assigned_like(&self, other: &Self) -> bool {
        (&self.topics, &self.matches, &self.rack, self.assignor)
            == (&other.topics, &other.matches, &other.rack, other.assignor)
    }

    pub(super) fn size(&self, id: &str) -> u64 {
        let optional = [&self.instance, &self.rack, &self.pattern]
            .into_iter()
            .flatten();
        let texts = optional
            .chain([&self.client_id, &self.client_host])
            .chain(&self.topics)
            .chain(&self.matches);
        let protocols = self.classic.iter().flat_map(|it| &it.protocols);
        let texts: usize = texts.map(|text| 16 + text.len()).sum();
        let protocols: usize = protocols
            .map(|(name, data)| 8 + name.len() + data.len())
            .sum();
        (256 + id.len() + texts + protocols) as u64
    }

    fn encode(&self, out: &mut Encoder) {
        out.option(self.instance.as_deref());
        out.option(self.rack.as_deref());
        out.text(&self.client_id);
        out.text(&self.client_host);
        out.u32(self.rebalance_timeout_ms);
        out.optional(self.assignor, |out, it| out.u8(it as u8));
        out.list(self.topics.iter(), |out, it| out.text(it));
        out.option(self.pattern.as_deref());
        out.list(self.matches.iter(), |out, it| out.text(it));
        out.optional(self.classic.as_ref(), |out, classic| {
            out.u32(classic.session_timeout_ms);
            out.list(classic.protocols.iter(), |out, (name, metadata)| {
                out.text(name);
                out.bytes(metadata);
            });
        });
    }

    fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        Ok(Self {
            instance: input.option()?,
            rack: input.option()?,
            client_id: input.text()?,
            client_host: input.text()?,
            rebalance_timeout_ms: input.u32()?,
            assignor: input.optional(decode_assignor)?,
            topics: input.list(Decoder::text)?,
            pattern: input.option()?,
            matches: input.list(Decoder::text)?,
            classic: input.optional(|input| {
                Ok(ClassicProfile {
                    session_timeout_ms: input.u32()?,
                    protocols: input.list(|input| Ok((input.text()?, input.bytes()?)))?,
                })
            })?,
        })
    }
}

fn decode_assignor(input: &mut Decoder<'_>) -> Result<Assignor, CommandError> {
    let number = input.u8()?;
    let found = Assignor::ALL.into_iter().find(|it| *it as u8 == number);
    found.ok_or(CommandError::Assignor(number))
}

impl Delta {
    pub(super) fn encode(&self, out: &mut Encoder) {
        out.i32(self.header.epoch);
        out.i32(self.header.assignment_epoch);
        out.u8(self.header.assignor as u8);
        out.u64(self.header.topics_hash);
        out.i64(self.header.since_ms);
        out.list(self.removed.iter(), |out, id| out.text(id));
        out.list(self.members.iter(), |out, member| member.encode(out));
    }

    pub(super) fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        Ok(Self {
            header: Header {
                epoch: input.i32()?,
                assignment_epoch: input.i32()?,
                assignor: decode_assignor(input)?,
                topics_hash: input.u64()?,
                since_ms: input.i64()?,
            },
            removed: input.list(|input| Ok(Arc::from(input.text()?)))?,
            members: input.list(MemberDelta::decode)?,
        })
    }
}

impl MemberDelta {
    pub(super) fn whole(id: Arc<str>, member: ConsumerMember) -> Self {
        Self {
            id,
            profile: Some(member.profile),
            current: Some(member.current),
            target: Some(member.target),
        }
    }

    fn encode(&self, out: &mut Encoder) {
        out.text(&self.id);
        out.optional(self.profile.as_ref(), |out, it| it.encode(out));
        out.optional(self.current.as_ref(), |out, current| {
            out.i32(current.epoch);
            out.i32(current.previous_epoch);
            out.u8(current.is_waiting.into());
            for grants in [&current.assigned, &current.revoking] {
                out.list(grants.iter(), |out, (key, epoch)| {
                    key.encode(out);
                    out.i32(*epoch);
                });
            }
        });
        out.optional(self.target.as_ref(), |out, target| {
            out.list(target.iter(), |out, key| key.encode(out));
        });
    }

    fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        let grant = |input: &mut Decoder<'_>| Ok((OffsetKey::decode(input)?, input.i32()?));
        Ok(Self {
            id: input.text()?.into(),
            profile: input.optional(Profile::decode)?,
            current: input.optional(|input| {
                Ok(Current {
                    epoch: input.i32()?,
                    previous_epoch: input.i32()?,
                    is_waiting: input.u8()? != 0,
                    assigned: input.list(grant)?,
                    revoking: input.list(grant)?,
                })
            })?,
            target: input.optional(|input| input.list(OffsetKey::decode))?,
        })
    }
}
