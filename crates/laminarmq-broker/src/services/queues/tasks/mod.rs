//! The background work for share groups and queues, in the partitions of this node.

mod checks;
mod dead_letters;
mod letter_batches;
mod local;
mod timers;

pub(crate) use checks::check;
pub(crate) use dead_letters::move_dead_letters;
pub(crate) use timers::send_clocks;
