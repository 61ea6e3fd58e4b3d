//! The steps of a mirror (`docs/adr/0047-mirrors.md`).
//!
//! Each step writes a [`MirrorMark`] and then its batches. So no batch is in the log without a mark that accounts for it.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use laminarmq_kafka::batch::{self, Batch, BatchError, BatchLimits};

use crate::Offset;
use crate::import::{ImportPosition, ImportedBatch};
use crate::queues::ArrivedIds;

/// Maximum length of [`MirrorMark::bookmark`].
pub const BOOKMARK_BYTES_MAX: usize = 255;
/// Maximum number of batches of a step, including those that fill gaps.
const STEP_BATCHES_MAX: usize = 1 << 17;

/// What a log knows about the mirror that fills it, or has filled it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirrorMark {
    /// It grows each time the topic becomes a mirror. Steps of an earlier generation have no effect.
    pub generation: u32,
    /// Until then the log rejects producers, and from then on further steps.
    pub is_finished: bool,
    /// The end offset after the step. A change of leader may have cut the step short.
    pub until: Offset,
    /// Only the program that runs the mirror reads it.
    pub bookmark: Arc<str>,
}

/// What the leader of a partition reports to a mirror.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirrorState {
    /// What the next step must expect.
    pub at: ImportPosition,
    /// The last one in the log.
    pub mark: Option<MirrorMark>,
    /// Whether the whole log is committed.
    pub is_committed: bool,
    /// See [`Tier::loss_end`](crate::Tier::loss_end). The log has skipped to there without a mark.
    pub loss_end: Offset,
}

/// A validated step, whose batches take all offsets from `from` to the end in its mark.
#[derive(Debug)]
pub struct MirrorStep {
    pub(crate) from: Offset,
    pub(crate) mark: MirrorMark,
    pub(crate) batches: Vec<ImportedBatch>,
    pub(crate) ids: ArrivedIds,
}

/// Why a step is rejected.
#[derive(Debug, thiserror::Error)]
pub enum InvalidStep {
    /// A batch cannot be decoded.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The offsets do not ascend from the end of the log to that of the step.
    #[error("the offsets of the batches overlap, or are outside those of the request")]
    Offsets,
    /// The step exceeds a limit.
    #[error("the request has too many batches, too large a gap, or too long a bookmark")]
    TooLarge,
}

impl MirrorMark {
    pub(crate) fn admits(&self, generation: u32) -> bool {
        self.generation < generation || (self.generation == generation && !self.is_finished)
    }
}

impl MirrorStep {
    /// `data` has the committed batches of the source, in order. This decompresses them, so a shard must not call it.
    pub fn new(
        from: Offset,
        mark: MirrorMark,
        data: &Bytes,
        limits: &BatchLimits,
    ) -> Result<Self, InvalidStep> {
        if mark.bookmark.len() > BOOKMARK_BYTES_MAX {
            return Err(InvalidStep::TooLarge);
        }
        // The last mark admits producers, so nothing may be left to follow it.
        if i64::try_from(mark.until.get()).is_err() || (mark.is_finished && mark.until != from) {
            return Err(InvalidStep::Offsets);
        }
        let mut step = Self {
            from,
            mark,
            batches: Vec::new(),
            ids: ArrivedIds::default(),
        };
        let mut unread = data.len();
        for batch in batch::batches(data.clone()) {
            let batch = batch?;
            unread -= batch.header().size;
            let imported = checked(&batch, limits)?;
            step.skip_to(imported.offsets().start)?;
            step.push(imported)?;
        }
        if unread > 0 {
            return Err(BatchError::TooShort { bytes: unread }.into());
        }
        step.skip_to(step.mark.until)?;
        Ok(step)
    }

    /// Makes the step claim these ids for the jobs in its batches.
    #[must_use]
    pub fn with_ids(self, ids: ArrivedIds) -> Self {
        Self { ids, ..self }
    }

    /// Whether it finishes the mirror.
    #[must_use]
    pub fn is_last(&self) -> bool {
        self.mark.is_finished
    }

    /// The size of its batches in bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        self.batches.iter().map(ImportedBatch::size).sum()
    }

    fn end(&self) -> Offset {
        self.batches
            .last()
            .map_or(self.from, |batch| batch.offsets().end)
    }

    fn skip_to(&mut self, offset: Offset) -> Result<(), InvalidStep> {
        if offset < self.end() {
            return Err(InvalidStep::Offsets);
        }
        while let Some(gap) = ImportedBatch::gap(self.end()..offset) {
            self.push(gap)?;
        }
        Ok(())
    }

    fn push(&mut self, batch: ImportedBatch) -> Result<(), InvalidStep> {
        if self.batches.len() == STEP_BATCHES_MAX {
            return Err(InvalidStep::TooLarge);
        }
        self.batches.push(batch);
        Ok(())
    }
}

fn checked(batch: &Batch, limits: &BatchLimits) -> Result<ImportedBatch, InvalidStep> {
    let header = *batch.header();
    if header.size > limits.batch_bytes_max {
        return Err(BatchError::TooLarge {
            size: header.size,
            max: limits.batch_bytes_max,
        }
        .into());
    }
    batch.verify()?;
    if header.attributes.is_control() {
        return Err(BatchError::ControlBatch.into());
    }
    if header.base_offset < 0 || header.last_offset_delta < 0 || header.next_offset() == i64::MAX {
        return Err(InvalidStep::Offsets);
    }
    let mut unused: Range<i64> = header.base_offset..header.next_offset();
    let mut is_ordered = header.record_count > 0;
    batch::visit_keys(batch.bytes(), limits, |record| {
        is_ordered &= unused.contains(&record.offset);
        unused.start = record.offset.saturating_add(1);
    })?;
    if !is_ordered {
        return Err(InvalidStep::Offsets);
    }
    // A horizon says that the earlier records of its tombstones are gone, which holds only for the source.
    Ok(match batch::remove_delete_horizon(batch.bytes(), limits)? {
        Some(bytes) => ImportedBatch::without_producer(batch::BatchHeader::parse(&bytes)?, &bytes),
        None => ImportedBatch::without_producer(header, batch.bytes()),
    })
}
