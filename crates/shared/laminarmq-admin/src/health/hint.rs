//! The next step for the worst problem. Deleting a topic is never one: other nodes may have a complete copy.

use super::Health;
use laminarmq_control::health::{Kind, NodeReport, Subject};
use laminarmq_control::messages::Loss;

/// For a cluster in which all nodes respond, the most urgent first.
const BY_KIND: [(&[Kind], &str); 6] = [
    (
        &[Kind::BrokenLink],
        "check the network and the firewalls between the nodes that are named",
    ),
    (
        &[Kind::SlowDisk, Kind::Corrupt, Kind::UnknownDisk],
        "check the disks of the nodes that are named; each problem is listed with its next step",
    ),
    (
        &[Kind::BlockedNode],
        "resolve what blocks the drain or the removal, or stop it with `laminarmq cluster remove NODE --cancel`",
    ),
    (
        &[Kind::Clock],
        "check the clocks of the nodes that are named; each problem is listed with its next step",
    ),
    (
        &[Kind::OverdueTransaction],
        "check the leaders and the disks of the transaction's partitions, and the clock of this machine",
    ),
    (
        &[
            Kind::FullDisk,
            Kind::Compaction,
            Kind::FullShare,
            Kind::ConnectionLimit,
            Kind::WaitingRequests,
        ],
        "make room on the nodes that are named; each problem is listed with its next step",
    ),
];

/// Less urgent than replicas that wait for space.
const BY_FEATURE: [(&[Kind], &str); 5] = [
    (
        &[Kind::Queue],
        "check the queues that are named; each problem is listed with its next step",
    ),
    (
        &[Kind::Mirror],
        "check the mirrors with `laminarmq mirror status`",
    ),
    (
        &[Kind::TieredStorage],
        "check the store of the tiered topics; each problem is listed with its next step",
    ),
    (
        &[Kind::Backup],
        "check the backup; each problem is listed with its next step",
    ),
    (
        &[
            Kind::Leaderless,
            Kind::NoController,
            Kind::UnderReplicated,
            Kind::TooFewReplicas,
            Kind::LaggingVoter,
            Kind::Hidden,
        ],
        "all nodes respond: give them time to catch up with `laminarmq cluster health --wait 1m`, and check their logs",
    ),
];

impl Health {
    pub fn hint(&self) -> &'static str {
        let seen = &self.seen;
        let first_of = |table: &[(&[Kind], &'static str)]| {
            let row = table
                .iter()
                .find(|(kinds, _)| kinds.iter().any(|kind| self.has(*kind)));
            row.map(|(_, hint)| *hint)
        };
        let awaits_nodes = self.problems().any(|problem| {
            matches!(
                problem.subject,
                Subject::ReplicationFactors { awaits_nodes: true }
            )
        });
        // A bootstrap broker has responded, so not all nodes can be down.
        if !seen.nodes.is_empty() && seen.silent.len() == seen.nodes.len() {
            "a broker responds, but none at the addresses that its listener advertises; name another listener with -b, or correct \
             the advertised addresses"
        } else if let Some(hint) = self.hint_before_restarts() {
            hint
        } else if seen.has_lost_majority() {
            "start the nodes that are down, and check their logs; if they are lost, `laminarmq cluster recover` restores the \
             cluster from the copies on the other nodes"
        } else if !seen.silent.is_empty() {
            "start the nodes that are down, and check their logs"
        } else {
            first_of(&BY_KIND)
                .or(awaits_nodes.then_some("add space on the nodes that are named, or add a node"))
                .or_else(|| first_of(&BY_FEATURE))
                .unwrap_or("each problem is listed with its next step")
        }
    }

    fn has(&self, kind: Kind) -> bool {
        self.problems().any(|problem| problem.kind == kind)
    }

    /// For the problems that starting the nodes does not resolve.
    fn hint_before_restarts(&self) -> Option<&'static str> {
        let losses = self.seen.reports.values().flat_map(NodeReport::lost);
        let losses = Vec::from_iter(losses.map(|lost| lost.loss));
        Some(if self.has(Kind::SecondCluster) {
            "keep clients away from the node that another cluster expects, and follow the step that is listed with it"
        } else if self.has(Kind::MissingDirectory) {
            "restart the node with the missing data directory (is its disk mounted?); if that is lost, `laminarmq cluster recover` \
             restores the cluster from the copies on the other nodes"
        } else if losses.contains(&Loss::Majority) || losses.contains(&Loss::Tier) {
            "check the latest records of these partitions, then run `laminarmq cluster discard-lost`"
        } else if losses.contains(&Loss::End) {
            "put back the missing files that you still have and restart the node; then `laminarmq cluster discard-lost` lets the \
             partitions continue with the records that they have"
        } else if !losses.is_empty() {
            "put the missing directories back and restart the node, or discard their records with `laminarmq cluster discard-lost`"
        } else if self.has(Kind::SharedAddress) {
            "give each node an address of its own"
        } else if self.has(Kind::Certificate) {
            "renew the certificates that are named; each problem is listed with its next step"
        } else {
            return None;
        })
    }
}
