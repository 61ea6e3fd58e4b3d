//! The host of a replicated state machine, on one replica: it proposes commands, holds responses until their commands are
//! committed, and keeps the log short with checkpoints. Consumer groups and the cluster metadata use it.

mod checkpoints;
mod machine;
mod proposals;

pub use machine::{CheckpointPart, LogEvent, Output, ProposalToken, Random, StateMachine};
pub use proposals::Host;
