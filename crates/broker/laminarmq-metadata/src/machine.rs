//! The metadata on one node: applies the events of its log, and writes checkpoints while this node leads.
//!
//! - A node with all earlier commands ignores checkpoints.
//! - If the log starts later, the node loads the next complete checkpoint, and then applies the changes that were committed while
//!   it was written. Until then it keeps its previous state.

use super::checkpoint::{Entry, decode_state};
use super::codec::CommandError;
use super::command::Command;
use super::local_changes::differences;
use super::state::{Applied, MetadataState};
use crate::host::{Host, LogEvent, Output, Random};
use laminarmq_replica::LogIndex;
use laminarmq_types::features::FeatureLevel;

/// See the module's documentation.
pub struct MetadataMachine {
    state: MetadataState,
    /// Index of the last command.
    applied: LogIndex,
    replay: Replay,
    host: Host<MetadataState, ()>,
    leads: bool,
    random: Random,
}

enum Replay {
    Complete,
    AwaitingCheckpoint,
    Loading(Partial),
}

/// A checkpoint whose end has not been reached.
#[derive(Default)]
struct Partial {
    id: u64,
    chunks: u32,
    bytes: Vec<u8>,
    /// The changes since its first command.
    later: Vec<Command>,
}

/// The effect of an event on the state.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    Unchanged,
    /// The result of a command.
    Applied(Applied),
    /// A checkpoint has replaced the state, with the same effect as these results.
    Restored(Vec<Applied>),
}

/// Why a node cannot follow the metadata log, and must stop.
#[derive(Debug, thiserror::Error)]
pub enum MetadataError {
    #[error(transparent)]
    Command(#[from] CommandError),
    #[error("the cluster has feature level {0}, and this program supports levels up to {max}: use a newer version", max = FeatureLevel::SUPPORTED)]
    Level(FeatureLevel),
}

impl Outcome {
    pub fn into_changes(self) -> Vec<Applied> {
        match self {
            Self::Unchanged => Vec::new(),
            Self::Applied(applied) => vec![applied],
            Self::Restored(changes) => changes,
        }
    }
}

impl MetadataMachine {
    /// Creates the machine for a log whose first entry is `start`. See [`Host::new`] for `checkpoint_bytes_min`.
    pub fn new(start: LogIndex, checkpoint_bytes_min: u64, random: Random) -> Self {
        Self {
            state: MetadataState::new(),
            applied: LogIndex(0),
            replay: if start > LogIndex(1) {
                Replay::AwaitingCheckpoint
            } else {
                Replay::Complete
            },
            host: Host::new(checkpoint_bytes_min),
            leads: false,
            random,
        }
    }

    /// A machine that never leads, and so writes no checkpoints.
    pub fn for_reading(start: LogIndex) -> Self {
        Self::new(start, u64::MAX, Box::new(|| [0; 16]))
    }

    pub fn state(&self) -> &MetadataState {
        &self.state
    }

    pub fn applied_index(&self) -> LogIndex {
        self.applied
    }

    /// Whether the state includes all commands up to the last one.
    pub fn is_complete(&self) -> bool {
        matches!(self.replay, Replay::Complete)
    }

    pub fn on_event(
        &mut self,
        event: LogEvent,
        out: &mut Vec<Output<(), ()>>,
    ) -> Result<Outcome, MetadataError> {
        let mut outcome = Outcome::Unchanged;
        match event {
            LogEvent::Applied { index, command, .. } => outcome = self.apply(index, &command)?,
            LogEvent::Reset { .. } => self.replay = Replay::AwaitingCheckpoint,
            LogEvent::LeadershipChanged { leads, .. } => {
                self.leads = leads;
                self.host.refuse_all(|()| (), out);
            }
            LogEvent::Proposed { token, result, .. } => {
                self.host.complete_proposal(token);
                if result.is_err() {
                    // The next command starts another attempt.
                    self.host.refuse_all(|()| (), out);
                    return Ok(outcome);
                }
                self.host.committed(token, out);
            }
        }
        // Checkpoints are written only in the form of these levels. An older log has a leader before it is migrated.
        let is_migrated = self.state.level() >= FeatureLevel::PREVIOUS;
        if self.leads && self.is_complete() && is_migrated {
            self.host.advance(&self.state, &mut self.random, out);
        }
        Ok(outcome)
    }

    /// Applies a committed command.
    pub fn apply(&mut self, index: LogIndex, command: &[u8]) -> Result<Outcome, MetadataError> {
        assert!(
            index > self.applied,
            "command {index} after {}",
            self.applied
        );
        self.applied = index;
        let entry = Entry::decode(command)?;
        self.host
            .applied(&self.state, index, entry.part(), command.len());
        let mut outcome = Outcome::Unchanged;
        match (&mut self.replay, entry) {
            (Replay::Complete, Entry::Change(command)) => {
                outcome = Outcome::Applied(self.state.apply(command));
            }
            (Replay::AwaitingCheckpoint | Replay::Loading(_), Entry::Begin { id }) => {
                self.replay = Replay::Loading(Partial {
                    id,
                    ..Partial::default()
                });
            }
            (Replay::Loading(partial), Entry::Change(command)) => partial.later.push(command),
            (Replay::Loading(partial), Entry::Chunk { id, number, bytes })
                if (id, number) == (partial.id, partial.chunks) =>
            {
                partial.chunks += 1;
                partial.bytes.extend_from_slice(bytes);
            }
            (Replay::Loading(partial), Entry::End { id, chunks })
                if (id, chunks) == (partial.id, partial.chunks) =>
            {
                let mut state = decode_state(&partial.bytes)?;
                for command in partial.later.drain(..) {
                    state.apply(command);
                }
                outcome = Outcome::Restored(differences(&self.state, &state));
                (self.state, self.replay) = (state, Replay::Complete);
            }
            _ => {}
        }
        if self.state.level() > FeatureLevel::SUPPORTED {
            return Err(MetadataError::Level(self.state.level()));
        }
        Ok(outcome)
    }
}

#[cfg(test)]
mod tests;
