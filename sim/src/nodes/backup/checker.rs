//! Compares a restored cluster with what the clients of the original one know. It knows nothing of cuts, catalogs or objects. The
//! checkers of transactions and of queues have their own parts.

use std::collections::{BTreeMap, BTreeSet};

use super::keys::{BATCH_RECORDS, KEYS, value_at};
use crate::checkers::Broken;
use crate::clock::Time;
use crate::compaction::{is_tombstone, key_of, request_of};

/// All that a restored cluster has.
pub(in crate::nodes) struct Contents {
    pub(super) topics: BTreeMap<String, Vec<Partition>>,
    /// The records of [`KEYS`] in their order. A tombstone has the value that it stands for.
    pub(super) keys: Vec<String>,
    /// The committed offset of the group that reads [`KEYS`].
    pub(super) reader_offset: u64,
    pub(in crate::nodes) transactions_with_offsets: BTreeSet<usize>,
}

pub(in crate::nodes) struct Partition {
    pub(in crate::nodes) start: u64,
    pub(in crate::nodes) end: u64,
    /// As `read_committed` returns them, by offset.
    pub(in crate::nodes) values: BTreeMap<u64, String>,
    /// By share group.
    pub(super) unfinished: BTreeMap<String, Unfinished>,
}

/// The offsets of jobs.
pub(super) struct Unfinished {
    pub(super) all_from: u64,
    /// The exceptions from `all_from`.
    pub(super) cancelled: BTreeSet<u64>,
    pub(super) earlier: BTreeSet<u64>,
}

/// Each list is in the order of its times.
#[derive(Default)]
pub(super) struct Acknowledgements {
    records: BTreeMap<(String, usize), Vec<AcknowledgedRecord>>,
    pub(super) keys_ends: Vec<(Time, u64)>,
    pub(super) reader_offsets: Vec<(Time, u64)>,
}

struct AcknowledgedRecord {
    at: Time,
    offset: u64,
    value: String,
}

impl Contents {
    /// The number of the record that follows those of [`KEYS`]. No batch has only tombstones, so a record of the last one remains.
    fn keys_end(&self) -> u64 {
        self.keys
            .last()
            .map_or(0, |it| (request_of(it) + 1).next_multiple_of(BATCH_RECORDS))
    }

    /// A missing partition is empty.
    pub(in crate::nodes) fn partition(&self, topic: &str, number: usize) -> &Partition {
        static EMPTY: Partition = Partition {
            start: 0,
            end: 0,
            values: BTreeMap::new(),
            unfinished: BTreeMap::new(),
        };
        self.topics
            .get(topic)
            .and_then(|it| it.get(number))
            .unwrap_or(&EMPTY)
    }
}

impl Partition {
    /// Whether the record is missing although it was not deleted.
    pub(in crate::nodes) fn lacks(&self, offset: u64, value: &str) -> bool {
        offset >= self.start && self.values.get(&offset).is_none_or(|it| it != value)
    }

    /// Whether the group has yet to finish this offset.
    pub(in crate::nodes) fn is_unfinished(&self, group: &str, offset: u64) -> bool {
        let jobs = self.unfinished.get(group);
        offset >= self.start
            && jobs.is_none_or(|it| {
                offset >= it.all_from && !it.cancelled.contains(&offset)
                    || it.earlier.contains(&offset)
            })
    }
}

impl Acknowledgements {
    pub(super) fn add_records(
        &mut self,
        at: Time,
        topic: &str,
        partition: usize,
        records: impl IntoIterator<Item = (u64, String)>,
    ) {
        let known = self
            .records
            .entry((topic.to_owned(), partition))
            .or_default();
        known.extend(
            records
                .into_iter()
                .map(|(offset, value)| AcknowledgedRecord { at, offset, value }),
        );
    }

    /// Checks a complete point of this time.
    pub(super) fn check(&self, contents: &Contents, time: Time) -> Result<(), Broken> {
        for ((topic, number), records) in &self.records {
            let partition = contents.partition(topic, *number);
            let mut due = records.iter().take_while(|it| it.at < time);
            if let Some(AcknowledgedRecord { at, offset, value }) =
                due.find(|it| partition.lacks(it.offset, &it.value))
            {
                return Err(format!(
                    "{topic}-{number} lacks {value} at offset {offset}, which was acknowledged at {at:?}, before {time:?}"
                ));
            }
        }
        let (end, offset) = (contents.keys_end(), contents.reader_offset);
        for (what, found, all) in [
            ("the end", end, &self.keys_ends),
            ("the group", offset, &self.reader_offsets),
        ] {
            if let Some((at, least)) = all.iter().rfind(|(at, least)| *at < time && *least > found)
            {
                return Err(format!(
                    "{what} of {KEYS} is at {found}, but {least} was acknowledged at {at:?}, before {time:?}"
                ));
            }
        }
        if offset > end {
            return Err(format!(
                "a group is at {offset}, ahead of its partition, which ends at {end}"
            ));
        }
        Ok(())
    }
}

/// Each key must have the value that it had at the end of the partition, also in a partial point. Returns the number of deleted keys
/// whose tombstones are gone.
pub(super) fn check_keys(contents: &Contents) -> Result<u64, Broken> {
    let written = BTreeMap::from_iter(
        (0..contents.keys_end())
            .map(value_at)
            .map(|it| (key_of(&it), it)),
    );
    let found = BTreeMap::from_iter(contents.keys.iter().map(|it| (key_of(it), it.as_str())));
    for (key, value) in &written {
        match (is_tombstone(value), found.get(key).copied()) {
            (true, None) => {}
            (true, Some(old)) if is_tombstone(old) => {}
            (true, Some(old)) => return Err(format!("the deleted key {key} is back with {old}")),
            (false, Some(found)) if found == value => {}
            (false, other) => return Err(format!("key {key} has {other:?}, not {value}")),
        }
    }
    Ok((written.len() - found.len()) as u64)
}
