//! Describes a slow disk and corrupt segments, and discards lost records.

pub mod free_space;
pub(crate) mod freed_space;
pub mod growth;
pub(crate) mod logs;
mod losses;
pub mod scrub;
pub mod sealed_segments;
pub mod watchdog;

pub(crate) use losses::discard_partitions;

use self::logs::all_logs;
use super::monitoring::health::name_for;
use super::security::access::{Permit, Topic, op};
use super::{NodeContext, RequestContext};
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_broker_node::cluster::control::{ControlError, CorruptReplica, SlowDisk};
use laminarmq_broker_node::limits::DISK_REPORT_WAIT_MAX;
use laminarmq_control::health::{Finding, disks};
use laminarmq_metadata::Image;
use laminarmq_metadata::cluster::DiskState;
use laminarmq_replica::{Damage, DiscardError, GroupId};
use laminarmq_shard::Input;
use laminarmq_types::ShardError;
use laminarmq_types::topic_names::is_internal;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout, timeout_at};

pub(crate) async fn findings(context: RequestContext<'_>, image: &Image) -> Vec<Finding> {
    let node = context.node;
    let id = node.node_id;
    let mut found = disks::corrupt(id, &corrupt_replicas(context, image).await);
    found.extend(disks::lost(id, &losses::report(context, image)));
    found.extend(slow_disk(node).map(|disk| disks::slow(id, disk)));
    found.extend(growth::forecast(context));
    let space = Arc::clone(&node.disk.space);
    let inodes = blocking(move || space.lacks_inodes());
    if matches!(timeout(DISK_REPORT_WAIT_MAX, inodes).await, Ok(Some(true))) {
        found.push(disks::without_inodes(id));
    }
    found
}

async fn corrupt_replicas(context: RequestContext<'_>, image: &Image) -> Vec<CorruptReplica> {
    let node = context.node;
    let deadline = Instant::now() + DISK_REPORT_WAIT_MAX;
    let mut corrupt = Vec::new();
    for (topic, partition, group) in all_logs(image) {
        let status = node.router.route(group).map(|it| it.watch.status());
        let Some(status) = status.filter(|it| it.corrupt_segments > 0) else {
            continue;
        };
        let mut replica = CorruptReplica {
            topic: name_for(context, image, topic).to_owned(),
            partition: partition.cast_signed(),
            is_internal: is_internal(topic),
            segments: status.corrupt_segments,
            ..CorruptReplica::default()
        };
        if let Ok(Ok(described)) = timeout_at(deadline, node.describe_replica(group)).await {
            // It may have been repaired meanwhile.
            let Some(it) = described.damage else { continue };
            let lost = it.lost.iter().map(|it| it.start.get()..it.end.get());
            replica.lost = lost.collect();
            replica.fingerprint = fingerprint(&it);
            replica.is_leader = described.is_leader;
            replica.has_no_copy = it.has_no_copy;
            replica.is_stalled = it.is_stalled;
            replica.undecided_transactions = it.undecided_transactions;
        }
        corrupt.push(replica);
    }
    corrupt
}

fn slow_disk(node: &NodeContext) -> Option<SlowDisk> {
    let state = node.router.disk.state();
    let hang = node.router.disk.hang();
    (state != DiskState::Working).then(|| SlowDisk {
        is_hung: state == DiskState::Hung,
        operation: hang.operation,
        seconds: hang.duration.as_secs(),
    })
}

/// Stands for the lost ranges, of which there may be more than a request can hold. Only this process compares it.
fn fingerprint(damage: &Damage) -> u64 {
    let mut hasher = DefaultHasher::new();
    damage.lost.hash(&mut hasher);
    hasher.finish()
}

/// Starts to discard the lost records of one segment, if the lost ranges are still those of `listed`, their fingerprint.
pub(crate) async fn discard(
    context: RequestContext<'_>,
    permit: Permit<op::DeleteRecords, Topic<&str>>,
    partition: i32,
    listed: u64,
) -> Result<(), ControlError> {
    let node = context.node;
    let image = context.node.image();
    let topic = permit.name();
    if is_internal(topic) {
        return Err(ControlError::refused(DiscardError::NotRecords));
    }
    let found = image.partition(topic, partition);
    let found = found.ok_or_else(|| ControlError::refused("there is no such partition"))?;
    let described = node.describe_replica(found.group).await;
    let Some(damage) = described.map_err(ControlError::unavailable)?.damage else {
        return Ok(());
    };
    if fingerprint(&damage) != listed {
        return Err(ControlError::unavailable(DiscardError::Changed));
    }
    match discard_lost(node, found.group, &damage).await {
        Ok(()) => {
            tracing::debug!(caller = %context.caller, topic, partition, lost = ?damage.lost, "asked to discard lost records");
            Ok(())
        }
        Err(
            error @ ShardError::Discard(DiscardError::NotRecords | DiscardError::CannotAbort(_)),
        ) => Err(ControlError::refused(error)),
        // All other reasons can end with an election or a repair.
        Err(error) => Err(ControlError::unavailable(error)),
    }
}

async fn discard_lost(
    node: &NodeContext,
    group: GroupId,
    damage: &Damage,
) -> Result<(), ShardError> {
    let shard = node
        .router
        .shard_of(group)
        .ok_or_else(|| node.elsewhere())?;
    let (reply, result) = oneshot::channel();
    let input = Input::DiscardLost {
        group,
        listed: damage.lost.clone(),
        reply,
    };
    node.router.send(shard, input).await?;
    result.await.unwrap_or(Err(ShardError::Closing))
}
