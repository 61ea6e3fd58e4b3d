//! The limits that the caches of a shard's partitions share. The least recently used partition is evicted first.

use laminarmq_replica::{GroupId, LogIndex};
use std::collections::BTreeMap;

/// The sizes of the caches of one shard, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CacheLimits {
    /// Recent batches.
    pub tail_bytes: u64,
    /// Index entries, without those that are exempt.
    pub index_bytes: u64,
    /// The index entries that each partition may have in any case. With fewer, it would write to its index more often.
    pub exempt_index_bytes: u64,
}

impl CacheLimits {
    pub(super) const NONE: Self = Self {
        tail_bytes: u64::MAX,
        index_bytes: u64::MAX,
        exempt_index_bytes: u64::MAX,
    };

    /// One busy partition must not evict the newest batches of all others.
    pub(super) fn tail_bytes_of_one(&self) -> u64 {
        self.tail_bytes / 4
    }
}

pub(super) struct Caches {
    pub(super) limits: CacheLimits,
    pub(super) tails: Usage,
    pub(super) indexes: Usage,
}

impl Caches {
    pub(super) fn new(limits: CacheLimits) -> Self {
        Self {
            limits,
            tails: Usage::default(),
            indexes: Usage::default(),
        }
    }
}

/// The place of one partition in the caches.
#[derive(Default)]
pub(super) struct Caching {
    pub(super) tail: Share,
    pub(super) index: Share,
    /// The end of the log when its caches were last counted. They grow only with appends.
    pub(super) counted_end: u64,
    /// The end of the log at the last fetch. Once that entry is evicted, the consumer is gone or too slow for the cache.
    pub(super) fetched_end: LogIndex,
}

/// The partitions that have something in one cache.
#[derive(Default)]
pub(super) struct Usage {
    /// The sum of their shares.
    bytes: u64,
    /// By the number of a use. A later one moves a partition only when it would be evicted, so that it costs no change of the map.
    order: BTreeMap<u64, GroupId>,
    uses: u64,
}

/// What a [`Usage`] counts for one partition.
#[derive(Default)]
pub(super) struct Share {
    bytes: u64,
    used_at: u64,
    /// Its key in the order.
    listed_at: u64,
}

impl Usage {
    /// Sets the size of a share, and makes it the most recently used one.
    #[inline]
    pub(super) fn touch(&mut self, group: GroupId, share: &mut Share, bytes: u64) {
        if bytes == 0 {
            return self.shrink(share, 0);
        }
        self.uses += 1;
        share.used_at = self.uses;
        if share.bytes == 0 {
            self.list(group, share);
        }
        self.bytes = self.bytes - share.bytes + bytes;
        share.bytes = bytes;
    }

    fn list(&mut self, group: GroupId, share: &mut Share) {
        share.listed_at = share.used_at;
        self.order.insert(share.listed_at, group);
    }

    /// Returns whether a [victim](Self::victim) was used since it got its place, and then moves it to the right one.
    pub(super) fn spare_if_used(&mut self, group: GroupId, share: &mut Share) -> bool {
        let is_used = share.used_at != share.listed_at;
        if is_used {
            self.order.remove(&share.listed_at);
            self.list(group, share);
        }
        is_used
    }

    /// Lowers a share to at most this size. That is not a use.
    #[inline]
    pub(super) fn shrink(&mut self, share: &mut Share, bytes: u64) {
        if bytes < share.bytes {
            self.bytes -= share.bytes - bytes;
            share.bytes = bytes;
            if bytes == 0 {
                self.order.remove(&share.listed_at);
            }
        }
    }

    /// Above the limit: the first partition in the order, and the excess in bytes.
    pub(super) fn victim(&self, limit: u64) -> Option<(GroupId, u64)> {
        let excess = self.bytes.checked_sub(limit).filter(|it| *it > 0)?;
        self.order.values().next().map(|group| (*group, excess))
    }
}
