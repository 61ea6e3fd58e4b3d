//! Takes a request of the HTTP API to the node that can serve it.

use super::peer::{CallError, RequestKind};
use super::{Cluster, Forwarded, Rpc};
use crate::limits::TICK;
use crate::limits::api::RESPONSE_WAIT_MAX;
use bytes::{Buf, Bytes};
use laminarmq_core::features::Feature;
use laminarmq_core::ids::NodeId;
use std::pin::pin;
use std::time::Duration;
use tokio::time::timeout;

/// Why a relayed request has no response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RelayError {
    /// The request has had no effect, and may succeed later.
    NotServed,
    /// It is unknown whether the request has taken effect.
    Unconfirmed,
    /// The node runs a version without this request.
    Outdated,
    /// The request or its response does not fit into a call between nodes.
    TooLarge,
    Invalid(String),
}

impl RelayError {
    /// What the node that has relayed the request gets. An empty response says that it has had no effect; the other one is invalid.
    pub fn as_response(&self) -> Bytes {
        match self {
            Self::Unconfirmed => Bytes::from_static(&[0]),
            _ => Bytes::new(),
        }
    }
}

impl Cluster {
    /// Returns the response with its length. Stops waiting once the node is unreachable.
    pub async fn relay(
        &self,
        node: NodeId,
        request: &Forwarded,
        wait: Duration,
    ) -> Result<Bytes, RelayError> {
        let bytes = request.encode().ok_or(RelayError::NotServed)?;
        let (next, rpc, bytes) = match self.detours.via(node) {
            Some(via) => (
                via,
                Rpc::Detour,
                [&node.get().to_le_bytes(), &bytes[..]].concat().into(),
            ),
            None => (node, Rpc::Relay, bytes),
        };
        self.relay_directly(next, rpc, bytes, wait).await
    }

    /// Serves an [`Rpc::Detour`]. It takes only the direct link, so that no request goes round in a circle.
    pub(super) async fn pass_on(&self, mut request: Bytes) -> Bytes {
        let Some(target) = request.try_get_i32_le().ok().and_then(NodeId::new) else {
            return Bytes::new();
        };
        match self
            .relay_directly(target, Rpc::Relay, request, RESPONSE_WAIT_MAX)
            .await
        {
            Ok(response) => response,
            // The response of the target may be too large after the request has had its effect.
            Err(RelayError::TooLarge) => RelayError::Unconfirmed.as_response(),
            Err(error) => error.as_response(),
        }
    }

    async fn relay_directly(
        &self,
        node: NodeId,
        rpc: Rpc,
        bytes: Bytes,
        wait: Duration,
    ) -> Result<Bytes, RelayError> {
        let is_unreachable = || self.liveness.unreachable_nodes().contains(&node);
        if self.peers.feature_level(node).is_none() || is_unreachable() {
            return Err(RelayError::NotServed);
        }
        if !self.supports(node, Feature::Relay) {
            return Err(RelayError::Outdated);
        }
        let mut call = pin!(
            self.peers
                .forward(node, RequestKind(rpc as u8), bytes, wait)
        );
        loop {
            return match timeout(TICK, &mut call).await {
                Ok(Ok(response)) if response.is_empty() => Err(RelayError::NotServed),
                Ok(Ok(response)) => Ok(response),
                Ok(Err(CallError::TooLarge)) => Err(RelayError::TooLarge),
                Ok(Err(CallError::UnknownNode | CallError::NotConnected | CallError::Busy)) => {
                    Err(RelayError::NotServed)
                }
                Err(_) if !is_unreachable() => continue,
                Ok(Err(CallError::Lost | CallError::TimedOut)) | Err(_) => {
                    Err(RelayError::Unconfirmed)
                }
            };
        }
    }
}
