//! Control requests that arrive on the port for nodes.

use crate::security::tokens;
use crate::{Caller, NodeContext, Origin, RequestContext};
use laminarmq_broker_node::cluster::control;
use laminarmq_broker_node::cluster::peer::AnswerFuture;
use laminarmq_broker_node::cluster::trust::PortRequest;
use laminarmq_types::access::Principal;
use std::net::SocketAddr;
use std::sync::Arc;

/// Returns their handler. It returns `None` once the node has stopped.
pub fn responder(
    node: &Arc<NodeContext>,
) -> impl Fn(SocketAddr, PortRequest) -> Option<AnswerFuture> + Send + Sync + use<> {
    // The context owns the connections, which own the handler.
    let node = Arc::downgrade(node);
    move |remote, request| {
        let node = node.upgrade()?;
        let origin = Origin::NodePort { remote };
        Some(Box::pin(async move {
            match request {
                PortRequest::Control(principal, request) => {
                    let caller = Caller { principal, origin };
                    super::respond(RequestContext::new(&node, &caller), &request).await
                }
                PortRequest::Register(registration) => {
                    let principal = Principal::Candidate;
                    let caller = Caller { principal, origin };
                    let context = RequestContext::new(&node, &caller).with_request("RegisterKey");
                    control::frame(&[], &tokens::register(context, &registration).await)
                }
            }
        }))
    }
}
