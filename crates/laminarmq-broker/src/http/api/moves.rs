//! Lists, starts and cancels moves of partitions.

use super::call::partitions;
use super::gateway::{only, timeout_ms};
use super::operation::{Json, NoParameters};
use super::{Call, Problem};
use crate::cluster::control::{PartitionMove, Request};
use crate::services::security::access::{Cluster, op};
use laminarmq_kafka::messages::AlterPartitionReassignmentsRequest;
use laminarmq_kafka::messages::alter_partition_reassignments::{
    ReassignablePartition, ReassignableTopic,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Serialize, JsonSchema)]
pub(super) struct Moves {
    moves: Vec<Move>,
}

#[derive(Serialize, JsonSchema)]
struct Move {
    topic: String,
    partition: u32,
    from: Vec<u32>,
    to: Vec<u32>,
    /// For all new replicas together.
    bytes: u64,
    bytes_copied: u64,
}

pub(super) async fn list(call: Call, _: NoParameters, (): ()) -> Result<Json<Moves>, Problem> {
    call.context().permit(op::Describe, Cluster)?;
    let node = call.node();
    let image = call.node().image();
    let all = image.topics().flat_map(|topic| {
        (0..)
            .zip(&topic.topic.partitions)
            .map(move |(number, it)| (topic, number, it))
    });
    let moving = Vec::from_iter(all.filter(|it| it.2.moving.is_some()));
    if moving.is_empty() {
        return Ok(Json(Moves { moves: Vec::new() }));
    }
    let sizes = node.cluster.replica_sizes(&node.router).await;
    let moves = moving.into_iter().map(|(topic, partition, it)| {
        let from = it.source_nodes().to_vec();
        let to = it.target_nodes().to_vec();
        let size_on = |node: &u32| sizes.get(&(it.group, *node)).copied().unwrap_or(0);
        let size = from.iter().map(size_on).max().unwrap_or(0);
        let added = Vec::from_iter(to.iter().filter(|it| !from.contains(it)));
        let bytes = size.saturating_mul(added.len() as u64);
        let bytes_copied = added
            .into_iter()
            .map(|it| size_on(it).min(size))
            .fold(0, u64::saturating_add);
        Move {
            topic: topic.topic.name.clone(),
            partition,
            from,
            to,
            bytes,
            bytes_copied,
        }
    });
    Ok(Json(Moves {
        moves: moves.collect(),
    }))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct OfPartition {
    topic: String,
    partition: i32,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewMove {
    /// The nodes. The first is the preferred leader.
    to: Vec<i32>,
}

pub(super) async fn start(
    call: Call,
    of: OfPartition,
    Json(new): Json<NewMove>,
) -> Result<(), Problem> {
    reassign(&call, of, Some(new.to)).await
}

pub(super) async fn cancel(call: Call, of: OfPartition, (): ()) -> Result<(), Problem> {
    reassign(&call, of, None).await
}

async fn reassign(call: &Call, of: OfPartition, replicas: Option<Vec<i32>>) -> Result<(), Problem> {
    partitions(&*call.topic(&of.topic)?, Some(of.partition))?;
    let topics = vec![ReassignableTopic {
        name: of.topic,
        partitions: vec![ReassignablePartition {
            partition_index: of.partition,
            replicas,
        }],
    }];
    let response = call
        .ask(
            0,
            &AlterPartitionReassignmentsRequest {
                timeout_ms: timeout_ms(),
                topics,
                ..Default::default()
            },
        )
        .await?;
    Problem::check(response.error_code, response.error_message)?;
    let result = only(only(response.responses)?.partitions)?;
    Problem::check(result.error_code, result.error_message)
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Rebalance {
    /// Only returns the plan.
    #[serde(default)]
    dry_run: bool,
}

pub(super) async fn rebalance(
    call: Call,
    _: NoParameters,
    Json(Rebalance { dry_run }): Json<Rebalance>,
) -> Result<Json<Moves>, Problem> {
    let plan: Vec<PartitionMove> = call
        .control(
            call.node().node_id,
            &Request::Rebalance {
                dry_run,
                includes_pinned: false,
            },
        )
        .await?;
    let moves = plan.into_iter().map(|it| Move {
        topic: it.topic,
        partition: it.partition,
        from: it.from,
        to: it.to,
        bytes: it.bytes,
        bytes_copied: 0,
    });
    Ok(Json(Moves {
        moves: moves.collect(),
    }))
}
