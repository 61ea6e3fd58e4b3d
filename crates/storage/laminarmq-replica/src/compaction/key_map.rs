//! The newest offset of each key, in bounded memory.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hash, Hasher};
use std::ops::Range;

use siphasher::sip128::SipHasher13;

/// A 128-bit hash of a key. With 100 million keys, the probability that any two have the same is below 10^-22.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct KeyHash([u64; 2]);

impl Hash for KeyHash {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.0[0]);
    }
}

/// Maps keys to the offset of their newest record. Keys are stored as 128-bit hashes, so their length does not matter.
#[derive(Debug)]
pub struct KeyMap {
    newest: HashMap<KeyHash, u64, BuildHasherDefault<Unchanged>>,
    keys_max: usize,
    /// Random seeds, against hash flooding: clients cannot construct keys with the same hash.
    secret: [u64; 2],
}

/// Memory for one bucket of the table in bytes: hash, offset, and a control byte; and half as much again, because the previous
/// table exists until its keys are moved to one of twice the size.
const BUCKET_BYTES: u64 = 38;

impl KeyMap {
    /// Creates a map that grows to at most `memory` bytes, but has room for at least 14 keys.
    #[must_use]
    pub fn new(memory: u64, secret: [u64; 2]) -> Self {
        // The table has a power of two of buckets, of which 7/8 are used.
        let buckets = (memory / BUCKET_BYTES).max(16);
        let buckets = 1u64 << buckets.ilog2();
        Self {
            newest: HashMap::default(),
            keys_max: usize::try_from(buckets / 8 * 7).unwrap_or(usize::MAX),
            secret,
        }
    }

    /// Records that the key has a record at `offset`, which is after its previous ones. Returns false if the map is full and
    /// does not contain the key.
    pub fn insert(&mut self, key: &[u8], offset: u64) -> bool {
        self.insert_hash(self.hash(key), offset)
    }

    /// As [`Self::insert`]. In a loop that does nothing else, the cache misses of several keys overlap.
    pub(super) fn insert_hash(&mut self, hash: KeyHash, offset: u64) -> bool {
        if self.newest.len() < self.keys_max {
            self.newest.insert(hash, offset);
            return true;
        }
        let found = self.newest.get_mut(&hash);
        found.map(|newest| *newest = offset).is_some()
    }

    /// The newest offset of the key.
    #[must_use]
    pub fn newest(&self, key: &[u8]) -> Option<u64> {
        self.newest.get(&self.hash(key)).copied()
    }

    /// Number of keys.
    #[must_use]
    pub fn len(&self) -> usize {
        self.newest.len()
    }

    /// Whether there are no keys.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.newest.is_empty()
    }

    pub(super) fn hash(&self, key: &[u8]) -> KeyHash {
        let hash = SipHasher13::new_with_keys(self.secret[0], self.secret[1]).hash(key);
        KeyHash([hash.h1, hash.h2])
    }

    /// The newest offsets, if the map has the keys of all records in `read`. They take less memory than the previous table did.
    pub(super) fn survivors(&self, read: Range<u64>) -> Survivors {
        let mut offsets: Vec<_> = self.newest.values().copied().collect();
        offsets.sort_unstable();
        Survivors { read, offsets }
    }
}

/// Tells by its offset whether a record is the newest of its key, which needs neither a hash nor a random access.
#[derive(Debug, Default)]
pub(super) struct Survivors {
    read: Range<u64>,
    offsets: Vec<u64>,
}

impl Survivors {
    /// Returns the test for ascending offsets from `first` on. Its result is `None` for a record whose key was not read.
    pub(super) fn starting_at(&self, first: u64) -> impl FnMut(u64) -> Option<bool> {
        let mut rest = &self.offsets[self.offsets.partition_point(|it| *it < first)..];
        move |offset| {
            while rest.first().is_some_and(|first| *first < offset) {
                rest = &rest[1..];
            }
            self.read
                .contains(&offset)
                .then(|| rest.first() == Some(&offset))
        }
    }
}

/// Uses a [`KeyHash`] as the hash for the table.
#[derive(Debug, Default)]
struct Unchanged(u64);

impl Hasher for Unchanged {
    fn write(&mut self, _: &[u8]) {
        unreachable!("a key hash is a number");
    }

    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_map_accepts_only_known_keys() {
        // 16 buckets, for 14 keys.
        let mut map = KeyMap::new(16 * BUCKET_BYTES, [1, 2]);
        let keys: Vec<_> = (0u64..15).map(u64::to_be_bytes).collect();
        for (offset, key) in (100..).zip(&keys[..14]) {
            assert!(map.insert(key, offset));
        }
        assert!(!map.insert(&keys[14], 200));
        assert!(map.insert(&keys[3], 201));
        assert_eq!(map.len(), 14);
        assert_eq!(
            [3, 4, 14].map(|n| map.newest(&keys[n])),
            [Some(201), Some(104), None]
        );
    }

    #[test]
    fn table_does_not_grow_beyond_its_memory() {
        for memory in [1_000, 10_000, 100_000, 1_000_000] {
            let mut map = KeyMap::new(memory, [1, 2]);
            let mut keys = (0u64..).map(u64::to_be_bytes);
            while map.insert(&keys.next().unwrap(), 0) {}
            let buckets = map.newest.capacity() as u64 / 7 * 8;
            assert!(buckets * BUCKET_BYTES <= memory, "{buckets} for {memory}");
        }
    }
}
