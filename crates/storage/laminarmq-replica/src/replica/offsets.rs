//! Offset lookups: the ends of the log, and lookups by timestamp.
//!
//! A lookup by timestamp searches the log for the next batch with a max timestamp at or after the requested one, then
//! the records of that batch. The max timestamp in a batch header was validated against the records when the batch was
//! received, so the batch had such a record. If that record was deleted, because the log starts after it or by compaction,
//! the search continues with the next batch.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;
use std::sync::Arc;

use laminarmq::{EntryInfo, LogEnv, LogReader, ReadError, Record};
use laminarmq_kafka::batch::{self, BatchLimits, NO_TIMESTAMP};

use crate::replica::{FetchPlan, Isolation, Replica};
use crate::{EntryKind, FetchError, LogIndex, Offset, Term, TierQuery};

/// Smaller gaps are not looked for: compaction leaves more of them than a search could find.
const GAP_OFFSETS_MIN: u64 = 1000;

/// Limits the reads of a search for gaps. Each gap takes one for each halving of the entries.
const GAP_SEARCH_STEPS_MAX: usize = 256;

/// The requested offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetQuery {
    /// The first readable offset.
    Earliest,
    /// The first offset that is read from the local log.
    EarliestLocal,
    /// The last offset in the tier. It is not found without one.
    LatestTiered,
    /// The offset after that.
    EarliestPendingUpload,
    /// The end offset for consumers of this isolation level.
    Latest(Isolation),
    /// The first record with a timestamp at or after this one, in milliseconds.
    AtOrAfter(i64),
    /// The first record with the maximum timestamp.
    MaxTimestamp,
    /// The end offset of a leader epoch: the offset after the last record of the latest epoch that is not after the
    /// given one, together with that epoch. If the epoch is before all epochs in the log, the start of the log. An
    /// epoch after the latest one is not found.
    EndOfEpoch(Term),
}

/// The result of an offset lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FoundOffset {
    /// The offset.
    pub offset: Offset,
    /// The record's timestamp in milliseconds; `None` for the start and the end of the log.
    pub timestamp: Option<i64>,
    /// The leader epoch of the record, or the current one.
    pub epoch: Term,
}

/// The response to a query.
pub enum OffsetAnswer<E: LogEnv> {
    /// The offset is known without a search.
    Found(FoundOffset),
    /// There is no such record.
    NotFound,
    /// The log must be searched.
    Search(OffsetSearch<E>),
    /// The tier must be searched too. Get the result for the local log first, because an eviction invalidates that search.
    Tiered(TierQuery, Box<Self>),
}

impl<E: LogEnv> OffsetAnswer<E> {
    /// Returns the result. Runs the search, if there is one, on the current thread. It cannot search a tier.
    pub fn resolve(self, limits: &BatchLimits) -> Result<Option<FoundOffset>, FetchError> {
        match self {
            Self::Found(found) => Ok(Some(found)),
            Self::NotFound => Ok(None),
            Self::Search(search) => search.run(limits),
            Self::Tiered(..) => Err(FetchError::NotAvailable),
        }
    }
}

/// A search among the records that were readable when the query was received. It reads files and decompresses batches,
/// so it must not run on a shard's thread.
pub struct OffsetSearch<E: LogEnv> {
    log: LogReader<E>,
    /// The readable entries.
    entries: Range<u64>,
    /// The first readable offset; the first entry may begin before it.
    start: Offset,
    wanted: TimeTarget,
    is_of_commands: bool,
    last_stable_offset: Offset,
}

/// The record that a search by time looks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeTarget {
    /// The first record with a timestamp at or after this one.
    AtOrAfter(i64),
    /// The first record with the maximum timestamp.
    Newest,
}

impl<E: LogEnv> OffsetSearch<E> {
    /// Runs the search. `None` if there is no such record.
    pub fn run(self, limits: &BatchLimits) -> Result<Option<FoundOffset>, FetchError> {
        let found = match self.wanted {
            TimeTarget::AtOrAfter(time) => self.at_or_after(time, limits),
            TimeTarget::Newest => self.newest(limits),
        };
        match found {
            // Records were deleted during the search. Later records may match, but were not searched.
            Ok(None) if self.log.start_index() > self.entries.start => {
                Err(FetchError::NotAvailable)
            }
            Err(FetchError::Read(ReadError::OutOfBounds(_) | ReadError::Truncated)) => {
                Err(FetchError::NotAvailable)
            }
            found => found,
        }
    }

    /// Instead of the search, finds the largest ranges of offsets without records, such as the one that a restore leaves.
    pub fn gaps(&self) -> Result<Vec<Range<u64>>, ReadError> {
        let span = |first: &EntryInfo, last: &EntryInfo| {
            (last.key.saturating_sub(first.key), first.index, last.index)
        };
        let first = self.log.entry(self.entries.start)?;
        let last = self.log.entry(self.entries.end - 1)?;
        // The widest span is halved first, because it can hide the largest gap.
        let mut spans = BinaryHeap::from([span(&first, &last)]);
        let mut gaps = Vec::new();
        for _ in 0..GAP_SEARCH_STEPS_MAX {
            let Some((GAP_OFFSETS_MIN.., first, last)) = spans.pop() else {
                break;
            };
            let first = self.log.entry(first)?;
            let last = self.log.entry(last)?;
            if last.index - first.index > 1 {
                let middle = self.log.entry(first.index.midpoint(last.index))?;
                spans.extend([span(&first, &middle), span(&middle, &last)]);
            } else if !EntryKind::stored_has_offsets(first.kind) {
                // The last offset of a gap belongs to a batch without records.
                let is_empty_batch = EntryKind::stored_has_offsets(last.kind)
                    && last.length == batch::HEAD_BYTES as u64;
                gaps.push(first.key..last.key + u64::from(is_empty_batch));
            }
        }
        Ok(gaps)
    }

    /// The last stable offset at the time of the query. With [`Isolation::ReadCommitted`], a result at or after it does not count.
    #[must_use]
    pub fn last_stable_offset(&self) -> Offset {
        self.last_stable_offset
    }

    /// Whether the log has commands instead of batches. Use [`Self::run_on_commands`] then.
    #[must_use]
    pub fn is_of_commands(&self) -> bool {
        self.is_of_commands
    }

    /// Searches a log of commands, which checkpoints keep short. `times` returns the offsets and timestamps of the records that
    /// consumers get for an entry.
    pub fn run_on_commands(
        self,
        times: impl Fn(&Record) -> Vec<(Offset, i64)>,
    ) -> Result<Option<FoundOffset>, FetchError> {
        let mut newest: Option<FoundOffset> = None;
        for index in self.entries {
            let entry = match self.log.read(index) {
                Err(ReadError::OutOfBounds(_) | ReadError::Truncated) => {
                    return Err(FetchError::NotAvailable);
                }
                entry => entry?,
            };
            for (offset, time) in times(&entry) {
                let found = FoundOffset {
                    offset,
                    timestamp: Some(time),
                    epoch: Term(entry.term),
                };
                match self.wanted {
                    TimeTarget::AtOrAfter(wanted) if time >= wanted => return Ok(Some(found)),
                    TimeTarget::Newest if newest.is_none_or(|it| it.timestamp < Some(time)) => {
                        newest = Some(found);
                    }
                    _ => {}
                }
            }
        }
        Ok(newest)
    }

    fn at_or_after(
        &self,
        time: i64,
        limits: &BatchLimits,
    ) -> Result<Option<FoundOffset>, FetchError> {
        let mut entries = self.entries.clone();
        while let Some(entry) = self.log.first_at_or_after_time_in(entries.clone(), time)? {
            for record in self.records(&entry, limits)? {
                let record = record?;
                if record.timestamp >= Some(time) {
                    return Ok(Some(record));
                }
            }
            // The batch had such a record, but it was deleted.
            entries.start = entry.index + 1;
        }
        Ok(None)
    }

    fn newest(&self, limits: &BatchLimits) -> Result<Option<FoundOffset>, FetchError> {
        // The max timestamp of the first batch may belong to a deleted record.
        let first = self.log.entry(self.entries.start)?;
        let mut newest = self.newest_in_batch(&first, limits)?;
        // Ranges of entries by their maximum timestamp, then by the first entry that has it.
        let mut ranges = BinaryHeap::new();
        let add = |ranges: &mut BinaryHeap<_>, range: Range<u64>| {
            let found = self.log.newest_in(range.clone())?;
            ranges.extend(
                found.map(|(entry, time)| (time, Reverse(entry.index), range.start, range.end)),
            );
            Ok::<_, ReadError>(())
        };
        add(&mut ranges, first.index + 1..self.entries.end)?;
        while let Some((time, Reverse(index), start, end)) = ranges.pop()
            && time > NO_TIMESTAMP
            && newest.is_none_or(|found| found.timestamp < Some(time))
        {
            let found = self.newest_in_batch(&self.log.entry(index)?, limits)?;
            if found.map(|found| found.timestamp) > newest.map(|newest| newest.timestamp) {
                newest = found;
            }
            if newest.is_none_or(|found| found.timestamp < Some(time)) {
                // Compaction has removed the record with this timestamp.
                add(&mut ranges, start..index)?;
                add(&mut ranges, index + 1..end)?;
            }
        }
        Ok(newest.filter(|found| found.timestamp > Some(NO_TIMESTAMP)))
    }

    /// The first of the readable records of an entry that have its maximum timestamp.
    fn newest_in_batch(
        &self,
        entry: &EntryInfo,
        limits: &BatchLimits,
    ) -> Result<Option<FoundOffset>, FetchError> {
        let mut newest: Option<FoundOffset> = None;
        for record in self.records(entry, limits)? {
            let record = record?;
            if newest.is_none_or(|found| found.timestamp < record.timestamp) {
                newest = Some(record);
            }
        }
        Ok(newest)
    }

    /// The readable records of an entry; empty if the entry is not a batch.
    fn records(
        &self,
        entry: &EntryInfo,
        limits: &BatchLimits,
    ) -> Result<impl Iterator<Item = Result<FoundOffset, FetchError>>, FetchError> {
        let start = self.start;
        let base_offset = Offset(entry.key);
        let epoch = Term(entry.term);
        let bad = move |error: batch::BatchError| FetchError::Batch {
            offset: base_offset,
            what: error.to_string(),
        };
        let records = if EntryKind::stored_has_offsets(entry.kind) {
            let stored = self.log.read(entry.index)?;
            Some(
                batch::records(&stored.value, limits)
                    .map_err(bad)?
                    .bounded(),
            )
        } else {
            None
        };
        let found = move |record: batch::Record| FoundOffset {
            offset: Offset(u64::try_from(record.offset).unwrap_or(base_offset.get())),
            timestamp: Some(record.timestamp),
            epoch,
        };
        Ok(records
            .into_iter()
            .flatten()
            .map(move |record| record.map(found).map_err(bad))
            .filter(move |record| !matches!(record, Ok(found) if found.offset < start)))
    }
}

impl<E: LogEnv> Replica<E> {
    /// Looks up an offset.
    pub fn offset_for(&self, query: OffsetQuery) -> Result<OffsetAnswer<E>, FetchError> {
        let end = |offset| {
            let found = FoundOffset {
                offset,
                timestamp: None,
                epoch: self.leader_epoch(),
            };
            OffsetAnswer::Found(found)
        };
        match query {
            OffsetQuery::Earliest => {
                self.must_know_tier()?;
                Ok(end(self.start_offset()))
            }
            OffsetQuery::EarliestLocal => Ok(end(self.start.offset)),
            OffsetQuery::LatestTiered | OffsetQuery::EarliestPendingUpload => {
                self.must_know_watermark()?;
                let before_end = u64::from(query == OffsetQuery::LatestTiered);
                let offset = self.tier().map(|tier| Offset(tier.end.get() - before_end));
                Ok(offset.map_or(OffsetAnswer::NotFound, end))
            }
            OffsetQuery::Latest(isolation) => {
                self.must_know_watermark()?;
                Ok(end(self.visible_end(isolation)))
            }
            OffsetQuery::AtOrAfter(time) => {
                self.must_know_watermark()?;
                self.search(TimeTarget::AtOrAfter(time))
            }
            OffsetQuery::MaxTimestamp => {
                self.must_know_watermark()?;
                self.search(TimeTarget::Newest)
            }
            OffsetQuery::EndOfEpoch(epoch) => {
                self.must_know_watermark()?;
                self.end_of_epoch(epoch)
            }
        }
    }

    fn end_of_epoch(&self, asked: Term) -> Result<OffsetAnswer<E>, FetchError> {
        let terms = self.consensus.store().terms();
        if asked > terms.last() {
            return Ok(OffsetAnswer::NotFound);
        }
        let (epoch, next) = terms.up_to(asked);
        let mut readable = self.readable_offsets();
        if !self.config.state_machine {
            // The tier has no terms. Its readers are before the local start or the end of a loss, so they do not go back.
            readable.start = self.loss_end().min(readable.end).max(self.start.offset);
        }
        let end = match (epoch, next) {
            // Unlike its first offset, the first entry of a log of commands moves.
            (None, _) if self.config.state_machine => {
                self.readable_after(LogIndex(self.start.index.get() - 1))?
            }
            (None, _) => readable.start,
            // The start may have moved past the start of the next epoch. Consumers see the high watermark as the end of
            // the log.
            (Some(_), Some(next)) => self
                .readable_after(LogIndex(next.get() - 1))?
                .clamp(readable.start, readable.end),
            (Some(_), None) => readable.end,
        };
        Ok(OffsetAnswer::Found(FoundOffset {
            offset: end,
            timestamp: None,
            epoch: epoch.unwrap_or(asked),
        }))
    }

    /// A new leader may have a tier that is not committed yet.
    fn must_know_tier(&self) -> Result<(), FetchError> {
        if self.derived.tiers.latest().is_some() && !self.is_watermark_known() {
            return Err(FetchError::NotAvailable);
        }
        Ok(())
    }

    fn search(&self, target: TimeTarget) -> Result<OffsetAnswer<E>, FetchError> {
        self.must_know_tier()?;
        let local = self.search_local(target);
        let first_local = self.first_local_read();
        let Some(tier) = self.tier().filter(|tier| tier.start < first_local) else {
            return Ok(local);
        };
        let query = TierQuery {
            tier: Arc::clone(tier),
            local_start: first_local,
            target,
            last_stable_offset: self.last_stable_offset(),
        };
        Ok(OffsetAnswer::Tiered(query, Box::new(local)))
    }

    fn search_local(&self, wanted: TimeTarget) -> OffsetAnswer<E> {
        // The log may still contain entries before the start, which are deleted once the start is saved.
        let entries = self.start.index.get()..self.visible.get() + 1;
        if entries.is_empty() {
            return OffsetAnswer::NotFound;
        }
        OffsetAnswer::Search(OffsetSearch {
            log: self.log().reader(),
            entries,
            start: self.start.offset,
            wanted,
            is_of_commands: self.config.state_machine,
            last_stable_offset: self.visible_end(Isolation::ReadCommitted),
        })
    }
}

impl<E: LogEnv> FetchPlan<E> {
    /// Whether there is nothing to read.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pieces.is_empty()
    }
}
