//! A sorted map whose clones share their entries, for state of which each change is published as a snapshot.
//!
//! - No chunk is empty or has more than [`CHUNK_LEN_MAX`] entries, and the keys of all chunks ascend.
//! - A clone copies one pointer for each chunk, and a change then copies only the chunks that it touches.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

/// About the square root of the largest maps, so that copying a chunk and copying the pointers cost the same.
const CHUNK_LEN_MAX: usize = if cfg!(test) { 4 } else { 256 };

#[derive(Clone)]
pub(crate) struct SharedMap<K, V> {
    chunks: Vec<Arc<Vec<(K, V)>>>,
    len: usize,
}

impl<K, V> SharedMap<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(crate) fn iter(&self) -> Iter<'_, K, V> {
        Iter {
            current: &[],
            later: &self.chunks,
            left: self.len,
        }
    }

    /// The chunk and the index of the first key that is not before. After the last key, that is the end of the last chunk.
    fn position(&self, is_before: impl Fn(&K) -> bool) -> (usize, usize) {
        let Some((_, earlier)) = self.chunks.split_last() else {
            return (0, 0);
        };
        let chunk = earlier.partition_point(|chunk| is_before(&chunk[chunk.len() - 1].0));
        let index = self.chunks[chunk].partition_point(|(key, _)| is_before(key));
        (chunk, index)
    }

    /// `compare` says how a key relates to the wanted one.
    fn find(&self, compare: impl Fn(&K) -> Ordering) -> Result<(usize, usize), (usize, usize)> {
        let (chunk, index) = self.position(|key| compare(key).is_lt());
        match self.chunks.get(chunk).and_then(|chunk| chunk.get(index)) {
            Some((key, _)) if compare(key).is_eq() => Ok((chunk, index)),
            _ => Err((chunk, index)),
        }
    }

    /// As [`Self::get`], for a key that the caller does not have in one piece.
    pub(crate) fn get_by(&self, compare: impl Fn(&K) -> Ordering) -> Option<&V> {
        let (chunk, index) = self.find(compare).ok()?;
        Some(&self.chunks[chunk][index].1)
    }

    pub(crate) fn get<Q: Ord + ?Sized>(&self, wanted: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.get_by(|key| key.borrow().cmp(wanted))
    }

    /// The entries from the first key that is not before.
    pub(crate) fn iter_from<F: Fn(&K) -> bool>(
        &self,
        is_before: F,
    ) -> impl Iterator<Item = &(K, V)> + use<'_, K, V, F> {
        let (chunk, index) = self.position(is_before);
        let chunks = self.chunks[chunk..].iter();
        chunks.flat_map(|chunk| chunk.iter()).skip(index)
    }

    /// The entry with the last key that is before.
    pub(crate) fn last_before(&self, is_before: impl Fn(&K) -> bool) -> Option<&(K, V)> {
        match self.position(is_before) {
            (chunk, 0) => self.chunks[chunk.checked_sub(1)?].last(),
            (chunk, index) => Some(&self.chunks[chunk][index - 1]),
        }
    }
}

impl<K: Ord + Clone, V: Clone> SharedMap<K, V> {
    /// Returns the earlier value.
    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        let (at, index) = match self.find(|other| other.cmp(&key)) {
            Ok((chunk, index)) => {
                let entry = &mut Arc::make_mut(&mut self.chunks[chunk])[index];
                return Some(std::mem::replace(&mut entry.1, value));
            }
            Err(position) => position,
        };
        self.len += 1;
        // Most maps are small, so none has spare capacity.
        if self.chunks.is_empty() {
            self.chunks = vec![Arc::new(vec![(key, value)])];
            return None;
        }
        let chunk = Arc::make_mut(&mut self.chunks[at]);
        chunk.reserve_exact(1);
        chunk.insert(index, (key, value));
        if chunk.len() > CHUNK_LEN_MAX {
            let upper = chunk.split_off(chunk.len() / 2);
            chunk.shrink_to_fit();
            self.chunks.insert(at + 1, Arc::new(upper));
        }
        None
    }

    pub(crate) fn remove<Q: Ord + ?Sized>(&mut self, wanted: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let (at, index) = self.find(|key| key.borrow().cmp(wanted)).ok()?;
        let (_, value) = Arc::make_mut(&mut self.chunks[at]).remove(index);
        self.len -= 1;
        if self.chunks[at].is_empty() {
            self.chunks.remove(at);
        } else {
            self.join_if_small(at);
        }
        self.join_if_small(at.saturating_sub(1));
        Some(value)
    }

    /// Joins a chunk with the next one, so that the number of chunks stays in proportion to that of the entries.
    fn join_if_small(&mut self, at: usize) {
        if let Some([lower, upper]) = self.chunks.get(at..at + 2)
            && lower.len() + upper.len() <= CHUNK_LEN_MAX / 2
        {
            let joined = [&lower[..], &upper[..]].concat();
            self.chunks[at] = Arc::new(joined);
            self.chunks.remove(at + 1);
        }
    }

    /// The keys that only one of the maps has, in order. Chunks that both share are not visited.
    pub(crate) fn unshared_keys<'a>(&'a self, other: &'a Self) -> Vec<&'a K> {
        self.differing_keys(other, |_, _| false)
    }

    /// As [`Self::unshared_keys`], and also those whose two values differ.
    pub(crate) fn differing_keys<'a>(
        &'a self,
        other: &'a Self,
        differ: impl Fn(&V, &V) -> bool,
    ) -> Vec<&'a K> {
        let mut ours = self.iter();
        let mut theirs = other.iter();
        let mut keys = Vec::new();
        loop {
            while ours.skip_shared_chunk(&mut theirs) {}
            let order = match (ours.peek(), theirs.peek()) {
                (Some(our), Some(their)) => our.cmp(their),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (None, None) => return keys,
            };
            let entry = match order {
                Ordering::Less => ours.next(),
                Ordering::Greater => theirs.next(),
                Ordering::Equal => {
                    let both = ours.next().zip(theirs.next());
                    let differing = both.filter(|((_, our), (_, their))| differ(our, their));
                    differing.map(|(our, _)| our)
                }
            };
            keys.extend(entry.map(|(key, _)| key));
        }
    }
}

pub(crate) struct Iter<'a, K, V> {
    /// The rest of the chunk that has been begun.
    current: &'a [(K, V)],
    later: &'a [Arc<Vec<(K, V)>>],
    left: usize,
}

impl<'a, K, V> Iter<'a, K, V> {
    fn peek(&self) -> Option<&'a K> {
        let next = self.current.first().or_else(|| self.later.first()?.first());
        next.map(|(key, _)| key)
    }

    /// Returns whether both were at the start of the same chunk.
    fn skip_shared_chunk(&mut self, other: &mut Self) -> bool {
        let is_shared = match (self.current, self.later, other.current, other.later) {
            ([], [ours, ..], [], [theirs, ..]) => Arc::ptr_eq(ours, theirs),
            _ => false,
        };
        if is_shared {
            for iter in [self, other] {
                iter.left -= iter.later[0].len();
                iter.later = &iter.later[1..];
            }
        }
        is_shared
    }
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        if self.current.is_empty() {
            let (chunk, later) = self.later.split_first()?;
            self.current = chunk;
            self.later = later;
        }
        let ((key, value), rest) = self.current.split_first()?;
        self.current = rest;
        self.left -= 1;
        Some((key, value))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl<K, V> ExactSizeIterator for Iter<'_, K, V> {}

impl<K, V> Default for SharedMap<K, V> {
    fn default() -> Self {
        Self {
            chunks: Vec::new(),
            len: 0,
        }
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for SharedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().eq(other.iter())
    }
}

impl<K: Eq, V: Eq> Eq for SharedMap<K, V> {}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SharedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use std::collections::{BTreeMap, BTreeSet};

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn map_behaves_as_the_standard_one(rounds in vec(vec((0..60u8, any::<Option<u8>>()), 0..40), 1..10)) {
            let mut map = SharedMap::default();
            let mut model = BTreeMap::new();
            for changes in rounds {
                let before = map.clone();
                let model_before = model.clone();
                for (key, value) in changes {
                    match value {
                        Some(value) => assert_eq!(map.insert(key, value), model.insert(key, value)),
                        None => assert_eq!(map.remove(&key), model.remove(&key)),
                    }
                }
                assert!(map.iter().eq(&model) && before.iter().eq(&model_before));
                assert_eq!(map.iter().len(), model.len());
                let keys = [&model, &model_before].map(|model| BTreeSet::from_iter(model.keys()));
                assert!(map.unshared_keys(&before).iter().eq(keys[0].symmetric_difference(&keys[1])));
                for wanted in 0..=60 {
                    assert_eq!(map.get(&wanted), model.get(&wanted));
                    let from = map.iter_from(|key| *key < wanted).map(|(key, value)| (key, value));
                    assert!(from.eq(model.range(wanted..)));
                    let last = map.last_before(|key| *key < wanted).map(|(key, value)| (key, value));
                    assert_eq!(last, model.range(..wanted).next_back());
                }
            }
        }
    }

    #[test]
    fn change_of_a_clone_copies_at_most_two_chunks() {
        let mut before = SharedMap::default();
        for key in 0..100 {
            before.insert(2 * key, ());
        }
        for key in 0..200 {
            let mut after = before.clone();
            if after.remove(&key).is_none() {
                after.insert(key, ());
            }
            let chunks = after.chunks.iter();
            assert!(chunks.filter(|chunk| Arc::strong_count(chunk) == 1).count() <= 2);
        }
    }
}
