//! Asks the leaders of many partitions within one time limit.

use crate::NodeContext;
use crate::queues::leaders::{SharePartition, concurrently};
use laminarmq_control::queues::shares::LeaderError;
use laminarmq_coordinator::groups::{GroupError, OffsetKey};
use laminarmq_metadata::TopicImage;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

pub(super) fn partitions_of(topic: &TopicImage) -> impl Iterator<Item = OffsetKey> + use<> {
    let (topic, count) = (topic.topic.id, topic.topic.partitions.len());
    (0..)
        .take(count)
        .map(move |partition| OffsetKey { topic, partition })
}

/// Returns the results in order. Requests are repeated only in the first half of the time, so that partitions without a leader leave
/// some for the others.
pub(super) async fn ask_each<'a, T, F>(
    node: &'a NodeContext,
    partitions: &[OffsetKey],
    limit: Duration,
    ask: impl Fn(SharePartition<'a>) -> F,
) -> Vec<Result<T, LeaderError>>
where
    F: Future<Output = Result<T, LeaderError>>,
{
    let start = Instant::now();
    let ask = &ask;
    let requests = Vec::from_iter(partitions.iter().map(
        |&OffsetKey { topic, partition }| async move {
            if start.elapsed() >= limit {
                return Err(LeaderError::Unconfirmed);
            }
            let wait = (limit / 2).saturating_sub(start.elapsed());
            // Boxed, so that only the requests in progress take memory.
            let asking = Box::pin(ask(SharePartition {
                node,
                topic,
                partition,
                wait,
            }));
            timeout_at(start + limit, asking)
                .await
                .unwrap_or(Err(LeaderError::Unconfirmed))
        },
    ));
    concurrently(requests).await
}

/// What the result of a change in one partition means for its group. A deleted partition needs no change.
pub(super) fn confirmed(key: OffsetKey, result: Result<(), LeaderError>) -> Result<(), GroupError> {
    match result {
        Ok(()) | Err(LeaderError::NoPartition) => Ok(()),
        Err(LeaderError::TooManyGroups) => Err(GroupError::TopicFull),
        Err(error) => Err(GroupError::Unconfirmed {
            partition: key.partition,
            reason: error.to_string(),
        }),
    }
}
