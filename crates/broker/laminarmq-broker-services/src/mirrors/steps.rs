//! Describes and appends to the mirrored partitions that this node leads.

use super::checks::find;
use crate::RequestContext;
use crate::partitions::{PartitionService, limits_of_size};
use crate::security::access::{Cluster, Permit, op};
use bytes::Bytes;
use futures_util::future::join_all;
use laminarmq_broker_node::base::routing::AppendReply;
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_control::messages::ControlError;
use laminarmq_control::mirrors::{AWAITS_TIER, ITEMS_MAX, Mark, PartitionId, PartitionState, Step};
use laminarmq_metadata::{Image, Topic};
use laminarmq_replica::import::{
    Import, ImportPosition, ImportStep, InvalidStep, MirrorMark, MirrorStep,
};
use laminarmq_replica::{Offset, Term, TrimTo};
use laminarmq_shard::{Ack, Input};
use laminarmq_types::ShardError;
use laminarmq_types::limits::BATCH_BYTES_MAX;
use laminarmq_types::queues::ids;
use std::time::Duration;
use tokio::time::timeout;

/// A partition without a quorum delays the others of its request by this much.
const PARTITION_WAIT_MAX: Duration = Duration::from_secs(5);

/// One result for each partition of a request.
type Results<T> = Result<Vec<Result<T, ControlError>>, ControlError>;

pub(super) async fn describe(
    context: RequestContext<'_>,
    _: Permit<op::Alter, Cluster>,
    partitions: &[PartitionId],
) -> Results<PartitionState> {
    check_count(partitions.len())?;
    let image = context.node.image();
    let service = PartitionService::new(context, &image);
    Ok(join_all(Vec::from_iter(
        partitions.iter().map(|id| describe_one(service, *id)),
    ))
    .await)
}

async fn describe_one(
    service: PartitionService<'_>,
    id: PartitionId,
) -> Result<PartitionState, ControlError> {
    let topic = find(service.image, id.topic_id)?;
    in_time(async {
        let group = service.group(&topic.topic.name, id.number)?;
        let described = service.context.describe_replica(group).await?;
        let state = described.mirror.ok_or(ShardError::NotLeader)?;
        let status = service.route(group)?.watch.status();
        Ok(PartitionState {
            term: state.at.term.get(),
            start: status.start_offset.get().cast_signed(),
            awaits_tier: status.may_regain_records(),
            end: state.at.end.get().cast_signed(),
            mark: state.mark.map(|mark| Mark {
                generation: mark.generation,
                is_finished: mark.is_finished,
                until: mark.until.get().cast_signed(),
                bookmark: mark.bookmark.to_string(),
            }),
            is_committed: state.is_committed,
            loss_end: state.loss_end.get().cast_signed(),
        })
    })
    .await
}

pub(super) async fn append(
    context: RequestContext<'_>,
    _: Permit<op::Alter, Cluster>,
    steps: Vec<Step>,
    attachment: &[u8],
) -> Results<()> {
    check_count(steps.len())?;
    let bytes = steps
        .iter()
        .try_fold(0_usize, |sum, step| sum.checked_add(step.bytes));
    if bytes != Some(attachment.len()) {
        return Err(ControlError::refused(
            "the sizes in the request are not those of its batches",
        ));
    }
    let mut data = Bytes::copy_from_slice(attachment);
    let image = context.node.image();
    let now_ms = context.node.time.for_queues().wall_ms;
    let validating = blocking(move || {
        let mut validated = Vec::new();
        for step in steps {
            let ids_ms = takes_ids(&image, &step).then_some(now_ms);
            validated.push((validate(&step, &data.split_to(step.bytes), ids_ms), step));
        }
        validated
    });
    let validated = validating
        .await
        .ok_or_else(|| ControlError::unavailable(ShardError::Closing))?;
    let image = context.node.image();
    let service = PartitionService::new(context, &image);
    let appends = validated
        .into_iter()
        .map(|(import, step)| append_one(service, import, step));
    Ok(join_all(Vec::from_iter(appends)).await)
}

/// Whether the ids in the headers of the records count. Dead letters keep those headers, but take no ids.
fn takes_ids(image: &Image, step: &Step) -> bool {
    let topic = find(image, step.partition.topic_id);
    step.follows_ids && topic.is_ok_and(|topic| topic.settings.queue.sends_dead_letters())
}

/// The configs of the topic do not apply: the source has accepted these batches, possibly under earlier ones.
///
/// `ids_ms` is the time at which the ids of the records count as stored, or `None` if they do not count. Such
/// records also move their schedules.
fn validate(step: &Step, data: &Bytes, ids_ms: Option<i64>) -> Result<Import, InvalidStep> {
    let offset = |number: i64| {
        u64::try_from(number)
            .map(Offset)
            .map_err(|_| InvalidStep::Offsets)
    };
    let at = ImportPosition {
        term: Term(step.term),
        end: offset(step.end)?,
    };
    let mark = MirrorMark {
        generation: step.mark.generation,
        is_finished: step.mark.is_finished,
        until: offset(step.mark.until)?,
        bookmark: step.mark.bookmark.as_str().into(),
    };
    if offset(step.start)? > mark.until {
        return Err(InvalidStep::Offsets);
    }
    let limits = limits_of_size(BATCH_BYTES_MAX);
    let mut step = MirrorStep::new(at.end, mark, data, &limits)?;
    if let Some(now_ms) = ids_ms {
        step = step.with_ids(ids::in_batches(data, &limits, now_ms)?);
    }
    Ok(Import {
        at,
        step: ImportStep::Mirror(step),
    })
}

async fn append_one(
    service: PartitionService<'_>,
    import: Result<Import, InvalidStep>,
    step: Step,
) -> Result<(), ControlError> {
    let import = Box::new(import.map_err(ControlError::refused)?);
    let topic = find(service.image, step.partition.topic_id)?;
    let generation = topic
        .settings
        .mirror
        .as_ref()
        .map(|source| source.generation);
    // A partition that was added during the promotion is finished after it.
    if generation != Some(step.mark.generation)
        || !(topic.settings.is_mirror() || step.mark.is_finished)
    {
        return Err(ControlError::unavailable("the topic is not a mirror"));
    }
    if awaits_tier(service, &topic.topic, &step) {
        return Err(ControlError::unavailable(AWAITS_TIER));
    }
    in_time(async {
        let partition = topic
            .topic
            .partition(step.partition.number)
            .ok_or(ShardError::NoPartition)?;
        let ack = Ack::Quorum {
            min_in_sync: topic.settings.min_in_sync(partition.replication()),
        };
        let append = |group, reply| Input::Import(group, import, ack, AppendReply::from(reply));
        service
            .send(Ok(partition.group), append)
            .await
            .result()
            .await?;
        let start = Offset(step.start.unsigned_abs());
        if service.route(partition.group)?.watch.status().start_offset < start {
            let trim = |group, reply| Input::Trim {
                group,
                to: TrimTo::Offset(start),
                reply,
            };
            service
                .send(Ok(partition.group), trim)
                .await
                .result()
                .await?;
        }
        Ok(())
    })
    .await
}

/// A step that takes a log that has lost its records for new would trim its recovered tier to the start of the source. The steps
/// of a forced promotion have no records, and need no store.
fn awaits_tier(service: PartitionService<'_>, topic: &Topic, step: &Step) -> bool {
    let partition = topic.partition(step.partition.number);
    let route = partition.and_then(|partition| service.route(partition.group).ok());
    route
        .map(|route| route.watch.status())
        .is_some_and(|status| {
            status.may_regain_records()
                && (step.bytes > 0 || step.start.unsigned_abs() > status.start_offset.get())
        })
}

pub(super) async fn in_time<T>(
    work: impl Future<Output = Result<T, ShardError>>,
) -> Result<T, ControlError> {
    let result = timeout(PARTITION_WAIT_MAX, work).await;
    result
        .unwrap_or(Err(ShardError::Unconfirmed))
        .map_err(ControlError::unavailable)
}

pub(super) fn check_count(items: usize) -> Result<(), ControlError> {
    if items > ITEMS_MAX {
        Err(ControlError::refused(format_args!(
            "a request may have at most {ITEMS_MAX} partitions or transactions"
        )))
    } else {
        Ok(())
    }
}
