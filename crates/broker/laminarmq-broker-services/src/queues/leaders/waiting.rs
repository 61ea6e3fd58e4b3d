//! Waits for a job in partitions that this node leads.

use super::local::{LocalGroup, leader_error};
use crate::queues::limits::WATCH_WAIT;
use laminarmq_control::queues::shares::LeaderError;
use laminarmq_shard::queues::{Request, Waiter};
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::time::timeout;

struct PartitionWaiter {
    partition: i32,
    /// It has space for each partition.
    ready: mpsc::Sender<i32>,
}

impl Waiter for PartitionWaiter {
    fn is_waiting(&self) -> bool {
        !self.ready.is_closed()
    }

    fn wake(&self) {
        // The wait may have ended.
        let _ = self.ready.try_send(self.partition);
    }
}

/// Returns those that may have a job. It fails only if all partitions do.
pub(super) async fn wait(
    group: &LocalGroup<'_>,
    partitions: &[i32],
) -> Result<Vec<i32>, LeaderError> {
    let (sender, mut receiver) = mpsc::channel(partitions.len().max(1));
    let mut registrations = Vec::new();
    for &partition in partitions {
        let waiter = PartitionWaiter {
            partition,
            ready: sender.clone(),
        };
        registrations.push(group.send(partition, Request::Wait(Arc::new(waiter))).await);
    }
    let mut registered = Err(LeaderError::NoPartition);
    for registration in registrations {
        registered = registered.or(registration.result().await.map(drop).map_err(leader_error));
    }
    registered?;
    let mut ready = Vec::new();
    // At the timeout, none is ready.
    let _ = timeout(WATCH_WAIT, receiver.recv_many(&mut ready, partitions.len())).await;
    Ok(ready)
}
