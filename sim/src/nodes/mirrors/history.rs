//! The states that a share group of the source has had. They are made up, and concern only records that the source has.

use std::collections::BTreeMap;
use std::ops::Range;

use laminarmq_replica::Offset;
use laminarmq_replica::queues::{
    Deadline, DueJob, Failure, Grace, Holder, IdHash, IdList, Job, Ledger, Note, Stage, Timetable,
};

use crate::random::Random;

pub(super) const GROUP: &str = "workers";
const JOBS_MAX: usize = 12;
const TIMETABLES_MAX: usize = 3;

/// The id in the header of the record at this offset. There are few, so that ids return with other jobs.
pub(super) fn header_at(offset: Offset) -> Option<IdHash> {
    let number = match offset.get() {
        number if is_copy(offset) => u64::MAX - number,
        number if number % 3 == 0 => return None,
        number => number % 16,
    };
    Some(IdHash::of(&number.to_le_bytes()))
}

/// Whether the source has stored the job without taking its id, as `topic copy` does.
fn is_copy(offset: Offset) -> bool {
    offset.get().is_multiple_of(11)
}

/// Oldest first, and never empty.
pub(super) struct History {
    pub(super) versions: Vec<Version>,
}

#[derive(Clone, Default)]
pub(super) struct Version {
    pub(super) ledger: Option<SourceLedger>,
    /// By their hashes: the job, and when it was stored.
    pub(super) ids: BTreeMap<IdHash, (Offset, i64)>,
    /// The end of the records.
    pub(super) source_end: Offset,
}

#[derive(Clone, Default)]
pub(super) struct SourceLedger {
    pub(super) cursor: Offset,
    pub(super) jobs: BTreeMap<Offset, Job>,
    pub(super) notes: BTreeMap<Offset, Note>,
    /// The remaining jobs of each timetable, by the time at which it was written.
    pub(super) lists: BTreeMap<i64, Vec<DueJob>>,
}

impl Default for History {
    fn default() -> Self {
        Self {
            versions: vec![Version::default()],
        }
    }
}

impl History {
    pub(super) fn last(&self) -> &Version {
        self.versions.last().expect("it is never empty")
    }

    fn now_ms(&self) -> i64 {
        1_000 * i64::try_from(self.versions.len()).expect("a short history")
    }

    /// The source has stored a batch with these offsets, and now has this end.
    pub(super) fn store(&mut self, batch: Range<u64>, source_end: Offset) {
        let mut next = self.last().clone();
        for offset in batch.map(Offset).filter(|offset| !is_copy(*offset)) {
            let stored = (offset, self.now_ms());
            next.ids.extend(header_at(offset).map(|id| (id, stored)));
        }
        next.source_end = source_end;
        self.versions.push(next);
    }

    /// `records` are all offsets of the source that have one, ascending.
    pub(super) fn advance(&mut self, records: &[Offset], random: &mut Random) {
        if records.is_empty() {
            return;
        }
        let now_ms = self.now_ms();
        let mut next = self.last().clone();
        match random.below(40) {
            0 => next.ledger = None,
            1..=2 => {
                let cursor = random.pick(&records[records.len().saturating_sub(20)..]);
                next.ledger = Some(SourceLedger {
                    cursor,
                    ..SourceLedger::default()
                });
            }
            3 => next.ids.clear(),
            4..=7 => next
                .ids
                .retain(|_, (_, stored_ms)| *stored_ms > now_ms - 10_000),
            _ => next
                .ledger
                .get_or_insert_default()
                .work(records, now_ms, random),
        }
        self.versions.push(next);
    }
}

impl Version {
    /// The offset after the last record that it concerns.
    pub(super) fn end(&self) -> Offset {
        let ledger_end = self.ledger.as_ref().map(SourceLedger::end);
        self.ids_end().max(ledger_end.unwrap_or_default())
    }

    pub(super) fn ids_end(&self) -> Offset {
        let ends = self.ids.values().map(|(offset, _)| offset.next());
        ends.max().unwrap_or_default()
    }

    /// What the source sends to a mirror whose ids are compared up to `from`, in the format of `docs/formats/log-entries.md`.
    pub(super) fn ids_from(&self, from: Offset) -> IdList {
        let times = self.ids.values().map(|(_, stored_ms)| *stored_ms);
        let added = Vec::from_iter(self.ids.iter().filter(|(_, (offset, _))| *offset >= from));
        let mut bytes = IdList::default().encode();
        bytes.truncate(bytes.len() - size_of::<i64>() - size_of::<u32>());
        bytes.extend(times.min().unwrap_or(i64::MAX).to_le_bytes());
        bytes.extend(u32::try_from(added.len()).expect("a few").to_le_bytes());
        for (hash, (offset, stored_ms)) in added {
            bytes.extend(hash.to_bytes());
            bytes.extend(offset.get().to_le_bytes());
            bytes.extend(stored_ms.to_le_bytes());
        }
        IdList::decode(&bytes).expect("the format of the ids")
    }

    pub(super) fn has_ledger(&self, copy: Option<&Ledger>) -> bool {
        match (&self.ledger, copy) {
            (Some(ledger), Some(copy)) => ledger.is_copied_in(copy),
            (ledger, copy) => ledger.is_none() && copy.is_none(),
        }
    }
}

impl SourceLedger {
    pub(super) fn end(&self) -> Offset {
        let noted = self.notes.keys().map(|offset| offset.next());
        noted.fold(self.cursor, Offset::max)
    }

    /// The oldest record that is not finished.
    pub(super) fn start(&self) -> Offset {
        let listed = self.lists.values().flatten().map(|job| job.offset);
        let unfinished = listed.chain(self.jobs.keys().copied());
        unfinished.fold(self.cursor, Offset::min)
    }

    /// No worker holds a job of the copy, and its timetables are in other entries.
    fn is_copied_in(&self, copy: &Ledger) -> bool {
        let released = self.jobs.iter().map(|(offset, job)| {
            let is_held = matches!(job.stage, Stage::Held(..) | Stage::Lapsed(_));
            let stage = if is_held { Stage::Ready } else { job.stage };
            (*offset, Job { stage, ..*job })
        });
        let is_copied = |list: &Vec<DueJob>| {
            let summary = Timetable::of(list);
            copy.timetables
                .values()
                .any(|it| Some(it) == summary.as_ref())
        };
        (self.cursor, &self.notes) == (copy.cursor, &copy.notes)
            && released.eq(copy.jobs.clone())
            && self.lists.len() == copy.timetables.len()
            && self.lists.values().all(is_copied)
    }

    fn work(&mut self, records: &[Offset], now_ms: i64, random: &mut Random) {
        let unread = &records[records.partition_point(|offset| *offset < self.cursor)..];
        match random.below(8) {
            0..=2 => self.take_up(unread, now_ms, random),
            3 if !unread.is_empty() => {
                self.notes.insert(random.pick(unread), Note::Cancelled);
            }
            4 => self.take_due(),
            _ => {}
        }
        for offset in Vec::from_iter(self.jobs.keys().copied()) {
            if self.jobs.len() > JOBS_MAX {
                self.finish(offset);
            } else if random.per_mille(300) {
                self.continue_job(offset, now_ms, random);
            }
        }
    }

    fn take_up(&mut self, unread: &[Offset], now_ms: i64, random: &mut Random) {
        let is_listed = self.lists.len() < TIMETABLES_MAX && random.per_mille(400);
        let mut list = Vec::new();
        for &offset in unread.iter().take(40) {
            self.cursor = offset.next();
            let due_ms = now_ms + random.below(1_000).cast_signed();
            match self.notes.remove(&offset) {
                Some(_) => {}
                None if is_listed => list.push(DueJob { due_ms, offset }),
                None => self.add(offset, random.pick(&[Stage::Ready, Stage::Delayed(due_ms)])),
            }
        }
        if !list.is_empty() {
            list.sort_unstable();
            self.lists.insert(now_ms, list);
        }
    }

    fn take_due(&mut self) {
        let Some((written_ms, mut list)) = self.lists.pop_first() else {
            return;
        };
        for job in list.drain(..list.len().div_ceil(2)) {
            self.add(job.offset, Stage::Delayed(job.due_ms));
        }
        if !list.is_empty() {
            self.lists.insert(written_ms, list);
        }
    }

    fn add(&mut self, offset: Offset, stage: Stage) {
        let job = Job {
            stage,
            deliveries: 0,
            key: None,
        };
        self.jobs.insert(offset, job);
    }

    fn continue_job(&mut self, offset: Offset, now_ms: i64, random: &mut Random) {
        let deadline = Deadline {
            at_ms: now_ms + 500,
            duration_ms: 500,
        };
        let job = self.jobs.get_mut(&offset).expect("the caller has found it");
        match job.stage {
            Stage::Held(..) if random.per_mille(500) => {
                job.stage = random.pick(&[
                    Stage::Retry(deadline),
                    Stage::Lapsed(Holder(1)),
                    Stage::Failed(Failure::Rejected),
                ]);
                let reason = format!("failed at {now_ms}");
                self.notes.insert(offset, Note::Reason(reason.into()));
            }
            Stage::Held(..) | Stage::Failed(_) => self.finish(offset),
            Stage::Ready | Stage::Lapsed(_) | Stage::Delayed(_) | Stage::Retry(_) => {
                let grace = random.pick(&[Grace::Unused, Grace::Used]);
                job.stage = Stage::Held(Holder(1), deadline, grace);
                job.deliveries += 1;
            }
        }
    }

    fn finish(&mut self, offset: Offset) {
        self.jobs.remove(&offset);
        self.notes.remove(&offset);
    }
}
