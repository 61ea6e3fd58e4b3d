//! The background work for share groups and queues, in the partitions of this node.

mod checks;
mod dead_letters;
mod local;
pub(crate) mod readers;
mod timers;

pub use crate::tiering::job_scans::read_tiers;
pub use checks::check;
pub use dead_letters::move_dead_letters;
pub use readers::follow_readers;
pub use timers::send_clocks;
