//! `laminarmq cluster health`.

mod addresses;
mod disks;
mod nodes;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use laminarmq_client::{Client, ClientError, Cluster, Moves, Topic};
use laminarmq_control::messages::{BlockedNode, Description};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{Out, human};
use serde_json::json;

use super::transaction::Open;
use super::{BrokerArgs, moves};
use addresses::SharedAddress;
use disks::DiskProblems;

/// Transactions that are open for longer are listed.
const LONG_TRANSACTION: Duration = Duration::from_secs(30);

/// Nodes that do not respond, with the error.
pub(super) type Silent = BTreeMap<i32, ClientError>;

/// Everything that makes the cluster unhealthy.
#[derive(Debug, Default)]
struct Missing {
    /// There is no controller for administrative requests.
    controller: bool,
    /// Nodes that do not respond, with the reason.
    nodes: Vec<(i32, String)>,
    /// Partitions (`topic/partition`) without a leader.
    leaders: Vec<String>,
    /// Voters of the metadata group that are not in sync.
    voters: Vec<i32>,
    /// Partitions with a replica that is lagging or offline.
    replicas: Vec<String>,
    /// Partitions without a leader whose data is in a data directory that is missing, by node.
    directories: BTreeMap<i32, Vec<String>>,
    addresses: Vec<SharedAddress>,
    /// Nodes whose drain or removal cannot end.
    blocked: Vec<BlockedNode>,
    disks: DiskProblems,
    /// Transactions that are open for long. Only those that are overdue are a problem.
    transactions: Vec<Open>,
}

impl Missing {
    fn nothing(&self) -> bool {
        let Self {
            controller,
            nodes,
            leaders,
            replicas,
            voters,
            addresses,
            blocked,
            disks,
            transactions,
            // They have no leader.
            directories: _,
        } = self;
        !controller
            && nodes.is_empty()
            && leaders.is_empty()
            && replicas.is_empty()
            && voters.is_empty()
            && addresses.is_empty()
            && blocked.is_empty()
            && disks.is_empty()
            && !transactions.iter().any(Open::is_overdue)
    }

    /// The next step for the worst problem. Deleting a topic is never one: other nodes may have a complete copy.
    fn hint(&self) -> &'static str {
        if !self.directories.is_empty() {
            "restart the node with the missing data directory (is its disk mounted?); if that is lost, `laminarmq cluster recover` \
             restores the cluster from the copies on the other nodes"
        } else if !self.addresses.is_empty() {
            "give each node an address of its own"
        } else if !self.nodes.is_empty() && (self.controller || !self.leaders.is_empty()) {
            "start the nodes that are down, and check their logs; if they are lost, `laminarmq cluster recover` restores the \
             cluster from the copies on the other nodes"
        } else if self.nodes.is_empty() && !self.disks.is_empty() {
            "check the disks of the nodes that are named; each problem is listed with its next step"
        } else if self.nodes.is_empty() && !self.blocked.is_empty() {
            "resolve what blocks the drain or the removal, or stop it with `laminarmq cluster remove NODE --cancel`"
        } else if self.nodes.is_empty() && self.transactions.iter().any(Open::is_overdue) {
            "check the leaders and the disks of the transaction's partitions, and the clock of this machine"
        } else {
            "start the nodes that are down, and check their logs"
        }
    }

    /// Adds what the registry of the nodes shows, if the cluster has one.
    async fn check_nodes(
        &mut self,
        client: &Client,
        cluster: &Cluster,
        silent: &Silent,
        members: Option<&Description>,
    ) {
        let mut responders = BTreeMap::new();
        if let Some(it) = members {
            let voters = it.registry.voters.iter();
            let lagging = voters.filter(|node| !it.voters_in_sync.contains(node));
            self.voters = lagging.map(|it| it.get()).collect();
            self.blocked.clone_from(&it.blocked);
            responders = addresses::who_responds(client, &cluster.nodes, silent).await;
        }
        let registry = members.map(|it| &it.registry);
        self.addresses = addresses::find_shared(&cluster.nodes, &responders, registry);
    }

    fn find(cluster: &Cluster, topics: &[Topic], silent: &Silent, moving: &Moves) -> Self {
        let answers = |node: &i32| !silent.contains_key(node);
        let mut missing = Self {
            controller: !cluster.controller.as_ref().is_some_and(answers),
            nodes: silent
                .iter()
                .map(|(node, error)| (*node, error.to_string()))
                .collect(),
            ..Self::default()
        };
        for topic in topics {
            for partition in &topic.partitions {
                let place = format!("{}/{}", topic.name, partition.index);
                // Metadata names a failed leader until another is elected; a single replica has no other.
                if !partition.leader.as_ref().is_some_and(answers) {
                    missing.leaders.push(place.clone());
                }
                for node in &partition.without_directory {
                    let places = missing.directories.entry(*node).or_default();
                    places.push(place.clone());
                }
                // During a move, either the old or the new replicas are in sync.
                let wanted = moving.get(&(topic.name.clone(), partition.index)).map_or(
                    partition.replicas.len(),
                    |it| {
                        it.replicas.len().saturating_sub(
                            it.adding_replicas.len().max(it.removing_replicas.len()),
                        )
                    },
                );
                if partition.in_sync.len() < wanted || !partition.replicas.iter().all(answers) {
                    missing.replicas.push(place);
                }
            }
        }
        missing
    }
}

pub(super) async fn run(brokers: &BrokerArgs, as_json: bool) -> Result<(), Failure> {
    let client = brokers.connect().await?;
    let cluster = client.cluster().await?;
    let silent = client.silent(&cluster.nodes).await;
    // Fetched after the check of the nodes: a node that has just failed may have been replaced as leader by
    // now.
    let topics = client.topics().await?;
    let (moving, members) = (client.moves().await?, moves::describe(&client).await);
    let mut missing = Missing::find(&cluster, &topics, &silent, &moving);
    missing
        .check_nodes(&client, &cluster, &silent, members.as_ref())
        .await;
    missing.disks = DiskProblems::find(&client, &cluster.nodes, &silent).await?;
    missing.transactions = long_transactions(&client, &cluster, &silent).await;
    let moving: Vec<_> = moving
        .keys()
        .map(|(topic, partition)| format!("{topic}/{partition}"))
        .collect();
    let may_stop = if missing.nothing() {
        may_stop(&cluster, &topics, members.as_ref())
    } else {
        Vec::new()
    };
    let links = nodes::Links::find(&client, members.is_some()).await;
    let mut out = Out::stdout();
    if as_json {
        let nodes = missing
            .nodes
            .iter()
            .map(|(node, reason)| json!({ "node": node, "reason": reason }));
        out.json(&json!({
            "healthy": missing.nothing(),
            "controller": cluster.controller,
            "nodes": cluster.nodes.len(),
            "nodes_down": nodes.collect::<Vec<_>>(),
            "leaderless_partitions": missing.leaders,
            "under_replicated_partitions": missing.replicas,
            "partitions_without_directory": missing.directories,
            "lagging_metadata_voters": missing.voters,
            "shared_addresses": missing.addresses,
            "blocked_nodes": missing.blocked,
            "slow_disks": missing.disks.slow_json(),
            "corrupt_replicas": missing.disks.corrupt_json(),
            "unknown_disks": missing.disks.unknown_json(),
            "tls_between_nodes": links.name(),
            "nodes_without_key": links.without_key(),
            "long_transactions": missing.transactions.iter().map(Open::json).collect::<Vec<_>>(),
            "moving_partitions": moving,
            "nodes_that_may_stop": may_stop,
        }))?;
    } else {
        health_text(&cluster, &topics, &missing, &mut out)?;
        if !moving.is_empty() {
            out.line(format_args!(
                "  {} moving: {}",
                human::plural(moving.len() as u64, "partition"),
                moving.join(" ")
            ))?;
        }
        let mut long = missing.transactions.iter();
        long.try_for_each(|it| out.line(format_args!("  {}", it.summary())))?;
        links.print(&mut out)?;
        if cluster.nodes.len() > 1 {
            out.line(format_args!("  {}", advice(&cluster, &missing, &may_stop)))?;
        }
    }
    out.flush()?;
    if missing.nothing() {
        return Ok(());
    }
    Err(Failure::failed("the cluster is not healthy").hint(missing.hint()))
}

/// A node that cannot list its transactions has an earlier version, or has just become their coordinator.
async fn long_transactions(client: &Client, cluster: &Cluster, silent: &Silent) -> Vec<Open> {
    let mut nodes = cluster.nodes.clone();
    nodes.retain(|it| !silent.contains_key(&it.id));
    Open::all(
        client
            .transactions(&nodes, Some(LONG_TRANSACTION))
            .await
            .transactions,
    )
}

fn health_text(
    cluster: &Cluster,
    topics: &[Topic],
    missing: &Missing,
    out: &mut Out,
) -> Result<(), Failure> {
    let partitions: usize = topics.iter().map(|topic| topic.partitions.len()).sum();
    if missing.nothing() {
        let nodes = human::plural(cluster.nodes.len() as u64, "node");
        let partitions = human::plural(partitions as u64, "partition");
        return out.line(format_args!(
            "healthy: {nodes} responding, {partitions} with a leader and all replicas in sync"
        ));
    }
    out.line("not healthy")?;
    if missing.controller {
        out.line("  no controller")?;
    }
    if !missing.voters.is_empty() {
        out.line(format_args!(
            "  voters of the metadata that are not in sync: {}",
            moves::list(&missing.voters)
        ))?;
    }
    for (node, reason) in &missing.nodes {
        out.line(format_args!("  node {node} is down: {reason}"))?;
    }
    for line in missing.disks.lines() {
        out.line(format_args!("  {line}"))?;
    }
    for (what, places) in [
        ("without a leader", &missing.leaders),
        ("with replicas missing", &missing.replicas),
    ] {
        if !places.is_empty() {
            let count = human::plural(places.len() as u64, "partition");
            out.line(format_args!("  {count} {what}: {}", places.join(" ")))?;
        }
    }
    for (node, places) in &missing.directories {
        let count = human::plural(places.len() as u64, "partition");
        let places = places.join(" ");
        out.line(format_args!(
            "  {count} offline until the previous data directory of node {node} returns: {places}"
        ))?;
    }
    for shared in &missing.addresses {
        out.line(format_args!("  {}", shared.problem()))?;
    }
    for BlockedNode { node, reason, .. } in &missing.blocked {
        out.line(format_args!(
            "  the drain or removal of node {node} cannot end: {reason}"
        ))?;
    }
    Ok(())
}

/// The nodes of which any one may stop now: each partition keeps a majority of its replicas, and so does the metadata.
fn may_stop(cluster: &Cluster, topics: &[Topic], members: Option<&Description>) -> Vec<i32> {
    let all: Vec<_> = cluster.nodes.iter().map(|it| it.id).collect();
    let voters = members.map_or_else(
        || all.clone(),
        |it| it.registry.voters.iter().map(|it| it.get()).collect(),
    );
    let groups = topics
        .iter()
        .flat_map(|it| &it.partitions)
        .map(|it| &it.in_sync)
        .chain([&voters]);
    let needed: BTreeSet<_> = groups.filter(|nodes| nodes.len() < 3).flatten().collect();
    all.into_iter()
        .filter(|node| !needed.contains(node))
        .collect()
}

fn advice(cluster: &Cluster, missing: &Missing, may_stop: &[i32]) -> String {
    match may_stop {
        _ if !missing.nothing() => String::from("no further node may stop now"),
        _ if may_stop.len() == cluster.nodes.len() => String::from("any one node may stop now"),
        [] => String::from(
            "a node that stops takes partitions or the metadata offline: they have fewer than three replicas",
        ),
        some => format!(
            "one of the nodes {} may stop now; the others have data with fewer than three replicas",
            moves::list(some)
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_control::messages::NodeId;

    #[test]
    fn lost_data_points_to_recovery() {
        let offline = Missing {
            leaders: vec!["t/0".to_owned()],
            directories: [(2, vec!["t/0".to_owned()])].into(),
            ..Missing::default()
        };
        let down = Missing {
            leaders: vec!["t/0".to_owned()],
            nodes: vec![(2, "connection refused".to_owned())],
            ..Missing::default()
        };
        for hint in [offline.hint(), down.hint()] {
            assert!(
                hint.contains("cluster recover") && !hint.contains("delete"),
                "{hint}"
            );
        }
    }

    #[test]
    fn blocked_removal_is_not_healthy() {
        let blocked = vec![BlockedNode {
            node: NodeId::ALONE,
            reason: String::new(),
            is_permanent: true,
        }];
        let missing = Missing {
            blocked,
            ..Missing::default()
        };
        assert!(!missing.nothing() && missing.hint().contains("--cancel"));
    }
}
