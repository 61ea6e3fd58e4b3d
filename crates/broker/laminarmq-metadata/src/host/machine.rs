//! The interface between a state machine, its host, and the partition that has its log.

use bytes::Bytes;
use laminarmq_replica::{GroupId, LogIndex};
use laminarmq_types::ShardError;

/// Returns 16 random bytes.
pub type Random = Box<dyn FnMut() -> [u8; 16] + Send + Sync>;

/// Identifies a proposal of one host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProposalToken(pub u64);

/// State that is a function of the committed commands of a log.
pub trait StateMachine {
    /// What a proposal changes.
    type Change;
    /// A response that can wait for a proposal.
    type Answer;
    /// The position of a checkpoint that is being written.
    type Cursor;

    const CHECKPOINT_MODE: CheckpointMode;

    /// Returns the command, and the name of the part of the state that it changes, if it is a single one.
    fn encode(change: Self::Change) -> (Vec<u8>, Option<String>);

    /// Approximate size of a checkpoint, in bytes.
    fn checkpoint_bytes(&self) -> u64;

    /// The first command of a checkpoint.
    fn checkpoint_begin(id: u64) -> Vec<u8>;

    /// Called when the first command is applied. If commands have other sources than this host, the cursor must hold a copy of
    /// the state.
    fn cursor(&self) -> Self::Cursor;

    /// The command with the next part of the state; `None` after the last one.
    fn checkpoint_chunk(&self, cursor: &mut Self::Cursor, id: u64, number: u32) -> Option<Vec<u8>>;

    /// The last command of a checkpoint.
    fn checkpoint_end(id: u64, chunks: u32) -> Vec<u8>;
}

/// What becomes of the other proposals of a host while it writes a checkpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckpointMode {
    /// They wait for its end. The checkpoint has the state at its first command.
    Exclusive,
    /// They are written between its chunks, and the state is not copied. Each chunk has its part of the state as it is at that
    /// place of the log. So the chunks and the changes between them, applied in order to an empty state, must result in the state
    /// at the end. That holds if changes set or remove values without reading others.
    Interleaved,
}

/// A command that belongs to the checkpoint with this id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckpointPart {
    Begin(u64),
    Chunk(u64),
    End(u64),
}

/// Events that a partition sends to its state machine, in log order.
#[derive(Debug)]
pub enum LogEvent {
    /// A command is committed.
    Applied {
        group: GroupId,
        index: LogIndex,
        command: Bytes,
    },
    /// A proposal was committed, or rejected. Sent after the [`LogEvent::Applied`] of its command.
    Proposed {
        group: GroupId,
        token: ProposalToken,
        result: Result<LogIndex, ShardError>,
    },
    /// The log of the partition was reset: the commands that follow do not continue the earlier ones.
    Reset { group: GroupId },
    /// This node became the leader of the partition, and all earlier commands were sent before this event; or it is no
    /// longer the leader.
    LeadershipChanged { group: GroupId, leads: bool },
}

impl LogEvent {
    pub fn group(&self) -> GroupId {
        match self {
            Self::Applied { group, .. }
            | Self::Proposed { group, .. }
            | Self::Reset { group }
            | Self::LeadershipChanged { group, .. } => *group,
        }
    }
}

/// An action that the caller must perform for a host.
#[derive(Debug, PartialEq, Eq)]
pub enum Output<R, A> {
    /// Send the response to a request.
    Reply {
        /// The reply handle of the request.
        reply: R,
        answer: A,
    },
    /// Propose the command to the partition, in the order of the outputs, and report the result with the
    /// token.
    Propose {
        token: ProposalToken,
        command: Bytes,
    },
    /// The log before this index is no longer needed.
    Trim { first_kept: LogIndex },
}
