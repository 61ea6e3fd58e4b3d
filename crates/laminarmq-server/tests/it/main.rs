//! Integration tests of the `laminarmq` binary.

mod common;

mod bench_failover;
mod cli;
mod completion;
mod corrupt_records;
mod demo;
mod everyday;
#[cfg(target_os = "linux")]
mod failed_sync;
mod files;
mod groups;
mod health;
#[cfg(target_os = "linux")]
mod hung_disk;
mod log;
mod one_node_away;
mod serve;
mod topics;
mod transfer;
mod verbs;
