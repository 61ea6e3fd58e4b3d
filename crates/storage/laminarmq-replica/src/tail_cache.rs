//! The tail cache: recent entries of the log in memory, for consumers and followers at its end.
//!
//! The entries have no gaps and end where the log ends. The oldest are evicted first. All of them
//! are in the log as well, so any entry can be evicted at any time. Batches are shared, not copied:
//! a cached batch keeps the buffer alive in which it was received.

use std::collections::VecDeque;

use crate::memory::free_spare_capacity;
use crate::{EntryKind, LogIndex, LogPoint, Offset, Payload, PeerEntry};

/// Approximate memory in bytes for an entry without a payload: its place in a queue that is half empty, and the header of
/// its request.
const ENTRY_OVERHEAD_BYTES: u64 = 320;

#[derive(Clone, Debug)]
pub(crate) struct Cached {
    pub(crate) at: LogPoint,
    pub(crate) kind: EntryKind,
    pub(crate) flags: u8,
    /// The offset of its first record. For an internal entry: the offset of the next record.
    pub(crate) base_offset: Offset,
    pub(crate) payload: Payload,
}

impl Cached {
    fn cost(&self) -> u64 {
        self.payload.len() as u64 + ENTRY_OVERHEAD_BYTES
    }

    /// The entry as it is sent to a peer.
    pub(crate) fn to_peer_entry(&self) -> PeerEntry {
        PeerEntry {
            index: self.at.index,
            term: self.at.term,
            kind: self.kind,
            flags: self.flags,
            payload: self.payload.clone(),
        }
    }
}

/// The tail cache of one replica.
#[derive(Debug)]
pub(crate) struct TailCache {
    entries: VecDeque<Cached>,
    bytes: u64,
    bytes_max: u64,
}

impl TailCache {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self {
            entries: VecDeque::new(),
            bytes: 0,
            bytes_max,
        }
    }

    /// Adds the newest entry of the log. It stays at least until the next [`Self::shrink`].
    #[inline]
    pub(crate) fn push(&mut self, entry: Cached) {
        if let Some(last) = self.entries.back() {
            assert_eq!(
                last.at.index.get() + 1,
                entry.at.index.get(),
                "the cache has no gaps"
            );
        }
        self.bytes += entry.cost();
        self.entries.push_back(entry);
    }

    /// The index of the oldest entry.
    pub(crate) fn first(&self) -> Option<LogIndex> {
        self.entries.front().map(|entry| entry.at.index)
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Evicts the entries beyond the size limit.
    #[inline]
    pub(crate) fn shrink(&mut self) {
        self.shrink_to(self.bytes_max);
    }

    #[inline]
    pub(crate) fn shrink_to(&mut self, bytes: u64) {
        while self.bytes > bytes {
            let Some(oldest) = self.entries.pop_front() else {
                break;
            };
            self.bytes -= oldest.cost();
        }
        free_spare_capacity(&mut self.entries);
    }

    pub(crate) fn clear(&mut self) {
        self.entries.clear();
        self.bytes = 0;
    }

    /// Drops every entry below `end`.
    #[inline]
    pub(crate) fn evict_below(&mut self, end: LogIndex) {
        while let Some(oldest) = self.entries.pop_front_if(|entry| entry.at.index < end) {
            self.bytes -= oldest.cost();
        }
    }

    /// Drops every entry from `from` on.
    pub(crate) fn truncate(&mut self, from: LogIndex) {
        while self
            .entries
            .back()
            .is_some_and(|entry| entry.at.index >= from)
        {
            let entry = self.entries.pop_back().expect("just looked at");
            self.bytes -= entry.cost();
        }
    }

    pub(crate) fn get(&self, index: LogIndex) -> Option<&Cached> {
        let first = self.entries.front()?.at.index.get();
        self.entries
            .get(usize::try_from(index.get().checked_sub(first)?).ok()?)
    }

    /// The entries from the one that contains `offset` on, or `None` if that one is not cached.
    ///
    /// `offset` must be before the end offset.
    pub(crate) fn holding(&self, offset: Offset) -> Option<impl Iterator<Item = &Cached>> {
        // Among entries with the same base offset, the last one is the data entry with that offset.
        let after = self
            .entries
            .partition_point(|entry| entry.base_offset <= offset);
        let holder = after.checked_sub(1)?;
        self.entries[holder]
            .kind
            .has_offsets()
            .then(|| self.entries.range(holder..))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::Term;

    fn entry(index: u64, kind: EntryKind, base_offset: u64) -> Cached {
        Cached {
            at: LogPoint {
                index: LogIndex(index),
                term: Term(1),
            },
            kind,
            flags: 0,
            base_offset: Offset(base_offset),
            payload: Payload::whole(Bytes::from(vec![0; 100])),
        }
    }

    /// 5 no-op, 6 data 10..15, 7 no-op, 8 no-op, 9 data 15..20
    fn tail(bytes_max: u64) -> TailCache {
        let mut tail = TailCache::new(bytes_max);
        tail.push(entry(5, EntryKind::Noop, 10));
        tail.push(entry(6, EntryKind::Data, 10));
        tail.push(entry(7, EntryKind::Noop, 15));
        tail.push(entry(8, EntryKind::Noop, 15));
        tail.push(entry(9, EntryKind::Data, 15));
        tail.shrink();
        tail
    }

    fn holder(tail: &TailCache, offset: u64) -> Option<u64> {
        Some(tail.holding(Offset(offset))?.next()?.at.index.get())
    }

    #[test]
    fn the_holder_of_an_offset_is_the_last_data_entry_at_or_below_it() {
        let tail = tail(u64::MAX);
        let want = [
            (9, None),
            (10, Some(6)),
            (14, Some(6)),
            (15, Some(9)),
            (19, Some(9)),
        ];
        for (offset, index) in want {
            assert_eq!(holder(&tail, offset), index, "offset {offset}");
        }
    }

    #[test]
    fn oldest_entries_are_evicted() {
        let tail = tail(3 * (100 + ENTRY_OVERHEAD_BYTES));
        assert!(tail.get(LogIndex(6)).is_none());
        assert!(tail.get(LogIndex(7)).is_some());
        assert!(tail.get(LogIndex(10)).is_none());
        assert_eq!(holder(&tail, 14), None);
        // The entry with offset 15 is found, although the entry before it, a no-op, has the same
        // offset.
        assert_eq!(holder(&tail, 15), Some(9));
    }

    #[test]
    fn an_entry_above_the_bound_is_not_kept() {
        let tail = tail(10);
        assert!(tail.get(LogIndex(9)).is_none());
        assert_eq!(tail.bytes, 0);
    }

    #[test]
    fn truncation_drops_the_end() {
        let mut tail = tail(u64::MAX);
        tail.truncate(LogIndex(8));
        assert!(tail.get(LogIndex(8)).is_none());
        tail.push(entry(8, EntryKind::Data, 15));
        assert_eq!(holder(&tail, 16), Some(8));
    }
}
