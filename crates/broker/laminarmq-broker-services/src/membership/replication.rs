//! Changes of replication factors by clients, and the report of the topics that lack replicas.

use super::{Handled, MayAlter, founded_cluster, list, observe, start_all, start_moves};
use crate::security::access::{Topic as TopicName, op};
use crate::{NodeContext, RequestContext};
use laminarmq_broker_engine::controller::{LevelError, LevelRequest};
use laminarmq_broker_node::cluster::ReplicaSizes;
use laminarmq_broker_node::cluster::control::{ControlError, PartitionMove};
use laminarmq_broker_node::limits::REPLICAS_MAX;
use laminarmq_control::backup::TopicSample;
use laminarmq_control::health::ReplicationReport;
use laminarmq_control::limits::{REMINDED_TOPICS_MAX, SAMPLED_TOPICS_MAX};
use laminarmq_metadata::balance::{self, PlannedMove, Shortage};
use laminarmq_metadata::topics::ReplicationOrigin;
use laminarmq_metadata::{Image, MoveError, Topic};
use laminarmq_types::ShardError;
use laminarmq_types::features::{Feature, FeatureLevel};
use laminarmq_types::moves::MoveCommand;
use std::collections::{BTreeMap, BTreeSet};

/// Sets the replication factor of a topic, and of its dead letters if it is a queue.
pub(crate) async fn alter(
    context: RequestContext<'_>,
    permit: MayAlter,
    topic: &str,
    replicas: usize,
    dry_run: bool,
) -> Handled<Vec<PartitionMove>> {
    let cluster = founded_cluster(context)?;
    let sizes = cluster.replica_sizes(&context.node.router).await;
    let image = context.node.image();
    let found = image
        .topic(topic)
        .ok_or_else(|| ControlError::refused("there is no such topic"))?;
    if !(1..=REPLICAS_MAX).contains(&replicas) {
        return Err(ControlError::refused(MoveError::Count));
    }
    let view = observe(context.node, &image, &sizes);
    let mut changes = vec![(&found.topic, replicas, ReplicationOrigin::Client)];
    if let Some(letters) = image.dead_letters_of(found) {
        let queues = view.replication.queues[&letters.topic.id].iter();
        let others = queues.filter(|queue| queue.id != found.topic.id);
        let highest = others
            .map(|queue| queue.replicas())
            .fold(replicas, usize::max);
        changes.push((&letters.topic, highest, ReplicationOrigin::Queue));
    }
    let mut plan = Vec::new();
    for (topic, replicas, _) in &changes {
        let moves = balance::plan_replication(&view, topic.id, *replicas).map_err(|nodes| {
            ControlError::refused(format_args!("{replicas} replicas need as many nodes, and only {nodes} can have one; see `laminarmq cluster info`"))
        })?;
        plan.extend(moves);
    }
    let listed = list(&image, &plan);
    if dry_run {
        return Ok(listed);
    }
    // The origins come first, or the balancer would undo a lower factor.
    for (topic, _, origin) in changes {
        let recorded = record_origin(context.node, &image, topic, origin).await;
        recorded.map_err(ControlError::unavailable)?;
    }
    let moves = Vec::from_iter(plan.into_iter().map(PlannedMove::into_command));
    start_all(context, permit, &moves).await?;
    Ok(listed)
}

/// Proposes the moves that a client has requested for `image`. A move that changes the number of replicas is a choice of the
/// replication factor of its topic. Returns one result per move, in the same order.
pub async fn start_chosen_moves(
    context: RequestContext<'_>,
    permit: MayAlter,
    image: &Image,
    moves: &[MoveCommand],
) -> Vec<Result<(), MoveError>> {
    let resized = moves.iter().filter_map(|MoveCommand { of, step }| {
        let topic = &image.topic_by_id(of.topic)?.topic;
        let present = topic.partitions.get(of.partition as usize)?.target_nodes();
        (step.requested_nodes()?.len() != present.len()).then_some((topic.id, topic))
    });
    for topic in BTreeMap::from_iter(resized).into_values() {
        let origin = ReplicationOrigin::Client;
        if let Err(error) = record_origin(context.node, image, topic, origin).await {
            return vec![Err(error.into()); moves.len()];
        }
    }
    start_moves(context, permit, moves).await
}

async fn record_origin(
    node: &NodeContext,
    image: &Image,
    topic: &Topic,
    origin: ReplicationOrigin,
) -> Result<(), ShardError> {
    match origin.command(topic, image.level()) {
        Some(command) => node.controller.propose(command).await.map(drop),
        None => Ok(()),
    }
}

/// Finalizes the upgrade of a single node that another one is about to join. At an earlier level, the metadata could not record
/// which topics are from the single node, and they would keep their one replica.
pub(super) async fn finalize_before_growth(node: &NodeContext) -> Result<(), LevelError> {
    let image = node.image();
    let is_due = image.registry().nodes.len() == 1
        && !image.level().has(Feature::FollowedDefaults)
        && node.config.finalize_upgrade_delay.is_some();
    if is_due {
        tracing::info!("finalizing the upgrade, because this single node becomes a cluster");
        let request = LevelRequest::Finalize(FeatureLevel::SUPPORTED);
        node.controller.finalize_level(request).await?;
    }
    Ok(())
}

/// Describes the topics that have fewer replicas than they should.
pub(crate) async fn report(context: RequestContext<'_>) -> ReplicationReport {
    let node = context.node;
    let image = node.image();
    let mut view = observe(node, &image, &ReplicaSizes::default());
    let mut shortages = view.shortages();
    // The sizes take a request to each node, and only tell what a partition waits for.
    if !shortages.is_empty() {
        let sizes = node.cluster.replica_sizes(&node.router).await;
        view = observe(node, &image, &sizes);
        shortages = view.shortages();
    }
    let (copying, waiting): (Vec<_>, Vec<_>) = shortages
        .iter()
        .partition(|shortage| shortage.awaited.is_empty());
    let topics_of = |shortages: &[&Shortage<'_>]| {
        let topics = shortages.iter().map(|shortage| shortage.topic);
        sample(context, topics, SAMPLED_TOPICS_MAX)
    };
    let (older, default) = view.older_single_replicas();
    ReplicationReport {
        copying: topics_of(&copying),
        waiting: topics_of(&waiting),
        waiting_bytes: (waiting.iter().map(|shortage| shortage.bytes)).fold(0, u64::saturating_add),
        awaited_nodes: (waiting.iter().flat_map(|shortage| &shortage.awaited))
            .copied()
            .collect(),
        older: sample(context, older.into_iter(), REMINDED_TOPICS_MAX),
        default,
    }
}

/// Counts the different topics, and names the first ones that the caller may describe.
pub(super) fn sample<'a>(
    context: RequestContext<'_>,
    topics: impl Iterator<Item = &'a Topic>,
    names_max: usize,
) -> TopicSample {
    let names = BTreeSet::from_iter(topics.map(|topic| &topic.name));
    let visible = names
        .iter()
        .filter(|name| context.may(op::Describe, TopicName(**name)).is_some());
    TopicSample {
        count: names.len(),
        names: visible
            .take(names_max)
            .map(|name| (*name).clone())
            .collect(),
    }
}
