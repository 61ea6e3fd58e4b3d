//! Decides when a checkpoint is written, and how much of the log is needed afterwards.
//!
//! The log is trimmed to the start of the previous checkpoint, not of the new one. So consumers and followers that are slightly
//! behind still get every command.

use super::machine::{CheckpointPart, ProposalToken, StateMachine};
use laminarmq_replica::LogIndex;

pub(super) struct Checkpoints<M: StateMachine> {
    /// Minimum of `bytes` for a checkpoint.
    bytes_min: u64,
    /// Bytes of commands since the start of the last checkpoint.
    bytes: u64,
    /// The part of `bytes` that belongs to that checkpoint.
    own_bytes: u64,
    /// Index of the first command of the last checkpoint.
    last: Option<LogIndex>,
    /// The last attempt was given up, and no command was committed since. An immediate retry would be rejected as well, for
    /// example during a transfer of the leadership.
    pub(super) is_postponed: bool,
    pub(super) under_way: Option<Pass<M>>,
}

/// A checkpoint that this host writes.
pub(super) struct Pass<M: StateMachine> {
    pub(super) id: u64,
    /// Set once the first command is applied.
    pub(super) cursor: Option<M::Cursor>,
    pub(super) chunks: u32,
    /// Token of the last command, once it is proposed.
    pub(super) end: Option<ProposalToken>,
    previous: Option<LogIndex>,
}

impl<M: StateMachine> Checkpoints<M> {
    pub(super) fn new(bytes_min: u64) -> Self {
        Self {
            bytes_min,
            bytes: 0,
            own_bytes: 0,
            last: None,
            is_postponed: false,
            under_way: None,
        }
    }

    /// See [`Host::applied`](super::Host::applied).
    pub(super) fn applied(
        &mut self,
        state: &M,
        index: LogIndex,
        part: Option<CheckpointPart>,
        length: u64,
    ) -> bool {
        if let Some(CheckpointPart::Begin(_)) = part {
            (self.bytes, self.own_bytes, self.last) = (0, 0, Some(index));
        }
        self.is_postponed = false;
        self.bytes += length;
        let Some(CheckpointPart::Begin(id) | CheckpointPart::Later(id)) = part else {
            return false;
        };
        self.own_bytes += length;
        let Some(pass) = self.under_way.as_mut().filter(|pass| pass.id == id) else {
            return false;
        };
        pass.cursor.get_or_insert_with(|| state.cursor());
        true
    }

    /// Whether the log has grown by more than a new checkpoint would take.
    pub(super) fn is_due(&self, state: &M) -> bool {
        !self.is_postponed
            && self.bytes
                > self
                    .bytes_min
                    .max(2 * state.checkpoint_bytes().max(self.own_bytes))
    }

    pub(super) fn begin(&mut self, id: u64) {
        self.under_way = Some(Pass {
            id,
            cursor: None,
            chunks: 0,
            end: None,
            previous: self.last,
        });
    }

    /// Processes a committed proposal. After the end of a checkpoint, returns the first entry that is still needed.
    pub(super) fn committed(&mut self, token: ProposalToken) -> Option<LogIndex> {
        self.under_way
            .take_if(|pass| pass.end == Some(token))?
            .previous
    }
}
