//! Integration tests with brokers that run in this process.
//!
//! No test here may start a process: until it runs its program, a child holds the file locks and sockets of all threads,
//! and a broker that another test restarts would find them in use.

#![allow(clippy::unwrap_used, reason = "this is test code")]

mod common;

mod admin;
mod clock_jumps;
mod cluster;
mod compaction;
mod connections;
mod consumer_groups;
mod descriptors;
mod fetch_sessions;
mod groups;
mod http;
mod large_batches;
mod lifecycle;
mod memory;
mod metrics;
mod produce_fetch;
mod recover;
mod retention;
mod scrub;
mod security;
mod settings;
mod share_consumers;
mod share_groups;
mod temporary;
mod topic_ids;
mod topics;
mod transactions;
