//! Collects what this node knows for a plan.

use crate::cluster::{Cluster, ReplicaSizes};
use laminarmq_core::balance::{ClusterView, Condition};
use laminarmq_core::metadata::Image;
use std::collections::BTreeMap;

pub(super) fn observe<'a>(
    cluster: &Cluster,
    image: &'a Image,
    replicas: &ReplicaSizes,
) -> ClusterView<'a> {
    let mut closed = cluster.leaders.offline.nodes(cluster.me);
    closed.extend(cluster.rooms.full(cluster.liveness.ticks()).iter());
    closed.extend(cluster.rooms.is_own_full().then_some(cluster.me));
    let mut conditions: BTreeMap<_, _> = closed
        .iter()
        .map(|it| (it.number(), Condition::Closed))
        .collect();
    conditions.extend(
        cluster
            .liveness
            .unreachable_nodes()
            .iter()
            .map(|it| (it.number(), Condition::Down)),
    );
    let mut sizes = BTreeMap::<_, u64>::new();
    for ((group, _), bytes) in replicas {
        let largest = sizes.entry(*group).or_default();
        *largest = *bytes.max(largest);
    }
    ClusterView {
        registry: image.registry(),
        topics: image.topics().map(|it| &*it.topic).collect(),
        conditions,
        sizes,
    }
}
