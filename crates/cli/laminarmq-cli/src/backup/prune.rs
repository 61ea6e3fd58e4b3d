//! `laminarmq backup prune`.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use laminarmq_backup::{Expiry, ExpiryMode, History, HistoryId, Listing};
use laminarmq_client::clock;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::{self, Harmless, Out, human};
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
  laminarmq backup prune --damaged                  the points that cannot be read, or lack an object

Brokers delete old points themselves, unless they have `--backup-retention none`. Kept points stay,
and so do the last one and the last complete one before that age, each with up to 59 earlier ones
on which it builds.";

/// Number of damaged points that the plan names.
const LISTED_MAX: usize = 20;

#[derive(Debug, Args)]
pub(crate) struct PruneArgs {
    /// Delete the points that are older than this, such as 30d
    #[arg(long, value_name = "DURATION", value_parser = parse_age, required_unless_present = "damaged")]
    older_than: Option<Duration>,
    /// Delete the damaged points instead, also kept ones
    #[arg(long, conflicts_with = "older_than")]
    damaged: bool,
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

/// Even 0 needs a unit here, because it deletes nearly all points.
pub(super) fn parse_age(text: &str) -> Result<Duration, String> {
    if !text.contains(char::is_alphabetic) {
        return Err("it needs a unit, as in 30d".to_owned());
    }
    quantity::parse_duration(text)
}

pub(super) async fn run(args: &PruneArgs) -> Result<(), Failure> {
    let source = args.store.open(args.history).await?;
    let (history, listing) = choose_history(&source.bucket, source.history).await?;
    let mut plan = Page::default();
    let count = human::plural(listing.numbers().len() as u64, "point");
    plan.line(format_args!(
        "history {} in {} has {count}",
        history.id, source.location
    ));
    match args.older_than {
        Some(age) => delete_old(args, &history, &listing, age, plan).await,
        None => delete_damaged(args, &history, &listing, plan).await,
    }
}

async fn delete_old(
    args: &PruneArgs,
    history: &History,
    listing: &Listing,
    age: Duration,
    mut plan: Page,
) -> Result<(), Failure> {
    let age_ms = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
    let before_ms = clock::wall_ms().saturating_sub(age_ms).max(0);
    let mut expiry = history
        .expire(before_ms, ExpiryMode::DryRun)
        .await
        .map_err(Failure::failed)?;
    if let Some((number, error)) = expiry.damaged.first_key_value() {
        output::warn(
            Harmless::Decided,
            format_args!(
                "point {number} is damaged, and keeps all that it may need until `--damaged` deletes it: {error}"
            ),
        );
    }
    plan.line(format_args!(
        "{} to delete from before {}",
        counts(&expiry),
        time_text(before_ms)
    ));
    if listing
        .points
        .values()
        .filter(|it| it.time_ms < before_ms)
        .count()
        > expiry.points
    {
        plan.line("older points stay if they are kept or the last before that time, or if a remaining one builds on them");
    }
    let confirm = ConfirmArgs {
        dry_run: args.confirm.dry_run || expiry.points + expiry.objects == 0,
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
    if let Some(error) = &expiry.mark_error {
        output::warn(
            Harmless::Decided,
            format_args!(
                "the deleted points are not marked, so health may report them as lost; run `laminarmq backup prune --damaged` once the store accepts writes: {error}"
            ),
        );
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
        out.line(format_args!("deleted {}", counts(&expiry)))?;
    }
    decision.finish("delete them", &mut out)
}

async fn delete_damaged(
    args: &PruneArgs,
    history: &History,
    listing: &Listing,
    mut plan: Page,
) -> Result<(), Failure> {
    let mut damaged = history.damaged_points().await.map_err(Failure::failed)?;
    let newest = listing.numbers().pop_last().unwrap_or(0);
    if !damaged.split_off(&newest).is_empty() {
        output::warn(
            Harmless::Decided,
            "the newest point is damaged, and stays until there is a later one; run `laminarmq backup now`, and then this command again",
        );
    }
    for (number, error) in damaged.iter().take(LISTED_MAX) {
        let kept = if listing.kept.contains(number) {
            "the kept "
        } else {
            ""
        };
        plan.line(format_args!("{kept}point {number}: {error}"));
    }
    let count = human::plural(damaged.len() as u64, "damaged point");
    plan.line(format_args!("{count} to delete; one that lacks only the records of a topic could still restore the others"));
    let confirm = ConfirmArgs {
        dry_run: args.confirm.dry_run || damaged.is_empty(),
        ..args.confirm
    };
    let mut out = Out::stdout();
    let decision = confirm.decide(&plan, "Delete them permanently?", args.json, &mut out)?;
    let numbers = BTreeSet::from_iter(damaged.into_keys());
    if decision.applies() {
        history
            .remove_points(&numbers)
            .await
            .map_err(Failure::failed)?;
    }
    if args.json.json {
        out.json(&json!({ "history": history.id.to_string(), "damaged_points": numbers, "deleted": decision.applies() }))?;
    } else if decision.applies() {
        out.line(format_args!(
            "deleted {count}; the next expiry deletes their objects"
        ))?;
    }
    decision.finish("delete them", &mut out)
}

fn counts(expiry: &Expiry) -> String {
    format!(
        "{} and {}",
        human::plural(expiry.points as u64, "point"),
        human::plural(expiry.objects as u64, "object")
    )
}
