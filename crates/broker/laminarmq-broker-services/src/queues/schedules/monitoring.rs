//! The findings and the metrics of the schedules whose partitions this node leads.

use super::authors::is_denied;
use super::reports::Report;
use crate::security::access::{Topic, op};
use crate::{NodeContext, RequestContext};
use laminarmq_broker_node::metrics::exposition::{self, Exposition, Labels};
use laminarmq_control::health::{Finding, Kind, NAMED_MAX};
use laminarmq_types::queues::schedules::{Pause, Schedule};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A step that fails for less than this time is a matter of a change of leader.
const PROBLEM_DELAY: Duration = Duration::from_secs(5);

/// One schedule of the metadata with its report.
struct Row {
    queue: Arc<str>,
    name: Arc<str>,
    schedule: Arc<Schedule>,
    report: Report,
}

fn rows(node: &NodeContext) -> Vec<Row> {
    let image = node.image();
    let mut rows = Vec::new();
    for (topic, reports) in node.queues.schedules.lock().iter() {
        let Some(queue) = image.topic_by_id(*topic) else {
            continue;
        };
        let queue = Arc::from(queue.topic.name.as_str());
        rows.extend(reports.schedules.iter().filter_map(|(name, report)| {
            Some(Row {
                queue: Arc::clone(&queue),
                name: Arc::clone(name),
                schedule: Arc::clone(image.schedules().get(*topic, name)?),
                report: report.clone(),
            })
        }));
    }
    rows
}

/// A kind of finding, what it says about a schedule, and the next step.
type Trouble = (Kind, String, &'static str);

fn trouble(node: &NodeContext, row: &Row) -> Option<Trouble> {
    const RESUME_AS_WRITER: &str = "as a user who may write to the queue, run `laminarmq queue schedule resume`, or `pause` to leave it paused";
    const RESUME_HERE: &str = "once the other cluster or queue runs it no more, run `laminarmq queue schedule resume`, or `pause` to leave it paused";
    let paused = |cause: Pause| format!("is paused, because {}", cause.reason());
    match row.schedule.pause {
        Some(Pause::Requested) => None,
        Some(cause @ Pause::Denied) => Some((Kind::Schedule, paused(cause), RESUME_AS_WRITER)),
        Some(cause) => Some((Kind::PausedSchedule, paused(cause), RESUME_HERE)),
        None if is_denied(node, &node.image(), &row.queue, &row.schedule) => {
            let what = "cannot run here, because its author may not write to the queue".to_owned();
            let step = "create that user and its right, which `laminarmq queue schedule list --json` names";
            Some((Kind::Schedule, what, step))
        }
        None => {
            let (since, error) = row.report.problem.as_ref()?;
            let is_lasting = node.env.monotonic().saturating_sub(*since) >= PROBLEM_DELAY;
            let step = "remove that cause; the schedule then continues by itself";
            is_lasting.then(|| (Kind::Schedule, format!("makes no jobs: {error}"), step))
        }
    }
}

/// It has one finding for each trouble of a queue, which names the first schedule and counts the others.
pub(crate) fn findings(caller: RequestContext<'_>) -> Vec<Finding> {
    let mut grouped = BTreeMap::<(Trouble, Arc<str>), (Arc<str>, usize)>::new();
    for row in rows(caller.node) {
        if let Some(trouble) = trouble(caller.node, &row) {
            let (_, count) = grouped.entry((trouble, row.queue)).or_insert((row.name, 0));
            *count += 1;
        }
    }
    let findings = grouped
        .into_iter()
        .map(|((trouble, queue), (name, count))| {
            let (kind, what, step) = trouble;
            let summary = match (caller.may(op::Describe, Topic(&*queue)), count) {
                (None, _) => "a schedule that this user may not describe makes no jobs".to_owned(),
                (Some(_), 1) => format!("schedule {name} of queue {queue} {what}"),
                (Some(_), _) => format!(
                    "schedule {name} of queue {queue} (and {} more) {what}",
                    count - 1
                ),
            };
            Finding::new(kind, summary, step)
        });
    findings.take(NAMED_MAX).collect()
}

pub fn write_metrics(node: &NodeContext, out: &mut Exposition) {
    let rows = rows(node);
    let labels = |row: &Row| Labels::of(&[("topic", &*row.queue), ("schedule", &*row.name)]);
    let labeled = Vec::from_iter(rows.iter().map(|row| (labels(row), row)));
    let mut family = out.family(
        "laminarmq_queue_schedule_last_run_timestamp_seconds",
        exposition::Kind::Gauge,
        "Due time of the last job of a schedule; absent before the first.",
    );
    for (labels, row) in &labeled {
        if let Some(run_ms) = row.report.last_run_ms {
            family.sample(labels, run_ms / 1000);
        }
    }
    let mut family = out.family(
        "laminarmq_queue_schedule_skipped_total",
        exposition::Kind::Counter,
        "Due times of a schedule that have given no job.",
    );
    for (labels, row) in &labeled {
        family.sample(labels, row.report.skipped);
    }
    let mut family = out.family(
        "laminarmq_queue_schedule_paused",
        exposition::Kind::Gauge,
        "1 while a schedule is paused; absent otherwise.",
    );
    for (labels, _) in (labeled.iter()).filter(|(_, row)| row.schedule.pause.is_some()) {
        family.sample(labels, 1);
    }
}
