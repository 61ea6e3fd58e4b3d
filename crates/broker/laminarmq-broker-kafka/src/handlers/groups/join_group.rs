//! JoinGroup: responds once all members have joined.

use super::{ask_patiently, client_host, group_code, member, mismatch, permit};
use crate::handlers::Peer;
use bytes::Bytes;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::security::access::op;
use laminarmq_coordinator::groups::{Answer, Join, JoinRefused, Joined, MemberRef, Request};
use laminarmq_kafka::messages::join_group::{
    JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse, JoinGroupResponseMember,
};

/// First version in which a member receives its member id before it joins.
const ID_FIRST_FROM: i16 = 4;
/// First version in which the protocol name in the response may be null.
const NULL_PROTOCOL_FROM: i16 = 7;
/// First version with `skip_assignment`, which keeps the current assignment.
const SKIP_FROM: i16 = 9;

pub(crate) async fn handle(
    context: RequestContext<'_>,
    peer: &Peer,
    request: JoinGroupRequest,
    version: i16,
) -> JoinGroupResponse {
    let permit = match permit(context, op::Read, request.group_id) {
        Ok(permit) => permit,
        Err(error_code) => {
            return JoinGroupResponse {
                error_code,
                protocol_name: (version < NULL_PROTOCOL_FROM).then(String::new),
                ..JoinGroupResponse::default()
            };
        }
    };
    if let Some(reason) = &request.reason {
        tracing::debug!(
            group = permit.name(),
            member = request.member_id,
            reason,
            "joins"
        );
    }
    let protocol = |protocol: JoinGroupRequestProtocol| (protocol.name, protocol.metadata);
    let join = Join {
        member: member(request.member_id, request.group_instance_id),
        client_id: context.client_id.to_owned(),
        client_host: client_host(context),
        session_timeout_ms: request.session_timeout_ms,
        rebalance_timeout_ms: request.rebalance_timeout_ms,
        protocol_type: request.protocol_type,
        protocols: request.protocols.into_iter().map(protocol).collect(),
        id_first: version >= ID_FIRST_FROM,
        may_skip_assignment: version >= SKIP_FROM,
    };
    match ask_patiently(context, peer, permit, Request::Join(join)).await {
        Answer::Join(Ok(joined)) => answer(joined),
        Answer::Join(Err(refused)) => refuse(refused, version),
        other => mismatch(&other),
    }
}

fn answer(joined: Joined) -> JoinGroupResponse {
    let member = |(member, metadata): (MemberRef, Bytes)| JoinGroupResponseMember {
        member_id: member.id,
        group_instance_id: member.instance,
        metadata,
    };
    JoinGroupResponse {
        generation_id: joined.generation,
        protocol_type: Some(joined.protocol_type),
        protocol_name: Some(joined.protocol),
        leader: joined.leader,
        skip_assignment: joined.skip_assignment,
        member_id: joined.member_id,
        members: joined.members.into_iter().map(member).collect(),
        ..JoinGroupResponse::default()
    }
}

fn refuse(refused: JoinRefused, version: i16) -> JoinGroupResponse {
    JoinGroupResponse {
        error_code: group_code(&refused.error),
        protocol_name: (version < NULL_PROTOCOL_FROM).then(String::new),
        member_id: refused.member_id,
        ..JoinGroupResponse::default()
    }
}
