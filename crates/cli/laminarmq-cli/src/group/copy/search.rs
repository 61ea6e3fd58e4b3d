//! Finds the position of a group among the records of a copy.
//!
//! The copy has the records of the source in the same order, but either of them may lack some. The position is before
//! the first record of the copy that may be unread. Records are compared by timestamp and content.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::ControlFlow;

use laminarmq_kafka::batch::Record;

/// A hash of the timestamp and content of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Fingerprint(u64);

impl Fingerprint {
    pub(super) fn of(record: &Record) -> Self {
        let mut hasher = DefaultHasher::new();
        (record.timestamp, &record.key, &record.value).hash(&mut hasher);
        for header in &record.headers {
            (header.key_text(), &header.value).hash(&mut hasher);
        }
        Self(hasher.finish())
    }
}

/// An offset in the copy, before which no record is unread.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) offset: i64,
    /// Otherwise the group may have read records after it.
    pub(super) is_exact: bool,
}

/// The records of the source around the committed offset.
#[derive(Debug, Default)]
pub(super) struct Neighbors {
    /// The last records that the group has read.
    pub(super) read: HashSet<Fingerprint>,
    pub(super) last_read: Option<Fingerprint>,
    /// The first unread records, each with the number of read records that are equal to it.
    pub(super) unread: HashMap<Fingerprint, u64>,
    pub(super) first_unread: Option<Fingerprint>,
    /// The number of offsets from the committed one to the first unread record. The copy may have records for them.
    pub(super) skipped: i64,
}

/// A search in the records of the copy.
#[derive(Debug)]
pub(super) struct Search {
    neighbors: Neighbors,
    /// Whether the copy still has all records that were written to it, so that equal ones can be counted.
    is_whole: bool,
    /// The offset after the last record that is known to be read; at first the start of the copy.
    after_read: i64,
    /// The offset after the last record before `found`.
    after_previous: i64,
    has_last_read: bool,
    /// The first record that may be unread.
    found: Option<(i64, Fingerprint)>,
}

impl Search {
    /// Starts a search in a copy that begins at `start`, at the offset `from`.
    pub(super) fn new(neighbors: Neighbors, is_whole: bool, start: i64, from: i64) -> Self {
        Self {
            neighbors,
            is_whole,
            after_read: start,
            after_previous: from,
            has_last_read: false,
            found: None,
        }
    }

    /// Examines the next record of the copy.
    pub(super) fn step(&mut self, offset: i64, record: Fingerprint) -> ControlFlow<()> {
        // The topic was compacted at some time.
        self.is_whole &= offset == self.after_previous;
        let is_read = match self.neighbors.unread.get_mut(&record) {
            None => self.neighbors.read.contains(&record),
            Some(equal_read) if *equal_read > 0 && self.is_whole => {
                *equal_read -= 1;
                true
            }
            Some(_) => {
                self.found = Some((offset, record));
                return ControlFlow::Break(());
            }
        };
        self.after_previous = offset + 1;
        if is_read {
            self.after_read = offset + 1;
            self.has_last_read |= self.neighbors.last_read == Some(record);
        }
        ControlFlow::Continue(())
    }

    /// Returns the position; `None`: the copy has not reached it, or has other records.
    pub(super) fn finish(self) -> Option<Position> {
        let neighbors = &self.neighbors;
        let Some((offset, record)) = self.found else {
            let has_all_equal = neighbors.unread.values().all(|equal_read| *equal_read == 0);
            let is_exact = match neighbors.last_read {
                Some(_) => self.has_last_read && has_all_equal,
                None => self.after_read == self.after_previous,
            };
            let is_behind = self.is_whole && neighbors.last_read.is_some() && !is_exact;
            let offset = self.after_read;
            return (!is_behind).then_some(Position { offset, is_exact });
        };
        if self.is_whole && neighbors.first_unread != Some(record) {
            return None;
        }
        // Unread records that only the copy still has are after both of these offsets.
        let earliest = self.after_read.max(offset - neighbors.skipped);
        let has_others = earliest < self.after_previous;
        Some(Position {
            offset: if has_others { earliest } else { offset },
            is_exact: !has_others && neighbors.unread[&record] == 0,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The records of a log, in which each letter is a record and `.` is an offset without one.
    fn records(log: &str) -> impl Iterator<Item = (i64, Fingerprint)> {
        let records = (0..).zip(log.bytes()).filter(|(_, letter)| *letter != b'.');
        records.map(|(offset, letter)| (offset, Fingerprint(letter.into())))
    }

    /// Translates the offset at `|` in `source`.
    fn translate(source: &str, copy: &str, is_whole: bool) -> Option<(i64, bool)> {
        let (read, unread) = source.split_once('|').expect("a position");
        let equal_read = |record| records(read).filter(|(_, it)| *it == record).count() as u64;
        let neighbors = Neighbors {
            read: records(read).map(|(_, record)| record).collect(),
            last_read: records(read).last().map(|(_, record)| record),
            unread: records(unread)
                .map(|(_, it)| (it, equal_read(it)))
                .collect(),
            first_unread: records(unread).next().map(|(_, record)| record),
            skipped: records(unread).next().map_or(0, |(offset, _)| offset),
        };
        let mut search = Search::new(neighbors, is_whole, 0, 0);
        let _ = records(copy).try_for_each(|(offset, record)| search.step(offset, record));
        search
            .finish()
            .map(|position| (position.offset, position.is_exact))
    }

    #[test]
    fn positions_in_a_whole_copy() {
        for (source, copy, position) in [
            ("..ab|cd", "abcd", Some((2, true))),
            ("|ab", "ab", Some((0, true))),
            ("|", "", Some((0, true))),
            // Markers and aborted records.
            ("ab|...cd", "abcd", Some((2, true))),
            ("ab..|", "ab", Some((2, true))),
            // Equal records are counted.
            ("axx|xxb", "axxxxb", Some((3, true))),
            ("axx|xxb", "axx", Some((3, true))),
            // The unread records are not copied yet, or new ones were written to the copy.
            ("ab|cd", "ab", Some((2, true))),
            ("ab|", "abz", Some((2, true))),
            // The source has lost records, of which `c` is unread.
            ("a.|.d", "abcd", Some((2, false))),
            ("..|", "ab", Some((0, false))),
            // The copy is behind, or is no copy of this partition.
            ("abc|d", "ab", None),
            ("axx|xb", "ax", None),
            ("ab|cd", "bd", None),
        ] {
            assert_eq!(translate(source, copy, true), position, "{source} {copy}");
        }
    }

    #[test]
    fn no_unread_record_of_a_compacted_copy_is_skipped() {
        for (source, copy, position) in [
            ("ab|cd", "a.cd", (2, true)),
            ("ab|cde", "....e", (4, true)),
            ("ab|", "ab", (2, true)),
            ("ab|", "a.", (1, false)),
            // The last read record, or the first unread one, is equal to a later one that superseded it.
            ("ax|bx", "a.bx", (2, true)),
            ("a|xbx", "a.bx", (2, true)),
            // It is unknown whether the remaining one of two equal records was read.
            ("x|xb", ".xb", (1, false)),
            ("xx|xb", "xxxb", (0, false)),
            // Records were repeated after a crash.
            ("ab|cd", "abcbcd", (2, true)),
        ] {
            assert_eq!(
                translate(source, copy, false),
                Some(position),
                "{source} {copy}"
            );
        }
    }
}
