//! What a request can do, for any protocol.
//!
//! A service takes the [`RequestContext`] of its caller and a [permit](security::access), decides, and returns errors of the
//! domain. The handlers of a protocol ask for the permit, and translate.

pub(crate) mod backup;
mod change;
pub(crate) mod client;
pub(crate) mod clock_checks;
pub(crate) mod compaction;
pub(crate) mod configs;
mod context;
pub(crate) mod control;
pub(crate) mod disks;
pub(crate) mod groups;
pub(crate) mod leaders;
pub(crate) mod membership;
pub(crate) mod metadata;
pub(crate) mod monitoring;
pub(crate) mod partitions;
pub(crate) mod patterns;
pub(crate) mod producers;
pub(crate) mod queues;
pub(crate) mod reconciliation;
pub(crate) mod retention;
pub(crate) mod schemas;
pub(crate) mod security;
mod topic_ref;
pub(crate) mod topic_restore;
pub(crate) mod topics;
pub(crate) mod transactions;

pub(crate) use change::ChangeError;
pub(crate) use context::{
    Caller, Clients, Disk, NodeContext, Origin, RequestBudgets, RequestContext,
};
pub(crate) use control::respond as respond_to_control;
pub(crate) use laminarmq_core::access::Principal;
pub(crate) use topic_ref::TopicRef;
