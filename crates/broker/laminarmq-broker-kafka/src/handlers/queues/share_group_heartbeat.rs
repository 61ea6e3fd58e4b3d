//! ShareGroupHeartbeat: responds once the state of the member is synced to disk on a quorum.

use crate::handlers::error_codes::denial;
use crate::handlers::groups::client_host;
use crate::handlers::groups::consumer_group_heartbeat::{
    assignment, heartbeat_error, interval_ms, sorted,
};
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::queues::groups;
use laminarmq_broker_services::security::access::{Group, op};
use laminarmq_coordinator::groups::{Membership, ShareHeartbeat};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: ShareGroupHeartbeatRequest,
) -> ShareGroupHeartbeatResponse {
    match heartbeat(context, request).await {
        Ok(membership) => ShareGroupHeartbeatResponse {
            heartbeat_interval_ms: interval_ms(&membership),
            assignment: membership.assignment.as_ref().map(assignment),
            member_id: Some(membership.member_id),
            member_epoch: membership.epoch,
            ..ShareGroupHeartbeatResponse::default()
        },
        Err((error_code, message)) => ShareGroupHeartbeatResponse {
            error_code,
            error_message: Some(message),
            ..ShareGroupHeartbeatResponse::default()
        },
    }
}

async fn heartbeat(
    context: RequestContext<'_>,
    request: ShareGroupHeartbeatRequest,
) -> Result<Membership, (ErrorCode, String)> {
    let permit = context
        .permit(op::Read, Group(request.group_id))
        .map_err(|it| denial(&it))?;
    let beat = ShareHeartbeat {
        member_id: request.member_id,
        epoch: request.member_epoch,
        client_id: context.client_id.to_owned(),
        client_host: client_host(context),
        rack: request.rack_id,
        topics: request.subscribed_topic_names.map(sorted),
        ..ShareHeartbeat::default()
    };
    groups::share_heartbeat(context, permit, beat)
        .await
        .map_err(heartbeat_error)
}
