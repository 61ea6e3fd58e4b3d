//! The bytes of updates, and of ledgers in a checkpoint. `docs/formats/log-entries.md` describes them.
//!
//! A checkpoint stores each ledger as the amendment that makes it from an empty one.

mod endings;
mod positions;

use std::sync::Arc;

pub(super) use self::endings::ENDING_BYTES_MAX;
use self::endings::write_endings;
pub(super) use self::positions::POSITION_BYTES_MAX;
use self::positions::write_moves;

use super::derive::Table;
use super::job_ids::{Claim, IdHash, IdList, JobIds, Removal, RemovalCause, StoredId};
use super::ledger::{
    Amendment, Change, Deadline, DueJob, Failure, Grace, Holder, Job, KeyHash, Ledger, Note, Stage,
    Timetable, Update,
};
use super::overhead::{Overhead, SPANS_MAX, Span};
use super::{EndingChanges, GROUP_NAME_BYTES_MAX, JOBS_MAX, Positions};
use crate::import::{BOOKMARK_BYTES_MAX, MirrorMark};
use crate::wire::{Cursor, Decode, Short};
use crate::{LogIndex, Offset};

const VERSION: u8 = 1;

const START: u8 = 1;
const AMEND: u8 = 2;
const DELETE: u8 = 3;
const AMEND_WITH_NOTES: u8 = 4;
const CLAIM: u8 = 5;
const MIRROR: u8 = 6;
const IDS: u8 = 7;
const REMOVALS: u8 = 8;
const AMEND_WITH_ENDINGS: u8 = 9;
const CLAIM_WITH_MOVES: u8 = 10;
const POSITIONS: u8 = 11;
const DETAIL: u8 = 12;

/// Added to the count of the spans in a checkpoint if the positions and the endings follow them. Feature level 26.
const WITH_POSITIONS_AND_ENDINGS: u32 = 1 << 31;

/// Added to the count of a list of ids in which the removal of each replaces the highest byte of its time. A further byte would
/// not fit into a checkpoint. Versions before feature level 25 know no such list.
const WITH_REMOVALS: u32 = 1 << 31;
const BY_CANCELLATION: u8 = 1;
const BY_PURGE: u8 = 2;
const FREES_ID: u8 = 4;

const REMOVED: u8 = 0;
const READY: u8 = 1;
const DELAYED: u8 = 2;
const RETRY: u8 = 3;
const HELD: u8 = 4;
const REJECTED: u8 = 5;
const EXHAUSTED: u8 = 6;
const HELD_IN_GRACE: u8 = 7;
const LAPSED: u8 = 8;

const CANCELLED: u8 = 1;
const EXPEDITED: u8 = 2;
const REASON: u8 = 3;
const DETAILED: u8 = 4;

const MARK_BYTES_MAX: usize = 4 + 1 + 8 + 1 + BOOKMARK_BYTES_MAX;
pub(super) const TABLE_BYTES_MAX: usize = 4 * 4 + SPANS_MAX * (8 + 8) + MARK_BYTES_MAX;
pub(super) const LEDGER_BYTES_MAX: usize = 1 + GROUP_NAME_BYTES_MAX + 8 + 8 + 4 * 4 + (8 + 4);
pub(super) const RUN_BYTES_MAX: usize = 8 + 4 + 1 + (8 + 8 + 4) + 2 + 4;
pub(super) const TIMETABLE_BYTES: usize = 8 + 4 + 4 * 8;
pub(super) const NOTE_BYTES: usize = 8 + 1 + 1;
pub(super) const ID_BYTES: usize = 16 + 8 + 8;

/// A run of a few bytes stands for many jobs, so their number has a limit of its own. An update may remove all jobs, and add as many.
const DECODED_JOBS_MAX: usize = 2 * JOBS_MAX;

impl Update {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(128);
        out.push(VERSION);
        write_text(&mut out, &self.group);
        match &self.change {
            Change::Start(cursor) => {
                out.push(START);
                out.extend(cursor.get().to_le_bytes());
            }
            Change::Amend(amendment) => write_tagged_amendment(&mut out, amendment),
            Change::Delete => out.push(DELETE),
            Change::Mirror(mark) => {
                out.push(MIRROR);
                write_mark(&mut out, mark);
            }
            Change::Ids(list) => {
                out.push(IDS);
                out.extend(list.horizon_ms.to_le_bytes());
                write_ids(&mut out, list.added.iter().copied());
            }
            Change::Removals(removed) => {
                out.push(REMOVALS);
                write_ids(&mut out, removed.iter().copied());
            }
            Change::Claim(claim, batch_crc) => {
                write_claim(&mut out, claim);
                out.extend(batch_crc.to_le_bytes());
            }
            Change::Positions(moves) => {
                out.push(POSITIONS);
                write_moves(&mut out, moves.iter().copied());
            }
            Change::Detail(text) => {
                out.push(DETAIL);
                out.extend(text.as_bytes());
            }
        }
        out
    }

    /// If this payload is a claim, the CRC of its batch. It decodes nothing else.
    #[must_use]
    pub fn claimed_crc(bytes: &[u8]) -> Option<u32> {
        let [VERSION, 0, CLAIM | CLAIM_WITH_MOVES, claim @ ..] = bytes else {
            return None;
        };
        claim.last_chunk().copied().map(u32::from_le_bytes)
    }

    /// Decodes and checks the payload of the entry at `index`.
    #[must_use]
    pub fn decode(bytes: &[u8], index: LogIndex) -> Option<Self> {
        let mut reader = Reader::new(bytes, index);
        reader.update().ok().filter(|_| reader.rest.is_empty())
    }
}

impl Table {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        write_list(out, &self.ledgers, |out, (group, ledger)| {
            let whole = Amendment {
                previous: ledger.updated,
                cursor: ledger.cursor,
                jobs: ledger
                    .jobs
                    .iter()
                    .map(|(offset, job)| (*offset, Some(*job)))
                    .collect(),
                timetables: ledger
                    .timetables
                    .iter()
                    .map(|(index, timetable)| (*index, Some(timetable.clone())))
                    .collect(),
                ..Amendment::default()
            };
            write_text(out, group);
            write_amendment(out, &whole);
        });
        let has_more = !self.positions.is_empty()
            || (self.ledgers.values()).any(|ledger| ledger.endings.are_kept());
        let count = u32::try_from(self.overhead.0.len()).expect("bounded by SPANS_MAX");
        let flag = if has_more {
            WITH_POSITIONS_AND_ENDINGS
        } else {
            0
        };
        out.extend((count | flag).to_le_bytes());
        for span in &self.overhead.0 {
            out.extend(span.last.get().to_le_bytes());
            out.extend(span.bytes.to_le_bytes());
        }
        if has_more {
            self.encode_positions_and_endings(out);
        }
        // Versions before feature level 21 know no further bytes.
        if self.ids.count() > 0
            || self.ledgers.values().any(|ledger| !ledger.notes.is_empty())
            || self.mirror.is_some()
        {
            self.encode_notes_and_ids(out);
        }
        if let Some(mark) = &self.mirror {
            write_mark(out, mark);
        }
    }

    fn encode_positions_and_endings(&self, out: &mut Vec<u8>) {
        let positions = self.positions.iter();
        write_moves(
            out,
            positions.map(|(key, position)| (*key, Some(*position))),
        );
        for ledger in self.ledgers.values() {
            let runs = ledger.endings.runs.iter();
            let all = EndingChanges {
                known_from: ledger.endings.known_from,
                runs: runs.map(|(first, run)| (*first, Some(*run))).collect(),
            };
            write_endings(out, &all);
        }
    }

    fn encode_notes_and_ids(&self, out: &mut Vec<u8>) {
        for ledger in self.ledgers.values() {
            write_list(out, &ledger.notes, |out, (offset, note)| {
                write_note(out, *offset, Some(note));
            });
        }
        write_ids(out, self.ids.all.iter().map(|(id, stored)| (*id, *stored)));
    }

    /// Decodes and checks its part of the checkpoint in the entry at `index`.
    pub(crate) fn decode(cursor: &mut Cursor<'_>, index: LogIndex) -> Option<Self> {
        let mut reader = Reader::new(cursor.rest(), index);
        let table = reader.table().ok()?;
        *cursor.rest() = reader.rest;
        Some(table)
    }
}

fn write_ids(out: &mut Vec<u8>, ids: impl ExactSizeIterator<Item = (IdHash, StoredId)> + Clone) {
    let has_removals = ids.clone().any(|(_, stored)| stored.removal.is_some());
    let count = u32::try_from(ids.len()).expect("bounded by IDS_MAX");
    let flag = if has_removals { WITH_REMOVALS } else { 0 };
    out.extend((count | flag).to_le_bytes());
    for (id, stored) in ids {
        out.extend(id.0);
        out.extend(stored.offset.get().to_le_bytes());
        let mut time = stored.stored_ms.to_le_bytes();
        if has_removals {
            time[7] = stored.removal.map_or(0, removal_byte);
        }
        out.extend(time);
    }
}

fn removal_byte(removal: Removal) -> u8 {
    let cause = match removal.cause {
        RemovalCause::Cancelled => BY_CANCELLATION,
        RemovalCause::Purged => BY_PURGE,
    };
    if removal.frees_id {
        cause | FREES_ID
    } else {
        cause
    }
}

fn removal_of(byte: u8) -> Result<Option<Removal>, Invalid> {
    let cause = match byte & !FREES_ID {
        BY_CANCELLATION => RemovalCause::Cancelled,
        BY_PURGE => RemovalCause::Purged,
        _ => return require(byte == 0).map(|()| None),
    };
    let frees_id = byte & FREES_ID != 0;
    Ok(Some(Removal { frees_id, cause }))
}

fn write_mark(out: &mut Vec<u8>, mark: &MirrorMark) {
    out.extend(mark.generation.to_le_bytes());
    out.push(mark.is_finished.into());
    out.extend(mark.until.get().to_le_bytes());
    write_text(out, &mark.bookmark);
}

fn write_text(out: &mut Vec<u8>, text: &str) {
    out.push(u8::try_from(text.len()).expect("names and reasons are bounded"));
    out.extend(text.as_bytes());
}

fn write_list<T>(
    out: &mut Vec<u8>,
    elements: impl IntoIterator<Item = T>,
    write: impl Fn(&mut Vec<u8>, T),
) {
    let at = out.len();
    let mut count = 0u32;
    out.extend(count.to_le_bytes());
    for element in elements {
        write(out, element);
        count += 1;
    }
    out[at..at + 4].copy_from_slice(&count.to_le_bytes());
}

/// Uses the oldest form that has all of it.
fn write_tagged_amendment(out: &mut Vec<u8>, amendment: &Amendment) {
    let tag = match (&amendment.endings, amendment.notes.is_empty()) {
        (Some(_), _) => AMEND_WITH_ENDINGS,
        (None, false) => AMEND_WITH_NOTES,
        (None, true) => AMEND,
    };
    out.push(tag);
    write_amendment(out, amendment);
    if tag != AMEND {
        write_list(out, &amendment.notes, |out, (offset, note)| {
            write_note(out, *offset, note.as_ref());
        });
    }
    if let Some(changes) = &amendment.endings {
        write_endings(out, changes);
    }
}

fn write_amendment(out: &mut Vec<u8>, amendment: &Amendment) {
    out.extend(amendment.previous.get().to_le_bytes());
    out.extend(amendment.cursor.get().to_le_bytes());
    let runs = amendment
        .jobs
        .chunk_by(|(offset, job), next| (offset.next(), *job) == *next);
    write_list(out, runs, |out, run| {
        let (first, job) = run[0];
        out.extend(first.get().to_le_bytes());
        out.extend(
            u32::try_from(run.len())
                .expect("bounded by JOBS_MAX")
                .to_le_bytes(),
        );
        match job {
            Some(job) => write_job(out, &job),
            None => out.push(REMOVED),
        }
    });
    write_list(out, &amendment.timetables, |out, (index, timetable)| {
        out.extend(index.get().to_le_bytes());
        out.extend(
            timetable
                .as_ref()
                .map_or(0, |timetable| timetable.remaining)
                .to_le_bytes(),
        );
        if let Some(timetable) = timetable {
            out.extend(timetable.first_due_ms.to_le_bytes());
            out.extend(timetable.last_due_ms.to_le_bytes());
            out.extend(timetable.offsets.start.get().to_le_bytes());
            out.extend(timetable.offsets.end.get().to_le_bytes());
        }
    });
    write_list(out, &amendment.scheduled, |out, job| {
        out.extend(job.due_ms.to_le_bytes());
        out.extend(job.offset.get().to_le_bytes());
    });
}

fn write_note(out: &mut Vec<u8>, offset: Offset, note: Option<&Note>) {
    out.extend(offset.get().to_le_bytes());
    match note {
        None => out.push(REMOVED),
        Some(Note::Cancelled) => out.push(CANCELLED),
        Some(Note::Expedited) => out.push(EXPEDITED),
        Some(Note::Reason(reason)) => {
            out.push(REASON);
            write_text(out, reason);
        }
        Some(Note::Detailed(reason, entry)) => {
            out.push(DETAILED);
            write_text(out, reason);
            out.extend(entry.get().to_le_bytes());
        }
    }
}

fn write_claim(out: &mut Vec<u8>, claim: &Claim) {
    let has_moves = !claim.moves.is_empty();
    out.push(if has_moves { CLAIM_WITH_MOVES } else { CLAIM });
    out.extend(claim.now_ms.to_le_bytes());
    out.extend(claim.horizon_ms.to_le_bytes());
    write_list(out, &claim.ids, |out, (index, id)| {
        out.extend(index.to_le_bytes());
        out.extend(id.0);
    });
    if has_moves {
        write_moves(out, claim.moves.iter().copied());
    }
}

fn write_job(out: &mut Vec<u8>, job: &Job) {
    match job.stage {
        Stage::Ready => out.push(READY),
        Stage::Delayed(due_ms) => {
            out.push(DELAYED);
            out.extend(due_ms.to_le_bytes());
        }
        Stage::Retry(deadline) => {
            out.push(RETRY);
            write_deadline(out, deadline);
        }
        Stage::Held(holder, deadline, grace) => {
            out.push(match grace {
                Grace::Unused => HELD,
                Grace::Used => HELD_IN_GRACE,
            });
            out.extend(holder.0.to_le_bytes());
            write_deadline(out, deadline);
        }
        Stage::Lapsed(holder) => {
            out.push(LAPSED);
            out.extend(holder.0.to_le_bytes());
        }
        Stage::Failed(Failure::Rejected) => out.push(REJECTED),
        Stage::Failed(Failure::Exhausted) => out.push(EXHAUSTED),
    }
    out.extend(job.deliveries.to_le_bytes());
    out.extend(job.key.map_or(0, KeyHash::get).to_le_bytes());
}

fn write_deadline(out: &mut Vec<u8>, deadline: Deadline) {
    out.extend(deadline.at_ms.to_le_bytes());
    out.extend(deadline.duration_ms.to_le_bytes());
}

struct Invalid;

impl From<Short> for Invalid {
    fn from(Short: Short) -> Self {
        Self
    }
}

fn require(condition: bool) -> Result<(), Invalid> {
    condition.then_some(()).ok_or(Invalid)
}

struct Reader<'a> {
    rest: &'a [u8],
    /// The entry that is decoded.
    index: LogIndex,
    jobs_left: usize,
}

impl<'a> Decode<'a> for Reader<'a> {
    type Error = Invalid;

    fn rest(&mut self) -> &mut &'a [u8] {
        &mut self.rest
    }
}

impl<'a> Reader<'a> {
    fn new(rest: &'a [u8], index: LogIndex) -> Self {
        Self {
            rest,
            index,
            jobs_left: DECODED_JOBS_MAX,
        }
    }

    fn update(&mut self) -> Result<Update, Invalid> {
        require(self.u8()? == VERSION)?;
        let group = self.text()?;
        let change = match self.u8()? {
            START => Change::Start(self.offset()?),
            AMEND => Change::Amend(self.amendment()?),
            DELETE => Change::Delete,
            MIRROR => Change::Mirror(self.mark()?),
            tag @ (AMEND_WITH_NOTES | AMEND_WITH_ENDINGS) => {
                let mut amendment = self.amendment()?;
                amendment.notes = self.notes()?;
                if tag == AMEND_WITH_ENDINGS {
                    amendment.endings = Some(self.endings()?);
                }
                Change::Amend(amendment)
            }
            CLAIM_WITH_MOVES => {
                let mut claim = self.claim()?;
                claim.moves = self.moves()?;
                Change::Claim(claim, self.u32()?)
            }
            POSITIONS => Change::Positions(self.moves()?),
            DETAIL => {
                let text = str::from_utf8(std::mem::take(&mut self.rest));
                Change::Detail(text.map_err(|_| Invalid)?.into())
            }
            CLAIM => Change::Claim(self.claim()?, self.u32()?),
            IDS => Change::Ids(IdList {
                horizon_ms: self.i64()?,
                added: self.ids()?,
            }),
            REMOVALS => Change::Removals(self.ids()?),
            _ => return Err(Invalid),
        };
        Ok(Update { group, change })
    }

    fn table(&mut self) -> Result<Table, Invalid> {
        let ledgers = self.list(|reader| {
            let group = reader.text()?;
            let whole = reader.amendment()?;
            require(whole.scheduled.is_empty())?;
            let mut ledger = Ledger::starting_at(whole.cursor, whole.previous);
            ledger.amend(whole.previous, whole);
            Ok((group, ledger))
        })?;
        let flagged_count = self.u32()?;
        let count = (flagged_count & !WITH_POSITIONS_AND_ENDINGS) as usize;
        require(count <= SPANS_MAX)?;
        let mut spans = Vec::with_capacity(count);
        for _ in 0..count {
            spans.push(Span {
                last: LogIndex(self.u64()?),
                bytes: self.u64()?,
            });
        }
        let mut table = Table {
            ledgers,
            overhead: Overhead(spans),
            ids: JobIds::default(),
            mirror: None,
            positions: Positions::new(),
        };
        if flagged_count & WITH_POSITIONS_AND_ENDINGS != 0 {
            self.add_positions_and_endings(&mut table)?;
        }
        if !self.rest.is_empty() {
            self.add_notes_and_ids(&mut table)?;
        }
        if !self.rest.is_empty() {
            table.mirror = Some(Box::new(self.mark()?));
        }
        Ok(table)
    }

    fn add_positions_and_endings(&mut self, table: &mut Table) -> Result<(), Invalid> {
        for (key, position) in self.moves()? {
            table.positions.insert(key, position.ok_or(Invalid)?);
        }
        for ledger in table.ledgers.values_mut() {
            ledger.endings.swap(&mut self.endings()?);
        }
        Ok(())
    }

    fn add_notes_and_ids(&mut self, table: &mut Table) -> Result<(), Invalid> {
        for ledger in table.ledgers.values_mut() {
            for (offset, note) in self.notes()? {
                ledger.notes.insert(offset, note.ok_or(Invalid)?);
            }
        }
        for (id, stored) in self.ids()? {
            table.ids.replace(id, Some(stored));
        }
        Ok(())
    }

    fn ids(&mut self) -> Result<Vec<(IdHash, StoredId)>, Invalid> {
        let count = self.u32()?;
        let has_removals = count & WITH_REMOVALS != 0;
        let mut ids = Vec::new();
        for _ in 0..count & !WITH_REMOVALS {
            let id = IdHash(self.array()?);
            let mut stored = StoredId {
                offset: self.offset()?,
                stored_ms: self.i64()?,
                removal: None,
            };
            if has_removals {
                stored.removal = removal_of(stored.stored_ms.to_le_bytes()[7])?;
                stored.stored_ms = stored.stored_ms << 8 >> 8;
            }
            ids.push((id, stored));
        }
        Ok(ids)
    }

    fn notes(&mut self) -> Result<Vec<(Offset, Option<Note>)>, Invalid> {
        let notes: Vec<_> = self.list(|reader| Ok((reader.offset()?, reader.note()?)))?;
        require(notes.is_sorted_by(|(offset, _), (next, _)| offset < next))?;
        Ok(notes)
    }

    fn note(&mut self) -> Result<Option<Note>, Invalid> {
        Ok(match self.u8()? {
            REMOVED => None,
            CANCELLED => Some(Note::Cancelled),
            EXPEDITED => Some(Note::Expedited),
            REASON => Some(Note::Reason(self.text()?)),
            DETAILED => Some(Note::Detailed(self.text()?, self.earlier_entry()?)),
            _ => return Err(Invalid),
        })
    }

    fn mark(&mut self) -> Result<MirrorMark, Invalid> {
        let generation = self.u32()?;
        let finished = self.u8()?;
        require(finished <= 1)?;
        Ok(MirrorMark {
            generation,
            is_finished: finished == 1,
            until: self.offset()?,
            bookmark: self.text()?,
        })
    }

    fn claim(&mut self) -> Result<Claim, Invalid> {
        Ok(Claim {
            now_ms: self.i64()?,
            horizon_ms: self.i64()?,
            ids: self.list(|reader| Ok((reader.u32()?, IdHash(reader.array()?))))?,
            moves: Vec::new(),
        })
    }

    fn text(&mut self) -> Result<Arc<str>, Invalid> {
        let length = self.u8()?;
        let name = str::from_utf8(self.take(length.into())?);
        name.map(Arc::from).map_err(|_| Invalid)
    }

    fn offset(&mut self) -> Result<Offset, Invalid> {
        u64::try_from(self.i64()?).map(Offset).map_err(|_| Invalid)
    }

    fn earlier_entry(&mut self) -> Result<LogIndex, Invalid> {
        let index = LogIndex(self.u64()?);
        require(index < self.index).map(|()| index)
    }

    fn amendment(&mut self) -> Result<Amendment, Invalid> {
        let previous = self.earlier_entry()?;
        let cursor = self.offset()?;
        let jobs = self.jobs()?;
        let timetables: Vec<_> =
            self.list(|reader| Ok((reader.earlier_entry()?, reader.timetable()?)))?;
        let scheduled: Vec<_> = self.list(|reader| {
            Ok(DueJob {
                due_ms: reader.i64()?,
                offset: reader.offset()?,
            })
        })?;
        require(jobs.last().is_none_or(|(last, _)| *last < cursor))?;
        require(timetables.is_sorted_by(|(index, _), (next, _)| index < next))?;
        require(scheduled.is_sorted() && scheduled.iter().all(|job| job.offset < cursor))?;
        Ok(Amendment {
            previous,
            cursor,
            jobs,
            timetables,
            scheduled,
            notes: Vec::new(),
            endings: None,
        })
    }

    fn jobs(&mut self) -> Result<Vec<(Offset, Option<Job>)>, Invalid> {
        let mut jobs: Vec<(Offset, _)> = Vec::new();
        for _ in 0..self.u32()? {
            let first = self.offset()?;
            let count = self.u32()? as usize;
            let job = self.job()?;
            require(jobs.last().is_none_or(|(last, _)| *last < first))?;
            self.jobs_left = self.jobs_left.checked_sub(count).ok_or(Invalid)?;
            jobs.extend(
                (first.get()..)
                    .take(count)
                    .map(|offset| (Offset(offset), job)),
            );
        }
        Ok(jobs)
    }

    fn job(&mut self) -> Result<Option<Job>, Invalid> {
        let stage = match self.u8()? {
            REMOVED => return Ok(None),
            READY => Stage::Ready,
            DELAYED => Stage::Delayed(self.i64()?),
            RETRY => Stage::Retry(self.deadline()?),
            HELD => Stage::Held(Holder(self.u64()?), self.deadline()?, Grace::Unused),
            HELD_IN_GRACE => Stage::Held(Holder(self.u64()?), self.deadline()?, Grace::Used),
            LAPSED => Stage::Lapsed(Holder(self.u64()?)),
            REJECTED => Stage::Failed(Failure::Rejected),
            EXHAUSTED => Stage::Failed(Failure::Exhausted),
            _ => return Err(Invalid),
        };
        Ok(Some(Job {
            stage,
            deliveries: self.u16()?,
            key: KeyHash::new(self.u32()?),
        }))
    }

    fn deadline(&mut self) -> Result<Deadline, Invalid> {
        Ok(Deadline {
            at_ms: self.i64()?,
            duration_ms: self.u32()?,
        })
    }

    fn timetable(&mut self) -> Result<Option<Timetable>, Invalid> {
        Ok(match self.u32()? {
            0 => None,
            remaining => Some(Timetable {
                remaining,
                first_due_ms: self.i64()?,
                last_due_ms: self.i64()?,
                offsets: self.offset()?..self.offset()?,
            }),
        })
    }
}
