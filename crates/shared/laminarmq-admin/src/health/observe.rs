//! Asks a cluster for what its health depends on.

use super::Observation;
use crate::{Admin, ClientError, Moves, Node, Topic, clock};
use futures_util::future::join_all;
use laminarmq_control::health::{LONG_TRANSACTION, NodeReport, PartitionView};
use laminarmq_control::messages::{ControlError, Description, Request};
use laminarmq_control::tokens::{Adoption, TokenRequest};
use laminarmq_control::usage::{NodeUsage, UsageRequest};
use laminarmq_kafka::messages::describe_transactions::TransactionState;
use serde::de::DeserializeOwned;
use std::time::Duration;
use tokio::time::timeout;

/// How long a node that is not silent may take for a control request. Its report waits some seconds for a hung disk.
const RESPONSE_WAIT_MAX: Duration = Duration::from_secs(10);

pub(super) async fn cluster(admin: &Admin) -> Result<Observation, ClientError> {
    // A laminarmq cluster below the level is an error, because Kafka's protocol would show only a part of its problems.
    let is_laminarmq = match admin.require_control().await {
        Err(ClientError::NotLaminarmq { .. }) => false,
        result => result.map(|()| true)?,
    };
    let (mut seen, up) = nodes(admin).await?;
    // After the check of the nodes: one that has just failed may have been replaced as leader by now.
    let topics = admin.topics().await?;
    let moves = admin.moves().await?;
    seen.partitions = partitions(topics, &moves);
    seen.moving = Vec::from_iter(
        moves
            .keys()
            .map(|(topic, number)| format!("{topic}/{number}")),
    );
    let own_state = async {
        if is_laminarmq {
            add_members(admin, &mut seen).await;
            add_reports(admin, &up, &mut seen).await;
        }
    };
    let ((), transactions) = tokio::join!(own_state, long_transactions(admin, &up));
    seen.transactions = transactions;
    seen.now_ms = clock::wall_ms();
    Ok(seen)
}

pub(super) async fn reports(admin: &Admin) -> Result<Observation, ClientError> {
    admin.require_control().await?;
    let (mut seen, up) = nodes(admin).await?;
    add_reports(admin, &up, &mut seen).await;
    Ok(seen)
}

/// Also returns the nodes that are not silent.
async fn nodes(admin: &Admin) -> Result<(Observation, Vec<Node>), ClientError> {
    let cluster = admin.cluster().await?;
    let silent = admin.silent(&cluster.nodes).await;
    let mut seen = Observation {
        controller: cluster.controller,
        ..Observation::default()
    };
    let mut up = Vec::new();
    for node in cluster.nodes {
        seen.nodes.insert(node.id, node.address.to_string());
        match silent.get(&node.id) {
            Some(error) => drop(seen.silent.insert(node.id, error.to_string())),
            None => up.push(node),
        }
    }
    Ok((seen, up))
}

fn partitions(topics: Vec<Topic>, moves: &Moves) -> Vec<PartitionView> {
    let mut all = Vec::new();
    for topic in topics {
        for partition in topic.partitions {
            let wanted = match moves.get(&(topic.name.clone(), partition.index)) {
                Some(moving) => {
                    let changing = moving
                        .adding_replicas
                        .len()
                        .max(moving.removing_replicas.len());
                    moving.replicas.len().saturating_sub(changing)
                }
                None => partition.replicas.len(),
            };
            all.push(PartitionView {
                topic: topic.name.clone(),
                number: partition.index,
                leader: partition.leader,
                replicas: partition.replicas,
                in_sync: partition.in_sync,
                wanted,
                without_directory: partition.without_directory,
            });
        }
    }
    all
}

/// It leaves out the nodes that cannot list theirs: such a node has just become their coordinator, or reports a problem itself.
async fn long_transactions(admin: &Admin, nodes: &[Node]) -> Vec<(i32, TransactionState)> {
    let mut asking = Vec::new();
    for node in nodes.chunks(1) {
        let listing = admin.transactions(node, Some(LONG_TRANSACTION));
        asking.push(timeout(admin.options().query_timeout, listing));
    }
    let lists = join_all(asking).await.into_iter().flatten();
    let mut all = Vec::from_iter(lists.flat_map(|list| list.transactions));
    all.sort_by_key(|(_, state)| state.transaction_start_time_ms);
    all
}

/// A single node has no registry.
async fn add_members(admin: &Admin, seen: &mut Observation) {
    seen.members = admin
        .control_any::<Description>(&Request::Describe)
        .await
        .ok();
    if seen.members.is_some() {
        let request = Request::Token(TokenRequest::Adoption);
        seen.adoption = admin.control_any::<Adoption>(&request).await.ok();
    }
}

async fn add_reports(admin: &Admin, nodes: &[Node], seen: &mut Observation) {
    let mut asking = Vec::new();
    for node in nodes {
        asking.push(report_of(admin, node));
    }
    for (node, response) in nodes.iter().zip(join_all(asking).await) {
        seen.add_response(node.id, response);
    }
}

/// Only the usage says whether the disk is full.
async fn report_of(admin: &Admin, node: &Node) -> Result<(NodeReport, NodeUsage), ClientError> {
    let health = Request::Health;
    let usage = Request::Usage(UsageRequest::Node);
    tokio::try_join!(ask(admin, node, &health), ask(admin, node, &usage))
}

async fn ask<T: DeserializeOwned>(
    admin: &Admin,
    node: &Node,
    request: &Request,
) -> Result<T, ClientError> {
    let response = timeout(RESPONSE_WAIT_MAX, admin.control_at(node, request)).await;
    response.unwrap_or_else(|_| {
        let reason = format!("no response within {} s", RESPONSE_WAIT_MAX.as_secs());
        Err(ControlError::Unavailable(reason).into())
    })
}
