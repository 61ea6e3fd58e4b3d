//! Runs the reads that the shards have planned.

use crate::base::routing::Router;
use crate::limits::CACHED_READ_BYTES_MAX;
use crate::services::NodeContext;
use laminarmq::{FileEnv, ReadError};
use laminarmq_core::groups::to_batches;
use laminarmq_core::metadata::Image;
use laminarmq_core::shard::ShardError;
use laminarmq_kafka::messages::fetch::AbortedTransaction;
use laminarmq_replica::{FetchPlan, Offset, Piece, Sendable};
use std::sync::Arc;

pub(super) type Plan = Result<FetchPlan<FileEnv>, ShardError>;

/// The batches that were read for one partition.
pub(crate) struct Batches {
    pub(crate) high_watermark: Offset,
    pub(crate) last_stable_offset: Offset,
    pub(crate) start_offset: Offset,
    pub(crate) aborted: Vec<AbortedTransaction>,
    pub(crate) records: Vec<Sendable>,
}

impl Batches {
    fn of(plan: &FetchPlan<FileEnv>, records: Vec<Sendable>) -> Self {
        let aborted = plan.aborted.iter().map(|aborted| AbortedTransaction {
            producer_id: aborted.producer_id,
            first_offset: aborted.first_offset.0.cast_signed(),
        });
        Self {
            high_watermark: plan.high_watermark,
            last_stable_offset: plan.last_stable_offset,
            start_offset: plan.start_offset,
            aborted: aborted.collect(),
            records,
        }
    }
}

pub(super) async fn read(
    context: &NodeContext,
    plans: Vec<Plan>,
) -> Vec<Result<Batches, ShardError>> {
    let in_file =
        |plan: &FetchPlan<FileEnv>| plan.pieces.iter().any(|p| matches!(p, Piece::File(_)));
    if plans.iter().flatten().any(in_file) {
        if let Some(results) = read_cached(&plans) {
            return results;
        }
        let (count, image, router) = (plans.len(), context.image(), Arc::clone(&context.router));
        let reading = tokio::task::spawn_blocking(move || read_now(plans, &image, &router));
        // A panic does not mean that the log is corrupt. Only this request fails.
        let failed = || Err(ShardError::Unreadable("reading was interrupted".to_owned()));
        reading
            .await
            .unwrap_or_else(|_| (0..count).map(|_| failed()).collect())
    } else {
        read_now(plans, &context.image(), &context.router)
    }
}

/// Reads on the connection's thread if that is short and needs no disk. Another thread would take longer to wake up.
fn read_cached(plans: &[Plan]) -> Option<Vec<Result<Batches, ShardError>>> {
    let bytes: u64 = plans.iter().flatten().map(|plan| plan.bytes).sum();
    if bytes > CACHED_READ_BYTES_MAX {
        return None;
    }
    let read = |plan: &Plan| match plan {
        Ok(plan) if plan.commands_from.is_some() => None,
        Ok(plan) => Some(Ok(Batches::of(plan, plan.read_cached()?))),
        Err(error) => Some(Err(error.clone())),
    };
    plans.iter().map(read).collect()
}

fn read_now(plans: Vec<Plan>, image: &Image, router: &Router) -> Vec<Result<Batches, ShardError>> {
    let read = |plan: Plan| {
        let plan = plan?;
        let (group, mut batches) = (plan.group, Batches::of(&plan, Vec::new()));
        let read = match plan.commands_from {
            None => plan.read_for_sending(),
            Some(from) => {
                // Records are longer than their commands, and the response has a share of memory for the latter.
                let max_bytes = plan.bytes;
                let converted = plan
                    .read_entries()
                    .map(|entries| to_batches(&entries, from, max_bytes, image));
                converted.map(|batches| batches.into_iter().map(Sendable::Memory).collect())
            }
        };
        batches.records = match read {
            Ok(records) => records,
            // The end of the log was truncated and replaced. The next fetch returns the new entries.
            Err(ReadError::Truncated) => Vec::new(),
            Err(error) => {
                tracing::error!(%group, %error, "cannot read a record batch from the log; see `laminarmq cluster health`, and check the disk");
                router.report_unreadable(group, &error);
                return Err(ShardError::Unreadable(error.to_string()));
            }
        };
        Ok(batches)
    };
    plans.into_iter().map(read).collect()
}
