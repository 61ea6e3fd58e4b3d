//! Truncates the start of the log: the leader decides the new start, and every replica applies it.
//!
//! A committed trim takes effect for readers immediately. The new start is saved with the group's
//! state before the entries are deleted, so the saved start is never before the start of the log.
//! If a crash interrupts this, opening the log completes it.

use bytes::Bytes;
use laminarmq::{Log, LogEnv, PrefixRemoval, TruncateError, poll_ready};

use crate::payload_queue::Waiting;
use crate::replica::Replica;
use crate::state::LogStart;
use crate::trim::Trim;
use crate::{EntryKind, Fatal, LogIndex, Offset, Payload, ProposeError, Token, TrimError, TrimTo};

/// If a trim covers all records, the write segment is rolled if it has at least this size in bytes, so that it can be
/// deleted too. For less, a new segment is not worth it.
const ROLL_BYTES: u64 = 1 << 20;

/// The result of proposing a trim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrimProposed {
    /// The trim was proposed; its token is returned in the effects.
    Queued,
    /// The log already starts there, or later. The token is not returned.
    Already,
}

impl<E: LogEnv> Replica<E> {
    /// Proposes to delete the start of the log. `token` is returned in the effects once the trim is
    /// committed; from then on, the records before the new start are no longer readable.
    pub fn propose_trim(&mut self, to: TrimTo, token: Token) -> Result<TrimProposed, TrimError> {
        self.may_propose(0)?;
        let trim = self.resolve(to)?;
        // After an early trim, other replicas may still have the records.
        let is_unconfirmed = !self.is_only_member()
            && matches!(to, TrimTo::Offset(offset) if offset > self.committed_start);
        let deletes_local = trim.first > self.start.index || trim.offset > self.start.offset;
        let deletes_tiered = match to {
            TrimTo::Offset(offset) => self.trim_tier(offset)?,
            TrimTo::Index(_) if !deletes_local => false,
            TrimTo::Index(_) | TrimTo::HighWatermark => self.trim_tier(trim.offset)?,
        };
        if !deletes_local && !deletes_tiered && !is_unconfirmed {
            return Ok(TrimProposed::Already);
        }
        self.propose_trim_entry(trim, token)?;
        Ok(TrimProposed::Queued)
    }

    /// Moves the local start. The tier keeps its records.
    pub(crate) fn propose_trim_entry(
        &mut self,
        trim: Trim,
        token: Token,
    ) -> Result<(), ProposeError> {
        // Uncommitted batches stay in the write segment, from which they can be withdrawn without space for a copy.
        let everything = trim.first > self.visible && !self.has_uncommitted_data();
        if everything && self.log().write_segment_bytes() >= ROLL_BYTES {
            self.roll_next();
        }
        if trim.first > self.derived.first_needed() {
            self.propose_checkpoint();
        }
        let waiting = Waiting::Own(EntryKind::Trim, Payload::whole(Bytes::from(trim.encode())));
        self.proposed_trim = self.consensus.propose(EntryKind::Trim)?;
        self.enqueue(self.proposed_trim, 0, Some(token), waiting);
        Ok(())
    }

    /// As leader: rolls the write segment on all replicas now, so that they can free the space of its trimmed entries.
    pub fn roll_now(&mut self) {
        if self.may_propose(0).is_ok() {
            self.roll_next();
            self.propose_checkpoint();
        }
    }

    /// The first entry that was not trimmed.
    pub fn start_index(&self) -> LogIndex {
        self.start.index
    }

    /// With [`Removal::Background`](crate::Removal::Background): returns the job that deletes the files of trimmed entries, if there
    /// are new ones. Run it on another thread; an error is fatal.
    pub fn take_removal(&mut self) -> Option<PrefixRemoval> {
        self.consensus.store_mut().removal.take()
    }

    /// The first entry and the first offset that this trim would keep in the local log.
    pub fn start_after(&self, to: TrimTo) -> Result<(LogIndex, Offset), TrimError> {
        self.resolve(to).map(|trim| (trim.first, trim.offset))
    }

    /// As [`Self::start_after`], on any replica, by the entries that it knows to be committed.
    pub fn visible_start_after(&self, to: TrimTo) -> Result<(LogIndex, Offset), TrimError> {
        self.resolve_visible(to)
            .map(|trim| (trim.first, trim.offset))
    }

    /// Computes the first entry to keep.
    fn resolve(&self, to: TrimTo) -> Result<Trim, TrimError> {
        if !self.is_watermark_known() {
            return Err(TrimError::NotAvailable);
        }
        self.resolve_visible(to)
    }

    /// The same among the entries that this replica knows to be committed.
    pub(crate) fn resolve_visible(&self, to: TrimTo) -> Result<Trim, TrimError> {
        let start = self.start.offset;
        let high_watermark = self.high_watermark();
        let offset = match to {
            TrimTo::Offset(offset) => offset,
            TrimTo::HighWatermark => high_watermark,
            TrimTo::Index(first) if first <= self.start.index => start,
            TrimTo::Index(first) => {
                if first > LogIndex(self.visible.get() + 1) {
                    return Err(TrimError::Uncommitted { index: first });
                }
                let offset = self.offset_after(LogIndex(first.get() - 1))?.max(start);
                return Ok(Trim { first, offset });
            }
        };
        if offset > high_watermark {
            return Err(TrimError::OutOfRange {
                offset,
                high_watermark,
            });
        }
        if offset <= start {
            return Ok(Trim {
                first: self.start.index,
                offset: start,
            });
        }
        // The entry of the last visible record is deleted only if all its records are.
        let first = if offset == high_watermark {
            LogIndex(self.visible.get() + 1)
        } else {
            self.first_needed_for(offset)?
        };
        Ok(Trim { first, offset })
    }

    /// Applies a committed trim.
    pub(super) fn take_trim(&mut self, index: LogIndex) -> Result<(), Fatal> {
        let bad = |what| Fatal::Entry { index, what };
        let bytes = self.payload(index)?;
        let trim = Trim::decode(&bytes).map_err(|_| bad("not a trim"))?;
        if trim.first > index || trim.offset > self.end_offset {
            return Err(bad("a trim past the end of the log"));
        }
        self.committed_start = self.committed_start.max(trim.offset);
        self.move_start(trim)
            .ok_or_else(|| bad("a trim before the start of the log"))
    }

    /// Moves the start forward. `None`: the log lacks the entry before it.
    pub(super) fn move_start(&mut self, trim: Trim) -> Option<()> {
        let first = trim.first.max(self.start.index);
        let offset = trim.offset.max(self.start.offset);
        if (first, offset) == (self.start.index, self.start.offset) {
            // A duplicate, or a later trim was committed first.
            return Some(());
        }
        let before = LogIndex(first.get() - 1);
        let prev_term = self.consensus.store().terms().get(before)?;
        self.start = LogStart {
            index: first,
            prev_term,
            offset,
        };
        self.derived.outcomes.table.overhead.forget_before(first);
        self.persisting.state = true;
        Some(())
    }

    /// Deletes the entries before the saved log start.
    pub(super) fn drop_trimmed(&mut self) -> Result<(), Fatal> {
        if self.start_waits {
            return Ok(());
        }
        let Some(start) = self.persisting.take_saved_start() else {
            return Ok(());
        };
        if !self
            .consensus
            .store_mut()
            .trim(start, self.config.removal)?
        {
            self.start_waits = true;
            self.persisting.keep_saved_start(start);
        }
        Ok(())
    }
}

/// Deletes the entries before `index`. Returns false if the disk is too full.
///
/// A log start inside a segment needs a start file. If there is no space for it, only whole segments are deleted. The
/// saved start is then ahead of the log's, and the rest is deleted after [`Replica::retry`] or at the next start.
pub(crate) fn drop_prefix<E: LogEnv>(
    log: &mut Log<E>,
    index: LogIndex,
) -> Result<bool, TruncateError> {
    let mut result = poll_ready(log.truncate_prefix(index.get()));
    if matches!(result, Err(TruncateError::StartFile { .. })) && drop_segments_before(log, index)? {
        // That may have freed enough space.
        result = poll_ready(log.truncate_prefix(index.get()));
    }
    match result {
        Ok(()) => Ok(true),
        Err(error @ TruncateError::StartFile { .. }) => {
            tracing::warn!(%error, "cannot truncate the start of a log now, retrying later");
            Ok(false)
        }
        Err(error) => Err(error),
    }
}

/// Deletes the sealed segments that have only entries before `index`, which needs no free space. Returns whether there were any.
pub(super) fn drop_segments_before<E: LogEnv>(
    log: &mut Log<E>,
    index: LogIndex,
) -> Result<bool, TruncateError> {
    let bases = log.segments().map(|segment| segment.base_index);
    let base = bases.take_while(|base| *base <= index.get()).last();
    let Some(base) = base.filter(|base| *base > log.start_index()) else {
        return Ok(false);
    };
    poll_ready(log.truncate_prefix(base)).map(|()| true)
}
