//! The ids that senders have given to the recent jobs of a partition.
//!
//! The leader writes a [`Claim`] directly before each batch with ids, so no replica parses records. A claim takes effect with
//! its batch. If the log continues with another entry, as after a change of leader, the ids stay free.
//!
//! An id outlasts its job. If an operator removes the job, the id gets a [`Removal`], which only grows until a new job takes the id.

use std::collections::{BTreeMap, BTreeSet};

use siphasher::sip128::SipHasher24;

use super::{Move, PositionChange};
use crate::Offset;

/// Stands for an id of any length. Logs store it, so the function never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct IdHash(pub(super) [u8; 16]);

impl IdHash {
    /// Hashes an id.
    #[must_use]
    pub fn of(id: &[u8]) -> Self {
        Self(SipHasher24::new().hash(id).as_bytes())
    }

    /// Marks the last job whose id was not claimed, such as a copy. It is the hash of the empty id, which no sender can use.
    #[must_use]
    pub fn of_unclaimed() -> Self {
        Self::of(&[])
    }

    /// The hash as logs store it.
    #[must_use]
    pub fn to_bytes(self) -> [u8; 16] {
        self.0
    }
}

/// The ids of the records of one batch. Times are milliseconds since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Claim {
    /// The time at which the batch has arrived.
    pub now_ms: i64,
    /// Ids that were stored before this time are forgotten.
    pub horizon_ms: i64,
    /// Each id with the index of its record, in the order of the records.
    pub ids: Vec<(u32, IdHash)>,
    /// The new positions of the schedules that have made its jobs.
    pub moves: Vec<Move>,
}

/// The change by which the ids of a mirror or a restored partition follow those of its source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IdList {
    /// Ids that were stored before this time are forgotten. Milliseconds since the Unix epoch.
    pub(super) horizon_ms: i64,
    pub(super) added: Vec<(IdHash, StoredId)>,
}

/// What the leader does with the ids of a batch.
#[derive(Clone, Debug)]
pub enum BatchIds {
    /// It removes the records whose ids are known.
    New(Claim),
    /// The jobs are copies, or return from the dead letters. All are stored, and their ids that are still known name them from now on.
    Returning(Claim),
    /// The jobs are from schedules, and have no ids. It rejects them unless all of these changes take effect.
    Scheduled(Vec<PositionChange>),
}

/// The job that has an id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredId {
    /// Its record.
    pub offset: Offset,
    /// Milliseconds since the Unix epoch.
    pub(super) stored_ms: i64,
    /// Set if an operator has removed it.
    pub removal: Option<Removal>,
}

/// How an operator has removed a job. A later removal of the same job counts only if it is greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Removal {
    /// Whether another job may take its id at once.
    pub frees_id: bool,
    /// The operation.
    pub cause: RemovalCause,
}

/// See [`Removal`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RemovalCause {
    /// Together with all other jobs.
    Purged,
    /// As a single job.
    Cancelled,
}

impl StoredId {
    /// Whether a further job with the id is a duplicate, as long as the id has not expired.
    #[must_use]
    pub fn is_taken(self) -> bool {
        !self.removal.is_some_and(|removal| removal.frees_id)
    }
}

/// Ids with the values that they had before a change.
pub(super) type FormerIds = Vec<(IdHash, Option<StoredId>)>;

/// See the module documentation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobIds {
    pub(super) all: BTreeMap<IdHash, StoredId>,
    pub(super) by_age: BTreeSet<(i64, IdHash)>,
}

impl JobIds {
    /// The number of ids, including expired ones that are not forgotten yet.
    #[must_use]
    pub fn count(&self) -> usize {
        self.all.len()
    }

    /// The job with this id, unless it was stored before `horizon_ms`.
    #[must_use]
    pub fn find(&self, id: IdHash, horizon_ms: i64) -> Option<StoredId> {
        let stored = self.all.get(&id).copied();
        stored.filter(|stored| stored.stored_ms >= horizon_ms)
    }

    pub(super) fn is_taken(&self, id: IdHash, horizon_ms: i64) -> bool {
        self.find(id, horizon_ms).is_some_and(StoredId::is_taken)
    }

    /// The offset of the oldest job with an id.
    #[must_use]
    pub fn start(&self) -> Option<Offset> {
        self.all.values().map(|stored| stored.offset).min()
    }

    /// The number of ids whose jobs are removed, in which a free one counts twice. It grows with each removal.
    #[must_use]
    pub fn removal_count(&self) -> usize {
        let removals = self.all.values().filter_map(|stored| stored.removal);
        removals
            .map(|removal| 1 + usize::from(removal.frees_id))
            .sum()
    }

    /// The ids that were stored before `horizon_ms`, oldest first.
    pub fn expired(&self, horizon_ms: i64) -> impl Iterator<Item = IdHash> {
        self.by_age
            .iter()
            .map_while(move |(stored_ms, id)| (*stored_ms < horizon_ms).then_some(*id))
    }

    /// The offset after the newest job with an id; 0 without one. Every later id gets a job from there on.
    #[must_use]
    pub fn end(&self) -> Offset {
        let offsets = self.all.values().map(|stored| stored.offset.next());
        offsets.max().unwrap_or_default()
    }

    /// What a copy may lack that has this [end](Self::end).
    #[must_use]
    pub fn after(&self, end: Offset) -> IdList {
        let all = self.all.iter();
        let added = all.filter(|(_, stored)| stored.offset >= end || stored.removal.is_some());
        IdList {
            horizon_ms: self
                .by_age
                .first()
                .map_or(i64::MAX, |(oldest_ms, _)| *oldest_ms),
            added: added.map(|(id, stored)| (*id, *stored)).collect(),
        }
    }

    /// The change that replaces any ids with these.
    #[must_use]
    pub fn replacement(&self) -> IdList {
        IdList {
            horizon_ms: i64::MAX,
            ..self.after(Offset(0))
        }
    }

    pub(super) fn apply(&mut self, list: &IdList) -> FormerIds {
        let mut former = self.forget_before(list.horizon_ms);
        for &(id, stored) in &list.added {
            former.push((id, self.replace(id, Some(stored))));
        }
        former
    }

    /// Skips the ids that have expired, or that another job has taken, since the leader has listed them.
    pub(super) fn apply_removals(&mut self, removed: &[(IdHash, StoredId)]) -> FormerIds {
        let mut former = Vec::new();
        for (id, new) in removed {
            if let Some(stored) = self.all.get_mut(id)
                && stored.offset == new.offset
                && stored.removal < new.removal
            {
                former.push((*id, Some(*stored)));
                stored.removal = new.removal;
            }
        }
        former
    }

    /// Sets or removes an id, and returns its former value.
    pub(super) fn replace(&mut self, id: IdHash, new: Option<StoredId>) -> Option<StoredId> {
        let former = self.all.remove(&id);
        if let Some(former) = former {
            self.by_age.remove(&(former.stored_ms, id));
        }
        if let Some(new) = new {
            self.all.insert(id, new);
            self.by_age.insert((new.stored_ms, id));
        }
        former
    }

    pub(super) fn forget_before(&mut self, horizon_ms: i64) -> FormerIds {
        let expired = Vec::from_iter(self.expired(horizon_ms));
        expired
            .into_iter()
            .map(|id| (id, self.replace(id, None)))
            .collect()
    }

    /// Adds the ids of a claim whose batch begins at `base_offset`.
    pub(super) fn add(&mut self, claim: &Claim, base_offset: Offset) -> FormerIds {
        let add = |&(index, id): &(u32, IdHash)| {
            let stored = StoredId {
                offset: Offset(base_offset.get() + u64::from(index)),
                stored_ms: claim.now_ms,
                removal: None,
            };
            (id, self.replace(id, Some(stored)))
        };
        claim.ids.iter().map(add).collect()
    }
}
