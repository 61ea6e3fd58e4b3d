//! Integration tests of the log.
//!
//! The crash matrices are in the program `exhaustive`, which also runs the models with more cases.
//!
//! The tests with a counting allocator are in `allocations/`.

#![allow(clippy::unwrap_used, reason = "this is test code")]

mod common;
mod hooked;
mod repair;
mod replay;

mod appendable;
mod beside;
mod conformance;
mod crash;
mod damage;
mod direct_writes;
mod durable;
mod edges;
mod fixtures;
mod full_disk;
mod golden;
mod group_commit;
mod index_cache;
mod index_files;
mod live_files;
mod lost_files;
mod model;
mod open_files;
mod prefix;
mod proofs;
mod reader_handles;
mod reclaim;
mod recovery;
mod removal;
mod retention;
mod rewrite;
mod sealed_segments;
mod segmented_log;
mod sparse;
mod stored;
mod stored_lookup;
mod stream;
mod sync_order;
mod verified_reads;
mod write_behind;

/// The models run one in this number of their cases.
const CASES_DIVISOR: u64 = 100;
