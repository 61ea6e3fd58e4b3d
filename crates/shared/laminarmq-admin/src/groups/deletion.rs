//! Deletes a group, or its offsets in one topic.

use laminarmq_kafka::ErrorCode;

use super::progress::Progress;
use crate::{Admin, ClientError, Coordinator, DescribedGroup, SHARE, TopicOffsets};

#[derive(Debug)]
pub struct DeletionPlan {
    group: String,
    /// `None`: the whole group.
    topic: Option<String>,
    is_share: bool,
    /// Those that would be lost.
    offsets: TopicOffsets,
}

/// Fails if the group does not exist, or its members would prevent the deletion.
pub async fn plan_deletion(
    admin: &Admin,
    group: &str,
    topic: Option<&str>,
) -> Result<DeletionPlan, ClientError> {
    let coordinator = Coordinator::of(admin, group);
    let described = match coordinator.describe().await {
        // Kafka also has kinds of groups that no request of this client describes.
        Err(ClientError::NoSuchGroup(_)) => None,
        described => Some(described?),
    };
    if let Some(described) = &described {
        check_unused(described, topic)?;
    }
    let protocol_type = described.as_ref().map_or("", |group| &group.protocol_type);
    let progress = Progress::fetch(&coordinator, protocol_type).await?;
    let mut offsets = progress.offsets().clone();
    if described.is_none() && offsets.is_empty() {
        return Err(ClientError::NoSuchGroup(group.to_owned()));
    }
    offsets.retain(|name, _| topic.is_none_or(|topic| topic == name));
    Ok(DeletionPlan {
        group: group.to_owned(),
        topic: topic.map(str::to_owned),
        is_share: protocol_type == SHARE,
        offsets,
    })
}

fn check_unused(group: &DescribedGroup, topic: Option<&str>) -> Result<(), ClientError> {
    let name = &group.name;
    let mut members = group.members.iter();
    match topic {
        _ if group.members.is_empty() => Ok(()),
        Some(topic) if group.protocol_type != SHARE => {
            if !members.any(|member| member.assignment.contains_key(topic)) {
                return Ok(());
            }
            let what = format!("cannot delete the offsets of group `{name}` in `{topic}`");
            Err(ClientError::refused(
                what,
                ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC,
                None,
            ))
        }
        _ => Err(ClientError::GroupInUse(name.clone())),
    }
}

impl DeletionPlan {
    /// One number for each offset that would be lost.
    pub fn partitions(&self) -> Vec<i32> {
        let topics = self.offsets.values();
        topics.flat_map(|offsets| offsets.keys().copied()).collect()
    }

    /// Fails if more offsets would be lost than an earlier plan has `shown`.
    pub fn check_at_most(&self, shown: usize) -> Result<(), ClientError> {
        if self.partitions().len() <= shown {
            return Ok(());
        }
        let what = format!("group `{}` has offsets in more partitions", self.group);
        Err(ClientError::PlanOutdated { what })
    }

    pub async fn apply(&self, admin: &Admin) -> Result<(), ClientError> {
        let coordinator = Coordinator::of(admin, &self.group);
        match &self.topic {
            None => coordinator.delete().await,
            Some(topic) if self.is_share => coordinator.forget_share_offsets(topic).await,
            Some(topic) => coordinator.forget_offsets(topic, &self.partitions()).await,
        }
    }
}
