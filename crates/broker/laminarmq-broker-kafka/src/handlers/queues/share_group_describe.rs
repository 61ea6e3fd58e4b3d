//! ShareGroupDescribe. A group of another type is not found.

use crate::handlers::error_codes::{denial, group_code};
use crate::handlers::groups::consumer_group_describe::{assignment, authorize_topics};
use crate::handlers::operations::operations;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::queues::groups;
use laminarmq_broker_services::security::access::{Group, op};
use laminarmq_coordinator::groups::{SHARE_ASSIGNOR, ShareMemberDescription};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::share_group_describe::{DescribedGroup, Member};
use laminarmq_kafka::messages::{ShareGroupDescribeRequest, ShareGroupDescribeResponse};
use std::collections::BTreeSet;

/// A group that is named twice is described once, so that the response is no larger than the state.
pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: ShareGroupDescribeRequest,
) -> ShareGroupDescribeResponse {
    let mut groups = Vec::new();
    let mut seen = BTreeSet::new();
    for id in request.group_ids.iter().filter(|id| seen.insert(*id)) {
        let group = match describe(context, id).await {
            Ok(group) => DescribedGroup {
                authorized_operations: operations(
                    context,
                    request.include_authorized_operations,
                    &Group(id),
                ),
                ..group
            },
            Err((error_code, message)) => DescribedGroup {
                error_code,
                error_message: Some(message),
                ..DescribedGroup::default()
            },
        };
        groups.push(DescribedGroup {
            group_id: id.clone(),
            ..group
        });
    }
    ShareGroupDescribeResponse {
        groups,
        ..ShareGroupDescribeResponse::default()
    }
}

async fn describe(
    context: RequestContext<'_>,
    id: &str,
) -> Result<DescribedGroup, (ErrorCode, String)> {
    let permit = context
        .permit(op::Describe, Group(id.to_owned()))
        .map_err(|it| denial(&it))?;
    let group = groups::describe_share_group(context, permit)
        .await
        .map_err(|it| (group_code(&it), it.to_string()))?;
    let image = context.node.image();
    let member = |member: ShareMemberDescription| Member {
        member_id: member.id,
        rack_id: member.rack,
        member_epoch: member.epoch,
        client_id: member.client_id,
        client_host: member.client_host,
        subscribed_topic_names: member.topics,
        assignment: assignment(&image, &member.assigned),
    };
    let members: Vec<_> = group.members.into_iter().map(member).collect();
    authorize_topics(context, &image, members.iter().map(|it| &it.assignment))?;
    Ok(DescribedGroup {
        group_state: group.state.as_str().to_owned(),
        group_epoch: group.epoch,
        assignment_epoch: group.epoch,
        assignor_name: SHARE_ASSIGNOR.to_owned(),
        members,
        ..DescribedGroup::default()
    })
}
