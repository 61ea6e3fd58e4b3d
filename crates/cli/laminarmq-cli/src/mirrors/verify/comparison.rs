//! Compares the records of two partitions, which may be compacted independently.

use std::collections::{HashMap, HashSet};
use std::hash::BuildHasher;

use laminarmq_kafka::batch::Record;

/// Maximum number of keys whose later records are awaited. Each takes about 40 bytes.
const UNEXPLAINED_MAX: usize = 3_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub(super) enum Difference {
    #[error("the records at offset {0} differ")]
    Content(i64),
    #[error("only the source has the record at offset {0}")]
    Missing(i64),
    #[error("only the destination has the record at offset {0}")]
    Extra(i64),
    #[error("the source ends at offset {0}, before its mirror")]
    SourceEnds(i64),
    #[error(
        "more than {UNEXPLAINED_MAX} keys are compacted in only one cluster; try again when the other has compacted them"
    )]
    TooManyKeys,
}

pub(super) struct Comparison {
    is_compacted: bool,
    pub(super) equal: u64,
    /// The records that one side lacks, by the hashes of their keys. A later record with the same key explains that.
    unexplained: HashMap<u64, Difference>,
    /// The hashes of keys that have a value on both sides, up to the same limit.
    shared: HashSet<u64>,
}

impl Comparison {
    pub(super) fn new(is_compacted: bool) -> Self {
        Self {
            is_compacted,
            equal: 0,
            unexplained: HashMap::new(),
            shared: HashSet::new(),
        }
    }

    /// Takes what both sides have at the next offset.
    pub(super) fn add(
        &mut self,
        original: Option<Record>,
        copy: Option<Record>,
    ) -> Result<(), Difference> {
        let (difference, record) = match (original, copy) {
            (Some(original), Some(copy)) if original == copy => {
                self.equal += 1;
                self.supersede(&original);
                if self.is_compacted {
                    self.note_shared(&original);
                }
                return Ok(());
            }
            (Some(original), Some(_)) => return Err(Difference::Content(original.offset)),
            (Some(original), None) => (Difference::Missing(original.offset), original),
            (None, Some(copy)) => (Difference::Extra(copy.offset), copy),
            (None, None) => return Ok(()),
        };
        if !self.is_compacted {
            return Err(difference);
        }
        self.supersede(&record);
        // Compaction removes records without a key, and a tombstone once no value precedes it.
        if record.key.is_some()
            && (record.value.is_some() || self.shared.contains(&self.hash(&record)))
        {
            self.unexplained.insert(self.hash(&record), difference);
        }
        (self.unexplained.len() <= UNEXPLAINED_MAX)
            .then_some(())
            .ok_or(Difference::TooManyKeys)
    }

    fn note_shared(&mut self, record: &Record) {
        let key = self.hash(record);
        if record.value.is_none() {
            self.shared.remove(&key);
        } else if self.shared.len() < UNEXPLAINED_MAX {
            self.shared.insert(key);
        }
    }

    pub(super) fn supersede(&mut self, record: &Record) {
        if self.has_unexplained() {
            self.unexplained.remove(&self.hash(record));
        }
    }

    pub(super) fn has_unexplained(&self) -> bool {
        !self.unexplained.is_empty()
    }

    pub(super) fn first_unexplained(&self) -> Option<Difference> {
        self.unexplained.values().min().copied()
    }

    fn hash(&self, record: &Record) -> u64 {
        self.unexplained.hasher().hash_one(&record.key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A letter is a key, a capital its tombstone, and a dot an offset without a record.
    fn compare(source: &str, target: &str, is_compacted: bool) -> Option<Difference> {
        let mut comparison = Comparison::new(is_compacted);
        for (offset, (original, copy)) in (0..).zip(source.bytes().zip(target.bytes())) {
            let record = |letter: u8| {
                (letter != b'.').then(|| Record {
                    offset,
                    timestamp: 0,
                    key: Some(vec![letter.to_ascii_lowercase()].into()),
                    value: letter.is_ascii_lowercase().then(|| "v".into()),
                    headers: Vec::new(),
                })
            };
            if let Err(difference) = comparison.add(record(original), record(copy)) {
                return Some(difference);
            }
        }
        comparison.first_unexplained()
    }

    #[test]
    fn only_compaction_explains_a_record_on_one_side() {
        assert_eq!(compare("a.b", "a.b", false), None);
        assert_eq!(compare("aba", ".ba", false), Some(Difference::Missing(0)));
        assert_eq!(compare("aba", ".ba", true), None);
        assert_eq!(compare(".b.", "abA", true), None);
        assert_eq!(compare("aA", "a.", true), Some(Difference::Missing(1)));
        assert_eq!(compare(".b.", "ab.", true), Some(Difference::Extra(0)));
        assert_eq!(compare("aba", "ab.", true), Some(Difference::Missing(2)));
        assert_eq!(compare("ab", "aB", true), Some(Difference::Content(1)));
    }
}
