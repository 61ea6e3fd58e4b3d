//! Further types that the methods of a [`Stream`](crate::Stream) return.

// `docs/adr/0046-stream.md` has the design.
mod acks;
pub(crate) mod builder;
pub(crate) mod committer;
pub(crate) mod consumer;
mod descriptors;
mod dir_lock;
mod end_file;
pub(crate) mod error;
mod failures;
mod fetcher;
mod files;
pub(crate) mod follower;
mod group;
pub(crate) mod handle;
mod limits;
mod long_values;
mod owner;
pub(crate) mod pending;
mod positions;
mod process;
mod queue;
pub(crate) mod reader;
mod reads;
mod registry;
mod reserve;
mod retention;
mod round;
mod spool;
mod state_file;
mod tail;
mod task;
mod usage;
mod view;
mod workers;
mod writer;

pub use long_values::{ValueReader, ValueWriter};
pub use reader::{Batches, Records};

#[cfg(test)]
mod tests;
