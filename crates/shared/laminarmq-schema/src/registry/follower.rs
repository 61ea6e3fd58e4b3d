//! Applies the log to a registry, and says when a checkpoint is due.
//!
//! A checkpoint is written between other entries, and the log is then trimmed to the offset of its state. A node that starts there
//! reads the log three times: up to the end of the checkpoint to learn its token, again for its parts, and again for the commands.

use super::command::{Applied, Entry};
use super::state::Registry;
use crate::limits::CHECKPOINT_BYTES_MIN;

#[derive(Debug, Default)]
pub struct Follower {
    /// The offset of the entry that it needs next.
    position: i64,
    phase: Phase,
    /// The size of the commands since the end of the last checkpoint.
    command_bytes: usize,
}

#[derive(Debug, Default)]
enum Phase {
    #[default]
    Following,
    /// For a checkpoint whose commands are all in the log, which begins at `start`.
    Searching { start: i64 },
    /// The old registry serves until the new one is complete.
    Loading {
        checkpoint: u64,
        loaded: Box<Registry>,
    },
}

/// What an entry has led to.
#[derive(Debug, PartialEq, Eq)]
pub enum Fed {
    Nothing,
    /// The command with this token has taken effect.
    Applied(u64, Applied),
    /// Reading continues at an earlier position.
    Rewound,
}

/// The entries of a checkpoint, in log order. Once all are in the log, it can be trimmed to `at`.
pub struct Checkpoint {
    pub at: i64,
    pub entries: Vec<Entry>,
}

impl Follower {
    pub fn position(&self) -> i64 {
        self.position
    }

    /// Starts again, because the log does not have the position.
    pub fn restart(&mut self, registry: &mut Registry, start: i64) {
        *self = Self {
            position: start,
            ..Self::default()
        };
        match start {
            0 => *registry = Registry::default(),
            _ => self.phase = Phase::Searching { start },
        }
    }

    /// Entries before the position are ignored. An invalid one changes nothing.
    pub fn feed(
        &mut self,
        registry: &mut Registry,
        offset: i64,
        bytes: &[u8],
    ) -> Result<Fed, serde_json::Error> {
        if offset < self.position {
            return Ok(Fed::Nothing);
        }
        let entry = serde_json::from_slice(bytes)?;
        self.position = offset + 1;
        match (&mut self.phase, entry) {
            (Phase::Following, entry) => return Ok(self.follow(registry, entry, bytes.len())),
            (Phase::Searching { start }, Entry::End { checkpoint, at }) if at >= *start => {
                let mut loaded = Box::<Registry>::default();
                loaded.position = at;
                self.position = at;
                self.phase = Phase::Loading { checkpoint, loaded };
                return Ok(Fed::Rewound);
            }
            (
                Phase::Loading {
                    checkpoint: own,
                    loaded,
                },
                Entry::Part { checkpoint, part },
            ) if checkpoint == *own => loaded.load(part),
            (
                Phase::Loading {
                    checkpoint: own,
                    loaded,
                },
                Entry::End { checkpoint, .. },
            ) if checkpoint == *own => {
                *registry = std::mem::take(loaded);
                self.position = registry.position;
                self.phase = Phase::Following;
                return Ok(Fed::Rewound);
            }
            _ => {}
        }
        Ok(Fed::Nothing)
    }

    fn follow(&mut self, registry: &mut Registry, entry: Entry, bytes: usize) -> Fed {
        registry.position = self.position;
        match entry {
            Entry::Command(command) => {
                self.command_bytes += bytes;
                let token = command.token;
                return registry
                    .apply(self.position - 1, command)
                    .map_or(Fed::Nothing, |applied| Fed::Applied(token, applied));
            }
            Entry::End { .. } => self.command_bytes = 0,
            Entry::Part { .. } => {}
        }
        Fed::Nothing
    }

    /// Whether the log has grown by more than twice what a checkpoint would take.
    pub fn is_checkpoint_due(&self, registry: &Registry) -> bool {
        self.command_bytes > CHECKPOINT_BYTES_MIN.max(2 * registry.bytes())
    }
}

impl Checkpoint {
    /// The token must be new.
    pub fn of(registry: &Registry, checkpoint: u64) -> Self {
        let at = registry.position;
        let parts = registry
            .parts()
            .into_iter()
            .map(|part| Entry::Part { checkpoint, part });
        Self {
            at,
            entries: parts.chain([Entry::End { checkpoint, at }]).collect(),
        }
    }
}
