//! What is known about a cluster. Kafka leaves some of it empty.

use crate::ClientError;
use laminarmq_control::health::{Facts, NodeReport, PartitionView};
use laminarmq_control::messages::{BlockedNode, Description, LostPartitions, NodeId, is_internal};
use laminarmq_control::tokens::Adoption;
use laminarmq_control::usage::NodeUsage;
use laminarmq_kafka::messages::describe_transactions::TransactionState;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub struct Observation {
    /// The address for clients of each node.
    pub nodes: BTreeMap<i32, String>,
    /// The nodes that do not respond to the observer's request for their versions, with the reason.
    pub silent: BTreeMap<i32, String>,
    pub controller: Option<i32>,
    /// Those that the caller may describe, also of internal topics.
    pub partitions: Vec<PartitionView>,
    /// As `topic/number`.
    pub moving: Vec<String>,
    /// `None` without a registry of the nodes.
    pub members: Option<Description>,
    pub adoption: Option<Adoption>,
    /// The node that has sent its report in place of each node.
    pub(super) responders: BTreeMap<i32, i32>,
    pub reports: BTreeMap<i32, NodeReport>,
    /// Nodes that are not silent and have sent no report, with the reason.
    pub unreported: BTreeMap<i32, String>,
    /// Nodes whose reports the caller may not see, with the reason.
    pub denials: BTreeMap<i32, String>,
    /// The nodes that reject writes for lack of space.
    pub(super) full_disks: Vec<i32>,
    /// The transactions that are open for long, each with its coordinator, the oldest first.
    pub transactions: Vec<(i32, TransactionState)>,
    /// The observer's wall clock after they were listed.
    pub(super) now_ms: i64,
}

fn name(partition: &PartitionView) -> String {
    format!("{}/{}", partition.topic, partition.number)
}

impl Observation {
    pub(super) fn add_response(
        &mut self,
        node: i32,
        response: Result<(NodeReport, NodeUsage), ClientError>,
    ) {
        match response {
            Ok((report, usage)) => {
                self.responders.insert(node, report.node);
                // An address that leads to another node is a problem of its own.
                if report.node == node {
                    self.full_disks
                        .extend((!usage.accepts_writes).then_some(node));
                    self.reports.insert(node, report);
                }
            }
            Err(error) if error.is_denied() => drop(self.denials.insert(node, error.to_string())),
            Err(error) => drop(self.unreported.insert(node, error.to_string())),
        }
    }

    pub(super) fn facts(&self) -> impl Iterator<Item = (i32, &Facts)> {
        self.reports
            .iter()
            .map(|(node, report)| (*node, &report.facts))
    }

    pub fn lacks_controller(&self) -> bool {
        self.controller
            .is_none_or(|node| self.silent.contains_key(&node))
    }

    /// Voters of the metadata group that are not in sync.
    pub fn lagging_voters(&self) -> Vec<i32> {
        let Some(members) = &self.members else {
            return Vec::new();
        };
        let voters = members.registry.voters.iter();
        let lagging = voters.filter(|node| !members.voters_in_sync.contains(node));
        lagging.map(|node| node.get()).collect()
    }

    /// Nodes whose drain or removal cannot end.
    pub fn blocked(&self) -> &[BlockedNode] {
        match &self.members {
            Some(members) => &members.blocked,
            None => &[],
        }
    }

    /// The nodes that keep the cluster from requiring TLS between its nodes.
    pub fn without_key(&self) -> &[NodeId] {
        match &self.adoption {
            Some(Adoption::Incomplete(nodes)) => nodes,
            _ => &[],
        }
    }

    /// Those of users come first.
    fn names(&self, is_wanted: impl Fn(&PartitionView) -> bool) -> Vec<String> {
        let mut wanted = Vec::from_iter(
            self.partitions
                .iter()
                .filter(|partition| is_wanted(partition)),
        );
        wanted.sort_by_key(|partition| is_internal(&partition.topic));
        wanted.into_iter().map(name).collect()
    }

    /// Metadata still names a leader that has restarted or lost its majority, until another is elected.
    fn is_leaderless(&self, partition: &PartitionView) -> bool {
        let knows_no_leader = |report: &NodeReport| {
            let leaderless = &report.facts.leaderless;
            !leaderless.is_empty() && leaderless.contains(&name(partition))
        };
        partition.is_leaderless(|node| {
            !self.silent.contains_key(node) && !self.reports.get(node).is_some_and(knows_no_leader)
        })
    }

    pub fn leaderless(&self) -> Vec<String> {
        self.names(|partition| self.is_leaderless(partition))
    }

    /// Partitions with a replica that is lagging or offline.
    pub fn under_replicated(&self) -> Vec<String> {
        self.names(|partition| {
            partition.is_under_replicated(|node| !self.silent.contains_key(node))
        })
    }

    /// Partitions without a leader whose data is in a data directory that is missing, by node.
    pub fn without_directory(&self) -> BTreeMap<i32, Vec<String>> {
        // Metadata does not tell a lost partition from one whose data directory is missing.
        let losses = self.reports.values().flat_map(NodeReport::lost);
        let lost = BTreeSet::from_iter(losses.flat_map(LostPartitions::names));
        let nodes = self
            .partitions
            .iter()
            .flat_map(|partition| &partition.without_directory);
        let mut by_node = BTreeMap::new();
        for node in BTreeSet::from_iter(nodes) {
            let mut names = self.names(|partition| partition.without_directory.contains(node));
            names.retain(|name| !lost.contains(name));
            if !names.is_empty() {
                by_node.insert(*node, names);
            }
        }
        by_node
    }

    /// Whether a node responds, or another one gets its heartbeats. It may only be at its limit of connections.
    fn is_running(&self, node: i32) -> bool {
        !self.silent.contains_key(&node)
            || self
                .facts()
                .any(|(_, facts)| !facts.unreachable.contains(&node))
    }

    /// Whether at most half of these members run.
    fn lacks_majority(&self, members: &[i32]) -> bool {
        let running = members.iter().filter(|node| self.is_running(**node));
        !members.is_empty() && 2 * running.count() <= members.len()
    }

    /// `None` without a registry.
    pub(super) fn voters(&self) -> Option<Vec<i32>> {
        let voters = self.members.as_ref()?.registry.voters.iter();
        Some(voters.map(|node| node.get()).collect())
    }

    /// Whether the nodes that do not run have a majority of the replicas of a partition, or of the metadata.
    pub(super) fn has_lost_majority(&self) -> bool {
        self.lacks_majority(&self.voters().unwrap_or_default())
            || (self.partitions.iter()).any(|partition| {
                self.is_leaderless(partition) && self.lacks_majority(&partition.replicas)
            })
    }
}
