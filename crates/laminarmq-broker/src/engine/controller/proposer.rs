//! Forwards metadata commands to the leader of the metadata group, local or remote.

use crate::base::routing::{ProposeAnswer, Router, confirmed, propose_here};
use crate::cluster::{Cluster, Rpc, read_proposal_answer};
use crate::limits::{PROPOSE_RETRY_WAIT, PROPOSE_WAIT_MAX};
use bytes::Bytes;
use laminarmq_core::ids::{METADATA_GROUP, NodeId};
use laminarmq_core::shard::ShardError;
use std::future::Future;
use std::pin::Pin;
use tokio::time::timeout;

/// Resolves to the log index of a command once it is committed.
type Committed = Pin<Box<dyn Future<Output = ProposeAnswer> + Send>>;

/// See the module's documentation.
pub(crate) struct Proposer<'a> {
    pub(crate) router: &'a Router,
    /// `None`: a single node, which is always the leader.
    pub(crate) cluster: Option<&'a Cluster>,
}

impl Proposer<'_> {
    /// Sends a command to the leader. Commands that are sent one after the other to a local leader are
    /// appended in that order.
    pub(crate) async fn propose(&self, command: Bytes) -> Result<Committed, ShardError> {
        let Some(cluster) = self.cluster else {
            let answer = propose_here(self.router, command).await?;
            return Ok(Box::pin(confirmed(answer)));
        };
        // Retries until there is a leader. A node that is not the leader has not accepted the command, so a
        // retry cannot duplicate it.
        let mut leaders = cluster.leaders.changes();
        let persist = async {
            loop {
                leaders.mark_unchanged();
                match self.propose_once(cluster, command.clone()).await {
                    Err(ShardError::NotLeader | ShardError::NotAvailable) => {
                        // The known leader may have just lost its leadership. The new one is learned soon.
                        let _ = timeout(PROPOSE_RETRY_WAIT, leaders.changed()).await;
                    }
                    result => return result,
                }
            }
        };
        let result = timeout(PROPOSE_WAIT_MAX, persist).await;
        let result = result.unwrap_or(Err(ShardError::NotLeader));
        Ok(Box::pin(async { result }))
    }

    async fn propose_once(&self, cluster: &Cluster, command: Bytes) -> ProposeAnswer {
        let leader = cluster.leaders.node(METADATA_GROUP);
        match leader.ok_or(ShardError::NotLeader)? {
            here if here == cluster.me => {
                confirmed(propose_here(self.router, command).await?).await
            }
            there => propose_there(cluster, there, command).await,
        }
    }
}

async fn propose_there(cluster: &Cluster, leader: NodeId, command: Bytes) -> ProposeAnswer {
    match cluster.call(leader, Rpc::Propose, command).await {
        Ok(answer) => read_proposal_answer(&answer).unwrap_or(Err(ShardError::Unconfirmed)),
        Err(error) if error.had_no_effect() => Err(ShardError::NotLeader),
        Err(error) => {
            tracing::warn!(%error, "the outcome of a metadata change is unknown");
            Err(ShardError::Unconfirmed)
        }
    }
}
