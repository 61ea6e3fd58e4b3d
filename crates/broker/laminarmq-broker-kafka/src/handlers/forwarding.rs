//! The requests that a node with a hung disk passes to another one. They need current metadata, and any node can serve them.
//!
//! Clients send them to a node of their choice, and many retry on the same one, so an error would not help.
//!
//! The receiver authorizes a request for the principal and the address of the client. It serves one from a node with logins only if
//! it applies the ACLs to that principal as the sender does.

use super::FrameMemory;
use super::{Answer, HeaderCheck, Peer, Response, check_header, lists, run};
use bytes::Bytes;
use laminarmq_broker_node::cluster::Forwarded;
use laminarmq_broker_node::cluster::peer::AnswerFuture;
use laminarmq_broker_services::{Caller, NodeContext, Origin, Principal, RequestContext};
use laminarmq_kafka::{AnyRequest, Reader, RequestHeader};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

/// Kafka's resource type of topics. The configs of a broker are changed on that broker.
const TOPIC: i8 = 2;

fn is_forwarded(request: &AnyRequest) -> bool {
    match request {
        AnyRequest::Metadata(_)
        | AnyRequest::FindCoordinator(_)
        | AnyRequest::CreateTopics(_)
        | AnyRequest::DeleteTopics(_)
        | AnyRequest::CreatePartitions(_)
        | AnyRequest::DescribeTopicPartitions(_)
        | AnyRequest::AlterPartitionReassignments(_)
        | AnyRequest::ListPartitionReassignments(_) => true,
        AnyRequest::InitProducerId(it) => it.transactional_id.is_none(),
        AnyRequest::DescribeConfigs(it) => it.resources.iter().all(|it| it.resource_type == TOPIC),
        AnyRequest::AlterConfigs(it) => it.resources.iter().all(|it| it.resource_type == TOPIC),
        AnyRequest::IncrementalAlterConfigs(it) => {
            it.resources.iter().all(|it| it.resource_type == TOPIC)
        }
        _ => false,
    }
}

/// Returns the response of another node. `None`: this node handles the request itself.
pub(crate) async fn forward(
    context: RequestContext<'_>,
    request: &AnyRequest,
    frame: Bytes,
) -> Option<Answer> {
    let cluster = &context.node.cluster;
    if !is_forwarded(request) || !cluster.slow_disks.is_own_hung() {
        return None;
    }
    let request = context.to_forward(frame)?;
    Some(vec![cluster.forward(&request).await?].into())
}

/// Returns the handler of the requests that other nodes forward. It returns `None` once the node has stopped.
pub fn responder(
    node: &Arc<NodeContext>,
) -> impl Fn(Forwarded) -> Option<AnswerFuture> + Send + Sync + use<> {
    // The context owns the connections, which own the handler.
    let node = Arc::downgrade(node);
    move |request| {
        let node = node.upgrade()?;
        Some(Box::pin(async move {
            respond(&node, request).await.unwrap_or_default()
        }))
    }
}

async fn respond(node: &NodeContext, forwarded: Forwarded) -> Option<Bytes> {
    let principal = node
        .principal_of(&forwarded)
        .filter(|it| *it != Principal::Broker)?;
    let accounts = node.budgets.open(None);
    let mut memory = FrameMemory::reserved(accounts.requests.charge(forwarded.frame.len()));
    let mut reader = Reader::new(forwarded.frame);
    let header = RequestHeader::decode(&mut reader).ok()?;
    let HeaderCheck::Served = check_header(&header, &reader) else {
        return None;
    };
    let request = lists::decode(node, &header, &mut reader, &mut memory, &accounts.responses);
    let request = request.await.ok().filter(is_forwarded)?;
    let mut listeners = node.clients.listeners.all().iter();
    let listener = listeners.find(|it| it.name == forwarded.listener)?;
    let origin = Origin::Listener {
        remote: forwarded.client,
        local: SocketAddr::from((Ipv4Addr::UNSPECIFIED, listener.port)),
    };
    let (peer, _open) = Peer::for_one_request(Caller { principal, origin }, accounts);
    match run(node, &peer, &header, request, memory).await {
        Response::Ready(Ok(Answer { frame: pieces, .. })) => Some(pieces.concat().into()),
        _ => None,
    }
}
