//! What a request can do, for any protocol.
//!
//! A service takes the [`RequestContext`] of its caller and a [permit](security::access), decides, and returns errors of the
//! domain. The handlers of a protocol ask for the permit, and translate.

pub(crate) mod backup_state;
pub(crate) mod backups;
mod change;
pub(crate) mod configs;
mod connections;
mod context;
mod disk;
mod forwarded;
pub(crate) mod groups;
pub(crate) mod health;
mod internal_topics;
mod job_watchers;
pub(crate) mod leaders;
pub(crate) mod membership;
pub(crate) mod metadata;
pub(crate) mod monitoring;
pub(crate) mod node_port;
pub(crate) mod partitions;
pub(crate) mod patterns;
pub(crate) mod producers;
pub(crate) mod queues;
pub(crate) mod quorum;
pub(crate) mod redirection;
mod relay;
pub(crate) mod restore;
pub(crate) mod restore_state;
pub(crate) mod restores;
mod schema_state;
pub(crate) mod schemas;
pub(crate) mod security;
pub(crate) mod shares;
mod topic_ref;
pub(crate) mod topics;
pub(crate) mod transactions;

pub(crate) use change::ChangeError;
pub(crate) use context::{Caller, NodeContext, Origin, RequestContext};
pub(crate) use job_watchers::JobWatchers;
pub(crate) use laminarmq_core::access::Principal;
pub(crate) use schema_state::Schemas;
pub(crate) use topic_ref::TopicRef;
