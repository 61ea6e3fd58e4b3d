//! Changes of replication factors by clients.
//!
//! The choice of a lower factor is recorded before its moves, or the balancer would undo them. That of a higher one is recorded once all
//! partitions are getting it, so that a topic whose change has failed still follows the default.

use super::{Handled, MayAlter, founded_cluster, list, observe, start_all, start_moves};
use crate::security::access::{Topic as TopicName, op};
use crate::{NodeContext, RequestContext};
use laminarmq_broker_node::cluster::control::{ControlError, PartitionMove};
use laminarmq_broker_node::limits::REPLICAS_MAX;
use laminarmq_control::backup::TopicSample;
use laminarmq_metadata::balance::{self, PlannedMove};
use laminarmq_metadata::topics::ReplicationOrigin;
use laminarmq_metadata::{Image, MoveError, Topic};
use laminarmq_types::ShardError;
use laminarmq_types::moves::MoveCommand;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Sets the replication factor of a topic, and of its dead letters if it is a queue and theirs is not explicit.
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
    if let Some(letters) = image.dead_letters_of(found)
        && ReplicationOrigin::of(&letters.topic) != Some(ReplicationOrigin::Client)
    {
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
    let record = async |changes: Vec<(&Arc<Topic>, usize, ReplicationOrigin)>| -> Handled<()> {
        for (topic, _, origin) in changes {
            let recorded = record_origin(context.node, topic, origin).await;
            recorded.map_err(ControlError::unavailable)?;
        }
        Ok(())
    };
    let (lowered, others) =
        (changes.into_iter()).partition(|(topic, replicas, _)| *replicas < topic.replicas());
    record(lowered).await?;
    let moves = Vec::from_iter(plan.into_iter().map(PlannedMove::into_command));
    start_all(context, permit, &moves).await?;
    record(others).await?;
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
    let topics_with = |change: Ordering| {
        let resized = moves.iter().filter_map(|MoveCommand { of, step }| {
            let topic = &image.topic_by_id(of.topic)?.topic;
            let present = topic.partitions.get(of.partition as usize)?.target_nodes();
            (step.requested_nodes()?.len().cmp(&present.len()) == change)
                .then_some((topic.id, topic))
        });
        BTreeMap::from_iter(resized)
    };
    let origin = ReplicationOrigin::Client;
    for topic in topics_with(Ordering::Less).into_values() {
        if let Err(error) = record_origin(context.node, topic, origin).await {
            return vec![Err(error.into()); moves.len()];
        }
    }
    let results = start_moves(context, permit, moves).await;
    let moved = context.node.image();
    for id in topics_with(Ordering::Greater).into_keys() {
        if let Some(found) = moved.topic_by_id(id)
            && has_one_factor(&found.topic)
            && let Err(error) = record_origin(context.node, &found.topic, origin).await
        {
            return vec![Err(error.into()); moves.len()];
        }
    }
    results
}

fn has_one_factor(topic: &Topic) -> bool {
    let replicas = topic.replicas();
    let mut partitions = topic.partitions.iter();
    partitions.all(|partition| partition.target_nodes().len() == replicas)
}

async fn record_origin(
    node: &NodeContext,
    topic: &Topic,
    origin: ReplicationOrigin,
) -> Result<(), ShardError> {
    match origin.command(topic) {
        Some(command) => node.controller.propose(command).await.map(drop),
        None => Ok(()),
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
