//! Converts batches to the `compression.type` of their topic. Only the leader does; followers store its result.
//!
//! The work runs on a blocking thread. The connection waits for it, so its batches keep their order.

use super::ProduceError;
use crate::NodeContext;
use laminarmq_broker_node::base::routing::{BrokerTypeConfig, append_input};
use laminarmq_kafka::batch::{BatchLimits, Compression};
use laminarmq_shard::{Append, Input};
use laminarmq_types::ShardError;
use laminarmq_types::transactions::Join;
use tokio::task::spawn_blocking;

/// Converts the batch, and hands it to its shard.
pub(super) async fn convert_and_append(
    context: &NodeContext,
    shard: usize,
    (mut append, join): (Append<BrokerTypeConfig>, Option<Box<Join>>),
    (codec, level): (Compression, Option<i32>),
    limits: BatchLimits,
) -> Result<(), ProduceError> {
    let permit = context.budgets.batch_jobs.take().await;
    let sent = append.batch;
    // The job owns the permit, because it continues if the connection is closed.
    let job = spawn_blocking(move || (sent.recompress(codec, level, &limits), permit));
    let (converted, permit) = job.await.map_err(|_| ShardError::Closing)?;
    append.batch = converted?;
    context
        .router
        .send(shard, append_input(append, join))
        .await?;
    // The budget of requests does not cover the result, which may be much larger. If the shard has stopped, the reply to the
    // append says so.
    let release = Input::Release(Box::new(permit));
    let _ = context.router.send(shard, release).await;
    Ok(())
}
