//! The cluster metadata: its commands and state, and the validation of requested changes.

mod alter_plan;
mod command;
mod create_plan;
mod image;
mod peers;
mod placement;
mod recovered;
mod resource_plan;
mod state;

pub use alter_plan::{
    AlterError, AlterPlan, Alteration, GrowError, GrowPlan, Growth, SettingsChange, plan_alter,
    plan_grow,
};
pub use command::{Command, CommandError, CreateTopic};
pub use create_plan::{
    CreateError, CreatePlan, CreatePolicy, DeleteError, NewTopic, TopicRef, plan_create,
    plan_delete,
};
pub use image::{Image, TopicImage};
pub use peers::{is_command_of, replace_node};
pub use placement::spread;
pub use recovered::{NewMetadata, RecoveredMetadata};
pub use resource_plan::{ResourceAlteration, plan_resource};
pub use state::{
    Applied, ClientAddress, MetadataState, Replacement, ResourceConfigs, Topic, TopicPartition,
    flatten,
};
