//! The checks, on plain values: the history of the clients, the content of the disks, and the state that each
//! node reports. A checker returns a description of the violation.

mod linearizability;
mod sequences;

use std::collections::BTreeMap;
use std::ops::Range;

pub(crate) use linearizability::linearizable;
pub(crate) use sequences::sequences;

use crate::compaction::{is_tombstone, key_of};
use crate::history::{Answer, History, Read};

/// A violated guarantee.
pub(crate) type Broken = String;

/// A log entry with the values that are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Plain {
    pub(crate) term: u32,
    /// Hash of kind, flags, key and bytes.
    pub(crate) hash: u64,
}

impl Plain {
    /// The hash of a filler, which may replace any entry of its term.
    pub(crate) const REMOVED: u64 = u64::MAX;

    fn differs_from(self, other: Self) -> bool {
        let is_removed = [self.hash, other.hash].contains(&Self::REMOVED);
        self.term != other.term || (self.hash != other.hash && !is_removed)
    }
}

/// There is one leader per term.
#[derive(Default)]
pub(crate) struct Leaders(BTreeMap<u32, u64>);

impl Leaders {
    pub(crate) fn leads(&mut self, node: u64, term: u32) -> Result<(), Broken> {
        match *self.0.entry(term).or_insert(node) {
            first if first == node => Ok(()),
            first => Err(format!("nodes {first} and {node} both lead term {term}")),
        }
    }
}

/// Committed entries are equal on all nodes and never change. Index 1 is the first.
#[derive(Default)]
pub(crate) struct Committed(Vec<Plain>);

impl Committed {
    /// Returns true if no node had committed the entry before.
    pub(crate) fn commits(&mut self, node: u64, index: u64, entry: Plain) -> Result<bool, Broken> {
        let at = usize::try_from(index - 1).expect("a small log");
        match self.0.get(at) {
            None if at == self.0.len() => {
                self.0.push(entry);
                return Ok(true);
            }
            None => return Err(format!("node {node} skipped to entry {index}")),
            Some(first) if first.differs_from(entry) => {
                return Err(format!(
                    "node {node} committed {entry:?} at {index}, another one had {first:?}"
                ));
            }
            Some(_) => {}
        }
        Ok(false)
    }

    pub(crate) fn len(&self) -> u64 {
        self.0.len() as u64
    }
}

/// The high watermark of a node never decreases while the node is running.
#[derive(Default)]
pub(crate) struct Watermarks(BTreeMap<u64, (u64, u64)>);

impl Watermarks {
    pub(crate) fn record(
        &mut self,
        node: u64,
        lifetime: u64,
        watermark: u64,
    ) -> Result<(), Broken> {
        let last = self.0.insert(node, (lifetime, watermark));
        match last {
            Some((same, before)) if same == lifetime && watermark < before => Err(format!(
                "node {node}'s high watermark fell from {before} to {watermark}"
            )),
            _ => Ok(()),
        }
    }
}

/// A log: its node, its first index, its entries.
pub(crate) type LogOf<'a> = (u64, u64, &'a [Plain]);

/// If two logs have an entry with the same index and term, they are equal up to that entry, as far as both
/// reach back.
pub(crate) fn log_matching(a: LogOf<'_>, b: LogOf<'_>) -> Result<(), Broken> {
    let (node_a, start_a, log_a) = a;
    let (node_b, start_b, log_b) = b;
    let start = start_a.max(start_b);
    let from = |log: &'_ [Plain], of: u64| {
        log.len()
            .min(usize::try_from(start - of).expect("a small log"))
    };
    let (log_a, log_b) = (
        &log_a[from(log_a, start_a)..],
        &log_b[from(log_b, start_b)..],
    );
    let Some(last) = log_a.iter().zip(log_b).rposition(|(a, b)| a.term == b.term) else {
        return Ok(());
    };
    match (0..=last).find(|&at| log_a[at].differs_from(log_b[at])) {
        None => Ok(()),
        Some(at) => Err(format!(
            "the logs of {node_a} and {node_b} agree on the term of entry {} and differ at {}",
            last as u64 + start,
            at as u64 + start
        )),
    }
}

/// The records of a node are a contiguous part of the committed ones, starting at `from`.
pub(crate) fn part(
    node: u64,
    from: u64,
    records: &[Read],
    committed: &[Read],
) -> Result<(), Broken> {
    for (want, record) in (from..).zip(records) {
        if record.offset != want {
            return Err(format!(
                "node {node} has offset {}, expected {want}",
                record.offset
            ));
        }
        let at = usize::try_from(want).expect("a small partition");
        if let Some(first) = committed.get(at)
            && first.value != record.value
        {
            return Err(format!(
                "node {node} has {:?} at offset {want}, but {:?} was committed",
                record.value, first.value
            ));
        }
    }
    Ok(())
}

/// The records of a compacted node in this range of offsets: the committed ones at their offsets, and all of them that
/// are not superseded by a later one. The later one can be after the range: a replica that catches up gets the log without
/// superseded records. A tombstone may be missing if no older record of its key is left.
pub(crate) fn compacted_part(
    node: u64,
    range: Range<u64>,
    records: &[Read],
    committed: &[Read],
) -> Result<(), Broken> {
    let at = |offset: u64| usize::try_from(offset).expect("a small partition");
    let end = committed.len().min(at(range.end));
    let want = committed.get(at(range.start)..end).unwrap_or_default();
    let later = committed.get(at(range.start)..).unwrap_or_default();
    let newest: BTreeMap<u64, u64> = later
        .iter()
        .map(|record| (key_of(&record.value), record.offset))
        .collect();
    let by_key = records.iter().rev().map(|it| (key_of(&it.value), it));
    let oldest_kept: BTreeMap<u64, &Read> = by_key.collect();
    let mut found = records.iter().peekable();
    for record in want {
        match found.next_if(|found| found.offset <= record.offset) {
            Some(same) if (same.offset, &same.value) == (record.offset, &record.value) => {}
            Some(other) => {
                return Err(format!(
                    "node {node} has {:?} at offset {}, but {:?} was committed at {}",
                    other.value, other.offset, record.value, record.offset
                ));
            }
            None if newest[&key_of(&record.value)] == record.offset
                && is_tombstone(&record.value) =>
            {
                if let Some(old) = oldest_kept.get(&key_of(&record.value)) {
                    return Err(format!(
                        "node {node} has {:?} without its tombstone at offset {}",
                        old.value, record.offset
                    ));
                }
            }
            None if newest[&key_of(&record.value)] == record.offset => {
                return Err(format!(
                    "node {node} lacks {:?} at offset {}, the newest record of its key",
                    record.value, record.offset
                ));
            }
            None => {}
        }
    }
    Ok(())
}

/// A leader that knows its high watermark has all guaranteed records: every acknowledged record is below its
/// high watermark, and deleted records do not reappear.
pub(crate) fn promised(history: &History, start: u64, watermark: u64) -> Result<(), Broken> {
    for request in &history.requests {
        if let Answer::Acknowledged { base_offset, .. } = request.answer
            && base_offset + request.values.len() as u64 > watermark
        {
            return Err(format!(
                "{:?} was acknowledged at {base_offset} and is lost: the high watermark is {watermark}",
                request.values[0]
            ));
        }
    }
    let deleted = history.deleted();
    if start < deleted {
        return Err(format!(
            "records before {deleted} were deleted, but the log start offset is {start}"
        ));
    }
    Ok(())
}

/// The results of a check of the partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Found {
    pub(crate) records: u64,
    pub(crate) unacknowledged: u64,
}

/// Compares the records of the partition, from offset 0 on, with the history of the clients.
///
/// - Offsets are consecutive.
/// - All acknowledged records are at their acknowledged offsets.
/// - There are no duplicates, no rejected records, and no records that were never sent.
/// - A request that was acknowledged before another one was sent comes first, and requests on one connection
///   keep their order.
/// - Consumers received the same records.
#[expect(clippy::too_many_lines, reason = "older than the limit")]
pub(crate) fn partition(history: &History, records: &[Read]) -> Result<Found, Broken> {
    if let Some((want, got)) = (0..)
        .zip(records)
        .find(|(want, record)| record.offset != *want)
    {
        return Err(format!("found offset {}, expected {want}", got.offset));
    }
    let mut sent = BTreeMap::new();
    for (number, request) in history.requests.iter().enumerate() {
        for (place, value) in request.values.iter().enumerate() {
            sent.insert(value.as_str(), (number, place));
        }
    }
    let mut found = BTreeMap::new();
    for record in records {
        let Some(&(number, place)) = sent.get(record.value.as_str()) else {
            return Err(format!(
                "{:?} at offset {} was never sent",
                record.value, record.offset
            ));
        };
        if history.requests[number].answer == Answer::Refused {
            return Err(format!(
                "{:?} was rejected, but is at offset {}",
                record.value, record.offset
            ));
        }
        if let Some(first) = found.insert((number, place), record.offset) {
            return Err(format!(
                "{:?} is at offsets {first} and {}",
                record.value, record.offset
            ));
        }
    }
    for (number, request) in history.requests.iter().enumerate() {
        let Answer::Acknowledged { base_offset, .. } = request.answer else {
            continue;
        };
        for (place, value) in request.values.iter().enumerate() {
            let want = base_offset + place as u64;
            match found.get(&(number, place)) {
                Some(&at) if at == want => {}
                Some(at) => {
                    return Err(format!(
                        "{value:?} was acknowledged at {want}, but is at {at}"
                    ));
                }
                None => return Err(format!("{value:?} was acknowledged at {want} and is lost")),
            }
        }
    }
    order(history)?;
    for read in &history.reads {
        let at = usize::try_from(read.offset).expect("a small partition");
        if records
            .get(at)
            .is_none_or(|record| record.value != read.value)
        {
            let is = records.get(at).map(|record| &record.value);
            return Err(format!(
                "a consumer read {:?} at offset {} of node {}, but {is:?} is stored",
                read.value, read.offset, read.node
            ));
        }
    }
    let acknowledged =
        |request: &&crate::history::Request| matches!(request.answer, Answer::Acknowledged { .. });
    let promised: u64 = history
        .requests
        .iter()
        .filter(acknowledged)
        .map(|r| r.values.len() as u64)
        .sum();
    let records = records.len() as u64;
    Ok(Found {
        records,
        unacknowledged: records - promised,
    })
}

fn order(history: &History) -> Result<(), Broken> {
    let mut by_time: Vec<_> = Vec::new();
    let mut by_connection = BTreeMap::new();
    for request in &history.requests {
        let Answer::Acknowledged {
            base_offset, at, ..
        } = request.answer
        else {
            continue;
        };
        let key = (request.client, request.connection);
        if let Some(before) = by_connection.insert(key, base_offset)
            && before > base_offset
        {
            return Err(format!(
                "client {}: offset {base_offset} follows {before}",
                request.client
            ));
        }
        by_time.push((request.sent, at, base_offset));
    }
    // A request that was acknowledged before another one was sent comes first.
    let mut acknowledged: Vec<_> = by_time
        .iter()
        .map(|&(_, at, offset)| (at, offset))
        .collect();
    acknowledged.sort_unstable();
    by_time.sort_unstable();
    let mut passed = acknowledged.into_iter().peekable();
    let mut highest = None;
    for (sent, _, offset) in by_time {
        while let Some((_, earlier)) = passed.next_if(|&(at, _)| at < sent) {
            highest = highest.max(Some(earlier));
        }
        if highest > Some(offset) {
            return Err(format!(
                "offset {offset} was sent after the acknowledgement of {highest:?}"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
