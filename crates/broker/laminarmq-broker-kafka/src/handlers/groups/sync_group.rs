//! SyncGroup: responds once the group leader has sent the assignments and they are persisted.

use super::{ask_patiently, group_code, member, mismatch, permit};
use crate::handlers::Peer;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::security::access::op;
use laminarmq_coordinator::groups::{Answer, Request, Sync};
use laminarmq_kafka::messages::sync_group::{
    SyncGroupRequest, SyncGroupRequestAssignment, SyncGroupResponse,
};

pub(crate) async fn handle(
    context: RequestContext<'_>,
    peer: &Peer,
    request: SyncGroupRequest,
) -> SyncGroupResponse {
    let permit = match permit(context, op::Read, request.group_id) {
        Ok(permit) => permit,
        Err(error_code) => {
            return SyncGroupResponse {
                error_code,
                ..SyncGroupResponse::default()
            };
        }
    };
    let assignment = |one: SyncGroupRequestAssignment| (one.member_id, one.assignment);
    let sync = Sync {
        generation: request.generation_id,
        member: member(request.member_id, request.group_instance_id),
        protocol_type: request.protocol_type,
        protocol: request.protocol_name,
        assignments: request.assignments.into_iter().map(assignment).collect(),
    };
    match ask_patiently(context, peer, permit, Request::Sync(sync)).await {
        Answer::Sync(Ok(synced)) => SyncGroupResponse {
            protocol_type: Some(synced.protocol_type),
            protocol_name: Some(synced.protocol),
            assignment: synced.assignment,
            ..SyncGroupResponse::default()
        },
        Answer::Sync(Err(error)) => SyncGroupResponse {
            error_code: group_code(&error),
            ..SyncGroupResponse::default()
        },
        other => mismatch(&other),
    }
}
