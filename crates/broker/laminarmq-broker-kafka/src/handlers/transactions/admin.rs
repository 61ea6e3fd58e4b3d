//! The requests of administrators: DescribeTransactions, ListTransactions, and WriteTxnMarkers for aborts.

use crate::handlers::error_codes::{Fencing, denied, shard_error_code, transaction_code};
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::patterns::{Alphabet, whole_name};
use laminarmq_broker_services::security::access::{Cluster, Topic, TransactionalId, op};
use laminarmq_broker_services::transactions::admin;
use laminarmq_coordinator::transactions::Description;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::describe_transactions::{TopicData, TransactionState};
use laminarmq_kafka::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult,
};
use laminarmq_kafka::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ListTransactionsRequest,
    ListTransactionsResponse, WriteTxnMarkersRequest, WriteTxnMarkersResponse, list_transactions,
};
use laminarmq_types::transactions::{Participant, Producer};

use std::collections::BTreeSet;

/// The states of transactions, by their names in the protocol.
const STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "Dead",
    "PrepareEpochFence",
];

/// An id that is named twice is described once, so that the response is no larger than the state.
pub(crate) async fn describe(
    context: RequestContext<'_>,
    request: DescribeTransactionsRequest,
) -> DescribeTransactionsResponse {
    let mut transaction_states = Vec::new();
    let mut seen = BTreeSet::new();
    for id in request
        .transactional_ids
        .iter()
        .filter(|id| seen.insert(*id))
    {
        transaction_states.push(find(context, id).await.unwrap_or_else(|error_code| {
            TransactionState {
                error_code,
                transactional_id: id.clone(),
                ..TransactionState::default()
            }
        }));
    }
    DescribeTransactionsResponse {
        transaction_states,
        ..DescribeTransactionsResponse::default()
    }
}

async fn find(context: RequestContext<'_>, id: &str) -> Result<TransactionState, ErrorCode> {
    let permit = context
        .permit(op::Describe, TransactionalId(id))
        .map_err(|it| denied(&it))?;
    let found = admin::describe(context, permit)
        .await
        .map_err(|it| transaction_code(it, Fencing::Fenced))?;
    let found = found.ok_or(ErrorCode::TRANSACTIONAL_ID_NOT_FOUND)?;
    Ok(TransactionState {
        error_code: ErrorCode::NONE,
        transaction_state: found.state.as_str().to_owned(),
        transaction_timeout_ms: found.timeout_ms.cast_signed(),
        transaction_start_time_ms: found.started_ms.unwrap_or(-1),
        producer_id: found.producer.id,
        producer_epoch: found.producer.epoch,
        topics: topics(context, &found.participants),
        transactional_id: found.transactional_id,
    })
}

/// Those of the partitions that exist, and whose topics the caller may describe. They are ordered by topic.
fn topics(context: RequestContext<'_>, participants: &[Participant]) -> Vec<TopicData> {
    let image = context.node.image();
    let of_topic = |all: &[Participant]| {
        let topic = image.topic_by_id(all[0].topic)?.topic.name.clone();
        context.may(op::Describe, Topic(&*topic))?;
        let partitions = all.iter().map(|key| key.partition).collect();
        Some(TopicData { topic, partitions })
    };
    participants
        .chunk_by(|a, b| a.topic == b.topic)
        .filter_map(of_topic)
        .collect()
}

pub(crate) async fn list(
    context: RequestContext<'_>,
    request: ListTransactionsRequest,
) -> ListTransactionsResponse {
    let mut unknown_state_filters = request.state_filters.clone();
    unknown_state_filters.retain(|state| !STATES.contains(&state.as_str()));
    let listing = async {
        let is_wanted = filter(request, context.node.time.now().latest_ms)?;
        admin::list(context, is_wanted)
            .await
            .map_err(|it| transaction_code(it, Fencing::Fenced))
    };
    let listed = listing.await;
    let state = |description: Description| list_transactions::TransactionState {
        transactional_id: description.transactional_id,
        producer_id: description.producer.id,
        transaction_state: description.state.as_str().to_owned(),
    };
    ListTransactionsResponse {
        error_code: listed.as_ref().err().copied().unwrap_or(ErrorCode::NONE),
        unknown_state_filters,
        transaction_states: listed.into_iter().flatten().map(state).collect(),
        ..ListTransactionsResponse::default()
    }
}

fn filter(
    request: ListTransactionsRequest,
    now_ms: i64,
) -> Result<impl Fn(&Description) -> bool + Send + 'static, ErrorCode> {
    let pattern = request.transactional_id_pattern.filter(|it| !it.is_empty());
    let pattern = pattern
        .map(|pattern| {
            whole_name(&pattern, Alphabet::Unicode)
                .map_err(|_| ErrorCode::INVALID_REGULAR_EXPRESSION)
        })
        .transpose()?;
    let states = BTreeSet::from_iter(request.state_filters);
    let producers = BTreeSet::from_iter(request.producer_id_filters);
    let duration_ms = request.duration_filter;
    Ok(move |description: &Description| {
        (states.is_empty() || states.contains(description.state.as_str()))
            && (producers.is_empty() || producers.contains(&description.producer.id))
            && (duration_ms < 0
                || description
                    .started_ms
                    .is_some_and(|at| now_ms.saturating_sub(at) > duration_ms))
            && pattern
                .as_ref()
                .is_none_or(|pattern| pattern.is_match(description.transactional_id.as_bytes()))
    })
}

pub(crate) async fn write_markers(
    context: RequestContext<'_>,
    request: WriteTxnMarkersRequest,
) -> WriteTxnMarkersResponse {
    let mut markers = Vec::with_capacity(request.markers.len());
    for marker in &request.markers {
        let mut topics = Vec::with_capacity(marker.topics.len());
        for topic in &marker.topics {
            let mut partitions = Vec::with_capacity(topic.partition_indexes.len());
            for &partition_index in &topic.partition_indexes {
                let result = abort(context, marker, (&topic.name, partition_index)).await;
                let error_code = result.err().unwrap_or(ErrorCode::NONE);
                partitions.push(WritableTxnMarkerPartitionResult {
                    partition_index,
                    error_code,
                });
            }
            topics.push(WritableTxnMarkerTopicResult {
                name: topic.name.clone(),
                partitions,
            });
        }
        markers.push(WritableTxnMarkerResult {
            producer_id: marker.producer_id,
            topics,
        });
    }
    WriteTxnMarkersResponse { markers }
}

async fn abort(
    context: RequestContext<'_>,
    marker: &WritableTxnMarker,
    partition: (&str, i32),
) -> Result<(), ErrorCode> {
    let permit = context
        .permit(op::Alter, Cluster)
        .map_err(|it| denied(&it))?;
    if marker.transaction_result {
        // Only coordinators commit.
        return Err(ErrorCode::INVALID_REQUEST);
    }
    let producer = Producer {
        id: marker.producer_id,
        epoch: marker.producer_epoch,
    };
    admin::abort(context, permit, partition, producer)
        .await
        .map_err(|it| shard_error_code(&it))
}
