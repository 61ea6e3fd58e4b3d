//! Fetches: plans that describe where the requested bytes are. The caller reads and sends them.
//!
//! A plan starts with the whole batch that contains the requested offset, or with the next one if compaction has removed it, and
//! ends before the high watermark or the last stable offset. Internal entries are skipped.
//!
//! Compaction leaves batches without records, and some clients fail at two of them in a row. What is read for sending has at most
//! one, at its end: if it ends at the high watermark, which consumers must reach, or if the plan has nothing else.

use bytes::Bytes;
use laminarmq::{EntryInfo, LogEnv, ReadError, ReadPlan, Record, poll_ready};
use laminarmq_kafka::batch::{BatchHeader, HEAD_BYTES};
use std::ops::Range;
use std::sync::Arc;

use crate::replica::Replica;
use crate::{
    Aborted, AbortedTransaction, EntryKind, FetchError, GroupId, LogIndex, Offset, Payload,
    TierBlock, TierRead,
};

/// The isolation level of a consumer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Isolation {
    /// All records before the high watermark.
    #[default]
    ReadUncommitted,
    /// All records before the last stable offset, which excludes open transactions.
    ReadCommitted,
}

/// The parameters of a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchQuery {
    /// The first requested offset.
    pub offset: Offset,
    /// Maximum size in bytes of the returned batches.
    pub max_bytes: u64,
    /// Return the first batch even if it alone is larger than `max_bytes`.
    pub at_least_one: bool,
    /// The isolation level.
    pub isolation: Isolation,
}

/// The location of the bytes for a fetch response.
pub struct FetchPlan<E: LogEnv> {
    /// The group whose log has them.
    pub group: GroupId,
    /// The batches in order. All buffers and file ranges together are complete batches.
    pub pieces: Vec<Piece<E>>,
    /// Size in bytes of `pieces`. File ranges include the headers of the log, so this is slightly
    /// more than the size of the batches.
    pub bytes: u64,
    /// Whether the first batch has no records. Then the plan may have none at all, although there are later ones.
    pub starts_empty: bool,
    /// The high watermark when the plan was created.
    pub high_watermark: Offset,
    /// The last stable offset when the plan was created.
    pub last_stable_offset: Offset,
    /// The start offset when the plan was created.
    pub start_offset: Offset,
    /// With [`Isolation::ReadCommitted`]: the aborted transactions that have batches in the plan, and possibly later ones.
    pub aborted: Aborted<E>,
    /// The requested offset, if the log has commands instead of batches. See [`Self::read_entries`].
    pub commands_from: Option<Offset>,
}

/// A buffer or a file range of a fetch response.
pub enum Piece<E: LogEnv> {
    /// A buffer in memory: a batch or a part of it.
    Memory(Bytes),
    /// Complete batches in segment files.
    File(FileRange<E>),
    /// Batches in the bucket. It is the only piece of its plan, and a read of the plan skips it. See [`FetchPlan::fill_from_tier`].
    Tier(Box<TierRead>),
}

/// Batches in segment files. Reading them blocks, so use a thread where that is allowed.
pub struct FileRange<E: LogEnv> {
    plan: ReadPlan<E>,
}

impl<E: LogEnv> FileRange<E> {
    /// Reads and verifies the batches, in order. They are slices of one buffer.
    ///
    /// On [`ReadError::Truncated`], fetch again: the end of the log was replaced meanwhile. This
    /// does not affect the requested batches, since visible entries are never replaced.
    pub fn read(self) -> Result<Vec<Bytes>, ReadError> {
        let data = |record: &Record| EntryKind::stored_has_offsets(record.kind);
        let records = self.plan.read()?;
        Ok(records
            .into_iter()
            .filter(data)
            .map(|record| record.value)
            .collect())
    }
}

/// The offset after a whole batch, if it has no records. A control batch never counts as empty: it ends a transaction.
#[must_use]
pub fn end_of_empty_batch(batch: &[u8]) -> Option<Offset> {
    if batch.len() != HEAD_BYTES {
        return None;
    }
    let header = BatchHeader::parse(batch).ok()?;
    let is_empty = header.record_count == 0 && !header.attributes.is_control();
    is_empty.then(|| Offset(header.next_offset().unsigned_abs()))
}

/// As [`end_of_empty_batch`], for a batch of the tail cache.
fn end_of_cached_empty(batch: &Payload) -> Option<Offset> {
    if batch.len() != HEAD_BYTES {
        return None;
    }
    end_of_empty_batch(&batch.pieces().concat())
}

/// The batches among the entries, without needless empty ones.
fn sendable(records: Vec<Record>, high_watermark: Offset) -> Vec<Bytes> {
    let data = |record: &Record| EntryKind::stored_has_offsets(record.kind);
    let mut out = Vec::with_capacity(records.len());
    let mut last_empty = None;
    for record in records.into_iter().filter(data) {
        let batch = record.value;
        if let Some(end) = end_of_empty_batch(&batch) {
            last_empty = Some((end, batch));
            continue;
        }
        last_empty = None;
        out.push(batch);
    }
    let needed = last_empty.filter(|(end, _)| out.is_empty() || *end >= high_watermark);
    out.extend(needed.map(|(_, batch)| batch));
    out
}

impl<E: LogEnv> FetchPlan<E> {
    /// As [`Self::read_for_sending`], for threads that must not block. `None`: use that on another thread.
    #[must_use]
    pub fn read_cached(&self) -> Option<Vec<Bytes>> {
        let mut out = Vec::with_capacity(self.pieces.len());
        for piece in &self.pieces {
            match piece {
                Piece::Memory(bytes) => out.push(bytes.clone()),
                Piece::File(FileRange { plan }) => {
                    let records = plan.read_cached()?;
                    out.extend(sendable(records, self.high_watermark));
                }
                Piece::Tier(_) => {}
            }
        }
        Some(out)
    }

    /// As [`Self::read`], apart from needless empty batches.
    pub fn read_for_sending(self) -> Result<Vec<Bytes>, ReadError> {
        let mut out = Vec::with_capacity(self.pieces.len());
        for piece in self.pieces {
            match piece {
                Piece::Memory(bytes) => out.push(bytes),
                Piece::File(range) => out.extend(sendable(range.plan.read()?, self.high_watermark)),
                Piece::Tier(_) => {}
            }
        }
        Ok(out)
    }

    /// See [`ReadPlan::prefetch`].
    pub fn prefetch(&self) {
        for piece in &self.pieces {
            if let Piece::File(range) = piece {
                range.plan.prefetch();
            }
        }
    }

    /// See [`ReadPlan::read_ahead`].
    #[must_use]
    pub fn read_ahead(&self) -> Option<impl FnOnce() + Send + use<E>> {
        match self.pieces.last()? {
            Piece::File(range) => range.plan.read_ahead(),
            Piece::Memory(_) | Piece::Tier(_) => None,
        }
    }

    /// See [`ReadPlan::was_read_ahead`].
    #[must_use]
    pub fn was_read_ahead(&self) -> bool {
        matches!(self.pieces.last(), Some(Piece::File(range)) if range.plan.was_read_ahead())
    }

    /// Reads the entries of a log of commands, of all kinds. See [`command_offsets`](crate::command_offsets).
    pub fn read_entries(self) -> Result<Vec<Record>, ReadError> {
        let mut out = Vec::new();
        for piece in self.pieces {
            if let Piece::File(range) = piece {
                out.extend(range.plan.read()?);
            }
        }
        Ok(out)
    }

    /// Reads all batches on the current thread, each as one payload.
    pub fn read_whole(self) -> Result<Vec<Payload>, ReadError> {
        self.read().map(pair_pieces)
    }

    /// As [`Self::read_whole`], for threads that must not block. `None`: use that on another thread.
    #[must_use]
    pub fn read_whole_cached(&self) -> Option<Vec<Payload>> {
        self.read_cached().map(pair_pieces)
    }

    /// Reads all batches into one list, on the current thread.
    pub fn read(self) -> Result<Vec<Bytes>, ReadError> {
        let mut out = Vec::new();
        for piece in self.pieces {
            match piece {
                Piece::Memory(bytes) => out.push(bytes),
                Piece::File(range) => out.extend(range.read()?),
                Piece::Tier(_) => {}
            }
        }
        Ok(out)
    }

    /// What must be downloaded before the plan can be read.
    #[must_use]
    pub fn tier_read(&self) -> Option<&TierRead> {
        match self.pieces.first()? {
            Piece::Tier(read) => Some(read),
            Piece::Memory(_) | Piece::File(_) => None,
        }
    }

    /// Replaces the [tier read](Self::tier_read) by batches of these consecutive blocks, the first of which has its first offset.
    /// Returns the first offset that the plan then lacks.
    ///
    /// # Panics
    /// If the plan has no such read.
    pub fn fill_from_tier<'a>(
        &mut self,
        blocks: impl IntoIterator<Item = &'a TierBlock>,
    ) -> Offset {
        let Some(Piece::Tier(read)) = self.pieces.pop() else {
            panic!("only a read of the tier is filled");
        };
        let mut filling = Filling::new(read.max_bytes, read.at_least_one);
        let mut next = read.offsets.start;
        let mut aborted = Vec::new();
        let mut previous = None;
        'blocks: for block in blocks {
            assert!(block.offsets.start <= next, "the blocks are consecutive");
            if previous
                .replace(block)
                .is_some_and(|previous| !block.agrees_with(previous))
            {
                break;
            }
            let has_begun = |abort: &&AbortedTransaction| abort.first_offset < block.offsets.end;
            aborted.extend(block.aborted.iter().filter(has_begun).copied());
            for batch in &block.batches {
                let header =
                    BatchHeader::parse(batch).expect("it was checked when it was downloaded");
                let end = Offset(header.next_offset().unsigned_abs());
                if end <= next {
                    continue;
                }
                // After a gap, the first batch may begin at any offset.
                let is_wanted = self.bytes == 0 || next < read.offsets.end;
                if !is_wanted || !filling.add(&Payload::whole(batch.clone()), self) {
                    break 'blocks;
                }
                next = end;
            }
        }
        filling.finish(self);
        if read.isolation == Isolation::ReadCommitted && self.bytes > 0 {
            aborted.retain(|abort| {
                abort.marker_offset >= read.offsets.start && abort.first_offset < next
            });
            aborted.sort_by_key(|abort| abort.marker_offset);
            aborted.dedup();
            self.aborted = Aborted::Known(aborted);
        }
        next
    }
}

/// Adds batches in memory to a plan, without needless empty ones.
struct Filling {
    max_bytes: u64,
    at_least_one: bool,
    /// The last batch if it has no records, with the offset after it.
    last_empty: Option<(Offset, Payload)>,
}

impl Filling {
    fn new(max_bytes: u64, at_least_one: bool) -> Self {
        Self {
            max_bytes,
            at_least_one,
            last_empty: None,
        }
    }

    /// Returns false if the batch does not fit.
    fn add<E: LogEnv>(&mut self, batch: &Payload, plan: &mut FetchPlan<E>) -> bool {
        let bytes = batch.len() as u64;
        let first = plan.bytes == 0;
        if plan.bytes + bytes > self.max_bytes && !(first && self.at_least_one) {
            return false;
        }
        plan.bytes += bytes;
        self.last_empty = end_of_cached_empty(batch).map(|end| (end, batch.clone()));
        match self.last_empty {
            Some(_) => plan.starts_empty |= first,
            None => plan.pieces.extend(pieces_of(batch)),
        }
        true
    }

    fn finish<E: LogEnv>(self, plan: &mut FetchPlan<E>) {
        if let Some((end, batch)) = self.last_empty
            && (plan.pieces.is_empty() || end >= plan.high_watermark)
        {
            let whole = batch.pieces().concat();
            plan.pieces.push(Piece::Memory(whole.into()));
        }
    }
}

impl<E: LogEnv> Replica<E> {
    /// Creates a plan for a fetch. Between the high watermark and the end offset, the plan is
    /// empty. An offset after the end is an error.
    pub fn fetch(&self, query: FetchQuery) -> Result<FetchPlan<E>, FetchError> {
        let (plan, _) = self.plan_before(query, self.visible_end(query.isolation))?;
        Ok(plan)
    }

    /// Plans a read of the batches that have these committed offsets: the first one, and as many as fit into `max_bytes`. Also returns
    /// the first offset that the plan does not cover.
    pub fn fetch_range(
        &self,
        offsets: Range<Offset>,
        max_bytes: u64,
    ) -> Result<(FetchPlan<E>, Offset), FetchError> {
        let query = FetchQuery {
            offset: offsets.start,
            max_bytes,
            at_least_one: true,
            isolation: Isolation::ReadUncommitted,
        };
        let (plan, entries) = self.plan_before(query, offsets.end.min(self.high_watermark))?;
        let end = match entries.last() {
            _ if let Some(read) = plan.tier_read() => read.offsets.end,
            // The offsets of a lost entry after the plan may be unknown.
            Some(last) => self.offset_after(LogIndex(last))?.max(offsets.start.next()),
            None => offsets.end,
        };
        Ok((plan, end))
    }

    /// Plans a read of batches that begin before `end`. Also returns their entries.
    fn plan_before(
        &self,
        query: FetchQuery,
        end: Offset,
    ) -> Result<(FetchPlan<E>, Range<u64>), FetchError> {
        let FetchQuery { offset, .. } = query;
        self.must_know_watermark()?;
        let readable = self.readable_offsets();
        let mut plan = FetchPlan {
            group: self.config.group,
            pieces: Vec::new(),
            bytes: 0,
            starts_empty: false,
            high_watermark: readable.end,
            last_stable_offset: self.visible_end(Isolation::ReadCommitted),
            start_offset: readable.start,
            aborted: Aborted::Known(Vec::new()),
            commands_from: self.config.state_machine.then_some(offset),
        };
        if self.config.state_machine {
            if let Some(range) = self.plan_commands(&query)? {
                plan.bytes = range.byte_len();
                plan.pieces.push(Piece::File(FileRange { plan: range }));
            }
            return Ok((plan, 0..0));
        }
        if offset < self.start_offset() || offset > self.end_offset() {
            let (start, end) = (self.start_offset(), self.end_offset());
            return Err(FetchError::OutOfRange { offset, start, end });
        }
        if offset >= end {
            return Ok((plan, 0..0));
        }
        let first_local = self.first_local_read();
        let tier = self.tier().filter(|_| offset < first_local);
        // The log may begin before the tier until its trim is committed.
        if let Some(tier) = tier.filter(|tier| tier.start <= offset) {
            plan.pieces.push(Piece::Tier(Box::new(TierRead {
                tier: Arc::clone(tier),
                offsets: offset..end.min(first_local),
                max_bytes: query.max_bytes,
                at_least_one: query.at_least_one,
                isolation: query.isolation,
            })));
            return Ok((plan, 0..0));
        }
        let entries = match self.plan_from_memory(&query, end, &mut plan) {
            Some(entries) => entries,
            None => self.plan_from_files(&query, end, &mut plan)?,
        };
        if query.isolation == Isolation::ReadCommitted && !entries.is_empty() {
            plan.aborted = self.aborted(offset, entries.clone());
        }
        Ok((plan, entries))
    }

    /// The end offset (exclusive) for a consumer.
    pub fn visible_end(&self, isolation: Isolation) -> Offset {
        match isolation {
            _ if self.config.state_machine => self.readable_offsets().end,
            Isolation::ReadUncommitted => self.high_watermark(),
            Isolation::ReadCommitted => self.last_stable_offset(),
        }
    }

    /// Adds batches from the tail cache to the plan. Returns their entries, or `None` if the first one is not cached.
    fn plan_from_memory(
        &self,
        query: &FetchQuery,
        end: Offset,
        plan: &mut FetchPlan<E>,
    ) -> Option<Range<u64>> {
        let entries = self.tail_cache.holding(query.offset)?;
        let batches = entries
            .filter(|entry| entry.kind.has_offsets())
            .take_while(|entry| entry.base_offset < end);
        let mut filling = Filling::new(query.max_bytes, query.at_least_one);
        let mut planned = None;
        // A follower that catches up gets compacted batches, which may be empty.
        for batch in batches.take_while(|batch| filling.add(&batch.payload, plan)) {
            let index = batch.at.index.get();
            planned.get_or_insert(index..index).end = index + 1;
        }
        filling.finish(plan);
        Some(planned.unwrap_or_default())
    }

    /// Returns the planned entries.
    fn plan_from_files(
        &self,
        query: &FetchQuery,
        end: Offset,
        plan: &mut FetchPlan<E>,
    ) -> Result<Range<u64>, FetchError> {
        let planned = self
            .plan_batches(query, end)
            .inspect_err(|error| self.suspect_read(error));
        let Some((first, range)) = planned? else {
            return Ok(0..0);
        };
        if first.length > query.max_bytes && !query.at_least_one {
            return Ok(0..0);
        }
        plan.bytes = range.byte_len();
        plan.starts_empty = first.length == HEAD_BYTES as u64;
        let entries = range.range();
        plan.pieces.push(Piece::File(FileRange { plan: range }));
        Ok(entries)
    }

    /// The index after the last entry that a consumer may read.
    pub(super) fn readable_entries_end(&self, isolation: Isolation) -> Result<u64, ReadError> {
        self.entries_end_before(self.visible_end(isolation))
    }

    /// The index after the last visible entry that begins before this offset.
    fn entries_end_before(&self, offset: Offset) -> Result<u64, ReadError> {
        let end = self.visible.get() + 1;
        if offset >= self.high_watermark {
            return Ok(end);
        }
        let last = match offset.get().checked_sub(1) {
            Some(key) => poll_ready(self.log().last_with_key_at_most(key))?,
            None => None,
        };
        Ok(last.map_or(0, |it| it.index + 1).min(end))
    }

    /// Plans a read from the batch with the requested offset, or from the next one. Returns the index entry of that batch.
    fn plan_batches(
        &self,
        query: &FetchQuery,
        end: Offset,
    ) -> Result<Option<(EntryInfo, ReadPlan<E>)>, FetchError> {
        let log = self.log();
        let end = self.entries_end_before(end)?;
        let found = if self.is_damaged() {
            let found = self.batch_among_lost(query.offset)?;
            match (found, query.isolation) {
                (Some((first, limit)), Isolation::ReadCommitted) => {
                    Some((first, self.end_before_lost_abort(&first, limit)?))
                }
                _ => found,
            }
        } else {
            match poll_ready(log.plan_from_key(query.offset.get(), end, query.max_bytes))? {
                Some((first, range)) if is_data(&first) => return Ok(Some((first, range))),
                before => self
                    .batch_after_gap(before.map(|(entry, _)| entry))?
                    .map(|it| (it, end)),
            }
        };
        let Some((first, limit)) = found.filter(|(first, _)| first.index < end) else {
            return Ok(None);
        };
        let range = poll_ready(log.plan(first.index..end.min(limit), query.max_bytes))?;
        Ok(Some((first, range)))
    }

    /// The first visible batch after offsets that were removed. `before` is the last entry with a key that is not above them.
    pub(super) fn batch_after_gap(
        &self,
        before: Option<EntryInfo>,
    ) -> Result<Option<EntryInfo>, ReadError> {
        let mut index = before.map_or(self.log().start_index(), |entry| entry.index + 1);
        while index <= self.visible.get() {
            let entry = poll_ready(self.log().entry(index))?;
            if is_data(&entry) {
                return Ok(Some(entry));
            }
            let last = poll_ready(self.log().last_with_key_at_most(entry.key))?;
            index = last.map_or(0, |last| last.index).max(index + 1);
        }
        Ok(None)
    }

    /// The first entry that any replica needs for the records from `offset` on, which is before the end of the log.
    pub(super) fn first_needed_for(&self, offset: Offset) -> Result<LogIndex, ReadError> {
        let last_at_most = |key| poll_ready(self.log().last_with_key_at_most(key));
        let first = match last_at_most(offset.get())? {
            Some(batch) if is_data(&batch) => Some(batch.index),
            // It is unknown which of the removed batches had the offset, so all of them stay.
            Some(gap) if gap.key > 0 => last_at_most(gap.key - 1)?.map(|before| before.index + 1),
            _ => None,
        };
        Ok(first.map_or(self.start.index, LogIndex))
    }
}

/// Pairs each header from the tail cache with its body.
fn pair_pieces(pieces: Vec<Bytes>) -> Vec<Payload> {
    let mut batches: Vec<Payload> = Vec::with_capacity(pieces.len());
    let lacks_body = |last: &mut Payload| {
        last.head.is_empty()
            && BatchHeader::parse(&last.body).is_ok_and(|header| header.size > last.len())
    };
    for body in pieces {
        let batch = match batches.pop_if(lacks_body) {
            Some(Payload { body: head, .. }) => Payload { head, body },
            None => Payload::whole(body),
        };
        batches.push(batch);
    }
    batches
}

fn pieces_of<E: LogEnv>(batch: &Payload) -> impl Iterator<Item = Piece<E>> {
    let pieces = [&batch.head, &batch.body].into_iter();
    let filled = pieces.filter(|piece| !piece.is_empty());
    filled.cloned().map(Piece::Memory)
}

/// Whether an entry that was found by its key contains records. Among entries with the same key, the data entry is the
/// last, since only a data entry advances the key.
fn is_data(entry: &EntryInfo) -> bool {
    EntryKind::stored_has_offsets(entry.kind)
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord};

    /// The header of a batch at this offset.
    fn head(base_offset: i64, record_count: i32, is_control: bool) -> Record {
        let mut builder = BatchBuilder::new(Compression::None);
        builder.push(&NewRecord::default()).unwrap();
        let mut header = BatchHeader::parse(&builder.build()).unwrap();
        (header.base_offset, header.record_count) = (base_offset, record_count);
        header.attributes.0 |= u16::from(is_control) << 5;
        assert_eq!(header.attributes.is_control(), is_control);
        Record {
            index: 1,
            term: 1,
            kind: EntryKind::Data.as_u8(),
            flags: 0,
            key: base_offset.unsigned_abs(),
            timestamp: 0,
            value: Bytes::copy_from_slice(&header.encode()),
        }
    }

    /// The offsets that are sent of `e`mpty batches, those with `r`ecords, and `c`ontrol batches without records.
    fn sent(kinds: &str, high_watermark: u64) -> Vec<i64> {
        let batch = |(offset, kind)| head(offset, i32::from(kind == 'r'), kind == 'c');
        let batches = (0..).zip(kinds.chars()).map(batch).collect();
        let offset = |head: Bytes| BatchHeader::parse(&head).unwrap().base_offset;
        let parts = sendable(batches, Offset(high_watermark));
        parts.into_iter().map(offset).collect()
    }

    #[test]
    fn empty_batch_is_sent_only_alone_or_at_the_end_of_the_log() {
        assert_eq!(sent("eereeree", 100), [2, 5]);
        assert_eq!(sent("eereeree", 8), [2, 5, 7]);
        assert_eq!(sent("eer", 3), [2]);
        assert_eq!(sent("eee", 100), [2]);
    }

    #[test]
    fn control_batches_are_never_skipped() {
        assert_eq!(sent("eccerc", 100), [1, 2, 4, 5]);
    }
}
