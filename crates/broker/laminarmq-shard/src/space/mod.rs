//! Free disk space: what shards see of it, and the [`Keeper`] that decides who gets it.

mod charge;
mod keeper;
pub mod limits;
mod rooms;
mod volume;

#[cfg(test)]
mod tests;

pub(crate) use charge::SpaceCharge;
pub use keeper::{CopyRoom, Keeper, SpaceNumbers};
pub use volume::{Measure, Volume};

use laminarmq_types::ids::NodeId;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// What the free disk space allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Level {
    Open = 0,
    Stopped = 1,
    Exhausted = 2,
}

/// The kind of write that found no space.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// Batches that were accepted before.
    Data,
    /// Writes that free space or keep replicas running.
    Upkeep,
}

/// The free space of this node and of the others. No call blocks.
pub trait DiskSpace: Send + Sync {
    fn level(&self) -> Level;

    /// Returns whether there is space for a client's batch, and subtracts it from the budget.
    fn admits(&self, bytes: usize) -> bool;

    /// Reports an admitted batch that is not written yet. No check gives its space to another batch before [`Self::end_write`].
    fn begin_write(&self, bytes: u64);

    fn end_write(&self, bytes: u64);

    /// Reports that the producers of a replica take `after` instead of `before` bytes in a checkpoint. Growth is subtracted from the
    /// budget at once.
    fn charge_producers(&self, before: u64, after: u64);

    /// Returns whether there is space to roll a segment for the copy that frees its deleted records, and counts that roll.
    fn admits_roll(&self) -> bool;

    /// How many more bytes of batches there is space for.
    fn spare_bytes(&self) -> u64;

    /// Whether blocks that are allocated ahead should return now, so that they do not keep batches or compaction from the disk.
    fn is_nearly_full(&self) -> bool {
        self.level() != Level::Open
    }

    /// Reports that a replica waits for space.
    fn is_short(&self, need: Need);

    /// Whether [`Self::full_nodes`] are any; it takes no lock.
    fn has_full_nodes(&self) -> bool;

    /// Other nodes that reject produce requests because their disks are full.
    fn full_nodes(&self) -> Arc<[NodeId]>;
}

/// Disks whose state the caller sets, for tests and simulations.
#[derive(Debug)]
pub struct FixedSpace(Mutex<(Level, Arc<[NodeId]>)>);

impl FixedSpace {
    pub fn unlimited() -> Arc<Self> {
        Arc::new(Self(Mutex::new((Level::Open, Arc::new([])))))
    }

    pub fn set_level(&self, level: Level) {
        self.lock().0 = level;
    }

    pub fn set_full_nodes(&self, nodes: Arc<[NodeId]>) {
        self.lock().1 = nodes;
    }

    fn lock(&self) -> MutexGuard<'_, (Level, Arc<[NodeId]>)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl DiskSpace for FixedSpace {
    fn spare_bytes(&self) -> u64 {
        if self.level() == Level::Open {
            u64::MAX
        } else {
            0
        }
    }

    fn level(&self) -> Level {
        self.lock().0
    }

    fn admits(&self, _bytes: usize) -> bool {
        self.level() == Level::Open
    }

    fn begin_write(&self, _bytes: u64) {}

    fn end_write(&self, _bytes: u64) {}

    fn charge_producers(&self, _before: u64, _after: u64) {}

    fn admits_roll(&self) -> bool {
        true
    }

    fn is_short(&self, _need: Need) {}

    fn has_full_nodes(&self) -> bool {
        !self.lock().1.is_empty()
    }

    fn full_nodes(&self) -> Arc<[NodeId]> {
        Arc::clone(&self.lock().1)
    }
}
