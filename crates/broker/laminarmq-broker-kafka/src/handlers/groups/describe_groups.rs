//! DescribeGroups.

use super::{group_code, permit};
use crate::handlers::operations::operations;
use laminarmq_broker_services::security::access::{Group, op};
use laminarmq_broker_services::{RequestContext, groups};
use laminarmq_coordinator::groups::{Description, GroupStateName, MemberDescription};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::describe_groups::{
    DescribeGroupsRequest, DescribeGroupsResponse, DescribedGroup, DescribedGroupMember,
};

/// First version with an error for unknown groups. Earlier ones describe them as dead.
const NOT_FOUND_FROM: i16 = 6;

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: DescribeGroupsRequest,
    version: i16,
) -> DescribeGroupsResponse {
    let mut groups = Vec::with_capacity(request.groups.len());
    for group in request.groups {
        let permit = match permit(context, op::Describe, group.clone()) {
            Ok(permit) => permit,
            Err(error_code) => {
                groups.push(DescribedGroup {
                    error_code,
                    group_id: group,
                    ..DescribedGroup::default()
                });
                continue;
            }
        };
        let mut described = match groups::describe(context, permit).await {
            Ok(description)
                if description.state == GroupStateName::Dead && version >= NOT_FOUND_FROM =>
            {
                not_found(description)
            }
            Ok(description) => describe(description),
            Err(error) => DescribedGroup {
                error_code: group_code(&error),
                ..DescribedGroup::default()
            },
        };
        let asked = request.include_authorized_operations && described.error_code.is_none();
        described.authorized_operations = operations(context, asked, &Group(&group));
        described.group_id = group;
        groups.push(described);
    }
    DescribeGroupsResponse {
        groups,
        ..DescribeGroupsResponse::default()
    }
}

fn not_found(description: Description) -> DescribedGroup {
    DescribedGroup {
        error_code: ErrorCode::GROUP_ID_NOT_FOUND,
        error_message: Some("there is no such group".to_owned()),
        ..describe(description)
    }
}

fn describe(description: Description) -> DescribedGroup {
    let member = |one: MemberDescription| DescribedGroupMember {
        member_id: one.member.id,
        group_instance_id: one.member.instance,
        client_id: one.client_id,
        client_host: one.client_host,
        member_metadata: one.metadata,
        member_assignment: one.assignment,
    };
    DescribedGroup {
        group_state: description.state.as_str().to_owned(),
        protocol_type: description.protocol_type,
        protocol_data: description.protocol,
        members: description.members.into_iter().map(member).collect(),
        ..DescribedGroup::default()
    }
}
