//! DescribeTopicPartitions: the partitions of topics in pages, so that a response is small however many there are.

use crate::handlers::error_codes::{denied, missing_code};
use crate::handlers::metadata::describe_partitions;
use laminarmq_broker_node::limits::DESCRIBED_PARTITIONS_MAX;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::security::access::{Topic, op};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::describe_topic_partitions::{
    Cursor, DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use laminarmq_kafka::messages::metadata::MetadataResponsePartition;
use laminarmq_kafka::messages::{DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse};
use laminarmq_metadata::Image;
use laminarmq_types::topic_names::is_internal;
use std::collections::BTreeSet;
use std::ops::Range;

pub(crate) fn describe(
    context: RequestContext<'_>,
    request: &DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    let image = context.node.image();
    let (page, next_cursor) = page(context, &image, request);
    let topic = |(name, range): (&str, _)| {
        let described = match image.topic(name) {
            Some(topic) => context
                .permit_in(&image, op::Describe, Topic(&**topic))
                .map(|permit| {
                    let partitions = describe_partitions(context, permit, range);
                    DescribeTopicPartitionsResponseTopic {
                        topic_id: topic.topic.id,
                        is_internal: is_internal(name),
                        partitions: partitions.into_iter().map(to_response).collect(),
                        topic_authorized_operations: context.operations(permit.resource()),
                        ..DescribeTopicPartitionsResponseTopic::default()
                    }
                }),
            None => context
                .permit_in(&image, op::Describe, Topic(name))
                .map(|_| failed(missing_code(name))),
        };
        DescribeTopicPartitionsResponseTopic {
            name: Some(name.to_owned()),
            ..described.unwrap_or_else(|error| failed(denied(&error)))
        }
    };
    let topics = page.into_iter().map(topic);
    DescribeTopicPartitionsResponse {
        topics: topics.collect(),
        next_cursor,
        ..DescribeTopicPartitionsResponse::default()
    }
}

fn failed(error_code: ErrorCode) -> DescribeTopicPartitionsResponseTopic {
    DescribeTopicPartitionsResponseTopic {
        error_code,
        ..DescribeTopicPartitionsResponseTopic::default()
    }
}

/// The topics of a page with the range of their partitions, in the order of their names, and the start of the next page.
/// A topic that is missing, or that the caller may not describe, has no partitions.
fn page<'a>(
    context: RequestContext<'_>,
    image: &'a Image,
    request: &'a DescribeTopicPartitionsRequest,
) -> (Vec<(&'a str, Range<usize>)>, Option<Cursor>) {
    let is_visible = |name: &str| context.may_in(image, op::Describe, Topic(name)).is_some();
    let names: BTreeSet<&str> = if request.topics.is_empty() {
        let all = image.topics().map(|topic| topic.topic.name.as_str());
        all.filter(|name| is_visible(name)).collect()
    } else {
        let topics = request.topics.iter();
        topics.map(|topic| topic.name.as_str()).collect()
    };
    let (from, first) = match &request.cursor {
        Some(cursor) => (
            cursor.topic_name.as_str(),
            usize::try_from(cursor.partition_index).unwrap_or(0),
        ),
        None => ("", 0),
    };
    let wanted = usize::try_from(request.response_partition_limit).unwrap_or(0);
    let mut left = wanted.clamp(1, DESCRIBED_PARTITIONS_MAX);
    let mut page = Vec::new();
    let next = |topic: &str, partition: usize| {
        Some(Cursor {
            topic_name: topic.to_owned(),
            partition_index: i32::try_from(partition).expect("a limited number"),
        })
    };
    for name in names.range(from..) {
        if left == 0 {
            return (page, next(name, 0));
        }
        let count = image
            .topic(name)
            .filter(|_| is_visible(name))
            .map_or(0, |topic| topic.topic.partitions.len());
        let start = if *name == from { first.min(count) } else { 0 };
        let end = count.min(start + left);
        page.push((*name, start..end));
        left -= end - start;
        if end < count {
            return (page, next(name, end));
        }
    }
    (page, None)
}

fn to_response(partition: MetadataResponsePartition) -> DescribeTopicPartitionsResponsePartition {
    DescribeTopicPartitionsResponsePartition {
        error_code: partition.error_code,
        partition_index: partition.partition_index,
        leader_id: partition.leader_id,
        leader_epoch: partition.leader_epoch,
        replica_nodes: partition.replica_nodes,
        isr_nodes: partition.isr_nodes,
        // Raft elects among the replicas that have all committed entries, whether they are in sync or not.
        eligible_leader_replicas: Some(Vec::new()),
        last_known_elr: Some(Vec::new()),
        offline_replicas: partition.offline_replicas,
    }
}
