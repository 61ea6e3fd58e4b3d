//! Downloads the batches of jobs that are only in a tier.
//!
//! A job whose batch is not among the reads counts as removed by compaction, and so as finished. Therefore each job either gets its
//! batch here, or is taken out of the list.

use crate::partitions::PartitionService;
use laminarmq::FileEnv;
use laminarmq_kafka::batch::BatchHeader;
use laminarmq_replica::{FetchPlan, Offset, Piece};
use laminarmq_shard::queues::Jobs;
use laminarmq_types::ShardError;
use laminarmq_types::queues::Run;
use std::pin::pin;

impl PartitionService<'_> {
    /// Fills the reads of the tier, until they have the size that the request allows, or `give_up` completes. Removes and returns the
    /// jobs that have no batch then. After an error, the list still has all jobs, but no reads.
    pub async fn download_jobs(
        self,
        jobs: &mut Jobs<FileEnv>,
        give_up: impl Future<Output = ()>,
    ) -> Result<Vec<Run>, ShardError> {
        let Some(first) = jobs.reads.first().and_then(FetchPlan::tier_read) else {
            return Ok(Vec::new());
        };
        let mut bytes_left = first.max_bytes;
        let mut give_up = pin!(give_up);
        // The end of the last batch from the tier. The batches of all earlier jobs are among the reads.
        let mut covered = Offset(0);
        let mut plans = std::mem::take(&mut jobs.reads).into_iter().peekable();
        while let Some(mut plan) = plans.next_if(|plan| plan.tier_read().is_some()) {
            let wanted_end = plan.tier_read().map_or(covered, |read| read.offsets.end);
            if wanted_end <= covered {
                continue;
            }
            let filled = tokio::select! {
                biased;
                filled = self.context.tiering.fill(&mut plan) => filled,
                () = &mut give_up => return Ok(jobs.split_off(covered)),
            };
            let end = match filled.and_then(|()| drop_batches_before(covered, &mut plan)) {
                Ok(end) if jobs.reads.is_empty() || plan.bytes <= bytes_left => end,
                Err(error) if jobs.reads.is_empty() => return Err(error),
                Ok(_) | Err(_) => return Ok(jobs.split_off(covered)),
            };
            covered = end;
            bytes_left = bytes_left.saturating_sub(plan.bytes);
            jobs.reads.push(plan);
            if covered < wanted_end {
                return Ok(jobs.split_off(covered));
            }
        }
        let local = Vec::from_iter(plans);
        if local.iter().map(|plan| plan.bytes).sum::<u64>() > bytes_left {
            return Ok(jobs.split_off(covered));
        }
        jobs.reads.extend(local);
        Ok(Vec::new())
    }
}

/// Removes the batches of a filled plan that an earlier plan has too. Returns the offset after the batches of both.
fn drop_batches_before(
    covered: Offset,
    plan: &mut FetchPlan<FileEnv>,
) -> Result<Offset, ShardError> {
    let mut end = covered;
    plan.bytes = 0;
    for piece in std::mem::take(&mut plan.pieces) {
        let Piece::Memory(batch) = &piece else {
            return Err(ShardError::NotAvailable);
        };
        let header =
            BatchHeader::parse(batch).map_err(|error| ShardError::Unreadable(error.to_string()))?;
        assert_eq!(
            header.size,
            batch.len(),
            "a tier has each batch in one piece"
        );
        let batch_end = Offset(header.next_offset().unsigned_abs());
        if batch_end > end {
            end = batch_end;
            plan.bytes += batch.len() as u64;
            plan.pieces.push(piece);
        }
    }
    Ok(end)
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_types::queues::JobState;

    fn run(start: u64, end: u64) -> Run {
        Run {
            offsets: Offset(start)..Offset(end),
            ..Run::of(Offset(start), JobState::Held)
        }
    }

    #[test]
    fn each_job_is_either_kept_or_returned() {
        for (covered, kept, returned) in [
            (0, vec![], vec![run(2, 5), run(7, 9)]),
            (3, vec![run(2, 3)], vec![run(3, 5), run(7, 9)]),
            (7, vec![run(2, 5)], vec![run(7, 9)]),
            (9, vec![run(2, 5), run(7, 9)], vec![]),
        ] {
            let mut jobs = Jobs::<FileEnv> {
                runs: vec![run(2, 5), run(7, 9)],
                reads: Vec::new(),
            };
            assert_eq!(jobs.split_off(Offset(covered)), returned);
            assert_eq!(jobs.runs, kept);
        }
    }
}
