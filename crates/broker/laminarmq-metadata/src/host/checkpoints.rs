//! Decides when a checkpoint is written, and how much of the log is needed afterwards.
//!
//! The log is trimmed to the start of the previous checkpoint, not of the new one. So consumers and followers that are slightly
//! behind still get every command.

use super::machine::{CheckpointMode, CheckpointPart, ProposalToken, StateMachine};
use laminarmq_replica::LogIndex;

pub(super) struct Checkpoints<M: StateMachine> {
    /// Minimum of `bytes` for a checkpoint.
    bytes_min: u64,
    /// Bytes of commands since the start of the last checkpoint.
    bytes: u64,
    /// The part of `bytes` that belongs to that checkpoint.
    own_bytes: u64,
    /// Index of the first command of the last complete checkpoint.
    last: Option<LogIndex>,
    /// Id and index of the first command of a checkpoint whose end is not committed.
    unfinished: Option<(u64, LogIndex)>,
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
    pub(super) last_chunk: Option<ProposalToken>,
    /// Whether the cursor has reached the end of the state.
    pub(super) is_exhausted: bool,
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
            unfinished: None,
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
        match part {
            Some(CheckpointPart::Begin(id)) => {
                (self.bytes, self.own_bytes, self.unfinished) = (0, 0, Some((id, index)));
            }
            Some(CheckpointPart::End(id)) => {
                let finished = self.unfinished.take_if(|(begun, _)| *begun == id);
                self.last = finished.map(|(_, begin)| begin).or(self.last);
            }
            Some(CheckpointPart::Chunk(_)) | None => {}
        }
        self.is_postponed = false;
        self.bytes += length;
        let Some(CheckpointPart::Begin(id) | CheckpointPart::Chunk(id) | CheckpointPart::End(id)) =
            part
        else {
            return false;
        };
        self.own_bytes += length;
        let Some(pass) = self.under_way.as_mut().filter(|pass| pass.id == id) else {
            return false;
        };
        pass.cursor.get_or_insert_with(|| state.cursor());
        true
    }

    /// Whether the log has grown by more than a new checkpoint would take, or an interleaved checkpoint was abandoned: replicas
    /// keep what they have read of that in memory until the next one.
    pub(super) fn is_due(&self, state: &M) -> bool {
        let size = state.checkpoint_bytes().max(self.own_bytes);
        let is_abandoned =
            M::CHECKPOINT_MODE == CheckpointMode::Interleaved && self.unfinished.is_some();
        !self.is_postponed && (is_abandoned || self.bytes > self.bytes_min.max(2 * size))
    }

    pub(super) fn begin(&mut self, id: u64) {
        self.under_way = Some(Pass {
            id,
            cursor: None,
            chunks: 0,
            last_chunk: None,
            is_exhausted: false,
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
