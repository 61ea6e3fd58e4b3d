//! Compares what the nodes know about the backup.

use super::{Health, Observation};
use laminarmq_control::backup::{BackupReport, RestoredTopics};
use laminarmq_control::health::{Finding, Kind};

impl Observation {
    fn backups(&self) -> impl Iterator<Item = (i32, &BackupReport)> {
        self.facts()
            .filter_map(|(node, facts)| Some((node, facts.backup.as_ref()?)))
    }

    /// The report of the leader, or else the one with the newest point. `None`: no node has a backup.
    pub fn backup(&self) -> Option<(i32, &BackupReport)> {
        self.backups()
            .min_by_key(|(_, report)| (!report.is_leader, report.age_ms.unwrap_or(u64::MAX)))
    }

    /// The size of all tiers whose leaders have reported.
    pub fn tier_bytes(&self) -> u64 {
        self.backups()
            .fold(0, |sum, (_, report)| sum.saturating_add(report.tier_bytes))
    }

    /// It is from the metadata, which all nodes have.
    pub fn restored(&self) -> RestoredTopics {
        let report = self.reports.values().next_back();
        report
            .map(|report| report.facts.restored.clone())
            .unwrap_or_default()
    }

    /// The nodes that have sent no report, with the reason.
    pub fn without_report(&self) -> impl Iterator<Item = (&i32, &String)> {
        self.silent
            .iter()
            .chain(&self.unreported)
            .chain(&self.denials)
    }

    pub(super) fn backup_findings(&self) -> Vec<Finding> {
        let mut found = reminders_of_restores(&self.restored());
        let Some((reference, best)) = self.backup() else {
            let location = self
                .facts()
                .find_map(|(_, facts)| facts.abandoned_backup.as_deref());
            found.extend(location.map(abandoned));
            return found;
        };
        for (node, facts) in self.facts() {
            let summary = match facts
                .backup
                .as_ref()
                .map(|report| report.settings.difference(&best.settings))
            {
                None => {
                    format!("node {node} lacks the setting `backup`, which node {reference} has")
                }
                Some(Some(setting)) => format!("nodes {node} and {reference} differ in {setting}"),
                Some(None) => continue,
            };
            let step = "restart the nodes with the same settings for the backup, one at a time";
            found.push(Finding::new(Kind::Backup, summary, step).at(node));
        }
        for (node, _) in self.backups().filter(|(_, report)| report.is_cut_off) {
            let summary =
                format!("node {node} cannot reach the store of the backup, although others can");
            let step = "check its network, its firewall and AWS_ENDPOINT_URL; meanwhile other nodes lead its partitions, and the balancer \
                        moves the tiered ones without another replica if a node has room for them";
            found.push(Finding::new(Kind::Backup, summary, step).at(node));
        }
        found.extend(best.problems());
        if let Some(damage) = &best.superseded_damage {
            let step = "later points are intact and build on them, so they stay until they expire; find out what has removed the object, \
                        and put it back if you can";
            found.push(Finding::new(Kind::DamagedPoints, damage, step));
        }
        found
    }
}

impl Health {
    pub fn backup_problems(&self) -> impl Iterator<Item = &Finding> {
        self.problems()
            .filter(|problem| problem.kind == Kind::Backup)
    }

    /// Whether there is a backup, and it works. Unlike the health of the cluster, it does not wait for an error to last.
    pub fn has_healthy_backup(&self) -> bool {
        self.seen
            .backup()
            .is_some_and(|(_, report)| report.error.is_none())
            && self.backup_problems().next().is_none()
    }
}

fn abandoned(location: &str) -> Finding {
    Finding::new(
        Kind::Backup,
        format!("the backup to {location} has stopped, because no node has the setting `backup`"),
        "restart the nodes with that setting, or run `laminarmq backup end` if the cluster needs no backup",
    )
}

fn reminders_of_restores(restored: &RestoredTopics) -> Vec<Finding> {
    let RestoredTopics {
        unfinished,
        suspended,
    } = restored;
    let mut found = Vec::new();
    if unfinished.count > 0 {
        found.push(Finding::new(
            Kind::UnfinishedRestore,
            format!("topics that reject producers until their restore is complete: {unfinished}"),
            "repeat the command `laminarmq topic restore` to see its progress or its error, or delete the topic",
        ));
    }
    if suspended.count > 0 {
        found.push(Finding::new(
            Kind::SuspendedExpiry,
            format!(
                "topics in which nothing expires, because they have expiry.suspended: {suspended}"
            ),
            "check their retention, and run `laminarmq backup resume-expiry` before the disks fill",
        ));
    }
    found
}
