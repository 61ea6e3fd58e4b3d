//! ConsumerGroupDescribe. A classic group is not found, which makes clients send DescribeGroups.

use super::{by_topic, group_code};
use crate::handlers::error_codes::denial;
use crate::handlers::operations::operations;
use laminarmq_broker_services::security::access::{Group, Topic, op};
use laminarmq_broker_services::{RequestContext, groups};
use laminarmq_coordinator::groups::{ConsumerMemberDescription, Partitions};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::consumer_group_describe::{
    Assignment, DescribedGroup, Member, TopicPartitions,
};
use laminarmq_kafka::messages::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse};
use laminarmq_metadata::Image;
use std::collections::BTreeSet;

/// A group that is named twice is described once, so that the response is no larger than the state.
pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: ConsumerGroupDescribeRequest,
) -> ConsumerGroupDescribeResponse {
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
    ConsumerGroupDescribeResponse {
        groups,
        ..ConsumerGroupDescribeResponse::default()
    }
}

async fn describe(
    context: RequestContext<'_>,
    id: &str,
) -> Result<DescribedGroup, (ErrorCode, String)> {
    let permit = context
        .permit(op::Describe, Group(id.to_owned()))
        .map_err(|it| denial(&it))?;
    let group = groups::describe_consumers(context, permit)
        .await
        .map_err(|it| (group_code(&it), it.to_string()))?;
    let image = context.node.image();
    let members: Vec<_> = group
        .members
        .into_iter()
        .map(|it| member(&image, it))
        .collect();
    let assignments = members
        .iter()
        .flat_map(|it| [&it.assignment, &it.target_assignment]);
    authorize_topics(context, &image, assignments)?;
    Ok(DescribedGroup {
        group_state: group.state.as_str().to_owned(),
        group_epoch: group.epoch,
        assignment_epoch: group.assignment_epoch,
        assignor_name: group.assignor.name().to_owned(),
        members,
        ..DescribedGroup::default()
    })
}

pub(crate) fn authorize_topics<'a>(
    context: RequestContext<'_>,
    image: &Image,
    assignments: impl Iterator<Item = &'a Assignment>,
) -> Result<(), (ErrorCode, String)> {
    if assignments
        .flat_map(|it| &it.topic_partitions)
        .any(|assigned| {
            context
                .permit_in(image, op::Describe, Topic(&assigned.topic_name))
                .is_err()
        })
    {
        let message = "the user lacks the right Describe on a topic of the group; see `laminarmq acl explain`";
        return Err((ErrorCode::TOPIC_AUTHORIZATION_FAILED, message.to_owned()));
    }
    Ok(())
}

fn member(image: &Image, member: ConsumerMemberDescription) -> Member {
    Member {
        member_id: member.member.id,
        instance_id: member.member.instance,
        rack_id: member.rack,
        member_epoch: member.epoch,
        client_id: member.client_id,
        client_host: member.client_host,
        subscribed_topic_names: member.topics,
        subscribed_topic_regex: member.pattern,
        assignment: assignment(image, &member.assigned),
        target_assignment: assignment(image, &member.target),
        member_type: i8::from(!member.is_classic),
    }
}

/// Deleted topics are left out.
pub(crate) fn assignment(image: &Image, partitions: &Partitions) -> Assignment {
    let topic = |(topic_id, partitions)| {
        let topic_name = image.topic_by_id(topic_id)?.topic.name.clone();
        Some(TopicPartitions {
            topic_id,
            topic_name,
            partitions,
        })
    };
    Assignment {
        topic_partitions: by_topic(partitions).into_iter().filter_map(topic).collect(),
    }
}
