//! Further types that the methods of a [`Stream`](crate::Stream) return.

// `docs/adr/0046-stream.md` has the design.
pub(crate) mod builder;
pub(crate) mod consumer;
pub(crate) mod error;
mod files;
pub(crate) mod follower;
mod group;
pub(crate) mod handle;
mod limits;
mod long_values;
mod owner;
pub(crate) mod pending;
mod positions;
mod queue;
pub(crate) mod reader;
mod reads;
mod registry;
mod reserve;
mod spool;
mod state_file;
mod writer;

pub use long_values::{ValueReader, ValueWriter};
pub use reader::Records;

#[cfg(test)]
mod tests;
