//! Describes groups with the consumer protocol (KIP-848), which Kafka leaves out of DescribeGroups.

use laminarmq_kafka::messages::ConsumerGroupDescribeRequest;
use laminarmq_kafka::messages::consumer_group_describe::Member;

use crate::{CONSUMER, ClientError, Coordinator, DescribedGroup, DescribedMember, GroupState};

impl Coordinator {
    pub(crate) async fn describe_consumer_group(&self) -> Result<DescribedGroup, ClientError> {
        let request = |_| ConsumerGroupDescribeRequest {
            group_ids: vec![self.group().to_owned()],
            ..ConsumerGroupDescribeRequest::default()
        };
        self.ask(request, |mut response| {
            let group = self.present(response.groups.pop())?;
            self.check("describe", group.error_code, group.error_message)?;
            let mut members = Vec::from_iter(group.members.into_iter().map(described_member));
            members.sort_by(|one, other| one.id.cmp(&other.id));
            Ok(DescribedGroup {
                name: group.group_id,
                state: GroupState::of(&group.group_state),
                protocol_type: CONSUMER.to_owned(),
                assignor: (!members.is_empty()).then_some(group.assignor_name),
                members,
            })
        })
        .await
    }
}

fn described_member(member: Member) -> DescribedMember {
    let topics = member.assignment.topic_partitions.into_iter();
    DescribedMember {
        id: member.member_id,
        instance: member.instance_id,
        client: member.client_id,
        host: member.client_host.trim_start_matches('/').to_owned(),
        assignment: topics
            .map(|topic| (topic.topic_name, topic.partitions))
            .collect(),
    }
}
