//! What a request can do, for any protocol.
//!
//! A service takes the [`RequestContext`] of its caller and a [permit](security::access), decides, and returns errors of the
//! domain. The handlers of a protocol ask for the permit, and translate.
//!
//! This crate is internal: its interface may change in any release.

#![expect(
    missing_docs,
    reason = "an internal crate: only what a name does not say is documented"
)]

pub mod backup;
mod change;
pub mod client;
pub mod clock_checks;
pub mod compaction;
pub mod configs;
mod context;
pub mod control;
pub mod disks;
pub mod founding;
pub mod groups;
pub mod leaders;
pub mod membership;
pub mod metadata;
pub mod mirrors;
pub mod monitoring;
pub mod partitions;
pub mod patterns;
pub mod power_loss;
pub mod producers;
pub mod queues;
pub mod reconciliation;
pub mod retention;
pub mod schemas;
pub mod security;
pub mod tiering;
mod topic_ref;
pub mod topic_restore;
pub mod topics;
pub mod transactions;

pub use change::ChangeError;
pub use context::{
    Caller, Clients, Disk, KafkaHandlers, NodeContext, Origin, RequestBudgets, RequestContext,
};
pub use control::respond as respond_to_control;
pub use laminarmq_types::access::Principal;
pub use topic_ref::TopicRef;
