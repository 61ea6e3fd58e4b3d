//! Integration tests of the `laminarmq` binary.

mod common;

mod bench_failover;
mod bulk;
mod cli;
mod cluster_info;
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
mod input;
mod log;
mod messages;
mod migration;
mod one_node_away;
mod other_history;
mod other_tools;
mod profiles;
mod queues;
mod search;
mod security;
mod serve;
mod topics;
mod transactions;
mod transfer;
mod verbs;
mod watch;
