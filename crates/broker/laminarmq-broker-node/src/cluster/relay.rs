//! Takes a request of the HTTP API to the node that can serve it.

use super::peer::CallError;
use super::relay_parts::{self, PART_BYTES_MAX};
use super::{Cluster, Forwarded, Rpc};
use crate::limits::TICK;
use bytes::Bytes;
use laminarmq_types::ids::NodeId;
use std::hash::{BuildHasher, RandomState};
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

impl Cluster {
    /// Returns the response with its length. Stops waiting once the node is down.
    pub async fn relay(
        &self,
        node: NodeId,
        request: &Forwarded,
        wait: Duration,
    ) -> Result<Bytes, RelayError> {
        let next = self.detours.via(node).unwrap_or(node);
        let is_unreachable = || self.liveness.unreachable_nodes().contains(&next);
        if !self.peers.is_connected(next) || is_unreachable() {
            return Err(RelayError::NotServed);
        }
        let bytes = request.encode().ok_or(RelayError::NotServed)?;
        if bytes.len() <= PART_BYTES_MAX {
            return self
                .relay_call(node, Rpc::Relay, bytes, wait, is_unreachable)
                .await;
        }
        let mut response = Bytes::new();
        for part in relay_parts::split(RandomState::new().hash_one(node), &bytes) {
            response = self
                .relay_call(node, Rpc::RelayPart, part, wait, is_unreachable)
                .await?;
        }
        Ok(response)
    }

    async fn relay_call(
        &self,
        node: NodeId,
        rpc: Rpc,
        bytes: Bytes,
        wait: Duration,
        is_unreachable: impl Fn() -> bool,
    ) -> Result<Bytes, RelayError> {
        let mut call = pin!(self.call_leader(node, rpc, bytes, wait));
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
