//! The nodes, their resources, replicas and clients.

use super::call::Call;
use super::operation::{Json, NoParameters};
use super::parameters::{check_position, page_size};
use super::problem::Problem;
use axum::http::StatusCode;
use laminarmq_admin::Admin;
use laminarmq_broker_node::cluster::control::usage::{
    NodeUsage, ReplicaQuery, ReplicaUsage, Resources, UsageRequest,
};
use laminarmq_broker_node::cluster::control::{self, ConnectionPage, NodeId, Request};
use laminarmq_broker_node::limits::api::NODE_WAIT_MAX;
use laminarmq_broker_services::metadata;
use laminarmq_broker_services::monitoring::health::{self, Visibility};
use laminarmq_broker_services::monitoring::resources;
use laminarmq_broker_services::security::access::{Cluster, op};
use laminarmq_control::health::PartitionView;
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::num::NonZeroU32;
use tokio::time::timeout;

#[derive(Serialize, JsonSchema)]
pub(super) struct Nodes {
    nodes: Vec<Node>,
}

/// The fields from `version` on are null if the node does not respond.
#[derive(Serialize, JsonSchema)]
struct Node {
    id: i32,
    /// For Kafka clients.
    address: String,
    rack: Option<String>,
    /// `joining`, `active`, `draining` or `leaving`.
    state: String,
    /// Its replicas that are not in sync or have no leader, in the topics that the caller may describe.
    replicas_out_of_sync: usize,
    version: Option<String>,
    /// False while its disk is full.
    accepts_writes: Option<bool>,
    disk_free_bytes: Option<u64>,
    disk_total_bytes: Option<u64>,
    replicas: Option<usize>,
    leaders: Option<usize>,
}

impl Node {
    fn of(
        call: &Call,
        broker: metadata::Broker,
        usage: Option<&NodeUsage>,
        partitions: &[PartitionView],
    ) -> Self {
        let image = call.node().image();
        let state = NodeId::new(broker.id)
            .and_then(|id| image.registry().nodes.get(&id))
            .map(|member| member.state)
            .unwrap_or_default();
        let out_of_sync = partitions.iter().filter(|partition| {
            partition.replicas.contains(&broker.id) && !partition.in_sync.contains(&broker.id)
        });
        Self {
            id: broker.id,
            address: broker.address.to_string(),
            replicas_out_of_sync: out_of_sync.count(),
            rack: broker.rack,
            state: format!("{state:?}").to_lowercase(),
            version: usage.map(|usage| usage.version.clone()),
            accepts_writes: usage.map(|usage| usage.accepts_writes),
            disk_free_bytes: usage.map(|usage| usage.disk_free_bytes),
            disk_total_bytes: usage.map(|usage| usage.disk_total_bytes),
            replicas: usage.map(|usage| usage.replicas),
            leaders: usage.map(|usage| usage.leaders),
        }
    }
}

pub(super) async fn list(call: Call, _: NoParameters, (): ()) -> Result<Json<Nodes>, Problem> {
    call.context().permit(op::Describe, Cluster)?;
    let request = Request::Usage(UsageRequest::Node);
    let reports = call.admin().control_all::<NodeUsage>(&request).await?;
    let partitions = health::partitions(call.context(), Visibility::Visible);
    let nodes = metadata::brokers(call.context()).into_iter().map(|broker| {
        let usage = reports
            .get(&broker.id)
            .and_then(|report| report.as_ref().ok());
        Node::of(&call, broker, usage, &partitions)
    });
    Ok(Json(Nodes {
        nodes: nodes.collect(),
    }))
}

/// `None` if the node does not respond soon.
pub(super) async fn ask_briefly<T: DeserializeOwned>(
    admin: &Admin,
    node: i32,
    request: UsageRequest,
) -> Option<T> {
    let request = Request::Usage(request);
    let response = timeout(NODE_WAIT_MAX, admin.control(node, &request)).await;
    response.ok()?.ok()
}

#[derive(Serialize, JsonSchema)]
pub(super) struct NodeDescription {
    #[serde(flatten)]
    node: Node,
    /// Null if the node does not respond.
    resources: Option<NodeResources>,
}

#[derive(Serialize, JsonSchema)]
struct NodeResources {
    /// The setting `memory`.
    memory_bytes: u64,
    /// With the mapped pages of the program. Null if the system does not report it.
    resident_bytes: Option<u64>,
    memory_shares: Vec<MemoryShare>,
    connections: usize,
    connections_max: usize,
}

#[derive(Serialize, JsonSchema)]
struct MemoryShare {
    /// Such as `requests` or `groups`.
    name: String,
    limit_bytes: u64,
    /// Null if the node does not count it.
    used_bytes: Option<u64>,
}

impl From<Resources> for NodeResources {
    fn from(resources: Resources) -> Self {
        let shares = resources.shares.into_iter().map(|share| MemoryShare {
            name: share.name,
            limit_bytes: share.limit_bytes,
            used_bytes: share.used_bytes,
        });
        Self {
            memory_bytes: resources.memory_bytes,
            resident_bytes: resources.resident_bytes,
            memory_shares: shares.collect(),
            connections: resources.connections,
            connections_max: resources.connections_max,
        }
    }
}

pub(super) async fn describe(
    call: Call,
    OfNode { node }: OfNode,
    (): (),
) -> Result<Json<NodeDescription>, Problem> {
    let broker = find(&call, node)?;
    let admin = call.admin();
    let (usage, resources) = tokio::join!(
        ask_briefly::<NodeUsage>(&admin, node, UsageRequest::Node),
        ask_briefly::<Resources>(&admin, node, UsageRequest::Resources)
    );
    let partitions = health::partitions(call.context(), Visibility::Visible);
    Ok(Json(NodeDescription {
        node: Node::of(&call, broker, usage.as_ref(), &partitions),
        resources: resources.map(NodeResources::from),
    }))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ReplicaListing {
    node: i32,
    /// Only topics with this text in their names, in either case.
    #[serde(default)]
    search: String,
    /// The field `next` of the previous page.
    after: Option<String>,
    /// By default 100, and never more than 1000.
    limit: Option<NonZeroU32>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct ReplicaPage {
    /// By topic and partition.
    replicas: Vec<Replica>,
    next: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct Replica {
    topic: String,
    partition: i32,
    /// The node that leads the partition.
    leader: Option<i32>,
    is_in_sync: bool,
    /// Null if the node does not respond.
    bytes: Option<u64>,
}

pub(super) async fn replicas(
    call: Call,
    listing: ReplicaListing,
    (): (),
) -> Result<Json<ReplicaPage>, Problem> {
    let node = known(&call, listing.node)?.get();
    let limit = page_size(listing.limit);
    let parse = |text: &str| {
        let (topic, partition) = text.split_once('/')?;
        Some((topic.to_owned(), partition.parse().ok()?))
    };
    let query = ReplicaQuery {
        after: check_position(&listing.search, listing.after.as_deref(), parse)?,
        search: listing.search,
        limit: limit + 1,
    };
    let reported = ask_briefly(&call.admin(), node, UsageRequest::Replicas(query.clone())).await;
    let mut rows: Vec<ReplicaUsage> =
        reported.unwrap_or_else(|| resources::replicas(call.context(), node, &query));
    let last = rows.get(limit - 1).filter(|_| rows.len() > limit);
    let next = last.map(|row| format!("{}/{}", row.topic, row.partition));
    rows.truncate(limit);
    let replicas = rows.into_iter().map(|row| Replica {
        topic: row.topic,
        partition: row.partition,
        leader: row.leader,
        is_in_sync: row.is_in_sync,
        bytes: row.bytes,
    });
    Ok(Json(ReplicaPage {
        replicas: replicas.collect(),
        next,
    }))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct OfNode {
    pub(super) node: i32,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NodeChange {
    state: NodeState,
    /// Confirms that topics with a default replication factor lose replicas, if too few nodes are left for them.
    #[serde(default)]
    lower_replication: bool,
}

/// The partitions of a node that drains move to others. One that leaves is also removed from the cluster permanently.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum NodeState {
    Active,
    Draining,
    Leaving,
}

fn unknown(node: i32) -> Problem {
    Problem::new(
        StatusCode::NOT_FOUND,
        "unknown_node",
        format!("there is no node {node}; see /v1/nodes"),
    )
}

fn find(call: &Call, node: i32) -> Result<metadata::Broker, Problem> {
    call.context().permit(op::Describe, Cluster)?;
    let mut brokers = metadata::brokers(call.context()).into_iter();
    brokers
        .find(|broker| broker.id == node)
        .ok_or_else(|| unknown(node))
}

pub(super) fn known(call: &Call, node: i32) -> Result<NodeId, Problem> {
    NodeId::new(find(call, node)?.id).ok_or_else(|| unknown(node))
}

pub(super) async fn change(
    call: Call,
    OfNode { node }: OfNode,
    Json(change): Json<NodeChange>,
) -> Result<(), Problem> {
    let state = match change.state {
        NodeState::Active => control::NodeState::Active,
        NodeState::Draining => control::NodeState::Draining,
        NodeState::Leaving => control::NodeState::Leaving,
    };
    let node = known(&call, node)?;
    let admin = call.admin();
    if !change.lower_replication {
        admin
            .control_any::<()>(&Request::SetState { node, state })
            .await?;
        return Ok(());
    }
    let request = Request::Shrink {
        node,
        state,
        dry_run: false,
    };
    admin.control_any::<control::Lowering>(&request).await?;
    Ok(())
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ClientListing {
    node: i32,
    /// The field `next` of the previous page.
    before: Option<u64>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct Clients {
    /// The newest first.
    clients: Vec<Client>,
    next: Option<u64>,
}

/// A client chooses its id and the name of its software.
#[derive(Serialize, JsonSchema)]
struct Client {
    address: String,
    principal: Option<String>,
    client_id: Option<String>,
    software: Option<String>,
    age_seconds: u64,
    requests: u64,
    bytes_in: u64,
    bytes_out: u64,
}

pub(super) async fn clients(
    call: Call,
    ClientListing { node, before }: ClientListing,
    (): (),
) -> Result<Json<Clients>, Problem> {
    let node = known(&call, node)?.get();
    let request = Request::Connections { before };
    let page: ConnectionPage = call.admin().control(node, &request).await?;
    let clients = page.connections.into_iter().map(|client| Client {
        address: client.peer.to_string(),
        principal: client.principal,
        client_id: client.client_id,
        software: client
            .software_name
            .map(|name| format!("{name} {}", client.software_version.unwrap_or_default())),
        age_seconds: client.age_seconds,
        requests: client.requests,
        bytes_in: client.bytes_in,
        bytes_out: client.bytes_out,
    });
    Ok(Json(Clients {
        clients: clients.collect(),
        next: page.next,
    }))
}
