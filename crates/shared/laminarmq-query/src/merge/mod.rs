//! Reads partitions in the order of time.
//!
//! - Of the next records of all partitions, that with the earliest or latest timestamp comes first.
//!   So each partition keeps the order of its offsets, whatever its timestamps are.
//! - The order depends only on the offsets that are left, so a merge can stop after any step, and
//!   another can continue there.
//! - Memory is bounded by its [`Limits`] and one read, for any number of partitions.

mod lane;
mod log;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;

pub use self::lane::Order;
use self::lane::{Lane, Shares};
pub use self::log::{Entry, Log, Run};
use crate::Bounds;

/// The bounds of one read of a partition, in bytes.
const READ_BYTES_MIN: usize = 16 << 10;
const READ_BYTES_MAX: usize = 512 << 10;
/// The most offsets that the first read backwards covers.
const FIRST_WIDTH_MAX: usize = 4096;
/// What counting the last records may scan in all partitions of a topic together, in bytes.
const COUNT_BYTES_MAX: usize = 512 << 20;
/// The same for finding the first record at a time.
const SEEK_BYTES_MAX: usize = 64 << 20;

#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// For the records that are read ahead in all partitions.
    pub memory_bytes: usize,
    /// Beyond the first read of each partition, without which no order is known.
    pub scan_bytes: usize,
    /// An estimate of the number of offsets that the reader will pass.
    pub expected_offsets: usize,
}

#[derive(Debug)]
pub struct Merge<T> {
    order: Order,
    lanes: Vec<Lane<T>>,
    /// For each lane that has records left: the rank of the next, that of its partition, and its index.
    turns: BinaryHeap<Reverse<(i64, i64, usize)>>,
    shares: Shares,
    scan_bytes_left: usize,
}

impl<T> Merge<T> {
    pub fn new(order: Order, partitions: Vec<(i32, Range<i64>)>, limits: Limits) -> Self {
        let count = partitions
            .iter()
            .filter(|(_, offsets)| !offsets.is_empty())
            .count()
            .max(1);
        let width = (limits.expected_offsets / count).clamp(1, FIRST_WIDTH_MAX);
        let width = i64::try_from(width).expect("it is limited");
        let lanes = partitions
            .into_iter()
            .map(|(partition, offsets)| Lane::new(partition, offsets, order, width));
        let kept_bytes = limits.memory_bytes / count;
        let mut merge = Self {
            order,
            lanes: lanes.collect(),
            turns: BinaryHeap::new(),
            shares: Shares {
                read_bytes: kept_bytes
                    .saturating_mul(4)
                    .clamp(READ_BYTES_MIN, READ_BYTES_MAX),
                kept_bytes,
            },
            scan_bytes_left: limits.scan_bytes.max(1),
        };
        for index in 0..merge.lanes.len() {
            merge.enqueue(index);
        }
        merge
    }

    fn enqueue(&mut self, index: usize) {
        let lane = &self.lanes[index];
        if let Some(rank) = lane.rank() {
            self.turns.push(Reverse((
                rank,
                self.order.rank(lane.partition.into()),
                index,
            )));
        }
    }

    /// Returns a record with its partition. `None`: there is none, or the scan has reached its limit.
    pub async fn next<L: Log<Record = T>>(
        &mut self,
        log: &L,
    ) -> Result<Option<(i32, T)>, L::Error> {
        while let Some(&Reverse((.., index))) = self.turns.peek() {
            let lane = &mut self.lanes[index];
            let taken = lane.take().map(|record| (lane.partition, record));
            if taken.is_none() {
                let is_first = lane.reads == 0;
                if !is_first && self.scan_bytes_left == 0 {
                    break;
                }
                let scanned_bytes = lane.read(log, self.shares).await?;
                if !is_first {
                    self.scan_bytes_left = self.scan_bytes_left.saturating_sub(scanned_bytes);
                }
            }
            self.turns.pop();
            self.enqueue(index);
            if taken.is_some() {
                return Ok(taken);
            }
        }
        Ok(None)
    }

    /// The offsets with which another merge continues this one.
    pub fn left(&self) -> impl Iterator<Item = (i32, Range<i64>)> {
        self.lanes
            .iter()
            .map(|lane| (lane.partition, lane.left.clone()))
    }
}

/// Returns the offset from which a partition has `count` records. It is one of `partitions` that
/// share the limit of the scan; beyond that limit, each offset counts as a record.
pub async fn start_of_last<L: Log>(
    log: &L,
    partition: i32,
    bounds: Bounds,
    count: i64,
    partitions: usize,
) -> Result<i64, L::Error> {
    if count >= bounds.end - bounds.start {
        return Ok(bounds.start);
    }
    let limits = Limits {
        memory_bytes: usize::MAX,
        scan_bytes: COUNT_BYTES_MAX / partitions,
        expected_offsets: usize::try_from(count).unwrap_or(usize::MAX),
    };
    let offsets = vec![(partition, bounds.start..bounds.end)];
    let mut merge = Merge::new(Order::NewestFirst, offsets, limits);
    let mut missing = count;
    while missing > 0 && merge.next(log).await?.is_some() {
        missing -= 1;
    }
    Ok((merge.lanes[0].left.end - missing).max(bounds.start))
}

/// Returns the offset of the first record at or after a time, or where the scan has ended. `offsets`
/// start where the broker has found that time, which may be a marker or an aborted record.
pub async fn first_at_time<L: Log>(
    log: &L,
    partition: i32,
    mut offsets: Range<i64>,
    time: i64,
    partitions: usize,
) -> Result<i64, L::Error> {
    let mut scanned_bytes = 0;
    while !offsets.is_empty() && scanned_bytes <= SEEK_BYTES_MAX / partitions {
        let bytes = scanned_bytes.clamp(1, READ_BYTES_MAX);
        // Usually the first offset is right.
        let end = if scanned_bytes == 0 {
            offsets.start + 1
        } else {
            offsets.end
        };
        let run = log.read(partition, offsets.start..end, bytes).await?;
        scanned_bytes += run.scanned_bytes.max(READ_BYTES_MIN);
        offsets.start = run.next.min(end);
        if let Some(entry) = run.into_entries().find(|entry| entry.timestamp >= time) {
            return Ok(entry.offset);
        }
    }
    Ok(offsets.start)
}
