//! Fast path for Produce requests with a single batch, the most common case: like [`super::produce`],
//! without the nested lists of topics and partitions.

use super::produce::{Produced, StartedPartition, permit_to_write, wait_max};
use super::{Peer, Unanswerable, encode, leader_hints};
use laminarmq_broker_node::base::routing::{Handover, Router};
use laminarmq_broker_node::net::Timer;
use laminarmq_broker_services::partitions::{PartitionService, ProduceError, Sent, Wait};
use laminarmq_broker_services::{NodeContext, RequestContext};
use laminarmq_kafka::ApiKey;
use laminarmq_kafka::messages::ProduceResponse;
use laminarmq_kafka::messages::produce::TopicProduceResponse;
use laminarmq_kafka::single_produce::{ResponseTo, SingleProduce};
use laminarmq_metadata::Image;
use std::pin::pin;
use std::sync::Arc;

/// A request whose batch was handed to its partition.
#[derive(Debug)]
pub(crate) struct Started {
    to: ResponseTo,
    acks: i16,
    timeout_ms: i32,
    partition: StartedPartition,
}

/// What [`Started::finish`] leaves to its caller.
pub(crate) enum Unusual {
    /// It has an error, duplicates or a throttle time.
    Response(Box<ProduceResponse>),
    /// The client expects no response, so only the end of the connection can tell it.
    FailedSilently(Box<ProduceError>),
}

/// The metadata and the wall clock, as several requests see them.
struct View {
    image: Arc<Image>,
    now_ms: i64,
}

/// Requests that arrived together. They share one look at the metadata and the clock, and one input for each shard.
#[derive(Default)]
pub(crate) struct Run {
    /// It is taken again after each wait.
    view: Option<View>,
    has_waited: bool,
    /// It must be sent before any other request begins, and before the connection waits for anything.
    handover: Handover,
    /// A lone request may run its shard. Several go to the mailboxes, where they share a step and another core.
    pub(crate) is_pipelined: bool,
    pub(crate) requests: Vec<Started>,
}

impl Run {
    /// Starts a request; `batch` has its records. If it has work that may wait, returns that instead, with the earlier requests.
    /// The caller must then await the work, and add its result to them.
    #[inline]
    pub(crate) fn add<'a>(
        &'a mut self,
        context: RequestContext<'a>,
        request: SingleProduce<'_>,
        batch: Sent,
    ) -> Option<(
        impl Future<Output = Started> + use<'a>,
        &'a mut Vec<Started>,
    )> {
        let node = context.node;
        let context = context.with_request("Produce");
        if self.has_waited {
            self.view = None;
        }
        let View { image, now_ms } = &*self.view.get_or_insert_with(|| View {
            image: node.image(),
            now_ms: node.env.now_ms(),
        });
        let name = match request.to.topic_id() {
            Some(id) => image.topic_by_id(id).map(|it| &*it.topic.name),
            None => Some(request.topic_name),
        };
        let (partition, rest) = StartedPartition::start(
            PartitionService::new(context, image),
            permit_to_write(context, image, name),
            request.to.partition(),
            batch,
            (Wait::of(request.acks), *now_ms),
            &mut self.handover,
        );
        let mut started = Started {
            to: request.to,
            acks: request.acks,
            timeout_ms: request.timeout_ms,
            partition,
        };
        self.has_waited = rest.is_some();
        if rest.is_none() {
            self.requests.push(started);
            return None;
        }
        let completing = async move {
            started.partition.complete(rest).await;
            started
        };
        Some((completing, &mut self.requests))
    }

    /// Gives the batches to their shards.
    pub(crate) async fn send(&mut self, router: &Router) {
        self.view = None;
        if self.is_pipelined {
            self.handover.send_to_mailboxes(router).await;
        } else {
            self.handover.send(router).await;
        }
    }

    /// As [`Self::add`] with its wait and [`Self::send`], and charges the time to the quota of the client.
    pub(crate) async fn add_metered(
        &mut self,
        context: RequestContext<'_>,
        peer: &Peer,
        request: SingleProduce<'_>,
        batch: Sent,
    ) {
        let adding = pin!(async {
            if let Some((completing, requests)) = self.add(context, request, batch) {
                requests.push(completing.await);
            }
            self.send(&context.node.router).await;
        });
        peer.meter.timed(context, ApiKey::Produce, adding).await;
    }
}

impl Started {
    /// The result of the batch, if it is known.
    #[inline]
    pub(crate) fn try_result(&mut self) -> Option<Produced> {
        self.partition.try_result()
    }

    /// Waits for the result of the batch, at most for the client's timeout.
    pub(crate) async fn result(&mut self, timer: &mut Timer) -> Produced {
        let limit = wait_max(self.acks, self.timeout_ms);
        let result = timer.limit(limit, self.partition.result()).await;
        result.unwrap_or(Err(ProduceError::TimedOut))
    }

    /// Appends the usual response to `out`, unless the client expects none.
    #[inline]
    pub(crate) fn finish(
        &self,
        result: Produced,
        node: &NodeContext,
        peer: &Peer,
        out: &mut Vec<u8>,
    ) -> Option<Unusual> {
        self.partition.count(&node.metrics, &result);
        if self.acks == 0 {
            return result.err().map(|it| Unusual::FailedSilently(Box::new(it)));
        }
        let throttle_time_ms = peer.meter.throttle_time_ms(node, ApiKey::Produce);
        match result {
            Ok(appended) if appended.duplicates.is_empty() && throttle_time_ms == 0 => {
                self.to.put_appended(
                    out,
                    appended.base_offset.0.cast_signed(),
                    self.partition.append_time_ms(&appended),
                    appended.start_offset.0.cast_signed(),
                );
                None
            }
            other => Some(Unusual::Response(self.response(other, throttle_time_ms))),
        }
    }

    #[cold]
    fn response(&self, result: Produced, throttle_time_ms: i32) -> Box<ProduceResponse> {
        let topic = TopicProduceResponse {
            name: self.to.topic().to_owned(),
            topic_id: self.to.topic_id().unwrap_or_default(),
            partition_responses: vec![self.partition.answer(result)],
        };
        Box::new(ProduceResponse {
            responses: vec![topic],
            throttle_time_ms,
            ..ProduceResponse::default()
        })
    }

    /// Names the leader in a response that sends the client elsewhere. That may wait for an election.
    pub(crate) async fn add_leader_hint(
        &self,
        response: &mut ProduceResponse,
        node: &NodeContext,
        peer: &Peer,
    ) {
        let code = response.responses[0].partition_responses[0].error_code;
        if leader_hints::needs_hint(code)
            && self.to.header().api_version >= leader_hints::PRODUCE_FROM
        {
            let context = RequestContext::new(node, &peer.caller);
            leader_hints::add_to_produce(context, peer, response).await;
        }
    }

    /// Appends the response of an [`Unusual::Response`] to `out`.
    pub(crate) fn put(
        &self,
        response: &ProduceResponse,
        node: &NodeContext,
        out: &mut Vec<u8>,
    ) -> Result<(), Unanswerable> {
        let pieces = encode(node, &self.to.header(), response)?;
        for piece in &pieces {
            out.extend_from_slice(piece);
        }
        Ok(())
    }
}
