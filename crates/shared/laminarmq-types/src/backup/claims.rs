//! Says which restore points this cluster has written. A copy of its data directories has the same history, and must notice that
//! it is not the only writer (`docs/adr/0042-backups.md`).

use crate::limits::BACKUP_CLAIMS_MAX;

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
    pub parent: u64,
    /// The attempts to create it. Any of them may still arrive.
    pub attempts: Vec<u64>,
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
}
