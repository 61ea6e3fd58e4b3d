//! What is wrong with the backup, as one node knows it.

use crate::backup::{BackupReport, BackupSettings};
use crate::health::{Finding, Kind};
use crate::limits::{
    BACKUP_DELAY_MAX, BACKUP_DELAY_MIN, BACKUP_GRACE_MAX, BACKUP_GRACE_MIN, BACKUP_INTERVALS_MAX,
};
use std::time::Duration;

impl BackupSettings {
    /// Names the first setting that differs.
    pub fn difference(&self, other: &Self) -> Option<&'static str> {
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
        self.problems().next().is_some()
    }

    pub fn problems(&self) -> impl Iterator<Item = Finding> {
        let upkeep = self.upkeep_error.as_ref().map(|error| {
            (
                format!("the check and expiry of the backup have failed: {error}"),
                "resolve that; the cluster retries, at once after `laminarmq backup now`; `laminarmq backup verify` checks a point",
            )
        });
        let texts = self.missing_point().into_iter().chain(upkeep);
        texts.map(|(summary, step)| Finding::new(Kind::Backup, summary, step))
    }

    /// Returns the summary and the next step.
    fn missing_point(&self) -> Option<(String, &'static str)> {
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
}
