//! Checkpoints of the metadata: the whole state with all ids as values, split into commands. The format is in
//! `docs/formats/metadata-commands.md`.

use super::backup;
use super::codec::{CommandError, Decoder, Encoder, VERSION};
use super::command::Command;
use super::partition::{TopicPartition, VOTING_LEVEL};
use super::security::{SECURITY_LEVEL, SecurityState};
use super::state::{ClientAddress, MetadataState, Replacement, Topic};
use crate::host::{CheckpointMode, CheckpointPart, StateMachine};
use crate::queues::schedules::Schedules;
use bytes::Bytes;
use laminarmq_kafka::Uuid;
use laminarmq_replica::wire::Decode;
use laminarmq_replica::{GroupId, ReplicaId};
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids::Incarnations;
use laminarmq_types::limits::COMMAND_BYTES_MAX;
use std::sync::Arc;

const BEGIN: u8 = 12;
const CHUNK: u8 = 13;
const END: u8 = 14;

/// From this level on, a checkpoint has the registry of nodes, and partitions with their members and moves.
const MEMBERSHIP_LEVEL: FeatureLevel = FeatureLevel(5);
/// From this level on, a checkpoint has the claims of the backup.
const BACKUP_LEVEL: FeatureLevel = FeatureLevel(18);
/// From this level on, a checkpoint ends with the schedules.
const SCHEDULES_LEVEL: FeatureLevel = FeatureLevel(26);

/// Bytes of a partition with three replicas in a checkpoint.
const PARTITION_BYTES: usize = 147;

/// Bytes of the state per command.
const CHUNK_BYTES: usize = COMMAND_BYTES_MAX / 4;

/// An entry of the metadata log.
pub(super) enum Entry<'a> {
    Change(Command),
    Begin {
        id: u64,
    },
    Chunk {
        id: u64,
        number: u32,
        bytes: &'a [u8],
    },
    End {
        id: u64,
        chunks: u32,
    },
}

impl<'a> Entry<'a> {
    pub(super) fn decode(bytes: &'a [u8]) -> Result<Self, CommandError> {
        let mut input = Decoder(bytes);
        Ok(match input.array()? {
            [VERSION, BEGIN] => Self::Begin { id: input.u64()? },
            [VERSION, CHUNK] => Self::Chunk {
                id: input.u64()?,
                number: input.u32()?,
                bytes: input.0,
            },
            [VERSION, END] => Self::End {
                id: input.u64()?,
                chunks: input.u32()?,
            },
            _ => Self::Change(Command::decode(bytes)?),
        })
    }

    pub(super) fn part(&self) -> Option<CheckpointPart> {
        match self {
            Self::Change(_) => None,
            Self::Begin { id } => Some(CheckpointPart::Begin(*id)),
            Self::Chunk { id, .. } => Some(CheckpointPart::Chunk(*id)),
            Self::End { id, .. } => Some(CheckpointPart::End(*id)),
        }
    }
}

impl StateMachine for MetadataState {
    type Change = Command;
    type Answer = ();
    /// The rest of the encoded state. It is a copy, because other nodes keep proposing changes.
    type Cursor = Bytes;

    const CHECKPOINT_MODE: CheckpointMode = CheckpointMode::Exclusive;

    fn encode(change: Command) -> (Vec<u8>, Option<String>) {
        (change.encode(), None)
    }

    fn checkpoint_bytes(&self) -> u64 {
        let security = self.security.acls.count() * 64 + self.security.users.iter().len() * 300;
        (self.partitions() * PARTITION_BYTES
            + self.deleted.len() * 24
            + security
            + self.schedules.checkpoint_bytes()) as u64
    }

    fn checkpoint_begin(id: u64) -> Vec<u8> {
        [&[VERSION, BEGIN][..], &id.to_le_bytes()].concat()
    }

    fn cursor(&self) -> Bytes {
        encode_state(self).into()
    }

    fn checkpoint_chunk(&self, rest: &mut Bytes, id: u64, number: u32) -> Option<Vec<u8>> {
        let chunk = rest.split_to(rest.len().min(CHUNK_BYTES));
        (!chunk.is_empty()).then(|| {
            [
                &[VERSION, CHUNK][..],
                &id.to_le_bytes(),
                &number.to_le_bytes(),
                &chunk,
            ]
            .concat()
        })
    }

    fn checkpoint_end(id: u64, chunks: u32) -> Vec<u8> {
        [
            &[VERSION, END][..],
            &id.to_le_bytes(),
            &chunks.to_le_bytes(),
        ]
        .concat()
    }
}

pub(super) fn encode_state(state: &MetadataState) -> Vec<u8> {
    assert!(state.level >= BACKUP_LEVEL, "no node could decode it");
    let mut out = Encoder(state.level.0.to_le_bytes().to_vec());
    out.u64(state.next_group);
    out.u64(state.next_producer_id);
    out.u64(state.registrations as u64);
    out.count(state.nodes.len());
    for (node, address) in &state.nodes {
        out.u32(*node);
        out.text(&address.host);
        out.0.extend_from_slice(&address.port.to_le_bytes());
    }
    out.count(state.replaced.len());
    for (node, now) in &state.replaced {
        out.u32(*node);
        out.u32(now.incarnation);
        out.text(&now.directory);
    }
    out.count(state.configs.len());
    for (resource, settings) in state.configs.iter() {
        out.resource(resource);
        out.settings(settings);
    }
    out.count(state.deleted.len());
    for (group, topic) in &state.deleted {
        out.u64(group.0);
        out.0.extend_from_slice(&topic.0);
    }
    out.count(state.topics().count());
    for topic in state.topics() {
        out.0.extend_from_slice(&topic.id.0);
        out.text(&topic.name);
        out.settings(&topic.settings);
        out.count(topic.partitions.len());
        for partition in &topic.partitions {
            out.partition(partition);
            out.voting(partition);
        }
    }
    out.registry(&state.registry);
    state.security.encode(&mut out);
    backup::codec::encode_claims(&state.backup, &mut out);
    state.schedules.encode(&mut out);
    out.0
}

/// Below [`MEMBERSHIP_LEVEL`], the replicas of a partition follow from its first members and the incarnations of their nodes.
fn decode_unmoved(
    input: &mut Decoder<'_>,
    incarnations: &Incarnations,
) -> Result<TopicPartition, CommandError> {
    let group = GroupId(input.u64()?);
    let nodes = input.list(Decoder::u32)?;
    let founders: Vec<_> = input.list(|it| it.u64().map(ReplicaId))?;
    Ok(TopicPartition::unmoved(
        group,
        nodes,
        &founders,
        incarnations,
    ))
}

fn decode_partition(
    input: &mut Decoder<'_>,
    level: FeatureLevel,
    incarnations: &Incarnations,
) -> Result<TopicPartition, CommandError> {
    if level < MEMBERSHIP_LEVEL {
        return decode_unmoved(input, incarnations);
    }
    let mut partition = input.partition()?;
    if level >= VOTING_LEVEL {
        input.voting(&mut partition)?;
    }
    Ok(partition)
}

/// Of a state with a feature level that this program does not support, only the level is decoded.
pub(super) fn decode_state(bytes: &[u8]) -> Result<MetadataState, CommandError> {
    let mut input = Decoder(bytes);
    let mut state = MetadataState::new();
    state.level = FeatureLevel(input.u16()?);
    if state.level > FeatureLevel::SUPPORTED {
        return Ok(state);
    }
    state.next_group = input.u64()?;
    state.next_producer_id = input.u64()?;
    state.registrations = usize::try_from(input.u64()?).unwrap_or(usize::MAX);
    state.nodes = input.list(|input| {
        Ok((
            input.u32()?,
            ClientAddress {
                host: input.text()?,
                port: input.u16()?,
            },
        ))
    })?;
    state.replaced = input.list(|input| {
        Ok((
            input.u32()?,
            Replacement {
                incarnation: input.u32()?,
                directory: input.text()?,
            },
        ))
    })?;
    state.configs = Arc::new(input.list(|input| {
        let [kind] = input.array()?;
        Ok((input.resource(kind)?, Arc::new(input.settings()?)))
    })?);
    state.deleted = input.list(|it| Ok((GroupId(it.u64()?), Uuid(it.array()?))))?;
    let level = state.level;
    let incarnations = state.incarnations();
    for _ in 0..input.u32()? {
        state.insert(Arc::new(Topic {
            id: Uuid(input.array()?),
            name: input.topic_name()?,
            settings: input.settings()?,
            partitions: input.list(|it| decode_partition(it, level, &incarnations))?,
        }));
    }
    if level >= MEMBERSHIP_LEVEL {
        state.registry = Arc::new(input.registry()?);
    }
    if level >= SECURITY_LEVEL {
        state.security = SecurityState::decode(&mut input)?;
    }
    if level >= BACKUP_LEVEL {
        state.backup = backup::codec::decode_claims(&mut input)?;
    }
    if level >= SCHEDULES_LEVEL {
        state.schedules = Schedules::decode(&mut input)?;
    }
    match input.0.len() {
        0 => Ok(state),
        more => Err(CommandError::Long(more)),
    }
}

#[cfg(test)]
mod tests;
