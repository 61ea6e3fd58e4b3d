//! Index entries in memory, written by the log's owner and read by any thread.
//!
//! Invariants:
//!
//! ```text
//! the entries in memory are number [first, first + list.len()) of one segment, up to its last one
//! `store_length` is where the record of the last entry ends
//! the owner has exclusive access until it shares the entries for the first time; from then on the lock protects them
//! the lock is held while entries are copied in or out, never across a read or a write of a file
//! ```
//!
//! A reader detects a concurrent truncation by the log's truncation count.

use std::mem::replace;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use super::Summary;
use super::entry_list::EntryList;
use super::sparse::Span;
use crate::format::{CHUNK_HEADER_LENGTH, IndexEntry};

#[derive(Debug)]
struct Held {
    first: u64,
    list: EntryList,
    store_length: u64,
    summary: Summary,
    /// The gap of the last lookup, in a sparse segment: its records are often requested one by one.
    recent_gap: Option<Box<Span>>,
}

/// Position and length of a record in the store, from its index entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Place {
    /// Position of the header of the first chunk.
    pub(crate) position: u64,
    /// Length of the value in bytes.
    pub(crate) length: u64,
}

impl Place {
    /// End of the record, if it has a single chunk. A forged entry may contain any number.
    pub(crate) fn one_chunk_end(self) -> u64 {
        let value = self.position.saturating_add(CHUNK_HEADER_LENGTH as u64);
        value.saturating_add(self.length)
    }
}

impl From<&IndexEntry> for Place {
    fn from(entry: &IndexEntry) -> Self {
        Self {
            position: entry.position,
            length: entry.length,
        }
    }
}

/// Size of a segment at one point in time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Bounds {
    /// Number of entries, in memory or not.
    pub(crate) count: u64,
    /// End of the last record.
    pub(crate) store_length: u64,
    pub(crate) summary: Summary,
}

/// The entries of one segment that are in memory, for the owner and its concurrent readers.
///
/// An owner without readers adds entries without a lock: locking would wait until all earlier writes of the
/// processor, including the record, have completed.
#[derive(Debug)]
pub(crate) struct Entries {
    /// The entries; unused once `shared` is set.
    own: Mutex<Held>,
    shared: OnceLock<Arc<Mutex<Held>>>,
}

const NOBODY_PANICS: &str = "no code panics while it holds this lock";

fn lock(held: &Mutex<Held>) -> MutexGuard<'_, Held> {
    held.lock().expect(NOBODY_PANICS)
}

fn count(number: u64) -> usize {
    usize::try_from(number).expect("the number of entries in memory fits into usize")
}

impl Held {
    fn end(&self) -> u64 {
        self.first + self.list.len() as u64
    }

    fn bounds(&self) -> Bounds {
        Bounds {
            count: self.end(),
            store_length: self.store_length,
            summary: self.summary,
        }
    }

    #[inline(always)]
    fn push(&mut self, entry: &IndexEntry, store_length: u64, last_chunk: (u64, u32)) {
        self.list.push(entry);
        self.store_length = store_length;
        self.summary.push(false, entry, last_chunk);
    }

    fn none(bounds: Bounds) -> Self {
        Self {
            first: bounds.count,
            list: EntryList::default(),
            store_length: bounds.store_length,
            summary: bounds.summary,
            recent_gap: None,
        }
    }
}

impl Entries {
    /// Creates the state of a segment of this size, with no entries in memory.
    pub(crate) fn new(bounds: Bounds) -> Self {
        Self {
            own: Mutex::new(Held::none(bounds)),
            shared: OnceLock::new(),
        }
    }

    /// Shares the entries with a reader that runs concurrently with the owner.
    pub(crate) fn share(&self) -> Self {
        let mut own = lock(&self.own);
        let nothing = Held::none(own.bounds());
        let shared =
            (self.shared).get_or_init(|| Arc::new(Mutex::new(replace(&mut *own, nothing))));
        Self {
            own: Mutex::new(Held::none(own.bounds())),
            shared: OnceLock::from(Arc::clone(shared)),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Held> {
        let own = match self.shared.get() {
            Some(shared) => return lock(shared),
            None => lock(&self.own),
        };
        // They may have been shared since. Sharing happens under the lock.
        match self.shared.get() {
            Some(shared) => lock(shared),
            None => own,
        }
    }

    /// Sets the size of the segment and drops all entries from memory.
    pub(crate) fn restart(&self, bounds: Bounds) {
        *self.lock() = Held::none(bounds);
    }

    /// Sets the size of the segment and all of its entries.
    pub(crate) fn restart_with(&self, entries: Vec<IndexEntry>, bounds: Bounds) {
        assert_eq!(entries.len() as u64, bounds.count, "one per record");
        *self.lock() = Held {
            first: 0,
            list: entries.into(),
            store_length: bounds.store_length,
            summary: bounds.summary,
            recent_gap: None,
        };
    }

    /// Drops all entries from memory; the index file has them.
    pub(crate) fn forget_all(&self) {
        let mut held = self.lock();
        held.first = held.end();
        held.list = EntryList::default();
    }

    /// Adds the entries that precede those in memory.
    pub(crate) fn prepend(&self, mut entries: Vec<IndexEntry>) {
        let mut held = self.lock();
        assert!(
            entries.len() as u64 <= held.first,
            "the entries precede those in memory"
        );
        held.first -= entries.len() as u64;
        entries.extend(held.list.iter_from(0));
        held.list = entries.into();
    }

    /// Returns the gap of the last lookup, if it contains record `index`.
    pub(super) fn recent_gap(&self, index: u64) -> Option<Span> {
        let held = self.lock();
        held.recent_gap
            .as_deref()
            .filter(|gap| gap.records.contains(&index))
            .cloned()
    }

    pub(super) fn set_recent_gap(&self, gap: Span) {
        self.lock().recent_gap = Some(Box::new(gap));
    }

    /// Current size of the segment.
    pub(crate) fn bounds(&self) -> Bounds {
        self.lock().bounds()
    }

    /// Returns entry number `number`, if it is in memory.
    pub(crate) fn get(&self, number: u64) -> Option<IndexEntry> {
        let held = self.lock();
        let at = number.checked_sub(held.first)?;
        held.list.get(usize::try_from(at).ok()?)
    }

    /// Returns entry number `number` and the end of its record in the store, if both are known in memory.
    pub(crate) fn get_with_end(&self, number: u64) -> Option<(IndexEntry, u64)> {
        let held = self.lock();
        let at = usize::try_from(number.checked_sub(held.first)?).ok()?;
        let entry = held.list.get(at)?;
        let next = held.list.get(at + 1);
        Some((entry, next.map_or(held.store_length, |next| next.position)))
    }

    /// Adds the positions of at most `most` records, starting with entry number `number`, if that entry is in
    /// memory.
    pub(crate) fn places(&self, number: u64, most: usize, places: &mut Vec<Place>) {
        let held = self.lock();
        let at = number.checked_sub(held.first);
        if let Some(at) = at.and_then(|at| usize::try_from(at).ok()) {
            let entries = held.list.iter_from(at).take(most);
            // Internal iteration: external iteration takes 6 ns more, of the 37 ns that reading a short record
            // takes.
            entries.for_each(|entry| places.push(Place::from(&entry)));
        }
    }

    /// Numbers of the entries in memory.
    pub(crate) fn range(&self) -> Range<u64> {
        let held = self.lock();
        held.first..held.end()
    }

    /// Adds the segment's next entry, which is not its first. Its record ends at `store_length`; `last_chunk` is
    /// the position and checksum of its last chunk header. Takes no lock if there are no readers.
    #[inline]
    pub(crate) fn push(&mut self, entry: &IndexEntry, store_length: u64, last_chunk: (u64, u32)) {
        match self.shared.get() {
            None => self
                .own
                .get_mut()
                .expect(NOBODY_PANICS)
                .push(entry, store_length, last_chunk),
            Some(shared) => lock(shared).push(entry, store_length, last_chunk),
        }
    }

    /// Adds the segment's next entries and sets its new size.
    pub(crate) fn extend(&self, entries: &[IndexEntry], bounds: Bounds) {
        let mut held = self.lock();
        held.list.extend(entries);
        (held.store_length, held.summary) = (bounds.store_length, bounds.summary);
        debug_assert_eq!(held.end(), bounds.count, "the entries follow on each other");
    }

    /// Truncates the segment to this size.
    pub(crate) fn truncate(&self, bounds: Bounds) {
        let mut held = self.lock();
        (held.store_length, held.summary) = (bounds.store_length, bounds.summary);
        let end = bounds.count;
        match end.checked_sub(held.first) {
            Some(kept) => held.list.truncate(count(kept)),
            None => {
                held.list.clear();
                held.first = end;
            }
        }
    }

    /// Drops the entries below `number`, and keeps their memory for new ones.
    pub(crate) fn forget_below(&self, number: u64) {
        let mut held = self.lock();
        let gone = number.min(held.end()).saturating_sub(held.first);
        held.list.drop_front(count(gone));
        held.first += gone;
    }

    /// Drops the entries below `number`, and frees their memory.
    pub(crate) fn free_below(&self, number: u64) {
        self.forget_below(number);
        let mut held = self.lock();
        held.list = Vec::from_iter(held.list.iter_from(0)).into();
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.lock().list.memory_bytes()
    }

    /// Calls `take` with each entry of `range`, all of which must be in memory.
    pub(crate) fn for_each(&self, range: Range<u64>, mut take: impl FnMut(u64, &IndexEntry)) {
        let held = self.lock();
        assert!(
            held.first <= range.start && range.end <= held.end(),
            "entries that are not in the index file are in memory"
        );
        let from = held.list.iter_from(count(range.start - held.first));
        for (number, entry) in range.zip(from) {
            take(number, &entry);
        }
    }

    /// Returns the first number in `range` whose entry is not `before`, or `None` if some entries of the range are
    /// not in memory.
    pub(crate) fn partition_point(
        &self,
        range: Range<u64>,
        mut before: impl FnMut(&IndexEntry) -> bool,
    ) -> Option<u64> {
        let held = self.lock();
        if range.start < held.first || range.end > held.end() {
            return None;
        }
        let (mut low, mut high) = (range.start, range.end);
        while low < high {
            let middle = low + (high - low) / 2;
            let entry = held.list.get(count(middle - held.first));
            if before(&entry.expect("all entries of the range are in memory")) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Some(low)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(number: u64) -> IndexEntry {
        IndexEntry {
            position: 100 + number,
            length: 1,
            checksum: 2,
            key: number,
            max_timestamp: 3,
            term: 4,
            kind: 5,
            flags: 6,
        }
    }

    fn bounds(count: u64) -> Bounds {
        Bounds {
            count,
            store_length: 100 + count,
            summary: Summary::empty(0),
        }
    }

    fn held(from: u64, to: u64) -> Entries {
        let entries = Entries::new(bounds(from));
        let all: Vec<_> = (from..to).map(entry).collect();
        entries.extend(&all, bounds(to));
        entries
    }

    fn extent(entries: &Entries) -> (u64, u64) {
        let bounds = entries.bounds();
        (bounds.count, bounds.store_length)
    }

    #[test]
    fn a_range_is_held_and_moves() {
        let entries = held(10, 20);
        assert_eq!(entries.range(), 10..20);
        assert_eq!(entries.get(9), None);
        assert_eq!(entries.get(10), Some(entry(10)));
        assert_eq!(entries.get(19), Some(entry(19)));
        assert_eq!(entries.get(20), None);
        entries.forget_below(15);
        assert_eq!(entries.range(), 15..20);
        entries.forget_below(3);
        assert_eq!(entries.range(), 15..20);
        assert_eq!(extent(&entries), (20, 120));
        entries.truncate(bounds(17));
        assert_eq!(entries.range(), 15..17);
        assert_eq!(extent(&entries), (17, 117));
        let mut seen = Vec::new();
        entries.for_each(16..17, |number, entry| seen.push((number, entry.key)));
        assert_eq!(seen, [(16, 16)]);
        entries.truncate(bounds(4));
        assert_eq!(entries.range(), 4..4);
        entries.extend(&[entry(4)], bounds(5));
        assert_eq!(entries.get(4), Some(entry(4)));
        assert_eq!(entries.get_with_end(4), Some((entry(4), 105)));
        entries.prepend((1..4).map(entry).collect());
        assert_eq!(entries.range(), 1..5);
        assert_eq!(entries.get(1), Some(entry(1)));
        assert_eq!(entries.get_with_end(3), Some((entry(3), 104)));
        assert_eq!(extent(&entries), (5, 105));
        entries.forget_all();
        assert_eq!((entries.range(), extent(&entries)), (5..5, (5, 105)));
    }

    #[test]
    fn shared_entries_are_equal_and_outlive_their_owner() {
        let mut entries = held(10, 20);
        entries.push(&entry(20), 121, (7, 8));
        let shared = entries.share();
        assert_eq!((shared.range(), extent(&shared)), (10..21, (21, 121)));
        entries.push(&entry(21), 122, (9, 10));
        let again = shared.share();
        for each in [&entries, &shared, &again] {
            assert_eq!((each.range(), extent(each)), (10..22, (22, 122)));
            assert_eq!(each.bounds().summary.last_chunk_crc, 10);
            assert_eq!(each.get(21), Some(entry(21)));
        }
        again.truncate(bounds(12));
        assert_eq!(entries.range(), 10..12);
        drop(entries);
        assert_eq!((shared.range(), again.range()), (10..12, 10..12));
    }

    #[test]
    fn searches_need_all_of_their_range() {
        let entries = held(10, 20);
        let below = |key: u64| move |entry: &IndexEntry| entry.key < key;
        assert_eq!(entries.partition_point(10..20, below(14)), Some(14));
        assert_eq!(entries.partition_point(10..20, below(99)), Some(20));
        assert_eq!(entries.partition_point(12..20, below(0)), Some(12));
        assert_eq!(entries.partition_point(12..12, below(0)), Some(12));
        assert_eq!(entries.partition_point(9..20, below(14)), None);
        assert_eq!(entries.partition_point(10..21, below(14)), None);
    }
}
