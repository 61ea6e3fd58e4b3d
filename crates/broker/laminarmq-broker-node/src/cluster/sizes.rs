//! Collects the sizes of the replicas on all nodes.

use super::{Cluster, Rpc};
use crate::base::routing::Router;
use crate::limits::{BOOTSTRAP_REPLY_WAIT, PARTITIONS_MAX, PEER_CALL_BYTES_MAX};
use bytes::{Buf, Bytes};
use laminarmq_replica::GroupId;
use std::collections::BTreeMap;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Bytes by partition and node.
pub type ReplicaSizes = BTreeMap<(GroupId, u32), u64>;

const SIZE_BYTES: usize = 16;
const _: () = assert!(PARTITIONS_MAX * SIZE_BYTES <= PEER_CALL_BYTES_MAX);

/// Encodes the response to [`Rpc::Sizes`].
pub(super) fn answer(router: &Router) -> Bytes {
    router
        .status()
        .into_iter()
        .flat_map(|(group, it)| [group.0, it.log_bytes])
        .flat_map(u64::to_le_bytes)
        .collect()
}

impl Cluster {
    /// Nodes that do not respond soon are left out.
    pub async fn replica_sizes(&self, router: &Router) -> ReplicaSizes {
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
        let mut sizes = ReplicaSizes::new();
        for (node, mut bytes) in asking
            .join_all()
            .await
            .into_iter()
            .flatten()
            .chain([(self.me, answer(router))])
        {
            while bytes.len() >= SIZE_BYTES {
                sizes.insert(
                    (GroupId(bytes.get_u64_le()), node.number()),
                    bytes.get_u64_le(),
                );
            }
        }
        sizes
    }
}
