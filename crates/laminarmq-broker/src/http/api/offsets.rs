//! Reads, commits and resets the offsets of groups.

use super::call::partitions;
use super::groups::OfGroup;
use super::isolation::Isolation;
use super::operation::Json;
use super::positions::Position;
use super::topics::OffsetChange;
use super::{Call, Problem};
use laminarmq_kafka::messages::offset_commit::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use laminarmq_kafka::messages::{OffsetCommitRequest, OffsetFetchRequest};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Offsets by topic and partition.
pub(super) type Committed = BTreeMap<String, BTreeMap<i32, i64>>;

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Offsets {
    offsets: Vec<Offset>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Offset {
    topic: String,
    partition: i32,
    /// Of the next record to read.
    offset: i64,
}

impl Call {
    pub(super) async fn committed(&self, group: &str) -> Result<Committed, Problem> {
        let request = OffsetFetchRequest {
            group_id: group.to_owned(),
            topics: None,
            ..Default::default()
        };
        let topics = self
            .at_coordinator(group, |node| {
                let asking = self.ask_node(node, 7, &request);
                async {
                    asking
                        .await
                        .and_then(|it| Problem::check(it.error_code, None).map(|()| it.topics))
                }
            })
            .await?;
        let offsets = topics.into_iter().map(|topic| {
            let partitions = topic
                .partitions
                .iter()
                .filter(|it| it.committed_offset >= 0);
            (
                topic.name.clone(),
                partitions
                    .map(|it| (it.partition_index, it.committed_offset))
                    .collect(),
            )
        });
        Ok(offsets.collect())
    }

    async fn commit(&self, group: &str, offsets: Committed) -> Result<(), Problem> {
        let partition = |(partition_index, committed_offset)| OffsetCommitRequestPartition {
            partition_index,
            committed_offset,
            ..Default::default()
        };
        let topics = offsets
            .into_iter()
            .map(|(name, offsets)| OffsetCommitRequestTopic {
                name,
                partitions: offsets.into_iter().map(partition).collect(),
                ..Default::default()
            });
        let request = OffsetCommitRequest {
            group_id: group.to_owned(),
            topics: topics.collect(),
            ..Default::default()
        };
        self.at_coordinator(group, |node| {
            let asking = self.ask_node(node, 8, &request);
            async {
                asking
                    .await?
                    .topics
                    .iter()
                    .flat_map(|it| &it.partitions)
                    .try_for_each(|it| Problem::check(it.error_code, None))
            }
        })
        .await
    }
}

pub(super) async fn list(
    call: Call,
    OfGroup { group }: OfGroup,
    (): (),
) -> Result<Json<Offsets>, Problem> {
    let of_topic = |(topic, offsets): (String, BTreeMap<_, _>)| {
        offsets.into_iter().map(move |(partition, offset)| Offset {
            topic: topic.clone(),
            partition,
            offset,
        })
    };
    Ok(Json(Offsets {
        offsets: call
            .committed(&group)
            .await?
            .into_iter()
            .flat_map(of_topic)
            .collect(),
    }))
}

pub(super) async fn commit(
    call: Call,
    OfGroup { group }: OfGroup,
    Json(given): Json<Offsets>,
) -> Result<(), Problem> {
    let mut offsets = Committed::new();
    for Offset {
        topic,
        partition,
        offset,
    } in given.offsets
    {
        partitions(&*call.topic(&topic)?, Some(partition))?;
        if offset < 0 {
            return Err(Problem::invalid(format!("the offset {offset} is negative")));
        }
        offsets.entry(topic).or_default().insert(partition, offset);
    }
    call.commit(&group, offsets).await
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Reset {
    topic: String,
    /// Without it, all.
    partition: Option<i32>,
    to: Position,
    /// Only says what would change.
    #[serde(default)]
    dry_run: bool,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct ResetOffsets {
    partitions: Vec<OffsetChange>,
}

pub(super) async fn reset(
    call: Call,
    OfGroup { group }: OfGroup,
    Json(reset): Json<Reset>,
) -> Result<Json<ResetOffsets>, Problem> {
    let topic = call.topic(&reset.topic)?;
    let targets = call
        .resolve(
            &topic,
            &partitions(&topic, reset.partition)?,
            reset.to,
            Isolation::ReadCommitted,
        )
        .await?;
    let before = call
        .committed(&group)
        .await?
        .remove(&reset.topic)
        .unwrap_or_default();
    let partitions = targets
        .iter()
        .map(|(&partition, &to)| OffsetChange {
            partition,
            from: before.get(&partition).copied(),
            to,
        })
        .collect();
    if !reset.dry_run {
        call.commit(&group, [(reset.topic, targets)].into()).await?;
    }
    Ok(Json(ResetOffsets { partitions }))
}
