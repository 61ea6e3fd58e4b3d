//! A schedule in a response.

use super::spec::{MissedTimes, OverlappingTimes};
use crate::api::seconds::Seconds;
use laminarmq_control::queues::schedules::{Missed, Overlap, Pause, ScheduleDescription, Timing};
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::BTreeMap;

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct Schedule {
    name: String,
    cron: Option<String>,
    tz: Option<String>,
    /// In seconds.
    every: Option<Seconds>,
    /// Null, like `headers`, if the user may neither read nor write the queue.
    value: Option<String>,
    headers: Option<BTreeMap<String, String>>,
    missed: MissedTimes,
    overlap: OverlappingTimes,
    /// The user who has last changed or resumed it, and whose right to write it uses. Null for the operator of a node.
    author: Option<String>,
    /// Null unless it is paused.
    pause: Option<SchedulePause>,
    /// Its next three times. Empty during a pause.
    next: Vec<i64>,
    /// Null if it has made no job, or the leader has not responded.
    last_run: Option<LastRun>,
    /// The number of times that have given no job. Null if the leader has not responded.
    skipped: Option<u64>,
    /// Why it makes no jobs although it is not paused.
    problem: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct SchedulePause {
    /// `requested`, `restored`, `denied` or `moved`.
    #[schemars(with = "String")]
    cause: Pause,
    /// The cause as a human-readable clause.
    text: &'static str,
}

#[derive(Serialize, JsonSchema)]
struct LastRun {
    /// Its partition and offset.
    job: String,
    /// The time for which it was made.
    due: i64,
    finished: bool,
}

impl From<ScheduleDescription> for Schedule {
    fn from(description: ScheduleDescription) -> Self {
        let schedule = description.schedule;
        let spec = schedule.spec;
        let (cron, tz, every) = match spec.timing {
            Timing::Cron { expression, zone } => (Some(expression), Some(zone), None),
            Timing::Every { interval_ms } => (None, None, Some(Seconds::from_millis(interval_ms))),
        };
        let last_run = description.progress.and_then(|progress| progress.last_run);
        Self {
            name: description.name,
            cron,
            tz,
            every,
            value: description.has_job.then_some(spec.value),
            headers: description.has_job.then_some(spec.headers),
            missed: match spec.missed {
                Missed::Once => MissedTimes::Once,
                Missed::Skip => MissedTimes::Skip,
            },
            overlap: match spec.overlap {
                Overlap::Skip => OverlappingTimes::Skip,
                Overlap::Allow => OverlappingTimes::Allow,
            },
            author: schedule.author.map(|author| author.name),
            pause: schedule.pause.map(|cause| SchedulePause {
                cause,
                text: cause.reason(),
            }),
            next: description.next_ms,
            last_run: last_run.map(|run| LastRun {
                job: run.job.to_string(),
                due: run.due_ms,
                finished: !run.is_unfinished,
            }),
            skipped: description.progress.map(|progress| progress.skipped),
            problem: description.problem,
        }
    }
}
