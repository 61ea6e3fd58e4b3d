//! Heartbeat.

use super::{code, member, mismatch};
use crate::services::{RequestContext, groups};
use laminarmq_core::groups::{Answer, Request};
use laminarmq_kafka::messages::{HeartbeatRequest, HeartbeatResponse};

pub(in crate::kafka) async fn handle(
    context: RequestContext<'_>,
    request: HeartbeatRequest,
) -> HeartbeatResponse {
    let beat = Request::Heartbeat {
        generation: request.generation_id,
        member: member(request.member_id, request.group_instance_id),
    };
    match groups::ask(context, request.group_id, beat).await {
        Answer::Heartbeat(result) => HeartbeatResponse {
            error_code: code(&result),
            ..HeartbeatResponse::default()
        },
        other => mismatch(&other),
    }
}
