//! Describes each finding in a sentence, with its next step.

use super::findings::Findings;
use super::{clocks, compaction, waits};
use crate::backup::RestoredTopics;
use crate::messages::{ClockReport, CorruptReplica, Growth, Hidden, Loss, Share, SlowDisk};
use serde::Serialize;
use std::collections::BTreeSet;

/// Maximum number of partitions or transactions that are named for one kind of problem.
const NAMED_MAX: usize = 5;

/// The worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// Only a reminder in a cluster that cannot have begun by accident.
    SecondCluster,
    NodeDown,
    BrokenLink,
    FullDisk,
    MissingDirectory,
    LostRecords,
    Leaderless,
    NoController,
    /// Only a reminder until it expires.
    Certificate,
    FullShare,
    ConnectionLimit,
    WaitingRequests,
    /// Only a reminder while it holds back no records, and no other node contradicts it.
    Clock,
    OverdueTransaction,
    Corrupt,
    SlowDisk,
    UnknownDisk,
    UnderReplicated,
    TooFewReplicas,
    /// Only a reminder unless it lacks space.
    Compaction,
    Queue,
    Mirror,
    TieredStorage,
    Backup,
    LaggingVoter,
    SharedAddress,
    BlockedNode,
    Hidden,
    /// Only a reminder, because the growth may end by itself.
    FillingDisk,
    /// Only a reminder, because no command can end it without removing intact points.
    DamagedPoints,
    /// Only a reminder.
    UnfinishedRestore,
    /// Only a reminder.
    SuspendedExpiry,
    /// Only a reminder, because someone may have chosen it.
    OlderReplicas,
    /// Only a reminder, because a rolling restart that changes a setting waits for a healthy cluster.
    DifferentSettings,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Problem {
    pub kind: Kind,
    pub summary: String,
    pub next_step: String,
}

#[derive(Default)]
struct Problems(Vec<Problem>);

impl Problems {
    fn add(&mut self, kind: Kind, summary: impl AsRef<str>, next_step: &str) {
        self.0.push(Problem {
            kind,
            summary: sentence(summary.as_ref()),
            next_step: sentence(next_step),
        });
    }

    /// Adds one problem for all of these names, if there are any.
    fn add_list(&mut self, kind: Kind, title: &str, names: &[String], next_step: &str) {
        let (named, others) = names.split_at(names.len().min(NAMED_MAX));
        match others.len() {
            _ if named.is_empty() => {}
            0 => self.add(kind, format!("{title}: {}", named.join(", ")), next_step),
            more => self.add(
                kind,
                format!("{title}: {}, {more} more", named.join(", ")),
                next_step,
            ),
        }
    }
}

fn sentence(text: &str) -> String {
    let mut characters = text.chars();
    let first = characters.next().map(|it| it.to_ascii_uppercase());
    first.into_iter().chain(characters).chain(['.']).collect()
}

impl Findings {
    pub fn is_healthy(&self) -> bool {
        self.problems().is_empty()
    }

    /// The worst first. Empty if the cluster is healthy.
    pub fn problems(&self) -> Vec<Problem> {
        let mut all = Problems::default();
        self.describe_nodes(&mut all);
        self.describe_second_clusters(&mut all, true);
        self.describe_resources(&mut all);
        self.describe_compactions_without_space(&mut all);
        for (node, wait) in &self.long_waits {
            let (summary, step) = waits::texts(*node, wait);
            all.add(Kind::WaitingRequests, summary, step);
        }
        self.describe_clocks(&mut all, clocks::is_problem);
        self.describe_certificates(&mut all, true);
        self.describe_missing_data(&mut all);
        self.describe_partitions(&mut all);
        for (summary, step) in self.replication.problems() {
            all.add(Kind::TooFewReplicas, summary, step);
        }
        for trouble in &self.queues {
            let (summary, step) = trouble.texts();
            all.add(Kind::Queue, summary, step);
        }
        for summary in &self.mirrors {
            all.add(
                Kind::Mirror,
                summary.clone(),
                "`laminarmq mirror status` shows the state of each topic",
            );
        }
        for (node, trouble) in &self.tiers {
            let (summary, step) = trouble.texts(*node);
            all.add(Kind::TieredStorage, summary, step);
        }
        for (summary, step) in self.backups.troubles() {
            all.add(Kind::Backup, summary, step);
        }
        all.0.sort_by_key(|it| it.kind);
        all.0
    }

    /// What an operator must not forget, although the cluster is healthy with it.
    pub fn reminders(&self) -> Vec<Problem> {
        let RestoredTopics {
            unfinished,
            suspended,
        } = &self.restored;
        let mut all = Problems::default();
        for (node, growth) in &self.growth {
            let step = if growth.awaits_uploads {
                "producers are rejected from then on; check the store with `laminarmq backup status`, add space, or slow down the producers"
            } else {
                "add space, or limit the topics with retention.bytes or a shorter retention"
            };
            all.add(Kind::FillingDisk, growth_text(*node, growth), step);
        }
        self.describe_clocks(&mut all, |report| !clocks::is_problem(report));
        self.describe_certificates(&mut all, false);
        self.describe_second_clusters(&mut all, false);
        self.describe_failed_compactions(&mut all);
        if let Some((_, report)) = self.backups.best()
            && let Some(damage) = &report.superseded_damage
        {
            all.add(
                Kind::DamagedPoints,
                damage,
                "later points are intact and build on them, so they stay until they expire; find out what has removed the object, and put it back if you can",
            );
        }
        if unfinished.count > 0 {
            all.add(
                Kind::UnfinishedRestore,
                format!(
                    "topics that reject producers until their restore is complete: {unfinished}"
                ),
                "repeat the command `laminarmq topic restore` to see its progress or its error, or delete the topic",
            );
        }
        if suspended.count > 0 {
            all.add(Kind::SuspendedExpiry, format!("topics in which nothing expires, because they have expiry.suspended: {suspended}"),
            "check their retention, and run `laminarmq backup resume-expiry` before the disks fill");
        }
        if let Some((summary, step)) = self.replication.reminder() {
            all.add(Kind::OlderReplicas, summary, &step);
        }
        for (name, values) in self.settings.iter().filter(|(_, it)| it.len() > 1) {
            let describe = |(value, nodes): (&String, &Vec<i32>)| {
                let nodes = Vec::from_iter(nodes.iter().map(i32::to_string));
                format!("{value:?} on {}", nodes.join(", "))
            };
            let values = Vec::from_iter(values.iter().map(describe)).join("; ");
            all.add(
                Kind::DifferentSettings,
                format!("the nodes differ in {name}: {values}"),
                "give all of them the same value",
            );
        }
        all.0
    }

    fn describe_clocks(&self, all: &mut Problems, is_wanted: fn(&ClockReport) -> bool) {
        for (node, report) in self.clocks.iter().filter(|(_, report)| is_wanted(report)) {
            let (summary, step) = clocks::texts(*node, report);
            all.add(Kind::Clock, summary, step);
        }
    }

    fn describe_certificates(&self, all: &mut Problems, are_problems: bool) {
        for (node, certificate) in &self.certificates {
            if certificate.is_problem() == are_problems {
                let (summary, step) = certificate.texts(*node);
                all.add(Kind::Certificate, summary, step);
            }
        }
    }

    fn describe_second_clusters(&self, all: &mut Problems, may_be_accident: bool) {
        for (node, second) in &self.second_clusters {
            if second.may_be_accident == may_be_accident {
                let (summary, step) = second.texts(*node);
                all.add(Kind::SecondCluster, summary, &step);
            }
        }
    }

    fn describe_compactions_without_space(&self, all: &mut Problems) {
        for (node, failures) in &self.compactions {
            let Some(largest) = failures.iter().filter_map(|failed| failed.copy_bytes).max() else {
                continue;
            };
            let waiting = failures.iter().filter(|failed| failed.lacks_space());
            let names = Vec::from_iter(waiting.map(|failed| failed.partition.clone()));
            let (title, step) = compaction::space_texts(*node, largest);
            all.add_list(Kind::Compaction, &title, &names, &step);
        }
    }

    fn describe_failed_compactions(&self, all: &mut Problems) {
        for (node, failures) in &self.compactions {
            let others = failures.iter().filter(|failed| !failed.lacks_space());
            let names = Vec::from_iter(others.map(|failed| failed.partition.clone()));
            let title = format!("partitions whose last compaction on node {node} has failed");
            all.add_list(Kind::Compaction, &title, &names, compaction::OTHER_STEP);
        }
    }

    fn describe_nodes(&self, all: &mut Problems) {
        for (node, _) in &self.nodes {
            all.add(
                Kind::NodeDown,
                format!("node {node} does not respond"),
                "start the node, and check its log and its version",
            );
        }
        for (one, other) in &self.broken_links {
            all.add(
                Kind::BrokenLink,
                format!("nodes {one} and {other} run, but the link between them is broken"),
                "check the network and the firewalls between their ports for nodes; stop no further node",
            );
        }
        for (node, limit) in &self.connection_limits {
            let summary = format!(
                "node {node} has reached its limit of {} connections, so further clients wait",
                limit.connections
            );
            all.add(Kind::ConnectionLimit, summary, limit.next_step());
        }
        if self.controller {
            all.add(
                Kind::NoController,
                "there is no controller",
                "start a majority of the nodes",
            );
        }
        for node in &self.voters {
            let step = "start the node, or wait until it has caught up; stop no further node";
            all.add(
                Kind::LaggingVoter,
                format!("node {node} is not in sync with the metadata"),
                step,
            );
        }
        for shared in &self.addresses {
            all.add(
                Kind::SharedAddress,
                shared.problem(),
                "give each node an address of its own",
            );
        }
        for it in &self.blocked {
            let summary = format!(
                "the drain or removal of node {} cannot end: {}",
                it.node, it.reason
            );
            all.add(
                Kind::BlockedNode,
                summary,
                "resolve that, or make the node active again",
            );
        }
    }

    fn describe_resources(&self, all: &mut Problems) {
        for node in &self.without_inodes {
            all.add(
                Kind::FullDisk,
                format!("the file system of node {node} has almost no free inodes"),
                "delete topics or other files on it, or move the node to one with more inodes",
            );
        }
        let lacks_only_space = |node: &&i32| !self.without_inodes.contains(node);
        for node in self.full_disks.iter().filter(lacks_only_space) {
            all.add(
                Kind::FullDisk,
                format!("the disk of node {node} is full"),
                "add space, trim or delete topics, or shorten their retention",
            );
        }
        for (node, share) in &self.full_shares {
            let (what, step) = share_texts(*share);
            all.add(
                Kind::FullShare,
                format!("the memory of node {node} for {what} is full, so new ones are rejected"),
                step,
            );
        }
        for (node, it) in &self.slow_disks {
            let summary = format!(
                "the disk of node {node} is slow: {} has taken {} s",
                it.operation, it.seconds
            );
            all.add(Kind::SlowDisk, summary, slow_step(it));
        }
        for of_node in self.corrupt.chunk_by(|a, b| a.0 == b.0) {
            for (node, it) in of_node.iter().take(NAMED_MAX) {
                let summary = format!(
                    "node {node} has corrupt segments of {}/{}",
                    it.topic, it.partition
                );
                all.add(Kind::Corrupt, summary, &corrupt_step(it));
            }
            if let Some(more @ 1..) = of_node.len().checked_sub(NAMED_MAX) {
                let summary = format!(
                    "node {} has corrupt segments of {more} more partitions",
                    of_node[0].0
                );
                all.add(
                    Kind::Corrupt,
                    summary,
                    "run `laminarmq cluster health`, which lists all",
                );
            }
        }
        for (node, reason) in &self.unknown_disks {
            all.add(
                Kind::UnknownDisk,
                format!("the state of the disk of node {node} is unknown: {reason}"),
                "check its log",
            );
        }
    }

    fn describe_missing_data(&self, all: &mut Problems) {
        for ((node, loss), names) in &self.lost {
            let (what, step) = loss_texts(*loss);
            let title = match loss {
                Loss::Majority | Loss::Tier => {
                    format!("according to node {node}, partitions that {what}")
                }
                Loss::Directory | Loss::End => format!("partitions that {what} on node {node}"),
            };
            all.add_list(Kind::LostRecords, &title, names, step);
        }
        for (node, names) in &self.directories {
            let title =
                format!("partitions that wait for the previous data directory of node {node}");
            let step = "restart the node with it; if it is lost, see `laminarmq cluster recover`";
            all.add_list(Kind::MissingDirectory, &title, names, step);
        }
    }

    fn describe_partitions(&self, all: &mut Problems) {
        let step = if self.has_lost_majority {
            "start the nodes that are down, or repair the network to them; if they are lost, see `laminarmq cluster recover`"
        } else if self.nodes.is_empty() {
            "resolve the other problems, or wait for the elections"
        } else {
            "start the nodes that are down, or wait for the elections"
        };
        all.add_list(
            Kind::Leaderless,
            "partitions without a leader",
            &self.leaders,
            step,
        );
        let leaderless = BTreeSet::from_iter(&self.leaders);
        let behind = Vec::from_iter(
            self.replicas
                .iter()
                .filter(|it| !leaderless.contains(it))
                .cloned(),
        );
        let step = if self.nodes.is_empty() && !self.broken_links.is_empty() {
            "repair the broken links; stop no further node"
        } else {
            "start the nodes that are down, or wait until they have caught up; stop no further node"
        };
        all.add_list(
            Kind::UnderReplicated,
            "partitions with replicas missing",
            &behind,
            step,
        );
        let ids = Vec::from_iter(self.overdue.iter().map(|it| format!("{it:?}")));
        let step = "check the leaders and the disks of their partitions";
        all.add_list(
            Kind::OverdueTransaction,
            "transactions that are open beyond their timeout",
            &ids,
            step,
        );
        if self.hidden != Hidden::default() {
            let Hidden {
                leaderless,
                under_replicated,
                overdue,
            } = self.hidden;
            let summary = format!(
                "among what this user may not describe, {leaderless} partitions have no leader, {under_replicated} have replicas missing, \
                 and {overdue} transactions are open beyond their timeout"
            );
            all.add(
                Kind::Hidden,
                summary,
                "repeat the check as an administrator",
            );
        }
    }
}

fn growth_text(node: i32, growth: &Growth) -> String {
    let time = match growth.seconds_left.div_ceil(60).max(2) {
        minutes @ ..120 => format!("{minutes} minutes"),
        minutes => format!("{} hours", minutes.div_ceil(60)),
    };
    let cause = if growth.awaits_uploads {
        "uploads to tiered storage are stalled or slower than the producers: "
    } else {
        ""
    };
    let summary =
        format!("{cause}at its present growth, the disk of node {node} is full within {time}");
    match &growth.topics[..] {
        [] => summary,
        topics => format!("{summary}; these topics grow most: {}", topics.join(", ")),
    }
}

/// What has happened to a partition, and the ways on.
fn loss_texts(loss: Loss) -> (&'static str, &'static str) {
    match loss {
        Loss::Directory => (
            "are offline because their only directory is missing",
            "put the directories back and restart the node; or run `laminarmq cluster discard-lost`, which discards their records \
             and lets them continue",
        ),
        Loss::Majority => (
            "may have lost their latest records, because most of their replicas have lost files, such as the journal",
            "new records may get the offsets of lost ones, so check the producers and consumers; `laminarmq cluster discard-lost` \
             accepts the loss",
        ),
        Loss::Tier => (
            "have dropped tiered records after a loss, because new records have taken their offsets",
            "`laminarmq cluster discard-lost` names the restore point that has them, and asks before it accepts the loss; \
             `laminarmq topic restore` copies them to a new topic",
        ),
        Loss::End => (
            "are offline because their only replica may have lost its latest records",
            "the log of the node names the cause; `laminarmq cluster discard-lost` keeps the records that are left, and lets \
             the partitions continue",
        ),
    }
}

/// What a share holds, and how to make room in it.
fn share_texts(share: Share) -> (&'static str, &'static str) {
    match share {
        Share::Groups => (
            "groups",
            "delete unused groups, lower --offsets-retention, or raise --memory",
        ),
        Share::TransactionalIds => (
            "transactional ids",
            "reuse ids, lower --transactional-id-expiry, or raise --memory",
        ),
        Share::Producers => (
            "idempotent producers",
            "reuse producers in the applications, or raise --memory",
        ),
        Share::Schemas => (
            "schemas",
            "delete unused subjects permanently, or raise --memory",
        ),
        Share::Other => ("some of its clients", "check its log, or raise --memory"),
    }
}

pub fn slow_step(disk: &SlowDisk) -> &'static str {
    if disk.is_hung {
        "check the disk and the kernel's log, and replace the disk if it does not recover"
    } else {
        "it responds again, and counts as working after a wait; check the kernel's log"
    }
}

pub fn corrupt_step(replica: &CorruptReplica) -> String {
    if !replica.has_no_copy {
        String::from(
            "the node is repairing this from the other replicas; keep their nodes running, and check the disk",
        )
    } else if replica.is_internal || replica.is_stalled {
        String::from(
            "no replica has a copy, and internal state cannot be discarded; restore the partition's files from a backup and create the file `restored` in the data directory",
        )
    } else {
        format!(
            "no replica has a copy; use `laminarmq topic restore` if the cluster has restore points, or restore the partition's \
             files from a backup and create the file `restored` in the data directory, or discard these records with \
             `laminarmq topic discard-corrupt {} -p {}`",
            replica.topic, replica.partition
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_records_of_users_without_a_copy_may_be_discarded() {
        let step = |is_internal, has_no_copy| {
            corrupt_step(&CorruptReplica {
                is_internal,
                has_no_copy,
                ..CorruptReplica::default()
            })
        };
        assert!(step(false, true).contains("topic restore"));
        assert!(step(false, true).contains("discard-corrupt"));
        assert!(
            step(true, true).contains("backup") && !step(true, true).contains("discard-corrupt")
        );
        assert!(
            step(false, false).contains("repairing") && step(true, false).contains("repairing")
        );
    }
}
