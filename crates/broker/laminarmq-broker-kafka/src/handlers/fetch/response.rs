//! Builds and encodes the response to a fetch.

use super::wanted::WantedPartitions;
use crate::handlers::Peer;
use crate::handlers::error_codes::shard_error_code;
use crate::handlers::response::{self, Answer, Respond, Response};
use laminarmq_broker_node::base::budget::Reservation;
use laminarmq_broker_services::partitions::{Batches, Origin};
use laminarmq_broker_services::{RequestContext, TopicRef};
use laminarmq_kafka::messages::fetch::{FetchResponse, FetchableTopicResponse, PartitionData};
use laminarmq_kafka::{ErrorCode, Records, RequestHeader};
use laminarmq_replica::Isolation;
use laminarmq_types::ShardError;
use std::sync::Arc;

/// The result for one partition.
pub(super) enum Outcome {
    Read(Batches),
    /// To a follower.
    Redirected(Box<PartitionData>),
    Failed(ErrorCode),
}

impl From<Result<Batches, ShardError>> for Outcome {
    fn from(result: Result<Batches, ShardError>) -> Self {
        result.map_or_else(|error| Self::Failed(shard_error_code(&error)), Self::Read)
    }
}

/// The result of a fetch.
#[derive(Default)]
pub(in crate::handlers) struct Fetched {
    pub(super) response: FetchResponse,
    memory: Option<Reservation>,
    origins: Vec<Origin>,
}

impl Fetched {
    pub(super) fn failed(error_code: ErrorCode) -> Self {
        let response = FetchResponse {
            error_code,
            ..FetchResponse::default()
        };
        Self {
            response,
            ..Self::default()
        }
    }

    /// Leaves out the partitions about which the client would learn nothing new. The others are in the order of a full request.
    pub(super) fn new(
        session_id: i32,
        wanted: &mut WantedPartitions,
        mut outcomes: Vec<(usize, Outcome)>,
        isolation: Isolation,
        memory: Reservation,
        origins: Vec<Origin>,
    ) -> Self {
        outcomes.sort_unstable_by_key(|(slot, _)| *slot);
        let mut topics = Vec::<(Arc<TopicRef>, Vec<_>)>::new();
        for (slot, outcome) in outcomes {
            let wanted = wanted.get_mut(slot);
            let has_only_offsets = matches!(&outcome, Outcome::Read(it) if it.records.is_empty());
            let data = PartitionData {
                partition_index: wanted.partition.partition,
                ..partition_data(outcome, isolation)
            };
            let offsets = [
                data.high_watermark,
                data.last_stable_offset,
                data.log_start_offset,
            ];
            if wanted.reported.replace(offsets) == Some(offsets) && has_only_offsets {
                continue;
            }
            match topics.last_mut() {
                Some((topic, all))
                    if Arc::ptr_eq(topic, &wanted.topic) || *topic == wanted.topic =>
                {
                    all.push(data);
                }
                _ => topics.push((Arc::clone(&wanted.topic), vec![data])),
            }
        }
        let responses = topics.into_iter().map(|(topic, partitions)| {
            let (topic, topic_id) = Arc::unwrap_or_clone(topic).into_fields();
            FetchableTopicResponse {
                topic,
                topic_id,
                partitions,
            }
        });
        let response = FetchResponse {
            session_id,
            responses: responses.collect(),
            ..FetchResponse::default()
        };
        Self {
            response,
            memory: Some(memory),
            origins,
        }
    }

    pub(super) fn record_bytes(&self) -> u64 {
        let partitions = self
            .response
            .responses
            .iter()
            .flat_map(|topic| &topic.partitions);
        partitions.map(|it| it.records.len() as u64).sum()
    }
}

impl Respond for Fetched {
    fn throttled(
        mut self,
        context: RequestContext<'_>,
        peer: &Peer,
        header: &RequestHeader,
    ) -> Self {
        self.response = self.response.throttled(context, peer, header);
        self
    }

    fn respond(self, context: RequestContext<'_>, header: &RequestHeader) -> Response {
        let Self {
            response,
            memory,
            origins,
        } = self;
        let frame = response::encode(context.node, header, &response);
        Response::Ready(frame.map(|frame| Answer {
            frame,
            memory,
            origins,
        }))
    }
}

fn partition_data(outcome: Outcome, isolation: Isolation) -> PartitionData {
    match outcome {
        Outcome::Read(batches) => PartitionData {
            high_watermark: batches.high_watermark.0.cast_signed(),
            last_stable_offset: batches.last_stable_offset.0.cast_signed(),
            log_start_offset: batches.start_offset.0.cast_signed(),
            aborted_transactions: (isolation == Isolation::ReadCommitted)
                .then_some(batches.aborted),
            records: Records::from(batches.records),
            ..PartitionData::default()
        },
        Outcome::Redirected(data) => *data,
        Outcome::Failed(error_code) => PartitionData {
            error_code,
            high_watermark: -1,
            ..PartitionData::default()
        },
    }
}
