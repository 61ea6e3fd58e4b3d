//! Describes the Raft group of the cluster metadata. Only its leader knows how far the other members are, so every node asks it.

use crate::RequestContext;
use crate::security::access::{Cluster, Permit, op};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::cluster::Quorum;
use laminarmq_broker_node::limits::{QUORUM_WAIT_MAX, TICK};
use laminarmq_types::ShardError;
use laminarmq_types::ids::METADATA_GROUP;
use tokio::time::timeout;

/// Returns the leader's view. If no leader responds, it returns the view of this node, without a leader.
pub async fn describe(
    context: RequestContext<'_>,
    _: Permit<op::Describe, Cluster>,
) -> Result<Quorum, ShardError> {
    if let Ok(Some(quorum)) = timeout(QUORUM_WAIT_MAX, from_leader(context)).await {
        return Ok(quorum);
    }
    let own = context.node.describe_replica(METADATA_GROUP).await?;
    let mut quorum = Quorum::of(&own);
    quorum.leader = quorum.leader.filter(|_| own.is_leader);
    Ok(quorum)
}

/// Retries during an election. `None`: no leader is to be expected.
async fn from_leader(context: RequestContext<'_>) -> Option<Quorum> {
    let cluster = &context.node.cluster;
    loop {
        let own = Quorum::of(&context.node.describe_replica(METADATA_GROUP).await.ok()?);
        if let Some(leader) = own.leader {
            if leader == cluster.me {
                return Some(own);
            }
            if cluster.peers.is_connected(leader)
                && let Some(quorum) = cluster.quorum_of(leader).await
            {
                return Some(quorum);
            }
        }
        if cluster.has_lost_quorum() {
            return None;
        }
        pause(TICK).await;
    }
}
