//! Checks the health of the cluster, as the node that responds sees it.

use super::operation::{Json, NoParameters};
use super::{Call, Problem, transactions};
use crate::cluster::control::usage::{NodeUsage, UsageRequest};
use crate::cluster::control::{Description, DiskReport, Request};
use crate::services::RequestContext;
use crate::services::metadata::{self, describe_partitions};
use crate::services::security::access::{Cluster, Topic, op};
use laminarmq_core::topics::is_internal;
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::BTreeSet;

/// A coordinator aborts a transaction at its timeout. One that is older by this much hangs.
const OVERDUE_MS: i64 = 30_000;
const NAMED_MAX: usize = 5;

#[derive(Serialize, JsonSchema)]
pub(super) struct Health {
    cluster_id: String,
    healthy: bool,
    /// The worst first.
    problems: Vec<Finding>,
    nodes: usize,

    partitions: usize,
}

#[derive(Serialize, JsonSchema)]
struct Finding {
    summary: String,
    next_step: String,
}

#[derive(Default)]
struct Findings(Vec<Finding>);

pub(super) async fn check(call: Call, _: NoParameters, (): ()) -> Result<Json<Health>, Problem> {
    call.context().permit(op::Describe, Cluster)?;
    let mut findings = Findings::default();
    let (nodes, disks, old) = tokio::join!(
        call.control_all::<NodeUsage>(Request::Usage(UsageRequest::Node)),
        call.control_all::<DiskReport>(Request::Disk),
        transactions::open(&call, OVERDUE_MS),
    );
    for (node, usage) in &nodes {
        match (usage, disks.get(node)) {
            (Err(_), _) | (_, Some(Err(_))) => findings.add(
                format!("Node {node} does not respond."),
                "Start the node, or upgrade it if its version has no HTTP API. Check its log.",
            ),
            (Ok(usage), _) if !usage.accepts_writes => findings.add(
                format!("The disk of node {node} is full."),
                "Add space, trim or delete topics, or shorten their retention.",
            ),
            (Ok(_), _) => {}
        }
    }
    findings.check_partitions(RequestContext::internal(call.node()), call.context());
    disks
        .values()
        .flatten()
        .for_each(|it| findings.check_disk(it));
    findings.check_members(&call).await;
    let now_ms = call.node().env.now_ms();
    for it in old
        .transactions
        .iter()
        .filter(|it| now_ms.saturating_sub(it.started) > i64::from(it.timeout_ms) + OVERDUE_MS)
        .take(NAMED_MAX)
    {
        findings.add(
            format!(
                "The transaction of {} is open beyond its timeout.",
                it.transactional_id
            ),
            "Check the leaders and the disks of its partitions.",
        );
    }
    let partitions = call
        .node()
        .image()
        .topics()
        .filter(|it| !is_internal(&it.topic.name))
        .map(|it| it.topic.partitions.len())
        .sum();
    Ok(Json(Health {
        cluster_id: call.node().cluster_id.clone(),
        healthy: findings.0.is_empty(),
        problems: findings.0,
        nodes: nodes.len(),
        partitions,
    }))
}

impl Findings {
    fn add(&mut self, summary: String, next_step: &str) {
        self.0.push(Finding {
            summary,
            next_step: next_step.to_owned(),
        });
    }

    /// All partitions count. Only those that the caller may describe are named.
    fn check_partitions(&mut self, broker: RequestContext<'_>, caller: RequestContext<'_>) {
        let (image, mut leaderless, mut behind) = (broker.node.image(), Vec::new(), Vec::new());
        let mut topics = Vec::from_iter(image.topics());
        topics.sort_by_key(|it| is_internal(&it.topic.name));
        for topic in topics {
            let permit = broker
                .permit_in(&image, op::Describe, Topic(&**topic))
                .expect("the broker may do everything");
            let partitions = &topic.topic.partitions;
            for ((number, partition), state) in partitions
                .iter()
                .enumerate()
                .zip(describe_partitions(broker, permit, 0..partitions.len()))
            {
                // During a move, either the old or the new replicas are in sync.
                let wanted = partition
                    .source_nodes()
                    .len()
                    .min(partition.target_nodes().len());
                match state.leader {
                    Ok((leader, _)) if !state.offline.contains(&leader) => behind.extend(
                        (state.in_sync.len() < wanted || !state.offline.is_empty())
                            .then_some((&topic.topic.name, number)),
                    ),
                    _ => leaderless.push((&topic.topic.name, number)),
                }
            }
        }
        let steps = [
            "Start the nodes that are down. If they are lost, see `laminarmq cluster recover`.",
            "Start the nodes that are down, or wait until they have caught up. Stop no further node.",
        ];
        for ((what, places), step) in [
            ("without a leader", leaderless),
            ("with replicas missing", behind),
        ]
        .into_iter()
        .zip(steps)
        .filter(|it| !it.0.1.is_empty())
        {
            let visible = places
                .iter()
                .filter(|it| caller.may_in(&image, op::Describe, Topic(it.0)).is_some());
            let mut names = Vec::from_iter(
                visible
                    .take(NAMED_MAX)
                    .map(|(topic, number)| format!("{topic}/{number}")),
            );
            names.extend(
                (names.len() < places.len())
                    .then(|| format!("{} more", places.len() - names.len())),
            );
            self.add(format!("Partitions {what}: {}.", names.join(", ")), step);
        }
    }

    fn check_disk(
        &mut self,
        DiskReport {
            node,
            slow,
            corrupt,
        }: &DiskReport,
    ) {
        if let Some(slow) = slow {
            self.add(
                format!(
                    "The disk of node {node} is slow: {} has taken {} s.",
                    slow.operation, slow.seconds
                ),
                "Check the disk and the log of the kernel.",
            );
        }
        for it in corrupt.iter().take(NAMED_MAX) {
            let step = match it.has_no_copy {
                true => {
                    "No replica has a copy. Restore the files from a backup, or see `laminarmq topic discard-corrupt`."
                }
                false => {
                    "The node is repairing it from the other replicas. Keep their nodes running, and check the disk."
                }
            };
            self.add(
                format!(
                    "Node {node} has corrupt segments of {}/{}.",
                    it.topic, it.partition
                ),
                step,
            );
        }
    }

    async fn check_members(&mut self, call: &Call) {
        let brokers = metadata::brokers(call.context());
        if BTreeSet::from_iter(
            brokers
                .iter()
                .map(|it| it.address.to_string().to_lowercase()),
        )
        .len()
            < brokers.len()
        {
            self.add(
                "Several nodes advertise the same address.".to_owned(),
                "Restart them with --advertise set to an address of their own.",
            );
        }
        if call.node().cluster.is_none() {
            return;
        }
        let described = match call
            .control::<Description>(call.node().node_id, &Request::Describe)
            .await
        {
            Ok(described) => described,
            Err(problem) => {
                return self.add(
                    format!(
                        "The state of the metadata is unknown: {}.",
                        problem.detail()
                    ),
                    "Run `laminarmq cluster health`.",
                );
            }
        };
        for node in described
            .registry
            .voters
            .iter()
            .filter(|it| !described.voters_in_sync.contains(it))
        {
            self.add(
                format!("Node {node} is not in sync with the metadata."),
                "Start the node, or wait until it has caught up. Stop no further node.",
            );
        }
        for it in &described.blocked {
            self.add(
                format!(
                    "The drain or removal of node {} cannot end: {}.",
                    it.node, it.reason
                ),
                "Resolve that, or make the node active again.",
            );
        }
    }
}
