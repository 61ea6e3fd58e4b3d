//! The start and end offsets of all partitions, for the lag of the groups that this node coordinates.
//!
//! A replica that is in sync knows the offsets of its partition. The leaders of the other partitions are asked periodically.
//! Their last response stays valid while a partition has no leader, because nothing is appended then.

use super::in_sync::is_in_sync;
use super::state::EndOffsets;
use crate::RequestContext;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::cluster::{Cluster, LogBound};
use laminarmq_broker_node::limits::END_OFFSETS_INTERVAL;
use laminarmq_replica::{GroupId, Offset};
use laminarmq_types::topic_names::GROUPS_TOPIC;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::MutexGuard;

impl EndOffsets {
    /// An offset of a partition, if it is known. Waits for nothing.
    pub fn of(
        &self,
        context: RequestContext<'_>,
        group: GroupId,
        bound: LogBound,
    ) -> Option<Offset> {
        let status = context.node.router.route(group).map(|it| it.watch.status());
        let own = status.as_ref().and_then(|status| bound.of(status));
        if own.is_some() && status.is_some_and(|it| it.leads) {
            return own;
        }
        // Both are lower bounds.
        own.max(self.lock().get(&(group, bound)).copied())
    }

    /// Runs until the broker stops.
    pub async fn follow(&self, context: RequestContext<'_>, cluster: &Cluster) {
        loop {
            cluster.wait_for_others().await;
            let wanted = wanted(context);
            for bound in [LogBound::Start, LogBound::End] {
                let offsets = cluster.offsets(bound, wanted.iter().copied()).await;
                let mut reported = self.lock();
                reported.retain(|(group, _), _| wanted.contains(group));
                reported.extend(
                    offsets
                        .into_iter()
                        .map(|(group, offset)| ((group, bound), offset)),
                );
            }
            pause(END_OFFSETS_INTERVAL).await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<(GroupId, LogBound), Offset>> {
        self.reported.lock().expect("no holder panics")
    }
}

/// The partitions whose leader must be asked: none, if this node cannot become a coordinator.
fn wanted(context: RequestContext<'_>) -> BTreeSet<GroupId> {
    let image = context.node.image();
    let may_coordinate = image.topic(GROUPS_TOPIC).is_some_and(|topic| {
        let mut partitions = topic.topic.partitions.iter();
        partitions.any(|partition| context.node.router.shard_of(partition.group).is_some())
    });
    if !may_coordinate {
        return BTreeSet::new();
    }
    let partitions = image.topics().flat_map(|it| &it.topic.partitions);
    let groups = partitions.map(|it| it.group);
    groups.filter(|it| !is_in_sync(context, *it)).collect()
}
