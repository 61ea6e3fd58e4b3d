//! What a partition keeps in the caches of its shard.
//!
//! A batch stays in the tail cache only for someone who is likely to want it: a follower that lacks it, or a consumer that has fetched
//! recently. Otherwise the next request reuses its memory, which is still in the processor's cache. Followers keep no batches, because
//! theirs share buffers with those of other partitions.

use super::Partition;
use crate::ShardTypeConfig;
use crate::caches::Caches;
use laminarmq_replica::LogIndex;

impl<O: ShardTypeConfig> Partition<O> {
    /// Counts a fetch. One that finds nothing is no use of the caches, but will want the next batches.
    pub(crate) fn record_fetch(&mut self, bytes: u64, caches: &mut Caches) {
        self.expect_fetch();
        if bytes > 0 {
            self.touch_caches(caches);
        }
    }

    /// Keeps the next batches in the cache.
    pub(crate) fn expect_fetch(&mut self) {
        self.caching.fetched_end = LogIndex(self.replica.log().end_index());
    }

    /// Call this after the replica has run.
    pub(crate) fn update_caches(&mut self, caches: &mut Caches) {
        let end = self.replica.log().end_index();
        if let Some(first) = self.replica.first_cached() {
            if first > self.caching.fetched_end || !self.replica.is_leader() {
                self.replica.evict_replicated();
            }
            self.replica
                .shrink_tail_cache(caches.limits.tail_bytes_of_one());
        }
        if std::mem::replace(&mut self.caching.counted_end, end) != end {
            self.touch_caches(caches);
        } else {
            caches
                .tails
                .shrink(&mut self.caching.tail, self.replica.tail_cache_bytes());
        }
    }

    fn touch_caches(&mut self, caches: &mut Caches) {
        let tail_bytes = self.replica.tail_cache_bytes();
        caches
            .tails
            .touch(self.group, &mut self.caching.tail, tail_bytes);
        let index_bytes = self.replica.log().index_cache_bytes() as u64;
        let counted = index_bytes.saturating_sub(caches.limits.exempt_index_bytes);
        caches
            .indexes
            .touch(self.group, &mut self.caching.index, counted);
    }

    /// Frees at least this many bytes of the tail cache, or all, if the partition is the least recently used one.
    pub(crate) fn evict_batches(&mut self, bytes: u64, caches: &mut Caches) {
        if (caches.tails).spare_if_used(self.group, &mut self.caching.tail) {
            return;
        }
        let kept = self.replica.tail_cache_bytes().saturating_sub(bytes);
        self.replica.shrink_tail_cache(kept);
        caches
            .tails
            .shrink(&mut self.caching.tail, self.replica.tail_cache_bytes());
    }

    /// Entries that a full disk does not take count again from the next use on.
    pub(crate) fn evict_index_entries(&mut self, caches: &mut Caches) {
        if (caches.indexes).spare_if_used(self.group, &mut self.caching.index) {
            return;
        }
        self.replica.shrink_index_cache();
        caches.indexes.shrink(&mut self.caching.index, 0);
    }

    /// Call this before the replica is closed.
    pub(crate) fn leave_caches(&mut self, caches: &mut Caches) {
        let mut caching = std::mem::take(&mut self.caching);
        caches.tails.shrink(&mut caching.tail, 0);
        caches.indexes.shrink(&mut caching.index, 0);
    }
}
