//! Runs the reads with which share groups find their jobs in a tier. A download must hold up neither a shard nor a thread for disk jobs.

use crate::NodeContext;
use crate::queues::limits::TIER_READS_MAX;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use laminarmq::FileEnv;
use laminarmq_replica::GroupId;
use laminarmq_shard::queues::ReadJob;
use laminarmq_shard::{Input, QueueInput};
use std::sync::Arc;

/// Runs until the broker stops.
pub async fn read_tiers(node: Arc<NodeContext>) {
    let signals = &node.queues.signals;
    let mut reads = FuturesUnordered::new();
    loop {
        while reads.len() < TIER_READS_MAX
            && let Some((partition, job)) = signals.take_tier_read()
        {
            reads.push(read(&node, partition, job));
        }
        tokio::select! {
            Some(()) = reads.next() => {}
            () = signals.tier_reads_changed.notified() => {}
        }
    }
}

async fn read(node: &NodeContext, partition: GroupId, mut job: ReadJob<FileEnv>) {
    let plan = job.tier_plan().expect("the shard has checked that");
    let done = match node.tiering.fill(plan).await {
        Ok(()) => node.run_batch_job(move || job.run()).await,
        Err(error) => Ok(job.fail(error)),
    };
    // Without a result the broker is stopping, and without a shard the partition has left this node.
    if let (Ok(done), Some(shard)) = (done, node.router.shard_of(partition)) {
        let input = Input::Queue(partition, Box::new(QueueInput::Read(done)));
        node.router.send_result(shard, input);
    }
}
