//! Requests that leaders transfer partitions to other nodes.
//!
//! A request has no result of its own: the leader ignores it unless the other node can take over at once, and a transfer is visible
//! as a new leader.

use super::{Cluster, Rpc};
use crate::base::routing::Router;
use crate::limits::LEADER_TRANSFERS_MAX;
use bytes::{Buf, BufMut, Bytes};
use laminarmq_replica::GroupId;
use laminarmq_shard::Input;
use laminarmq_types::ids::NodeId;

/// A partition, and the node that should lead it.
pub type Transfer = (GroupId, NodeId);

const TRANSFER_BYTES: usize = 8 + 4;

impl Cluster {
    /// Sends at most [`LEADER_TRANSFERS_MAX`] transfers to the node that leads their partitions.
    pub async fn request_transfers(&self, router: &Router, leader: NodeId, transfers: &[Transfer]) {
        assert!(transfers.len() <= LEADER_TRANSFERS_MAX);
        if leader == self.me {
            start(router, transfers).await;
        } else if let Err(error) = self
            .call(leader, Rpc::TransferLeaders, encode(transfers))
            .await
        {
            tracing::debug!(%error, "cannot request a leadership transfer");
        }
    }
}

/// Handles [`Rpc::TransferLeaders`].
pub(super) async fn receive(router: &Router, request: &[u8]) {
    start(router, &decode(request).unwrap_or_default()).await;
}

async fn start(router: &Router, transfers: &[Transfer]) {
    for &(group, to) in transfers {
        if let Some(route) = router.route(group) {
            // A shard that has stopped leads no partitions.
            let _ = router
                .send(route.shard, Input::TransferLeader { group, to })
                .await;
        }
    }
}

fn encode(transfers: &[Transfer]) -> Bytes {
    let mut bytes = Vec::with_capacity(transfers.len() * TRANSFER_BYTES);
    for (group, node) in transfers {
        bytes.put_u64_le(group.0);
        bytes.put_i32_le(node.get());
    }
    bytes.into()
}

/// `None`: invalid input.
fn decode(bytes: &[u8]) -> Option<Vec<Transfer>> {
    let (items, rest) = bytes.as_chunks::<TRANSFER_BYTES>();
    if !rest.is_empty() || items.len() > LEADER_TRANSFERS_MAX {
        return None;
    }
    let transfer =
        |mut item: &[u8]| Some((GroupId(item.get_u64_le()), NodeId::new(item.get_i32_le())?));
    items.iter().map(|item| transfer(item)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_requests_are_decoded() {
        let transfer = (GroupId(9), NodeId::new(3).unwrap());
        let bytes = encode(&[transfer]);
        assert_eq!(bytes[..], [9, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0]);
        assert_eq!(decode(&bytes), Some(vec![transfer]));
        let too_many = encode(&[transfer; LEADER_TRANSFERS_MAX + 1]);
        for invalid in [&bytes[1..], &[0; TRANSFER_BYTES], &too_many] {
            assert_eq!(decode(invalid), None);
        }
    }
}
