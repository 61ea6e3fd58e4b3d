//! Lists the partitions that have lost records on this node, which no other replica can restore, and lets an operator discard those.

use crate::RequestContext;
use crate::security::access::{Cluster, Permit, op};
use laminarmq_broker_engine::controller::DiscardLostError;
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_control::messages::{ControlError, Loss, LostPartitions};
use laminarmq_core::features::Feature;
use laminarmq_core::metadata::Image;
use laminarmq_core::topics::is_internal;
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
    for topic in image.topics().map(|image| &image.topic) {
        for (number, placed) in (0..).zip(&topic.partitions) {
            let offline = leaders.offline.lost(placed.group).map(|lost| lost.loss);
            let is_suspect = suspects.contains(&placed.group);
            if let Some(loss) = offline.or(is_suspect.then_some(Loss::Majority)) {
                let key = (is_internal(&topic.name), &*topic.name, loss);
                found.entry(key).or_default().push(number);
            }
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
    let placed = |number: &u32| image.partition(&topic, number.cast_signed());
    let losses = Arc::clone(&context.node.disk.majority_losses);
    for partition in partitions.iter().filter_map(placed) {
        losses.groups().remove(&partition.group);
    }
    blocking(move || losses.save()).await;
    let result = context.node.controller.discard_lost(topic, partitions);
    result.await.map_err(|error| match error {
        DiscardLostError::Shard(_) => ControlError::unavailable(error),
        DiscardLostError::UnknownTopic | DiscardLostError::Save(_) | DiscardLostError::Open(_) => {
            ControlError::refused(error)
        }
    })
}
