//! The stored state of one share group in one partition, and its changes.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::ops::Range;
use std::sync::Arc;

use super::{Claim, EndingChanges, Endings, IdHash, IdList, Move, StoredId};
use crate::import::MirrorMark;
use crate::{LogIndex, Offset};

/// A record before the cursor is finished, unless it is among the jobs or in a timetable. A later one is finished only if it was
/// cancelled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ledger {
    /// The entry of its last update.
    pub updated: LogIndex,
    /// The first record that was not taken up.
    pub cursor: Offset,
    /// Unfinished records.
    pub jobs: BTreeMap<Offset, Job>,
    /// By the entry that lists their jobs.
    pub timetables: BTreeMap<LogIndex, Timetable>,
    /// What workers and operators have said about single jobs.
    pub notes: BTreeMap<Offset, Note>,
    /// How its recent jobs have ended.
    pub endings: Endings,
}

/// A fact about a job that its [`Stage`] does not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note {
    /// The job was cancelled before the cursor reached it.
    Cancelled,
    /// The delay of the job was ended before the cursor reached it.
    Expedited,
    /// Why the last delivery of the job has failed.
    Reason(Arc<str>),
    /// The same for a failed job, with the entry that has the [detail](Change::Detail). The reason may be empty.
    Detailed(Arc<str>, LogIndex),
}

impl Note {
    /// `None`: it is about an unread job.
    #[must_use]
    pub fn reason(&self) -> Option<&Arc<str>> {
        match self {
            Self::Reason(reason) | Self::Detailed(reason, _) => Some(reason),
            Self::Cancelled | Self::Expedited => None,
        }
    }

    /// The note in a copy of its partition, which has other entries.
    #[must_use]
    pub fn copied(&self) -> Self {
        (self.reason().cloned()).map_or_else(|| self.clone(), Self::Reason)
    }
}

/// An unfinished record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Job {
    /// What it waits for.
    pub stage: Stage,
    /// How often it was delivered.
    pub deliveries: u16,
    /// Set if it is delivered in the order of its key.
    pub key: Option<KeyHash>,
}

/// Keys with the same hash are ordered as if they were one key.
pub type KeyHash = NonZeroU32;

/// Ledgers store it, so the function never changes.
#[must_use]
pub fn key_hash(key: &[u8]) -> KeyHash {
    KeyHash::new(crc32c::crc32c(key)).unwrap_or(KeyHash::MAX)
}

/// What a job waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// A worker.
    Ready,
    /// Its due time, in milliseconds since the Unix epoch.
    Delayed(i64),
    /// The end of its backoff.
    Retry(Deadline),
    /// An outcome from its worker.
    Held(Holder, Deadline, Grace),
    /// A worker, like a job that is ready. Its lease has ended, but until its next delivery the outcome of this holder counts.
    Lapsed(Holder),
    /// Its dead letter.
    Failed(Failure),
}

/// Identifies a session or a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Holder(pub u64);

/// Whether a new leader extends a lease, whose worker may have found no leader to report to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grace {
    /// The worker has set the deadline.
    Unused,
    /// A new leader has set it. No further one does, so that restarts cannot keep the job of a dead worker.
    Used,
}

/// The end of a wait. A new leader waits at most the duration, whatever its clock says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadline {
    /// Milliseconds since the Unix epoch.
    pub at_ms: i64,
    /// The whole wait, in milliseconds.
    pub duration_ms: u32,
}

/// Why a job is not delivered again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// Its worker has rejected it.
    Rejected,
    /// It has had its last delivery.
    Exhausted,
}

/// A delayed job in the entry of a timetable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DueJob {
    /// Milliseconds since the Unix epoch.
    pub due_ms: i64,
    /// Its record.
    pub offset: Offset,
}

/// A summary of delayed jobs that only an entry of the log lists. That entry follows their records, so no trim removes it first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timetable {
    /// It has so many jobs, which are the last ones of the list.
    pub remaining: u32,
    /// Their earliest due time, in milliseconds since the Unix epoch.
    pub first_due_ms: i64,
    /// Their latest one.
    pub last_due_ms: i64,
    /// From the lowest of their offsets to the highest.
    pub offsets: Range<Offset>,
}

/// The payload of an [`EntryKind::Outcomes`](crate::EntryKind::Outcomes) entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Update {
    /// The share group.
    pub group: Arc<str>,
    /// What happens to its ledger.
    pub change: Change,
}

/// See [`Update`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Replaces it with an empty one that has this cursor.
    Start(Offset),
    /// Sets some of its values.
    Amend(Amendment),
    /// Removes it.
    Delete,
    /// Leaves it as it is, and claims ids for the batch in the next entry. That batch has this CRC.
    Claim(Claim, u32),
    /// Leaves it as it is, and replaces the mark of the mirror.
    Mirror(MirrorMark),
    /// Leaves it as it is, and changes the ids of a mirror or a restored partition.
    Ids(IdList),
    /// Leaves it as it is, and notes that the jobs of these ids are removed.
    Removals(Vec<(IdHash, StoredId)>),
    /// Leaves it as it is, and moves schedules without a job.
    Positions(Vec<Move>),
    /// Has no effect. A later note names this entry as the detail of a failure.
    Detail(Arc<str>),
}

/// New values of a ledger.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Amendment {
    /// It has an effect only if this is [`Ledger::updated`].
    pub previous: LogIndex,
    /// The new cursor.
    pub cursor: Offset,
    /// Ascending. `None` removes a job.
    pub jobs: Vec<(Offset, Option<Job>)>,
    /// Ascending. `None` removes a timetable.
    pub timetables: Vec<(LogIndex, Option<Timetable>)>,
    /// Ascending. Unless it is empty, this is a new timetable.
    pub scheduled: Vec<DueJob>,
    /// Ascending. `None` removes a note.
    pub notes: Vec<(Offset, Option<Note>)>,
    /// `None`: they stay as they are.
    pub endings: Option<EndingChanges>,
}

impl Stage {
    /// Whether the job waits for a worker.
    #[must_use]
    pub fn is_ready(self) -> bool {
        matches!(self, Self::Ready | Self::Lapsed(_))
    }
}

impl Job {
    /// The job in a copy of its partition, where no worker holds it.
    #[must_use]
    pub fn released(self) -> Self {
        match self.stage {
            Stage::Held(..) | Stage::Lapsed(_) => Self {
                stage: Stage::Ready,
                ..self
            },
            _ => self,
        }
    }
}

impl DueJob {
    /// A job that waits on disk for the earlier jobs with its key. Its due time is below all real ones, and stands for that key.
    #[must_use]
    pub fn parked(key: KeyHash, offset: Offset) -> Self {
        Self {
            due_ms: i64::MIN + i64::from(key.get()),
            offset,
        }
    }
}

impl Timetable {
    /// The key for which all of its jobs wait, if they are [parked](DueJob::parked) and not delayed.
    #[must_use]
    pub fn key(&self) -> Option<KeyHash> {
        KeyHash::new(self.first_due_ms.abs_diff(i64::MIN).try_into().ok()?)
    }

    /// Summarizes an ascending list. `None` if it is empty.
    #[must_use]
    pub fn of(jobs: &[DueJob]) -> Option<Self> {
        let offsets = || jobs.iter().map(|job| job.offset);
        Some(Self {
            remaining: u32::try_from(jobs.len()).expect("the list fits into an entry"),
            first_due_ms: jobs.first()?.due_ms,
            last_due_ms: jobs.last()?.due_ms,
            offsets: offsets().min()?..offsets().max()?.next(),
        })
    }
}

impl Ledger {
    /// One without jobs.
    #[must_use]
    pub fn starting_at(cursor: Offset, updated: LogIndex) -> Self {
        Self {
            updated,
            cursor,
            jobs: BTreeMap::new(),
            timetables: BTreeMap::new(),
            notes: BTreeMap::new(),
            endings: Endings::NONE,
        }
    }

    /// All records before this one are finished.
    #[must_use]
    pub fn start_offset(&self) -> Offset {
        let scheduled = self.timetables.values().map(|it| it.offsets.start);
        let first_job = self.jobs.keys().next().copied();
        scheduled.chain(first_job).fold(self.cursor, Offset::min)
    }

    /// Whether a job is unfinished that is neither delayed nor ordered, and so in no timetable.
    #[must_use]
    pub fn has_plain_job(&self, offset: Offset) -> bool {
        self.jobs.contains_key(&offset)
            || offset >= self.cursor && self.notes.get(&offset) != Some(&Note::Cancelled)
    }

    /// The number of unfinished records before the cursor.
    #[must_use]
    pub fn unfinished(&self) -> u64 {
        let scheduled = self.timetables.values().map(|it| u64::from(it.remaining));
        self.jobs.len() as u64 + scheduled.sum::<u64>()
    }

    /// Applies the amendment in the entry at `index`. Returns the one that reverts it, if applied at its own `previous`.
    pub(super) fn amend(&mut self, index: LogIndex, mut amendment: Amendment) -> Amendment {
        if let Some(new) = Timetable::of(&std::mem::take(&mut amendment.scheduled)) {
            amendment.timetables.push((index, Some(new)));
        }
        self.updated = index;
        std::mem::swap(&mut self.cursor, &mut amendment.cursor);
        swap_values(&mut self.jobs, &mut amendment.jobs);
        swap_values(&mut self.notes, &mut amendment.notes);
        swap_values(&mut self.timetables, &mut amendment.timetables);
        if let Some(changes) = &mut amendment.endings {
            self.endings.swap(changes);
        }
        amendment
    }
}

pub(super) fn swap_values<K: Ord + Copy, V>(
    map: &mut BTreeMap<K, V>,
    values: &mut [(K, Option<V>)],
) {
    for (key, value) in values {
        *value = match value.take() {
            Some(new) => map.insert(*key, new),
            None => map.remove(key),
        };
    }
}

/// The values that turn one map into the other, ascending.
pub(super) fn changes<K: Ord + Copy, V: Clone + PartialEq>(
    present: &BTreeMap<K, V>,
    wanted: &BTreeMap<K, V>,
) -> Vec<(K, Option<V>)> {
    let keys = BTreeSet::from_iter(present.keys().chain(wanted.keys()));
    let changed = keys
        .into_iter()
        .filter(|key| present.get(key) != wanted.get(key));
    changed
        .map(|key| (*key, wanted.get(key).cloned()))
        .collect()
}
