//! The state of a partition of `__consumer_offsets` as a replicated state machine.

use super::checkpoint::Cursor;
use super::command::{Change, Command};
use super::request::Answer;
use super::state::State;
use laminarmq_metadata::host::{self, CheckpointMode, CheckpointPart, StateMachine};

/// An action that the caller must perform for a coordinator.
pub type Output<R> = host::Output<R, Answer>;

pub(crate) type Outputs<R> = Vec<Output<R>>;

pub(crate) type GroupHost<R> = host::Host<State, R>;

impl Command {
    pub(super) fn checkpoint_part(&self) -> Option<CheckpointPart> {
        match self {
            Self::Change(_) => None,
            Self::CheckpointBegin { id, .. } => Some(CheckpointPart::Begin(*id)),
            Self::CheckpointChunk { id, .. } => Some(CheckpointPart::Chunk(*id)),
            Self::CheckpointEnd { id, .. } => Some(CheckpointPart::End(*id)),
        }
    }
}

impl StateMachine for State {
    type Change = Change;
    type Answer = Answer;
    type Cursor = Cursor;

    const CHECKPOINT_MODE: CheckpointMode = CheckpointMode::Interleaved;

    fn encode(change: Change) -> (Vec<u8>, Option<String>) {
        let group = change.group().map(str::to_owned);
        (Command::from(change).encode(), group)
    }

    fn checkpoint_bytes(&self) -> u64 {
        self.bytes()
    }

    fn checkpoint_begin(id: u64) -> Vec<u8> {
        let mode = Self::CHECKPOINT_MODE;
        Command::CheckpointBegin { id, mode }.encode()
    }

    fn cursor(&self) -> Cursor {
        Cursor::default()
    }

    fn checkpoint_chunk(&self, cursor: &mut Cursor, id: u64, number: u32) -> Option<Vec<u8>> {
        let changes = cursor.next_chunk(self)?;
        Some(
            Command::CheckpointChunk {
                id,
                number,
                changes,
            }
            .encode(),
        )
    }

    fn checkpoint_end(id: u64, chunks: u32) -> Vec<u8> {
        Command::CheckpointEnd { id, chunks }.encode()
    }
}
