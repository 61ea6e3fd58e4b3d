//! The threads of a node: shards, flusher, controller and coordinators.
//!
//! The generic code of the shard, the replica and the log is compiled here.
//!
//! This crate is internal: its interface may change in any release, except for the items that `laminarmq-broker` exports.

#![expect(
    missing_docs,
    reason = "an internal crate: only what a name does not say is documented"
)]

pub mod controller;
pub mod coordinators;
pub mod errands;
pub mod flusher;
mod queue;
pub mod shards;
