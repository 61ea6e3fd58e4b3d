//! Control requests that arrive on the port for nodes.

use super::{Caller, NodeContext, Origin, RequestContext, membership};
use crate::cluster::peer::AnswerFuture;
use bytes::Bytes;
use std::net::SocketAddr;
use std::sync::Arc;

/// Returns their handler. It returns `None` once the node has stopped.
pub(crate) fn responder(
    node: &Arc<NodeContext>,
) -> impl Fn(SocketAddr, Bytes) -> Option<AnswerFuture> + Send + Sync + use<> {
    // The context owns the connections, which own the handler.
    let node = Arc::downgrade(node);
    move |remote, request| {
        let node = node.upgrade()?;
        let caller = Caller::anonymous(Origin::NodePort { remote });
        Some(Box::pin(async move {
            membership::respond(RequestContext::new(&node, &caller), &request).await
        }))
    }
}
