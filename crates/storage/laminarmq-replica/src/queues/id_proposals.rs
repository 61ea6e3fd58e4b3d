//! Proposes batches whose records have [ids](crate::queues::JobIds), without the records whose ids are stored already.

use std::collections::BTreeSet;
use std::sync::Arc;

use laminarmq::LogEnv;
use laminarmq_kafka::batch::CheckedBatch;

use crate::queues::{BatchIds, Change, Claim, IDS_MAX, JobIds, Update};
use crate::replica::Replica;
use crate::{ProposeError, Proposed, Token};

impl<E: LogEnv> Replica<E> {
    /// The ids of recent jobs, as of the last entry of the log.
    pub fn job_ids(&self) -> &JobIds {
        &self.derived.outcomes.table.ids
    }

    /// When this replica last rejected a batch for its new ids, in milliseconds since the Unix epoch.
    pub fn ids_rejected_ms(&self) -> Option<i64> {
        self.derived.outcomes.ids_rejected_ms
    }

    /// As [`Replica::propose_batch`]. The offsets of duplicates stay unused, so sequence numbers continue, and the commit of the
    /// batch also proves that of the originals. The partition may have up to `ids_max` ids afterwards.
    pub fn propose_jobs(
        &mut self,
        batch: CheckedBatch,
        wanted: &BatchIds,
        ids_max: usize,
        token: Token,
    ) -> Result<Proposed, ProposeError> {
        if let Some(repeated) = self.check_batch(&batch)? {
            return Ok(repeated);
        }
        let (claim, duplicates) = match wanted {
            BatchIds::New(wanted) => {
                let (claim, duplicates) = self.separate_duplicates(wanted);
                self.check_id_count(&claim, ids_max.min(IDS_MAX))?;
                (claim, duplicates)
            }
            BatchIds::Returning(wanted) => {
                let mut claim = wanted.clone();
                claim
                    .ids
                    .retain(|(_, id)| self.job_ids().find(*id, wanted.horizon_ms).is_some());
                (claim, Vec::new())
            }
        };
        let batch = if duplicates.is_empty() {
            batch
        } else {
            batch
                .without_records(&duplicates)
                .expect("the batch was validated")
        };
        let new_ids = Vec::from_iter(claim.ids.iter().map(|(_, id)| *id));
        // Also without new ids: by the CRC, a backup knows that compaction has not made the gaps of the batch.
        self.propose_claim(claim, batch.crc())?;
        self.enqueue_batch(batch, token)?;
        self.derived.outcomes.proposed_ids.extend(new_ids);
        Ok(Proposed::Queued)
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

    /// Returns the claim of the new ids, and the indexes of the records with other ones.
    fn separate_duplicates(&self, wanted: &Claim) -> (Claim, Vec<u32>) {
        let mut in_batch = BTreeSet::new();
        let (ids, duplicates): (Vec<_>, Vec<_>) = wanted.ids.iter().partition(|(_, id)| {
            self.job_ids().find(*id, wanted.horizon_ms).is_none()
                && !self.derived.outcomes.proposed_ids.contains(id)
                && in_batch.insert(*id)
        });
        (
            Claim { ids, ..*wanted },
            duplicates.into_iter().map(|(index, _)| index).collect(),
        )
    }

    fn check_id_count(&mut self, claim: &Claim, max: usize) -> Result<(), ProposeError> {
        let count = self.job_ids().count() + self.derived.outcomes.proposed_ids.len();
        let excess = (count + claim.ids.len()).saturating_sub(max);
        if claim.ids.is_empty()
            || self
                .job_ids()
                .expired(claim.horizon_ms)
                .take(excess)
                .count()
                == excess
        {
            return Ok(());
        }
        self.derived.outcomes.ids_rejected_ms = Some(claim.now_ms);
        Err(ProposeError::TooManyIds { max })
    }
}
