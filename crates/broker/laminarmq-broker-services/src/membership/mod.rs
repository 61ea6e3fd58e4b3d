//! Requested changes of the nodes and of the places of partitions.

pub mod balancer;
pub mod feature_levels;
pub mod quorum;

use super::RequestContext;
use super::security::access::{self, Permit, op};
use crate::NodeContext;
use laminarmq_broker_node::cluster::control::{
    BlockedNode, ControlError, Description, Location, PartitionMove, Remaining, Subject,
};
use laminarmq_broker_node::cluster::{Cluster, ReplicaSizes};
use laminarmq_broker_node::config::HostPort;
use laminarmq_broker_node::limits::{MOVES_PER_COMMAND_MAX, NODES_MAX, REPLICAS_MAX};
use laminarmq_metadata::balance::{self, ClusterView, Condition, PlannedMove, Scope, Tiers};
use laminarmq_metadata::{Applied, Command, Image, MoveError, plan_node_state};
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use laminarmq_types::moves::MoveCommand;
use laminarmq_types::registry::{NodeCommand, NodeState, Registry, is_node_text};
use laminarmq_types::topic_names::is_internal;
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
            "the cluster is starting, or its upgrade is not finalized; after an upgrade, run `laminarmq cluster finalize-upgrade`",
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
    let obstacles = balance::obstacles(&observe(context.node, &image, &ReplicaSizes::new()));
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
) -> Handled<(NodeId, Registry)> {
    let cluster = founded_cluster(context)?;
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
    change_nodes(
        context,
        NodeCommand::Join {
            node,
            address: address.clone(),
            directory,
        },
    )
    .await?;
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

pub(super) async fn set_state(
    context: RequestContext<'_>,
    _: MayAlter,
    node: NodeId,
    state: NodeState,
) -> Handled<()> {
    founded_cluster(context)?;
    // An operator repeats a removal to wait for its end, which can also come while the command is in flight.
    let is_done =
        |image: &Image| state == NodeState::Leaving && image.registry().removed.contains(&node);
    let image = context.node.image();
    if is_done(&image) {
        return Ok(());
    }
    let view = observe(context.node, &image, &ReplicaSizes::new());
    let planned = plan_node_state(view.registry, &view.topics, (node, state), |partition| {
        view.is_available(partition)
    });
    match change_nodes(context, planned.map_err(ControlError::refused)?).await? {
        Applied::NodesChanged => Ok(()),
        _ if is_done(&context.node.image()) => Ok(()),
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
        let mut added = it
            .target_nodes()
            .iter()
            .copied()
            .filter(|node| !it.source_nodes().contains(node));
        let missing = |node| size - sizes.get(&(it.group, node)).copied().unwrap_or(0);
        let (bytes, has_receiver) = match it.moving {
            Some(_) => (
                added.clone().map(missing).fold(0, u64::saturating_add),
                added.all(is_up),
            ),
            None if is_internal(&topic.name) => (size, true),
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

pub(super) async fn alter_replication(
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
    let plan = balance::plan_replication(&observe(context.node, &image, &sizes), found.topic.id, replicas).map_err(|nodes| {
        ControlError::refused(format_args!("{replicas} replicas need as many nodes, and only {nodes} can have one; see `laminarmq cluster info`"))
    })?;
    let listed = list(&image, &plan);
    if !dry_run {
        let moves: Vec<_> = plan.into_iter().map(PlannedMove::into_command).collect();
        start_all(context, permit, &moves).await?;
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
pub async fn start_moves(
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
    for ((group, _), bytes) in replicas {
        let largest = sizes.entry(*group).or_default();
        *largest = *bytes.max(largest);
    }
    let mut view = ClusterView {
        level: image.level(),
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
