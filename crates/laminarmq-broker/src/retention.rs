//! Retention: periodically asks every partition to delete expired records.
//!
//! The leader decides: a deletion is an entry in the log, so all replicas delete the same records.
//! Partitions are processed one at a time, which keeps the load on other requests low.

use crate::context::Context;
use crate::shard::Input;
use std::sync::Arc;
use tokio::sync::oneshot;
use tokio::time::{MissedTickBehavior, interval};

/// Runs the check periodically until the broker stops.
pub(crate) async fn run(context: Arc<Context>) {
    let mut stopping = context.stopping.clone();
    let checking = async {
        let mut ticks = interval(context.config.retention_check);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            check_all(&context).await;
        }
    };
    tokio::select! {
        () = checking => {}
        // An error means that the broker has stopped.
        _ = stopping.wait_for(|stop| *stop) => {}
    }
}

async fn check_all(context: &Context) {
    let now = context.time.now();
    let steady = context.env.monotonic();
    for topic in context.image().topics() {
        let retention = topic.settings.retention_in_effect();
        for (number, partition) in topic.topic.partitions.iter().enumerate() {
            let group = partition.group;
            let Some(route) = context.router.route(group) else {
                continue;
            };
            let before = route.watch.status().start_offset;
            let (reply, answer) = oneshot::channel();
            let input = Input::Retain {
                group,
                retention,
                now_ms: now.earliest_ms,
                latest_ms: now.latest_ms,
                steady,
                reply,
            };
            if context.router.send(route.shard, input).await.is_err() {
                return;
            }
            let name = &topic.topic.name;
            match answer.await {
                Ok(Ok(start)) if start > before => {
                    tracing::info!(topic = name, partition = number, %start, "deleted expired records; `start` is the new log start offset");
                }
                Ok(Ok(_)) => {}
                // The partition was deleted or has no leader. The next check handles it.
                Ok(Err(error)) => {
                    tracing::debug!(topic = name, partition = number, %error, "cannot delete expired records, retrying at the next check");
                }
                Err(_) => return,
            }
        }
    }
}
