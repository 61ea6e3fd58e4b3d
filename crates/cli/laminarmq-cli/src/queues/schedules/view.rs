//! Schedules as a table and as JSON. Times in text are in the zone of their schedule.

use jiff::tz::TimeZone;
use laminarmq_control::queues::schedules::{Pause, ScheduleDescription, Timing};
use laminarmq_text::output::human;
use laminarmq_text::output::table::{Align, Table};
use serde_json::{Value, json};

use super::spec::interval_text;
use crate::queues::times;

pub(super) fn time_text(description: &ScheduleDescription, time_ms: i64) -> String {
    let zone = match &description.schedule.spec.timing {
        // A later version of the broker may know more zones.
        Timing::Cron { zone, .. } => TimeZone::get(zone).unwrap_or(TimeZone::UTC),
        Timing::Every { .. } => TimeZone::UTC,
    };
    times::in_zone(time_ms, &zone)
}

pub(super) fn table(schedules: &[ScheduleDescription]) -> Table {
    let mut table = Table::new(&[
        ("QUEUE", Align::Left),
        ("SCHEDULE", Align::Left),
        ("STATE", Align::Left),
        ("NEXT", Align::Left),
        ("LAST-RUN", Align::Left),
        ("LAST-JOB", Align::Left),
        ("SKIPPED", Align::Right),
        ("TIMING", Align::Left),
    ]);
    for description in schedules {
        let time = |time_ms| time_text(description, time_ms);
        let progress = description.progress;
        let last_run = progress.and_then(|progress| progress.last_run);
        let timing = match &description.schedule.spec.timing {
            Timing::Cron { expression, zone } => format!("{expression} {zone}"),
            Timing::Every { interval_ms } => format!("every {}", interval_text(*interval_ms)),
        };
        table.row([
            description.queue.clone(),
            description.name.clone(),
            state(description).to_owned(),
            human::or_dash(description.next_ms.first().copied().map(time)),
            human::or_dash(last_run.map(|run| time(run.due_ms))),
            human::or_dash(last_run.map(|run| run.job)),
            human::or_dash(progress.map(|progress| progress.skipped)),
            timing,
        ]);
    }
    table
}

fn state(description: &ScheduleDescription) -> &'static str {
    match description.schedule.pause {
        Some(Pause::Requested) => "paused",
        Some(Pause::Restored) => "paused:restored",
        Some(Pause::Denied) => "paused:denied",
        Some(Pause::Moved) => "paused:moved",
        None if description.problem.is_some() => "blocked",
        None => "active",
    }
}

pub(super) fn json(description: &ScheduleDescription) -> Value {
    let schedule = &description.schedule;
    let spec = &schedule.spec;
    let (cron, zone, interval_ms) = match &spec.timing {
        Timing::Cron { expression, zone } => (Some(expression), Some(zone), None),
        Timing::Every { interval_ms } => (None, None, Some(interval_ms)),
    };
    let progress = description.progress;
    let last_run = progress.and_then(|progress| progress.last_run).map(
        |run| json!({ "job": run.job.to_string(), "due_ms": run.due_ms, "unfinished": run.is_unfinished }),
    );
    json!({
        "queue": description.queue,
        "schedule": description.name,
        "cron": cron,
        "tz": zone,
        "every_ms": interval_ms,
        "value": description.has_job.then_some(&spec.value),
        "headers": description.has_job.then_some(&spec.headers),
        "missed": spec.missed,
        "overlap": spec.overlap,
        "author": schedule.author.as_ref().map(|author| &author.name),
        "paused": schedule.pause.is_some(),
        "pause_reason": schedule.pause,
        "next_ms": description.next_ms,
        "last_run": last_run,
        "skipped": progress.map(|progress| progress.skipped),
        "problem": description.problem,
    })
}
