//! What is wrong with the backup of a cluster.

use crate::backup::{BackupReport, BackupSettings};
use crate::health::{Findings, Kind, Problem};
use crate::limits::{
    BACKUP_DELAY_MAX, BACKUP_DELAY_MIN, BACKUP_GRACE_MAX, BACKUP_GRACE_MIN, BACKUP_INTERVALS_MAX,
};
use std::collections::BTreeMap;
use std::time::Duration;

/// What is wrong, and the next step.
type Trouble = (String, &'static str);

#[derive(Debug, Default)]
pub struct BackupReports {
    /// The report of each node that responds. `None`: the node has no backup.
    pub(crate) by_node: BTreeMap<i32, Option<BackupReport>>,
    /// The location of an earlier backup. It matters only if no node has one.
    pub(crate) abandoned: Option<String>,
}

impl BackupReports {
    /// That of the leader, or else the one with the newest point. `None`: no node has a backup.
    pub fn best(&self) -> Option<(i32, &BackupReport)> {
        let reports = self
            .by_node
            .iter()
            .filter_map(|(node, report)| Some((*node, report.as_ref()?)));
        reports.min_by_key(|(_, report)| (!report.is_leader, report.age_ms.unwrap_or(u64::MAX)))
    }

    /// The size of all tiers whose leaders have reported.
    pub fn tier_bytes(&self) -> u64 {
        let sizes = self.by_node.values().flatten();
        sizes.fold(0, |sum, report| sum.saturating_add(report.tier_bytes))
    }

    pub(crate) fn troubles(&self) -> Vec<Trouble> {
        let Some((reference, best)) = self.best() else {
            return self
                .abandoned
                .as_deref()
                .map(abandoned)
                .into_iter()
                .collect();
        };
        let differences = self.by_node.iter().filter_map(|(node, report)| {
            let summary = match report {
                None => {
                    format!("node {node} lacks the setting `backup`, which node {reference} has")
                }
                Some(report) => {
                    let setting = report.settings.difference(&best.settings)?;
                    format!("nodes {node} and {reference} differ in {setting}")
                }
            };
            Some((
                summary,
                "restart the nodes with the same settings for the backup, one at a time",
            ))
        });
        let is_cut_off =
            |report: &Option<BackupReport>| report.as_ref().is_some_and(|it| it.is_cut_off);
        let cut_off = self.by_node.iter().filter(|(_, report)| is_cut_off(report)).map(|(node, _)| {
            (
                format!("node {node} cannot reach the store of the backup, although others can"),
                "check its network, its firewall and AWS_ENDPOINT_URL; meanwhile other nodes lead its partitions, and the balancer moves the tiered ones without another replica if a node has room for them",
            )
        });
        differences.chain(cut_off).chain(best.troubles()).collect()
    }
}

impl Findings {
    /// Those of [`Self::problems`] that concern the backup.
    pub fn backup_problems(&self) -> Vec<Problem> {
        let mut problems = self.problems();
        problems.retain(|problem| problem.kind == Kind::Backup);
        problems
    }

    /// Whether there is a backup, and it works. Unlike the health of the cluster, it does not wait for an error to last.
    pub fn has_healthy_backup(&self) -> bool {
        let best = self.backups.best();
        best.is_some_and(|(_, report)| report.error.is_none()) && self.backups.troubles().is_empty()
    }
}

fn abandoned(location: &str) -> Trouble {
    (
        format!("the backup to {location} has stopped, because no node has the setting `backup`"),
        "restart the nodes with that setting, or run `laminarmq backup end` if the cluster needs no backup",
    )
}

impl BackupSettings {
    fn difference(&self, other: &Self) -> Option<&'static str> {
        [
            (self.location != other.location, "the setting `backup`"),
            (self.key_id != other.key_id, "the key of `backup-key-file`"),
            (
                self.interval_ms != other.interval_ms,
                "the setting `backup-interval`",
            ),
            (
                self.retention_ms != other.retention_ms,
                "the setting `backup-retention`",
            ),
        ]
        .into_iter()
        .find_map(|(differs, name)| differs.then_some(name))
    }

    /// The age above which the last complete point is too old.
    pub fn age_max(&self) -> Duration {
        let interval = Duration::from_millis(self.interval_ms);
        interval + (interval * (BACKUP_INTERVALS_MAX - 1)).clamp(BACKUP_DELAY_MIN, BACKUP_DELAY_MAX)
    }
}

impl BackupReport {
    /// The age of the last complete point. If the node knows none, there was none since its start.
    pub fn time_without_point(&self) -> Duration {
        Duration::from_millis(self.age_ms.unwrap_or(self.uptime_ms))
    }

    pub fn is_failing(&self) -> bool {
        self.troubles().next().is_some()
    }

    fn troubles(&self) -> impl Iterator<Item = Trouble> {
        let upkeep = self.upkeep_error.as_ref().map(|error| {
            (
                format!("the check and expiry of the backup have failed: {error}"),
                "resolve that; the cluster retries, at once after `laminarmq backup now`; `laminarmq backup verify` checks a point",
            )
        });
        self.missing_point().into_iter().chain(upkeep)
    }

    fn missing_point(&self) -> Option<Trouble> {
        let grace = Duration::from_millis(self.settings.interval_ms)
            .clamp(BACKUP_GRACE_MIN, BACKUP_GRACE_MAX);
        let is_overdue = self.time_without_point() > self.settings.age_max()
            && Duration::from_millis(self.uptime_ms) > grace;
        let keeps_failing = Duration::from_millis(self.failing_ms) > grace;
        let state = match self.age_ms {
            Some(age_ms) => format!("the last complete restore point is {} old", rounded(age_ms)),
            None => "no complete restore point is known".to_owned(),
        };
        (is_overdue || keeps_failing).then(|| match &self.error {
            Some(error) => (format!("{state}: {error}"), "resolve that; `laminarmq backup now` tries again at once"),
            None => (state, "the upload is large or slow, or the store does not respond; `laminarmq backup now` waits for it"),
        })
    }
}

fn rounded(milliseconds: u64) -> String {
    match milliseconds / 1000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ 120..7200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3600),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: u64 = 60_000;

    fn report(uptime_ms: u64, age_ms: Option<u64>) -> BackupReport {
        BackupReport {
            settings: BackupSettings {
                interval_ms: MINUTE,
                ..BackupSettings::default()
            },
            uptime_ms,
            age_ms,
            ..BackupReport::default()
        }
    }

    #[test]
    fn an_old_or_missing_point_is_a_problem_except_after_a_start() {
        assert!(!report(60 * MINUTE, Some(2 * MINUTE)).is_failing());
        for age_ms in [Some(60 * MINUTE), None] {
            assert!(report(60 * MINUTE, age_ms).is_failing());
            assert!(!report(1000, age_ms).is_failing());
        }
    }

    #[test]
    fn only_a_lasting_error_is_a_problem() {
        let failing = |failing_ms| BackupReport {
            error: Some("no leader".to_owned()),
            failing_ms,
            ..report(MINUTE, Some(MINUTE))
        };
        assert!(!failing(1000).is_failing());
        assert!(failing(MINUTE).is_failing());
    }

    #[test]
    fn a_restarted_follower_does_not_hide_a_problem() {
        let leader = BackupReport {
            is_leader: true,
            ..report(60 * MINUTE, None)
        };
        let reports = BackupReports {
            by_node: [(1, Some(report(0, None))), (2, Some(leader))].into(),
            abandoned: None,
        };
        assert_eq!(reports.troubles().len(), 1);
    }
}
