//! LeaveGroup: removes one or more members from a group.

use super::{code, group_code, member, mismatch, permit};
use laminarmq_broker_services::security::access::op;
use laminarmq_broker_services::{RequestContext, groups};
use laminarmq_coordinator::groups::{Answer, MemberRef, Request};
use laminarmq_kafka::messages::leave_group::{
    LeaveGroupRequest, LeaveGroupResponse, MemberResponse,
};

/// First version with several members per request.
const SEVERAL_FROM: i16 = 3;

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: LeaveGroupRequest,
    version: i16,
) -> LeaveGroupResponse {
    let permit = match permit(context, op::Read, request.group_id) {
        Ok(permit) => permit,
        Err(error_code) => {
            return LeaveGroupResponse {
                error_code,
                ..LeaveGroupResponse::default()
            };
        }
    };
    let members: Vec<MemberRef> = if version < SEVERAL_FROM {
        vec![member(request.member_id, None)]
    } else {
        let leaving = request.members.into_iter();
        leaving
            .map(|leaving| {
                if let Some(reason) = &leaving.reason {
                    tracing::debug!(
                        group = permit.name(),
                        member = leaving.member_id,
                        reason,
                        "leaves"
                    );
                }
                member(leaving.member_id, leaving.group_instance_id)
            })
            .collect()
    };
    let leave = Request::Leave {
        members: members.clone(),
    };
    let results = match groups::ask(context, permit, leave).await {
        Answer::Leave(Ok(results)) => results,
        Answer::Leave(Err(error)) => {
            return LeaveGroupResponse {
                error_code: group_code(&error),
                ..LeaveGroupResponse::default()
            };
        }
        other => mismatch(&other),
    };
    if version < SEVERAL_FROM {
        return LeaveGroupResponse {
            error_code: code(results.first().expect("one member, one result")),
            ..LeaveGroupResponse::default()
        };
    }
    let answer = |(member, result): (MemberRef, &Result<(), _>)| MemberResponse {
        member_id: member.id,
        group_instance_id: member.instance,
        error_code: code(result),
    };
    LeaveGroupResponse {
        members: members.into_iter().zip(&results).map(answer).collect(),
        ..LeaveGroupResponse::default()
    }
}
