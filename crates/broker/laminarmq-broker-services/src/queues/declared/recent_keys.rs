//! Samples the keys of the last jobs of a queue, finished or not.

use super::queue::Queue;
use crate::NodeContext;
use crate::queues::leaders::concurrently;
use crate::security::access::op;
use bytes::Bytes;
use laminarmq_control::queues::JobAction;
use std::collections::BTreeSet;
use std::time::Duration;

const PARTITIONS_MAX: usize = 8;
const JOBS_PER_PARTITION: usize = 8;

/// Each key with its partition. Partitions without a leader are left out.
pub(crate) async fn recent_keys(node: &NodeContext, name: &str) -> BTreeSet<(usize, Bytes)> {
    let Ok(queue) = Queue::authorized(node, &node.image(), name) else {
        return BTreeSet::new();
    };
    let partitions = queue.partitions().into_iter().take(PARTITIONS_MAX);
    let requests = Vec::from_iter(partitions.map(|partition| keys_of(&queue, partition)));
    concurrently(requests).await.into_iter().flatten().collect()
}

async fn keys_of(queue: &Queue<'_, op::Read>, number: i32) -> Vec<(usize, Bytes)> {
    let partition = queue.partition(number, Duration::ZERO);
    let progress = partition.describe(queue.name()).await.ok().flatten();
    let end = progress.map_or(0, |progress| progress.end_offset);
    let mut keys = Vec::new();
    for offset in (0..end).rev().take(JOBS_PER_PARTITION) {
        match partition
            .act_on_job(queue.name(), offset, JobAction::Show)
            .await
        {
            Ok(report) => keys.extend(report.job.record.key.filter(|key| !key.is_empty())),
            Err(error) if error.is_transient() => break,
            Err(_) => {}
        }
    }
    keys.into_iter()
        .map(|key| (number.unsigned_abs() as usize, key))
        .collect()
}
