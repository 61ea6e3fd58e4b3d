//! What the metrics and the probes need from other nodes. Background tasks collect it, so that neither waits for a node.

mod catch_up;
mod end_offsets;
mod history;
mod in_sync;
pub(super) mod queue_troubles;
mod state;
pub(crate) mod usage;

pub(crate) use state::{Behind, EndOffsets, Monitoring};
