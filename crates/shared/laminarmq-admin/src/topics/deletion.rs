//! Deletes topics with all their records.

use laminarmq_control::usage::LogUsage;
use laminarmq_kafka::ErrorCode;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::{places, usage_of_topics};
use crate::losses::{Contents, JobLoss};
use crate::{Admin, ClientError, Missing, Topic, queues};

#[derive(Debug, Clone)]
pub struct DeletionPlan {
    pub topic: Topic,
    /// An upper bound. `None`: a leader has not responded.
    pub records: Option<u64>,
    /// Of one replica, and of the tier. `None`: a leader has not responded, or the broker is a Kafka.
    pub bytes: Option<u64>,
    /// `None`: the topic is no queue.
    pub jobs: Option<JobLoss>,
    /// The queues that need the topic for their dead letters.
    pub dead_letters_of: Vec<String>,
    /// The sum of the end offsets, which rises with each record.
    ends: Option<u64>,
}

/// All that a plan deletes.
#[derive(Debug, Serialize, Deserialize)]
pub struct DeletionExtent {
    id: String,
    /// `None`: the plan had an unknown number of records.
    ends: Option<u64>,
}

/// Fails for a topic of the broker, as its deletion would.
pub async fn deletable(admin: &Admin, name: &str) -> Result<Topic, ClientError> {
    let topic = admin.topic(name, Missing::Refuse).await?;
    if topic.internal {
        let what = format!("cannot delete topic `{name}`");
        let cause = Some(String::from("the topic belongs to the broker"));
        return Err(ClientError::refused(
            what,
            ErrorCode::INVALID_REQUEST,
            cause,
        ));
    }
    Ok(topic)
}

/// Returns a plan for each topic.
pub async fn plan_deletion(admin: &Admin, topics: &[Topic]) -> Vec<DeletionPlan> {
    let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
    let (bounds, usage, contents) = tokio::join!(
        timeout(admin.options().query_timeout, admin.all_bounds(topics)),
        usage_of_topics(admin, &names),
        Contents::fetch(admin, topics)
    );
    let bounds = bounds.unwrap_or_default();
    let all_queues = if names.iter().any(|name| contents.may_hold_letters(name)) {
        queues::list(admin).await.unwrap_or_default()
    } else {
        Vec::new()
    };
    let mut plans = Vec::new();
    for topic in topics {
        let name = &topic.name;
        let mut records = Some(0_u64);
        let mut ends = Some(0_u64);
        for place in places(topic) {
            let Some(&(start, end)) = bounds.get(&place) else {
                records = None;
                ends = None;
                break;
            };
            let count = contents.gaps(name, place.1).records_between(start, end);
            records = records.map(|sum| sum.saturating_add(count));
            ends = ends.map(|sum| sum.wrapping_add_signed(end));
        }
        let senders = all_queues
            .iter()
            .filter(|queue| queue.policy.dead_letter_topic.as_ref() == Some(name));
        plans.push(DeletionPlan {
            topic: topic.clone(),
            records,
            bytes: (usage.get(name))
                .filter(|usage| usage.partitions == topic.partitions.len())
                .map(LogUsage::total_bytes),
            jobs: contents.jobs(name, |_| Some(i64::MAX)),
            dead_letters_of: senders.map(|queue| queue.name.clone()).collect(),
            ends,
        });
    }
    plans
}

impl DeletionPlan {
    pub fn extent(&self) -> DeletionExtent {
        DeletionExtent {
            id: self.topic.id.to_string(),
            ends: self.ends,
        }
    }

    /// Fails if this plan may delete records that an earlier one has not counted.
    pub fn check_within(&self, shown: &DeletionExtent) -> Result<(), ClientError> {
        self.topic.check_id(&shown.id)?;
        let name = &self.topic.name;
        let what = match (shown.ends, self.ends) {
            (Some(_), None) => format!("a leader of `{name}` does not say if it has new records"),
            (Some(shown), Some(ends)) if ends != shown => format!("topic `{name}` has new records"),
            _ => return Ok(()),
        };
        Err(ClientError::PlanOutdated { what })
    }

    pub async fn apply(&self, admin: &Admin) -> Result<(), ClientError> {
        let name = &self.topic.name;
        let present = admin.topic(name, Missing::Refuse).await?;
        present.check_id(&self.topic.id.to_string())?;
        admin.delete_topic(name).await
    }
}
