//! Serves single requests without a connection: those that the HTTP API of this node or of another makes for its clients.

use super::produce::{StartedPartition, permit_to_write};
use super::produce_single::Unusual;
use super::{
    Answer, FrameMemory, HeaderCheck, Peer, change_wait_of, check_header, finish, forwarding,
    produce_single, start,
};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use laminarmq_broker_node::base::budget::{Accounts, Reservation};
use laminarmq_broker_node::base::routing::Handover;
use laminarmq_broker_node::cluster::peer::AnswerFuture;
use laminarmq_broker_node::cluster::{Forwarded, RelayError, control};
use laminarmq_broker_node::limits::PRODUCE_WAIT_MAX;
use laminarmq_broker_node::net::Timer;
use laminarmq_broker_services::partitions::{PartitionService, ProduceError, Sent, Wait};
use laminarmq_broker_services::security::throttles::Meter;
use laminarmq_broker_services::{
    Caller, KafkaHandlers, NodeContext, RequestContext, respond_to_control,
};
use laminarmq_kafka::messages::produce::{
    PartitionProduceData, ProduceResponse, TopicProduceResponse,
};
use laminarmq_kafka::single_produce::SingleProduce;
use laminarmq_kafka::{AnyRequest, ApiKey, Reader, RequestHeader, Uuid};
use std::pin::pin;
use std::sync::Arc;
use tokio::time::timeout;

#[derive(Debug)]
pub struct Handlers;

impl KafkaHandlers for Handlers {
    #[inline(never)]
    fn serve<'a>(
        &self,
        node: &'a NodeContext,
        caller: Caller,
        accounts: Option<Accounts>,
        frame: Bytes,
    ) -> BoxFuture<'a, Result<Bytes, RelayError>> {
        Box::pin(async move {
            let accounts = accounts.unwrap_or_else(|| node.budgets.open(None));
            let (peer, _open) = Peer::for_one_request(caller, accounts);
            respond(node, &peer, frame).await
        })
    }

    #[inline(never)]
    fn serve_batch<'a>(
        &self,
        context: RequestContext<'a>,
        topic_id: Uuid,
        batch: &'a PartitionProduceData,
        timeout_ms: i32,
    ) -> BoxFuture<'a, Result<ProduceResponse, RelayError>> {
        Box::pin(append_batch(context, topic_id, batch, timeout_ms))
    }
}

async fn append_batch(
    context: RequestContext<'_>,
    topic_id: Uuid,
    batch: &PartitionProduceData,
    timeout_ms: i32,
) -> Result<ProduceResponse, RelayError> {
    let node = context.node;
    if *node.stopping.borrow() {
        return Err(RelayError::NotServed);
    }
    // The batch is checked as it would be on another node, which does not know the connection of the client.
    let context = RequestContext {
        is_replacement: context.is_replacement,
        ..RequestContext::new(node, context.caller)
            .with_client_id(Some(context.client_id))
            .with_request("Produce")
    };
    node.metrics.requests.received(ApiKey::Produce);
    let meter = Meter::default();
    meter.admit_request(context).await;
    let starting = pin!(start_batch(context, topic_id, batch));
    let mut started = meter.timed(context, ApiKey::Produce, starting).await;
    let wait = change_wait_of(timeout_ms, PRODUCE_WAIT_MAX);
    let result = timeout(wait, started.result()).await;
    let result = result.unwrap_or(Err(ProduceError::TimedOut));
    started.count(&node.metrics, &result);
    let response = started.answer(result);
    node.metrics
        .requests
        .code(ApiKey::Produce, response.error_code);
    let topic = TopicProduceResponse {
        name: String::new(),
        topic_id,
        partition_responses: vec![response],
    };
    Ok(ProduceResponse {
        responses: vec![topic],
        throttle_time_ms: meter.throttle_time_ms(node, ApiKey::Produce),
        ..ProduceResponse::default()
    })
}

async fn start_batch(
    context: RequestContext<'_>,
    topic_id: Uuid,
    batch: &PartitionProduceData,
) -> StartedPartition {
    let image = context.node.image();
    let name = image.topic_by_id(topic_id).map(|topic| &*topic.topic.name);
    let permit = permit_to_write(context, &image, name);
    let sent = Sent {
        schedules: None,
        // The buffer of a builder has spare capacity, which the tail cache would keep without counting it.
        records: Bytes::copy_from_slice(batch.records.as_deref().unwrap_or_default()),
        memory: None,
    };
    let service = PartitionService::new(context, &image);
    let terms = (Ok(Wait::InSync), context.node.env.now_ms());
    let mut handover = Handover::default();
    let (mut started, rest) =
        StartedPartition::start(service, permit, batch.index, sent, terms, &mut handover);
    started.complete(rest).await;
    handover.send_to_mailboxes(&context.node.router).await;
    started
}

async fn respond(node: &NodeContext, peer: &Peer, frame: Bytes) -> Result<Bytes, RelayError> {
    if *node.stopping.borrow() {
        return Err(RelayError::NotServed);
    }
    match SingleProduce::parse(&frame) {
        Some(request) => append(node, peer, &frame, request).await,
        // Boxed, because each append would otherwise copy the state of the largest handler.
        None => Box::pin(serve_other(node, peer, frame)).await,
    }
}

async fn append(
    node: &NodeContext,
    peer: &Peer,
    frame: &Bytes,
    request: SingleProduce<'_>,
) -> Result<Bytes, RelayError> {
    let context = RequestContext::new(node, &peer.caller).with_client_id(request.client_id);
    node.metrics.requests.received(ApiKey::Produce);
    peer.meter.admit_request(context).await;
    let batch = FrameMemory::unreserved(frame.len()).into_batch(frame.slice_ref(request.records));
    let mut run = produce_single::Run::default();
    run.add_metered(context, peer, request, batch).await;
    let started = &mut run.requests[0];
    let result = started.result(&mut Timer::default()).await;
    let mut out = Vec::new();
    if let Some(Unusual::Response(response)) = started.finish(result, node, peer, &mut out) {
        let put = started.put(&response, node, &mut out);
        put.map_err(|_| RelayError::Unconfirmed)?;
    }
    if out.is_empty() {
        return Err(RelayError::Unconfirmed);
    }
    Ok(out.into())
}

async fn serve_other(node: &NodeContext, peer: &Peer, frame: Bytes) -> Result<Bytes, RelayError> {
    if frame.starts_with(control::MAGIC) {
        return Ok(respond_to_control(RequestContext::new(node, &peer.caller), &frame).await);
    }
    let invalid = |error: laminarmq_kafka::DecodeError| RelayError::Invalid(error.to_string());
    let memory = FrameMemory::unreserved(frame.len());
    let mut reader = Reader::new(frame.clone());
    let header = RequestHeader::decode(&mut reader).map_err(invalid)?;
    let HeaderCheck::Served = check_header(&header, &reader) else {
        return Err(RelayError::Outdated);
    };
    let request = AnyRequest::decode(&header, &mut reader).map_err(invalid)?;
    let context =
        RequestContext::new(node, &peer.caller).with_client_id(header.client_id.as_deref());
    node.metrics.requests.received(header.api_key);
    peer.meter.admit_request(context).await;
    let started = match forwarding::forward(context, &request, frame).await {
        Some(answer) => answer.into(),
        None => start(node, peer, header, request, memory).await,
    };
    let answer = finish(node, peer, started, &mut Timer::default()).await;
    let Answer { frame, memory, .. } = answer.ok().flatten().ok_or(RelayError::Unconfirmed)?;
    Ok(Bytes::from_owner(Joined {
        bytes: frame.concat(),
        _memory: memory,
    }))
}

/// A response, which keeps its memory.
struct Joined {
    bytes: Vec<u8>,
    _memory: Option<Reservation>,
}

impl AsRef<[u8]> for Joined {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Returns the handler of the requests of other nodes. It returns `None` once the node has stopped.
pub fn responder(
    node: &Arc<NodeContext>,
) -> impl Fn(Forwarded) -> Option<AnswerFuture> + Send + Sync + use<> {
    // The context owns the connections, which own the handler.
    let node = Arc::downgrade(node);
    move |request| {
        let node = node.upgrade()?;
        let caller = node.relayed_caller(&request)?;
        Some(Box::pin(async move {
            match Handlers.serve(&node, caller, None, request.frame).await {
                Ok(response) => response,
                // An empty response would say that the request has had no effect. This one is invalid.
                Err(RelayError::Unconfirmed) => Bytes::from_static(&[0]),
                Err(_) => Bytes::new(),
            }
        }))
    }
}
