//! Selects from the reports of the share groups what matters for the health of the cluster.
//!
//! Jobs without workers and dropped records are matters of an application. They have alerts, and must not hold up a rolling restart.

use crate::RequestContext;
use crate::queues::reports::QueueReport;
use crate::security::access::{Group, Topic, op};
use laminarmq_control::health::{QueueCause, QueueTrouble};
use laminarmq_shard::queues::{Progress, Stall};
use laminarmq_types::queues::{Kind, Order};
use std::cmp::Reverse;

/// Maximum number of partitions that a node names for each cause. The metrics have all.
const NAMED_MAX: usize = 5;

pub(crate) fn queue_troubles(caller: RequestContext<'_>) -> Vec<QueueTrouble> {
    let reports = caller.node.queues.reports.latest();
    let stalled = reports
        .iter()
        .filter_map(|it| Some((it, stall(caller, it)?)));
    let rejecting = reports
        .iter()
        .filter_map(|report| Some((report, rejection(&report.progress)?)));
    let dead_letters = reports
        .iter()
        .filter_map(|it| Some((it, dead_letters(caller, it)?)));
    let mut kept = Vec::from_iter(
        reports
            .iter()
            .filter_map(|it| Some((it, kept_bytes(caller, it)?))),
    );
    kept.sort_by_key(|(_, bytes)| Reverse(*bytes));
    let oldest = kept.into_iter().map(|(report, log_bytes)| {
        let offset = report.progress.start_offset.get();
        (report, QueueCause::OldestJob { offset, log_bytes })
    });
    let named = stalled
        .take(NAMED_MAX)
        .chain(rejecting.take(NAMED_MAX))
        .chain(dead_letters.take(NAMED_MAX))
        .chain(oldest.take(NAMED_MAX));
    let no_room = caller.node.is_disk_kept_for_jobs().then(|| QueueTrouble {
        subject: format!("node {}", caller.node.node_id),
        cause: QueueCause::NoRoom,
    });
    named
        .map(|(report, cause)| QueueTrouble {
            subject: subject(caller, report),
            cause,
        })
        .chain(no_room)
        .collect()
}

fn stall(caller: RequestContext<'_>, report: &QueueReport) -> Option<QueueCause> {
    let stall = report.progress.stall?;
    let image = caller.node.image();
    let order = image
        .share_policy(image.topic(&report.topic)?, &report.group)
        .order;
    // Any long backlog fills the lookahead of an ordered queue. That ends by itself while workers finish jobs.
    let is_backlog =
        stall == Stall::TooManyUnfinished && order == Order::Key && report.progress.held > 0;
    (!is_backlog).then(|| QueueCause::Stalled {
        reason: stall.to_string(),
    })
}

/// A full queue whose jobs can be delivered only waits for its workers.
fn rejection(progress: &Progress) -> Option<QueueCause> {
    let is_stuck = progress.is_full && progress.held == 0 && !progress.can_deliver;
    is_stuck
        .then_some(QueueCause::Full)
        .or(progress.is_out_of_ids.then_some(QueueCause::OutOfIds))
}

fn dead_letters(caller: RequestContext<'_>, report: &QueueReport) -> Option<QueueCause> {
    let error = report.dead_letter_error.as_deref()?;
    // The error names the destination.
    let reason = if is_visible(caller, report) {
        error
    } else {
        "an administrator can see why"
    };
    Some(QueueCause::DeadLetters {
        count: report.progress.failed,
        reason: reason.to_owned(),
    })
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

fn subject(caller: RequestContext<'_>, report: &QueueReport) -> String {
    let QueueReport {
        topic,
        partition,
        group,
        ..
    } = report;
    match report.kind {
        _ if !is_visible(caller, report) => {
            "a queue or share group that this user may not describe".to_owned()
        }
        Kind::Queue => format!("queue {topic}/{partition}"),
        Kind::Plain => format!("share group {group:?} in {topic}/{partition}"),
    }
}
