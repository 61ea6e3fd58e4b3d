//! Runs this node's part of the continuous backup, on a thread of its own.

mod deletions;
mod host;
mod last_point;

use crate::backup::limits::{
    BLOCK_BYTES_MIN, BUFFERS_MIN, DELAY_CHECK_INTERVAL, TAIL_AGE, TAIL_AGE_MIN, UPLOAD_TIME,
    WRITES_MAX,
};
use crate::monitoring::health;
use crate::{NodeContext, backup};
use bytes::Bytes;
use host::NodeHost;
use laminarmq_backup::limits::BLOCK_BYTES_MAX;
use laminarmq_backup::{Agent, Config, run_holds, run_leader, run_reach, run_tiers, run_uploads};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::base::supervisor::Work;
use laminarmq_broker_node::cluster::Rpc;
use laminarmq_broker_node::cluster::peer::AnswerFuture;
use laminarmq_broker_node::disk::data_dir::{BackupHold, DataDir};
use laminarmq_broker_node::disk::shared::DataDisk;
use std::convert::Infallible;
use std::sync::Arc;

/// Call it before retention and compaction start. `None`: the node has no backup.
pub async fn prepare(node: &Arc<NodeContext>, dir: &DataDir) -> Option<Arc<Agent>> {
    let Some(backup) = &node.backup else {
        report_abandoned_backup(node);
        // A stale file only shortens the wait for the first point of a later backup.
        let _ = BackupHold::remove(dir.root());
        return None;
    };
    backup.disk.set(dir);
    let block_bytes =
        (node.memory.backup_bytes / BUFFERS_MIN).clamp(BLOCK_BYTES_MIN, BLOCK_BYTES_MAX);
    let spare_buffers = (node.memory.backup_bytes / block_bytes).saturating_sub(BUFFERS_MIN);
    let config = Config {
        location: backup.location.to_string(),
        cluster_id: node.cluster_id.clone(),
        interval: node.config.backup.interval,
        retention: node.config.backup.retention,
        block_bytes,
        concurrent_writes: WRITES_MAX.min(2 + spare_buffers),
        // Packs have the records of many topics, and must not keep deleted ones for much longer than the retention does.
        tail_age: node.config.backup.retention.map_or(TAIL_AGE, |retention| {
            retention.clamp(TAIL_AGE_MIN, TAIL_AGE)
        }),
        upload_time: UPLOAD_TIME,
    };
    let host = NodeHost {
        node: Arc::clone(node),
        knows_http_api: dir.knows_http_api(),
    };
    let agent = Agent::new(Arc::new(host), backup.bucket.clone(), config);
    agent.update_holds().await;
    Some(Arc::new(agent))
}

fn report_abandoned_backup(node: &NodeContext) {
    if let Some(location) = backup::abandoned_location(node) {
        tracing::warn!(
            location,
            "this cluster has had a backup, but the node was started without one; add --backup to continue it, or run `laminarmq backup end`"
        );
    }
}

#[inline(never)]
pub fn run(node: Arc<NodeContext>, agent: Arc<Agent>) -> Work {
    Box::pin(async move {
        tokio::select! {
            () = take_part(&node, &agent) => {}
            () = last_point::await_stop(&node) => {}
        }
    })
}

async fn take_part(node: &NodeContext, agent: &Arc<Agent>) {
    let backup = node.backup.as_ref().expect("it has an agent");
    backup.set_agent(agent);
    node.cluster.backup_requests.set(responder(agent));
    tokio::select! {
        never = run_holds(agent) => match never {},
        never = follow_delay(node, &backup.disk, agent) => match never {},
        never = deletions::report(node, agent) => match never {},
        never = node.tiering.damage.send(agent) => match never {},
        never = run_tiers(agent) => match never {},
        never = run_reach(agent) => match never {},
        never = run_leader(agent) => match never {},
        never = run_uploads(agent) => match never {},
    }
}

async fn follow_delay(node: &NodeContext, disk: &DataDisk, agent: &Agent) -> Infallible {
    loop {
        let age = match agent.status().last_complete_ms {
            Some(time_ms) => health::age(time_ms, node.time.for_queues().wall_ms),
            None => agent.uptime(),
        };
        disk.set_backup_delay(age.saturating_sub(node.config.backup.interval));
        pause(DELAY_CHECK_INTERVAL).await;
    }
}

fn responder(
    agent: &Arc<Agent>,
) -> impl Fn(Rpc, Bytes) -> Option<AnswerFuture> + Send + Sync + use<> {
    let agent = Arc::downgrade(agent);
    move |_, request| {
        let agent = agent.upgrade()?;
        Some(Box::pin(async move {
            agent.respond(&request).await.unwrap_or_default()
        }))
    }
}
