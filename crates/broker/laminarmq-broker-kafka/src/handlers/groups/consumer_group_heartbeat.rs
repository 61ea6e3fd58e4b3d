//! ConsumerGroupHeartbeat: responds once the state of the member is synced to disk on a quorum.

use super::{by_topic, client_host, group_code, member};
use crate::handlers::error_codes::denial;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::groups::{self, HeartbeatError};
use laminarmq_broker_services::security::access::{Group, op};
use laminarmq_coordinator::groups::{
    Assignor, ConsumerHeartbeat, Membership, OffsetKey, Partitions,
};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::consumer_group_heartbeat::{Assignment, TopicPartitions};
use laminarmq_kafka::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: ConsumerGroupHeartbeatRequest,
) -> ConsumerGroupHeartbeatResponse {
    match heartbeat(context, request).await {
        Ok(membership) => response(membership),
        Err((error_code, message)) => ConsumerGroupHeartbeatResponse {
            error_code,
            error_message: Some(message),
            ..ConsumerGroupHeartbeatResponse::default()
        },
    }
}

async fn heartbeat(
    context: RequestContext<'_>,
    request: ConsumerGroupHeartbeatRequest,
) -> Result<Membership, (ErrorCode, String)> {
    let permit = context
        .permit(op::Read, Group(request.group_id))
        .map_err(|it| denial(&it))?;
    let unsupported = || {
        (
            ErrorCode::UNSUPPORTED_ASSIGNOR,
            "unknown assignor; set group.remote.assignor to uniform or range".to_owned(),
        )
    };
    let keys = |TopicPartitions {
                    topic_id: topic,
                    partitions,
                }| {
        partitions
            .into_iter()
            .map(move |partition| OffsetKey { topic, partition })
    };
    let beat = ConsumerHeartbeat {
        member: member(request.member_id, request.instance_id),
        epoch: request.member_epoch,
        client_id: context.client_id.to_owned(),
        client_host: client_host(context),
        rack: request.rack_id,
        rebalance_timeout_ms: u32::try_from(request.rebalance_timeout_ms).ok(),
        topics: request.subscribed_topic_names.map(sorted),
        pattern: request.subscribed_topic_regex,
        resolved: None,
        assignor: request
            .server_assignor
            .map(|name| Assignor::named(&name).ok_or_else(unsupported))
            .transpose()?,
        owned: request
            .topic_partitions
            .map(|topics| topics.into_iter().flat_map(keys).collect()),
    };
    groups::heartbeat(context, permit, beat)
        .await
        .map_err(heartbeat_error)
}

pub(crate) fn heartbeat_error(error: HeartbeatError) -> (ErrorCode, String) {
    match error {
        HeartbeatError::Denied(error) => denial(&error),
        HeartbeatError::Group(error) => (group_code(&error), error.to_string()),
    }
}

/// Each topic once, by name.
pub(crate) fn sorted(mut topics: Vec<String>) -> Vec<String> {
    topics.sort_unstable();
    topics.dedup();
    topics
}

fn response(membership: Membership) -> ConsumerGroupHeartbeatResponse {
    ConsumerGroupHeartbeatResponse {
        heartbeat_interval_ms: interval_ms(&membership),
        assignment: membership.assignment.as_ref().map(assignment),
        member_id: Some(membership.member_id),
        member_epoch: membership.epoch,
        ..ConsumerGroupHeartbeatResponse::default()
    }
}

pub(crate) fn interval_ms(membership: &Membership) -> i32 {
    i32::try_from(membership.heartbeat_interval.as_millis()).unwrap_or(i32::MAX)
}

pub(crate) fn assignment(partitions: &Partitions) -> Assignment {
    let topic = |(topic_id, partitions)| TopicPartitions {
        topic_id,
        partitions,
    };
    Assignment {
        topic_partitions: by_topic(partitions).into_iter().map(topic).collect(),
    }
}
