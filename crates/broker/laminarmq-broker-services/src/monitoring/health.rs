//! What this node knows for the [rules of health](laminarmq_control::health).

use crate::context::{NodeContext, RequestContext};
use crate::metadata::{NoLeader, describe_partitions, unreachable_nodes};
use crate::security::access::{Topic, TransactionalId, op};
use crate::transactions;
use laminarmq_broker_engine::coordinators::ServiceRequest;
use laminarmq_broker_node::cluster::foreign_nodes;
use laminarmq_broker_node::disk::data_dir::is_recovered;
use laminarmq_broker_node::limits::LEADERLESS_REPORTED_MAX;
use laminarmq_control::health::{PartitionView, SecondCluster, is_overdue};
use laminarmq_control::messages::{ConnectionLimit, Hidden, Share};
use laminarmq_coordinator::transactions::{Description, StateName};
use laminarmq_metadata::{Image, TopicImage};
use laminarmq_types::topic_names::is_internal;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Whether the caller may describe a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Visibility {
    Visible,
    Hidden,
}

pub fn partitions(caller: RequestContext<'_>, wanted: Visibility) -> Vec<PartitionView> {
    let image = caller.node.image();
    let visibility = |topic: &TopicImage| {
        caller
            .may_in(&image, op::Describe, Topic(&topic.topic.name))
            .map_or(Visibility::Hidden, |_| Visibility::Visible)
    };
    image
        .topics()
        .filter(|it| visibility(it) == wanted)
        .flat_map(|it| partitions_of(caller.node, it))
        .collect()
}

/// The caller must have checked the right to describe the topic.
pub fn partitions_of<'a>(
    node: &'a NodeContext,
    image: &'a TopicImage,
) -> impl Iterator<Item = PartitionView> {
    let broker = RequestContext::internal(node);
    let topic = &image.topic;
    let permit = broker
        .permit(op::Describe, Topic(image))
        .expect("the broker may do everything");
    let states = describe_partitions(broker, permit, 0..topic.partitions.len());
    (0..)
        .zip(&topic.partitions)
        .zip(states)
        .map(|((number, placed), state)| PartitionView {
            topic: topic.name.clone(),
            number,
            leader: state.leader.ok().map(|(node, _)| node),
            replicas: state.replicas,
            in_sync: state.in_sync,
            wanted: placed.source_nodes().len().min(placed.target_nodes().len()),
            without_directory: match state.leader {
                Err(NoLeader::Offline) => state.offline,
                _ => Vec::new(),
            },
        })
}

/// See [`DiskReport::min_in_sync`](laminarmq_control::messages::DiskReport::min_in_sync).
pub(crate) fn high_min_in_sync(caller: RequestContext<'_>) -> BTreeMap<String, u32> {
    let image = caller.node.image();
    let topics = image
        .topics()
        .map(|topic| (&topic.topic.name, topic.settings.min_insync_replicas));
    let is_visible = |name| caller.may_in(&image, op::Describe, Topic(name)).is_some();
    topics
        .filter(|(name, min)| *min > 2 && is_visible(*name))
        .map(|(name, min)| (name.clone(), min))
        .collect()
}

/// See [`DiskReport::leaderless`](laminarmq_control::messages::DiskReport::leaderless). Only of topics that the caller may describe.
pub(crate) fn leaderless_replicas(caller: RequestContext<'_>) -> BTreeSet<String> {
    let image = caller.node.image();
    let mut names = BTreeSet::new();
    for topic in image.topics().map(|image| &image.topic) {
        for (number, placed) in topic.partitions.iter().enumerate() {
            let route = caller.node.router.route(placed.group);
            let status = route.map(|route| route.watch.status());
            if status.is_some_and(|status| !status.leads && status.leader.is_none())
                && names.len() < LEADERLESS_REPORTED_MAX
                && caller
                    .may_in(&image, op::Describe, Topic(&topic.name))
                    .is_some()
            {
                names.insert(format!("{}/{number}", topic.name));
            }
        }
    }
    names
}

/// The nodes whose heartbeats do not arrive here.
pub(crate) fn unreachable_peers(node: &NodeContext) -> BTreeSet<i32> {
    let nodes = node.cluster.liveness.unreachable_nodes();
    nodes.iter().map(|other| other.get()).collect()
}

/// The name of a topic, unless the caller may not describe it.
pub(crate) fn name_for<'a>(context: RequestContext<'_>, image: &Image, topic: &'a str) -> &'a str {
    let is_visible =
        is_internal(topic) || context.may_in(image, op::Describe, Topic(topic)).is_some();
    if is_visible { topic } else { "<hidden>" }
}

/// A cluster that has begun by accident has only its first node, and perhaps another one that has lost its directory too.
const ACCIDENTAL_NODES_MAX: usize = 2;

pub(crate) fn second_cluster(node: &NodeContext) -> Option<SecondCluster> {
    let callers = foreign_nodes(&node.cluster);
    let is_small = node.cluster.nodes.with(|registry| {
        registry.founders.len() == 1 && registry.nodes.len() <= ACCIDENTAL_NODES_MAX
    });
    // The lost nodes of a recovered cluster may return, and call its addresses.
    let may_be_accident = is_small && !is_recovered(&node.cluster_id);
    (!callers.is_empty()).then_some(SecondCluster {
        callers,
        may_be_accident,
    })
}

pub(crate) fn reached_connection_limit(node: &NodeContext) -> Option<ConnectionLimit> {
    let clients = &node.clients;
    clients
        .admission
        .keeps_clients_waiting()
        .then_some(clients.limit)
}

/// Counts the problems that the caller cannot find with Kafka's requests.
pub(crate) async fn hidden(caller: RequestContext<'_>) -> Hidden {
    let partitions = partitions(caller, Visibility::Hidden);
    let down = unreachable_nodes(caller);
    let is_up = |node: &i32| down.iter().all(|other| other.get() != *node);
    let now_ms = caller.node.time.now().present_ms;
    let overdue =
        transactions::admin::list(RequestContext::internal(caller.node), move |transaction| {
            hangs(transaction, now_ms)
        })
        .await;
    let is_hidden = |transaction: &&Description| {
        caller
            .may(op::Describe, TransactionalId(&transaction.transactional_id))
            .is_none()
    };
    Hidden {
        leaderless: partitions
            .iter()
            .filter(|it| it.is_leaderless(is_up))
            .count(),
        under_replicated: partitions
            .iter()
            .filter(|it| it.is_under_replicated(is_up))
            .count(),
        overdue: overdue.iter().flatten().filter(is_hidden).count(),
    }
}

fn hangs(it: &Description, now_ms: i64) -> bool {
    let is_open = matches!(
        it.state,
        StateName::Ongoing | StateName::PrepareCommit | StateName::PrepareAbort
    );
    is_open
        && it.started_ms.is_some_and(|started| {
            is_overdue(
                age(started, now_ms),
                Duration::from_millis(it.timeout_ms.into()),
            )
        })
}

pub fn age(started_ms: i64, now_ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(now_ms.saturating_sub(started_ms)).unwrap_or(0))
}

/// The shares of this node's memory that reject new state.
pub(crate) async fn full_shares(node: &NodeContext) -> Vec<Share> {
    let mut full = node
        .groups
        .call(ServiceRequest::FullShares)
        .await
        .unwrap_or_default();
    full.extend(
        node.monitoring
            .rejects_producers
            .load(Ordering::Relaxed)
            .then_some(Share::Producers),
    );
    full.extend(node.schemas.catalog.is_full().then_some(Share::Schemas));
    full
}
