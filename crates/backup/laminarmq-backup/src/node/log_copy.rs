//! One attempt to copy a log to the store.
//!
//! Only a base may have compacted entries, all from one state of one replica. Otherwise the backup could have an old value without the
//! tombstone that has deleted it.

use super::agent::Agent;
use super::attempt::{Attempt, CopyError};
use super::messages::{Order, Upload};
use super::objects::{Objects, Stored, is_store_full};
use crate::format::catalog::{Base, LogChange, LogHead, Run, Tail};
use crate::format::entries::BlockBuilder;
use laminarmq::Record;
use laminarmq_kafka::batch::BatchHeader;
use laminarmq_replica::queues::Update;
use laminarmq_replica::{EntryKind, GroupId, LogIndex, LogStart, Offset, Term};
use laminarmq_types::ShardError;
use laminarmq_types::backup::{Export, Rewrites};
use std::ops::ControlFlow;
use std::time::Duration;

/// An attempt in progress.
pub(super) struct LogCopy<'a> {
    agent: &'a Agent,
    upload: &'a Upload,
    order: &'a Order,
    attempt: Attempt,
    /// The monotonic time after which it ends as soon as it may.
    deadline: Duration,
    copied: Copied,
    block: BlockBuilder,
    /// Whether it may end early, and be continued for the next point.
    is_divisible: bool,
    /// Set if the last entry claims ids of jobs for a batch with this CRC.
    claimed_crc: Option<u32>,
    /// The last batch that follows a claim. A copy must not begin with it.
    claimed_batch: Option<LogIndex>,
    /// As of its first read.
    rewrites: Option<Rewrites>,
    /// Set after a corrupt read, which may have begun with intact entries.
    reads_single_entries: bool,
}

/// An attempt that has ended. Its writes may still fail.
pub(super) struct Copied {
    group: GroupId,
    change: LogChange,
    /// The numbers of runs after which the log may end, each with that end.
    possible_ends: Vec<(usize, LogStart)>,
    /// Whether a failed write has stopped it before the end in `change`.
    is_interrupted: bool,
    /// Why the entry at its end cannot be read.
    pub(super) unreadable: Option<ShardError>,
}

impl Copied {
    /// Whether this is a base of which the store has taken at least one run before it was full.
    pub(super) fn has_filled_store_as_base(&self, stored: &Stored) -> bool {
        let is_stored_base = |run: &Run| {
            run.id.point == self.change.head.base.point && !stored.failed_objects.contains(&run.id)
        };
        stored.error.as_ref().is_some_and(is_store_full)
            && self.change.runs.first().is_some_and(is_stored_base)
    }

    /// Its longest part of which the store has all objects.
    pub(super) fn stored_part(mut self, stored: &Stored) -> Option<LogChange> {
        let runs = &mut self.change.runs;
        let intact = runs
            .iter()
            .take_while(|run| !stored.failed_objects.contains(&run.id))
            .count();
        if intact < runs.len() || self.is_interrupted {
            let (count, end) = self
                .possible_ends
                .into_iter()
                .rfind(|(count, _)| *count <= intact)?;
            runs.truncate(count);
            self.change.head.end = end;
        }
        (!stored.failed_tails.contains(&self.group)).then_some(self.change)
    }
}

impl<'a> LogCopy<'a> {
    pub(super) fn new(
        agent: &'a Agent,
        upload: &'a Upload,
        order: &'a Order,
        attempt: Attempt,
        deadline: Duration,
    ) -> Self {
        let bounds = &order.bounds;
        let (from, tail) = match attempt {
            Attempt::Append(known) | Attempt::AppendLittle(known) => (known.end.index, known.tail),
            Attempt::Rewrite(_, from) if from > bounds.start.index => (from, None),
            Attempt::Rewrite(..) | Attempt::FirstBase | Attempt::WholeBase => (LogIndex(0), None),
        };
        let new_base = Base {
            point: upload.point,
            time_ms: upload.time_ms,
            compacted_end: bounds.compacted_end,
        };
        let head = LogHead {
            start: bounds.start,
            end: bounds.end,
            base: attempt.known().map_or(new_base, |known| known.base),
            tail,
        };
        Self {
            agent,
            upload,
            order,
            attempt,
            deadline,
            copied: Copied {
                group: order.group,
                change: LogChange {
                    head,
                    from,
                    runs: Vec::new(),
                    tier: None,
                },
                possible_ends: Vec::new(),
                is_interrupted: false,
                unreadable: None,
            },
            block: BlockBuilder::new(from.max(bounds.start.index), agent.config.block_bytes),
            claimed_crc: None,
            claimed_batch: None,
            is_divisible: order.is_divisible && !matches!(attempt, Attempt::WholeBase),
            rewrites: None,
            reads_single_entries: false,
        }
    }

    /// The first entry that is not copied yet.
    pub(super) fn next(&self) -> LogIndex {
        self.block.next()
    }

    pub(super) fn finish(self) -> Copied {
        self.copied
    }

    /// After an error, the caller must withdraw the blocks of the log.
    pub(super) async fn run(&mut self, objects: &mut Objects<'_>) -> Result<(), CopyError> {
        self.block
            .reuse(objects.take_buffer(), objects.block_bytes());
        let mut end = None;
        while self.next() < self.order.bounds.end.index {
            let (mut prev_term, records) = match (self.read().await, end) {
                (Err(CopyError::Unreadable(error)), Some(end)) if self.may_end_at(end) => {
                    self.copied.change.head.end = end;
                    self.copied.unreadable = Some(error);
                    break;
                }
                (read, _) => read?,
            };
            for record in with_all_fillers(self.next(), records) {
                if self.add(&record, prev_term, objects).await?.is_break() {
                    return Ok(());
                }
                prev_term = Term(record.term);
                end = Some(position_after(&record));
            }
        }
        self.store_last_block(objects).await;
        Ok(())
    }

    /// Breaks if the copy ends before this entry.
    async fn add(
        &mut self,
        record: &Record,
        prev_term: Term,
        objects: &mut Objects<'_>,
    ) -> Result<ControlFlow<()>, CopyError> {
        let position = LogStart {
            index: LogIndex(record.index),
            prev_term,
            offset: Offset(record.key),
        };
        if position.index == self.copied.change.from && is_compacted(record, None) {
            self.claimed_crc = self.claim_before(position.index).await;
        }
        self.check(record, position)?;
        while !self.block.add(record) {
            if matches!(self.attempt, Attempt::AppendLittle(_)) {
                return Err(CopyError::Outgrown);
            }
            self.store_block(objects).await;
            self.block
                .reuse(objects.take_buffer(), objects.block_bytes());
            if self.may_end_at(position) {
                if self.agent.host.now().mono >= self.deadline || self.agent.is_slice_over() {
                    self.copied.change.head.end = position;
                    return Ok(ControlFlow::Break(()));
                }
                // The blocks of a tail count only as a whole.
                if self.copied.change.head.tail.is_none() {
                    self.copied
                        .possible_ends
                        .push((self.copied.change.runs.len(), position));
                }
            }
            if objects.has_failed() {
                self.copied.is_interrupted = true;
                objects.withdraw(self.order.group);
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// The previous point may have ended between a claim and its batch.
    async fn claim_before(&self, index: LogIndex) -> Option<u32> {
        let previous =
            (index > self.order.bounds.start.index).then(|| LogIndex(index.get() - 1))?;
        let export = Export {
            group: self.order.group,
            entries: previous..index,
            is_for_base: false,
        };
        crc_claimed_by(self.agent.host.export(export).await.ok()?.entries.first()?)
    }

    async fn store_last_block(&mut self, objects: &mut Objects<'_>) {
        if self.block.bytes() == 0 {
            return;
        }
        let change = &mut self.copied.change;
        let is_little =
            change.runs.is_empty() && self.block.bytes() < self.agent.config.run_bytes_min();
        // The other attempts are to free old packs.
        let may_begin_tail = matches!(self.attempt, Attempt::Append(_) | Attempt::FirstBase);
        if is_little && may_begin_tail {
            change.head.tail.get_or_insert(Tail {
                point: self.upload.point,
                time_ms: self.upload.time_ms,
                bytes: 0,
            });
        }
        self.store_block(objects).await;
    }

    async fn store_block(&mut self, objects: &mut Objects<'_>) {
        let (span, block) = self.block.take();
        let change = &mut self.copied.change;
        match &mut change.head.tail {
            None => change.runs.push(objects.add_run(span, block).await),
            Some(tail) => {
                tail.bytes += block.len() as u64;
                objects.add_to_pack(self.order.group, span, &block).await;
            }
        }
    }

    /// Returns the next entries, and the term before them.
    async fn read(&mut self) -> Result<(Term, Vec<Record>), CopyError> {
        let end = self.order.bounds.end.index;
        let is_for_base = self.attempt.known().is_none();
        let read = loop {
            let read_end = if self.reads_single_entries {
                LogIndex(self.next().get() + 1)
            } else {
                end
            };
            let export = Export {
                group: self.order.group,
                entries: self.next()..read_end,
                is_for_base,
            };
            match self.agent.host.export(export).await {
                Err(ShardError::Unreadable(_)) if !self.reads_single_entries => {
                    self.reads_single_entries = true;
                }
                read => break read?,
            }
        };
        assert!(!read.entries.is_empty(), "a read has at least one entry");
        if is_for_base
            && (*self.rewrites.get_or_insert(read.rewrites) != read.rewrites
                || read.rewrites.end > end)
        {
            return Err(CopyError::Compacted);
        }
        Ok((read.prev_term, read.entries))
    }

    fn check(&mut self, record: &Record, position: LogStart) -> Result<(), CopyError> {
        let claimed_crc = std::mem::replace(&mut self.claimed_crc, crc_claimed_by(record));
        self.claimed_batch = claimed_crc.map(|_| position.index);
        match self.attempt.known() {
            Some(_) if is_compacted(record, claimed_crc) => Err(CopyError::Compacted),
            Some(known) if known.end.index == position.index && known.end != position => {
                Err(CopyError::Diverged)
            }
            Some(_) => Ok(()),
            None => {
                self.is_divisible &= !is_compacted(record, claimed_crc);
                Ok(())
            }
        }
    }

    fn may_end_at(&self, position: LogStart) -> bool {
        let has_advanced = self
            .attempt
            .known()
            .is_none_or(|known| position.index > known.end.index);
        self.is_divisible
            && has_advanced
            && self.claimed_batch != Some(position.index)
            && !self.block.is_within_entry()
            && position.index >= self.order.bounds.compacted_end
            && position.index > self.order.bounds.tier_checkpoint
    }
}

/// Where a log would start without this entry and all before it.
fn position_after(record: &Record) -> LogStart {
    let header =
        EntryKind::stored_has_offsets(record.kind).then(|| BatchHeader::parse(&record.value).ok());
    let offsets = header.flatten().map_or(0, |header| {
        u64::from(header.last_offset_delta.unsigned_abs()) + 1
    });
    LogStart {
        index: LogIndex(record.index + 1),
        prev_term: Term(record.term),
        offset: Offset(record.key + offsets),
    }
}

/// A read of a sparse segment returns only the last of consecutive fillers.
fn with_all_fillers(mut next: LogIndex, records: Vec<Record>) -> impl Iterator<Item = Record> {
    records.into_iter().flat_map(move |record| {
        let is_filler = record.kind == EntryKind::Filler.as_u8();
        let first = if is_filler { next.get() } else { record.index };
        next = LogIndex(record.index + 1);
        (first..next.get()).map(move |index| Record {
            index,
            ..record.clone()
        })
    })
}

fn crc_claimed_by(record: &Record) -> Option<u32> {
    (record.kind == EntryKind::Outcomes.as_u8()).then(|| Update::claimed_crc(&record.value))?
}

/// Judges by the content, because a replica may have got the entry from another one that had compacted it.
/// A batch with the CRC of its claim lacks only the duplicates that the leader has never stored.
fn is_compacted(record: &Record, claimed_crc: Option<u32>) -> bool {
    let lacks_records = |header: BatchHeader| {
        header.record_count <= header.last_offset_delta && Some(header.crc) != claimed_crc
    };
    record.kind == EntryKind::Filler.as_u8()
        || (EntryKind::stored_has_offsets(record.kind)
            && BatchHeader::parse(&record.value).is_ok_and(lacks_records))
}
