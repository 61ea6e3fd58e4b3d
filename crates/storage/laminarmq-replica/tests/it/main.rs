//! Integration tests of replication. Tests with their own allocator are a separate program.

#![allow(clippy::unwrap_used, reason = "this is test code")]

mod common;

mod compaction;
mod compaction_pass;
mod doubt;
mod fillers;
mod group;
mod hostile;
mod lost_markers;
mod no_room;
mod producers;
mod quiesce;
mod reads;
mod rejoin;
mod repair;
mod rules;
mod single;
mod snapshot;
mod tiering;
mod tiering_losses;
mod times;
mod transactions;
mod trim;
mod tuning;
