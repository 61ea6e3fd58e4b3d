//! The host of a replicated state machine, on one replica: it proposes commands, holds responses until their commands are
//! committed, and keeps the log short with checkpoints. Consumer groups, transactions and the cluster metadata use it. A state machine that
//! serves requests on the leader also has the life cycle of a coordinator (`life_cycle`).

mod checkpoints;
mod life_cycle;
mod loading;
mod machine;
mod proposals;

pub(crate) use life_cycle::{LifeCycle, Parts, Phase, Progress};
pub(crate) use loading::Loading;
pub use machine::{
    CheckpointMode, CheckpointPart, LogEvent, Now, Output, ProposalToken, Random, StateMachine,
};
pub use proposals::Host;
