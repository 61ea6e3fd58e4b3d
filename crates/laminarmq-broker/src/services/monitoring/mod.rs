//! What the metrics and the probes need from other nodes. Background tasks collect it, so that neither waits for a node.

mod catch_up;
mod end_offsets;
mod in_sync;

pub(crate) use catch_up::{Behind, CatchUp};
pub(crate) use end_offsets::EndOffsets;

/// The state that the background tasks keep.
#[derive(Debug, Default)]
pub(crate) struct Monitoring {
    pub(crate) end_offsets: EndOffsets,
    pub(crate) catch_up: CatchUp,
}
