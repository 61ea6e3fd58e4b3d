//! The host of a replicated state machine, on one replica: it proposes commands, holds responses until their commands are
//! committed, and keeps the log short with checkpoints. Consumer groups, transactions and the cluster metadata use it. A state machine that
//! serves requests on the leader also has the life cycle of a coordinator (`life_cycle` of `laminarmq-coordinator`).

mod checkpoints;
mod loading;
mod machine;
mod proposals;

pub use loading::Loading;
pub use machine::{
    CheckpointMode, CheckpointPart, LogEvent, Output, ProposalToken, Random, StateMachine,
};
pub use proposals::Host;
