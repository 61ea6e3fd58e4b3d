//! Runs the reads that the shards have planned.

use crate::NodeContext;
use bytes::Bytes;
use laminarmq::{FileEnv, ReadError};
use laminarmq_broker_node::base::routing::Router;
use laminarmq_broker_node::limits::CACHED_READ_BYTES_MAX;
use laminarmq_coordinator::groups::to_batches;
use laminarmq_kafka::messages::fetch::AbortedTransaction;
use laminarmq_metadata::Image;
use laminarmq_replica::{FetchError, FetchPlan, GroupId, Offset, Piece};
use laminarmq_types::ShardError;
use std::sync::Arc;

pub(super) type Plan = Result<FetchPlan<FileEnv>, ShardError>;

/// The batches that were read for one partition.
pub struct Batches {
    pub high_watermark: Offset,
    pub last_stable_offset: Offset,
    pub start_offset: Offset,
    pub aborted: Vec<AbortedTransaction>,
    pub records: Vec<Bytes>,
    /// False if they were made from commands.
    pub(super) are_stored: bool,
}

impl Batches {
    fn of(
        plan: &FetchPlan<FileEnv>,
        aborted: &[laminarmq_replica::AbortedTransaction],
        records: Vec<Bytes>,
    ) -> Self {
        let aborted = aborted.iter().map(|aborted| AbortedTransaction {
            producer_id: aborted.producer_id,
            first_offset: aborted.first_offset.0.cast_signed(),
        });
        let mut aborted = Vec::from_iter(aborted);
        // They are found in the order of their markers, but KafkaJS looks only at the first of the list.
        aborted.sort_by_key(|it| it.first_offset);
        Self {
            high_watermark: plan.high_watermark,
            last_stable_offset: plan.last_stable_offset,
            start_offset: plan.start_offset,
            aborted,
            records,
            are_stored: plan.commands_from.is_none(),
        }
    }
}

pub(super) async fn read(
    context: &NodeContext,
    plans: Vec<Plan>,
) -> Vec<Result<Batches, ShardError>> {
    let in_file = |plan: &FetchPlan<FileEnv>| {
        plan.aborted.known().is_none() || plan.pieces.iter().any(|p| matches!(p, Piece::File(_)))
    };
    if !plans.iter().flatten().any(in_file) {
        return read_now(plans, &context.image(), &context.router);
    }
    let (cached, missed) = read_cached(plans);
    let mut from_disk = Vec::new().into_iter();
    if !missed.is_empty() {
        let image = context.image();
        let router = Arc::clone(&context.router);
        let (results, reading) = tokio::sync::oneshot::channel();
        tokio::task::spawn_blocking(move || {
            // The disk loads the other partitions while the first one is read.
            missed
                .iter()
                .flatten()
                .skip(1)
                .for_each(FetchPlan::prefetch);
            let ahead: Vec<_> = missed
                .iter()
                .flatten()
                .filter_map(FetchPlan::read_ahead)
                .collect();
            // The disk works for the next fetch while this response is sent.
            if results.send(read_now(missed, &image, &router)).is_ok() {
                ahead.into_iter().for_each(|load| load());
            }
        });
        from_disk = reading.await.unwrap_or_default().into_iter();
    }
    // A panic does not mean that the log is corrupt. Only this request fails.
    let failed = || Err(ShardError::Unreadable("reading was interrupted".to_owned()));
    let result = |cached: Option<_>| {
        cached
            .map(Ok)
            .or_else(|| from_disk.next())
            .unwrap_or_else(failed)
    };
    cached.into_iter().map(result).collect()
}

/// Reads on the connection's thread what is short and needs no disk: another thread would take longer to wake up. Also returns the
/// plans that have no result.
fn read_cached(plans: Vec<Plan>) -> (Vec<Option<Batches>>, Vec<Plan>) {
    let mut budget = CACHED_READ_BYTES_MAX;
    let mut missed = Vec::new();
    let mut ahead = Vec::new();
    let mut read = |plan: &FetchPlan<FileEnv>| {
        budget = budget
            .checked_sub(plan.bytes)
            .filter(|_| plan.commands_from.is_none())?;
        let batches = Batches::of(plan, plan.aborted.known()?, plan.read_cached()?);
        if plan.was_read_ahead() {
            ahead.extend(plan.read_ahead());
        }
        Some(batches)
    };
    let cached = plans.into_iter().map(|plan| {
        let batches = plan.as_ref().ok().and_then(&mut read);
        missed.extend(batches.is_none().then_some(plan));
        batches
    });
    let cached = cached.collect();
    if !ahead.is_empty() {
        tokio::task::spawn_blocking(move || ahead.into_iter().for_each(|load| load()));
    }
    (cached, missed)
}

fn read_now(plans: Vec<Plan>, image: &Image, router: &Router) -> Vec<Result<Batches, ShardError>> {
    let read = |plan: Plan| {
        let plan = plan?;
        let aborted = match plan.aborted.resolve() {
            Ok(aborted) => Ok(aborted),
            // The log was trimmed meanwhile. The next fetch is planned without those entries.
            Err(FetchError::Read(ReadError::OutOfBounds(_))) => Err(ReadError::Truncated),
            Err(FetchError::Read(error)) => Err(error),
            Err(error) => return Err(error.into()),
        };
        let known = aborted.as_deref().unwrap_or_default();
        let group = plan.group;
        let mut batches = Batches::of(&plan, known, Vec::new());
        let read = match (aborted, plan.commands_from) {
            (Err(error), _) => Err(error),
            (Ok(_), None) => plan.read_for_sending(),
            (Ok(_), Some(from)) => {
                // Records are longer than their commands, and the response has a share of memory for the latter.
                let max_bytes = plan.bytes;
                plan.read_entries()
                    .map(|entries| to_batches(&entries, from, max_bytes, image))
            }
        };
        batches.records = match read {
            Ok(records) => records,
            // The end of the log was truncated and replaced. The next fetch returns the new entries.
            Err(ReadError::Truncated) => Vec::new(),
            Err(error) => return Err(unreadable(group, &error, router)),
        };
        Ok(batches)
    };
    plans.into_iter().map(read).collect()
}

/// Logs a failed read, and has the log repaired.
pub(crate) fn unreadable(group: GroupId, error: &ReadError, router: &Router) -> ShardError {
    tracing::error!(%group, %error, "cannot read a record batch from the log; see `laminarmq cluster health`, and check the disk");
    router.report_unreadable(group, error);
    ShardError::Unreadable(error.to_string())
}
