//! `laminarmq backup prune`.

use std::time::Duration;

use clap::Args;
use laminarmq_backup::{Expiry, ExpiryMode, HistoryId};
use laminarmq_client::clock;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::{Out, human};
use serde_json::json;

use super::point::time_text;
use super::store::{StoreArgs, choose_history};
use crate::JsonArgs;
use crate::confirm::ConfirmArgs;
use crate::values::quantity;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq backup prune --older-than 30d --dry-run
  laminarmq backup prune --older-than 30d --from s3://bucket/prefix --yes

Brokers do this themselves, unless they have `--backup-retention none`. Kept points, the newest one
and the newest complete one always stay, each with up to 59 earlier ones on which it builds.";

#[derive(Debug, Args)]
pub(crate) struct PruneArgs {
    /// Delete the points that are older than this, such as 30d
    #[arg(long, value_name = "DURATION", value_parser = parse_age)]
    older_than: Duration,
    /// The history, if the backup has several; `laminarmq backup list` shows them
    #[arg(long, value_name = "ID")]
    history: Option<HistoryId>,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

/// Elsewhere a number alone has seconds. An operator who means days would lose nearly all points.
fn parse_age(text: &str) -> Result<Duration, String> {
    if !text.contains(char::is_alphabetic) {
        return Err("it needs a unit, as in 30d".to_owned());
    }
    quantity::parse_duration(text)
}

pub(super) async fn run(args: &PruneArgs) -> Result<(), Failure> {
    let source = args.store.open(args.history).await?;
    let (history, listing) = choose_history(&source.bucket, source.history).await?;
    let age_ms = i64::try_from(args.older_than.as_millis()).unwrap_or(i64::MAX);
    let before_ms = clock::wall_ms().saturating_sub(age_ms).max(0);
    let mut expiry = history
        .expire(before_ms, ExpiryMode::DryRun)
        .await
        .map_err(Failure::failed)?;
    let mut plan = Page::default();
    plan.line(format_args!(
        "history {} in {} has {}",
        history.id,
        source.location,
        human::plural(listing.points.len() as u64, "point")
    ));
    plan.line(format_args!(
        "{} to delete from before {}",
        counts(expiry),
        time_text(before_ms)
    ));
    if listing
        .points
        .values()
        .filter(|it| it.time_ms < before_ms)
        .count()
        > expiry.points
    {
        plan.line("older points stay if they are kept or the newest, or if a remaining one builds on them");
    }
    let confirm = ConfirmArgs {
        dry_run: args.confirm.dry_run || expiry == Expiry::default(),
        ..args.confirm
    };
    let mut out = Out::stdout();
    let decision = confirm.decide(&plan, "Delete them permanently?", args.json, &mut out)?;
    if decision.applies() {
        expiry = history
            .expire(before_ms, ExpiryMode::Delete)
            .await
            .map_err(Failure::failed)?;
    }
    if args.json.json {
        out.json(&json!({
            "history": history.id.to_string(),
            "before_ms": before_ms,
            "points": expiry.points,
            "objects": expiry.objects,
            "deleted": decision.applies(),
        }))?;
    } else if decision.applies() {
        out.line(format_args!("deleted {}", counts(expiry)))?;
    }
    decision.finish("delete them", &mut out)
}

fn counts(expiry: Expiry) -> String {
    format!(
        "{} and {}",
        human::plural(expiry.points as u64, "point"),
        human::plural(expiry.objects as u64, "object")
    )
}
