//! Copies the ledgers and the ids of a partition to its mirror (`docs/adr/0047-mirrors.md`).
//!
//! - A step has the state that it wants, and the leader writes the difference. A ledger changes in one entry, so a promotion at any
//!   moment finds a state that the source has had.
//! - The lists of new timetables come first, in entries that have no effect until a ledger names them.
//! - A step names the state that it replaces, so a late or repeated one has no effect. Only an empty state can return, and the next
//!   step corrects what a late one has written then. Ids have [their own rules](super::mirrored_ids).
//! - No step may concern a record that the mirror lacks: after a forced promotion, another job gets that offset.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use laminarmq::LogEnv;

use super::ledger::changes;
use super::{
    Amendment, Change, DueJob, ENDINGS_MAX, Endings, GROUP_NAME_BYTES_MAX, GROUPS_MAX, IDS_MAX,
    IdList, JOBS_MAX, Ledger, NOTES_MAX, Note, REASON_BYTES_MAX, REASONS_MAX, TIMETABLES_MAX,
    Update,
};
use crate::replica::Replica;
use crate::{LogIndex, Offset, ProposeError, Term};

/// The state of the share groups in a partition.
#[derive(Clone, Debug)]
pub struct ShareSnapshot {
    /// That of the leader. In another term, an index may be that of another entry.
    pub term: Term,
    /// The state is committed with this entry, which may still wait for disk space.
    pub last: LogIndex,
    /// The offset after the last record. The snapshot has the ids of all jobs before it.
    pub end: Offset,
    /// By share group.
    pub ledgers: BTreeMap<Arc<str>, Ledger>,
    /// The groups that have workers. Only the shard knows them.
    pub with_workers: Vec<Arc<str>>,
    /// The number of ids.
    pub id_count: usize,
    /// See [`JobIds::end`](super::JobIds::end).
    pub ids_end: Offset,
    /// See [`JobIds::removal_count`](super::JobIds::removal_count).
    pub id_removals: usize,
    /// The ids that were asked for, and those of removed jobs.
    pub ids: IdList,
}

/// A request to the leader of a mirror.
#[derive(Clone, Debug)]
pub struct ShareStep {
    /// That of the mark, which must be unfinished.
    pub generation: u32,
    /// It has no effect in another term.
    pub term: Term,
    /// What to write.
    pub change: ShareChange,
}

/// See [`ShareStep`].
#[derive(Clone, Debug)]
pub enum ShareChange {
    /// Stores the list of a timetable, which a later step can name by its entry.
    Timetable(Vec<DueJob>),
    /// Replaces or removes a ledger.
    Ledger {
        /// Its share group.
        group: Arc<str>,
        /// [`Ledger::updated`] of the present one.
        expected: Option<LogIndex>,
        /// Its timetables are in entries of the mirror.
        ledger: Option<Ledger>,
    },
    /// Corrects the ids by a list of the source, which has all ids of the jobs at these offsets.
    Ids(Range<Offset>, IdList),
}

/// Why a [`ShareStep`] has no effect.
#[derive(Debug, thiserror::Error)]
pub enum ShareStepError {
    /// Another step or another leader was first, or the mirror is finished.
    #[error("the state of the share groups has changed meanwhile")]
    Stale,
    /// It would be ahead of the records.
    #[error("the state of the share groups concerns records that the mirror lacks")]
    Ahead,
    /// No leader could have written it.
    #[error("the state of the share groups is inconsistent, or exceeds a limit")]
    Invalid,
    /// The log takes no entry now.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

fn require(condition: bool, error: ShareStepError) -> Result<(), ShareStepError> {
    condition.then_some(()).ok_or(error)
}

impl<E: LogEnv> Replica<E> {
    /// As of the last entry of the log, with the ids of the jobs from `ids_from` on.
    pub fn share_snapshot(&self, ids_from: Offset) -> ShareSnapshot {
        let ids = self.job_ids();
        let mut ledgers = self.ledgers().clone();
        // A restore keeps its progress under the empty name.
        ledgers.remove("");
        ShareSnapshot {
            term: self.leader_epoch(),
            last: self.last_index(),
            end: self.end_offset(),
            ledgers,
            with_workers: Vec::new(),
            id_count: ids.count(),
            ids_end: ids.end(),
            id_removals: ids.removal_count(),
            ids: ids.after(ids_from),
        }
    }

    /// Earlier proposals must be in the log. Returns the entry that must be committed, which has the list of a timetable.
    pub fn propose_share_step(&mut self, step: ShareStep) -> Result<LogIndex, ShareStepError> {
        self.may_propose_outcomes()?;
        let is_open = (self.mirror_mark())
            .is_some_and(|mark| mark.generation == step.generation && !mark.is_finished);
        require(
            is_open && step.term == self.leader_epoch(),
            ShareStepError::Stale,
        )?;
        require(
            step.change.end() <= self.high_watermark(),
            ShareStepError::Ahead,
        )?;
        let end = step.change.end();
        match step.change {
            ShareChange::Timetable(scheduled) => {
                require(scheduled.len() <= JOBS_MAX, ShareStepError::Invalid)?;
                // No ledger has the entry 0 as its last one.
                let list = Amendment {
                    cursor: end,
                    scheduled,
                    ..Amendment::default()
                };
                self.propose_checked(Arc::default(), Change::Amend(list))
            }
            ShareChange::Ledger {
                group,
                expected,
                ledger,
            } => {
                let present = self.ledgers().get(&group).map(|it| it.updated);
                require(present == expected, ShareStepError::Stale)?;
                let is_named = (1..=GROUP_NAME_BYTES_MAX).contains(&group.len());
                require(is_named, ShareStepError::Invalid)?;
                match ledger {
                    Some(ledger) => self.propose_ledger(&group, &ledger),
                    None => self.propose_checked(group, Change::Delete),
                }
            }
            ShareChange::Ids(compared, list) => {
                require(list.added.len() <= IDS_MAX, ShareStepError::Invalid)?;
                match self.job_ids().change_for(&list, &compared) {
                    Some(change) => self.propose_checked(Arc::default(), Change::Ids(change)),
                    None => Ok(self.last_index()),
                }
            }
        }
    }

    fn propose_ledger(
        &mut self,
        group: &Arc<str>,
        wanted: &Ledger,
    ) -> Result<LogIndex, ShareStepError> {
        let others = self.ledgers().iter().filter(|(name, _)| *name != group);
        let all = Vec::from_iter(others.map(|(_, ledger)| ledger).chain([wanted]));
        require(
            wanted.is_consistent() && are_within_limits(&all),
            ShareStepError::Invalid,
        )?;
        // The amendment must not fail after the start is proposed.
        let has_lists = wanted.timetables.keys().all(|it| self.is_visible(*it));
        require(has_lists, ShareStepError::Invalid)?;
        let present = self.ledgers().get(group);
        let amendment = if let Some(present) = present.filter(|it| it.cursor <= wanted.cursor) {
            let amendment = present.amendment_to(wanted);
            if amendment == present.amendment_to(present) {
                return Ok(present.updated);
            }
            amendment
        } else {
            // An amendment cannot remove jobs beyond its cursor. If only the start is committed, finished jobs are repeated.
            let start = wanted.start_offset();
            let index = self.propose_checked(Arc::clone(group), Change::Start(start))?;
            Ledger::starting_at(start, index).amendment_to(wanted)
        };
        self.propose_checked(Arc::clone(group), Change::Amend(amendment))
    }

    /// An entry that cannot be decoded would stop every replica.
    fn propose_checked(
        &mut self,
        group: Arc<str>,
        change: Change,
    ) -> Result<LogIndex, ShareStepError> {
        let update = Update { group, change };
        let next = LogIndex(self.consensus.last_index().get() + 1);
        require(
            Update::decode(&update.encode(), next).is_some(),
            ShareStepError::Invalid,
        )?;
        Ok(self.propose_outcomes(&update)?)
    }
}

fn are_within_limits(ledgers: &[&Ledger]) -> bool {
    let sum = |count: fn(&Ledger) -> usize| ledgers.iter().map(|it| count(it)).sum::<usize>();
    let notes = ledgers.iter().flat_map(|ledger| ledger.notes.values());
    let mut reasons = notes.filter_map(Note::reason);
    ledgers.len() <= GROUPS_MAX
        && sum(|it| it.jobs.len()) <= JOBS_MAX
        && sum(|it| it.timetables.len()) <= TIMETABLES_MAX
        && sum(|it| it.notes.len()) <= NOTES_MAX
        && sum(|it| it.endings.runs.len()) <= ENDINGS_MAX
        && reasons.clone().count() <= REASONS_MAX
        && reasons.all(|reason| reason.len() <= REASON_BYTES_MAX)
}

impl ShareChange {
    /// The offset after the last record that it concerns.
    fn end(&self) -> Offset {
        let end = match self {
            Self::Timetable(jobs) => jobs.iter().map(|job| job.offset.next()).max(),
            Self::Ledger { ledger, .. } => ledger.as_ref().map(|ledger| {
                let noted = ledger.notes.last_key_value().map(|(it, _)| it.next());
                let ended = ledger.endings.runs.last_key_value().map(|(_, run)| run.end);
                ledger.cursor.max(noted.max(ended).unwrap_or_default())
            }),
            Self::Ids(_, list) => list.added.iter().map(|(_, it)| it.offset.next()).max(),
        };
        end.unwrap_or_default()
    }
}

impl Ledger {
    /// Whether its jobs are before the cursor, and the first job of each timetable is in no other place.
    fn is_consistent(&self) -> bool {
        let mut firsts = BTreeSet::new();
        self.jobs.range(self.cursor..).next().is_none()
            && self.timetables.values().all(|timetable| {
                let first = timetable.offsets.start;
                timetable.remaining > 0
                    && first < timetable.offsets.end
                    && timetable.offsets.end <= self.cursor
                    && timetable.first_due_ms <= timetable.last_due_ms
                    && !self.jobs.contains_key(&first)
                    && firsts.insert(first)
            })
    }

    fn amendment_to(&self, wanted: &Self) -> Amendment {
        Amendment {
            previous: self.updated,
            cursor: wanted.cursor,
            jobs: changes(&self.jobs, &wanted.jobs),
            timetables: changes(&self.timetables, &wanted.timetables),
            scheduled: Vec::new(),
            notes: changes(&self.notes, &wanted.notes),
            endings: self.endings.changes_to(&wanted.endings),
        }
    }

    /// Encodes all but the timetables and the endings, for a copy in which no worker holds a job.
    #[must_use]
    pub fn encode_jobs(&self) -> Vec<u8> {
        let jobs = self.jobs.iter();
        let notes = self.notes.iter();
        let copy = Self {
            jobs: jobs
                .map(|(offset, job)| (*offset, job.released()))
                .collect(),
            notes: notes
                .map(|(offset, note)| (*offset, note.copied()))
                .collect(),
            ..Self::starting_at(self.cursor, LogIndex(0))
        };
        let empty = Self::starting_at(self.cursor, LogIndex(0));
        encode(Change::Amend(empty.amendment_to(&copy)))
    }

    /// The inverse of [`Self::encode_jobs`].
    #[must_use]
    pub fn decode_jobs(bytes: &[u8]) -> Option<Self> {
        let Change::Amend(amendment) = decode(bytes)? else {
            return None;
        };
        let mut ledger = Self::starting_at(amendment.cursor, LogIndex(0));
        ledger.amend(LogIndex(0), amendment);
        Some(ledger)
    }
}

impl Endings {
    /// Empty if the ledger keeps none.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let amendment = |endings| Amendment {
            endings: Some(endings),
            ..Amendment::default()
        };
        let changes = Self::NONE.changes_to(self).map(amendment);
        changes.map_or_default(|amendment| encode(Change::Amend(amendment)))
    }

    /// The inverse of [`Self::encode`].
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        if bytes.is_empty() {
            return Some(Self::NONE);
        }
        Ledger::decode_jobs(bytes).map(|ledger| ledger.endings)
    }
}

impl IdList {
    /// As in an entry.
    #[must_use]
    pub fn encode(self) -> Vec<u8> {
        encode(Change::Ids(self))
    }

    /// The inverse of [`Self::encode`].
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        match decode(bytes)? {
            Change::Ids(list) => Some(list),
            _ => None,
        }
    }
}

impl DueJob {
    /// Encodes the list of a timetable. Equal lists have equal bytes.
    #[must_use]
    pub fn encode_list(scheduled: Vec<Self>) -> Vec<u8> {
        let ends = scheduled.iter().map(|job| job.offset.next());
        encode(Change::Amend(Amendment {
            cursor: ends.max().unwrap_or_default(),
            scheduled,
            ..Amendment::default()
        }))
    }

    /// Decodes [`Self::encode_list`], or the list in the payload of an entry.
    #[must_use]
    pub fn decode_list(bytes: &[u8]) -> Option<Vec<Self>> {
        match decode(bytes)? {
            Change::Amend(amendment) => Some(amendment.scheduled),
            _ => None,
        }
    }
}

fn encode(change: Change) -> Vec<u8> {
    let group = Arc::default();
    Update { group, change }.encode()
}

fn decode(bytes: &[u8]) -> Option<Change> {
    Some(Update::decode(bytes, LogIndex(u64::MAX))?.change)
}
