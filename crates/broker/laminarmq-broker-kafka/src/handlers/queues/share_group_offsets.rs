//! DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets.

use crate::handlers::error_codes::{denial, group_code, offset_code};
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::groups::OffsetError;
use laminarmq_broker_services::queues::groups::{self, ShareOffset};
use laminarmq_broker_services::security::access::{Group, Topic, op};
use laminarmq_coordinator::groups::GroupError;
use laminarmq_kafka::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse,
    AlterShareGroupOffsetsResponsePartition, AlterShareGroupOffsetsResponseTopic,
};
use laminarmq_kafka::messages::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse,
    DeleteShareGroupOffsetsResponseTopic,
};
use laminarmq_kafka::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsResponse, DescribeShareGroupOffsetsResponseGroup,
    DescribeShareGroupOffsetsResponsePartition, DescribeShareGroupOffsetsResponseTopic,
};
use laminarmq_kafka::{ErrorCode, Uuid};
use std::collections::BTreeSet;

/// The topics of a response, or the error code and message for the whole group.
type Topics<T> = Result<Vec<T>, (ErrorCode, String)>;

/// A group that is named twice is described once, so that the response is no larger than the state.
pub(crate) async fn describe(
    context: RequestContext<'_>,
    request: DescribeShareGroupOffsetsRequest,
) -> DescribeShareGroupOffsetsResponse {
    let mut groups = Vec::new();
    let mut seen = BTreeSet::new();
    for group in request.groups {
        let group_id = group.group_id.clone();
        if seen.insert(group_id.clone()) {
            let (topics, error_code, error_message) = fields(described(context, group).await);
            groups.push(DescribeShareGroupOffsetsResponseGroup {
                group_id,
                topics,
                error_code,
                error_message,
            });
        }
    }
    DescribeShareGroupOffsetsResponse {
        throttle_time_ms: 0,
        groups,
    }
}

async fn described(
    context: RequestContext<'_>,
    group: DescribeShareGroupOffsetsRequestGroup,
) -> Topics<DescribeShareGroupOffsetsResponseTopic> {
    let permit = context
        .permit(op::Describe, Group(group.group_id))
        .map_err(|it| denial(&it))?;
    let wanted = group.topics.map(|topics| {
        topics
            .into_iter()
            .map(|topic| (topic.topic_name, topic.partitions))
            .collect()
    });
    let topics = groups::describe_share_offsets(context, permit, wanted)
        .await
        .map_err(|it| refusal(&it))?;
    let partition = |(partition_index, result): (i32, Result<Option<ShareOffset>, _>)| {
        let (error_code, error_message) = error_of(&result);
        let (start_offset, leader_epoch, lag) = match result {
            Ok(Some(it)) => (it.start_offset, it.leader_epoch, it.lag),
            Ok(None) | Err(_) => (-1, 0, -1),
        };
        DescribeShareGroupOffsetsResponsePartition {
            partition_index,
            start_offset,
            leader_epoch,
            lag,
            error_code,
            error_message,
        }
    };
    let topic =
        |(topic_name, partitions): (String, Vec<_>)| DescribeShareGroupOffsetsResponseTopic {
            topic_id: visible_id(context, &topic_name),
            topic_name,
            partitions: partitions.into_iter().map(partition).collect(),
        };
    Ok(topics.into_iter().map(topic).collect())
}

pub(crate) async fn alter(
    context: RequestContext<'_>,
    request: AlterShareGroupOffsetsRequest,
) -> AlterShareGroupOffsetsResponse {
    let (responses, error_code, error_message) = fields(altered(context, request).await);
    AlterShareGroupOffsetsResponse {
        throttle_time_ms: 0,
        error_code,
        error_message,
        responses,
    }
}

async fn altered(
    context: RequestContext<'_>,
    request: AlterShareGroupOffsetsRequest,
) -> Topics<AlterShareGroupOffsetsResponseTopic> {
    let permit = context
        .permit(op::Read, Group(request.group_id))
        .map_err(|it| denial(&it))?;
    let wanted = request.topics.into_iter().map(|topic| {
        let starts = topic
            .partitions
            .iter()
            .map(|partition| (partition.partition_index, partition.start_offset));
        (topic.topic_name, starts.collect())
    });
    let topics = groups::alter_share_offsets(context, permit, wanted.collect())
        .await
        .map_err(|it| refusal(&it))?;
    let partition = |(partition_index, result)| {
        let (error_code, error_message) = error_of(&result);
        AlterShareGroupOffsetsResponsePartition {
            partition_index,
            error_code,
            error_message,
        }
    };
    let topic = |(topic_name, partitions): (String, Vec<_>)| AlterShareGroupOffsetsResponseTopic {
        topic_id: visible_id(context, &topic_name),
        topic_name,
        partitions: partitions.into_iter().map(partition).collect(),
    };
    Ok(topics.into_iter().map(topic).collect())
}

pub(crate) async fn delete(
    context: RequestContext<'_>,
    request: DeleteShareGroupOffsetsRequest,
) -> DeleteShareGroupOffsetsResponse {
    let (responses, error_code, error_message) = fields(deleted(context, request).await);
    DeleteShareGroupOffsetsResponse {
        throttle_time_ms: 0,
        error_code,
        error_message,
        responses,
    }
}

async fn deleted(
    context: RequestContext<'_>,
    request: DeleteShareGroupOffsetsRequest,
) -> Topics<DeleteShareGroupOffsetsResponseTopic> {
    let permit = context
        .permit(op::Delete, Group(request.group_id))
        .map_err(|it| denial(&it))?;
    let wanted = request.topics.into_iter().map(|it| it.topic_name).collect();
    let topics = groups::delete_share_offsets(context, permit, wanted)
        .await
        .map_err(|it| refusal(&it))?;
    let topic = |(topic_name, result): (String, _)| {
        let (error_code, error_message) = error_of(&result);
        DeleteShareGroupOffsetsResponseTopic {
            topic_id: visible_id(context, &topic_name),
            topic_name,
            error_code,
            error_message,
        }
    };
    Ok(topics.into_iter().map(topic).collect())
}

/// A caller that may not describe a topic does not learn that it exists.
fn visible_id(context: RequestContext<'_>, name: &str) -> Uuid {
    let image = context.node.image();
    let permit = context.may_in(&image, op::Describe, Topic(name));
    permit
        .and(image.topic(name))
        .map_or(Uuid::ZERO, |it| it.topic.id)
}

fn refusal(error: &GroupError) -> (ErrorCode, String) {
    (group_code(error), error.to_string())
}

fn fields<T>(topics: Topics<T>) -> (Vec<T>, ErrorCode, Option<String>) {
    match topics {
        Ok(topics) => (topics, ErrorCode::NONE, None),
        Err((code, message)) => (Vec::new(), code, Some(message)),
    }
}

/// A request can name very many partitions that are unknown or denied. These get no message, since their code says it all.
fn error_of<T>(result: &Result<T, OffsetError>) -> (ErrorCode, Option<String>) {
    match result {
        Ok(_) => (ErrorCode::NONE, None),
        Err(error @ (OffsetError::Denied | OffsetError::UnknownPartition)) => {
            (offset_code(error), None)
        }
        Err(error) => (offset_code(error), Some(error.to_string())),
    }
}
