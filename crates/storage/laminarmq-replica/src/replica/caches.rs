//! The memory that a replica can do without. Its owner divides a limit among many replicas.

use laminarmq::{LogEnv, poll_ready};

use crate::LogIndex;
use crate::memory::free_spare_capacity;
use crate::replica::Replica;

/// The newest index entries are looked up again when they are committed.
const INDEX_ENTRIES_KEPT: u64 = 16;

impl<E: LogEnv> Replica<E> {
    /// The memory of the tail cache in bytes.
    pub fn tail_cache_bytes(&self) -> u64 {
        self.tail_cache.bytes()
    }

    /// The oldest entry of the tail cache.
    pub fn first_cached(&self) -> Option<LogIndex> {
        self.tail_cache.first()
    }

    /// Evicts the oldest entries of the tail cache until it has at most this size.
    pub fn shrink_tail_cache(&mut self, bytes: u64) {
        self.tail_cache.shrink_to(bytes);
        self.tail_cache_changed();
    }

    /// Evicts the entries of the tail cache that no follower needs.
    pub fn evict_replicated(&mut self) {
        let needed = self
            .is_leader()
            .then(|| self.consensus.first_unreplicated());
        self.tail_cache
            .evict_below(needed.flatten().unwrap_or(LogIndex(u64::MAX)));
        self.tail_cache_changed();
    }

    /// See [`Log::shrink_index_cache`](laminarmq::Log::shrink_index_cache).
    pub fn shrink_index_cache(&mut self) {
        let log = self.consensus.store_mut().log_mut();
        poll_ready(log.shrink_index_cache(INDEX_ENTRIES_KEPT));
    }

    /// Tells the Raft module which entries it can send without a read.
    pub(super) fn tail_cache_changed(&mut self) {
        let first = self.tail_cache.first().map_or(u64::MAX, LogIndex::get);
        self.consensus.store_mut().read_ahead.cached_from = first;
    }

    pub(super) fn free_spare_capacity(&mut self) {
        // A busy replica would allocate it again at once.
        if self.tracked.is_empty() {
            free_spare_capacity(&mut self.tracked);
            self.queue.free_spare_capacity();
            self.consensus.free_spare_capacity();
        }
    }
}
