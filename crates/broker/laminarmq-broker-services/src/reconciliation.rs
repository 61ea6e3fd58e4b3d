//! Brings the coordinators in line with a data directory that was restored, before this node admits clients
//! (`docs/adr/0039-restores.md`).
//!
//! - Groups are lowered to the ends of the partitions that only this node has. Other partitions have the log of a majority.
//! - In a restore of the whole cluster, each node asks every transaction coordinator to fence its producers. One whose own node has
//!   finished that step knows that it is done.
//! - Each node of such a restore also pauses the schedules.
//! - A node that rejoins a running cluster names its own partitions instead, and only their transactions are aborted.

use super::context::NodeContext;
use crate::queues::schedules;
use bytes::{BufMut, Bytes};
use futures_util::future::join_all;
use laminarmq_broker_engine::coordinators::{ServiceRequest, TransactionRequest};
use laminarmq_broker_node::cluster::peer::AnswerFuture;
use laminarmq_broker_node::cluster::{LeaderRequest, Rpc, end_offset};
use laminarmq_broker_node::disk::data_dir::RestoreStep;
use laminarmq_broker_node::limits::{
    PARTITIONS_MAX, PEER_CALL_BYTES_MAX, PROPOSE_WAIT_MAX, RECONCILE_WAIT_MAX,
};
use laminarmq_coordinator::groups::{Answer, EndOffsets, OffsetKey};
use laminarmq_coordinator::transactions::Response;
use laminarmq_kafka::Uuid;
use laminarmq_replica::GroupId;
use laminarmq_replica::wire::{Cursor, Decode};
use laminarmq_types::ShardError;
use laminarmq_types::topic_names::{GROUPS_TOPIC, TRANSACTIONS_TOPIC, is_internal};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::timeout;

/// Any other response means that the request must be sent again.
const DONE: &[u8] = &[0];

const _: () = assert!(12 + PARTITIONS_MAX * 28 <= PEER_CALL_BYTES_MAX);

/// Performs the steps that are pending. One that fails is not left to a later start, where it would hit clients that have gone on.
pub async fn reconcile(node: &NodeContext) {
    let is_whole = node.reconciliation.is_pending(RestoreStep::FenceProducers);
    if is_whole {
        schedules::pause_after_restore(node).await;
        reconcile_coordinators(node, TRANSACTIONS_TOPIC, EndOffsets::new()).await;
        node.reconciliation
            .has_fenced
            .store(true, Ordering::Relaxed);
        node.reconciliation
            .finish_async(RestoreStep::FenceProducers)
            .await;
    }
    if node.reconciliation.is_pending(RestoreStep::LowerOffsets) {
        let ends = own_ends(node);
        if !ends.is_empty() {
            if !is_whole {
                reconcile_coordinators(node, TRANSACTIONS_TOPIC, ends.clone()).await;
            }
            reconcile_coordinators(node, GROUPS_TOPIC, ends).await;
        }
        node.reconciliation
            .finish_async(RestoreStep::LowerOffsets)
            .await;
    }
}

/// The end offsets of the partitions that have no other replica.
fn own_ends(node: &NodeContext) -> EndOffsets {
    let image = node.image();
    let mut ends = EndOffsets::new();
    for topic in image
        .topics()
        .map(|it| &it.topic)
        .filter(|it| !is_internal(&it.name))
    {
        for (partition, placed) in (0..).zip(&topic.partitions).filter(|(_, it)| it.is_alone()) {
            let end = node
                .router
                .route(placed.group)
                .and_then(|it| end_offset(&it.watch.status()));
            ends.extend(end.map(|end| {
                (
                    OffsetKey {
                        topic: topic.id,
                        partition,
                    },
                    end.get().cast_signed(),
                )
            }));
        }
    }
    ends
}

/// Lowers the groups that have committed higher offsets. Returns whether all coordinators have confirmed that.
pub(crate) async fn lower_groups(node: &NodeContext, ends: EndOffsets) -> bool {
    ask_coordinators(node, GROUPS_TOPIC, ends, PROPOSE_WAIT_MAX)
        .await
        .is_empty()
}

async fn reconcile_coordinators(node: &NodeContext, topic: &str, ends: EndOffsets) {
    // Other nodes may still be opening their partitions.
    let wait = if node.cluster.is_alone() {
        PROPOSE_WAIT_MAX
    } else {
        RECONCILE_WAIT_MAX
    };
    for partition in ask_coordinators(node, topic, ends, wait).await {
        tracing::error!(
            topic,
            partition,
            "cannot reconcile a coordinator with the restored data directory; stop the clients, resolve what `laminarmq cluster \
             health` reports, create the file `restored` in the data directory, and restart the node"
        );
    }
}

/// Returns the partitions of the coordinators that have not confirmed the request in time.
async fn ask_coordinators(
    node: &NodeContext,
    topic: &str,
    ends: EndOffsets,
    wait: Duration,
) -> Vec<usize> {
    let Some(found) = node.image().topic(topic).cloned() else {
        return Vec::new();
    };
    let ends = Arc::new(ends);
    let requests = Vec::from_iter(found.topic.partitions.iter().map(|partition| Reconcile {
        node,
        group: partition.group,
        ends: Arc::clone(&ends),
    }));
    let results = join_all(requests.iter().map(|it| timeout(wait, it.send()))).await;
    let failed = results
        .iter()
        .enumerate()
        .filter(|(_, result)| result.is_err());
    failed.map(|(partition, _)| partition).collect()
}

struct Reconcile<'a> {
    node: &'a NodeContext,
    /// The partition of the coordinator.
    group: GroupId,
    ends: Arc<EndOffsets>,
}

impl Reconcile<'_> {
    /// It can be repeated, also after an unknown outcome.
    async fn send(&self) {
        while self
            .node
            .cluster
            .ask_leader(self, PROPOSE_WAIT_MAX)
            .await
            .is_err()
        {}
    }

    /// The number of the partition, if it belongs to this topic.
    fn partition_in(&self, topic: &str) -> Option<u32> {
        let image = self.node.image();
        let mut partitions = (0..).zip(&image.topic(topic)?.topic.partitions);
        partitions
            .find(|(_, it)| it.group == self.group)
            .map(|(number, _)| number)
    }

    async fn fence(&self, partition: u32) -> Option<()> {
        if self.node.reconciliation.has_fenced.load(Ordering::Relaxed) {
            return Some(());
        }
        let request =
            |reply| ServiceRequest::Transaction(TransactionRequest::Fence(partition, reply));
        if let Response::Aborted(transactions @ 1..) = self.node.groups.call(request).await?.ok()? {
            tracing::warn!(
                coordinator = partition,
                transactions,
                "aborted the transactions that were open in the backup; their producers must start again"
            );
        }
        Some(())
    }

    async fn abort(&self, partition: u32) -> Option<()> {
        let request = |reply| {
            ServiceRequest::Transaction(TransactionRequest::AbortIn(
                partition,
                Arc::clone(&self.ends),
                reply,
            ))
        };
        (self.node.groups.call(request).await? == Ok(0)).then_some(())
    }

    async fn lower(&self) -> Option<()> {
        self.partition_in(GROUPS_TOPIC)?;
        let request = |reply| ServiceRequest::Lower(self.group, Arc::clone(&self.ends), reply);
        (self.node.groups.call(request).await? == Answer::Commit(Ok(()))).then_some(())
    }
}

impl LeaderRequest for Reconcile<'_> {
    type Response = ();
    const RPC: Rpc = Rpc::Reconcile;

    fn group(&self) -> GroupId {
        self.group
    }

    fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        out.put_u64_le(self.group.get());
        out.put_u32_le(
            u32::try_from(self.ends.len()).expect("the partitions of a node are limited"),
        );
        for (key, end) in self.ends.iter() {
            out.put_slice(&key.topic.0);
            out.put_i32_le(key.partition);
            out.put_i64_le(*end);
        }
        out.into()
    }

    fn decode_response(bytes: Bytes) -> Option<Result<(), ShardError>> {
        Some((bytes == DONE).then_some(()).ok_or(ShardError::NotLeader))
    }

    async fn serve(&self) -> Result<(), ShardError> {
        let done = match self.partition_in(TRANSACTIONS_TOPIC) {
            Some(partition) if self.ends.is_empty() => self.fence(partition).await,
            Some(partition) => self.abort(partition).await,
            None => self.lower().await,
        };
        done.ok_or(ShardError::NotLeader)
    }
}

/// `None`: invalid input.
fn decode(request: &[u8]) -> Option<(GroupId, EndOffsets)> {
    let end = |input: &mut Cursor<'_>| {
        Ok((
            OffsetKey {
                topic: Uuid(input.array()?),
                partition: input.i32()?,
            },
            input.i64()?,
        ))
    };
    Cursor::whole(request, |it| Ok((GroupId(it.u64()?), it.list(end)?)))
}

/// Returns the handler of the requests of other nodes. It returns `None` for invalid input, and once the node has stopped.
pub fn responder(
    node: &Arc<NodeContext>,
) -> impl Fn(Rpc, Bytes) -> Option<AnswerFuture> + Send + Sync + use<> {
    // The context owns the connections, which own the handler.
    let node = Arc::downgrade(node);
    move |_, request| {
        let node = node.upgrade()?;
        let (group, ends) = decode(&request)?;
        Some(Box::pin(async move {
            let request = Reconcile {
                node: &node,
                group,
                ends: Arc::new(ends),
            };
            request
                .serve()
                .await
                .map_or_else(|_| Bytes::new(), |()| Bytes::from_static(DONE))
        }))
    }
}
