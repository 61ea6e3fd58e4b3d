//! Passes requests of clients to another node while the disk of this one hangs, because it then cannot apply metadata.

use super::peer::RequestKind;
use super::{Cluster, Forwarded, Rpc};
use crate::limits::{FORWARD_WAIT_MAX, TICK};
use bytes::Bytes;
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use std::pin::pin;
use tokio::time::timeout;

impl Cluster {
    /// Returns the response of a node with a working disk. `None`: there is no such node, or it has not responded.
    pub async fn forward(&self, request: &Forwarded) -> Option<Bytes> {
        // The leader of the metadata comes first, so that a client sees its own changes.
        let leader = self.leaders.node(METADATA_GROUP);
        let mut nodes = leader.into_iter().chain(self.others());
        let node = nodes.find(|node| self.can_serve(*node))?;
        let kind = RequestKind(Rpc::Forward as u8);
        let bytes = request.encode()?;
        let mut call = pin!(self.peers.call(node, kind, bytes, FORWARD_WAIT_MAX));
        loop {
            match timeout(TICK, &mut call).await {
                Ok(response) => return response.ok().filter(|it| !it.is_empty()),
                Err(_) if self.can_serve(node) => {}
                Err(_) => return None,
            }
        }
    }

    fn can_serve(&self, node: NodeId) -> bool {
        node != self.me
            && self.peers.is_connected(node)
            && !self.slow_disks.is_hung(node)
            && !self.liveness.unreachable_nodes().contains(&node)
    }
}
