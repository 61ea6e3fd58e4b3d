//! What is stored about a share group.

use crate::groups::bytes::{Decoder, Encoder};
use crate::groups::decode_error::CommandError;
use laminarmq_kafka::Uuid;
use laminarmq_replica::wire::Decode;
use std::collections::BTreeMap;

/// Approximate size of a topic in a record.
pub(super) const TOPIC_BYTES: u64 = 32;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ShareRecord {
    /// If so, a new coordinator waits for them before it takes the group for empty.
    pub(crate) has_members: bool,
    pub(crate) topics: BTreeMap<Uuid, TopicState>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TopicState {
    /// Some of its partitions may know the group.
    Starting,
    /// A partition that does not know the group, such as an added one, starts it at its oldest record.
    Started,
}

impl ShareRecord {
    /// Approximate size in memory.
    pub(crate) fn size(&self) -> u64 {
        64 + TOPIC_BYTES * self.topics.len() as u64
    }

    pub(super) fn has_started(&self, topic: Uuid) -> bool {
        self.topics.get(&topic) == Some(&TopicState::Started)
    }

    pub(crate) fn encode(&self, out: &mut Encoder) {
        out.u8(self.has_members.into());
        out.list(self.topics.iter(), |out, (topic, state)| {
            out.raw(&topic.0);
            out.u8((*state == TopicState::Started).into());
        });
    }

    pub(crate) fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        let has_members = input.boolean()?;
        let topics: Vec<_> = input.list(|input| {
            let topic = Uuid(input.array()?);
            let state = if input.boolean()? {
                TopicState::Started
            } else {
                TopicState::Starting
            };
            Ok((topic, state))
        })?;
        Ok(Self {
            has_members,
            topics: topics.into_iter().collect(),
        })
    }
}
