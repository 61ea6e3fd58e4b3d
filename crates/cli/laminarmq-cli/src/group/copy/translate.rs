//! Reads the records that the search for a position needs, from a partition and from its copy.

use std::collections::VecDeque;
use std::ops::{ControlFlow, Range};

use laminarmq_client::{Assignment, Client, ClientError, Consumer};
use laminarmq_kafka::batch::Record;

use super::search::{Fingerprint, Neighbors, Position, Search};

/// The numbers of offsets before a position in which read records are searched. Only transactions and compaction
/// leave offsets without records.
const SEARCHED: [i64; 3] = [1000, 100_000, i64::MAX];
/// The number of records on each side of a position that are compared.
const NEIGHBORS: usize = 1000;
/// The same for unread records if the copy may have lost many of them. They take about 35 MB.
const UNREAD_MAX: usize = 1_000_000;

/// A partition, which both clusters have.
#[derive(Debug, Clone, Copy)]
pub(super) struct Pair<'a> {
    pub(super) source: &'a Client,
    pub(super) target: &'a Client,
    pub(super) topic: &'a str,
    pub(super) partition: i32,
    /// Whether the copy is compacted.
    pub(super) is_compacted: bool,
}

impl Pair<'_> {
    /// Returns the position in the copy for the offset `committed` in the source; `None`: it is not there.
    pub(super) async fn translate(self, committed: i64) -> Result<Option<Position>, ClientError> {
        let copy = self.bounds(self.target).await?;
        let is_whole = !self.is_compacted && copy.start == 0;
        let unread_max = if is_whole { NEIGHBORS } else { UNREAD_MAX };
        let (neighbors, oldest) = self.neighbors(committed, unread_max).await?;
        let from = self.first_since(self.target, oldest, &copy).await?;
        let mut search = Search::new(neighbors, is_whole, copy.start, from);
        let step = |record: &Record| search.step(record.offset, Fingerprint::of(record));
        self.read(self.target, from..copy.end, step).await?;
        Ok(search.finish())
    }

    /// Returns the records of the source around `committed`, and their oldest timestamp.
    async fn neighbors(
        self,
        committed: i64,
        unread_max: usize,
    ) -> Result<(Neighbors, i64), ClientError> {
        let bounds = self.bounds(self.source).await?;
        let position = committed.min(bounds.end).max(bounds.start);
        let mut neighbors = Neighbors::default();
        let mut oldest = i64::MAX;
        let add_unread = |record: &Record| {
            let fingerprint = Fingerprint::of(record);
            if neighbors.first_unread.is_none() {
                neighbors.first_unread = Some(fingerprint);
                neighbors.skipped = record.offset - committed;
            }
            oldest = oldest.min(record.timestamp);
            neighbors.unread.insert(fingerprint, 0);
            if neighbors.unread.len() < unread_max {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        };
        self.read(self.source, position..bounds.end, add_unread)
            .await?;
        let from = self.first_since(self.source, oldest, &bounds).await?;
        let count_equal = |record: &Record| {
            if let Some(equal_read) = neighbors.unread.get_mut(&Fingerprint::of(record)) {
                *equal_read += 1;
            }
            ControlFlow::Continue(())
        };
        self.read(self.source, from..position, count_equal).await?;
        for (fingerprint, timestamp) in self.last_records(bounds.start..position).await? {
            neighbors.read.insert(fingerprint);
            neighbors.last_read = Some(fingerprint);
            oldest = oldest.min(timestamp);
        }
        Ok((neighbors, oldest))
    }

    /// The last records of the source within `offsets`, with their timestamps.
    async fn last_records(
        self,
        offsets: Range<i64>,
    ) -> Result<VecDeque<(Fingerprint, i64)>, ClientError> {
        let mut last = VecDeque::new();
        for count in SEARCHED {
            let from = offsets.end.saturating_sub(count).max(offsets.start);
            let keep = |record: &Record| {
                if last.len() == NEIGHBORS {
                    last.pop_front();
                }
                last.push_back((Fingerprint::of(record), record.timestamp));
                ControlFlow::Continue(())
            };
            self.read(self.source, from..offsets.end, keep).await?;
            if !last.is_empty() || from == offsets.start {
                break;
            }
        }
        Ok(last)
    }

    async fn bounds(self, client: &Client) -> Result<Range<i64>, ClientError> {
        let bounds = client.bounds(self.topic, &[self.partition]).await?;
        let (start, end) = bounds[&self.partition];
        Ok(start..end)
    }

    /// The offset within `bounds` before which all records are older than `timestamp`.
    async fn first_since(
        self,
        client: &Client,
        timestamp: i64,
        bounds: &Range<i64>,
    ) -> Result<i64, ClientError> {
        // Records without a timestamp cannot be looked up.
        if timestamp < 0 {
            return Ok(bounds.start);
        }
        let partitions = [self.partition];
        let mut offsets = client
            .offsets_at(self.topic, &partitions, timestamp)
            .await?;
        let first = offsets.remove(&self.partition).flatten();
        Ok(first
            .unwrap_or(bounds.end)
            .min(bounds.end)
            .max(bounds.start))
    }

    /// Passes the records within `offsets` to `each`, until it breaks.
    async fn read(
        self,
        client: &Client,
        offsets: Range<i64>,
        mut each: impl FnMut(&Record) -> ControlFlow<()>,
    ) -> Result<(), ClientError> {
        let assignment = Assignment {
            partition: self.partition,
            from: offsets.start,
            to: Some(offsets.end),
        };
        let mut consumer = Consumer::open(client, self.topic, &[assignment]);
        while let Some(delivery) = consumer.next().await {
            for record in delivery?.records() {
                if each(&record?).is_break() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}
