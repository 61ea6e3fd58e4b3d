//! Forwards metadata commands to the leader of the metadata group, local or remote.

use bytes::Bytes;
use laminarmq_broker_node::base::routing::{ProposeAnswer, Router, confirmed, propose_here};
use laminarmq_broker_node::cluster::{Cluster, LeaderRequest, Rpc, read_proposal_answer};
use laminarmq_broker_node::limits::PROPOSE_WAIT_MAX;
use laminarmq_replica::{GroupId, LogIndex};
use laminarmq_types::ShardError;
use laminarmq_types::ids::METADATA_GROUP;
use std::future::Future;
use std::pin::Pin;

/// Resolves to the log index of a command once it is committed.
type Committed = Pin<Box<dyn Future<Output = ProposeAnswer> + Send>>;

/// See the module's documentation.
pub struct Proposer<'a> {
    pub router: &'a Router,
    pub cluster: &'a Cluster,
}

impl Proposer<'_> {
    /// Sends a command to the leader. Commands that are sent one after the other to a local leader are
    /// appended in that order.
    pub async fn propose(&self, command: Bytes) -> Result<Committed, ShardError> {
        let cluster = self.cluster;
        // Without a possible change of the leader, several commands can share a sync.
        if cluster.is_alone() && cluster.leaders.node(METADATA_GROUP) == Some(cluster.me) {
            let answer = propose_here(self.router, command).await?;
            return Ok(Box::pin(confirmed(answer)));
        }
        let router = self.router;
        let proposal = Proposal { router, command };
        let result = cluster.ask_leader(&proposal, PROPOSE_WAIT_MAX).await;
        Ok(Box::pin(async { result }))
    }
}

struct Proposal<'a> {
    router: &'a Router,
    command: Bytes,
}

impl LeaderRequest for Proposal<'_> {
    type Response = LogIndex;

    const RPC: Rpc = Rpc::Propose;

    fn group(&self) -> GroupId {
        METADATA_GROUP
    }

    fn encode(&self) -> Bytes {
        self.command.clone()
    }

    fn decode_response(bytes: Bytes) -> Option<ProposeAnswer> {
        read_proposal_answer(&bytes)
    }

    async fn serve(&self) -> ProposeAnswer {
        confirmed(propose_here(self.router, self.command.clone()).await?).await
    }
}
