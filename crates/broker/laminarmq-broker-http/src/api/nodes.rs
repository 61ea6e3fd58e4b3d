//! The nodes, their clients and their throughput.

use super::call::Call;
use super::operation::{Json, NoParameters};
use super::problem::Problem;
use axum::http::StatusCode;
use laminarmq_broker_node::cluster::control::usage::{NodeUsage, Sample, UsageRequest};
use laminarmq_broker_node::cluster::control::{self, ConnectionPage, NodeId, Request};
use laminarmq_broker_services::metadata;
use laminarmq_broker_services::security::access::{Cluster, op};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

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
    version: Option<String>,
    disk_free_bytes: Option<u64>,
    disk_total_bytes: Option<u64>,
    replicas: Option<usize>,
    leaders: Option<usize>,
}

pub(super) async fn list(call: Call, _: NoParameters, (): ()) -> Result<Json<Nodes>, Problem> {
    call.context().permit(op::Describe, Cluster)?;
    let reports = call
        .control_all::<NodeUsage>(Request::Usage(UsageRequest::Node))
        .await;
    let image = call.node().image();
    let nodes = metadata::brokers(call.context()).into_iter().map(|broker| {
        let usage = reports
            .get(&broker.id)
            .and_then(|report| report.as_ref().ok());
        let state = NodeId::new(broker.id)
            .and_then(|id| image.registry().nodes.get(&id))
            .map(|member| member.state)
            .unwrap_or_default();
        Node {
            id: broker.id,
            address: broker.address.to_string(),
            rack: broker.rack,
            state: format!("{state:?}").to_lowercase(),
            version: usage.map(|usage| usage.version.clone()),
            disk_free_bytes: usage.map(|usage| usage.disk_free_bytes),
            disk_total_bytes: usage.map(|usage| usage.disk_total_bytes),
            replicas: usage.map(|usage| usage.replicas),
            leaders: usage.map(|usage| usage.leaders),
        }
    });
    Ok(Json(Nodes {
        nodes: nodes.collect(),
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
}

/// The partitions of a node that drains move to others. One that leaves is also removed from the cluster permanently.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum NodeState {
    Active,
    Draining,
    Leaving,
}

pub(super) fn known(call: &Call, node: i32) -> Result<NodeId, Problem> {
    call.context().permit(op::Describe, Cluster)?;
    let id = NodeId::new(node).filter(|_| {
        metadata::brokers(call.context())
            .iter()
            .any(|broker| broker.id == node)
    });
    id.ok_or_else(|| {
        Problem::new(
            StatusCode::NOT_FOUND,
            "unknown_node",
            format!("there is no node {node}; see /v1/nodes"),
        )
    })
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
    let request = Request::SetState {
        node: known(&call, node)?,
        state,
    };
    call.control(call.node().node_id, &request).await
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
    let page: ConnectionPage = call
        .control(known(&call, node)?.get(), &Request::Connections { before })
        .await?;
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

#[derive(Serialize, JsonSchema)]
pub(super) struct History {
    /// One every ten seconds. A node counts from its start.
    samples: Vec<Throughput>,
}

/// Rates are per second.
#[derive(Default, Serialize, JsonSchema)]
struct Throughput {
    time: i64,
    records_in: f64,
    bytes_in: f64,
    bytes_out: f64,
    lag: u64,
}

pub(super) async fn history(call: Call, _: NoParameters, (): ()) -> Result<Json<History>, Problem> {
    call.context().permit(op::Describe, Cluster)?;
    let mut sums = BTreeMap::<i64, Throughput>::new();
    for sample in call
        .control_all::<Vec<Sample>>(Request::Usage(UsageRequest::History))
        .await
        .into_values()
        .flatten()
        .flatten()
    {
        let sum = sums.entry(sample.time_ms).or_default();
        *sum = Throughput {
            time: sample.time_ms,
            records_in: sum.records_in + sample.records_in,
            bytes_in: sum.bytes_in + sample.bytes_in,
            bytes_out: sum.bytes_out + sample.bytes_out,
            lag: sum.lag.saturating_add(sample.lag),
        };
    }
    Ok(Json(History {
        samples: sums.into_values().collect(),
    }))
}
