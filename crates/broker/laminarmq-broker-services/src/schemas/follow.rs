//! Keeps the copy of this node current. The leader of the log also writes its checkpoints.

use super::log::{self, Bound};
use crate::NodeContext;
use bytes::Bytes;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::disk::data_dir::RestoreStep;
use laminarmq_broker_node::limits::api::{FETCH_BYTES, LEADER_WAIT_MAX, RETRY_PAUSE};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{BatchLimits, batches};
use laminarmq_schema::limits::ENTRY_BYTES_MAX;
use laminarmq_schema::registry::{Change, Checkpoint, Command, Entry, Fed, Follower};
use laminarmq_types::topic_names::SCHEMAS_TOPIC;
use std::error::Error;
use std::sync::Arc;
use tokio::sync::Notify;

const LIMITS: BatchLimits = BatchLimits {
    batch_bytes_max: 2 * ENTRY_BYTES_MAX,
    decompressed_bytes_max: 2 * ENTRY_BYTES_MAX as u64,
};

pub async fn follow(node: Arc<NodeContext>) {
    if node
        .image
        .clone()
        .wait_for(|it| it.topic(SCHEMAS_TOPIC).is_some())
        .await
        .is_ok()
    {
        let is_due = Notify::new();
        tokio::join!(
            apply_log(&node, &is_due),
            write_checkpoints(&node, &is_due),
            skip_ids(&node)
        );
    }
}

/// After a restore: skips the ids that may have been assigned since the backup. Changes on this node wait for it.
async fn skip_ids(node: &NodeContext) {
    if !node.reconciliation.is_pending(RestoreStep::SkipSchemaIds) {
        return;
    }
    let cluster = &node.cluster_id;
    let now_ms = node.env.now_ms();
    let reserved = node.reconciliation.last_schema_id.map(|last| Command {
        token: 0,
        // It must not be stale.
        seen: i64::MAX,
        cluster: cluster.to_string(),
        change: Change::ReserveIds { last },
    });
    let entries = Vec::from_iter(
        reserved
            .into_iter()
            .chain([Command::skip_ids(cluster, now_ms)])
            .map(|it| Entry::Command(it).encode()),
    );
    while log::append(node, &entries).await.is_err() {
        pause(RETRY_PAUSE).await;
    }
    tracing::info!(
        "skipped the schema ids that may have been assigned since this data directory was copied"
    );
    node.reconciliation
        .finish_async(RestoreStep::SkipSchemaIds)
        .await;
}

async fn apply_log(node: &NodeContext, is_due: &Notify) {
    let schemas = &node.schemas;
    let mut follower = Follower::default();
    loop {
        let began = (node.env.monotonic(), follower.position());
        match log::fetch(node, follower.position()).await {
            Ok((bytes, end)) => {
                if let Err(error) = apply(node, &mut follower, bytes) {
                    tracing::error!(offset = follower.position(), %error, "cannot read the log of the schema registry, so this node serves no later schemas; see `laminarmq cluster health`");
                    pause(LEADER_WAIT_MAX).await;
                }
                // Only a node at the end of the log knows that there is no later checkpoint.
                if follower.position() >= end
                    && log::leader(node) == Some(node.node_id)
                    && follower.is_checkpoint_due(&schemas.catalog.read())
                {
                    is_due.notify_waiters();
                }
            }
            Err(ErrorCode::OFFSET_OUT_OF_RANGE) => {
                if let Ok(start) = log::offset(node, Bound::Start).await {
                    follower.restart(&mut schemas.catalog.write(), start);
                }
            }
            Err(_) => {}
        }
        schemas
            .position
            .send_replace(schemas.catalog.read().position());
        if follower.position() == began.1 {
            pause((began.0 + RETRY_PAUSE).saturating_sub(node.env.monotonic())).await;
        }
    }
}

fn apply(
    node: &NodeContext,
    follower: &mut Follower,
    bytes: Bytes,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    for batch in batches(bytes) {
        let batch = batch?;
        for record in batch
            .verify()
            .and_then(|()| batch.records(&LIMITS))?
            .bounded()
        {
            let record = record?;
            let fed = follower.feed(
                &mut node.schemas.catalog.write(),
                record.offset,
                &record.value.unwrap_or_default(),
            )?;
            match fed {
                Fed::Nothing => {}
                Fed::Applied(token, applied) => node.schemas.deliver(token, applied),
                Fed::Rewound => return Ok(()),
            }
        }
    }
    Ok(())
}

async fn write_checkpoints(node: &NodeContext, is_due: &Notify) {
    loop {
        is_due.notified().await;
        if let Err(code) = write_checkpoint(node).await {
            tracing::warn!(%code, "cannot shorten the log of the schema registry; it is tried again later");
        }
        pause(LEADER_WAIT_MAX).await;
    }
}

async fn write_checkpoint(node: &NodeContext) -> Result<(), ErrorCode> {
    let Checkpoint { at, entries } =
        Checkpoint::of(&node.schemas.catalog.read(), node.env.next_u64());
    let mut entries = entries.into_iter().peekable();
    let mut batch = Vec::new();
    let mut bytes = 0;
    while let Some(entry) = entries.next().map(|it| it.encode()) {
        bytes += entry.len();
        batch.push(entry);
        if bytes >= FETCH_BYTES || entries.peek().is_none() {
            log::append(node, &std::mem::take(&mut batch)).await?;
            bytes = 0;
        }
    }
    log::trim(node, at).await
}
