//! Describes topics, adds partitions to them, and deletes them. A [`NewTopic`](crate::NewTopic) is its own plan, because it replaces nothing.

mod deletion;
mod sizes;
mod usage;

pub use deletion::{DeletionExtent, DeletionPlan, deletable, plan_deletion};
pub use sizes::{Growth, Sizes, places};
pub use usage::{Usage, usage_of_partitions, usage_of_range, usage_of_topics};

use crate::{Admin, ClientError, Missing, Partial, Span, Topic};

#[derive(Debug)]
pub struct Description {
    /// It names no leader that has not responded, although the metadata may still do so.
    pub topic: Topic,
    pub bounds: Partial<Span>,
}

pub async fn describe(admin: &Admin, name: &str) -> Result<Description, ClientError> {
    let numbers = admin.topic(name, Missing::Refuse).await?.numbers();
    let bounds = admin.known_bounds(name, &numbers).await;
    // Leaders may have changed during the requests.
    let mut topic = admin.topic(name, Missing::Refuse).await?;
    for partition in &mut topic.partitions {
        let error = bounds.missing.get(&partition.index);
        let has_responded = error.is_none_or(ClientError::is_leader_blocked);
        partition.leader = partition.leader.filter(|_| has_responded);
    }
    Ok(Description { topic, bounds })
}

#[derive(Debug, Clone, Copy)]
pub enum Partitions {
    Total(i32),
    More(i32),
}

/// It has the total, so a repeated application adds nothing. The broker rejects a total that is not higher than the present one.
#[derive(Debug, Clone)]
pub struct PartitionsPlan {
    pub topic: String,
    pub before: i32,
    pub total: i32,
}

pub fn plan_partitions(topic: &Topic, wanted: Partitions) -> PartitionsPlan {
    let before = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
    PartitionsPlan {
        topic: topic.name.clone(),
        before,
        total: match wanted {
            Partitions::Total(total) => total,
            Partitions::More(count) => before.saturating_add(count),
        },
    }
}

impl PartitionsPlan {
    pub async fn validate(&self, admin: &Admin) -> Result<(), ClientError> {
        admin.add_partitions(&self.topic, self.total, true).await
    }

    pub async fn apply(&self, admin: &Admin) -> Result<(), ClientError> {
        admin.add_partitions(&self.topic, self.total, false).await
    }
}
