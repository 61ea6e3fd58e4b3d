//! Collects the sizes of the replicas on all nodes, and the free space of their disks.

use super::room::Rooms;
use super::{Cluster, Rpc};
use crate::base::env::pause;
use crate::base::routing::Router;
use crate::limits::{
    BOOTSTRAP_REPLY_WAIT, FIRST_HEARTBEAT_WAIT_MAX, PARTITIONS_MAX, PEER_CALL_BYTES_MAX, TICK,
};
use bytes::{Buf, Bytes};
use laminarmq_replica::GroupId;
use std::collections::BTreeMap;
use tokio::task::JoinSet;
use tokio::time::timeout;

#[derive(Debug, Default)]
pub struct ReplicaSizes {
    /// Bytes by partition and node.
    pub replicas: BTreeMap<(GroupId, u32), u64>,
    /// By node, the bytes that it has left for batches.
    pub spare_bytes: BTreeMap<u32, u64>,
}

impl ReplicaSizes {
    /// The size of the replica of a partition on a node; 0 if it is unknown.
    pub fn of(&self, group: GroupId, node: u32) -> u64 {
        self.replicas.get(&(group, node)).copied().unwrap_or(0)
    }
}

/// In a response, it stands for the free space. No partition has this id.
const SPARE: GroupId = GroupId(u64::MAX);

const SIZE_BYTES: usize = 16;
const _: () = assert!((PARTITIONS_MAX + 1) * SIZE_BYTES <= PEER_CALL_BYTES_MAX);

/// Encodes the response to [`Rpc::Sizes`].
pub(super) fn answer(router: &Router, rooms: &Rooms) -> Bytes {
    router
        .status()
        .into_iter()
        .flat_map(|(group, it)| [group.0, it.log_bytes])
        .chain([SPARE.0, rooms.spare_bytes()])
        .flat_map(u64::to_le_bytes)
        .collect()
}

impl Cluster {
    /// Nodes that do not respond soon are left out. Each plan of moves begins here, so it waits for nodes that have just joined.
    pub async fn replica_sizes(&self, router: &Router) -> ReplicaSizes {
        let _ = timeout(FIRST_HEARTBEAT_WAIT_MAX, self.await_first_heartbeats()).await;
        let mut asking = JoinSet::new();
        let unreachable = self.liveness.unreachable_nodes();
        for node in self.others().filter(|it| !unreachable.contains(it)) {
            let cluster = self.clone();
            asking.spawn(async move {
                let response = timeout(
                    BOOTSTRAP_REPLY_WAIT,
                    cluster.call(node, Rpc::Sizes, Bytes::new()),
                )
                .await;
                Some((node, response.ok()?.ok()?))
            });
        }
        let mut sizes = ReplicaSizes::default();
        for (node, mut bytes) in asking
            .join_all()
            .await
            .into_iter()
            .flatten()
            .chain([(self.me, answer(router, &self.rooms))])
        {
            while bytes.len() >= SIZE_BYTES {
                match (GroupId(bytes.get_u64_le()), bytes.get_u64_le()) {
                    (SPARE, size) => sizes.spare_bytes.insert(node.number(), size),
                    (group, size) => sizes.replicas.insert((group, node.number()), size),
                };
            }
        }
        sizes
    }

    async fn await_first_heartbeats(&self) {
        while self.liveness.awaits_first_heartbeat() {
            pause(TICK).await;
        }
    }
}
