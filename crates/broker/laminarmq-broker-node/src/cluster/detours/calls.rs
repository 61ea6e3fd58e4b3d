//! Sends a request through a third node, and passes on those of others.
//!
//! ```text
//! Detour    i32 node, u8 kind, the request
//!           response  empty if the request has had no effect; 0 if that is unknown; otherwise 1, and the response of the node
//! ```

use crate::cluster::peer::{CallError, RequestKind};
use crate::cluster::rpc::RpcError;
use crate::cluster::{Cluster, Rpc};
use crate::limits::api::RESPONSE_WAIT_MAX;
use bytes::{Buf, Bytes};
use laminarmq_types::ids::NodeId;
use std::time::Duration;

const UNKNOWN: u8 = 0;
const SERVED: u8 = 1;

/// The requests whose handlers do not ask which node has sent them.
const PASSED_ON: [Rpc; 6] = [
    Rpc::RelayPart,
    Rpc::Relay,
    Rpc::AskCoordinator,
    Rpc::Mark,
    Rpc::Reconcile,
    Rpc::BrokenLink,
];

impl Cluster {
    /// Sends a request for the leader of a partition to its node, through a third one if the link is broken.
    pub(in crate::cluster) async fn call_leader(
        &self,
        node: NodeId,
        rpc: Rpc,
        request: Bytes,
        wait: Duration,
    ) -> Result<Bytes, CallError> {
        let Some(via) = self.detours.via(node).filter(|_| PASSED_ON.contains(&rpc)) else {
            return self
                .peers
                .forward(node, RequestKind(rpc as u8), request, wait)
                .await;
        };
        let request = [&node.get().to_le_bytes()[..], &[rpc as u8], &request].concat();
        let kind = RequestKind(Rpc::Detour as u8);
        let mut response = self.peers.forward(via, kind, request.into(), wait).await?;
        match response.try_get_u8() {
            Ok(SERVED) => Ok(response),
            Ok(_) => Err(CallError::Lost),
            Err(_) => Err(CallError::NotConnected),
        }
    }

    /// Serves an [`Rpc::Detour`]. It takes only the direct link, so that no request goes round in a circle.
    pub(super) async fn pass_on(&self, mut request: Bytes) -> Bytes {
        let node = request.try_get_i32_le().ok().and_then(NodeId::new);
        let node = node.filter(|node| !self.liveness.unreachable_nodes().contains(node));
        let rpc = request.try_get_u8().ok().and_then(Rpc::from_number);
        let Some((node, rpc)) = node.zip(rpc.filter(|rpc| PASSED_ON.contains(rpc))) else {
            return Bytes::new();
        };
        if rpc == Rpc::BrokenLink && !self.peers.is_connected(node) {
            return Bytes::new();
        }
        let passing = self
            .peers
            .forward(node, RequestKind(rpc as u8), request, RESPONSE_WAIT_MAX);
        match passing.await.map_err(|error| RpcError { node, error }) {
            Ok(response) => [&[SERVED], &response[..]].concat().into(),
            // It may be the response that is too large.
            Err(error) if error.had_no_effect() && error.error != CallError::TooLarge => {
                Bytes::new()
            }
            Err(_) => Bytes::from_static(&[UNKNOWN]),
        }
    }
}
