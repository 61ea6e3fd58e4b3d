//! One partition in a merge: the offsets that are left, and the records that were read ahead.

use std::collections::VecDeque;
use std::ops::Range;

use super::log::{Entry, Item, Log, Run};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    OldestFirst,
    NewestFirst,
}

impl Order {
    /// The lowest rank comes first.
    pub(super) fn rank(self, value: i64) -> i64 {
        match self {
            Self::OldestFirst => value,
            Self::NewestFirst => !value,
        }
    }

    /// Removes the offsets that come before this border between two offsets.
    fn advance(self, offsets: &mut Range<i64>, border: i64) {
        match self {
            Self::OldestFirst => offsets.start = border,
            Self::NewestFirst => offsets.end = border,
        }
    }

    fn border_before(self, offset: i64) -> i64 {
        match self {
            Self::OldestFirst => offset,
            Self::NewestFirst => offset + 1,
        }
    }
}

/// The shares of one lane.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shares {
    pub(super) read_bytes: usize,
    pub(super) kept_bytes: usize,
}

#[derive(Debug)]
pub(super) struct Lane<T> {
    pub(super) partition: i32,
    order: Order,
    /// With their ranks, which never decrease: a record cannot pass those before it.
    ahead: VecDeque<(i64, Entry<T>)>,
    unread: Range<i64>,
    /// No record of `unread` has a lower rank.
    unread_rank: i64,
    /// The offsets whose turn has not come.
    pub(super) left: Range<i64>,
    /// The number of offsets that the next read backwards covers.
    width: i64,
    pub(super) reads: usize,
}

impl<T> Lane<T> {
    pub(super) fn new(partition: i32, offsets: Range<i64>, order: Order, width: i64) -> Self {
        Self {
            partition,
            order,
            ahead: VecDeque::new(),
            unread: offsets.clone(),
            unread_rank: i64::MIN,
            left: offsets,
            width,
            reads: 0,
        }
    }

    /// The rank of its next record, or a lower one if that is not read yet. `None`: it has none.
    pub(super) fn rank(&self) -> Option<i64> {
        let unread = (!self.unread.is_empty()).then_some(self.unread_rank);
        self.ahead.front().map(|(rank, _)| *rank).or(unread)
    }

    /// It must be the turn of this lane. `None`: it must read first.
    pub(super) fn take(&mut self) -> Option<T> {
        let Some((_, entry)) = self.ahead.pop_front() else {
            self.left = self.unread.clone();
            return None;
        };
        match self.order {
            Order::OldestFirst => self.left.start = entry.offset + 1,
            Order::NewestFirst => self.left.end = entry.offset,
        }
        self.finish_if_empty();
        Some(entry.record)
    }

    fn finish_if_empty(&mut self) {
        if self.rank().is_none() {
            self.left = self.unread.clone();
        }
    }

    /// Returns the scanned bytes.
    pub(super) async fn read<L: Log<Record = T>>(
        &mut self,
        log: &L,
        shares: Shares,
    ) -> Result<usize, L::Error> {
        let mut run = match self.order {
            Order::OldestFirst => {
                log.read(self.partition, self.unread.clone(), shares.read_bytes)
                    .await?
            }
            Order::NewestFirst => self.read_backwards(log, shares.read_bytes).await?,
        };
        run.next = run.next.min(self.unread.end);
        let border = self.keep(run.items, shares.kept_bytes).unwrap_or(run.next);
        self.order.advance(&mut self.unread, border);
        self.finish_if_empty();
        self.reads += 1;
        Ok(run.scanned_bytes)
    }

    /// Returns the last unread offsets in reverse, with the first of them as `next`. The width
    /// shrinks until one read covers it, and grows over gaps and small records.
    async fn read_backwards<L: Log<Record = T>>(
        &mut self,
        log: &L,
        bytes: usize,
    ) -> Result<Run<T>, L::Error> {
        let Range { start, end } = self.unread;
        let mut scanned_bytes = 0;
        loop {
            let from = end.saturating_sub(self.width).max(start);
            let mut run = log.read(self.partition, from..end, bytes).await?;
            assert!(run.next > from, "a read covers at least one offset");
            scanned_bytes += run.scanned_bytes;
            if run.next >= end {
                let growth = if run.scanned_bytes < bytes / 4 { 4 } else { 2 };
                self.width = (end - from).saturating_mul(growth);
                if !run.has_records() {
                    // In small steps, a search would parse the start of a large batch many times.
                    self.width = self.width.max(run.passed_records);
                }
                run.items.reverse();
                return Ok(Run {
                    next: from,
                    scanned_bytes,
                    ..run
                });
            }
            self.width = ((end - from) / 2).min(end - run.next).max(1);
        }
    }

    /// Keeps records up to a size. Returns the border before the first one that it has left out.
    fn keep(&mut self, items: Vec<Item<T>>, bytes_max: usize) -> Option<i64> {
        let due_rank = self.unread_rank;
        let mut bytes = 0;
        for item in items {
            let rank = match &item {
                Item::Wanted(entry) => self.order.rank(entry.timestamp),
                Item::Hidden { earliest, latest } => {
                    self.order.rank(*earliest).max(self.order.rank(*latest))
                }
            };
            self.unread_rank = self.unread_rank.max(rank);
            let Item::Wanted(entry) = item else { continue };
            bytes += size_of::<Entry<T>>() + entry.bytes;
            // A record of any size is kept if it is taken at once.
            let is_due = self.ahead.is_empty() && self.unread_rank == due_rank;
            if bytes > bytes_max && !is_due {
                return Some(self.order.border_before(entry.offset));
            }
            self.ahead.push_back((self.unread_rank, entry));
        }
        None
    }
}
