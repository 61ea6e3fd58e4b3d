//! The internal client: sends a request of Kafka's protocol to this node or another, on behalf of a caller.

mod forwarded;
mod leaders;
pub mod produce;
mod versions;

pub(crate) use leaders::missing_response;
pub use versions::InternalRequest;

use super::RequestContext;
use bytes::Bytes;
use laminarmq_broker_node::cluster::RelayError;
use laminarmq_broker_node::limits::api::RESPONSE_WAIT_MAX;
use laminarmq_kafka::{decode_response, encode_request};
use laminarmq_types::ids::NodeId;
use tokio::time::timeout;

/// The length before a frame.
const PREFIX: usize = size_of::<u32>();

impl RequestContext<'_> {
    /// Takes a frame with its length, and returns the response without.
    pub async fn exchange(self, node: i32, frame: Bytes) -> Result<Bytes, RelayError> {
        let own = self.node;
        let frame = frame.slice(PREFIX..);
        let response = match NodeId::new(node) {
            _ if node == own.node_id => timeout(
                RESPONSE_WAIT_MAX,
                own.handlers
                    .serve(own, self.caller.clone(), self.accounts.cloned(), frame),
            )
            .await
            .map_err(|_| RelayError::Unconfirmed)?,
            // Boxed, so that a local request stays small.
            Some(node) => {
                Box::pin(own.cluster.relay(
                    node,
                    &self.to_forward(frame).ok_or(RelayError::NotServed)?,
                    RESPONSE_WAIT_MAX,
                ))
                .await
            }
            None => Err(RelayError::NotServed),
        }?;
        Ok(response.slice(PREFIX.min(response.len())..))
    }

    /// The same with another node, as a future that may outlive the request.
    pub(super) fn exchange_detached(
        self,
        other: i32,
        frame: &Bytes,
    ) -> impl Future<Output = Result<Bytes, RelayError>> + Send + use<> {
        let cluster = self.node.cluster.clone();
        let addressed = NodeId::new(other).zip(self.to_forward(frame.slice(PREFIX..)));
        async move {
            let (other, request) = addressed.ok_or(RelayError::NotServed)?;
            let response = cluster.relay(other, &request, RESPONSE_WAIT_MAX).await?;
            Ok(response.slice(PREFIX.min(response.len())..))
        }
    }

    /// Makes one attempt at a node.
    pub async fn send<R: InternalRequest>(
        self,
        node: i32,
        request: &R,
    ) -> Result<R::Response, RelayError> {
        let frame = encode_request(R::VERSION, 0, Some(self.client_id), request)
            .map_err(|it| RelayError::Invalid(it.to_string()))?;
        let response = self.exchange(node, frame.concat().into()).await?;
        Ok(decode_response::<R>(response, R::VERSION)
            .map_err(|_| RelayError::Unconfirmed)?
            .1)
    }
}
