//! What a merge needs from a topic.

use std::ops::Range;

/// Reads partitions forwards, which is the only way that logs can be read.
pub trait Log {
    type Record;
    type Error;

    /// Reads about `bytes` from the start of `offsets`, and at least one offset.
    fn read(
        &self,
        partition: i32,
        offsets: Range<i64>,
        bytes: usize,
    ) -> impl Future<Output = Result<Run<Self::Record>, Self::Error>>;
}

/// The records of consecutive offsets, without markers and aborted records.
#[derive(Debug)]
pub struct Run<T> {
    pub(super) items: Vec<Item<T>>,
    /// The offset after those that were read.
    pub next: i64,
    /// The work of reading them.
    pub scanned_bytes: usize,
    /// The earlier records of the first batch, if their parsing counts as that work.
    pub passed_records: i64,
}

#[derive(Debug)]
pub(super) enum Item<T> {
    Wanted(Entry<T>),
    /// The times of consecutive records that a filter hides. They still decide the order, so a
    /// search has the order of the whole topic.
    Hidden {
        earliest: i64,
        latest: i64,
    },
}

#[derive(Debug)]
pub struct Entry<T> {
    pub offset: i64,
    pub timestamp: i64,
    /// The memory that `record` owns.
    pub bytes: usize,
    pub record: T,
}

impl<T> Run<T> {
    pub fn ending_at(next: i64) -> Self {
        Self {
            items: Vec::new(),
            next,
            scanned_bytes: 0,
            passed_records: 0,
        }
    }

    pub fn push(&mut self, entry: Entry<T>) {
        self.items.push(Item::Wanted(entry));
    }

    pub fn push_hidden(&mut self, timestamp: i64) {
        if let Some(Item::Hidden { earliest, latest }) = self.items.last_mut() {
            *earliest = timestamp.min(*earliest);
            *latest = timestamp.max(*latest);
        } else {
            self.items.push(Item::Hidden {
                earliest: timestamp,
                latest: timestamp,
            });
        }
    }

    pub(super) fn has_records(&self) -> bool {
        self.items
            .iter()
            .any(|item| matches!(item, Item::Wanted(_)))
    }

    pub fn into_records(self) -> impl Iterator<Item = T> {
        self.into_entries().map(|entry| entry.record)
    }

    pub(super) fn into_entries(self) -> impl Iterator<Item = Entry<T>> {
        self.items.into_iter().filter_map(|item| match item {
            Item::Wanted(entry) => Some(entry),
            Item::Hidden { .. } => None,
        })
    }
}
