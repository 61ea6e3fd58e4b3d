//! The identity of a node's data directory, and the liveness of the other nodes.

mod address_book;
mod bootstrap;
mod directory_ids;
mod epochs;
mod liveness;
mod slow_disk;

pub use address_book::AddressBook;
pub use bootstrap::{Bootstrap, BootstrapStep, DirectoryFacts, Replies, Round};
pub use directory_ids::{DirectoryIds, DirectoryReply, read_answer};
pub use epochs::{EpochState, FileId, LostFiles};
pub use liveness::NodeLiveness;
pub use slow_disk::{DiskState, SLOW_AFTER_TICKS, SlowDisk};
