//! Proposes batches whose records have [ids](crate::queues::JobIds), without the records whose ids are stored already, and the
//! removals of their jobs.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use laminarmq::LogEnv;
use laminarmq_kafka::batch::CheckedBatch;

use crate::queues::{BatchIds, Change, Claim, IDS_MAX, IdHash, JobIds, Removal, StoredId, Update};
use crate::replica::Replica;
use crate::{LogIndex, Offset, ProposeError, Proposed, Token};

/// The records of a batch that are not stored, each with its index and its id.
pub type DuplicateIds = Box<[(u32, IdHash)]>;

/// See [`Replica::id_rejection`].
#[derive(Clone, Copy, Debug)]
pub struct IdRejection {
    /// Milliseconds since the Unix epoch.
    pub at_ms: i64,
    /// The number of ids for which there was space then.
    pub free: usize,
}

impl<E: LogEnv> Replica<E> {
    /// The ids of recent jobs, as of the last entry of the log.
    pub fn job_ids(&self) -> &JobIds {
        &self.derived.outcomes.table.ids
    }

    /// The last batch that this replica has rejected for its new ids.
    pub fn id_rejection(&self) -> Option<IdRejection> {
        self.derived.outcomes.id_rejection
    }

    /// The offset after the last job whose id was not claimed, or has been forgotten since this replica was opened.
    pub fn unlisted_ids_end(&self) -> Offset {
        let unclaimed = self.job_ids().find(IdHash::of_unclaimed(), i64::MIN);
        let end = unclaimed.map_or_default(|stored| stored.offset.next());
        end.max(self.derived.outcomes.forgotten_end)
    }

    /// As [`Replica::propose_batch`]. The offsets of duplicates stay unused, so sequence numbers continue, and the commit of the
    /// batch also proves that of the originals. The partition may have up to `ids_max` ids afterwards.
    pub fn propose_jobs(
        &mut self,
        batch: CheckedBatch,
        wanted: &BatchIds,
        ids_max: usize,
        token: Token,
    ) -> Result<(Proposed, DuplicateIds), ProposeError> {
        if let Some(repeated) = self.check_batch(&batch)? {
            let duplicates = match (repeated, wanted) {
                (
                    Proposed::Duplicate {
                        index, base_offset, ..
                    },
                    BatchIds::New(wanted),
                ) => self.duplicates_in(index, base_offset, wanted),
                _ => DuplicateIds::default(),
            };
            return Ok((repeated, duplicates));
        }
        let (claim, duplicates) = match wanted {
            BatchIds::New(wanted) => {
                let (claim, duplicates) = self.separate_duplicates(wanted);
                self.check_id_count(&claim, ids_max.min(IDS_MAX))?;
                (claim, duplicates)
            }
            BatchIds::Returning(wanted) => {
                let mut claim = wanted.clone();
                let unclaimed = IdHash::of_unclaimed();
                let has_room = self.job_ids().count() < IDS_MAX;
                claim.ids.retain(|(_, id)| {
                    self.job_ids().is_taken(*id, wanted.horizon_ms) || *id == unclaimed && has_room
                });
                (claim, Vec::new())
            }
            BatchIds::Scheduled(changes) => {
                self.propose_scheduled(batch, changes, token)?;
                return Ok((Proposed::Queued, DuplicateIds::default()));
            }
        };
        let batch = if duplicates.is_empty() {
            batch
        } else {
            let indexes = Vec::from_iter(duplicates.iter().map(|(index, _)| *index));
            batch
                .without_records(&indexes)
                .expect("the batch was validated")
        };
        let new_ids = Vec::from_iter(claim.ids.iter().map(|(_, id)| *id));
        // Also without new ids: by the CRC, a backup knows that compaction has not made the gaps of the batch.
        self.propose_claim(claim, batch.crc())?;
        self.enqueue_batch(batch, token)?;
        self.derived.outcomes.proposed_ids.extend(new_ids);
        Ok((Proposed::Queued, duplicates.into()))
    }

    /// The records that a stored batch lacks, for a producer that has repeated it.
    fn duplicates_in(&self, batch: LogIndex, base_offset: Offset, wanted: &Claim) -> DuplicateIds {
        // The ids say that without a read, unless one has expired or has a later job by now.
        let claim = LazyCell::new(|| self.claim_before(batch));
        let is_duplicate = |&&(index, id): &&(u32, IdHash)| {
            let offset = Offset(base_offset.get() + u64::from(index));
            match self.job_ids().find(id, i64::MIN) {
                Some(stored) if stored.offset <= offset => stored.offset < offset,
                _ => (claim.as_ref())
                    .is_some_and(|claim| claim.ids.binary_search(&(index, id)).is_err()),
            }
        };
        wanted.ids.iter().filter(is_duplicate).copied().collect()
    }

    /// `None`: it is trimmed or unreadable.
    fn claim_before(&self, batch: LogIndex) -> Option<Claim> {
        let index = LogIndex(batch.get().checked_sub(1)?);
        let entry = self.plan_outcomes(index).ok()??.read().ok()?.pop()?;
        match Update::decode(&entry.value, index)?.change {
            Change::Claim(claim, _) => Some(claim),
            _ => None,
        }
    }

    /// Proposes to note a removal in the ids that `is_removed` selects, also in expired ones, which a longer window revives.
    /// A job that was removed before keeps that cause. Returns the number of those ids that were stored from `horizon_ms` on.
    /// With `only`, it looks at no other id.
    pub fn propose_removal(
        &mut self,
        removal: Removal,
        horizon_ms: i64,
        only: Option<IdHash>,
        is_removed: impl Fn(&StoredId) -> bool,
    ) -> Result<u64, ProposeError> {
        let mut count = 0;
        let mut changed = Vec::new();
        let bound = only.map_or(Bound::Unbounded, Bound::Included);
        let all = self.job_ids().all.range((bound, bound));
        let unclaimed = IdHash::of_unclaimed();
        for (id, stored) in all.filter(|(id, stored)| is_removed(stored) && **id != unclaimed) {
            count += u64::from(stored.stored_ms >= horizon_ms);
            let cause = stored
                .removal
                .map_or(removal.cause, |earlier| earlier.cause);
            let removal = Some(Removal { cause, ..removal });
            if removal > stored.removal {
                changed.push((*id, StoredId { removal, ..*stored }));
            }
        }
        if !changed.is_empty() {
            self.propose_outcomes(&Update {
                group: Arc::default(),
                change: Change::Removals(changed),
            })?;
        }
        Ok(count)
    }

    /// Proposes to forget the ids that were stored before this time, in milliseconds since the Unix epoch.
    pub fn forget_job_ids(&mut self, horizon_ms: i64) -> Result<(), ProposeError> {
        self.may_propose_outcomes()?;
        self.propose_claim(
            Claim {
                horizon_ms,
                ..Claim::default()
            },
            0,
        )
    }

    pub(crate) fn propose_claim(
        &mut self,
        claim: Claim,
        batch_crc: u32,
    ) -> Result<(), ProposeError> {
        let update = Update {
            group: Arc::default(),
            change: Change::Claim(claim, batch_crc),
        };
        self.enqueue_outcomes(&update).map(drop)
    }

    /// Returns the claim of the new ids, and the records with other ones.
    fn separate_duplicates(&self, wanted: &Claim) -> (Claim, Vec<(u32, IdHash)>) {
        let mut in_batch = BTreeSet::new();
        let (ids, duplicates): (Vec<_>, Vec<_>) = wanted.ids.iter().partition(|(_, id)| {
            !self.job_ids().is_taken(*id, wanted.horizon_ms)
                && !self.derived.outcomes.proposed_ids.contains(id)
                && in_batch.insert(*id)
        });
        let claim = Claim {
            ids,
            moves: Vec::new(),
            ..*wanted
        };
        (claim, duplicates)
    }

    fn check_id_count(&mut self, claim: &Claim, max: usize) -> Result<(), ProposeError> {
        let count = self.job_ids().count() + self.derived.outcomes.proposed_ids.len();
        // A free id needs no further place.
        let is_new =
            |(_, id): &&(u32, IdHash)| self.job_ids().find(*id, claim.horizon_ms).is_none();
        let added = claim.ids.iter().filter(is_new).count();
        let excess = (count + added).saturating_sub(max);
        if added == 0
            || self
                .job_ids()
                .expired(claim.horizon_ms)
                .take(excess)
                .count()
                == excess
        {
            return Ok(());
        }
        self.derived.outcomes.id_rejection = Some(IdRejection {
            at_ms: claim.now_ms,
            free: max.saturating_sub(count),
        });
        Err(ProposeError::TooManyIds { max })
    }
}
