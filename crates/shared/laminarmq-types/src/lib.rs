//! The ids, limits, errors and messages that shards, the metadata, the coordinators, backups and the command line share. It does no
//! I/O. This crate is internal: its interface may change in any release.
//!
//! A change here compiles all of them again, so a type that only one of them needs belongs there.

#![expect(
    missing_docs,
    reason = "an internal crate: only what a name does not say is documented"
)]

pub mod access;
pub mod backup;
pub mod features;
pub mod ids;
pub mod lag;
pub mod limits;
pub mod loss;
pub mod mirrors;
pub mod moves;
pub mod queues;
pub mod registry;
pub mod restore;
pub mod retention;
mod shard_error;
pub mod tiering;
pub mod time;
pub mod topic_names;
pub mod transactions;

pub use shard_error::ShardError;
