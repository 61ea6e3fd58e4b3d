//! The cluster metadata: its commands and state, and the validation of requested changes.

mod alter_plan;
mod checkpoint;
mod codec;
mod command;
mod create_plan;
mod image;
mod local_changes;
mod machine;
mod peers;
mod placement;
mod recovered;
mod replicas;
mod resource_plan;
mod state;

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
pub use image::{Image, TopicImage};
pub use local_changes::{DeletedGroups, Leftover, LocalChange, local_changes};
pub use machine::{MetadataError, MetadataMachine, Outcome};
pub use peers::{is_command_of, replace_node};
pub use placement::spread;
pub use recovered::{NewMetadata, RecoveredMetadata};
pub use replicas::{Emptied, LocalReplicas, StoredReplica, tuning};
pub use resource_plan::{ResourceAlteration, plan_resource};
pub use state::{
    Applied, ClientAddress, MetadataState, Replacement, ResourceConfigs, Topic, TopicPartition,
    flatten,
};
