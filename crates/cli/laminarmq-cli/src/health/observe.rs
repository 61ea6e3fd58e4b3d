//! Asks a cluster for what its health depends on. Kafka reports only a part of it.

use std::collections::BTreeMap;

use laminarmq_client::{Client, Moves, Node, Topic};
use laminarmq_control::health::{LONG_TRANSACTION, Observation, PartitionView};
use laminarmq_control::messages::{ControlError, Description, Request};
use laminarmq_control::usage::{NodeUsage, UsageRequest};
use laminarmq_text::failure::Failure;

use super::nodes::Links;
use crate::brokers::control;
use crate::disks::{self, Reports};
use crate::moves;
use crate::transactions::Open;

/// What the rules need, and what the command shows besides.
pub(super) struct Survey {
    pub(super) seen: Observation,
    /// Transactions that are open for long. Only those that are overdue are a problem.
    pub(super) transactions: Vec<Open>,
    pub(super) moving: Vec<String>,
    pub(super) links: Links,
    /// Why the user may not ask the nodes for their reports.
    pub(super) denial: Option<String>,
}

impl Survey {
    pub(super) async fn take(client: &Client) -> Result<Self, Failure> {
        let is_laminarmq = control::is_laminarmq(client).await?;
        let cluster = client.cluster().await?;
        let silent = client.silent(&cluster.nodes).await;
        let up = Vec::from_iter(
            cluster
                .nodes
                .iter()
                .filter(|it| !silent.contains_key(&it.id))
                .cloned(),
        );
        // After the check of the nodes: one that has just failed may have been replaced as leader by now.
        let topics = client.topics().await?;
        let moving = client.moves().await?;
        // A node that cannot list its transactions has just become their coordinator.
        let transactions = Open::all(
            client
                .transactions(&up, Some(LONG_TRANSACTION))
                .await
                .transactions,
        );
        let mut seen = Observation {
            nodes: cluster
                .nodes
                .iter()
                .map(|it| (it.id, it.address.to_string()))
                .collect(),
            silent: silent
                .iter()
                .map(|(node, error)| (*node, error.to_string()))
                .collect(),
            controller: cluster.controller,
            partitions: partitions(topics, &moving),
            members: moves::describe(client).await,
            transactions: transactions.iter().map(Open::view).collect(),
            ..Observation::default()
        };
        if seen.members.is_some() {
            seen.responders = who_responds(client, &up).await;
        }
        let denial = if is_laminarmq {
            ask_nodes(client, &up, &mut seen).await
        } else {
            None
        };
        Ok(Self {
            denial,
            links: Links::find(client, seen.members.is_some()).await,
            moving: moving
                .keys()
                .map(|(topic, number)| format!("{topic}/{number}"))
                .collect(),
            seen,
            transactions,
        })
    }
}

fn partitions(topics: Vec<Topic>, moving: &Moves) -> Vec<PartitionView> {
    let mut all = Vec::new();
    for topic in topics {
        for partition in topic.partitions {
            let wanted = moving.get(&(topic.name.clone(), partition.index)).map_or(
                partition.replicas.len(),
                |reassignment| {
                    reassignment.replicas.len().saturating_sub(
                        reassignment
                            .adding_replicas
                            .len()
                            .max(reassignment.removing_replicas.len()),
                    )
                },
            );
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

/// Asks which node is at each advertised address. Different names may lead to the same one.
async fn who_responds(client: &Client, nodes: &[Node]) -> BTreeMap<i32, i32> {
    let responses = disks::ask_each::<Description>(client, nodes, &Request::Describe).await;
    responses
        .into_iter()
        .filter_map(|(node, it)| Some((node, it.ok()?.node.get())))
        .collect()
}

/// Adds the state of the disks and the memory. Returns the reason if the user may not see it.
async fn ask_nodes(client: &Client, nodes: &[Node], seen: &mut Observation) -> Option<String> {
    let request = Request::Usage(UsageRequest::Node);
    let (usages, reports) = tokio::join!(
        disks::ask_each::<NodeUsage>(client, nodes, &request),
        disks::reports(client, nodes)
    );
    let full = usages
        .iter()
        .filter(|(_, usage)| usage.as_ref().is_ok_and(|usage| !usage.accepts_writes));
    seen.full_disks = full.map(|(node, _)| *node).collect();
    add_reports(seen, reports)
}

fn add_reports(seen: &mut Observation, reports: Reports) -> Option<String> {
    let mut denial = None;
    for (node, report) in reports {
        match report {
            Ok(report) => drop(seen.reports.insert(node, Ok(report))),
            Err(ControlError::Unavailable(reason) | ControlError::Refused(reason)) => {
                drop(seen.reports.insert(node, Err(reason)));
            }
            Err(ControlError::Denied(reason)) => denial = Some(reason),
        }
    }
    denial
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_control::health::Findings;

    #[test]
    fn a_node_without_a_report_is_a_problem() {
        let is_healthy = |error| {
            let mut seen = Observation {
                controller: Some(1),
                ..Observation::default()
            };
            add_reports(&mut seen, [(1, Err(error))].into());
            Findings::of(&seen).problems().is_empty()
        };
        assert!(!is_healthy(ControlError::Refused(String::new())));
        assert!(!is_healthy(ControlError::Unavailable(String::new())));
    }
}
