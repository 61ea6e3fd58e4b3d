//! `laminarmq backup status`.

use std::time::Duration;

use clap::Args;
use laminarmq_admin::health::{FindingView, Health};
use laminarmq_control::backup::{BackupReport, OtherHistory};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{Out, human};
use serde_json::{Value, json};

use super::point::{self, time_text};
use super::survey;
use crate::values::quantity;
use crate::{BrokerArgs, JsonArgs};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq backup status
  laminarmq backup status --json | jq .age_ms

It exits with 1 if there is no backup, if the last attempt has written no complete point, or if the
backup makes `laminarmq cluster health` fail.";

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn run(args: &StatusArgs) -> Result<(), Failure> {
    let (report, found) = survey::take(&survey::connect(&args.brokers).await?).await?;
    let mut out = Out::stdout();
    if args.json.json {
        out.json(&status_json(&report, &found))?;
    } else {
        for (name, value) in facts(&report, found.seen.tier_bytes()) {
            out.line(format_args!("{name:<14} {value}"))?;
        }
        for problem in found.backup_problems().chain(found.reminders()) {
            out.line("")?;
            out.line(format_args!("{problem}"))?;
        }
    }
    out.flush()?;
    if found.has_healthy_backup() {
        Ok(())
    } else {
        Err(Failure::failed("the backup is not healthy"))
    }
}

/// The size of a point with the tiers, which its restore needs too.
fn size_text(point_bytes: u64, tier_bytes: u64) -> String {
    let total = human::bytes(point_bytes.saturating_add(tier_bytes));
    match tier_bytes {
        0 => total,
        _ => format!(
            "{total}, of which {} in tiered storage",
            human::bytes(tier_bytes)
        ),
    }
}

fn facts(report: &BackupReport, tier_bytes: u64) -> Vec<(&'static str, String)> {
    let settings = &report.settings;
    let period = |ms| quantity::exact_duration(Duration::from_millis(ms));
    let encryption = settings.key_id.map_or("not encrypted", |_| "encrypted");
    let retention = settings
        .retention_ms
        .map_or("until they are pruned".to_owned(), |ms| {
            format!("for {}", period(ms))
        });
    let newest = report
        .last_point
        .map(|it| format!("{}, {}", point::title(it), size_text(it.bytes, tier_bytes)));
    let age = report
        .age_ms
        .map(|ms| format!("{} ago", human::elapsed(ms / 1000)));
    let mut facts = vec![
        ("location", format!("{}, {encryption}", settings.location)),
        ("history", human::or_dash(report.history.as_ref())),
        (
            "points",
            format!("every {}, kept {retention}", period(settings.interval_ms)),
        ),
        ("newest", human::or_dash(newest)),
        ("last complete", human::or_dash(age)),
        (
            "stored",
            human::or_dash(report.stored_bytes.map(human::bytes)),
        ),
    ];
    facts.extend(report.error.clone().map(|error| ("last error", error)));
    if report.excluded.count > 0 {
        facts.push(("excluded", report.excluded.to_string()));
    }
    if let Some((from_ms, to_ms)) = report.unprotected {
        let (from, to) = (time_text(from_ms), time_text(to_ms));
        facts.push((
            "unprotected",
            format!("between {from} and {to}, records were deleted that no point has"),
        ));
    }
    let others = report.other_histories.iter();
    facts.extend(others.map(|history| ("other history", describe_other(history))));
    facts
}

fn describe_other(history: &OtherHistory) -> String {
    let OtherHistory { id, bytes, .. } = history;
    let freed = if history.is_borrowed {
        "all of it but the tiered records that are still borrowed"
    } else {
        "it"
    };
    format!(
        "{id}, {}; if it was of this cluster, or of one that is permanently gone, `laminarmq backup delete --history {id} --abandoned` frees {freed}, from a day after its last point on",
        human::bytes(*bytes)
    )
}

fn status_json(report: &BackupReport, found: &Health) -> Value {
    json!({
        "healthy": found.has_healthy_backup(),
        "problems": FindingView::list(found.backup_problems()),
        "reminders": FindingView::list(found.reminders()),
        "location": report.settings.location,
        "encrypted": report.settings.key_id.is_some(),
        "interval_ms": report.settings.interval_ms,
        "retention_ms": report.settings.retention_ms,
        "history": report.history,
        "last_point": report.last_point,
        "age_ms": report.age_ms,
        "stored_bytes": report.stored_bytes,
        "tier_bytes": found.seen.tier_bytes(),
        "other_histories": report.other_histories,
        "last_error": report.error,
        "excluded_topics": report.excluded,
        "unprotected": report.unprotected.map(|(from, to)| json!({ "from_ms": from, "to_ms": to })),
    })
}
