//! Finds the position of the last record of each key, for `consume --last-per-key`.
//!
//! Only keys whose last record will be printed take memory: a tombstone, or a record that the filter hides, removes its key.
//! Within a partition, offsets decide which record is the last. Between partitions, timestamps do.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use laminarmq_kafka::batch::Record;

use super::filter::Filter;

/// Memory of a key in addition to its bytes: the allocation, and a slot in a table that is being doubled.
const KEY_OVERHEAD_BYTES: u64 = 160;

type Key = Box<[u8]>;

/// Later records are greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    timestamp: i64,
    partition: i32,
    offset: i64,
}

impl Position {
    fn of(partition: i32, record: &Record) -> Self {
        Self {
            timestamp: record.timestamp,
            partition,
            offset: record.offset,
        }
    }
}

fn is_printed(filter: &Filter, record: &Record) -> bool {
    record.value.is_some() && filter.matches(record)
}

/// The last record of each key in each partition.
#[derive(Debug)]
pub struct Scan<'a> {
    filter: &'a Filter,
    partitions: BTreeMap<i32, HashMap<Key, Position>>,
    /// The partitions in which a record has removed its key.
    removing: BTreeSet<i32>,
    /// An upper estimate of the memory of the keys.
    pub bytes: u64,
    /// The number of records without a key.
    pub keyless: u64,
}

impl<'a> Scan<'a> {
    pub fn new(filter: &'a Filter) -> Self {
        Self {
            filter,
            partitions: BTreeMap::new(),
            removing: BTreeSet::new(),
            bytes: 0,
            keyless: 0,
        }
    }

    /// The records of a partition must arrive in order.
    pub fn add(&mut self, partition: i32, record: &Record) {
        if !self.filter.matches_key(record.key.as_deref()) {
            return;
        }
        let Some(key) = record.key.as_deref() else {
            self.keyless += 1;
            return;
        };
        let keys = self.partitions.entry(partition).or_default();
        let bytes = key.len() as u64 + KEY_OVERHEAD_BYTES;
        if !is_printed(self.filter, record) {
            self.removing.insert(partition);
            if keys.remove(key).is_some() {
                self.bytes -= bytes;
            }
        } else if let Some(position) = keys.get_mut(key) {
            *position = Position::of(partition, record);
        } else {
            // A copy, because the record refers to its whole fetch response.
            keys.insert(key.into(), Position::of(partition, record));
            self.bytes += bytes;
        }
    }

    /// Merges the partitions.
    pub fn finish(mut self) -> KeyIndex<'a> {
        // A partition has applied its removals to its own keys.
        let holds_keys =
            |(partition, keys): (&i32, &HashMap<_, _>)| (!keys.is_empty()).then_some(*partition);
        let holders: Vec<i32> = self.partitions.iter().filter_map(holds_keys).collect();
        self.removing
            .retain(|partition| holders.iter().any(|holder| holder != partition));
        let mut partitions = self.partitions.into_values();
        let mut index = KeyIndex {
            filter: self.filter,
            last: partitions.next().unwrap_or_default(),
            superseded: HashSet::new(),
            removing: self.removing,
        };
        for (key, position) in partitions.flatten() {
            index.merge(key, position);
        }
        index
    }
}

/// The last record of each key in the topic.
#[derive(Debug)]
pub struct KeyIndex<'a> {
    filter: &'a Filter,
    last: HashMap<Key, Position>,
    /// Keys of a partition that have a later record in another one.
    superseded: HashSet<(i32, Key)>,
    /// The partitions whose records must pass [`Self::remove_elsewhere`] before the index is exact.
    pub removing: BTreeSet<i32>,
}

impl KeyIndex<'_> {
    fn merge(&mut self, key: Key, position: Position) {
        match self.last.entry(key) {
            Entry::Vacant(entry) => drop(entry.insert(position)),
            Entry::Occupied(mut entry) => {
                let earlier = position.min(entry.insert(position.max(*entry.get())));
                self.superseded
                    .insert((earlier.partition, entry.key().clone()));
            }
        }
    }

    /// Removes the key of a tombstone or hidden record, if its last record is an earlier one of another partition. Keys move to other
    /// partitions when partitions are added.
    pub fn remove_elsewhere(&mut self, partition: i32, record: &Record) {
        let Some(key) = record.key.as_deref() else {
            return;
        };
        let is_earlier = |last: &Position| {
            last.partition != partition && *last < Position::of(partition, record)
        };
        // If the key is superseded in this partition, a printable record follows this one there.
        if self.last.get(key).is_some_and(is_earlier)
            && !self.superseded.contains(&(partition, key.into()))
        {
            self.last.remove(key);
        }
    }

    /// Whether a key has printable records in several partitions.
    pub fn spans_partitions(&self) -> bool {
        !self.superseded.is_empty()
    }

    /// The number of keys that were not taken.
    pub fn remaining(&self) -> usize {
        self.last.len()
    }

    /// The lowest offset of these keys in each partition.
    pub fn first_offsets(&self) -> BTreeMap<i32, i64> {
        let mut first = BTreeMap::new();
        for position in self.last.values() {
            let offset = first.entry(position.partition).or_insert(position.offset);
            *offset = position.offset.min(*offset);
        }
        first
    }

    /// Returns true, once, for the record of a key that is to be printed. If compaction has removed that record since the scan, the next
    /// one of its key takes its place.
    pub fn take(&mut self, partition: i32, record: &Record) -> bool {
        let Some(key) = record.key.as_deref() else {
            return false;
        };
        let is_due = |last: &Position| last.partition == partition && last.offset <= record.offset;
        if !self.last.get(key).is_some_and(is_due) {
            return false;
        }
        self.last.remove(key);
        is_printed(self.filter, record)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::super::filter::tests::filter;
    use super::*;

    /// Records from words of the form `partition,timestamp,key,value`; `-` is null.
    fn records(words: &str) -> Vec<(i32, Record)> {
        let record = |(word, offset): (&str, i64)| {
            let parts: Vec<_> = word.split(',').collect();
            let field = |text: &str| (text != "-").then(|| Bytes::from(text.to_owned()));
            let record = Record {
                offset,
                timestamp: parts[1].parse().expect("a timestamp"),
                key: field(parts[2]),
                value: field(parts[3]),
                headers: Vec::new(),
            };
            (parts[0].parse().expect("a partition"), record)
        };
        words.split_whitespace().zip(0..).map(record).collect()
    }

    fn scan<'a>(filter: &'a Filter, records: &[(i32, Record)]) -> Scan<'a> {
        let mut scan = Scan::new(filter);
        for (partition, record) in records {
            scan.add(*partition, record);
        }
        scan
    }

    fn taken(index: &mut KeyIndex<'_>, records: &[(i32, Record)]) -> String {
        let taken = records.iter().filter(|(at, it)| index.take(*at, it));
        let values = taken.map(|(_, it)| it.value.clone().expect("no tombstone"));
        String::from_utf8(values.collect::<Vec<_>>().join(&b' ')).expect("text")
    }

    fn printed(flags: &[&str], words: &str) -> String {
        let (filter, records) = (filter(flags).expect("a filter"), records(words));
        let mut index = scan(&filter, &records).finish();
        for (partition, record) in &records {
            if index.removing.contains(partition) {
                index.remove_elsewhere(*partition, record);
            }
        }
        taken(&mut index, &records)
    }

    #[test]
    fn offsets_decide_within_a_partition_and_tombstones_delete() {
        let words = "0,9,a,a1 0,1,b,b1 0,2,a,a2 0,3,b,- 0,4,-,x 0,5,c,- 0,6,c,c1";
        assert_eq!(printed(&[], words), "a2 c1");
        assert_eq!(printed(&["--key", "a", "--key", "b"], words), "a2");
    }

    #[test]
    fn a_filter_never_shows_an_outdated_record() {
        let words = "0,1,a,open 0,2,b,paid 0,3,a,paid 0,4,b,open2 0,5,c,open3 1,6,c,paid";
        assert_eq!(printed(&["--grep", "open"], words), "open2");
    }

    #[test]
    fn timestamps_decide_between_partitions() {
        assert_eq!(printed(&[], "0,5,a,new 1,1,a,old"), "new");
        assert_eq!(printed(&[], "0,1,a,old 1,5,a,new"), "new");
        assert_eq!(printed(&[], "0,5,a,- 1,1,a,old"), "");
        assert_eq!(printed(&[], "0,1,a,old 1,5,a,-"), "");
        assert_eq!(printed(&[], "0,1,a,- 1,5,a,new"), "new");
        assert_eq!(printed(&[], "0,9,a,- 0,1,a,old 1,5,a,new"), "new");
    }

    #[test]
    fn only_keys_that_are_printed_take_memory() {
        let words = "0,1,a,x 0,1,a,x 0,1,b,x 0,1,b,- 0,1,c,x 0,1,c,y 0,1,d,- 0,1,-,x";
        let filter = filter(&["--grep", "x"]).expect("a filter");
        let scan = scan(&filter, &records(words));
        assert_eq!((scan.bytes, scan.keyless), (1 + KEY_OVERHEAD_BYTES, 1));
        let index = scan.finish();
        assert_eq!((index.remaining(), index.removing.len()), (1, 0));
    }

    #[test]
    fn a_record_that_is_compacted_meanwhile_is_replaced_by_the_next_one() {
        let records = records("0,1,a,a1 0,1,b,b1 0,1,c,c1 0,2,a,a2 0,2,b,- 0,3,a,a3 0,3,d,d1");
        let filter = filter(&[]).expect("a filter");
        let mut index = scan(&filter, &records[..3]).finish();
        assert_eq!(taken(&mut index, &records[2..]), "c1 a2");
        assert_eq!(index.remaining(), 0);
    }
}
