//! Metrics of the continuous backup. A cluster without one has no samples.

use laminarmq_broker_node::metrics::exposition::{Exposition, Kind, Labels};
use laminarmq_control::backup::BackupReport;

/// `abandoned` is the location of a backup for which this node lacks the setting.
pub fn write(report: Option<&BackupReport>, abandoned: Option<&str>, out: &mut Exposition) {
    let mut gauge = |name, help, value: Option<u64>| {
        let mut family = out.family(name, Kind::Gauge, help);
        if let Some(value) = value {
            family.sample(&Labels::NONE, value);
        }
    };
    gauge(
        "laminarmq_backup_age_seconds",
        "Age of the last complete restore point; the time since the start if the node knows none.",
        report.map(|it| it.time_without_point().as_secs()),
    );
    gauge(
        "laminarmq_backup_age_seconds_max",
        "Age above which the last complete restore point is too old.",
        report.map(|it| it.settings.age_max().as_secs()),
    );
    gauge(
        "laminarmq_backup_failing",
        "1 while that point is too old, points or their expiry keep failing, or the node has lost the setting.",
        report
            .map(|it| it.is_failing().into())
            .or(abandoned.map(|_| 1)),
    );
    gauge(
        "laminarmq_backup_point_bytes",
        "Size of a restore of the last point.",
        report.and_then(|it| Some(it.last_point?.bytes)),
    );
    gauge(
        "laminarmq_backup_stored_bytes",
        "Size of all points of the history in the store.",
        report.and_then(|report| report.stored_bytes),
    );
}
