//! The facts and the findings of this node's report of health that belong to no feature.

use crate::context::{NodeContext, RequestContext};
use crate::metadata::{NoLeader, describe_partitions, unreachable_nodes};
use crate::security::access::{Topic, TransactionalId, op};
use crate::transactions;
use laminarmq_broker_engine::coordinators::ServiceRequest;
use laminarmq_broker_node::cluster::foreign_nodes;
use laminarmq_broker_node::disk::data_dir::is_recovered;
use laminarmq_broker_node::limits::LEADERLESS_REPORTED_MAX;
use laminarmq_control::health::{Finding, Hidden, Kind, PartitionView, is_overdue};
use laminarmq_control::messages::Share;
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

/// See [`Facts::min_in_sync`](laminarmq_control::health::Facts::min_in_sync).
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

/// See [`Facts::leaderless`](laminarmq_control::health::Facts::leaderless). Only of topics that the caller may describe.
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

/// Another cluster expects one of its nodes at the address of this one. Either this node has started without its data directory
/// and has begun a second cluster, or the other cluster has a wrong address.
///
/// A node that is not established rejects records from the moment at which this is a problem.
pub(crate) fn second_cluster(context: &NodeContext) -> Option<Finding> {
    let mut finding = calls_of_other_cluster(context);
    let is_called = finding.as_ref().is_some_and(Finding::is_problem);
    if context.founding.set_called(is_called)
        && let Some(finding) = &mut finding
    {
        finding.summary.push_str(", and so it rejects records");
        finding.next_step = format!("{}; {}", finding.next_step, crate::founding::CONFIRMATION);
    }
    finding
}

fn calls_of_other_cluster(context: &NodeContext) -> Option<Finding> {
    let callers = foreign_nodes(&context.cluster).into_iter();
    let callers = Vec::from_iter(callers.map(|(node, host)| format!("node {node} at {host}")));
    if callers.is_empty() {
        return None;
    }
    let node = context.node_id;
    let summary = format!(
        "another cluster ({}) expects one of its nodes at the address of node {node}",
        callers.join(", ")
    );
    let otherwise = format!(
        "stop those nodes, remove the address from their cluster, or give node {node} another --cluster-listen"
    );
    let is_small = context.cluster.nodes.with(|registry| {
        registry.founders.len() == 1 && registry.nodes.len() <= ACCIDENTAL_NODES_MAX
    });
    // The lost nodes of a recovered cluster may return, and call its addresses.
    if !is_small || is_recovered(&context.cluster_id) {
        return Some(Finding::new(Kind::SecondCluster, summary, otherwise).problem_if(false));
    }
    let summary = format!(
        "{summary}, which may have started without its data directory and begun a second cluster"
    );
    let step = format!(
        "if so, save the records that node {node} has accepted since then with `laminarmq topic copy TOPIC NEW --to-brokers \
         HOST:PORT`, and restart it with its previous directory (is the disk mounted?); if that is lost, restart it with an \
         empty one, --join with the address of one of those nodes, and --join-token-file if they are secured; a cluster of \
         two needs `laminarmq cluster recover` instead; if node {node} never belonged to them, {otherwise}"
    );
    Some(Finding::new(Kind::SecondCluster, summary, step))
}

pub(crate) fn connection_limit(node: &NodeContext) -> Option<Finding> {
    let clients = &node.clients;
    clients.admission.keeps_clients_waiting().then(|| {
        let summary = format!(
            "node {} has reached its limit of {} connections, so further clients wait",
            node.node_id, clients.limit.connections
        );
        Finding::new(Kind::ConnectionLimit, summary, clients.limit.next_step())
    })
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
pub(crate) async fn full_shares(node: &NodeContext) -> Vec<Finding> {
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
    let describe = |share| {
        let (what, step) = share_texts(share);
        let id = node.node_id;
        let summary =
            format!("the memory of node {id} for {what} is full, so new ones are rejected");
        Finding::new(Kind::FullShare, summary, step)
    };
    full.into_iter().map(describe).collect()
}

/// What a share holds, and how to make room in it.
fn share_texts(share: Share) -> (&'static str, &'static str) {
    match share {
        Share::Groups => (
            "groups",
            "delete unused groups, lower --offsets-retention, or raise --memory",
        ),
        Share::TransactionalIds => (
            "transactional ids",
            "reuse ids, lower --transactional-id-expiry, or raise --memory",
        ),
        Share::Producers => (
            "idempotent producers",
            "reuse producers in the applications, or raise --memory",
        ),
        Share::Schemas => (
            "schemas",
            "delete unused subjects permanently, or raise --memory",
        ),
    }
}
