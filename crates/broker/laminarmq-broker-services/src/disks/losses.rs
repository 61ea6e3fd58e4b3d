//! Lists the partitions that have lost records on this node, which no other replica can restore, and lets an operator discard those.

use crate::monitoring::health::name_for;
use crate::security::access::{Cluster, Permit, op};
use crate::{NodeContext, RequestContext, backup, reconciliation};
use laminarmq_broker_engine::controller::DiscardLostError;
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_control::messages::{ControlError, Loss, LostPartitions};
use laminarmq_coordinator::groups::{EndOffsets, OffsetKey};
use laminarmq_metadata::{Image, Topic};
use laminarmq_replica::{GroupId, PointRef};
use laminarmq_types::ShardError;
use laminarmq_types::topic_names::{METADATA_TOPIC, is_internal};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The topics of users come first.
pub(super) fn report(context: RequestContext<'_>, image: &Image) -> Vec<LostPartitions> {
    let node = context.node;
    // The request to discard them needs the names.
    let may_discard = context.may_in(image, op::Alter, Cluster).is_some();
    let leaders = &node.cluster.leaders;
    let suspects = node.disk.majority_losses.groups().clone();
    let mut found = BTreeMap::<(bool, &str, Loss, Option<u64>), Vec<u32>>::new();
    for (topic, number, group) in super::logs::all_logs(image) {
        let offline = leaders.offline.lost(group).map(|lost| lost.loss);
        let of_files = offline.or(suspects.contains(&group).then_some(Loss::Majority));
        let of_tier = reported_drop(node, group)
            .map(|point| (Loss::Tier, point.number_in(image.backup().history)));
        for (loss, point) in of_files.map(|loss| (loss, None)).into_iter().chain(of_tier) {
            let key = (is_internal(topic), topic, loss, point);
            found.entry(key).or_default().push(number);
        }
    }
    let describe = |((_, topic, loss, point), partitions): ((_, &str, _, _), _)| LostPartitions {
        topic: if may_discard {
            topic
        } else {
            name_for(context, image, topic)
        }
        .to_owned(),
        partitions,
        loss,
        point,
    };
    found.into_iter().map(describe).collect()
}

/// Only the leader reports it, because only that can end the report.
fn reported_drop(node: &NodeContext, group: GroupId) -> Option<PointRef> {
    let status = node.router.route(group)?.watch.status();
    status.tier_dropped_from.filter(|_| status.leads)
}

/// Partitions that are not lost stay as they are, so the request can be repeated.
pub(crate) async fn discard_partitions(
    context: RequestContext<'_>,
    _: Permit<op::Alter, Cluster>,
    topic: String,
    partitions: BTreeSet<u32>,
    loss: Option<Loss>,
) -> Result<(), ControlError> {
    let image = context.node.image();
    let logs = super::logs::all_logs(&image).into_iter();
    let chosen = logs.filter(|(name, number, _)| *name == topic && partitions.contains(number));
    let groups = BTreeSet::from_iter(chosen.map(|(_, _, group)| group));
    if loss == Some(Loss::Tier) {
        return accept_drops(context.node, &groups).await;
    }
    let losses = Arc::clone(&context.node.disk.majority_losses);
    losses.groups().retain(|group| !groups.contains(group));
    blocking(move || losses.save()).await;
    // The metadata is never offline.
    if topic == METADATA_TOPIC {
        return Ok(());
    }
    if let Some(queue) = image
        .topic(&topic)
        .filter(|found| found.settings.queue.has_jobs())
    {
        lower_groups_of_queue(context.node, &queue.topic, &partitions).await?;
    }
    let result = context.node.controller.discard_lost(topic, partitions);
    result.await.map_err(|error| match error {
        DiscardLostError::Shard(_) => ControlError::unavailable(error),
        DiscardLostError::UnknownTopic | DiscardLostError::Save(_) | DiscardLostError::Open(_) => {
            ControlError::refused(error)
        }
    })
}

/// It fails if this node has ceased to lead one of the partitions.
async fn accept_drops(node: &NodeContext, groups: &BTreeSet<GroupId>) -> Result<(), ControlError> {
    let dropped_from = |group: &GroupId| {
        let status = node.router.route(*group)?.watch.status();
        Some((*group, status.tier_dropped_from?))
    };
    let drops = BTreeMap::from_iter(groups.iter().filter_map(dropped_from));
    if backup::agent(node)?.accept_drops(&drops).await {
        Ok(())
    } else {
        Err(ControlError::unavailable(ShardError::Unconfirmed))
    }
}

/// A queue skips no offsets, so its consumer groups must return to what is left before it takes new jobs.
async fn lower_groups_of_queue(
    node: &NodeContext,
    queue: &Topic,
    partitions: &BTreeSet<u32>,
) -> Result<(), ControlError> {
    let mut ends = EndOffsets::new();
    for partition in partitions.iter().map(|number| number.cast_signed()) {
        if let Some(placed) = queue.partition(partition)
            && let Some(lost) = node.cluster.leaders.offline.lost(placed.group)
        {
            let key = OffsetKey {
                topic: queue.id,
                partition,
            };
            ends.insert(key, lost.known_offset.get().cast_signed());
        }
    }
    if ends.is_empty() || reconciliation::lower_groups(node, ends).await {
        return Ok(());
    }
    Err(ControlError::refused(
        "the offsets of the groups that read this queue cannot be lowered, because a partition of `__consumer_offsets` is offline; \
         start its nodes, or discard its lost records first",
    ))
}
