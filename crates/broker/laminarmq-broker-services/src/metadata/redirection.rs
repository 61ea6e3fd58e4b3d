//! Finds the leaders of partitions whose requests this node has rejected.

use super::leader;
use crate::{RequestContext, TopicRef};
use laminarmq_broker_node::limits::{LEADER_HINT_PAUSE, LEADER_HINT_WAIT_MAX};
use laminarmq_replica::Term;
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::timeout;

pub struct Misdirected {
    pub topic: TopicRef,
    pub partition: i32,
    /// Whether this node has said that it is not the leader.
    pub is_elsewhere: bool,
}

/// The monotonic time from which the responses of a connection may wait again. Without it, each of its pipelined requests would wait
/// in turn for a partition that has no leader.
#[derive(Debug, Default)]
pub struct Patience(Mutex<Duration>);

/// Returns the elected leader of each partition with its term. Waits briefly for those that are unknown.
pub async fn redirections(
    context: RequestContext<'_>,
    partitions: &[Misdirected],
    patience: &Patience,
) -> Vec<Option<(i32, Term)>> {
    let image = context.node.image();
    let find = |misdirected: &Misdirected| {
        let group = image
            .partition(misdirected.topic.name_in(&image)?, misdirected.partition)?
            .group;
        leader(context, group)
            .filter(|(node, _)| !(misdirected.is_elsewhere && *node == context.node.node_id))
    };
    let now = context.node.env.monotonic();
    let may_wait = *patience.0.lock().expect("no holder panics") <= now;
    let cluster = &context.node.cluster;
    if may_wait && !cluster.is_alone() {
        let mut changes = cluster.leaders.changes();
        let elected = async {
            for partition in partitions {
                while find(partition).is_none() && changes.changed().await.is_ok() {}
            }
        };
        if timeout(LEADER_HINT_WAIT_MAX, elected).await.is_err() {
            *patience.0.lock().expect("no holder panics") = now + LEADER_HINT_PAUSE;
        }
    }
    partitions.iter().map(find).collect()
}
