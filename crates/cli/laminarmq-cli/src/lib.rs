//! The commands of `laminarmq` that are clients of a cluster. This crate is internal: its interface may change in any release.
//!
//! It is optimized for size, and does not depend on the broker. Code that runs for each record belongs in [`laminarmq_text`].

#![expect(
    missing_docs,
    reason = "an internal crate: only what a name does not say is documented"
)]

mod acl;
mod age_limit;
mod apply;
mod authority;
pub mod backup;
pub mod bench;
mod bootstrap;
mod brokers;
mod cluster;
mod command;
mod confirm;
mod confirm_new;
mod confirm_time;
mod connections;
mod consume;
mod data_dirs;
mod demo;
mod discard_lost;
mod disks;
mod finalize_upgrade;
mod gaps;
mod group;
mod health;
mod interrupt;
mod isolation;
pub mod local_login;
mod login;
mod losses;
mod membership;
pub mod memory;
mod mirrors;
mod moves;
mod names;
mod offset_position;
mod partition_watch;
mod pattern;
mod produce;
mod profile;
mod queues;
mod quota;
mod rate;
mod recover;
mod registry;
mod schema;
pub mod spellings;
mod tiering;
mod time;
mod token;
mod topic;
mod topic_config;
mod topic_log;
mod transactions;
mod transfer;
mod user;
pub mod values;
mod watch;

pub use apply::start::StartFile;
use brokers::BrokerArgs;
pub use brokers::uses_default_address;
pub use command::{ClientCommand, JsonArgs};
use command::{on_client_runtime, on_stack_for_schemas};
pub use data_dirs::DataDirs;
pub use login::{Properties, jaas};
pub use queues::guard;
pub use recover::{RecoverArgs, TRANSACTIONS_ADVICE, offset_gap_advice};
pub use topic::typed_setting::parse as parse_topic_config;
