//! The copies of one group's log, and the choice of the one that is continued.
//!
//! - A copy that lacks an entry that another one knows as committed is never chosen.
//! - Among the others, the one with the highest last term wins, then the longest: by the same rule a replica is elected. So it
//!   has every committed entry that any of them has.
//! - The chosen copy is read completely. If it is corrupt, it counts up to the corruption, and the choice is repeated.
//! - If a segment is missing, the copy counts from the next one on: backups of running brokers lack some of the segments that
//!   were deleted in the meantime, in any order.

use super::Meter;
use super::error::RecoverError;
use laminarmq::{Inspection, OpenError, Part, StoredLog, StoredSegment};
use laminarmq_broker_node::limits::RECOVERY_END_SEARCH_MAX;
use laminarmq_kafka::batch::{BatchHeader, HEAD_BYTES};
use laminarmq_replica::{
    EntryKind, FLAG_MARKER, GroupState, LogIndex, LogStart, Offset, Term, Tier,
};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};

/// Log index and term of an entry. Two logs that have the same one are equal up to it.
pub(super) type Point = (u64, u32);

/// A copy of a log.
#[derive(Debug, Clone)]
pub(super) struct Candidate {
    /// Directory of the log.
    pub(super) path: PathBuf,
    pub(super) log: StoredLog,
    pub(super) start: LogStart,
    /// One past the last valid entry.
    pub(super) end: u64,
    /// Entries up to this index are known to be committed.
    pub(super) commit: u64,
    pub(super) segments: Vec<StoredSegment>,
    /// Segments whose index files are corrupt.
    pub(super) wrong_indexes: BTreeSet<u64>,
    /// The entry before `end`.
    last: Point,
    /// A segment before `start` is missing, and there are earlier ones.
    has_gap: bool,
    /// Description of the corruption at `end`.
    damage: Option<String>,
    is_verified: bool,
}

impl Candidate {
    /// Calls `apply` with each command of the log, in order.
    pub(super) fn for_each_command(
        &self,
        mut apply: impl FnMut(LogIndex, &[u8]) -> Result<(), RecoverError>,
    ) -> Result<(), RecoverError> {
        let records =
            self.log
                .records(self.start.index.get())
                .map_err(|error| RecoverError::Read {
                    path: self.path.clone(),
                    reason: error.to_string(),
                })?;
        // A partial write may follow the end.
        let records = records
            .map_while(Result::ok)
            .take_while(|it| it.index < self.end);
        records
            .filter(|it| it.kind == EntryKind::Command.as_u8())
            .try_for_each(|it| apply(LogIndex(it.index), &it.value))
    }

    /// Reads the bounds of the log in directory `path`. `None`: it contains nothing that can be used.
    pub(super) fn read(
        path: &Path,
        mut log: StoredLog,
        saved: Option<&GroupState>,
    ) -> Result<Option<Self>, OpenError> {
        let gap = log.segment_after_gap()?;
        if let Some(next) = gap {
            log = log.from_segment(next);
        }
        let found = log.inspect()?;
        let Some(start) = start_of(&log, &found, saved)? else {
            return Ok(None);
        };
        let mut commit = saved.map_or(0, |state| state.commit.get());
        let (start, end) = match start {
            Start::At(start) => (start, found.end_index),
            Start::Empty(start) => (start, start.index.get()),
            Start::Later(start) => {
                // The entries before it were deleted by an entry after it, which was committed.
                commit = commit.max(start.index.get());
                (start, found.end_index)
            }
        };
        let mut candidate = Self {
            path: path.to_owned(),
            log,
            start,
            end,
            commit,
            segments: found.segments,
            wrong_indexes: BTreeSet::new(),
            last: (0, 0),
            has_gap: gap.is_some(),
            damage: None,
            is_verified: end == start.index.get(),
        };
        candidate.set_last()?;
        Ok(Some(candidate))
    }

    /// A log from a backup. All of its entries are committed, and the download has verified them.
    pub(super) fn downloaded(path: &Path, entries: &Range<LogStart>) -> Result<Self, OpenError> {
        let log = StoredLog::in_dir(path)?;
        let end = entries.end.index.get();
        Ok(Self {
            path: path.to_owned(),
            segments: log.inspect()?.segments,
            log,
            start: entries.start,
            end,
            commit: end - 1,
            wrong_indexes: BTreeSet::new(),
            last: (end - 1, entries.end.prev_term.get()),
            has_gap: false,
            damage: None,
            is_verified: true,
        })
    }

    fn set_last(&mut self) -> Result<(), OpenError> {
        let last = self.end - 1;
        self.last = (last, self.term_at(last)?.unwrap_or(0));
        Ok(())
    }

    /// The term of an entry, or of the one before the start.
    fn term_at(&self, index: u64) -> Result<Option<u32>, OpenError> {
        if index + 1 == self.start.index.get() {
            return Ok(Some(self.start.prev_term.get()));
        }
        Ok(self.log.entry(index)?.map(|entry| entry.term))
    }

    /// Whether the log has this entry, or had it and deleted it.
    fn has(&self, (index, term): Point) -> Result<bool, OpenError> {
        if index >= self.end {
            return Ok(false);
        }
        Ok(index < self.start.index.get() || self.term_at(index)? == Some(term))
    }

    /// The last entry that is known to be committed.
    fn committed(&self) -> Result<Point, OpenError> {
        let index = self.commit.clamp(self.start.index.get() - 1, self.end - 1);
        Ok((index, self.term_at(index)?.unwrap_or(0)))
    }

    /// Reads the whole log. From then on `end` is the end of the entries that can be read.
    fn verify(&mut self, meter: &Meter<'_>) -> Result<(), OpenError> {
        let mut done = 0;
        let report = self.log.verify(&mut |progress| {
            meter.add(progress.bytes_done - done);
            done = progress.bytes_done;
        });
        self.is_verified = true;
        let readable = match report {
            Ok(report) => {
                let wrong = report.findings.iter();
                let wrong = wrong.filter(|finding| finding.part == Part::Index);
                self.wrong_indexes = wrong.map(|finding| finding.place.segment).collect();
                let damage = report.first_damage();
                self.damage = damage.map(|finding| finding.place.what.to_owned());
                report.end_index
            }
            // The disk cannot read some part of it.
            Err(error) => {
                self.damage = Some(error.to_string());
                let start = self.start.index.get();
                let records = self.log.records(start)?;
                start + records.take_while(Result::is_ok).count() as u64
            }
        };
        self.end = readable.clamp(self.start.index.get(), self.end);
        self.set_last()
    }

    /// Returns the same log in the directory `path`, to which it was copied.
    pub(super) fn copied_to(&self, path: &Path) -> Result<Self, OpenError> {
        let log = StoredLog::in_dir(path)?;
        Ok(Self {
            path: path.to_owned(),
            segments: log.inspect()?.segments,
            log,
            wrong_indexes: BTreeSet::new(),
            ..self.clone()
        })
    }

    pub(super) fn last_term(&self) -> Term {
        Term(self.last.1)
    }

    /// The offset after the last record.
    pub(super) fn end_offset(&self) -> Result<Offset, OpenError> {
        if self.end == self.start.index.get() {
            return Ok(self.start.offset);
        }
        let Some(last) = self.log.record(self.end - 1)? else {
            return Ok(self.start.offset);
        };
        let records = match EntryKind::from_u8(last.kind) {
            Some(EntryKind::Data) => BatchHeader::parse(&last.value)
                .ok()
                .and_then(|header| u64::try_from(header.last_offset_delta).ok())
                .map_or(0, |delta| delta + 1),
            _ => 0,
        };
        Ok(Offset(last.key + records))
    }

    /// The first offset that clients can read, which is that of the tier in the newest checkpoint if the log continues one.
    pub(super) fn readable_start(&self) -> Result<Offset, OpenError> {
        for segment in self.segments.iter().rev() {
            let indexes =
                segment.base_index.max(self.start.index.get())..segment.end_index.min(self.end);
            if indexes.is_empty() {
                continue;
            }
            let records = self.log.records(indexes.start)?.map_while(Result::ok);
            let checkpoint = records
                .take_while(|record| record.index < indexes.end)
                .filter(|record| record.kind == EntryKind::Producers.as_u8())
                .last();
            if let Some(record) = checkpoint {
                let start = self.start.offset;
                let tier = Tier::of_checkpoint(&record.value, LogIndex(record.index));
                let tier = tier.filter(|tier| tier.reaches(start));
                return Ok(tier.map_or(start, |tier| tier.start.min(start)));
            }
        }
        Ok(self.start.offset)
    }

    /// An offset from which on the log has no records, only markers or gaps. Consumers that have read everything commit this one.
    pub(super) fn records_end(&self) -> Result<Offset, OpenError> {
        let mut end = self.end_offset()?;
        for index in (self.start.index.get()..self.end)
            .rev()
            .take(RECOVERY_END_SEARCH_MAX)
        {
            let Some(entry) = self.log.entry(index)? else {
                break;
            };
            let is_batch =
                EntryKind::stored_has_offsets(entry.kind) && entry.flags & FLAG_MARKER == 0;
            if is_batch && entry.length > HEAD_BYTES as u64 {
                break;
            }
            end = Offset(entry.key);
        }
        Ok(end)
    }

    /// Whether files of this segment may be shared with the recovered log.
    pub(super) fn can_share(&self, segment: &StoredSegment) -> bool {
        segment.end_index <= self.end
            && !self.log.has_other_store(segment.base_index)
            && self.log.is_sealed(segment.base_index).unwrap_or(false)
    }
}

/// The start of a log.
enum Start {
    At(LogStart),
    /// All entries are obsolete: the leader had deleted them, and sent a snapshot that starts here.
    Empty(LogStart),
    /// The first entry that is left. The state is missing, or older than the log, as in a backup of a running broker.
    Later(LogStart),
}

/// Returns the start of a log as its replica would open it, from the persisted state or the first entry.
fn start_of(
    log: &StoredLog,
    found: &Inspection,
    saved: Option<&GroupState>,
) -> Result<Option<Start>, OpenError> {
    let (first, end) = (found.start_index, found.end_index);
    if let Some(state) = saved.filter(|state| state.start.index.get() >= first) {
        let start = state.start.index.get();
        if start > end {
            return Ok(Some(Start::Empty(state.start)));
        }
        // As `Replica::open` does: a trim is committed after the start that it sets.
        let is_trim = start == first || state.commit.get() >= start;
        let is_same = || {
            let before = log.entry(start - 1)?.map(|entry| entry.term);
            Ok::<_, OpenError>(before == Some(state.start.prev_term.get()))
        };
        return Ok(Some(if is_trim || is_same()? {
            Start::At(state.start)
        } else {
            Start::Empty(state.start)
        }));
    }
    if first <= 1 {
        return Ok(Some(Start::At(LogStart::default())));
    }
    let entry = log.entry(first)?;
    Ok(entry.map(|entry| {
        Start::Later(LogStart {
            index: LogIndex(first),
            // The term before it is unknown, and not higher.
            prev_term: Term(entry.term),
            offset: Offset(entry.key),
        })
    }))
}

/// The result of [`choose`].
#[derive(Debug)]
pub(super) struct Choice {
    pub(super) log: Candidate,
    /// Human-readable remarks about the copies, for the operator.
    pub(super) notes: Vec<String>,
}

/// Chooses the log that is continued. `None`: there is none that can be read.
pub(super) fn choose(mut all: Vec<Candidate>, meter: &Meter<'_>) -> Option<Choice> {
    let mut notes = Vec::new();
    loop {
        let best = match best(&all) {
            Ok(best) => best?,
            Err((unreadable, error)) => {
                let unreadable = all.remove(unreadable);
                notes.push(format!("{}: {error}", unreadable.path.display()));
                continue;
            }
        };
        if !all[best].is_verified {
            if let Err(error) = all[best].verify(meter) {
                let unreadable = all.remove(best);
                notes.push(format!("{}: {error}", unreadable.path.display()));
            }
            continue;
        }
        let log = all.swap_remove(best);
        if log.has_gap {
            notes.push(format!(
                "{} lacks a segment before entry {}, and the records before it are left out; if they were not deleted, recover \
                 without this directory",
                log.path.display(),
                log.start.index.get()
            ));
        }
        for other in all.iter().chain([&log]) {
            let path = other.path.display();
            if let Some(damage) = &other.damage {
                notes.push(format!(
                    "{path} is corrupt or incomplete after entry {}: {damage}",
                    other.end - 1
                ));
            }
            if !log.has(other.last).unwrap_or(true) {
                notes.push(format!(
                    "{path} ends with other entries, which are left out"
                ));
            }
        }
        return Some(Choice { log, notes });
    }
}

/// The number of the best candidate, `None` if there are none. An error has the number of the candidate that cannot be read.
fn best(all: &[Candidate]) -> Result<Option<usize>, (usize, OpenError)> {
    let mut committed = (0, 0);
    for (number, candidate) in all.iter().enumerate() {
        let (index, term) = candidate.committed().map_err(|error| (number, error))?;
        committed = committed.max((term, index));
    }
    let (term, index) = committed;
    let mut ranked = Vec::with_capacity(all.len());
    for (number, candidate) in all.iter().enumerate() {
        let has_committed = candidate.has((index, term));
        let has_committed = has_committed.map_err(|error| (number, error))?;
        let (last_index, last_term) = candidate.last;
        let rank = (has_committed, last_term, last_index);
        // Of equal ones a complete one wins, then the first.
        ranked.push((rank, !candidate.has_gap, Reverse(number)));
    }
    let best = ranked.into_iter().max();
    Ok(best.map(|(.., Reverse(number))| number))
}

#[cfg(test)]
mod tests;
