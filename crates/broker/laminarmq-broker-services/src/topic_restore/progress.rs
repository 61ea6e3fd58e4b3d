//! Collects the progress of a restore from the nodes.

use super::dead_letters;
use super::error::RestoreError;
use super::limits::WARNINGS_MAX;
use crate::{Caller, NodeContext, RequestContext};
use futures_util::future::join_all;
use laminarmq_broker_node::limits::api::NODE_WAIT_MAX;
use laminarmq_control::messages::{ControlError, Request};
use laminarmq_control::restores::{GroupMove, RestoreProgress, RestoreRequest};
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
    let own_failure = local.failure.map(|failure| failure.reason);
    let failure = own_failure.or_else(|| {
        dead_letters::unfinished(&image, topic).find_map(|letters| {
            let restores = &node.topic_restores;
            let failure = restores.with(letters.topic.id, |state| state.failure.clone())?;
            Some(format!("{}: {}", letters.topic.name, failure.reason))
        })
    });
    Ok(RestoreProgress {
        is_complete: topic.settings.restore.is_none(),
        copied: local.copied,
        bytes: routes
            .map(|it| it.watch.status())
            .filter(|it| it.leads)
            .map(|it| it.log_bytes)
            .sum(),
        failure: failure.map(|reason| format!("node {}: {reason}", node.node_id)),
        skipped_groups: local
            .skipped_groups
            .into_iter()
            .take(WARNINGS_MAX)
            .collect(),
        groups_source: local.groups_source,
    })
}

pub(crate) async fn of_cluster(
    node: &NodeContext,
    id: Uuid,
) -> Result<RestoreProgress, RestoreError> {
    let own = of_node(node, id)?;
    Ok(with_others(node, own, RestoreRequest::NodeProgress(id.0)).await)
}

async fn with_others(
    node: &NodeContext,
    mut all: RestoreProgress,
    request: RestoreRequest,
) -> RestoreProgress {
    for other in ask_others(node, request).await {
        all.is_complete &= other.is_complete;
        all.copied.extend(other.copied);
        all.bytes = all.bytes.saturating_add(other.bytes);
        all.failure = all.failure.or(other.failure);
        all.skipped_groups.extend(other.skipped_groups);
        all.groups_source = all.groups_source.or(other.groups_source);
    }
    all
}

pub(super) fn note_move_on_node(
    node: &NodeContext,
    moved: &GroupMove,
) -> Result<RestoreProgress, RestoreError> {
    let id = Uuid(moved.topic_id);
    node.image().topic_by_id(id).ok_or(RestoreError::Deleted)?;
    node.topic_restores
        .with(id, |state| state.skipped_groups.remove(&moved.group));
    of_node(node, id)
}

/// Removes the group from the skipped ones on all nodes.
pub(super) async fn note_move(
    node: &NodeContext,
    moved: &GroupMove,
) -> Result<RestoreProgress, RestoreError> {
    let own = note_move_on_node(node, moved)?;
    Ok(with_others(node, own, RestoreRequest::NodeMoved(moved.clone())).await)
}

pub(super) fn retry_on_node(node: &NodeContext, id: Uuid) -> Result<RestoreProgress, RestoreError> {
    let image = node.image();
    let topic = image.topic_by_id(id).ok_or(RestoreError::Deleted)?;
    for paused in dead_letters::unfinished(&image, topic).chain([topic]) {
        node.topic_restores
            .with(paused.topic.id, |state| state.failure = None);
    }
    of_node(node, id)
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
