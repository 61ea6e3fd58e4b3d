//! Whole nodes. Shards, the metadata, group coordinators, and the decisions at a start are the product's own; this module
//! moves messages, bytes and time, as the broker does.
//!
//! Raft messages, heartbeats and requests to the leader of a partition pass the faulty network. Other requests between nodes take no
//! time, and need both directions of it. Most requests of clients take no time either. All topics have `flush=sync`.

mod backup;
mod checks;
mod clocks;
mod consumers;
mod controller;
mod directory;
mod disks;
mod engine;
mod faults;
mod flusher;
mod forwarding;
mod full_disks;
mod full_links;
mod groups;
mod links;
mod membership;
mod mirrors;
mod operator;
mod producer_ids;
mod promises;
mod questions;
mod queues;
mod replication;
mod restores;
mod space;
mod startup;
mod tiering;
mod topics;
mod traffic;
mod transactions;
mod world;

pub(crate) use traffic::{REST_SECONDS, Traffic, measure};
pub(crate) use world::run;
