//! The only partition of the registry's topic, at its leader. Each function makes one attempt.

use crate::client::missing_response;
use crate::client::produce::{Append, AppendError};
use crate::{Caller, NodeContext, RequestContext, metadata};
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use laminarmq_broker_node::limits::api::{FETCH_BYTES, LEADER_WAIT_MAX, TAIL_WAIT};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord};
use laminarmq_kafka::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsTopic};
use laminarmq_kafka::messages::fetch::{FetchPartition, FetchTopic};
use laminarmq_kafka::messages::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};
use laminarmq_kafka::messages::{DeleteRecordsRequest, FetchRequest, ListOffsetsRequest};
use laminarmq_metadata::TopicImage;
use laminarmq_types::topic_names::SCHEMAS_TOPIC;
use std::sync::Arc;
use std::time::Duration;

/// The timestamps with which ListOffsets asks for them.
#[derive(Debug, Clone, Copy)]
pub(super) enum Bound {
    Start = -2,
    End = -1,
}

/// Makes ListOffsets accept any leader epoch.
const ANY_EPOCH: i32 = -1;

fn leader_and_epoch(node: &NodeContext) -> Result<(i32, i32), ErrorCode> {
    node.image()
        .partition(SCHEMAS_TOPIC, 0)
        .and_then(|it| metadata::leader(RequestContext::internal(node), it.group))
        .map(|(leader, term)| (leader, term.leader_epoch()))
        .ok_or(ErrorCode::LEADER_NOT_AVAILABLE)
}

pub(super) fn leader(node: &NodeContext) -> Option<i32> {
    Some(leader_and_epoch(node).ok()?.0)
}

fn topic(node: &NodeContext) -> Result<Arc<TopicImage>, ErrorCode> {
    let topic = node.image().topic(SCHEMAS_TOPIC).cloned();
    topic.ok_or(ErrorCode::LEADER_NOT_AVAILABLE)
}

fn client(node: &NodeContext) -> RequestContext<'_> {
    RequestContext::new(node, &Caller::RELAYED_BROKER).with_client_id(Some("laminarmq-schemas"))
}

/// Returns the only result of a response.
fn only<T>(mut results: impl Iterator<Item = (ErrorCode, T)>) -> Result<T, ErrorCode> {
    let (code, result) = results.next().ok_or(ErrorCode::REQUEST_TIMED_OUT)?;
    code.is_none().then_some(result).ok_or(code)
}

fn millis(wait: Duration) -> i32 {
    i32::try_from(wait.as_millis()).expect("some seconds")
}

pub(super) async fn offset(node: &NodeContext, bound: Bound) -> Result<i64, ErrorCode> {
    offset_at(node, leader_and_epoch(node)?.0, ANY_EPOCH, bound).await
}

/// Returns an end that includes all entries that were acknowledged before the call. A leader that was frozen or cut
/// off does not know that it was replaced, so a majority must confirm that it has seen no later epoch.
pub(super) async fn confirmed_end(node: &NodeContext) -> Result<i64, ErrorCode> {
    let (leader, epoch) = leader_and_epoch(node)?;
    let end = offset_at(node, leader, epoch, Bound::End).await?;
    let image = node.image();
    let partition = image
        .partition(SCHEMAS_TOPIC, 0)
        .ok_or(ErrorCode::LEADER_NOT_AVAILABLE)?;
    let source = partition.source_voters();
    let target = partition.target_voters();
    confirm(node, source, leader, epoch).await?;
    if target != source {
        confirm(node, target, leader, epoch).await?;
    }
    Ok(end)
}

/// Succeeds as soon as a majority of `voters` has no epoch after `epoch`. The leader has already said so.
async fn confirm(
    node: &NodeContext,
    voters: &[u32],
    leader: i32,
    epoch: i32,
) -> Result<(), ErrorCode> {
    let mut responses: FuturesUnordered<_> = voters
        .iter()
        .map(|it| it.cast_signed())
        .filter(|it| *it != leader)
        .map(|voter| offset_at(node, voter, epoch.saturating_add(1), Bound::End))
        .collect();
    let mut confirmed = voters.len() - responses.len();
    while confirmed <= voters.len() / 2 {
        // Only an open replica that has not reached the next epoch responds with this code.
        let response = responses
            .next()
            .await
            .ok_or(ErrorCode::NOT_ENOUGH_REPLICAS)?;
        confirmed += usize::from(response == Err(ErrorCode::UNKNOWN_LEADER_EPOCH));
    }
    Ok(())
}

async fn offset_at(
    node: &NodeContext,
    to: i32,
    current_leader_epoch: i32,
    bound: Bound,
) -> Result<i64, ErrorCode> {
    let partitions = vec![ListOffsetsPartition {
        current_leader_epoch,
        timestamp: bound as i64,
        ..Default::default()
    }];
    let request = ListOffsetsRequest {
        replica_id: -1,
        topics: vec![ListOffsetsTopic {
            name: SCHEMAS_TOPIC.to_owned(),
            partitions,
        }],
        ..Default::default()
    };
    only(
        client(node)
            .send(to, &request)
            .await
            .map_err(|error| missing_response(&error))?
            .topics
            .into_iter()
            .flat_map(|it| it.partitions)
            .map(|it| (it.error_code, it.offset)),
    )
}

/// Returns batches, and the end of the log. It waits a while for the first.
pub(super) async fn fetch(
    node: &NodeContext,
    fetch_offset: i64,
) -> Result<(Bytes, i64), ErrorCode> {
    let max_bytes = i32::try_from(FETCH_BYTES).expect("less than a MiB");
    let partitions = vec![FetchPartition {
        fetch_offset,
        partition_max_bytes: max_bytes,
        ..Default::default()
    }];
    let topic = topic(node)?;
    let topics = vec![FetchTopic {
        topic_id: topic.topic.id,
        partitions,
        ..Default::default()
    }];
    let request = FetchRequest {
        max_wait_ms: millis(TAIL_WAIT),
        min_bytes: 1,
        max_bytes,
        topics,
        ..Default::default()
    };
    only(
        client(node)
            .ask_leader(&topic, 0, &request)
            .await?
            .responses
            .into_iter()
            .flat_map(|it| it.partitions)
            .map(|it| (it.error_code, (it.records.into_bytes(), it.high_watermark))),
    )
}

/// Succeeds once the entries are on disk on a quorum. After an error, they may be stored too.
pub(super) async fn append(node: &NodeContext, entries: &[Vec<u8>]) -> Result<(), ErrorCode> {
    let mut batch = BatchBuilder::new(Compression::None);
    let timestamp = node.time.now().stamp_ms;
    for entry in entries {
        batch
            .push(&NewRecord {
                timestamp,
                value: Some(entry),
                ..NewRecord::default()
            })
            .map_err(|_| ErrorCode::MESSAGE_TOO_LARGE)?;
    }
    let topic = topic(node)?;
    let append = Append {
        topic: topic.topic.id,
        batches: [(0, batch.build())],
        wait: LEADER_WAIT_MAX,
    };
    let leader = node
        .leader_of(&topic, 0)
        .ok_or(ErrorCode::LEADER_NOT_AVAILABLE)?;
    let appended = client(node).append(leader, append).await;
    appended.map(drop).map_err(|error| match error {
        AppendError::NoResponse(error) => missing_response(&error),
        AppendError::Rejected(rejection) => rejection.code,
    })
}

pub(super) async fn trim(node: &NodeContext, offset: i64) -> Result<(), ErrorCode> {
    let topics = vec![DeleteRecordsTopic {
        name: SCHEMAS_TOPIC.to_owned(),
        partitions: vec![DeleteRecordsPartition {
            partition_index: 0,
            offset,
        }],
    }];
    let request = DeleteRecordsRequest {
        topics,
        timeout_ms: millis(LEADER_WAIT_MAX),
    };
    let topic = topic(node)?;
    only(
        client(node)
            .ask_leader(&topic, 0, &request)
            .await?
            .topics
            .into_iter()
            .flat_map(|it| it.partitions)
            .map(|it| (it.error_code, ())),
    )
}
