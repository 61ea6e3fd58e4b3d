//! Commands in the log of a partition of `__transaction_state`, and their encoding. The format is documented in
//! `docs/formats/transaction-commands.md`.

use super::foreign::ForeignCommit;
use super::record::{Record, Status};
use bytes::BufMut;
use laminarmq_metadata::host::CheckpointPart;
use laminarmq_replica::wire::{Cursor, Decode};
use laminarmq_types::transactions::{Outcome, Participant, Producer, Protocol, put_text, text};

const VERSION: u8 = 1;

// The kinds differ from those of consumer groups, so that neither is taken for the other.
const PUT: u8 = 33;
const REMOVE: u8 = 34;
const BARRIER: u8 = 35;
const RECOVERED: u8 = 36;
const CHECKPOINT_BEGIN: u8 = 37;
const CHECKPOINT_CHUNK: u8 = 38;
const CHECKPOINT_END: u8 = 39;
const PUT_FOREIGN: u8 = 40;
const REMOVE_FOREIGN: u8 = 41;

/// By their number in a command.
const STATUSES: [Status; 7] = [
    Status::Empty,
    Status::Ongoing(Protocol::Classic),
    Status::Ongoing(Protocol::Version2),
    Status::Ending(Outcome::Abort),
    Status::Ending(Outcome::Commit),
    Status::Ended(Outcome::Abort),
    Status::Ended(Outcome::Commit),
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Command {
    Change(Change),
    CheckpointBegin {
        id: u64,
    },
    CheckpointChunk {
        id: u64,
        number: u32,
        changes: Vec<Change>,
    },
    CheckpointEnd {
        id: u64,
        chunks: u32,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Change {
    /// Replaces the record of an id, and adds partitions to its transaction.
    Put {
        id: String,
        record: Record,
        added: Vec<Participant>,
    },
    Remove {
        id: String,
    },
    /// Changes nothing. Its commit proves that the coordinator still leads.
    Barrier,
    /// Aborts all open transactions, and fences all producers.
    Recovered,
    PutForeign {
        id: String,
        commit: ForeignCommit,
    },
    RemoveForeign {
        id: String,
    },
}

/// The command that `cluster recover` appends to each partition, whose log may be behind those of the topics.
pub fn recovered_command() -> Vec<u8> {
    Command::Change(Change::Recovered).encode()
}

fn put_list<T>(out: &mut Vec<u8>, all: &[T], put: impl Fn(&T, &mut Vec<u8>)) {
    out.put_u32_le(u32::try_from(all.len()).expect("a command is far below 4 GiB"));
    all.iter().for_each(|it| put(it, out));
}

/// Each element takes at least a byte, so an invalid count allocates nothing.
fn list<T>(
    input: &mut Cursor<'_>,
    decode: impl Fn(&mut Cursor<'_>) -> Option<T>,
) -> Option<Vec<T>> {
    (0..input.u32().ok()?).map(|_| decode(input)).collect()
}

impl Command {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = vec![VERSION];
        match self {
            Self::Change(change) => change.encode(&mut out),
            Self::CheckpointBegin { id } => {
                out.put_u8(CHECKPOINT_BEGIN);
                out.put_u64_le(*id);
            }
            Self::CheckpointChunk {
                id,
                number,
                changes,
            } => {
                out.put_u8(CHECKPOINT_CHUNK);
                out.put_u64_le(*id);
                out.put_u32_le(*number);
                put_list(&mut out, changes, Change::encode);
            }
            Self::CheckpointEnd { id, chunks } => {
                out.put_u8(CHECKPOINT_END);
                out.put_u64_le(*id);
                out.put_u32_le(*chunks);
            }
        }
        out
    }

    /// `None`: invalid input, or a later version.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let input = &mut Cursor::new(bytes.strip_prefix(&[VERSION])?);
        let command = match input.u8().ok()? {
            CHECKPOINT_BEGIN => Self::CheckpointBegin {
                id: input.u64().ok()?,
            },
            CHECKPOINT_CHUNK => Self::CheckpointChunk {
                id: input.u64().ok()?,
                number: input.u32().ok()?,
                changes: list(input, |input| Change::decode(input.u8().ok()?, input))?,
            },
            CHECKPOINT_END => Self::CheckpointEnd {
                id: input.u64().ok()?,
                chunks: input.u32().ok()?,
            },
            kind => Self::Change(Change::decode(kind, input)?),
        };
        (input.remaining() == 0).then_some(command)
    }

    pub(super) fn checkpoint_part(&self) -> Option<CheckpointPart> {
        match *self {
            Self::Change(_) => None,
            Self::CheckpointBegin { id } => Some(CheckpointPart::Begin(id)),
            Self::CheckpointChunk { id, .. } => Some(CheckpointPart::Chunk(id)),
            Self::CheckpointEnd { id, .. } => Some(CheckpointPart::End(id)),
        }
    }
}

impl Change {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Put { id, record, added } => {
                out.put_u8(PUT);
                put_text(out, id);
                record.encode(out);
                put_list(out, added, |it, out| it.encode(out));
            }
            Self::Remove { id } => {
                out.put_u8(REMOVE);
                put_text(out, id);
            }
            Self::Barrier => out.put_u8(BARRIER),
            Self::Recovered => out.put_u8(RECOVERED),
            Self::PutForeign { id, commit } => {
                out.put_u8(PUT_FOREIGN);
                put_text(out, id);
                commit.producer.encode(out);
                out.put_u8(commit.may_be_bumped.into());
                out.put_i64_le(commit.stored_ms);
            }
            Self::RemoveForeign { id } => {
                out.put_u8(REMOVE_FOREIGN);
                put_text(out, id);
            }
        }
    }

    fn decode(kind: u8, input: &mut Cursor<'_>) -> Option<Self> {
        Some(match kind {
            PUT => Self::Put {
                id: text(input)?,
                record: Record::decode(input)?,
                added: list(input, Participant::decode)?,
            },
            REMOVE => Self::Remove { id: text(input)? },
            BARRIER => Self::Barrier,
            RECOVERED => Self::Recovered,
            PUT_FOREIGN => Self::PutForeign {
                id: text(input)?,
                commit: ForeignCommit {
                    producer: Producer::decode(input)?,
                    may_be_bumped: input.u8().ok().filter(|flag| *flag <= 1)? == 1,
                    stored_ms: input.i64().ok()?,
                },
            },
            REMOVE_FOREIGN => Self::RemoveForeign { id: text(input)? },
            _ => return None,
        })
    }
}

impl Record {
    fn encode(&self, out: &mut Vec<u8>) {
        self.producer.encode(out);
        out.put_u8(self.previous.is_some().into());
        self.previous.iter().for_each(|it| it.encode(out));
        self.writer.encode(out);
        let status = (0..).zip(STATUSES).find(|(_, it)| *it == self.status);
        out.put_u8(status.expect("every status has a number").0);
        out.put_u64_le(self.number);
        out.put_u64_le(self.commits);
        out.put_u32_le(self.timeout_ms);
        out.put_i64_le(self.started_ms);
        out.put_i64_le(self.updated_ms);
    }

    fn decode(input: &mut Cursor<'_>) -> Option<Self> {
        let record = Self {
            producer: Producer::decode(input)?,
            previous: match input.u8().ok()? {
                0 => None,
                1 => Some(Producer::decode(input)?),
                _ => return None,
            },
            writer: Producer::decode(input)?,
            status: *STATUSES.get(usize::from(input.u8().ok()?))?,
            number: input.u64().ok()?,
            commits: input.u64().ok()?,
            timeout_ms: input.u32().ok()?,
            started_ms: input.i64().ok()?,
            updated_ms: input.i64().ok()?,
        };
        (record.number > 0 || !record.is_active()).then_some(record)
    }
}
