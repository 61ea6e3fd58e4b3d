//! What a replica reads from its log when it is opened: terms, offsets and derived state.
//!
//! A lost entry whose term is unknown gets the term of the next known one. A log that has an entry with this index and that term
//! got it from the leader of the known entry, so a match is never false. A mismatch may be: see
//! [`Replica::touches_lost`](super::Replica::touches_lost).

use std::ops::Range;

use laminarmq::{Log, LogEnv, poll_ready};
use laminarmq_kafka::batch::{BatchHeader, HEAD_BYTES};

use crate::derived::Derived;
use crate::losses::{Losses, LostRange, UNKNOWN_OFFSETS};
use crate::state::LogStart;
use crate::terms::TermRuns;
use crate::transactions::lost_markers::LostMarkers;
use crate::{EntryKind, FLAG_MARKER, LogIndex, LogPoint, Offset, OpenError, Term};

/// As [`UNKNOWN_OFFSETS`], per byte of a batch whose size is known. No codec stores a record in less than a bit.
const OFFSETS_PER_BYTE: u64 = 8;

pub(crate) struct LogFacts {
    pub(super) terms: TermRuns,
    pub(super) end_offset: Offset,
    pub(crate) derived: Derived,
    pub(super) implied_commit: LogIndex,
    pub(super) losses: Losses,
    pub(crate) markers: LostMarkers,
}

impl LogFacts {
    /// `end_offset` is set if the caller knows it. The term before `start` is lowered if it was that of a later entry.
    pub(super) fn read<E: LogEnv>(
        log: &Log<E>,
        start: &mut LogStart,
        commit: LogIndex,
        end_offset: Option<Offset>,
    ) -> Result<Self, OpenError> {
        let mut losses = Losses::of(log);
        let reader = Reader {
            log,
            losses: &losses,
            start: *start,
        };
        if start.index.get() < log.end_index() {
            start.prev_term = start.prev_term.min(reader.term(start.index.get())?);
        }
        let terms = reader.term_runs(start.prev_term)?;
        let end_offset = end_offset.map_or_else(|| reader.end_offset(), Ok)?;
        let end = LogIndex(log.end_index());
        let mut derived = Derived::rebuild(log, &losses, [], end)?;
        let implied_commit = reader.implied_commit(commit)?;
        let describe = |entries| reader.describe(entries, &terms, end_offset);
        losses.ranges = losses
            .joined()
            .into_iter()
            .map(describe)
            .collect::<Result<_, _>>()?;
        let markers = if derived.transactions.table().is_used() {
            LostMarkers::find(log, &losses)?
        } else {
            LostMarkers::default()
        };
        if markers
            .replacements
            .last()
            .is_some_and(|it| it.index > derived.first_needed().get())
        {
            derived = Derived::rebuild(log, &losses, markers.endings(), end)?;
        }
        Ok(Self {
            terms,
            end_offset,
            derived,
            implied_commit,
            losses,
            markers,
        })
    }
}

struct Reader<'a, E: LogEnv> {
    log: &'a Log<E>,
    losses: &'a Losses,
    start: LogStart,
}

impl<E: LogEnv> Reader<'_, E> {
    /// Returns the saved commit index, or the index of the last but one membership change after it: a leader appends a change only
    /// once the previous one is committed.
    ///
    /// The log can be ahead of the saved state by several changes. A replica must apply all but the last one before it campaigns,
    /// because only the majorities of consecutive configurations intersect.
    fn implied_commit(&self, saved: LogIndex) -> Result<LogIndex, OpenError> {
        let mut has_later = false;
        for index in self
            .losses
            .intact(saved.get() + 1..self.log.end_index())
            .rev()
        {
            let is_change =
                poll_ready(self.log.entry(index))?.kind == EntryKind::Membership.as_u8();
            if is_change && has_later {
                return Ok(LogIndex(index));
            }
            has_later |= is_change;
        }
        Ok(saved)
    }

    fn unknown_run(&self, index: u64) -> Option<&Range<u64>> {
        let run = self.losses.run_at(index).filter(|it| it.kind.is_none());
        run.map(|it| &it.records)
    }

    /// The term of an entry. At the end of the log, an unknown one is that of the last known entry.
    fn term(&self, index: u64) -> Result<Term, OpenError> {
        let mut known = index;
        while let Some(run) = self.unknown_run(known) {
            known = run.end;
        }
        if known == self.log.end_index() {
            while let Some(run) = self.unknown_run(known - 1) {
                known = run.start;
            }
            known -= 1;
        }
        if known < self.start.index.get() {
            return Ok(self.start.prev_term.max(Term(1)));
        }
        let term = Term(poll_ready(self.log.entry(known))?.term);
        if term > Term::MAX || term.get() == 0 {
            return Err(bad(known, "an invalid term"));
        }
        Ok(term)
    }

    /// Reads the terms of all entries. Terms never decrease, so if two entries have the same term, so do all between them. This reads
    /// a few index entries per leader change, whatever the length of the log.
    fn term_runs(&self, prev_term: Term) -> Result<TermRuns, OpenError> {
        let mut runs = TermRuns::empty(LogIndex(self.start.index.get() - 1), prev_term);
        let end = self.log.end_index();
        while runs.end().get() < end {
            let first = runs.end().get();
            let term = self.term(first)?;
            // Find the last entry of this term by binary search.
            let mut same = first;
            let mut other = end;
            while other - same > 1 {
                let middle = same + (other - same) / 2;
                if self.term(middle)? == term {
                    same = middle;
                } else {
                    other = middle;
                }
            }
            if !runs.push_many(term, same + 1 - first) {
                return Err(bad(first, "its term is below that of the entry before it"));
            }
        }
        Ok(runs)
    }

    /// The offset after the last entry. If that is lost: an offset that no lost record had.
    fn end_offset(&self) -> Result<Offset, OpenError> {
        let last = self.log.end_index() - 1;
        let Some(lost) = self.losses.run_at(last) else {
            return self.offset_after(last);
        };
        let entry = poll_ready(self.log.entry(last))?;
        let remains = poll_ready(self.log.read_remains(last, HEAD_BYTES));
        // Fields that agree are not corrupt.
        let is_sound = |header: &BatchHeader| {
            u64::try_from(header.base_offset) == Ok(entry.key)
                && header.last_offset_delta.checked_add(1) == Some(header.record_count)
        };
        let header = remains.and_then(|remains| BatchHeader::parse(&remains).ok());
        // A batch without its duplicates has more offsets than its size suggests.
        let with_gaps = header
            .filter(|header| u64::try_from(header.base_offset) == Ok(entry.key))
            .map_or(0, |header| {
                u64::from(header.last_offset_delta.unsigned_abs()) + 1
            });
        let records = match (lost.kind, header.filter(is_sound)) {
            (Some(kind), _) if !EntryKind::stored_has_offsets(kind) => 0,
            (Some(_), _) if entry.flags & FLAG_MARKER != 0 => 1,
            (Some(_), Some(header)) => header.record_count.unsigned_abs().into(),
            (Some(_), None) if entry.length > 0 => {
                UNKNOWN_OFFSETS.min(with_gaps.max(entry.length * OFFSETS_PER_BYTE))
            }
            _ => UNKNOWN_OFFSETS,
        };
        Ok(Offset(entry.key.max(self.start.offset.get()) + records))
    }

    /// The offset after an intact entry, or after the one before the log.
    fn offset_after(&self, index: u64) -> Result<Offset, OpenError> {
        if index < self.start.index.get() {
            return Ok(self.start.offset);
        }
        let entry = poll_ready(self.log.entry(index))?;
        match EntryKind::from_u8(entry.kind) {
            None => Err(bad(index, "an unknown kind")),
            Some(EntryKind::Data) => {
                let record = poll_ready(self.log.read(index))?;
                let header = BatchHeader::parse(&record.value)
                    .map_err(|_| bad(index, "not a record batch"))?;
                let delta = u64::try_from(header.last_offset_delta)
                    .map_err(|_| bad(index, "a negative delta"))?;
                Ok(Offset(entry.key + delta + 1))
            }
            Some(_) => Ok(Offset(entry.key)),
        }
    }

    fn describe(
        &self,
        entries: Range<u64>,
        terms: &TermRuns,
        end_offset: Offset,
    ) -> Result<LostRange, OpenError> {
        let key = |index| poll_ready(self.log.entry(index)).map(|entry| Offset(entry.key));
        let first = match self.unknown_run(entries.start) {
            Some(_) => self.offset_after(entries.start - 1)?,
            None => key(entries.start)?,
        };
        let is_last = entries.end == self.log.end_index();
        let end = if is_last {
            end_offset
        } else {
            key(entries.end)?
        };
        let index = LogIndex(entries.end - u64::from(self.unknown_run(entries.end - 1).is_none()));
        Ok(LostRange {
            entries,
            offsets: first.min(end)..end,
            anchor: terms
                .get(index)
                .map_or(LogPoint::default(), |term| LogPoint { index, term }),
        })
    }
}

fn bad(index: u64, what: &'static str) -> OpenError {
    let index = LogIndex(index);
    OpenError::Entry { index, what }
}
