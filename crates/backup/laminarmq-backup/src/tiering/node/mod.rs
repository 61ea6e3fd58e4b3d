//! What the nodes of a cluster do for its tiers, within the rounds of the backup and beside them.

mod damage;
pub(crate) mod origins;
mod records;
pub(crate) mod round;
mod saved_log;
pub(crate) mod space;
pub(crate) mod trust;
pub(crate) mod upload;
mod writer;
