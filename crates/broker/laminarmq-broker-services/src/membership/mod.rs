//! Requested changes of the nodes and of the places of partitions.

pub mod balancer;
pub mod feature_levels;
pub mod quorum;
pub mod replication;
pub(crate) mod replication_health;

use super::RequestContext;
use super::security::access::{self, Permit, op};
use crate::NodeContext;
use laminarmq_broker_node::cluster::control::{
    BlockedNode, ControlError, Description, Location, Lowering, PartitionMove, Remaining, Subject,
};
use laminarmq_broker_node::cluster::{Cluster, ReplicaSizes};
use laminarmq_broker_node::config::HostPort;
use laminarmq_broker_node::limits::{MOVES_PER_COMMAND_MAX, NODES_MAX};
use laminarmq_control::limits::SAMPLED_TOPICS_MAX;
use laminarmq_metadata::balance::{
    self, ClusterView, Condition, PlannedMove, Replication, Scope, Tiers,
};
use laminarmq_metadata::{Applied, Command, Image, MoveError, Topic};
use laminarmq_replica::GroupId;
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use laminarmq_types::moves::MoveCommand;
use laminarmq_types::registry::{NodeCommand, NodeState, Registry, is_node_text};
use std::collections::BTreeMap;

type Handled<T> = Result<T, ControlError>;

/// The right to change the nodes and the places of partitions.
type MayAlter = Permit<op::Alter, access::Cluster>;
type MayDescribe = Permit<op::Describe, access::Cluster>;

fn founded_cluster(context: RequestContext<'_>) -> Handled<&Cluster> {
    let cluster = &context.node.cluster;
    if !cluster.has_port {
        return Err(ControlError::refused(
            "the broker is a single node; restart it with --cluster-listen HOST:PORT, so that others can join it",
        ));
    }
    if !context.node.image().registry().is_founded() {
        return Err(ControlError::unavailable(
            "the cluster is starting; try again",
        ));
    }
    Ok(cluster)
}

pub(super) fn locate(context: RequestContext<'_>, _: MayDescribe) -> Location {
    context.node.cluster.nodes.location()
}

pub(super) fn describe(context: RequestContext<'_>, _: MayDescribe) -> Handled<Description> {
    let cluster = founded_cluster(context)?;
    let image = context.node.image();
    let obstacles = balance::obstacles(&observe(context.node, &image, &ReplicaSizes::default()));
    let blocked = obstacles.into_iter().map(|(node, obstacle)| BlockedNode {
        node,
        reason: obstacle.to_string(),
        is_permanent: obstacle.is_permanent(),
    });
    let in_sync = cluster
        .leaders
        .of(METADATA_GROUP)
        .and_then(|it| cluster.leaders.isr(METADATA_GROUP, it));
    Ok(Description {
        cluster_id: context.node.cluster_id.clone(),
        node: cluster.me,
        registry: image.registry().clone(),
        voters_in_sync: in_sync.as_deref().unwrap_or_default().to_vec(),
        blocked: blocked.collect(),
    })
}

async fn change_nodes(context: RequestContext<'_>, command: NodeCommand) -> Handled<Applied> {
    let result = context
        .node
        .controller
        .propose(Command::Nodes(command))
        .await;
    result.map_err(|error| {
        ControlError::unavailable(format_args!(
            "cannot change the metadata: {error}; see `laminarmq cluster health`"
        ))
    })
}

pub(super) async fn join(
    context: RequestContext<'_>,
    _: Permit<op::ClusterAction, access::Cluster>,
    node: Option<NodeId>,
    address: String,
    directory: String,
    level: Option<u16>,
) -> Handled<(NodeId, Registry)> {
    let cluster = founded_cluster(context)?;
    let supported = level.map_or(FeatureLevel::FIRST, FeatureLevel);
    feature_levels::check_joining_node(supported, context.node.image().level())
        .map_err(ControlError::refused)?;
    if !is_node_text(&address) || !is_node_text(&directory) || address.parse::<HostPort>().is_err()
    {
        return Err(ControlError::refused(
            "the address or the directory id of the node is invalid",
        ));
    }
    if address == cluster.nodes.own_address {
        return Err(ControlError::refused(format_args!(
            "{address} is the address of node {}; set --cluster-advertise",
            cluster.me
        )));
    }
    let command = NodeCommand::Join {
        node,
        address: address.clone(),
        directory,
    };
    change_nodes(context, command).await?;
    let registry = context.node.image().registry().clone();
    let reason = match (node, registry.node_at(&address)) {
        (Some(node), _) | (None, Some(node)) if registry.nodes.contains_key(&node) => {
            return Ok((node, registry));
        }
        (Some(node), _) if registry.removed.contains(&node) => {
            format!(
                "node {node} was removed from the cluster, and ids are not used again; join without --node-id, or with a new one"
            )
        }
        (_, Some(other)) => format!(
            "{address} is the address of node {other}; remove that node first, or join without --node-id"
        ),
        _ if registry.nodes.len() >= NODES_MAX => {
            format!("a cluster has at most {NODES_MAX} nodes")
        }
        _ => "the highest node id is taken; choose a free one with --node-id".to_owned(),
    };
    Err(ControlError::Refused(reason))
}

/// What a change of the state of a node may do to the topics with a default replication factor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Consent {
    KeepReplicas,
    LowerReplicas,
    /// Nothing changes.
    DryRun,
}

/// Returns the topics that lose replicas.
pub(super) async fn set_state(
    context: RequestContext<'_>,
    _: MayAlter,
    (node, state): (NodeId, NodeState),
    consent: Consent,
) -> Handled<Lowering> {
    founded_cluster(context)?;
    // An operator repeats a removal to wait for its end, which can also come while the command is in flight.
    let is_done =
        |image: &Image| state == NodeState::Leaving && image.registry().removed.contains(&node);
    let image = context.node.image();
    if is_done(&image) {
        return Ok(Lowering::default());
    }
    let view = observe(context.node, &image, &ReplicaSizes::default());
    let change = (view.plan_node_change(node, state)).map_err(ControlError::refused)?;
    let lowering = Lowering {
        topics: replication::sample(context, change.lowered.into_iter(), SAMPLED_TOPICS_MAX),
        replicas: change.replicas,
    };
    if consent == Consent::DryRun {
        return Ok(lowering);
    }
    if consent == Consent::KeepReplicas && lowering.topics.count > 0 {
        let command = if state == NodeState::Leaving {
            "remove"
        } else {
            "drain"
        };
        return Err(ControlError::refused(format_args!(
            "{lowering}; add a node first, or confirm that with `laminarmq cluster {command} {node} --yes`"
        )));
    }
    match change_nodes(context, change.command).await? {
        Applied::NodesChanged => Ok(lowering),
        _ if is_done(&context.node.image()) => Ok(lowering),
        Applied::Rejected(reason) => Err(ControlError::refused(reason)),
        _ => Err(ControlError::unavailable(
            "the nodes were changed at the same time; try again",
        )),
    }
}

pub(super) async fn remaining(
    context: RequestContext<'_>,
    _: MayDescribe,
    subject: &Subject,
) -> Handled<Remaining> {
    let cluster = founded_cluster(context)?;
    let sizes = cluster.replica_sizes(&context.node.router).await;
    let image = context.node.image();
    let view = observe(context.node, &image, &sizes);
    let is_up = |node: u32| view.condition(node) == Condition::Up;
    let active = view.registry.in_state(NodeState::Active).count();
    let loses_replica =
        |topic: &Topic| topic.has_unchosen_replication() && topic.replicas() > active;
    let mut remaining = Remaining::default();
    for (topic, it) in view.topics.iter().flat_map(|topic| {
        topic
            .partitions
            .iter()
            .map(move |partition| (topic, partition))
    }) {
        let counts = match subject {
            Subject::Cluster => it.moving.is_some(),
            Subject::Topic(name) => it.moving.is_some() && topic.name == *name,
            Subject::Node(node) => it.needs(*node),
        };
        if !counts {
            continue;
        }
        let size = view.sizes.get(&it.group).copied().unwrap_or(0);
        let mut added = it.added_nodes();
        let missing = |node| size - sizes.of(it.group, node);
        let (bytes, has_receiver) = match it.moving {
            Some(_) => (
                added.clone().map(missing).fold(0, u64::saturating_add),
                added.all(is_up),
            ),
            None if topic.is_internal() || loses_replica(topic) => (size, true),
            None => (
                size,
                view.registry
                    .in_state(NodeState::Active)
                    .any(|node| !it.is_on(node) && is_up(node.number())),
            ),
        };
        remaining.partitions += 1;
        remaining.bytes = remaining.bytes.saturating_add(bytes);
        remaining.blocked += u64::from(!has_receiver || !view.is_available(it));
    }
    Ok(remaining)
}

pub(super) async fn rebalance(
    context: RequestContext<'_>,
    permit: MayAlter,
    scope: Scope,
    dry_run: bool,
) -> Handled<Vec<PartitionMove>> {
    let cluster = founded_cluster(context)?;
    let sizes = cluster.replica_sizes(&context.node.router).await;
    let image = context.node.image();
    let view = observe(context.node, &image, &sizes);
    if let Some(node) = view
        .registry
        .in_state(NodeState::Active)
        .find(|it| view.condition(it.number()) == Condition::Down)
    {
        return Err(ControlError::unavailable(format_args!(
            "node {node} is down; start it, or run `laminarmq cluster remove {node}`"
        )));
    }
    let plan = balance::plan(&view, scope);
    let listed = list(&image, &plan);
    if !dry_run {
        start_all(context, permit, &balance::startable(&view, plan)).await?;
    }
    Ok(listed)
}

fn list(image: &Image, plan: &[PlannedMove]) -> Vec<PartitionMove> {
    let listed = plan.iter().map(|planned| PartitionMove {
        topic: image
            .topic_by_id(planned.of.topic)
            .expect("the plan is for this image")
            .topic
            .name
            .clone(),
        partition: planned.of.partition,
        from: planned.from.clone(),
        to: planned.to.clone(),
        bytes: planned.bytes.saturating_mul(
            planned
                .to
                .iter()
                .filter(|node| !planned.from.contains(node))
                .count() as u64,
        ),
    });
    let mut listed: Vec<_> = listed.collect();
    listed.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
    listed
}

async fn start_all(
    context: RequestContext<'_>,
    permit: MayAlter,
    moves: &[MoveCommand],
) -> Handled<()> {
    start_moves(context, permit, moves)
        .await
        .into_iter()
        .collect::<Result<(), _>>()
        .map_err(ControlError::unavailable)
}

/// Proposes moves. Returns one result per move, in the same order.
async fn start_moves(
    context: RequestContext<'_>,
    _: MayAlter,
    moves: &[MoveCommand],
) -> Vec<Result<(), MoveError>> {
    let mut results = Vec::with_capacity(moves.len());
    for moves in moves.chunks(MOVES_PER_COMMAND_MAX) {
        let mut started = match context
            .node
            .controller
            .propose(Command::Moves(moves.to_vec()))
            .await
        {
            Ok(Applied::Reassigned(started)) => Ok(started.into_iter().peekable()),
            // The other node returned a wrong log index.
            Ok(_) => Err(MoveError::Conflict),
            Err(error) => Err(error.into()),
        };
        results.extend(moves.iter().map(|wanted| {
            match &mut started {
                Ok(started) => started
                    .next_if_eq(&wanted.of)
                    .map(drop)
                    .ok_or(MoveError::Conflict),
                Err(error) => Err(error.clone()),
            }
        }));
    }
    results
}

/// By node, the free bytes that the moves in progress leave. A node that has not reported any has none.
fn spare_bytes(
    image: &Image,
    sizes: &BTreeMap<GroupId, u64>,
    reported: &ReplicaSizes,
) -> BTreeMap<u32, u64> {
    let nodes = image.registry().nodes.keys();
    let mut spare = BTreeMap::from_iter(nodes.map(|node| (node.number(), 0)));
    spare.extend(&reported.spare_bytes);
    for partition in image.topics().flat_map(|found| &found.topic.partitions) {
        for node in partition.added_nodes() {
            let size = sizes.get(&partition.group).copied().unwrap_or(0);
            let missing = size.saturating_sub(reported.of(partition.group, node));
            let left = spare.entry(node).or_default();
            *left = left.saturating_sub(missing);
        }
    }
    spare
}

/// Collects what this node knows for a plan.
pub(crate) fn observe<'a>(
    node: &NodeContext,
    image: &'a Image,
    replicas: &ReplicaSizes,
) -> ClusterView<'a> {
    let cluster = &node.cluster;
    let mut closed = cluster.leaders.offline.nodes(cluster.me);
    closed.extend(cluster.rooms.full(cluster.liveness.ticks()).iter());
    closed.extend(cluster.rooms.is_own_full().then_some(cluster.me));
    let mut conditions: BTreeMap<_, _> = closed
        .iter()
        .map(|it| (it.number(), Condition::Closed))
        .collect();
    conditions.extend(
        cluster
            .liveness
            .unreachable_nodes()
            .iter()
            .map(|it| (it.number(), Condition::Down)),
    );
    let mut sizes = BTreeMap::<_, u64>::new();
    for ((group, _), bytes) in &replicas.replicas {
        let largest = sizes.entry(*group).or_default();
        *largest = *bytes.max(largest);
    }
    let default = (node.config.cluster.as_ref()).map_or(1, |config| config.default_replication);
    let spare_bytes = spare_bytes(image, &sizes, replicas);
    let mut view = ClusterView {
        replication: Replication::new(image, default.into(), spare_bytes),
        registry: image.registry(),
        topics: image.topics().map(|it| &*it.topic).collect(),
        conditions,
        sizes,
        tiers: Tiers::default(),
    };
    if let Some(agent) = node.backup.as_ref().and_then(|backup| backup.agent()) {
        view.avoid_cut_off(&agent.cut_off_nodes(), |topic| {
            let found = image.topic_by_id(topic.id);
            found.is_some_and(|topic| topic.settings.tiering.is_enabled)
        });
    }
    view
}
