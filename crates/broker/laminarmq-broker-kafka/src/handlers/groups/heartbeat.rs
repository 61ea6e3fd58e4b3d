//! Heartbeat.

use super::{code, member, mismatch, permit};
use laminarmq_broker_services::security::access::op;
use laminarmq_broker_services::{RequestContext, groups};
use laminarmq_coordinator::groups::{Answer, Request};
use laminarmq_kafka::messages::{HeartbeatRequest, HeartbeatResponse};

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: HeartbeatRequest,
) -> HeartbeatResponse {
    let permit = match permit(context, op::Read, request.group_id) {
        Ok(permit) => permit,
        Err(error_code) => {
            return HeartbeatResponse {
                error_code,
                ..HeartbeatResponse::default()
            };
        }
    };
    let beat = Request::Heartbeat {
        generation: request.generation_id,
        member: member(request.member_id, request.group_instance_id),
    };
    match groups::ask(context, permit, beat).await {
        Answer::Heartbeat(result) => HeartbeatResponse {
            error_code: code(&result),
            ..HeartbeatResponse::default()
        },
        other => mismatch(&other),
    }
}
