//! Says which restore points this cluster has written. A copy of its data directories has the same history, and must notice that
//! it is not the only writer (`docs/adr/0042-backups.md`).

use super::codec::{CommandError, Decoder, Encoder};
use crate::limits::BACKUP_CLAIMS_MAX;
use laminarmq_replica::wire::Decode;

const BARRIER: u8 = 1;
const BEGIN: u8 = 2;
const CLAIM: u8 = 3;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackupCommand {
    /// Has no effect. A node that has applied it has all earlier changes.
    Barrier,
    /// Starts a new history, unless the current one is another than `previous`.
    Begin {
        previous: u64,
        history: u64,
        location: String,
    },
    /// Precedes the creation of a point. It has no effect unless `parent` was claimed for the number before.
    Claim {
        history: u64,
        number: u64,
        parent: u64,
        id: u64,
    },
}

/// Ids are random, and 0 stands for none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BackupClaims {
    pub history: u64,
    /// The URL of the store.
    pub location: String,
    /// The highest number that was claimed. Its point may not exist.
    pub number: u64,
    /// The id of the point before it, which was seen in the store.
    parent: u64,
    /// The attempts to create it. Any of them may still arrive.
    attempts: Vec<u64>,
}

impl BackupClaims {
    /// Whether this may be the newest point of this cluster. Point 0 with id 0 stands for an empty history.
    pub fn includes(&self, number: u64, id: u64) -> bool {
        match self.number.checked_sub(number) {
            Some(0) => number == 0 || self.attempts.contains(&id),
            Some(1) => id == self.parent,
            _ => false,
        }
    }

    /// The id that was last claimed for one of the two highest numbers.
    pub fn id_of(&self, number: u64) -> Option<u64> {
        match self.number.checked_sub(number)? {
            0 => self.attempts.last().copied(),
            1 => Some(self.parent),
            _ => None,
        }
    }

    pub fn apply(&mut self, command: BackupCommand) {
        match command {
            BackupCommand::Begin {
                previous,
                history,
                location,
            } if previous == self.history => {
                *self = Self {
                    history,
                    location,
                    ..Self::default()
                };
            }
            BackupCommand::Claim {
                history,
                number,
                parent,
                id,
            } if history == self.history && number > 0 && self.includes(number - 1, parent) => {
                if number > self.number {
                    self.attempts.clear();
                } else if self.attempts.len() >= BACKUP_CLAIMS_MAX {
                    self.attempts.remove(0);
                }
                self.number = number;
                self.parent = parent;
                self.attempts.push(id);
            }
            BackupCommand::Barrier | BackupCommand::Begin { .. } | BackupCommand::Claim { .. } => {}
        }
    }

    pub(super) fn encode(&self, out: &mut Encoder) {
        out.u64(self.history);
        out.text(&self.location);
        out.u64(self.number);
        out.u64(self.parent);
        out.count(self.attempts.len());
        self.attempts.iter().for_each(|id| out.u64(*id));
    }

    pub(super) fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        Ok(Self {
            history: input.u64()?,
            location: input.text()?,
            number: input.u64()?,
            parent: input.u64()?,
            attempts: input.list(Decoder::u64)?,
        })
    }
}

impl BackupCommand {
    pub(super) fn encode(&self, out: &mut Encoder) {
        match self {
            Self::Barrier => out.0.push(BARRIER),
            Self::Begin {
                previous,
                history,
                location,
            } => {
                out.kind(BEGIN).u64(*previous);
                out.u64(*history);
                out.text(location);
            }
            Self::Claim {
                history,
                number,
                parent,
                id,
            } => {
                out.kind(CLAIM).u64(*history);
                out.u64(*number);
                out.u64(*parent);
                out.u64(*id);
            }
        }
    }

    pub(super) fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        match input.u8()? {
            BARRIER => Ok(Self::Barrier),
            BEGIN => Ok(Self::Begin {
                previous: input.u64()?,
                history: input.u64()?,
                location: input.text()?,
            }),
            CLAIM => Ok(Self::Claim {
                history: input.u64()?,
                number: input.u64()?,
                parent: input.u64()?,
                id: input.u64()?,
            }),
            _ => Err(CommandError::Field("backup command")),
        }
    }
}
