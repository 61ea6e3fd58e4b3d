//! Takes a request in the encoding of an [`Rpc`] to the leader of a partition, on this node or another.
//!
//! Each counts as [`Effect::Cumulative`]. After [`ShardError::Unconfirmed`], the caller decides whether a repetition is safe.

use super::rpc::RpcError;
use super::{Attempts, Cluster, Deadline, Effect, LeaderCache, Rpc};
use crate::limits::RPC_WAIT_MAX;
use bytes::Bytes;
use laminarmq_replica::GroupId;
use laminarmq_types::ShardError;
use laminarmq_types::ids::NodeId;
use std::time::Duration;
use tokio::time::timeout;

/// A request that only the leader of a partition can serve. Any other node responds with [`ShardError::NotLeader`].
pub trait LeaderRequest: Sync {
    type Response: Send;

    const RPC: Rpc;

    fn group(&self) -> GroupId;

    fn encode(&self) -> Bytes;

    /// `None`: invalid input.
    fn decode_response(bytes: Bytes) -> Option<Result<Self::Response, ShardError>>;

    /// Serves the request on this node.
    fn serve(&self) -> impl Future<Output = Result<Self::Response, ShardError>> + Send;
}

impl Cluster {
    /// Returns the response of the partition's leader, and waits at most `wait` for one.
    pub async fn ask_leader<Q: LeaderRequest>(
        &self,
        request: &Q,
        wait: Duration,
    ) -> Result<Q::Response, ShardError> {
        let attempt = |leader| async move {
            if leader == self.me {
                request.serve().await
            } else {
                self.ask_node(leader, request).await
            }
        };
        follow_leader(&self.leaders, request.group(), wait, attempt).await
    }

    async fn ask_node<Q: LeaderRequest>(
        &self,
        node: NodeId,
        request: &Q,
    ) -> Result<Q::Response, ShardError> {
        let response = self
            .call_leader(node, Q::RPC, request.encode(), RPC_WAIT_MAX)
            .await;
        match response.map_err(|error| RpcError { node, error }) {
            Ok(bytes) => Q::decode_response(bytes).unwrap_or(Err(ShardError::Unconfirmed)),
            Err(error) if error.had_no_effect() => Err(ShardError::NotLeader),
            Err(error) => {
                tracing::warn!(%error, request = ?Q::RPC, "the outcome of a forwarded request is unknown");
                Err(ShardError::Unconfirmed)
            }
        }
    }
}

/// Runs `attempt` with the known leader of the group, until a node accepts the request.
async fn follow_leader<T, F: Future<Output = Result<T, ShardError>>>(
    leaders: &LeaderCache,
    group: GroupId,
    wait: Duration,
    attempt: impl Fn(NodeId) -> F,
) -> Result<T, ShardError> {
    let deadline = Deadline::after(wait, leaders);
    let attempt = &attempt;
    let at_leader = move || async move {
        let leader = leaders.node(group).ok_or(ShardError::NotLeader)?;
        match timeout(deadline.left(), attempt(leader)).await {
            Ok(Err(ShardError::NotAvailable)) => Err(ShardError::NotLeader),
            Ok(result) => result,
            Err(_) => Err(ShardError::Unconfirmed),
        }
    };
    Attempts::new(Effect::Cumulative)
        .run(deadline, at_leader)
        .await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::PartitionLeader;
    use laminarmq_replica::Term;
    use std::future::{pending, ready};
    use std::sync::Mutex;

    const GROUP: GroupId = GroupId(77);
    const LONG: Duration = Duration::from_secs(60);

    fn elect(leaders: &LeaderCache, node: i32) {
        let (term, node) = (Term(node.unsigned_abs()), NodeId::new(node));
        leaders.learn(GROUP, PartitionLeader { term, node });
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_follows_the_leader_until_one_accepts_it() {
        let (leaders, asked) = (LeaderCache::new(), Mutex::new(Vec::new()));
        let attempt = |node: NodeId| {
            asked.lock().unwrap().push(node.get());
            elect(&leaders, node.get() + 1);
            ready(match node.get() {
                1 => Err(ShardError::NotLeader),
                2 => Err(ShardError::NotAvailable),
                _ => Ok("served"),
            })
        };
        let request = follow_leader(&leaders, GROUP, LONG, attempt);
        // No leader is known when the request starts.
        let (response, ()) = tokio::join!(biased; request, async { elect(&leaders, 1) });
        assert_eq!(response, Ok("served"));
        assert_eq!(*asked.lock().unwrap(), [1, 2, 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_that_may_have_had_an_effect_is_not_repeated() {
        let (leaders, asked) = (LeaderCache::new(), Mutex::new(0));
        elect(&leaders, 1);
        let attempt = |_| {
            *asked.lock().unwrap() += 1;
            ready(Err::<(), _>(ShardError::Unconfirmed))
        };
        let response = follow_leader(&leaders, GROUP, LONG, attempt).await;
        assert_eq!(response, Err(ShardError::Unconfirmed));
        assert_eq!(*asked.lock().unwrap(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_timeout_says_whether_the_request_may_have_had_an_effect() {
        let (leaders, wait) = (LeaderCache::new(), Duration::from_millis(1));
        elect(&leaders, 1);
        let refuses = |_| ready(Err::<(), _>(ShardError::NotLeader));
        let response = follow_leader(&leaders, GROUP, wait, refuses).await;
        assert_eq!(response, Err(ShardError::NotLeader));
        let response: Result<(), _> = follow_leader(&leaders, GROUP, wait, |_| pending()).await;
        assert_eq!(response, Err(ShardError::Unconfirmed));
    }
}
