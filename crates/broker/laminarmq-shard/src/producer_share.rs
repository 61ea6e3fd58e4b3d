//! The share of a node's memory for the state of idempotent producers (`docs/adr/0009-producer-state-in-the-log.md`).
//!
//! The unit is one producer in one replica. Half of the share is divided equally: each replica has its *part*. The other half is
//! a *pool* for the active producers that exceed the part of their replica.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// The counters that all shards of a node share.
#[derive(Debug, Default)]
pub struct ProducerShare {
    half: u64,
    part: AtomicU64,
    producers: AtomicU64,
    pooled: AtomicU64,
    evictions: AtomicU64,
    rejections: AtomicU64,
}

/// The result of [`ProducerShare::take_usage`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerUsage {
    /// Number of producers in all replicas of the node.
    pub producers: u64,
    /// Number of producers that were evicted since the last call.
    pub evictions: u64,
    /// Number of batches that were rejected since the last call.
    pub rejections: u64,
}

/// What one replica uses of the share.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Charge {
    pub(super) producers: u64,
    pub(super) pooled: u64,
}

impl ProducerShare {
    /// Creates a share for this many producers.
    pub fn new(producers: u64) -> Self {
        Self {
            half: producers / 2,
            ..Self::default()
        }
    }

    /// Sets the number of replicas on the node.
    pub fn divide_among(&self, replicas: u64) {
        // Every partition accepts at least one producer, whatever the others do.
        self.part
            .store((self.half / replicas.max(1)).max(1), Relaxed);
    }

    /// Returns the usage, and resets the counts of events.
    pub fn take_usage(&self) -> ProducerUsage {
        ProducerUsage {
            producers: self.producers.load(Relaxed),
            evictions: self.evictions.swap(0, Relaxed),
            rejections: self.rejections.swap(0, Relaxed),
        }
    }

    pub(super) fn part(&self) -> u64 {
        self.part.load(Relaxed)
    }

    /// Whether the node has more producers than all parts together.
    pub(super) fn exceeds_parts(&self) -> bool {
        self.producers.load(Relaxed) > self.half
    }

    /// Whether partitions that have used their part reject new producers.
    pub fn is_pool_full(&self) -> bool {
        self.pooled.load(Relaxed) >= self.half
    }

    /// Replaces the charge of a replica.
    pub(super) fn update(&self, before: Charge, after: Charge) {
        if before != after {
            // The addition wraps, so it also subtracts.
            let producers = after.producers.wrapping_sub(before.producers);
            self.producers.fetch_add(producers, Relaxed);
            let pooled = after.pooled.wrapping_sub(before.pooled);
            self.pooled.fetch_add(pooled, Relaxed);
        }
    }

    pub(super) fn count_evictions(&self, producers: u64) {
        self.evictions.fetch_add(producers, Relaxed);
    }

    pub(super) fn count_rejection(&self) {
        self.rejections.fetch_add(1, Relaxed);
    }
}
