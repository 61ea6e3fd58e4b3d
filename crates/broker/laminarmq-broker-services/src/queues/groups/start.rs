//! Starts a share group in the partitions of topics, at the position of `share.auto.offset.reset`.

use super::leaders::{ask_each, confirmed, partitions_of};
use crate::queues::leaders::SharePartition;
use crate::{Caller, NodeContext, RequestContext};
use laminarmq_control::queues::shares::{Change, LeaderError, Position};
use laminarmq_coordinator::groups::GroupError;
use laminarmq_kafka::Uuid;
use laminarmq_kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use laminarmq_metadata::topics::OffsetReset;
use laminarmq_types::limits::SHARE_START_TIME_MAX;
use laminarmq_types::time::millis;
use std::collections::BTreeSet;

/// The timestamp by which ListOffsets asks for the end of a partition.
const END: i64 = -1;

/// Returns the topics that may be assigned now. A later heartbeat tries the others again.
pub(super) async fn start(
    node: &NodeContext,
    group: &str,
    topics: &[Uuid],
) -> Result<Vec<Uuid>, GroupError> {
    let image = node.image();
    let reset = image.share_settings(group).offset_reset;
    let partitions = Vec::from_iter(
        topics
            .iter()
            .filter_map(|it| image.topic_by_id(*it))
            .flat_map(|it| partitions_of(it)),
    );
    let starting = ask_each(
        node,
        &partitions,
        SHARE_START_TIME_MAX,
        |partition| async move {
            let position = position(partition, reset).await?;
            partition.change(group, Change::Start(position)).await
        },
    );
    let results = starting.await;
    let mut started = BTreeSet::from_iter(partitions.iter().map(|it| it.topic));
    for (key, result) in partitions.into_iter().zip(results) {
        match confirmed(key, result) {
            // A partition that has missed the start of a group takes the oldest record anyway.
            Err(GroupError::Unconfirmed { .. }) if reset == OffsetReset::Earliest => {}
            Err(GroupError::Unconfirmed { partition, reason }) => {
                if started.remove(&key.topic) {
                    let topic = image.topic_by_id(key.topic).map(|it| &it.topic.name);
                    tracing::warn!(
                        group,
                        topic,
                        partition,
                        reason,
                        "a share group gets no records of a topic until all partitions have stored where it starts"
                    );
                }
            }
            other => other?,
        }
    }
    Ok(Vec::from_iter(started))
}

async fn position(
    partition: SharePartition<'_>,
    reset: OffsetReset,
) -> Result<Position, LeaderError> {
    let age = match reset {
        OffsetReset::Earliest => return Ok(Position::Oldest),
        OffsetReset::Latest => return Ok(Position::End),
        OffsetReset::ByDuration(age) => age,
    };
    let since_ms = partition
        .node
        .time
        .now()
        .present_ms
        .saturating_sub_unsigned(millis(age))
        .max(0);
    // The end comes first, so that a record which arrives after a search without a result is not skipped.
    let end = list_offset(partition, END).await?;
    let found = list_offset(partition, since_ms).await?;
    Ok(Position::At(if found < 0 { end } else { found }))
}

/// Negative if no record has this timestamp or a later one.
async fn list_offset(at: SharePartition<'_>, timestamp: i64) -> Result<i64, LeaderError> {
    let image = at.node.image();
    let topic = image
        .topic_by_id(at.topic)
        .ok_or(LeaderError::NoPartition)?;
    let request = ListOffsetsRequest {
        replica_id: -1,
        topics: vec![ListOffsetsTopic {
            name: topic.topic.name.clone(),
            partitions: vec![ListOffsetsPartition {
                partition_index: at.partition,
                timestamp,
                ..Default::default()
            }],
        }],
        ..Default::default()
    };
    let broker = RequestContext::new(at.node, &Caller::RELAYED_BROKER);
    let response = broker.ask_leader(topic, at.partition, &request).await;
    let mut results = response
        .iter()
        .flat_map(|it| &it.topics)
        .flat_map(|it| &it.partitions);
    match results.next() {
        Some(result) if result.error_code.is_none() => Ok(result.offset),
        Some(result) => Err(LeaderError::Refused(result.error_code.to_string())),
        None => Err(LeaderError::NoLeader),
    }
}
