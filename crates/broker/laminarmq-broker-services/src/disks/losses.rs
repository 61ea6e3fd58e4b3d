//! Lists the partitions that have lost records on this node, which no other replica can restore, and lets an operator discard those.

use crate::security::access::{Cluster, Permit, op};
use crate::{NodeContext, RequestContext, reconciliation};
use laminarmq_broker_engine::controller::DiscardLostError;
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_control::messages::{ControlError, Loss, LostPartitions};
use laminarmq_core::features::Feature;
use laminarmq_core::groups::{EndOffsets, OffsetKey};
use laminarmq_core::metadata::{Image, Topic};
use laminarmq_core::topics::{METADATA_TOPIC, is_internal};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The topics of users come first.
pub(super) fn report(context: RequestContext<'_>, image: &Image) -> Vec<LostPartitions> {
    let node = context.node;
    // The request to discard them needs the names.
    let may_discard = context.may_in(image, op::Alter, Cluster).is_some();
    let leaders = &node.cluster.leaders;
    let suspects = node.disk.majority_losses.groups().clone();
    let mut found = BTreeMap::<(bool, &str, Loss), Vec<u32>>::new();
    for (topic, number, group) in super::logs::all_logs(image) {
        let offline = leaders.offline.lost(group).map(|lost| lost.loss);
        if let Some(loss) = offline.or(suspects.contains(&group).then_some(Loss::Majority)) {
            let key = (is_internal(topic), topic, loss);
            found.entry(key).or_default().push(number);
        }
    }
    let describe = |((_, topic, loss), partitions): ((_, &str, _), _)| LostPartitions {
        topic: if may_discard {
            topic
        } else {
            super::name_for(context, image, topic)
        }
        .to_owned(),
        partitions,
        loss,
    };
    found.into_iter().map(describe).collect()
}

/// Partitions that are not lost stay as they are, so the request can be repeated.
pub(crate) async fn discard_partitions(
    context: RequestContext<'_>,
    _: Permit<op::Alter, Cluster>,
    topic: String,
    partitions: BTreeSet<u32>,
) -> Result<(), ControlError> {
    let image = context.node.image();
    if !image.level().has(Feature::LostPartitions) {
        return Err(ControlError::refused(super::NOT_FINALIZED));
    }
    let losses = Arc::clone(&context.node.disk.majority_losses);
    for (name, number, group) in super::logs::all_logs(&image) {
        if name == topic && partitions.contains(&number) {
            losses.groups().remove(&group);
        }
    }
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
