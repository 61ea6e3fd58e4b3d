//! Reads, commits and resets the offsets of groups.

use super::call::{Call, check_partition, partitions};
use super::operation::Json;
use super::parameters::OfGroup;
use super::positions::{GivenPosition, OffsetChange};
use super::problem::Problem;
use laminarmq_admin::{Isolation, positions};
use laminarmq_kafka::ErrorCode;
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
                    asking.await.and_then(|response| {
                        Problem::check(response.error_code, None).map(|()| response.topics)
                    })
                }
            })
            .await?;
        let offsets = topics.into_iter().map(|topic| {
            let partitions = topic
                .partitions
                .iter()
                .filter(|partition| partition.committed_offset >= 0);
            (
                topic.name.clone(),
                partitions
                    .map(|partition| (partition.partition_index, partition.committed_offset))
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
                    .flat_map(|topic| &topic.partitions)
                    .try_for_each(|result| match result.error_code {
                        ErrorCode::GROUP_ID_NOT_FOUND => Err(Problem::invalid(
                            "queues and share groups have no committed offsets",
                        )),
                        code => Problem::check(code, None),
                    })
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
        check_partition(&*call.topic(&topic)?, partition)?;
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
    to: GivenPosition,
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
    let numbers = partitions(&topic, reset.partition)?;
    let to = reset.to.0;
    let admin = call.admin();
    let isolation = Isolation::ReadCommitted;
    let known = positions::look_up(&admin, &call, &reset.topic, &numbers, &[to], isolation).await?;
    let mut targets = BTreeMap::new();
    let mut mistakes = Vec::new();
    for (partition, (bounds, found)) in known.complete()? {
        targets.insert(partition, to.resolve(bounds, &found));
        let mistake = to.check(bounds, &found, call.node().env.now_ms()).err();
        mistakes.extend(mistake.map(|mistake| Problem::mistake(partition, &mistake)));
    }
    // Partitions differ in their lengths, so an offset that one of them has is no mistake.
    if mistakes.len() == targets.len() {
        return Err(mistakes.swap_remove(0).about("no offset was changed"));
    }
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
