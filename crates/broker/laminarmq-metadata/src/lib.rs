//! The cluster metadata: its commands and state, the validation of requested changes, and what follows from it, such as topic
//! configs, placement and access control. It uses no files, sockets, threads or clocks. This crate is internal: its interface may
//! change in any release.

#![expect(
    missing_docs,
    reason = "an internal crate: only what a name does not say is documented"
)]

pub mod access;
mod alter_plan;
mod backup;
pub mod balance;
mod checkpoint;
pub mod cluster;
mod codec;
mod command;
mod create_plan;
mod default_retention;
mod guard_error;
pub mod host;
mod image;
mod local_changes;
mod losses;
mod machine;
mod membership_codec;
mod move_plan;
mod partition;
mod peers;
mod placement;
pub mod producer_ids;
pub mod queues;
mod recovered;
mod replicas;
mod resource_plan;
mod security;
mod shared_map;
mod state;
pub mod throttle;
mod tiering;
pub mod topics;
pub mod wall_clock;

pub use alter_plan::{
    AlterError, AlterPlan, Alteration, GrowError, GrowPlan, Growth, SettingsChange, plan_alter,
    plan_grow,
};
pub use codec::CommandError;
pub use command::{Command, CreateTopic};
pub use create_plan::{
    CreateError, CreatePlan, CreatePolicy, DeleteError, NewTopic, TopicRef, plan_create,
    plan_delete,
};
pub use default_retention::RetentionDefaults;
pub use guard_error::{GuardError, NodeError};
pub use image::{Image, TopicImage};
pub use local_changes::{
    DeletedGroups, Leftover, LocalChange, OpenReplicas, Reassignment, local_changes,
};
pub use losses::{LostReplica, OnLoss, has_led, is_short, lacks_end};
pub use machine::{MetadataError, MetadataMachine, Outcome};
pub use move_plan::{MoveError, check_nodes_left, plan_move};
pub use partition::{Assignment, Move, TopicPartition};
pub use peers::{is_command_of, replace_node};
pub use placement::{spread, weights};
pub use recovered::{NewMetadata, RecoveredMetadata};
pub use replicas::{Emptied, LocalReplicas, StoredReplica, tuning};
pub use resource_plan::{ResourceAlteration, plan_resource};
pub use security::*;
pub use state::{
    Applied, ClientAddress, MetadataState, Replacement, ResourceConfigs, Topic, flatten,
};
pub use tiering::capacity::{TierCapacity, TierCapacityError};
