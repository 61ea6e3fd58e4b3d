//! Waits until a queue may have a job. It takes none, so a worker that leaves meanwhile holds nothing.

use super::queue::Queue;
use crate::queues::leaders::{ask_node, call};
use crate::queues::limits::WATCH_WAIT;
use crate::queues::watchers::Watches;
use crate::security::access::op;
use futures_util::future::BoxFuture;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::limits::api::{LEADER_WAIT_MAX, TAIL_POLL_INTERVAL};
use laminarmq_control::queues::shares::{LeaderError, ShareAction, ShareAnswer};
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::time::timeout;

/// Returns the partitions to ask, or none after `wait` or once the node stops. If the queue has changed, those are all.
pub async fn wait(queue: &Queue<'_, op::Read>, wait: Duration) -> Vec<i32> {
    let mut stopping = queue.node.stopping.clone();
    tokio::select! {
        ready = timeout(wait, watch(queue)) => ready.unwrap_or_default(),
        _ = stopping.wait_for(|is_stopping| *is_stopping) => Vec::new(),
    }
}

async fn watch(queue: &Queue<'_, op::Read>) -> Vec<i32> {
    let node = queue.node;
    let turn = node.queues.watchers.of(queue.id(), node.env.monotonic());
    let mut watches = turn.lock().await;
    let partitions = queue.partitions();
    loop {
        let current = node.image().queue(queue.name()).cloned();
        let is_same = current.is_some_and(|current| {
            current.topic.id == queue.id() && current.topic.partitions.len() == partitions.len()
        });
        if !is_same {
            return partitions;
        }
        let mut local = Vec::new();
        for (leader, led) in node.by_leader(&queue.topic, &partitions) {
            let Some(leader) = leader else { continue };
            if leader == node.node_id {
                local = led;
            } else {
                watches
                    .entry(leader)
                    .or_insert_with(|| watch_remote(queue, leader, led));
            }
        }
        let ready = tokio::select! {
            ready = watch_local(queue, local) => ready,
            ready = next_response(&mut watches) => ready,
        };
        if !ready.is_empty() {
            return ready;
        }
    }
}

async fn watch_local(queue: &Queue<'_, op::Read>, partitions: Vec<i32>) -> Vec<i32> {
    if partitions.is_empty() {
        pause(TAIL_POLL_INTERVAL).await;
        return Vec::new();
    }
    let request = queue.request(ShareAction::Wait(partitions));
    ready_partitions(ask_node(queue.node, queue.node.node_id, request, LEADER_WAIT_MAX).await).await
}

fn watch_remote(
    queue: &Queue<'_, op::Read>,
    leader: i32,
    partitions: Vec<i32>,
) -> BoxFuture<'static, Vec<i32>> {
    let Ok(place) = Arc::clone(&queue.node.queues.watchers.remote_watches).try_acquire_owned()
    else {
        return Box::pin(async {
            pause(WATCH_WAIT).await;
            partitions
        });
    };
    let calling = call(
        queue.node,
        leader,
        queue.request(ShareAction::Wait(partitions)),
    );
    Box::pin(async move {
        let _place = place;
        ready_partitions(calling.await).await
    })
}

/// Pauses after an error, because the watcher asks again at once.
async fn ready_partitions(answer: Result<ShareAnswer, LeaderError>) -> Vec<i32> {
    if let Ok(ShareAnswer::Ready(partitions)) = answer {
        return partitions;
    }
    pause(TAIL_POLL_INTERVAL).await;
    Vec::new()
}

/// Waits for at least one call, and removes those that have ended.
async fn next_response(watches: &mut Watches) -> Vec<i32> {
    poll_fn(|context| {
        let mut ready = None::<Vec<i32>>;
        watches.retain(|_, watch| {
            let Poll::Ready(partitions) = watch.as_mut().poll(context) else {
                return true;
            };
            ready.get_or_insert_default().extend(partitions);
            false
        });
        ready.map_or(Poll::Pending, Poll::Ready)
    })
    .await
}
