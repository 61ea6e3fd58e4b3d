//! What the metrics and the probes need from other nodes. Background tasks collect it, so that neither waits for a node.

mod catch_up;
pub(crate) mod connections;
mod end_offsets;
pub mod health;
mod history;
mod in_sync;
mod readings;
mod report;
pub mod resources;
pub mod search;
mod series;
mod stalls;
mod start_file;
mod state;
pub mod usage;
pub mod waits;

pub use history::whole;
pub(crate) use report::report;
pub use start_file::StartFile;
pub use state::Behind;
pub(crate) use state::{EndOffsets, Monitoring, TopicSize, TopicSizes};
