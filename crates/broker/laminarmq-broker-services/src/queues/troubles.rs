//! Selects from the reports of the share groups what matters for the health of the cluster.
//!
//! Jobs without workers and dropped records are matters of an application, and have alerts. They fail health only once the queue
//! rejects new jobs, and even then a node may stop.

use crate::RequestContext;
use crate::queues::reports::QueueReport;
use crate::security::access::{Group, Topic, op};
use laminarmq_control::health::{self, Finding, NAMED_MAX, Severity, Subject};
use laminarmq_shard::queues::Stall;
use laminarmq_types::queues::{Kind, Order};
use std::cmp::Reverse;

type Check = fn(RequestContext<'_>, &QueueReport) -> Option<Finding>;

/// It names only the first partitions for each check. The metrics have all.
pub(crate) fn findings(caller: RequestContext<'_>) -> Vec<Finding> {
    let reports = caller.node.queues.reports.latest();
    let checks: [Check; 4] = [stall, rejection, backlog, dead_letters];
    let mut found = Vec::new();
    for check in checks {
        let failed = reports.iter().filter_map(|report| check(caller, report));
        found.extend(failed.take(NAMED_MAX));
    }
    let kept = reports.iter();
    let mut kept =
        Vec::from_iter(kept.filter_map(|report| Some((report, kept_bytes(caller, report)?))));
    kept.sort_by_key(|(_, bytes)| Reverse(*bytes));
    for (report, log_bytes) in kept.into_iter().take(NAMED_MAX) {
        let what = format!(
            "has {} MiB, and its unfinished job at offset {} keeps all later records",
            log_bytes.div_ceil(1 << 20),
            report.progress.start_offset.get()
        );
        let step = "let workers finish the oldest jobs, which `laminarmq queue peek` shows, or remove all with `laminarmq queue purge`";
        found.push(describe(caller, report, &what, step).about(Subject::OldestJob));
    }
    if caller.node.is_disk_kept_for_jobs() {
        let summary = format!(
            "the queues of node {} reject new jobs, because the rest of its disk is needed to finish those that they have",
            caller.node.node_id
        );
        let step = "run workers, or make the disk larger";
        found.push(Finding::new(health::Kind::Queue, summary, step).about(Subject::Space));
    }
    found
}

fn stall(caller: RequestContext<'_>, report: &QueueReport) -> Option<Finding> {
    let stall = report.progress.stall?;
    let image = caller.node.image();
    let order = image
        .share_policy(image.topic(&report.topic)?, &report.group)
        .order;
    // Any long backlog fills the lookahead of an ordered queue. That ends by itself while workers finish jobs.
    let is_backlog =
        stall == Stall::TooManyUnfinished && order == Order::Key && report.progress.held > 0;
    let what = format!("takes up no further jobs, because {stall}");
    let step = "check why its workers do not finish their jobs, and the log of the node; raise --memory if that is full";
    (!is_backlog).then(|| describe(caller, report, &what, step))
}

/// Whether workers can free some of its space.
fn has_work(report: &QueueReport) -> bool {
    report.progress.held > 0 || report.progress.can_deliver
}

/// A rejection that no worker can end.
fn rejection(caller: RequestContext<'_>, report: &QueueReport) -> Option<Finding> {
    if report.progress.is_full && !has_work(report) {
        let what = "rejects new jobs, because jobs that workers cannot take yet fill it";
        let step = "raise its limit with `laminarmq queue alter --max-bytes`, or remove jobs with `laminarmq queue cancel`";
        return Some(describe(caller, report, what, step));
    }
    let what = "rejects jobs with new ids, because it can remember no more";
    let step = "shorten its window with `laminarmq queue alter --id-window`, or raise --memory";
    (report.progress.is_out_of_ids).then(|| describe(caller, report, what, step))
}

fn backlog(caller: RequestContext<'_>, report: &QueueReport) -> Option<Finding> {
    let what = "rejects new jobs, because jobs that wait for workers fill it";
    let step = "run more workers, or raise its limit with `laminarmq queue alter --max-bytes`";
    (report.progress.is_full && has_work(report))
        .then(|| describe(caller, report, what, step).with_severity(Severity::Problem))
}

fn dead_letters(caller: RequestContext<'_>, report: &QueueReport) -> Option<Finding> {
    let error = report.dead_letter_error.as_deref()?;
    // The error names the destination.
    let reason = if is_visible(caller, report) {
        error
    } else {
        "an administrator can see why"
    };
    let count = report.progress.failed;
    let what = format!("cannot store its dead letters, of which it has {count}: {reason}");
    let step = "the jobs are kept; their destination must exist, have a leader and room, and have errors.deadletterqueue.group.enable=true";
    Some(describe(caller, report, &what, step))
}

/// The size of the log, if unfinished jobs limit its trims.
fn kept_bytes(caller: RequestContext<'_>, report: &QueueReport) -> Option<u64> {
    if report.kind != Kind::Queue || report.progress.unfinished() == 0 {
        return None;
    }
    let group = caller
        .node
        .image()
        .partition(&report.topic, report.partition)?
        .group;
    Some(caller.node.router.route(group)?.watch.status().log_bytes)
}

fn is_visible(caller: RequestContext<'_>, report: &QueueReport) -> bool {
    caller.may(op::Describe, Topic(&report.topic)).is_some()
        && (report.kind == Kind::Queue || caller.may(op::Describe, Group(&report.group)).is_some())
}

/// `what` follows the name of the queue or share group.
fn describe(caller: RequestContext<'_>, report: &QueueReport, what: &str, step: &str) -> Finding {
    if !is_visible(caller, report) {
        let summary = format!("a queue or share group that this user may not describe {what}");
        return Finding::new(health::Kind::Queue, summary, step);
    }
    let partition = format!("{}/{}", report.topic, report.partition);
    let summary = match report.kind {
        Kind::Queue => format!("queue {partition} {what}"),
        Kind::Plain => format!("share group {:?} in {partition} {what}", report.group),
    };
    Finding::new(health::Kind::Queue, summary, step).about(Subject::Partitions(vec![partition]))
}
