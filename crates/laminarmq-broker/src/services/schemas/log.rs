//! The only partition of the registry's topic, at its leader. Each function makes one attempt.

use crate::cluster::RelayError;
use crate::limits::api::{FETCH_BYTES, LEADER_WAIT_MAX, TAIL_WAIT};
use crate::services::{Caller, NodeContext, RequestContext, metadata};
use bytes::Bytes;
use laminarmq_core::topics::SCHEMAS_TOPIC;
use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord};
use laminarmq_kafka::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsTopic};
use laminarmq_kafka::messages::fetch::{FetchPartition, FetchTopic};
use laminarmq_kafka::messages::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};
use laminarmq_kafka::messages::produce::{PartitionProduceData, TopicProduceData};
use laminarmq_kafka::messages::{
    DeleteRecordsRequest, FetchRequest, ListOffsetsRequest, ProduceRequest,
};
use laminarmq_kafka::{ErrorCode, Request};
use std::time::Duration;

/// The timestamps with which ListOffsets asks for them.
#[derive(Debug, Clone, Copy)]
pub(super) enum Bound {
    Start = -2,
    End = -1,
}

pub(super) fn leader(node: &NodeContext) -> Option<i32> {
    let group = node.image().partition(SCHEMAS_TOPIC, 0)?.group;
    Some(metadata::leader(RequestContext::internal(node), group)?.0)
}

async fn ask<R: Request + Sync>(
    node: &NodeContext,
    version: i16,
    request: &R,
) -> Result<R::Response, ErrorCode> {
    let context = RequestContext::new(node, &Caller::RELAYED_BROKER)
        .with_client_id(Some("laminarmq-schemas"));
    context
        .ask(
            leader(node).ok_or(ErrorCode::LEADER_NOT_AVAILABLE)?,
            version,
            request,
        )
        .await
        .map_err(|error| match error {
            RelayError::Unconfirmed => ErrorCode::REQUEST_TIMED_OUT,
            _ => ErrorCode::LEADER_NOT_AVAILABLE,
        })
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
    let partitions = vec![ListOffsetsPartition {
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
        ask(node, 7, &request)
            .await?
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
    let topics = vec![FetchTopic {
        topic: SCHEMAS_TOPIC.to_owned(),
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
        ask(node, 12, &request)
            .await?
            .responses
            .into_iter()
            .flat_map(|it| it.partitions)
            .map(|it| (it.error_code, (it.records.into_bytes(), it.high_watermark))),
    )
}

/// Succeeds once the entries are on disk on a quorum. After an error, they may be stored too.
pub(super) async fn append(node: &NodeContext, entries: &[Vec<u8>]) -> Result<(), ErrorCode> {
    let (mut batch, timestamp) = (BatchBuilder::new(Compression::None), node.env.now_ms());
    for entry in entries {
        batch
            .push(&NewRecord {
                timestamp,
                value: Some(entry),
                ..NewRecord::default()
            })
            .map_err(|_| ErrorCode::MESSAGE_TOO_LARGE)?;
    }
    let partition_data = vec![PartitionProduceData {
        index: 0,
        records: Some(batch.build()),
    }];
    let topic_data = vec![TopicProduceData {
        name: SCHEMAS_TOPIC.to_owned(),
        partition_data,
        ..Default::default()
    }];
    let request = ProduceRequest {
        acks: -1,
        timeout_ms: millis(LEADER_WAIT_MAX),
        topic_data,
        ..Default::default()
    };
    only(
        ask(node, 9, &request)
            .await?
            .responses
            .into_iter()
            .flat_map(|it| it.partition_responses)
            .map(|it| (it.error_code, ())),
    )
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
    only(
        ask(node, 2, &request)
            .await?
            .topics
            .into_iter()
            .flat_map(|it| it.partitions)
            .map(|it| (it.error_code, ())),
    )
}
