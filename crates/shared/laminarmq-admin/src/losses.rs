//! What a deletion of records takes with it: records, unfinished jobs, and space.
//!
//! Nothing here fails: the broker may be a Kafka, and deletions are how an operator frees a full disk.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use laminarmq_control::losses::OffsetGaps;
use laminarmq_control::messages::Request;
use laminarmq_control::queues::{
    PartitionProgress, QueueAction, QueueDescription, QueueError, QueueRequest,
};
use laminarmq_control::usage::{Deletion, FreedSpace, UsageRequest};
use schemars::JsonSchema;
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::json;
use tokio::time::timeout;

use crate::{Admin, Place, Topic};

/// The part of a request that its deletions may take, in bytes.
const REQUEST_BYTES_MAX: usize = 60 << 10;

/// The node that describes a queue may wait some seconds for its leaders.
const QUEUE_WAIT_MAX: Duration = Duration::from_secs(15);

/// Each of these requests of a command has its own connection.
const QUEUES_AT_ONCE: usize = 8;

/// What the offsets of some topics do not show.
#[derive(Debug, Default)]
pub(crate) struct Contents {
    /// Where they are unknown, all offsets count as records.
    gaps: BTreeMap<Place, OffsetGaps>,
    /// The topics that are queues. `None`: the node has not responded, or the user may not describe the group.
    queues: BTreeMap<String, Option<QueueDescription>>,
}

impl Contents {
    pub(crate) async fn fetch(admin: &Admin, topics: &[Topic]) -> Self {
        let (gaps, queues) = tokio::join!(gaps(admin, topics), queues(admin, topics));
        Self { gaps, queues }
    }

    pub(crate) fn gaps(&self, topic: &str, partition: i32) -> OffsetGaps {
        let gaps = self.gaps.get(&(topic.to_owned(), partition));
        gaps.cloned().unwrap_or_default()
    }

    /// `kept` returns the first offset that a partition keeps, unless it is unchanged. `None`: the topic is no queue.
    pub(crate) fn jobs(&self, topic: &str, kept: impl Fn(i32) -> Option<i64>) -> Option<JobLoss> {
        Some(match self.queues.get(topic)? {
            Some(queue) => JobLoss::of(&queue.partitions, kept),
            None => JobLoss::UNKNOWN,
        })
    }

    /// Whether the topic is a queue that may hold the dead letters of others.
    pub(crate) fn may_hold_letters(&self, topic: &str) -> bool {
        self.queues.get(topic).is_some_and(|queue| {
            queue
                .as_ref()
                .is_none_or(|queue| queue.policy.dead_letter_topic.is_none())
        })
    }
}

/// The responses of the nodes that give one in time.
async fn ask_nodes<T: DeserializeOwned>(admin: &Admin, request: UsageRequest) -> Vec<T> {
    let responses = admin.control_all::<T>(&Request::Usage(request)).await;
    let responses = responses.unwrap_or_default();
    responses.into_values().flatten().collect()
}

/// For a series of requests. A node that hangs makes each of them wait as long as a query may.
fn patience(admin: &Admin) -> Duration {
    admin.options().query_timeout * 3 / 2
}

async fn gaps(admin: &Admin, topics: &[Topic]) -> BTreeMap<Place, OffsetGaps> {
    let mut found = BTreeMap::new();
    let asking = async {
        for topic in topics {
            let request = UsageRequest::Gaps(topic.name.clone());
            let responses = ask_nodes::<BTreeMap<i32, OffsetGaps>>(admin, request).await;
            for (partition, gaps) in responses.into_iter().flatten() {
                found.insert((topic.name.clone(), partition), gaps);
            }
        }
    };
    // The gaps that are known by then still improve the counts.
    timeout(patience(admin), asking).await.ok();
    found
}

/// Asks once, because a retry would delay the deletion. `None`: the node has not responded.
async fn ask_about_queues<T: DeserializeOwned>(
    admin: &Admin,
    request: QueueRequest,
) -> Option<Result<T, QueueError>> {
    let request = Request::Queue(request);
    let asking = admin.control_any::<Result<T, QueueError>>(&request);
    timeout(QUEUE_WAIT_MAX, asking).await.ok()?.ok()
}

async fn queues(admin: &Admin, topics: &[Topic]) -> BTreeMap<String, Option<QueueDescription>> {
    let mut queues = BTreeMap::new();
    for some in topics.chunks(QUEUES_AT_ONCE) {
        let mut asking = Vec::new();
        for topic in some {
            let request = QueueRequest::On(topic.name.clone(), QueueAction::Find);
            asking.push(ask_about_queues::<IgnoredAny>(admin, request));
        }
        let responses = join_all(asking).await;
        for (topic, response) in some.iter().zip(responses) {
            match response {
                None => return queues,
                Some(Err(_)) => {}
                Some(Ok(_)) => {
                    let request = QueueRequest::On(topic.name.clone(), QueueAction::Describe);
                    let described = ask_about_queues::<QueueDescription>(admin, request).await;
                    queues.insert(topic.name.clone(), described.and_then(Result::ok));
                }
            }
        }
    }
    queues
}

/// The sums over the nodes that respond, by topic. Call it before the deletion.
pub async fn freed_space(admin: &Admin, deletions: &[Deletion]) -> BTreeMap<String, FreedSpace> {
    let mut sums = BTreeMap::<String, FreedSpace>::new();
    let mut longest = 1;
    for deletion in deletions {
        longest = longest.max(json!(deletion).to_string().len() + 1);
    }
    let asking = async {
        for some in deletions.chunks((REQUEST_BYTES_MAX / longest).max(1)) {
            let request = UsageRequest::FreedBy(some.to_vec());
            let responses = ask_nodes::<BTreeMap<String, FreedSpace>>(admin, request).await;
            for (topic, space) in responses.into_iter().flatten() {
                *sums.entry(topic).or_default() += space;
            }
        }
    };
    match timeout(patience(admin), asking).await {
        Ok(()) => sums,
        Err(_) => BTreeMap::new(),
    }
}

/// The unfinished jobs among the deleted records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
pub struct JobLoss {
    /// Null if a leader has not responded, or the caller may not describe the group of the queue.
    pub count: Option<u64>,
    /// Otherwise `count` is an upper bound.
    pub is_exact: bool,
}

impl JobLoss {
    const UNKNOWN: Self = Self {
        count: None,
        is_exact: false,
    };

    fn of(partitions: &[Option<PartitionProgress>], kept: impl Fn(i32) -> Option<i64>) -> Self {
        let span = |start: i64, end: i64| u64::try_from(end.saturating_sub(start)).unwrap_or(0);
        let mut count = 0_u64;
        let mut is_exact = true;
        for (partition, progress) in (0..).zip(partitions) {
            let Some(kept) = kept(partition) else {
                continue;
            };
            let Some(progress) = progress else {
                return Self::UNKNOWN;
            };
            let unfinished = progress.counts.unfinished();
            let most = unfinished.min(span(progress.start_offset, kept));
            let least = unfinished.saturating_sub(span(kept, progress.end_offset));
            count = count.saturating_add(most);
            is_exact &= most == 0 || (least >= most && !progress.counts.is_estimate);
        }
        Self {
            count: Some(count),
            is_exact,
        }
    }
}

#[cfg(test)]
mod tests {
    use laminarmq_control::queues::Counts;

    use super::*;

    #[test]
    fn loss_is_exact_unless_finished_jobs_may_be_on_either_side() {
        let with = |ready| {
            Some(PartitionProgress {
                start_offset: 10,
                end_offset: 20,
                counts: Counts {
                    ready,
                    ..Counts::default()
                },
                ..PartitionProgress::default()
            })
        };
        let partitions = [with(10), with(4), None];
        for (starts, count, is_exact) in [
            (vec![(0, 10), (1, 3)], Some(0), true),
            (vec![(0, 13)], Some(3), true),
            (vec![(1, 20)], Some(4), true),
            (vec![(0, 13), (1, 16)], Some(7), false),
            (vec![(0, 13), (2, 1)], None, false),
            (vec![(0, i64::MAX), (1, i64::MAX)], Some(14), true),
        ] {
            let starts: BTreeMap<i32, i64> = starts.into_iter().collect();
            let loss = JobLoss::of(&partitions, |partition| starts.get(&partition).copied());
            assert_eq!(loss, JobLoss { count, is_exact }, "{starts:?}");
        }
    }
}
