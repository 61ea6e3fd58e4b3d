//! Lists, starts and cancels moves of partitions.

use super::call::{Call, check_partition};
use super::operation::{Json, NoParameters};
use super::problem::Problem;
use laminarmq_broker_node::cluster::control::{PartitionMove, Request};
use laminarmq_broker_services::security::access::{Cluster, op};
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
            .map(move |(number, state)| (topic, number, state))
    });
    let moving = Vec::from_iter(all.filter(|(_, _, state)| state.moving.is_some()));
    if moving.is_empty() {
        return Ok(Json(Moves { moves: Vec::new() }));
    }
    let sizes = node.cluster.replica_sizes(&node.router).await;
    let moves = moving.into_iter().map(|(topic, partition, state)| {
        let from = state.source_nodes().to_vec();
        let to = state.target_nodes().to_vec();
        let size_on = |node: &u32| sizes.of(state.group, *node);
        let size = from.iter().map(size_on).max().unwrap_or(0);
        let added = Vec::from_iter(to.iter().filter(|node| !from.contains(node)));
        let bytes = size.saturating_mul(added.len() as u64);
        let bytes_copied = added
            .into_iter()
            .map(|node| size_on(node).min(size))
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
    check_partition(&*call.topic(&of.topic)?, of.partition)?;
    let partitions = vec![(of.partition, replicas)];
    Ok(call.admin().reassign(&of.topic, partitions).await?)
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
    let request = Request::Rebalance {
        dry_run,
        includes_pinned: false,
    };
    let plan: Vec<PartitionMove> = call.admin().control_any(&request).await?;
    let moves = plan.into_iter().map(|planned| Move {
        topic: planned.topic,
        partition: planned.partition,
        from: planned.from,
        to: planned.to,
        bytes: planned.bytes,
        bytes_copied: 0,
    });
    Ok(Json(Moves {
        moves: moves.collect(),
    }))
}
