//! Collects the progress of a restore from the nodes.

use super::error::RestoreError;
use crate::{Caller, NodeContext, RequestContext};
use futures_util::future::join_all;
use laminarmq_broker_node::limits::api::NODE_WAIT_MAX;
use laminarmq_control::messages::{ControlError, Request};
use laminarmq_control::restores::{RestoreProgress, RestoreRequest};
use laminarmq_kafka::Uuid;
use tokio::time::timeout;

pub(super) fn of_node(node: &NodeContext, id: Uuid) -> Result<RestoreProgress, RestoreError> {
    let image = node.image();
    let topic = image.topic_by_id(id).ok_or(RestoreError::Deleted)?;
    let local = node.topic_restores.with(id, |it| it.clone());
    let routes = topic
        .topic
        .partitions
        .iter()
        .filter_map(|it| node.router.route(it.group));
    Ok(RestoreProgress {
        is_complete: topic.settings.restore.is_none(),
        copied: local.copied,
        bytes: routes
            .map(|it| it.watch.status())
            .filter(|it| it.leads)
            .map(|it| it.log_bytes)
            .sum(),
        failure: local
            .failure
            .map(|it| format!("node {}: {}", node.node_id, it.reason)),
        skipped_groups: local.skipped_groups,
    })
}

pub(crate) async fn of_cluster(
    node: &NodeContext,
    id: Uuid,
) -> Result<RestoreProgress, RestoreError> {
    let mut all = of_node(node, id)?;
    for other in ask_others(node, RestoreRequest::NodeProgress(id.0)).await {
        all.is_complete &= other.is_complete;
        all.copied.extend(other.copied);
        all.bytes = all.bytes.saturating_add(other.bytes);
        all.failure = all.failure.or(other.failure);
        all.skipped_groups.extend(other.skipped_groups);
    }
    Ok(all)
}

pub(super) fn retry_on_node(node: &NodeContext, id: Uuid) -> Result<RestoreProgress, RestoreError> {
    let mut progress = of_node(node, id)?;
    progress.failure = None;
    node.topic_restores.with(id, |it| it.failure = None);
    Ok(progress)
}

/// Ends the pauses of all nodes.
pub(super) async fn retry(node: &NodeContext, id: Uuid) -> Result<(), RestoreError> {
    ask_others(node, RestoreRequest::NodeRetry(id.0)).await;
    retry_on_node(node, id).map(drop)
}

/// Nodes that do not respond are left out. Others take over their partitions.
async fn ask_others(node: &NodeContext, request: RestoreRequest) -> Vec<RestoreProgress> {
    let context = RequestContext::new(node, &Caller::RELAYED_BROKER);
    let frame = Request::Restore(request).encode();
    let unreachable = node.cluster.liveness.unreachable_nodes();
    let calls = Vec::from_iter(
        node.cluster
            .others()
            .filter(|it| !unreachable.contains(it))
            .map(|it| timeout(NODE_WAIT_MAX, context.exchange_detached(it.get(), &frame))),
    );
    let responses = join_all(calls).await.into_iter().flatten().flatten();
    responses
        .filter_map(|response| {
            serde_json::from_slice::<Result<_, ControlError>>(&response)
                .ok()?
                .ok()
        })
        .collect()
}
