//! Gives consumer groups their old offsets in a restored topic.
//!
//! A restore skips a group that has members, or has committed other offsets in the new topic. Only [`move_group`] overwrites those.

use super::{Archive, RestoreError, progress};
use crate::security::access::{Cluster, Permit, op};
use crate::{Caller, NodeContext, RequestContext};
use laminarmq_broker_node::cluster::{Attempts, Effect, Retry, Retryable};
use laminarmq_broker_node::limits::api::RESPONSE_WAIT_MAX;
use laminarmq_control::restores::{GroupMove, RestoreProgress};
use laminarmq_coordinator::groups::CommittedOffset;
use laminarmq_kafka::messages::offset_commit::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use laminarmq_kafka::messages::offset_fetch::OffsetFetchRequestTopic;
use laminarmq_kafka::messages::{OffsetCommitRequest, OffsetFetchRequest};
use laminarmq_kafka::{ErrorCode, Uuid};
use laminarmq_metadata::Topic;
use std::collections::BTreeMap;

/// Why a group does not get its offsets.
#[derive(Debug, Clone, thiserror::Error)]
enum Obstacle {
    #[error("it has members")]
    Members,
    #[error("it has committed other offsets in the meantime")]
    Committed,
    #[error("{0}")]
    Rejected(ErrorCode),
}

impl Retryable for Obstacle {
    fn retry(&self) -> Retry {
        match self {
            Self::Rejected(code) if code.retry() == Retry::IfIdempotent => Retry::IfIdempotent,
            Self::Rejected(code) if code.retriable() => Retry::Always,
            _ => Retry::Never,
        }
    }
}

/// What becomes of the offsets that a group has in the new topic.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NewOffsets {
    Keep,
    Overwrite,
}

/// The offsets that one group gets.
struct SavedGroup<'a> {
    context: RequestContext<'a>,
    topic: &'a Topic,
    name: &'a str,
    partitions: BTreeMap<i32, OffsetCommitRequestPartition>,
}

pub(super) async fn restore(
    node: &NodeContext,
    topic: &Topic,
    archive: &Archive,
) -> Result<(), RestoreError> {
    for (group, offsets) in archive.offsets().await? {
        let saved = SavedGroup::new(node, topic, archive, &group, offsets);
        let Err(obstacle) = saved.restore(NewOffsets::Keep).await? else {
            // An interrupted attempt may have skipped it.
            node.topic_restores
                .with(topic.id, |state| state.skipped_groups.remove(&group));
            continue;
        };
        // The log keeps them for `group seek`, because a restart forgets the skipped groups.
        tracing::warn!(
            topic = topic.name,
            group,
            reason = %obstacle,
            offsets = ?saved.offsets(),
            "a group does not get its offsets in a restored topic"
        );
        node.topic_restores.with(topic.id, |state| {
            state.groups_source = Some(archive.source());
            state.skipped_groups.insert(group, obstacle.to_string());
        });
    }
    Ok(())
}

/// The result still names the group if its coordinator has rejected the offsets.
pub(super) async fn move_group(
    node: &NodeContext,
    _: Permit<op::Alter, Cluster>,
    wanted: GroupMove,
) -> Result<RestoreProgress, RestoreError> {
    let _turn = node.topic_restores.planning.lock().await;
    let id = Uuid(wanted.topic_id);
    let mut progress = progress::of_cluster(node, id).await?;
    let not_skipped = || RestoreError::NotSkipped(wanted.group.clone());
    let source = progress
        .groups_source
        .clone()
        .filter(|_| progress.is_complete && progress.skipped_groups.contains_key(&wanted.group))
        .ok_or_else(not_skipped)?;
    let archive = Archive::open_topic(node, &source).await?;
    let offsets = archive.offsets().await?.remove(&wanted.group);
    let offsets = offsets.ok_or_else(not_skipped)?;
    let image = node.image();
    let topic = &image.topic_by_id(id).ok_or(RestoreError::Deleted)?.topic;
    let saved = SavedGroup::new(node, topic, &archive, &wanted.group, offsets);
    if let Err(obstacle) = saved.restore(NewOffsets::Overwrite).await? {
        progress
            .skipped_groups
            .insert(wanted.group, obstacle.to_string());
        return Ok(progress);
    }
    progress::note_move(node, &wanted).await
}

impl<'a> SavedGroup<'a> {
    fn new(
        node: &'a NodeContext,
        topic: &'a Topic,
        archive: &Archive,
        name: &'a str,
        offsets: BTreeMap<i32, CommittedOffset>,
    ) -> Self {
        let partitions = offsets
            .into_iter()
            .filter_map(|(number, old)| Some((number, restored(archive, number, old)?)));
        Self {
            context: RequestContext::new(node, &Caller::RELAYED_BROKER),
            topic,
            name,
            partitions: partitions.collect(),
        }
    }

    /// By partition.
    fn offsets(&self) -> BTreeMap<i32, i64> {
        let partitions = self.partitions.iter();
        partitions
            .map(|(number, partition)| (*number, partition.committed_offset))
            .collect()
    }

    async fn restore(&self, new: NewOffsets) -> Result<Result<(), Obstacle>, RestoreError> {
        let deadline = self.context.node.deadline(RESPONSE_WAIT_MAX);
        let mut attempts = Attempts::new(Effect::Idempotent);
        match attempts.run(deadline, || self.attempt(new)).await {
            Err(obstacle) if obstacle.retry() != Retry::Never => {
                Err(RestoreError::Coordinator(self.name.to_owned()))
            }
            result => Ok(result),
        }
    }

    async fn attempt(&self, new: NewOffsets) -> Result<(), Obstacle> {
        if new == NewOffsets::Keep {
            let saved = self.offsets();
            let committed = self.committed().await?;
            // An interrupted attempt may have committed some or all of them.
            if committed == saved {
                return Ok(());
            }
            let is_saved = |(number, offset)| saved.get(number) == Some(offset);
            if !committed.iter().all(is_saved) {
                return Err(Obstacle::Committed);
            }
        }
        self.commit().await
    }

    /// The offsets of the group in the new topic, by partition.
    async fn committed(&self) -> Result<BTreeMap<i32, i64>, Obstacle> {
        let request = OffsetFetchRequest {
            group_id: self.name.to_owned(),
            topics: Some(vec![OffsetFetchRequestTopic {
                name: self.topic.name.clone(),
                partition_indexes: (0..).take(self.topic.partitions.len()).collect(),
            }]),
            require_stable: true,
            ..Default::default()
        };
        let asking = self.context.ask_coordinator(self.name, &request);
        let response = asking.await.map_err(Obstacle::Rejected)?;
        check(response.error_code)?;
        let mut committed = BTreeMap::new();
        for partition in response.topics.iter().flat_map(|topic| &topic.partitions) {
            check(partition.error_code)?;
            if partition.committed_offset >= 0 {
                committed.insert(partition.partition_index, partition.committed_offset);
            }
        }
        Ok(committed)
    }

    async fn commit(&self) -> Result<(), Obstacle> {
        let request = OffsetCommitRequest {
            group_id: self.name.to_owned(),
            topics: vec![OffsetCommitRequestTopic {
                name: self.topic.name.clone(),
                partitions: self.partitions.values().cloned().collect(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let asking = self.context.ask_coordinator(self.name, &request);
        let response = asking.await.map_err(Obstacle::Rejected)?;
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|partition| check(partition.error_code))
    }
}

/// In a partial point, a group may be ahead of the partition. The leader epochs of the old one mean nothing in the new one.
fn restored(
    archive: &Archive,
    partition: i32,
    old: CommittedOffset,
) -> Option<OffsetCommitRequestPartition> {
    let end = archive.log(partition.try_into().ok()?)?.head.end.offset;
    Some(OffsetCommitRequestPartition {
        partition_index: partition,
        committed_offset: old.offset.min(end.get().cast_signed()),
        committed_leader_epoch: -1,
        committed_metadata: old.metadata,
    })
}

fn check(code: ErrorCode) -> Result<(), Obstacle> {
    match code {
        ErrorCode::NONE => Ok(()),
        ErrorCode::UNKNOWN_MEMBER_ID => Err(Obstacle::Members),
        // An open transaction has offsets of the group.
        ErrorCode::UNSTABLE_OFFSET_COMMIT => Err(Obstacle::Committed),
        other => Err(Obstacle::Rejected(other)),
    }
}
