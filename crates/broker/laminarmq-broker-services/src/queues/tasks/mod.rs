//! The background work for share groups and queues, in the partitions of this node.

mod checks;
mod dead_letters;
mod local;
mod tier_reads;
mod timers;

pub use checks::check;
pub use dead_letters::move_dead_letters;
pub use tier_reads::read_tiers;
pub use timers::send_clocks;
