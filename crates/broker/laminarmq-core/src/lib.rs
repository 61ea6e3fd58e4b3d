//! The decisions of a laminarmq node, without files, sockets, threads, clocks or an async runtime. The broker carries them out,
//! and the simulator runs them. This crate is internal: its interface may change in any release.

#![expect(
    missing_docs,
    reason = "an internal crate: only what a name does not say is documented"
)]

pub mod access;
pub mod balance;
pub mod cluster;
pub mod envelope;
pub mod features;
pub mod groups;
pub mod host;
pub mod ids;
pub mod limits;
pub mod metadata;
pub mod mirrors;
pub mod moves;
mod offset_floors;
pub mod participant;
pub mod queues;
pub mod restore;
pub mod shard;
pub mod space;
pub mod throttle;
pub mod time;
pub mod topics;
pub mod transactions;
pub mod wall_clock;
