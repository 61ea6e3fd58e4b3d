//! Decides what is wrong with a cluster.

use super::addresses::{SharedAddress, find_shared};
use super::clocks;
use super::links;
use super::observation::{Observation, is_overdue, lacks_majority};
use super::replication::ReplicationReport;
use super::{ExpiringCertificate, FailedCompaction, SecondCluster};
use crate::backup::RestoredTopics;
use crate::backup::health::BackupReports;
use crate::messages::{
    BlockedNode, ClockReport, ConnectionLimit, CorruptReplica, DiskReport, Growth, Hidden,
    LongWait, Loss, Share, SlowDisk, is_internal,
};
use crate::queues::health::{QueueCause, QueueTrouble};
use crate::tiering::TierTrouble;
use std::collections::{BTreeMap, BTreeSet};

/// Everything that makes a cluster unhealthy. Partitions are named `topic/number`, those of users first.
#[derive(Debug, Default)]
pub struct Findings {
    /// There is no controller for administrative requests.
    pub controller: bool,
    /// Nodes that do not respond, with the reason.
    pub nodes: Vec<(i32, String)>,
    /// Pairs of nodes that respond, but do not reach each other.
    pub broken_links: BTreeSet<(i32, i32)>,
    /// Whether the nodes that do not respond have a majority of the replicas of a partition, or of the metadata.
    pub has_lost_majority: bool,
    /// Nodes at which clients wait for a connection.
    pub connection_limits: Vec<(i32, ConnectionLimit)>,
    pub long_waits: Vec<(i32, LongWait)>,
    /// Nodes at whose address another cluster expects one of its own.
    pub second_clusters: Vec<(i32, SecondCluster)>,
    /// By node. Those that fail for another reason than space get only a reminder.
    pub compactions: BTreeMap<i32, Vec<FailedCompaction>>,
    /// An unconfirmed time gets only a reminder while it holds back no records.
    pub clocks: Vec<(i32, ClockReport)>,
    /// They get only a reminder until they expire.
    pub certificates: Vec<(i32, ExpiringCertificate)>,
    /// Disks that fill within a day. They get only a reminder.
    pub growth: Vec<(i32, Growth)>,
    /// Partitions without a leader.
    pub leaders: Vec<String>,
    /// Voters of the metadata group that are not in sync.
    pub voters: Vec<i32>,
    /// Partitions with a replica that is lagging or offline.
    pub replicas: Vec<String>,
    /// Topics with fewer replicas than they should have.
    pub replication: ReplicationReport,
    /// Partitions without a leader whose data is in a data directory that is missing, by node.
    pub directories: BTreeMap<i32, Vec<String>>,
    /// Partitions that have lost records, by node and kind of loss.
    pub lost: BTreeMap<(i32, Loss), Vec<String>>,
    pub addresses: Vec<SharedAddress>,
    /// Nodes whose drain or removal cannot end.
    pub blocked: Vec<BlockedNode>,
    pub full_disks: Vec<i32>,
    /// Nodes whose file system has no free inodes.
    pub without_inodes: Vec<i32>,
    /// See [`DiskReport::min_in_sync`]. It is no problem, but limits which nodes may stop.
    pub min_in_sync: BTreeMap<String, u32>,
    pub slow_disks: Vec<(i32, SlowDisk)>,
    pub corrupt: Vec<(i32, CorruptReplica)>,
    /// Nodes that respond to other requests, with the error of their report.
    pub unknown_disks: Vec<(i32, String)>,
    pub full_shares: Vec<(i32, Share)>,
    /// Transactional ids.
    pub overdue: Vec<String>,
    pub queues: Vec<QueueTrouble>,
    pub mirrors: BTreeSet<String>,
    pub tiers: Vec<(i32, TierTrouble)>,
    pub hidden: Hidden,
    pub backups: BackupReports,
    /// They get only a reminder.
    pub restored: RestoredTopics,
    /// For each setting that should be the same everywhere, the nodes that have each value.
    pub settings: BTreeMap<String, BTreeMap<String, Vec<i32>>>,
}

impl Findings {
    pub fn of(seen: &Observation) -> Self {
        let registry = seen.members.as_ref().map(|it| &it.registry);
        let overdue = seen
            .transactions
            .iter()
            .filter(|it| is_overdue(it.age, it.timeout));
        let mut found = Self {
            controller: seen
                .controller
                .is_none_or(|it| seen.silent.contains_key(&it)),
            nodes: seen.silent.clone().into_iter().collect(),
            broken_links: links::find_broken(seen),
            addresses: find_shared(&seen.nodes, &seen.responders, registry),
            full_disks: seen.full_disks.clone(),
            overdue: overdue.map(|it| it.id.clone()).collect(),
            ..Self::default()
        };
        found.overdue.sort_unstable();
        if let Some(members) = &seen.members {
            let lagging = members
                .registry
                .voters
                .iter()
                .filter(|it| !members.voters_in_sync.contains(it));
            found.voters = lagging.map(|it| it.get()).collect();
            found.blocked.clone_from(&members.blocked);
            let voters = members.registry.voters.iter();
            found.has_lost_majority =
                lacks_majority(voters.map(|node| seen.is_running(node.get())));
        }
        for (node, report) in &seen.reports {
            match report {
                Ok(report) if report.node == *node => found.add_report(report),
                // An address that leads to another node is a problem of its own.
                Ok(_) => {}
                Err(reason) => found.unknown_disks.push((*node, reason.clone())),
            }
        }
        // The default of the controller applies, if those of the nodes differ.
        let of_controller = seen.controller.and_then(|node| seen.reports.get(&node));
        let mut reports = of_controller
            .into_iter()
            .chain(seen.reports.values())
            .flatten();
        if let Some(report) = reports.next() {
            found.replication = report.replication.clone();
        }
        found.add_partitions(seen);
        found
    }

    fn add_partitions(&mut self, seen: &Observation) {
        let is_up = |node: &i32| !seen.silent.contains_key(node);
        let (internal, of_users): (Vec<_>, Vec<_>) = seen
            .partitions
            .iter()
            .partition(|it| is_internal(&it.topic));
        let lost = BTreeSet::from_iter(self.lost.values().flatten());
        for partition in of_users.into_iter().chain(internal) {
            let name = || format!("{}/{}", partition.topic, partition.number);
            // Metadata still names a leader that has restarted or lost its majority, until another is elected.
            let may_lead = |node: &i32| {
                let report = seen
                    .reports
                    .get(node)
                    .and_then(|report| report.as_ref().ok());
                is_up(node)
                    && report.is_none_or(|report| {
                        report.leaderless.is_empty() || !report.leaderless.contains(&name())
                    })
            };
            if partition.is_leaderless(may_lead) {
                self.leaders.push(name());
                self.has_lost_majority |=
                    lacks_majority(partition.replicas.iter().map(|node| seen.is_running(*node)));
            }
            self.replicas
                .extend(partition.is_under_replicated(is_up).then(name));
            // Metadata does not tell a lost partition from one whose data directory is missing.
            let waiting = partition.without_directory.iter();
            for node in waiting.filter(|_| !lost.contains(&name())) {
                self.directories.entry(*node).or_default().push(name());
            }
        }
    }

    fn add_report(&mut self, report: &DiskReport) {
        let DiskReport {
            node,
            slow,
            corrupt,
            lost,
            lacks_inodes,
            min_in_sync,
            replication: _,
            leaderless: _,
            unreachable: _,
            connection_limit,
            long_waits,
            second_cluster,
            compactions,
            clock,
            certificates,
            growth,
            full_shares,
            hidden,
            queues,
            mirrors,
            backup,
            abandoned_backup,
            restored,
            tiers,
            settings,
        } = report;
        self.add_settings(*node, settings);
        for partitions in lost {
            let names = self.lost.entry((*node, partitions.loss)).or_default();
            names.extend(partitions.names());
        }
        self.without_inodes.extend(lacks_inodes.then_some(*node));
        self.connection_limits
            .extend(connection_limit.map(|limit| (*node, limit)));
        self.long_waits
            .extend(long_waits.iter().map(|wait| (*node, wait.clone())));
        self.second_clusters
            .extend(second_cluster.clone().map(|second| (*node, second)));
        self.compactions.insert(*node, compactions.clone());
        self.clocks.extend(clock.map(|clock| (*node, clock)));
        self.certificates
            .extend(certificates.iter().map(|found| (*node, found.clone())));
        self.growth
            .extend(growth.clone().map(|growth| (*node, growth)));
        self.min_in_sync.extend(min_in_sync.clone());
        self.backups.by_node.insert(*node, backup.clone());
        self.backups.abandoned.clone_from(abandoned_backup);
        // It is from the metadata, which all nodes have.
        self.restored.clone_from(restored);
        let has_full_disk =
            !self.full_disks.is_empty() || queues.iter().any(|it| it.cause == QueueCause::NoRoom);
        let matters =
            |it: &&QueueTrouble| has_full_disk || !matches!(it.cause, QueueCause::OldestJob { .. });
        self.queues.extend(queues.iter().filter(matters).cloned());
        self.mirrors.extend(mirrors.iter().cloned());
        self.tiers
            .extend(tiers.iter().map(|trouble| (*node, trouble.clone())));
        self.slow_disks
            .extend(slow.iter().map(|it| (*node, it.clone())));
        self.corrupt
            .extend(corrupt.iter().map(|it| (*node, it.clone())));
        self.full_shares
            .extend(full_shares.iter().map(|it| (*node, *it)));
        self.hidden = Hidden {
            leaderless: self.hidden.leaderless.max(hidden.leaderless),
            under_replicated: self.hidden.under_replicated.max(hidden.under_replicated),
            overdue: self.hidden.overdue.saturating_add(hidden.overdue),
        };
    }

    fn add_settings(&mut self, node: i32, settings: &BTreeMap<String, String>) {
        for (name, value) in settings {
            let values = self.settings.entry(name.clone()).or_default();
            values.entry(value.clone()).or_default().push(node);
        }
    }

    fn has_expired_certificate(&self) -> bool {
        let mut reports = self.certificates.iter();
        reports.any(|(_, certificate)| certificate.is_problem())
    }

    fn lacks_space_to_compact(&self) -> bool {
        let mut failed = self.compactions.values().flatten();
        failed.any(FailedCompaction::lacks_space)
    }

    fn may_be_second_cluster(&self) -> bool {
        let mut reports = self.second_clusters.iter();
        reports.any(|(_, second)| second.may_be_accident)
    }

    fn has_faulty_disks(&self) -> bool {
        !(self.slow_disks.is_empty() && self.corrupt.is_empty() && self.unknown_disks.is_empty())
    }

    /// The next step for the worst problem. Deleting a topic is never one: other nodes may have a complete copy.
    pub fn hint(&self) -> &'static str {
        if self.may_be_second_cluster() {
            "keep clients away from the node that another cluster expects, and follow the step that is listed with it"
        } else if !self.directories.is_empty() {
            "restart the node with the missing data directory (is its disk mounted?); if that is lost, `laminarmq cluster recover` \
             restores the cluster from the copies on the other nodes"
        } else if self
            .lost
            .keys()
            .any(|(_, loss)| matches!(loss, Loss::Majority | Loss::Tier))
        {
            "check the latest records of these partitions, then run `laminarmq cluster discard-lost`"
        } else if self.lost.keys().any(|(_, loss)| *loss == Loss::End) {
            "put back the missing files that you still have and restart the node; then `laminarmq cluster discard-lost` lets the \
             partitions continue with the records that they have"
        } else if !self.lost.is_empty() {
            "put the missing directories back and restart the node, or discard their records with `laminarmq cluster discard-lost`"
        } else if !self.addresses.is_empty() {
            "give each node an address of its own"
        } else if self.has_expired_certificate() {
            "renew the certificates that are named; each problem is listed with its next step"
        } else if self.has_lost_majority {
            "start the nodes that are down, and check their logs; if they are lost, `laminarmq cluster recover` restores the \
             cluster from the copies on the other nodes"
        } else if self.nodes.is_empty() && !self.broken_links.is_empty() {
            "check the network and the firewalls between the nodes that are named"
        } else if self.nodes.is_empty() && self.has_faulty_disks() {
            "check the disks of the nodes that are named; each problem is listed with its next step"
        } else if self.nodes.is_empty() && !self.blocked.is_empty() {
            "resolve what blocks the drain or the removal, or stop it with `laminarmq cluster remove NODE --cancel`"
        } else if self.nodes.is_empty() && self.clocks.iter().any(|(_, it)| clocks::is_problem(it))
        {
            "check the clocks of the nodes that are named; each problem is listed with its next step"
        } else if self.nodes.is_empty() && !self.overdue.is_empty() {
            "check the leaders and the disks of the transaction's partitions, and the clock of this machine"
        } else if self.nodes.is_empty()
            && !(self.full_disks.is_empty()
                && self.without_inodes.is_empty()
                && !self.lacks_space_to_compact()
                && self.full_shares.is_empty()
                && self.connection_limits.is_empty()
                && self.long_waits.is_empty())
        {
            "make room on the nodes that are named; each problem is listed with its next step"
        } else if self.nodes.is_empty() && self.replication.waiting.count > 0 {
            "add space on the nodes that are named, or add a node"
        } else if self.nodes.is_empty() && !self.queues.is_empty() {
            "check the queues that are named; each problem is listed with its next step"
        } else if self.nodes.is_empty() && !self.mirrors.is_empty() {
            "check the mirrors with `laminarmq mirror status`"
        } else if self.nodes.is_empty() && !self.tiers.is_empty() {
            "check the store of the tiered topics; each problem is listed with its next step"
        } else if self.nodes.is_empty() && !self.backups.troubles().is_empty() {
            "check the backup; each problem is listed with its next step"
        } else if self.nodes.is_empty() {
            "all nodes respond: give them time to catch up with `laminarmq cluster health --wait 1m`, and check their logs"
        } else {
            "start the nodes that are down, and check their logs"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::PartitionView;
    use crate::messages::NodeId;

    #[test]
    fn lost_data_points_to_recovery() {
        let offline = Findings {
            leaders: vec!["t/0".to_owned()],
            directories: [(2, vec!["t/0".to_owned()])].into(),
            ..Findings::default()
        };
        let down = Findings {
            leaders: vec!["t/0".to_owned()],
            nodes: vec![(2, "connection refused".to_owned())],
            has_lost_majority: true,
            ..Findings::default()
        };
        for hint in [offline.hint(), down.hint()] {
            assert!(
                hint.contains("cluster recover") && !hint.contains("delete"),
                "{hint}"
            );
        }
    }

    #[test]
    fn recovery_is_suggested_only_without_a_majority() {
        let suggests = |replicas: &[i32]| {
            let seen = Observation {
                silent: [(2, String::new())].into(),
                partitions: vec![PartitionView {
                    replicas: replicas.to_vec(),
                    ..PartitionView::default()
                }],
                ..Observation::default()
            };
            let found = Findings::of(&seen);
            format!("{:?} {}", found.problems(), found.hint()).contains("cluster recover")
        };
        assert!(suggests(&[1, 2]) && !suggests(&[1, 2, 3]));
    }

    #[test]
    fn a_leader_that_does_not_respond_is_none() {
        let seen = Observation {
            silent: [(2, String::new())].into(),
            partitions: vec![PartitionView {
                topic: "t".to_owned(),
                leader: Some(2),
                ..PartitionView::default()
            }],
            ..Observation::default()
        };
        assert_eq!(Findings::of(&seen).leaders, ["t/0"]);
    }

    #[test]
    fn the_oldest_job_of_a_queue_is_named_only_while_a_disk_is_full() {
        let trouble = QueueTrouble {
            subject: "queue mails/0".to_owned(),
            cause: QueueCause::OldestJob {
                offset: 17,
                log_bytes: 5 << 20,
            },
        };
        let report = DiskReport {
            node: 1,
            queues: vec![trouble],
            ..DiskReport::default()
        };
        let mut seen = Observation {
            controller: Some(1),
            reports: [(1, Ok(report))].into(),
            ..Observation::default()
        };
        assert!(Findings::of(&seen).is_healthy());
        seen.full_disks.push(2);
        let summary = Findings::of(&seen).problems().remove(1).summary;
        assert!(
            summary.contains("mails/0 has 5 MiB") && summary.contains("offset 17"),
            "{summary}"
        );
    }

    #[test]
    fn compaction_fails_health_only_if_it_lacks_space() {
        let found = |copy_bytes| {
            let partition = "state/0".to_owned();
            let failed = FailedCompaction {
                partition,
                copy_bytes,
            };
            Findings {
                compactions: [(1, vec![failed])].into(),
                ..Findings::default()
            }
        };
        let without_space = found(Some(32 << 20));
        assert!(!without_space.is_healthy());
        let problem = without_space.problems().remove(0);
        assert!(problem.summary.contains("state/0") && problem.next_step.contains("32 MiB"));
        assert_eq!(without_space.reminders(), []);
        assert!(found(None).is_healthy());
        assert!(found(None).reminders()[0].summary.contains("state/0"));
    }

    #[test]
    fn blocked_removal_is_not_healthy() {
        let blocked = vec![BlockedNode {
            node: NodeId::ALONE,
            reason: String::new(),
            is_permanent: true,
        }];
        let found = Findings {
            blocked,
            ..Findings::default()
        };
        assert!(!found.problems().is_empty() && found.hint().contains("--cancel"));
    }
}
