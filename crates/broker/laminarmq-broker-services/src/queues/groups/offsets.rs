//! The start offsets and the lag of share groups.

use super::leaders::{ask_each, partitions_of};
use super::members::ask_coordinator;
use crate::RequestContext;
use crate::groups::{ByPartition, OffsetError, Partitions};
use crate::security::access::{Group, Permit, Topic, op};
use laminarmq_control::queues::PartitionProgress;
use laminarmq_control::queues::shares::LeaderError;
use laminarmq_coordinator::groups::{GroupError, OffsetKey, ShareRequest};
use laminarmq_metadata::{Image, TopicImage};
use laminarmq_types::limits::SHARE_LEADERS_WAIT_MAX;
use laminarmq_types::topic_names::is_internal;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, Copy)]
pub struct ShareOffset {
    /// That of the oldest unfinished job.
    pub start_offset: i64,
    pub leader_epoch: i32,
    /// The number of unfinished jobs.
    pub lag: i64,
}

/// Returns the offsets of the `wanted` partitions in request order, or those of all topics of the group that the caller may describe.
/// Missing topics and groups have none.
pub async fn describe_share_offsets(
    context: RequestContext<'_>,
    permit: Permit<op::Describe, Group<String>>,
    wanted: Option<Partitions>,
) -> Result<ByPartition<Option<ShareOffset>>, GroupError> {
    let image = context.node.image();
    let group = permit.name();
    let stored = match ask_coordinator(context, &permit, ShareRequest::Describe).await {
        Err(GroupError::NotFound | GroupError::NotShare) => Vec::new(),
        described => described?.topics,
    };
    let wanted = wanted.unwrap_or_else(|| {
        let topics = stored
            .iter()
            .filter_map(|id| image.topic_by_id(*id))
            .chain(image.queue(group));
        let visible = topics.filter(|topic| context.may(op::Describe, Topic(topic)).is_some());
        let numbers = |topic: &TopicImage| partitions_of(topic).map(|key| key.partition).collect();
        Vec::from_iter(BTreeMap::from_iter(
            visible.map(|topic| (topic.topic.name.clone(), numbers(topic))),
        ))
    });
    let mut keys = BTreeSet::new();
    let mut topics = Vec::new();
    for (topic, numbers) in wanted {
        let is_allowed = context.permit(op::Describe, Topic(&topic)).is_ok();
        if is_allowed {
            keys.extend(
                numbers
                    .iter()
                    .filter_map(|it| job_partition(&image, &topic, *it)),
            );
        }
        topics.push((topic, numbers, is_allowed));
    }
    let keys = Vec::from_iter(keys);
    let found = ask_each(context.node, &keys, SHARE_LEADERS_WAIT_MAX, |leader| {
        leader.describe(group)
    })
    .await;
    let found = BTreeMap::from_iter(keys.into_iter().zip(found));
    let results = topics.into_iter().map(|(topic, numbers, is_allowed)| {
        let result = |number| match job_partition(&image, &topic, number) {
            _ if !is_allowed => Err(OffsetError::Denied),
            Some(key) => offset(&found[&key]),
            None => Ok(None),
        };
        let partitions = numbers
            .into_iter()
            .map(|number| (number, result(number)))
            .collect();
        (topic, partitions)
    });
    Ok(results.collect())
}

/// A partition that exists, and that share groups can read.
pub(super) fn job_partition(image: &Image, topic: &str, partition: i32) -> Option<OffsetKey> {
    let topic = &image.topic(topic).filter(|_| !is_internal(topic))?.topic;
    topic.partition(partition).map(|_| OffsetKey {
        topic: topic.id,
        partition,
    })
}

fn offset(
    described: &Result<Option<PartitionProgress>, LeaderError>,
) -> Result<Option<ShareOffset>, OffsetError> {
    match described {
        Ok(Some(progress)) => Ok(Some(ShareOffset {
            start_offset: progress.start_offset,
            leader_epoch: progress.leader_epoch,
            lag: progress.counts.unfinished().try_into().unwrap_or(i64::MAX),
        })),
        Ok(None) | Err(LeaderError::NoPartition) => Ok(None),
        Err(error) => Err(OffsetError::Leader(error.clone())),
    }
}
