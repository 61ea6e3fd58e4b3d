//! Metrics of queues and share groups. The leader of a partition reports those of its groups.

use crate::queues::reports::QueueReport;
use laminarmq_broker_node::metrics::exposition::{Exposition, Kind, Labels};
use laminarmq_shard::queues::{Stall, WAIT_BOUNDS_MS};
use laminarmq_types::queues;
use std::time::Duration;

/// A metric with at most one sample for each group of each partition.
struct Series {
    name: &'static str,
    kind: Kind,
    help: &'static str,
    /// Takes the time in milliseconds since the Unix epoch.
    value: fn(&QueueReport, i64) -> Option<u64>,
}

const SERIES: [Series; 9] = [
    Series {
        name: "laminarmq_queue_oldest_job_age_seconds",
        kind: Kind::Gauge,
        help: "Age of the oldest unfinished job, by its timestamp.",
        value: |report, now_ms| {
            let age_ms = now_ms
                .saturating_sub(report.progress.oldest_timestamp_ms?)
                .max(0);
            Some(Duration::from_millis(age_ms.unsigned_abs()).as_secs())
        },
    },
    Series {
        name: "laminarmq_queue_unserved_seconds",
        kind: Kind::Gauge,
        help: "Time for which jobs have been ready without any delivery.",
        value: |report, _| Some(report.progress.unserved.as_secs()),
    },
    Series {
        name: "laminarmq_queue_paused",
        kind: Kind::Gauge,
        help: "1 while the queue is paused.",
        value: |report, _| of_queue(report, report.progress.is_paused.into()),
    },
    Series {
        name: "laminarmq_queue_ids",
        kind: Kind::Gauge,
        help: "Ids of jobs that the partition remembers.",
        value: |report, _| of_queue(report, report.progress.ids as u64),
    },
    Series {
        name: "laminarmq_queue_ids_max",
        kind: Kind::Gauge,
        help: "Ids of jobs from which the partition rejects new ones.",
        value: |report, _| of_queue(report, report.progress.ids_max as u64),
    },
    Series {
        name: "laminarmq_queue_dead_letters_blocked",
        kind: Kind::Gauge,
        help: "1 while dead letters cannot be stored.",
        value: |report, _| Some(report.dead_letter_error.is_some().into()),
    },
    Series {
        name: "laminarmq_queue_deliveries_total",
        kind: Kind::Counter,
        help: "Jobs that were given to a worker, retries included.",
        value: |report, _| Some(report.progress.totals.delivered),
    },
    Series {
        name: "laminarmq_queue_dead_letters_total",
        kind: Kind::Counter,
        help: "Jobs that were moved to the dead letters.",
        value: |report, _| Some(report.progress.totals.dead_lettered),
    },
    Series {
        name: "laminarmq_queue_dropped_total",
        kind: Kind::Counter,
        help: "Jobs that have failed without a dead letter, or were deleted while unfinished.",
        value: |report, _| Some(report.progress.totals.dropped),
    },
];

/// Plain share groups lack such a value.
fn of_queue(report: &QueueReport, value: u64) -> Option<u64> {
    (report.kind == queues::Kind::Queue).then_some(value)
}

pub fn write(reports: &[QueueReport], now_ms: i64, out: &mut Exposition) {
    let labeled = Vec::from_iter(reports.iter().map(|it| (labels(it, None), it)));
    for Series {
        name,
        kind,
        help,
        value,
    } in SERIES
    {
        let mut family = out.family(name, kind, help);
        for (labels, report) in &labeled {
            if let Some(value) = value(report, now_ms) {
                family.sample(labels, value);
            }
        }
    }
    write_jobs(reports, out);
    write_outcomes(reports, out);
    write_stalls(reports, out);
    write_waits(reports, out);
}

fn write_waits(reports: &[QueueReport], out: &mut Exposition) {
    let mut family = out.family(
        "laminarmq_queue_wait_seconds",
        Kind::Histogram,
        "Time from the due time or the timestamp of a job to its first delivery.",
    );
    let seconds = |ms: u64| Duration::from_millis(ms).as_secs_f64();
    let bounds = WAIT_BOUNDS_MS.map(|bound_ms| seconds(bound_ms).to_string());
    for report in (reports.iter()).filter(|report| report.kind == queues::Kind::Queue) {
        let waits = &report.progress.totals.waits;
        let mut total = 0;
        for (bound, count) in (bounds.iter().map(String::as_str).chain(["+Inf"])).zip(waits.counts)
        {
            total += count;
            family.part("_bucket", &labels(report, Some(("le", bound))), total);
        }
        let labels = labels(report, None);
        family.part("_sum", &labels, seconds(waits.sum_ms));
        family.part("_count", &labels, total);
    }
}

fn write_jobs(reports: &[QueueReport], out: &mut Exposition) {
    let mut family = out.family(
        "laminarmq_queue_jobs",
        Kind::Gauge,
        "Unfinished jobs, by state.",
    );
    for report @ QueueReport { progress, .. } in reports {
        for (state, count) in [
            ("ready", progress.ready),
            ("held", progress.held),
            ("delayed", progress.delayed),
            ("failed", progress.failed),
        ] {
            family.sample(&labels(report, Some(("state", state))), count);
        }
    }
}

fn write_outcomes(reports: &[QueueReport], out: &mut Exposition) {
    let mut family = out.family(
        "laminarmq_queue_outcomes_total",
        Kind::Counter,
        "Deliveries that have ended, by outcome.",
    );
    for report in reports {
        let totals = &report.progress.totals;
        for (outcome, count) in [
            ("accepted", totals.accepted),
            ("released", totals.released),
            ("rejected", totals.rejected),
            ("expired", totals.expired),
        ] {
            family.sample(&labels(report, Some(("outcome", outcome))), count);
        }
    }
}

fn write_stalls(reports: &[QueueReport], out: &mut Exposition) {
    let mut family = out.family(
        "laminarmq_queue_stalled",
        Kind::Gauge,
        "1 while the partition takes up no further jobs; absent otherwise.",
    );
    for report in reports {
        let reason = match report.progress.stall {
            None => continue,
            Some(Stall::TooManyUnfinished) => "unfinished",
            Some(Stall::TooManyDelayed) => "delayed",
            Some(Stall::Memory) => "memory",
            Some(Stall::Unreadable) => "unreadable",
            Some(Stall::Tier) => "tier",
        };
        family.sample(&labels(report, Some(("reason", reason))), 1);
    }
}

fn labels(report: &QueueReport, further: Option<(&str, &str)>) -> Labels {
    let partition = report.partition.to_string();
    let kind = match report.kind {
        queues::Kind::Queue => "queue",
        queues::Kind::Plain => "share",
    };
    let mut labels = vec![
        ("group", &*report.group),
        ("kind", kind),
        ("topic", &*report.topic),
        ("partition", &partition),
    ];
    labels.extend(further);
    Labels::of(&labels)
}
