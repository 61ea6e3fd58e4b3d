//! A partition that keeps every committed batch. It knows nothing of tiers, and says what responses must be.

use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use laminarmq_kafka::batch::{BatchLimits, batches};

use crate::checkers::Broken;

/// The key of a marker that aborts its transaction.
const ABORT_KEY: [u8; 4] = [0; 4];
/// A read of a local file counts the headers of its entries and the entries between batches, so it may return less than would fit.
const LOCAL_OVERHEAD_BYTES: u64 = 1 << 16;

#[derive(Default, Clone)]
pub(super) struct Model {
    /// Consecutive from offset 0.
    batches: Vec<Rc<Batch>>,
    /// The first offset of the open transaction of each producer.
    open: BTreeMap<i64, u64>,
    /// The offset after the last marker of each producer.
    marked: BTreeMap<i64, u64>,
    aborts: Vec<AbortedTransaction>,
}

#[derive(Debug, Clone)]
struct AbortedTransaction {
    producer_id: i64,
    /// The offset after the previous marker of its producer.
    earliest: u64,
    /// From its first batch to its marker.
    offsets: Range<u64>,
}

struct Batch {
    offsets: Range<u64>,
    bytes: Bytes,
    /// The size of all earlier batches.
    position: u64,
    epoch: u32,
    producer_id: i64,
    kind: Kind,
    /// One for each offset.
    timestamps: Vec<i64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Plain,
    Transactional,
    Commit,
    Abort,
}

/// An aborted transaction as a response announces it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Abort {
    pub(super) producer_id: i64,
    pub(super) first_offset: u64,
    pub(super) marker_offset: u64,
}

/// A fetch and its response.
pub(super) struct Fetch {
    /// The start offset of the replica.
    pub(super) start: u64,
    pub(super) offset: u64,
    /// The end of the records that its isolation level allows.
    pub(super) visible_end: u64,
    pub(super) max_bytes: u64,
    pub(super) at_least_one: bool,
    pub(super) is_local: bool,
    pub(super) batches: Bytes,
    /// `None` with `read_uncommitted`.
    pub(super) aborts: Option<Vec<Abort>>,
}

/// The result of a search by time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Found {
    pub(super) offset: u64,
    pub(super) timestamp: i64,
    pub(super) epoch: u32,
}

impl AbortedTransaction {
    fn has(&self, batch: &Batch) -> bool {
        batch.producer_id == self.producer_id && self.offsets.contains(&batch.offsets.start)
    }
}

impl Model {
    pub(super) fn end(&self) -> u64 {
        self.batches.last().map_or(0, |batch| batch.offsets.end)
    }

    /// Appends consecutive batches.
    pub(super) fn extend(&mut self, bytes: Bytes) -> Result<(), Broken> {
        let invalid = |error| format!("a committed batch is invalid: {error}");
        for batch in batches(bytes) {
            let batch = batch.map_err(invalid)?;
            let header = batch.header();
            let records = batch.records(&BatchLimits::default()).map_err(invalid)?;
            let records: Vec<_> = records.collect::<Result<_, _>>().map_err(invalid)?;
            let (first, end) = (header.base_offset.unsigned_abs(), self.end());
            if first != end {
                return Err(format!("the batch at {first} follows the offset {end}"));
            }
            let is_control = header.attributes.is_control();
            let kind = if is_control && records[0].key.as_deref() == Some(&ABORT_KEY) {
                Kind::Abort
            } else if is_control {
                Kind::Commit
            } else if header.attributes.is_transactional() {
                Kind::Transactional
            } else {
                Kind::Plain
            };
            self.push(Rc::new(Batch {
                offsets: first..header.next_offset().unsigned_abs(),
                bytes: batch.bytes().clone(),
                position: self.position_of(end),
                epoch: header.partition_leader_epoch.unsigned_abs(),
                producer_id: header.producer_id,
                kind,
                timestamps: records.iter().map(|record| record.timestamp).collect(),
            }));
        }
        Ok(())
    }

    fn push(&mut self, batch: Rc<Batch>) {
        let (producer_id, offset) = (batch.producer_id, batch.offsets.start);
        match batch.kind {
            Kind::Plain => {}
            Kind::Transactional => {
                self.open.entry(producer_id).or_insert(offset);
            }
            Kind::Commit | Kind::Abort => {
                let first = self.open.remove(&producer_id).unwrap_or(offset);
                let earliest = self.marked.insert(producer_id, offset + 1).unwrap_or(0);
                self.aborts
                    .extend((batch.kind == Kind::Abort).then_some(AbortedTransaction {
                        producer_id,
                        earliest,
                        offsets: first..offset,
                    }));
            }
        }
        self.batches.push(batch);
    }

    /// The partition when it ended at this offset.
    pub(super) fn until(&self, end: u64) -> Self {
        let mut earlier = Self::default();
        for batch in &self.batches[..self.index_of(end)] {
            earlier.push(Rc::clone(batch));
        }
        earlier
    }

    fn index_of(&self, offset: u64) -> usize {
        self.batches
            .partition_point(|batch| batch.offsets.end <= offset)
    }

    fn position_of(&self, offset: u64) -> u64 {
        let earlier = self.batches[..self.index_of(offset)].last();
        earlier.map_or(0, |batch| batch.position + batch.bytes.len() as u64)
    }

    /// The size of the batches from the one with this offset on.
    pub(super) fn bytes_from(&self, offset: u64) -> u64 {
        self.position_of(self.end()) - self.position_of(offset)
    }

    fn records(&self, offsets: Range<u64>) -> impl Iterator<Item = Found> {
        let batches = self.batches[self.index_of(offsets.start)..].iter();
        let all = batches.flat_map(|batch| {
            let stamped = batch.offsets.clone().zip(&batch.timestamps);
            stamped.map(|(offset, &timestamp)| Found {
                offset,
                timestamp,
                epoch: batch.epoch,
            })
        });
        all.filter(move |record| offsets.contains(&record.offset))
    }

    pub(super) fn first_at_or_after(&self, offsets: Range<u64>, time: i64) -> Option<Found> {
        self.records(offsets)
            .find(|record| record.timestamp >= time)
    }

    /// The first record with the maximum timestamp.
    pub(super) fn newest(&self, offsets: Range<u64>) -> Option<Found> {
        let times = self.records(offsets.clone()).map(|record| record.timestamp);
        self.first_at_or_after(offsets, times.max()?)
    }

    /// Returns the offset after the batches of the response.
    pub(super) fn check_fetch(&self, fetch: &Fetch) -> Result<u64, Broken> {
        let following = self.batches[self.index_of(fetch.offset)..].iter();
        let mut visible = following.take_while(|batch| batch.offsets.start < fetch.visible_end);
        let mut returned = Vec::new();
        let mut rest = &fetch.batches[..];
        while !rest.is_empty() {
            let batch = visible.next().ok_or("it has batches beyond its end")?;
            rest = rest
                .strip_prefix(&batch.bytes[..])
                .ok_or_else(|| format!("it lacks the committed batch {:?}", batch.offsets))?;
            returned.push(&**batch);
        }
        let bytes = fetch.batches.len() as u64;
        if bytes > fetch.max_bytes && !(fetch.at_least_one && returned.len() == 1) {
            return Err(format!("it has {bytes} bytes"));
        }
        if returned.is_empty()
            && fetch.offset < fetch.visible_end
            && let Some(first) = visible.next()
        {
            let overhead = u64::from(fetch.is_local) * LOCAL_OVERHEAD_BYTES;
            if fetch.at_least_one || first.bytes.len() as u64 + overhead <= fetch.max_bytes {
                return Err(format!("it is empty, but {:?} fits", first.offsets));
            }
        }
        if let Some(announced) = &fetch.aborts {
            self.check_aborts(fetch.start, &returned, announced)?;
        }
        Ok(returned
            .last()
            .map_or(fetch.offset, |last| last.offsets.end))
    }

    /// A transaction may begin in a partition before its first batch. A restored log may know nothing of the batches before its `start`.
    fn is_announced_as(&self, aborted: &AbortedTransaction, announced: &Abort, start: u64) -> bool {
        if (announced.producer_id, announced.marker_offset)
            != (aborted.producer_id, aborted.offsets.end)
        {
            return false;
        }
        let mut readable = self.batches[self.index_of(start.max(aborted.offsets.start))..].iter();
        let first = readable.find(|batch| aborted.has(batch));
        let latest = first.map_or(aborted.offsets.end, |batch| batch.offsets.start);
        (aborted.earliest..=latest).contains(&announced.first_offset)
    }

    /// A consumer skips the batches of a producer from the first offset of an announced abort to the next marker of that producer.
    fn check_aborts(
        &self,
        start: u64,
        returned: &[&Batch],
        announced: &[Abort],
    ) -> Result<(), Broken> {
        let (Some(first), Some(last)) = (returned.first(), returned.last()) else {
            return Ok(());
        };
        let offsets = first.offsets.start..last.offsets.end;
        let later = || {
            let all = self.aborts.iter();
            all.filter(|aborted| aborted.offsets.end >= offsets.start)
        };
        for aborted in later() {
            if returned.iter().any(|batch| aborted.has(batch))
                && !announced
                    .iter()
                    .any(|abort| self.is_announced_as(aborted, abort, start))
            {
                return Err(format!(
                    "it has batches of {aborted:?}, but announces only {announced:?}"
                ));
            }
        }
        for (place, abort) in announced.iter().enumerate() {
            let is_wrong = !later().any(|aborted| self.is_announced_as(aborted, abort, start))
                || announced[..place].contains(abort);
            if is_wrong && abort.first_offset < offsets.end {
                return Err(format!(
                    "it announces {abort:?} for the offsets {offsets:?}"
                ));
            }
        }
        Ok(())
    }
}
