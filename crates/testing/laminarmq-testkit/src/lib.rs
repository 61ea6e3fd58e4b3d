//! Test kit: real broker processes, real clients and raw sockets, for tests of the whole product.
//!
//! All helpers keep these rules:
//! - Every wait has a deadline, and waits for a condition instead of sleeping.
//! - A process started here is killed when its handle is dropped, also when the test panics.
//! - A process that logs a panic fails the test, at the latest when its handle is dropped.
//! - A helper that fails panics with the details. A missing tool fails the test; it is never skipped.

mod binary;
mod broker;
mod client;
pub mod cluster;
pub mod commands;
mod fixtures;
mod journal;
mod kcat;
mod panics;
mod ports;
pub mod power_cut;
mod process;
mod small_disk;
pub mod strace;
mod tempdir;
mod wait;
mod wire;

pub use binary::{binary, laminarmq, workspace_root};
pub use broker::{BrokerBuilder, BrokerProcess};
pub use client::{Client, StoredBatch, produce_request};
pub use fixtures::{unpack_data_v1, unpack_release};
pub use journal::{Entry, JournalReader, JournalWriter};
pub use kcat::kcat;
pub use panics::{assert_no_panic, assert_no_panic_in_process};
pub use ports::{free_addresses, free_port_block};
pub use process::{Finished, run, run_with_input};
pub use small_disk::SmallDisk;
pub use tempdir::TestDir;
pub use wait::{Deadline, Stopwatch, TimedOut, eventually, pause};
pub use wire::{FRAME_BYTES_MAX, Wire};

/// Whether the long form of the tests is enabled: `LAMINARMQ_LONG` is set, and neither empty nor 0.
#[must_use]
pub fn is_long() -> bool {
    std::env::var("LAMINARMQ_LONG").is_ok_and(|value| !value.is_empty() && value != "0")
}
