//! Commands in the log of a partition of `__consumer_offsets`, and their encoding.
//!
//! ```text
//! command   version u8, kind u8, fields of the kind
//! ```
//!
//! A command contains everything that is needed to apply it: the result depends on no clock, random number
//! or setting. The format is documented in `docs/formats/group-commands.md`.

use super::bytes::{Decoder, Encoder};
use super::consumer_record::Delta;
use super::decode_error::{CommandError, VERSION};
use super::record::{CommittedOffset, GroupRecord, OffsetKey};
use crate::queues::record::ShareRecord;
use laminarmq_kafka::Uuid;
use laminarmq_metadata::host::CheckpointMode;
use laminarmq_replica::wire::Decode;
use laminarmq_types::transactions::TransactionRef;

const OFFSETS: u8 = 1;
const GROUP: u8 = 2;
const GENERATION: u8 = 3;
const REMOVE_GROUP: u8 = 4;
const REMOVE_OFFSETS: u8 = 5;
const REMOVE_TOPICS: u8 = 6;
const CHECKPOINT_BEGIN: u8 = 7;
const CHECKPOINT_CHUNK: u8 = 8;
const CHECKPOINT_END: u8 = 9;
const INTERLEAVED_BEGIN: u8 = 10;
const PENDING_OFFSETS: u8 = 11;
const REMOVE_PENDING: u8 = 12;
const CONSUMERS: u8 = 13;
const RECOVERED: u8 = 14;
const DELETE_PENDING: u8 = 15;
const SHARE: u8 = 16;

/// A command in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Command {
    Change(Change),
    /// Starts a checkpoint: the commands up to the end with the same id contain the whole state.
    CheckpointBegin {
        id: u64,
        mode: CheckpointMode,
    },
    /// The changes in all chunks and between them, applied in order to an empty state, result in the state.
    CheckpointChunk {
        id: u64,
        /// From 0, without gaps.
        number: u32,
        changes: Vec<Change>,
    },
    CheckpointEnd {
        id: u64,
        chunks: u32,
    },
}

/// A change of the state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Change {
    Offsets {
        group: String,
        offsets: Vec<(OffsetKey, CommittedOffset)>,
    },
    Group {
        group: String,
        record: GroupRecord,
    },
    /// The generation number was used and must not be used again.
    Generation {
        group: String,
        generation: i32,
    },
    /// Removes the group and its offsets.
    RemoveGroup {
        group: String,
    },
    RemoveOffsets {
        group: String,
        keys: Vec<OffsetKey>,
    },
    /// Removes the offsets of these topics in all groups.
    RemoveTopics {
        topics: Vec<Uuid>,
    },
    /// Offsets of an open transaction. If it commits, they are written again as `Offsets`.
    PendingOffsets {
        transaction: TransactionRef,
        group: String,
        offsets: Vec<(OffsetKey, CommittedOffset)>,
    },
    /// Removes the pending offsets of a transaction in all groups.
    RemovePending {
        producer_id: i64,
        number: u64,
    },
    /// Removes offsets of a group from all open transactions.
    DeletePending {
        group: String,
        keys: Vec<OffsetKey>,
    },
    /// Changes a group with the consumer protocol. It replaces the record of a classic group.
    Consumers {
        group: String,
        delta: Delta,
    },
    /// Creates a share group, or replaces its record.
    Share {
        group: String,
        record: ShareRecord,
    },
    /// The log was recovered into a new cluster: the groups with the consumer protocol lose their members.
    Recovered {
        now_ms: i64,
    },
}

/// The command that ends a recovered log.
pub fn recovered_command(now_ms: i64) -> Vec<u8> {
    Command::from(Change::Recovered { now_ms }).encode()
}

impl From<Change> for Command {
    fn from(change: Change) -> Self {
        Command::Change(change)
    }
}

impl Command {
    /// Encodes the command for the log.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Encoder(vec![VERSION]);
        match self {
            Command::Change(change) => change.encode(&mut out),
            Command::CheckpointBegin { id, mode } => {
                out.u8(match mode {
                    CheckpointMode::Exclusive => CHECKPOINT_BEGIN,
                    CheckpointMode::Interleaved => INTERLEAVED_BEGIN,
                });
                out.u64(*id);
            }
            Command::CheckpointChunk {
                id,
                number,
                changes,
            } => {
                out.u8(CHECKPOINT_CHUNK);
                out.u64(*id);
                out.u32(*number);
                out.list(changes.iter(), |out, change| change.encode(out));
            }
            Command::CheckpointEnd { id, chunks } => {
                out.u8(CHECKPOINT_END);
                out.u64(*id);
                out.u32(*chunks);
            }
        }
        out.0
    }

    /// Decodes the output of [`Command::encode`].
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, CommandError> {
        let mut input = Decoder(bytes);
        let [version, kind] = input.array()?;
        if version != VERSION {
            return Err(CommandError::Newer { found: version });
        }
        let command = match kind {
            CHECKPOINT_BEGIN => Command::CheckpointBegin {
                id: input.u64()?,
                mode: CheckpointMode::Exclusive,
            },
            INTERLEAVED_BEGIN => Command::CheckpointBegin {
                id: input.u64()?,
                mode: CheckpointMode::Interleaved,
            },
            CHECKPOINT_CHUNK => Command::CheckpointChunk {
                id: input.u64()?,
                number: input.u32()?,
                changes: input.list(|input| {
                    let kind = input.u8()?;
                    Change::decode(kind, input)
                })?,
            },
            CHECKPOINT_END => Command::CheckpointEnd {
                id: input.u64()?,
                chunks: input.u32()?,
            },
            kind => Command::Change(Change::decode(kind, &mut input)?),
        };
        input.end()?;
        Ok(command)
    }
}

fn encode_offsets(out: &mut Encoder, group: &str, offsets: &[(OffsetKey, CommittedOffset)]) {
    out.text(group);
    out.list(offsets.iter(), |out, (key, offset)| {
        key.encode(out);
        offset.encode(out);
    });
}

fn encode_keys(out: &mut Encoder, kind: u8, group: &str, keys: &[OffsetKey]) {
    out.u8(kind);
    out.text(group);
    out.list(keys.iter(), |out, key| key.encode(out));
}

impl Change {
    fn encode(&self, out: &mut Encoder) {
        match self {
            Change::Offsets { group, offsets } => {
                out.u8(OFFSETS);
                encode_offsets(out, group, offsets);
            }
            Change::PendingOffsets {
                transaction,
                group,
                offsets,
            } => {
                out.u8(PENDING_OFFSETS);
                out.i64(transaction.producer_id);
                out.u64(transaction.number);
                out.u32(transaction.coordinator);
                encode_offsets(out, group, offsets);
            }
            Change::RemovePending {
                producer_id,
                number,
            } => {
                out.u8(REMOVE_PENDING);
                out.i64(*producer_id);
                out.u64(*number);
            }
            Change::Consumers { group, delta } => {
                out.u8(CONSUMERS);
                out.text(group);
                delta.encode(out);
            }
            Change::Share { group, record } => {
                out.u8(SHARE);
                out.text(group);
                record.encode(out);
            }
            Change::Recovered { now_ms } => {
                out.u8(RECOVERED);
                out.i64(*now_ms);
            }
            Change::Group { group, record } => {
                out.u8(GROUP);
                out.text(group);
                record.encode(out);
            }
            Change::Generation { group, generation } => {
                out.u8(GENERATION);
                out.text(group);
                out.i32(*generation);
            }
            Change::RemoveGroup { group } => {
                out.u8(REMOVE_GROUP);
                out.text(group);
            }
            Change::RemoveOffsets { group, keys } => encode_keys(out, REMOVE_OFFSETS, group, keys),
            Change::DeletePending { group, keys } => encode_keys(out, DELETE_PENDING, group, keys),
            Change::RemoveTopics { topics } => {
                out.u8(REMOVE_TOPICS);
                out.list(topics.iter(), |out, topic| out.raw(&topic.0));
            }
        }
    }

    fn decode(kind: u8, input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        let offset = |input: &mut Decoder<'_>| {
            Ok((OffsetKey::decode(input)?, CommittedOffset::decode(input)?))
        };
        Ok(match kind {
            OFFSETS => Change::Offsets {
                group: input.text()?,
                offsets: input.list(offset)?,
            },
            PENDING_OFFSETS => Change::PendingOffsets {
                transaction: TransactionRef {
                    producer_id: input.i64()?,
                    number: input.u64()?,
                    coordinator: input.u32()?,
                },
                group: input.text()?,
                offsets: input.list(offset)?,
            },
            REMOVE_PENDING => Change::RemovePending {
                producer_id: input.i64()?,
                number: input.u64()?,
            },
            GROUP => Change::Group {
                group: input.text()?,
                record: GroupRecord::decode(input)?,
            },
            CONSUMERS => Change::Consumers {
                group: input.text()?,
                delta: Delta::decode(input)?,
            },
            SHARE => Change::Share {
                group: input.text()?,
                record: ShareRecord::decode(input)?,
            },
            RECOVERED => Change::Recovered {
                now_ms: input.i64()?,
            },
            GENERATION => Change::Generation {
                group: input.text()?,
                generation: input.i32()?,
            },
            REMOVE_GROUP => Change::RemoveGroup {
                group: input.text()?,
            },
            REMOVE_OFFSETS => Change::RemoveOffsets {
                group: input.text()?,
                keys: input.list(OffsetKey::decode)?,
            },
            DELETE_PENDING => Change::DeletePending {
                group: input.text()?,
                keys: input.list(OffsetKey::decode)?,
            },
            REMOVE_TOPICS => Change::RemoveTopics {
                topics: input.list(|input| Ok(Uuid(input.array()?)))?,
            },
            other => return Err(CommandError::Kind(other)),
        })
    }

    /// The group that the change affects; `None`: all groups.
    pub(super) fn group(&self) -> Option<&str> {
        match self {
            Change::Offsets { group, .. }
            | Change::Group { group, .. }
            | Change::Generation { group, .. }
            | Change::Consumers { group, .. }
            | Change::Share { group, .. }
            | Change::RemoveGroup { group }
            | Change::RemoveOffsets { group, .. } => Some(group),
            Change::RemoveTopics { .. }
            | Change::PendingOffsets { .. }
            | Change::Recovered { .. }
            | Change::DeletePending { .. }
            | Change::RemovePending { .. } => None,
        }
    }
}

#[cfg(test)]
mod tests;
