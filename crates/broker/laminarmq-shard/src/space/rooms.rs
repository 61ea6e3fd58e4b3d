//! The space that batches must leave, because a deletion writes before it frees anything.

use super::limits::{
    CHECKPOINT_ROOM_PART_MAX, CHECKPOINTS_PER_DELETION, EVICTION_BYTES, EVICTION_ROOM_PART_MAX,
    TRIM_BYTES,
};
use super::volume::Measure;
use laminarmq_types::limits::segment_bytes_of_disk;

/// All sizes are in bytes. The rooms for entries are only a part of the space that the logs have or can get, so that they cannot keep
/// the disk closed when nothing is left to delete.
#[derive(Debug, Default)]
pub(super) struct Rooms {
    /// For the copy of one segment.
    pub(super) copy: u64,
    /// For the entries with which all tiered partitions evict their records at the same time.
    pub(super) tiers: u64,
    /// What those could free. `None`: the disk has no tiered partition.
    pub(super) evictable: Option<u64>,
    /// For the entries with which all partitions trim their records.
    pub(super) checkpoints: u64,
    /// The part of that by which the reserve grows, so that other programs cannot take it.
    pub(super) reserved: u64,
    /// The size of the producers in one checkpoint of each partition, for which `checkpoints` has room.
    producer_bytes: u64,
}

impl Rooms {
    /// The rooms at a start, at which the reserve exceeds the margin by `reserved`. It keeps that size until the partitions have
    /// reported their producers.
    pub(super) fn at_start(reserved: u64) -> Self {
        Self {
            checkpoints: reserved,
            reserved,
            producer_bytes: reserved / CHECKPOINTS_PER_DELETION,
            ..Self::default()
        }
    }

    pub(super) fn fit_copy(&mut self, disk: Measure, largest_log_bytes: u64) {
        let segment = largest_log_bytes.min(segment_bytes_of_disk(disk.total));
        // The margin is free too, once the writes in progress have ended.
        self.copy = segment.saturating_sub(disk.margin() / 2);
    }

    pub(super) fn fit_tiers(&mut self, disk: Measure, replicas: usize, log_bytes: u64) {
        self.evictable = (replicas > 0).then_some(log_bytes);
        let usable = disk.free.saturating_add(log_bytes);
        self.tiers = (replicas as u64 * EVICTION_BYTES).min(usable / EVICTION_ROOM_PART_MAX);
    }

    /// `disk.free` includes what the reserve has for this room.
    pub(super) fn fit_checkpoints(
        &mut self,
        disk: Measure,
        partitions: u64,
        producer_bytes: u64,
        log_bytes: impl FnOnce() -> u64,
    ) {
        let producer_room = producer_bytes.saturating_mul(CHECKPOINTS_PER_DELETION);
        let mut room = producer_room.saturating_add(partitions * TRIM_BYTES);
        if room > disk.free / CHECKPOINT_ROOM_PART_MAX {
            room = room.min(disk.free.saturating_add(log_bytes()) / CHECKPOINT_ROOM_PART_MAX);
        }
        self.checkpoints = room;
        self.producer_bytes = producer_bytes;
        self.fit_reserved(disk);
    }

    /// Adds the room for the growth of the producers since [`Self::fit_checkpoints`], which alone limits and lowers that room.
    pub(super) fn follow_producers(&mut self, disk: Measure, producer_bytes: u64) {
        if producer_bytes > self.producer_bytes {
            self.checkpoints += (producer_bytes - self.producer_bytes) * CHECKPOINTS_PER_DELETION;
            self.producer_bytes = producer_bytes;
            self.fit_reserved(disk);
        }
    }

    fn fit_reserved(&mut self, disk: Measure) {
        let producer_room = self.producer_bytes.saturating_mul(CHECKPOINTS_PER_DELETION);
        // The usual size of the reserve has enough for the rest of a step.
        let step = disk.margin() / 2;
        self.reserved = producer_room.min(self.checkpoints) / step * step;
    }
}
