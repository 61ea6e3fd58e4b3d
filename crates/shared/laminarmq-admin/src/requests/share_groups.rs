//! The members and offsets of share groups.

use std::collections::BTreeMap;

use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use laminarmq_kafka::messages::delete_share_group_offsets::DeleteShareGroupOffsetsRequestTopic;
use laminarmq_kafka::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsResponseTopic,
};
use laminarmq_kafka::messages::share_group_describe::Member;
use laminarmq_kafka::messages::{
    AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequest, ShareGroupDescribeRequest,
};

use crate::{
    ClientError, Coordinator, DescribedGroup, DescribedMember, GroupState, SHARE, TopicOffsets,
};

/// How far a share group has come, in the partitions that know it.
#[derive(Debug, Clone, Default)]
pub struct ShareOffsets {
    /// The offsets of the oldest unfinished jobs.
    pub start: TopicOffsets,
    /// The numbers of unfinished jobs, if the broker reports them.
    pub unfinished: TopicOffsets,
    /// The partitions whose leaders have not responded.
    pub missing: BTreeMap<String, BTreeMap<i32, ClientError>>,
}

impl Coordinator {
    pub(crate) async fn describe_share_group(&self) -> Result<DescribedGroup, ClientError> {
        let request = |_| ShareGroupDescribeRequest {
            group_ids: vec![self.group().to_owned()],
            ..ShareGroupDescribeRequest::default()
        };
        let describing = self.ask(request, |mut response| {
            let group = self.present(response.groups.pop())?;
            self.check("describe", group.error_code, group.error_message)?;
            let mut members = Vec::from_iter(group.members.into_iter().map(described_member));
            members.sort_by(|a, b| a.id.cmp(&b.id));
            Ok(DescribedGroup {
                name: group.group_id,
                state: GroupState::of(&group.group_state),
                protocol_type: SHARE.to_owned(),
                assignor: (!members.is_empty()).then_some(group.assignor_name),
                members,
            })
        });
        match describing.await {
            Err(ClientError::Unsupported { .. }) => {
                Err(ClientError::NoSuchGroup(self.group().to_owned()))
            }
            described => described,
        }
    }

    pub async fn share_offsets(&self) -> Result<ShareOffsets, ClientError> {
        let request = |_| DescribeShareGroupOffsetsRequest {
            groups: vec![DescribeShareGroupOffsetsRequestGroup {
                group_id: self.group().to_owned(),
                topics: None,
            }],
        };
        self.ask(request, |mut response| {
            let group = self.present(response.groups.pop())?;
            self.check("describe", group.error_code, group.error_message)?;
            let mut offsets = ShareOffsets::default();
            group
                .topics
                .into_iter()
                .for_each(|topic| offsets.add(topic));
            Ok(offsets)
        })
        .await
    }

    /// Sets the start offsets of a share group without members.
    pub async fn set_share_offsets(&self, offsets: &TopicOffsets) -> Result<(), ClientError> {
        let topics = offsets
            .iter()
            .map(|(topic, starts)| AlterShareGroupOffsetsRequestTopic {
                topic_name: topic.clone(),
                partitions: starts
                    .iter()
                    .map(|(&partition_index, &start_offset)| {
                        AlterShareGroupOffsetsRequestPartition {
                            partition_index,
                            start_offset,
                        }
                    })
                    .collect(),
            });
        let request = AlterShareGroupOffsetsRequest {
            group_id: self.group().to_owned(),
            topics: topics.collect(),
        };
        let action = "set the offsets of";
        self.ask(
            |_| request.clone(),
            |response| {
                self.check(action, response.error_code, response.error_message)?;
                let mut partitions = response
                    .responses
                    .into_iter()
                    .flat_map(|topic| topic.partitions);
                partitions.try_for_each(|partition| {
                    self.check(action, partition.error_code, partition.error_message)
                })
            },
        )
        .await
    }

    /// Deletes the offsets of a share group without members in a topic.
    pub async fn forget_share_offsets(&self, topic: &str) -> Result<(), ClientError> {
        const ACTION: &str = "delete the offsets of";
        let request = |_| DeleteShareGroupOffsetsRequest {
            group_id: self.group().to_owned(),
            topics: vec![DeleteShareGroupOffsetsRequestTopic {
                topic_name: topic.to_owned(),
            }],
        };
        self.ask(request, |mut response| {
            self.check(ACTION, response.error_code, response.error_message)?;
            let topic = self.present(response.responses.pop())?;
            self.check(ACTION, topic.error_code, topic.error_message)
        })
        .await
    }

    pub(crate) fn present<T>(&self, result: Option<T>) -> Result<T, ClientError> {
        result.ok_or_else(|| {
            let what = format!("the response has no result for group `{}`", self.group());
            ClientError::refused(what, ErrorCode::UNKNOWN_SERVER_ERROR, None)
        })
    }

    pub(crate) fn check(
        &self,
        action: &str,
        code: ErrorCode,
        message: Option<String>,
    ) -> Result<(), ClientError> {
        let group = self.group().to_owned();
        match code {
            ErrorCode::NONE => Ok(()),
            // The second: share groups are not enabled, so there are none.
            ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::UNSUPPORTED_VERSION => {
                Err(ClientError::NoSuchGroup(group))
            }
            ErrorCode::NON_EMPTY_GROUP => Err(ClientError::GroupInUse(group)),
            code => Err(ClientError::refused(
                format!("cannot {action} group `{group}`"),
                code,
                message,
            )),
        }
    }
}

impl ShareOffsets {
    fn add(&mut self, topic: DescribeShareGroupOffsetsResponseTopic) {
        let name = || topic.topic_name.clone();
        for partition in topic.partitions {
            let number = partition.partition_index;
            if !partition.error_code.is_none() {
                let what = format!("cannot describe the jobs of {}/{number}", name());
                let error =
                    ClientError::refused(what, partition.error_code, partition.error_message);
                self.missing
                    .entry(name())
                    .or_default()
                    .insert(number, error);
                continue;
            }
            if partition.start_offset >= 0 {
                self.start
                    .entry(name())
                    .or_default()
                    .insert(number, partition.start_offset);
            }
            if partition.lag >= 0 {
                self.unfinished
                    .entry(name())
                    .or_default()
                    .insert(number, partition.lag);
            }
        }
    }
}

fn described_member(member: Member) -> DescribedMember {
    let topics = member.assignment.topic_partitions.into_iter();
    DescribedMember {
        id: member.member_id,
        instance: None,
        client: member.client_id,
        host: member.client_host.trim_start_matches('/').to_owned(),
        assignment: topics.map(|it| (it.topic_name, it.partitions)).collect(),
    }
}
