//! Lists the partitions whose only replica is on this node and has lost records, and lets an operator discard those.

use crate::security::access::{Cluster, Permit, op};
use crate::{NodeContext, RequestContext};
use laminarmq_broker_engine::controller::DiscardLostError;
use laminarmq_control::messages::{ControlError, Loss, LostPartitions};
use laminarmq_core::metadata::Image;
use laminarmq_core::topics::is_internal;
use std::collections::{BTreeMap, BTreeSet};

/// The topics of users come first.
pub(super) fn report(node: &NodeContext, image: &Image) -> Vec<LostPartitions> {
    let mut found = BTreeMap::<(bool, &str, Loss), Vec<u32>>::new();
    for topic in image.topics().map(|image| &image.topic) {
        for (number, placed) in (0..).zip(&topic.partitions) {
            if let Some(lost) = node.cluster.leaders.offline.lost(placed.group) {
                let key = (is_internal(&topic.name), &*topic.name, lost.loss);
                found.entry(key).or_default().push(number);
            }
        }
    }
    let describe = |((_, topic, loss), partitions): ((_, &str, _), _)| LostPartitions {
        topic: topic.to_owned(),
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
    let result = context.node.controller.discard_lost(topic, partitions);
    result.await.map_err(|error| match error {
        DiscardLostError::Shard(_) => ControlError::unavailable(error),
        DiscardLostError::UnknownTopic | DiscardLostError::Save(_) | DiscardLostError::Open(_) => {
            ControlError::refused(error)
        }
    })
}
