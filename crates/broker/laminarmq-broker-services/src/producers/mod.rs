//! The ids and the state of idempotent producers.

pub mod task;

use super::RequestContext;
use super::security::access::{Cluster, Permit, Topic, op};
use laminarmq_replica::ReplicaDescription;
use laminarmq_types::ShardError;

pub async fn next_id(
    context: RequestContext<'_>,
    _: Permit<op::IdempotentWrite, Cluster>,
) -> Result<i64, ShardError> {
    let node = context.node;
    node.producer_ids.next(&node.controller).await
}

/// The producers and the transactions of a partition that this node leads.
pub async fn describe(
    context: RequestContext<'_>,
    permit: Permit<op::Read, Topic<&str>>,
    partition: i32,
) -> Result<ReplicaDescription, ShardError> {
    let image = context.node.image();
    let partition = image.partition(permit.name(), partition);
    let group = partition.ok_or(ShardError::NoPartition)?.group;
    let found = context.node.describe_replica(group).await?;
    if found.is_leader {
        Ok(found)
    } else {
        Err(ShardError::NotLeader)
    }
}
