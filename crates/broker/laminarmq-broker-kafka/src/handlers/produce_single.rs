//! Fast path for Produce requests with a single batch, the most common case: like [`super::produce`],
//! without the nested lists of topics and partitions.

use super::produce::{StartedPartition, failed_silently, permit_to_write, wait_max};
use super::{FrameMemory, Peer, encode, leader_hints, unwritable};
use laminarmq_broker_node::base::routing::Handover;
use laminarmq_broker_node::net::Timer;
use laminarmq_broker_services::partitions::Wait;

use bytes::Bytes;
use laminarmq_broker_services::{NodeContext, RequestContext};
use laminarmq_kafka::ApiKey;
use laminarmq_kafka::messages::ProduceResponse;
use laminarmq_kafka::messages::produce::{PartitionProduceResponse, TopicProduceResponse};
use laminarmq_kafka::single_produce::{ResponseTo, SingleProduce};
use std::time::Duration;

/// A request whose batch was handed to its partition.
#[derive(Debug)]
pub(crate) struct Started {
    to: ResponseTo,
    wants_answer: bool,
    wait: Duration,
    partition: StartedPartition,
}

/// The result of a request with one batch.
#[derive(Debug)]
pub(crate) struct Finished {
    to: ResponseTo,
    response: PartitionProduceResponse,
}

/// The last request that has arrived may run its shard. The others go to the mailbox, where they share a step.
pub(crate) async fn start(
    context: RequestContext<'_>,
    request: SingleProduce,
    memory: FrameMemory,
    is_last: bool,
) -> Started {
    let SingleProduce {
        to,
        acks,
        timeout_ms,
        records,
    } = request;
    let context = context.with_request("Produce");
    let image = context.node.image();
    let batch = memory.into_batch(records);
    let wait = Wait::of(acks);
    let name = match to.topic_id() {
        Some(id) => image.topic_by_id(id).map(|it| &*it.topic.name),
        None => Some(to.topic()),
    };
    let permit = permit_to_write(context, &image, name);
    let mut handover = Handover::default();
    let here = is_last.then_some(&mut handover);
    let partition =
        StartedPartition::start(context, &image, permit, to.partition(), batch, wait, here).await;
    if is_last {
        // Boxed, so that the future of the other requests stays small.
        Box::pin(handover.send(&context.node.router)).await;
    }
    Started {
        wants_answer: acks != 0,
        wait: wait_max(acks, timeout_ms),
        partition,
        to,
    }
}

impl Started {
    /// Whether the result of the batch is known.
    pub(crate) fn is_ready(&self) -> bool {
        self.partition.is_ready()
    }

    /// Waits for the batch, at most for the client's timeout.
    pub(crate) async fn ready(&mut self, timer: &mut Timer) {
        let _ = timer.limit(self.wait, self.partition.ready()).await;
    }

    /// Returns the result, which is a timeout if the batch is not ready. Returns `None` if the client expects no response. An
    /// error closes the connection.
    pub(crate) fn finish(mut self, node: &NodeContext) -> Result<Option<Finished>, String> {
        let result = self.partition.take();
        self.partition.count(&node.metrics, &result);
        match result {
            Err(error) if !self.wants_answer => Err(failed_silently(&error)),
            result => Ok(self.wants_answer.then(|| Finished {
                response: self.partition.answer(result),
                to: self.to,
            })),
        }
    }
}

impl Finished {
    /// Appends the response to `out`. An error closes the connection.
    pub(crate) fn put_for(
        self,
        node: &NodeContext,
        peer: &Peer,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        let throttle_time_ms = peer.meter.throttle_time_ms(node, ApiKey::Produce);
        let Self { to, response } = &self;
        if response.error_code.is_none()
            && response.duplicate_jobs.is_empty()
            && throttle_time_ms == 0
        {
            to.put_appended(
                out,
                response.base_offset,
                response.log_append_time_ms,
                response.log_start_offset,
            );
            return Ok(());
        }
        let pieces = encode(node, &to.header(), &self.into_response(throttle_time_ms))
            .map_err(|error| unwritable(&error))?;
        for piece in &pieces {
            out.extend_from_slice(piece);
        }
        Ok(())
    }

    /// Whether the response must come from [`Self::with_leader_hint`].
    pub(crate) fn needs_leader_hint(&self) -> bool {
        leader_hints::needs_hint(self.response.error_code)
            && self.to.header().api_version >= leader_hints::PRODUCE_FROM
    }

    /// Returns the response. An error closes the connection.
    pub(crate) async fn with_leader_hint(
        self,
        node: &NodeContext,
        peer: &Peer,
    ) -> Result<Vec<Bytes>, String> {
        let header = self.to.header();
        let mut response = self.into_response(peer.meter.throttle_time_ms(node, ApiKey::Produce));
        leader_hints::add_to_produce(RequestContext::new(node, &peer.caller), peer, &mut response)
            .await;
        encode(node, &header, &response).map_err(|error| unwritable(&error))
    }

    fn into_response(self, throttle_time_ms: i32) -> ProduceResponse {
        let topic = TopicProduceResponse {
            name: self.to.topic().to_owned(),
            topic_id: self.to.topic_id().unwrap_or_default(),
            partition_responses: vec![self.response],
        };
        ProduceResponse {
            responses: vec![topic],
            throttle_time_ms,
            ..ProduceResponse::default()
        }
    }
}
